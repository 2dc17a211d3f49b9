//! `cargo xtask lint`: rustfmt and clippy on every Rust file that is new since the first release, mypy on the
//! Python, and the check of the runtime's borrows.
//!
//! rustfmt and clippy work on whole crates, which mix old and new files. So rustfmt gets each new file on standard input, and
//! clippy's warnings are filtered by file: any warning in a new file is an error, as under `-D warnings`.

mod borrows;
mod clippy;
mod exempt;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use crate::{Outcome, dependencies, layout, process};
use exempt::Exempt;

pub use clippy::{PROFILE, cargo_with_clippy};

/// The Python package of `replay --gdb`.
const GDB_PACKAGE: &str = "crates/confirm/src/stage/debugger";

/// The scripts of the launcher of Python programs.
const LAUNCHER_SCRIPTS: &str = "crates/deadheat/python";

/// Lints, or updates the list of exempt files.
pub fn run(arguments: &[String]) -> Outcome {
    let root = layout::root();
    match arguments {
        [] => lint(clippy::check()).map(drop),
        [option] if option == "--update" => Exempt::read(&root)?.update(&root),
        _ => Err("usage: cargo xtask lint [--update]".into()),
    }
}

/// Lints by building the tests with clippy as the compiler. Returns cargo's JSON output.
pub fn while_building_tests() -> Result<String, Box<dyn std::error::Error>> {
    lint(clippy::build())
}

fn lint(cargo: Command) -> Result<String, Box<dyn std::error::Error>> {
    let root = layout::root();
    let mut files = BTreeSet::new();
    collect_rust_files(&root, &root, &mut files)?;
    let new = Exempt::read(&root)?.new_files(files)?;
    install_components()?;
    let mut problems = 0;
    for file in &new {
        if !is_formatted(&root, file)? {
            eprintln!("error: {file} is not formatted; run: rustfmt --edition 2024 {file}");
            problems += 1;
        }
    }
    if !passes_mypy(&root)? {
        problems += 1;
    }
    if !borrows::passes(&root)? {
        problems += 1;
    }
    let (warnings, output) = clippy::warnings(cargo, &new)?;
    for warning in warnings {
        eprint!("{warning}");
        problems += 1;
    }
    if problems > 0 {
        return Err(format!("{problems} problems").into());
    }
    eprintln!(
        "lint: {} new files pass rustfmt and clippy; mypy and the borrow check pass",
        new.len()
    );
    Ok(output)
}

/// Adds the Rust files below a directory, relative to `root`. It does not ask git, so it works in an export too.
fn collect_rust_files(root: &Path, directory: &Path, files: &mut BTreeSet<String>) -> std::io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let path = entry.path();
        if entry.file_type()?.is_dir() {
            let hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
            let generated = path == layout::target() || path == layout::dist() || path.join("CACHEDIR.TAG").exists();
            if !hidden && !generated {
                collect_rust_files(root, &path, files)?;
            }
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.insert(path.strip_prefix(root).unwrap_or(&path).display().to_string());
        }
    }
    Ok(())
}

fn is_formatted(root: &Path, file: &str) -> Result<bool, Box<dyn std::error::Error>> {
    let path = root.join(file);
    let mut rustfmt = Command::new("rustfmt");
    rustfmt.args(["--edition", "2024"]).current_dir(root);
    let formatted = process::output(rustfmt.stdin(File::open(&path)?)).map_err(|error| format!("{file}: {error}"))?;
    Ok(formatted == fs::read_to_string(&path)?)
}

/// Debian's mypy is named by its path, because another on `PATH` would not see Debian's type stubs for gdb.
fn passes_mypy(root: &Path) -> Result<bool, Box<dyn std::error::Error>> {
    dependencies::for_lint()?;
    let mut mypy = Command::new(dependencies::MYPY);
    mypy.args([
        "--strict",
        "--no-warn-unused-ignores",
        "--no-error-summary",
        "--cache-dir",
    ]);
    mypy.arg(layout::target().join("mypy"))
        .args([GDB_PACKAGE, borrows::SCRIPT, LAUNCHER_SCRIPTS]);
    Ok(mypy.current_dir(root).status()?.success())
}

/// Installs rustfmt and clippy if the toolchain lacks them, as rustup's minimal profile does.
fn install_components() -> Result<(), String> {
    for (component, program) in [("rustfmt", "rustfmt"), ("clippy", "cargo-clippy")] {
        let version = Command::new(program).arg("--version").output();
        if !version.is_ok_and(|output| output.status.success()) {
            process::run(Command::new("rustup").args(["component", "add", component]))
                .map_err(|error| format!("{component} is missing; install it for this Rust toolchain ({error})"))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_are_found_and_build_output_is_not() {
        let root = layout::root();
        let mut files = BTreeSet::new();
        collect_rust_files(&root, &root, &mut files).unwrap();
        assert!(files.contains("xtask/src/lint.rs") && files.contains("crates/wire/tests/released_layouts.rs"));
        assert!(!files.iter().any(|file| file.starts_with("target/")));
    }
}
