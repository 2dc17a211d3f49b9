//! Runs the documentation tests of a cargo workspace. rustdoc compiles them by itself, so deadheat cannot instrument them. They still run
//! once natively, since `cargo test` fails if they do.

use crate::driver::rust::cargo::{Cargo, before_dashes};
use regex_lite::Regex;
use std::error::Error;
use std::ffi::OsString;
use std::path::Path;
use std::process::Stdio;

/// The name of the test that stands for all documentation tests in the report, if they fail.
pub(super) const DOC_TESTS_REPORT_NAME: &str = "documentation tests";
/// A regular expression that matches a code block in a documentation comment, or documentation included from another file.
const DOC_EXAMPLE_REGEX: &str = r"(?m)^\s*(//[/!]|\*)?\s*(```|~~~)|^\s*//[/!] {5}|doc\s*=\s*(include_str|concat)!";

/// Runs the documentation tests, and returns cargo's exit status and output. Returns `None` if no library has an example, which saves the
/// build.
pub(super) fn run_natively(
    cargo: &Cargo,
    arguments: &[OsString],
) -> Result<Option<std::process::Output>, Box<dyn Error>> {
    let example = Regex::new(DOC_EXAMPLE_REGEX)?;
    let mut libraries = cargo.targets().into_iter().filter(|target| target.doctest);
    if !libraries.any(|library| {
        library
            .src_path
            .parent()
            .is_some_and(|directory| has_doc_example(directory, &example))
    }) {
        return Ok(None);
    }
    let mut command = cargo.native_command();
    command.args(["test", "--doc"]).args(before_dashes(arguments));
    anstream::eprintln!("deadheat: running the documentation tests once, without instrumentation");
    Ok(Some(command.stdin(Stdio::null()).stderr(Stdio::inherit()).output()?))
}

fn has_doc_example(directory: &Path, example: &Regex) -> bool {
    let mut entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.any(|entry| match entry.path() {
        path if entry.file_type().is_ok_and(|kind| kind.is_dir()) => {
            !path.ends_with("target") && has_doc_example(&path, example)
        }
        path if path.extension().is_some_and(|extension| extension == "rs") => {
            std::fs::read_to_string(path).is_ok_and(|text| example.is_match(&text))
        }
        _ => false,
    })
}
