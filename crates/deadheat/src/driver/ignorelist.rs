//! Finds the `-fsanitize-ignorelist` files of a command line, and converts them to the encoding that clang reads.

use super::cache;
use super::command_line::{Argument, CommandLine};
use super::error::DriverError;
use deadheat_campaign::report::text_file;
use std::path::Path;

const IGNORELIST_OPTION_PREFIX: &str = "-fsanitize-ignorelist=";

fn ignorelist_path_in_option(option: &str) -> Option<&str> {
    option
        .strip_prefix(IGNORELIST_OPTION_PREFIX)
        .or_else(|| option.strip_prefix("-fsanitize-blacklist="))
}

/// The ignore lists that are in force for this command line.
pub fn active_ignorelist_paths(line: &CommandLine) -> Vec<&str> {
    let mut files = Vec::new();
    for option in line.options() {
        if matches!(option, "-fno-sanitize-ignorelist" | "-fno-sanitize-blacklist") {
            files.clear();
        }
        files.extend(ignorelist_path_in_option(option));
    }
    files
}

/// Replaces each list that has a byte order mark or another encoding than UTF-8 by a converted copy in the cache.
pub fn convert(line: &mut CommandLine) -> Result<(), DriverError> {
    let refused = |error: String| DriverError::Refused(format!("ignorelist {error}"));
    for file in active_ignorelist_paths(line)
        .into_iter()
        .map(str::to_owned)
        .collect::<Vec<_>>()
    {
        let text = text_file::read(Path::new(&file), text_file::LIST_LIMIT).map_err(|e| refused(e.to_string()))?;
        if std::fs::read_to_string(&file).is_ok_and(|raw| raw.replace("\r\n", "\n") == text) {
            continue;
        }
        let copy = cache::find_or_create_entry("ignorelists", &text, |entry| std::fs::write(entry.join("list"), &text));
        let copy = copy.map_err(|error| refused(format!("{file}: {error}")))?.join("list");
        for argument in &mut line.arguments {
            if argument.option().and_then(ignorelist_path_in_option) == Some(&file) {
                *argument = Argument::Option(format!("{IGNORELIST_OPTION_PREFIX}{}", copy.display()).into());
            }
        }
        // Editing the original must still rebuild the object.
        let dependency = Argument::WithValue("-Xclang".into(), format!("-fdepfile-entry={file}").into());
        line.arguments.insert(0, dependency);
    }
    Ok(())
}
