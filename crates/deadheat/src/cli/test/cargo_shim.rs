//! A shim that stands in for `cargo` on the `PATH` of a test command.
//!
//! Subcommands that start what they build get deadheat's compiler and build directory. All others stay native, since
//! the command expects their output at the usual paths.

use crate::cli::cargo::{build_tests, finished};
use crate::driver::DriverError;
use crate::driver::rust::cargo::{Cargo, before_dashes, chooses_tests, names, runner};
use deadheat_campaign::input::shell_word;
use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::ops::ControlFlow;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

/// The hidden subcommand of `cargo deadheat` that the shim calls.
pub const SUBCOMMAND: &str = "in-test-command";

/// Options that may stand before cargo's subcommand, and take the next word as their value.
const OPTIONS_WITH_VALUE: [&str; 4] = ["--config", "--color", "-Z", "-C"];

/// Writes a `cargo` shim script into the store directory, and returns the directory to put on `PATH`. `None` if cargo is not installed.
pub(super) fn install_cargo_shim(store: &Path) -> io::Result<Option<PathBuf>> {
    let directory = std::path::absolute(store)?.join("programs/bin");
    let path = std::env::var_os("PATH").unwrap_or_default();
    let others = std::env::split_paths(&path).filter(|other| *other != directory);
    let cargo = others.map(|other| other.join("cargo")).find(|file| file.is_file());
    let (Some(cargo), Ok(tool)) = (cargo, runner("cargo-deadheat")) else {
        return Ok(None);
    };
    let quoted = |word: &OsStr| shell_word(word.as_encoded_bytes());
    std::fs::create_dir_all(&directory)?;
    let mut draft = tempfile::NamedTempFile::new_in(&directory)?;
    writeln!(
        draft,
        "#!/bin/sh\nexport CARGO={}",
        quoted(std::path::absolute(cargo)?.as_os_str())
    )?;
    // Build scripts and procedural macros need the native C compiler.
    for (name, _) in crate::driver::build_variables() {
        match std::env::var_os(name) {
            Some(value) => writeln!(draft, "export {name}={}", quoted(&value))?,
            None => writeln!(draft, "unset {name}")?,
        }
    }
    writeln!(
        draft,
        "case $1 in +*) export RUSTUP_TOOLCHAIN=\"${{1#+}}\"; shift; esac"
    )?;
    writeln!(draft, "exec {} deadheat {SUBCOMMAND} \"$@\"", quoted(&tool))?;
    draft
        .as_file()
        .set_permissions(std::fs::Permissions::from_mode(0o755))?;
    draft.into_temp_path().persist(directory.join("cargo"))?;
    Ok(Some(directory))
}

/// Cargo's subcommand and its other arguments, if it starts programs that deadheat can build.
fn subcommand_to_instrument(arguments: &[OsString]) -> Option<(&'static str, Vec<OsString>)> {
    let mut at = 0;
    while let Some(option) = arguments.get(at)?.to_str().filter(|word| word.starts_with('-')) {
        at += 1 + usize::from(OPTIONS_WITH_VALUE.contains(&option));
    }
    let (name, length) = match arguments[at].to_str()? {
        "test" | "t" if !names(before_dashes(arguments), "--doc") => ("test", 1),
        "run" | "r" => ("run", 1),
        "nextest" if ["run", "r"].contains(&arguments.get(at + 1)?.to_str()?) => ("nextest run", 2),
        _ => return None,
    };
    Some((name, [&arguments[..at], &arguments[at + length..]].concat()))
}

/// Runs cargo when a test command calls the `cargo` shim: with instrumentation for `test`, `run` and `nextest run`, and unchanged
/// otherwise.
pub fn run(arguments: &[OsString]) -> Result<ExitCode, DriverError> {
    let Some((name, mut arguments)) = subcommand_to_instrument(arguments) else {
        let mut native = Command::new(crate::driver::rust::cargo::program());
        native.args(arguments);
        return finished(native);
    };
    let cargo = Cargo::prepare(&arguments)?;
    if name == "test" {
        if !chooses_tests(&arguments) {
            eprintln!("deadheat: note: documentation tests are left out, because rustdoc compiles them by itself");
        }
        arguments = match build_tests(&cargo, arguments)? {
            ControlFlow::Continue(arguments) => arguments,
            ControlFlow::Break(status) => return Ok(status),
        };
    }
    finished(cargo.command(name, &arguments, None)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_subcommands_that_start_programs_are_instrumented() {
        let words = |text: &str| text.split_whitespace().map(OsString::from).collect::<Vec<_>>();
        for (line, name, rest) in [
            (
                "-q --config run t --lib -- --doc",
                "test",
                "-q --config run --lib -- --doc",
            ),
            ("run test", "run", "test"),
            ("nextest run -j2", "nextest run", "-j2"),
        ] {
            assert_eq!(subcommand_to_instrument(&words(line)), Some((name, words(rest))));
        }
        for line in [
            "",
            "--version",
            "--config",
            "build --bin test",
            "test --doc",
            "nextest list",
        ] {
            assert_eq!(subcommand_to_instrument(&words(line)), None, "{line}");
        }
    }
}
