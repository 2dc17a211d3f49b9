//! Options in the form of `TSAN_OPTIONS`: `name=value`, separated by blanks, colons or commas unless these are quoted.

use crate::text_file::{self, MIB, TextFileProblem};
use std::io::ErrorKind;
use std::path::Path;

/// The maximum number of `include=` files, which may include each other.
const MAX_INCLUDED_FILES: usize = 16;

/// Options from one or more texts. A later value replaces an earlier one, and unknown names are accepted.
#[derive(Clone, Debug, Default)]
pub struct TsanOptions {
    pairs: Vec<(String, String)>,
    includes: usize,
}

impl TsanOptions {
    /// Adds the options in a text, and those in the files that it includes. Included paths are relative to `directory`.
    pub fn read(&mut self, options: &str, directory: &Path) -> Result<(), String> {
        const QUOTES: [char; 2] = ['"', '\''];
        let mut quoted = false;
        let lines = options.lines().filter(|line| !line.trim_start().starts_with('#'));
        let options = lines.collect::<Vec<_>>().join("\n");
        let words = options.split(|c: char| {
            quoted ^= QUOTES.contains(&c);
            !quoted && (c.is_whitespace() || matches!(c, ':' | ','))
        });
        for word in words {
            let Some((name, value)) = word.split_once('=') else {
                if matches!(word, "suppressions" | "exitcode" | "include") {
                    return Err(format!("write {word}=VALUE, without spaces around `=`"));
                }
                continue;
            };
            let value = value.trim_matches(QUOTES);
            if !matches!(name, "include" | "include_if_exists") {
                self.pairs.push((name.into(), value.into()));
                continue;
            }
            self.includes += 1;
            if self.includes > MAX_INCLUDED_FILES {
                return Err(format!(
                    "{value}: more than {MAX_INCLUDED_FILES} included files; do they include each other?"
                ));
            }
            let is_missing = |problem: &TextFileProblem| matches!(problem, TextFileProblem::Io(e) if e.kind() == ErrorKind::NotFound);
            match text_file::read(&directory.join(value), MIB) {
                Ok(text) => self.read(&text, directory)?,
                Err(error) if name == "include_if_exists" && is_missing(&error.problem) => {}
                Err(error) => return Err(error.to_string()),
            }
        }
        Ok(())
    }

    /// The last value of an option.
    pub fn value(&self, name: &str) -> Option<&str> {
        let pair = self.pairs.iter().rfind(|pair| pair.0 == name);
        pair.map(|pair| pair.1.as_str())
    }

    /// Whether a boolean option is set to false.
    pub fn is_off(&self, name: &str) -> bool {
        matches!(self.value(name), Some("0" | "no" | "false"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Result<TsanOptions, String> {
        let mut options = TsanOptions::default();
        options.read(text, Path::new("")).map(|()| options)
    }

    #[test]
    fn options_are_read_as_thread_sanitizer_reads_them() {
        let options = parsed("exitcode=1:suppressions='a b:c' history_size=7,exitcode=66").unwrap();
        assert_eq!(
            ["exitcode", "suppressions", "exit"].map(|name| options.value(name)),
            [Some("66"), Some("a b:c"), None]
        );
        assert!(parsed("exitcode = 66").is_err());
    }

    #[test]
    fn included_files_are_read_as_editors_save_them() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let include = format!("include={}", file.path().display());
        std::fs::write(&file, "\u{feff}exitcode=66\r\n# it's exitcode=1\r\n").unwrap();
        let options = parsed(&format!("exitcode=2 {include} include_if_exists=/no/such/file")).unwrap();
        assert_eq!(options.value("exitcode"), Some("66"));
        assert!(parsed("include=/no/such/file").unwrap_err().contains("/no/such/file"));
        std::fs::write(&file, &include).unwrap();
        assert!(parsed(&include).unwrap_err().contains("include each other"));
    }
}
