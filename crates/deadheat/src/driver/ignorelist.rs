//! `-fsanitize-ignorelist`: the lists are recorded in the object, and a hunt suppresses the races that they name.
//!
//! The code stays instrumented, so its atomics and locks still order the rest of the program.

use super::DriverError;
use super::command_line::CommandLine;
use deadheat_campaign::program::embedded_suppressions::IGNORELIST_PREFIX;
use deadheat_campaign::report::text_file;
use std::ffi::OsString;
use std::path::Path;

/// Linux limits one argument to 128 KiB.
const MAX_BYTES: usize = 120 << 10;

/// The arguments that make clang record the command line's ignorelists; none if it names none.
pub fn arguments(line: &CommandLine) -> Result<Vec<OsString>, DriverError> {
    let mut files = Vec::new();
    for option in line.options() {
        match option.split_once('=') {
            Some(("-fsanitize-ignorelist" | "-fsanitize-blacklist", file)) => files.push(file),
            None if matches!(option, "-fno-sanitize-ignorelist" | "-fno-sanitize-blacklist") => files.clear(),
            _ => {}
        }
    }
    if files.is_empty() {
        return Ok(Vec::new());
    }
    let mut recorded = String::from(IGNORELIST_PREFIX);
    for file in files {
        let text = text_file::read(Path::new(file), text_file::LIST_LIMIT);
        let text = text.map_err(|error| DriverError::Refused(format!("ignorelist {error}")))?;
        // Each file starts in the section for all sanitizers.
        recorded += "[*]\n";
        for entry in text
            .lines()
            .map(str::trim)
            .filter(|entry| !entry.is_empty() && !entry.starts_with('#'))
        {
            recorded.extend([entry, "\n"]);
        }
        if recorded.len() > MAX_BYTES {
            return Err(DriverError::Refused(format!(
                "ignorelist {file}: the entries exceed the limit of {} KiB; give them to the hunt with --suppressions",
                MAX_BYTES >> 10
            )));
        }
    }
    Ok(["-Xclang", "-record-command-line", "-Xclang", &recorded]
        .map(OsString::from)
        .into())
}
