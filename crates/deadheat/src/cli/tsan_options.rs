//! `DEADHEAT_OPTIONS`: defaults in the form and by the names of `TSAN_OPTIONS`, so that one can be given as the other.
//! Names that mean nothing here are passed over.

use deadheat_campaign::report::text_file::{self, MIB, Problem};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::LazyLock;

const VARIABLE: &str = "DEADHEAT_OPTIONS";
/// The maximum number of `include=` files, which may include each other.
const MAX_INCLUDES: usize = 16;

type Pairs = Vec<(String, String)>;

static OPTIONS: LazyLock<Result<Pairs, String>> = LazyLock::new(|| {
    let bytes = std::env::var_os(VARIABLE).unwrap_or_default().into_encoded_bytes();
    let text = text_file::decode(bytes).map_err(|problem| problem.to_string())?;
    let mut pairs = Vec::new();
    read(&text, &mut pairs, &mut 0).map(|()| pairs)
});

/// The value of `name=value`; of several, the last. Blanks, colons and commas part them, unless they stand in quotes.
pub fn value(name: &str) -> Option<String> {
    find(OPTIONS.as_ref().ok()?, name).map(str::to_owned)
}

/// Reports options that cannot be read or used.
pub fn check() -> Result<(), String> {
    let pairs = OPTIONS.as_ref().map_err(|error| format!("{VARIABLE}: {error}"))?;
    match find(pairs, "exitcode") {
        Some(code) if code.parse::<u8>().is_err() => Err(format!(
            "{VARIABLE}: exitcode={code} is not an exit status; write a number from 0 to 255"
        )),
        _ => Ok(()),
    }
}

/// Appends the options of a text, and those of the files that it includes.
fn read(options: &str, pairs: &mut Pairs, includes: &mut usize) -> Result<(), String> {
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
            pairs.push((name.into(), value.into()));
            continue;
        }
        *includes += 1;
        if *includes > MAX_INCLUDES {
            return Err(format!(
                "{value}: more than {MAX_INCLUDES} included files; do they include each other?"
            ));
        }
        let is_missing = |problem: &Problem| matches!(problem, Problem::Io(e) if e.kind() == ErrorKind::NotFound);
        match text_file::read(Path::new(value), MIB) {
            Ok(text) => read(&text, pairs, includes)?,
            Err(error) if name == "include_if_exists" && is_missing(&error.problem) => {}
            Err(error) => return Err(error.to_string()),
        }
    }
    Ok(())
}

fn find<'a>(pairs: &'a Pairs, name: &str) -> Option<&'a str> {
    pairs.iter().rfind(|pair| pair.0 == name).map(|pair| pair.1.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(options: &str) -> Result<Pairs, String> {
        let mut pairs = Vec::new();
        read(options, &mut pairs, &mut 0).map(|()| pairs)
    }

    #[test]
    fn options_are_read_as_thread_sanitizer_reads_them() {
        let pairs = parsed("exitcode=1:suppressions='a b:c' history_size=7,exitcode=66").unwrap();
        let of = |name| find(&pairs, name);
        assert_eq!(
            [of("exitcode"), of("suppressions"), of("exit")],
            [Some("66"), Some("a b:c"), None]
        );
        assert!(parsed("exitcode = 66").is_err());
    }

    #[test]
    fn included_files_are_read_as_editors_save_them() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let include = format!("include={}", file.path().display());
        std::fs::write(&file, "\u{feff}exitcode=66\r\n# it's exitcode=1\r\n").unwrap();
        let pairs = parsed(&format!("exitcode=2 {include} include_if_exists=/no/such/file")).unwrap();
        assert_eq!(find(&pairs, "exitcode"), Some("66"));
        assert!(parsed("include=/no/such/file").unwrap_err().contains("/no/such/file"));
        std::fs::write(&file, &include).unwrap();
        assert!(parsed(&include).unwrap_err().contains("include each other"));
    }
}
