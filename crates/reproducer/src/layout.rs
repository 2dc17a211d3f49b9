//! Formats generated code. `prettyplease` always works, but gives each argument of a long call its own line.

use crate::error::Error;
use std::io::Write;
use std::process::{Command, Stdio};

/// Formats Rust items with `prettyplease`, which drops all comments except doc comments.
pub(crate) fn format_with_prettyplease(code: &str) -> Result<String, Error> {
    Ok(prettyplease::unparse(&syn::parse_file(code)?))
}

/// Formats items with `rustfmt`. None if it is not installed or fails.
pub(crate) fn format_with_rustfmt(code: &str) -> Option<String> {
    let mut child = Command::new("rustfmt")
        .arg("--edition=2021")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .ok()?;
    // rustfmt reads all of its input before it writes, so neither pipe can block the other.
    let written = child.stdin.take().map(|mut input| input.write_all(code.as_bytes()));
    let output = child.wait_with_output().ok()?;
    written?.ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    (output.status.success() && !text.is_empty()).then_some(text)
}
