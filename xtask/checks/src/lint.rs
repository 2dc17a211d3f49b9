//! `cargo xtask lint`: rustfmt and clippy on every Rust file that is new since the first release, mypy on the
//! Python, and the check of the runtime's borrows.
//!
//! rustfmt and clippy work on whole crates, which mix old and new files. So rustfmt runs without following modules, and
//! clippy's warnings are filtered by file: any warning in a new file is an error, as under `-D warnings`.

mod borrows;
mod clippy;
mod exempt;
mod passed;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use crate::queue::{self, Queue, Status, Task};
use crate::{Outcome, dependencies, layout, process};
use exempt::Exempt;

pub use clippy::cargo_with_clippy;

/// The directory of the Python package that `deadheat replay --gdb` uses.
const GDB_PACKAGE: &str = "crates/confirm/src/stage/debugger";

/// The scripts of the launcher of Python programs.
const LAUNCHER_SCRIPTS: &str = "crates/deadheat/python";

/// Lints, or updates the list of exempt files.
pub fn run(arguments: &[String]) -> Outcome {
    let root = layout::root();
    match arguments {
        [] => {
            let lint = Lint::new()?;
            queue::run(queue::default_workers(), |queue| {
                queue.add(lint.tasks());
                lint.build_tests(queue).map(drop)
            })
        }
        [option] if option == "--update" => Exempt::read(&root)?.update(&root),
        _ => Err("usage: cargo xtask lint [--update]".into()),
    }
}

/// The lint checks, with the Rust files that they apply to: those added since the first release.
pub struct Lint {
    new_files: BTreeSet<String>,
}

impl Lint {
    /// Lists the new files, and installs the linters if they are missing.
    pub fn new() -> Result<Lint, Box<dyn std::error::Error>> {
        let root = layout::root();
        let mut files = BTreeSet::new();
        collect_rust_files(&root, &root, &mut files)?;
        install_components()?;
        dependencies::for_lint()?;
        let new_files = Exempt::read(&root)?.new_files(files)?;
        Ok(Lint { new_files })
    }

    /// The tasks for all lint checks except clippy, which runs as part of building the tests.
    pub fn tasks(&self) -> Vec<Task<'_>> {
        vec![
            Task::new("lint rustfmt", || check_format(&self.new_files)),
            Task::new("lint mypy", || Status::of_command(&mut mypy())),
            Task::new("lint borrows", || Status::of_problems(borrows::check().err())),
        ]
    }

    /// Builds the tests with clippy as the compiler, so that nothing is compiled twice. Its warnings become a task, and
    /// do not keep the tests from running. Returns cargo's JSON output.
    pub fn build_tests(&self, queue: &Queue<'_>) -> Result<String, Box<dyn std::error::Error>> {
        let (warnings, output) = clippy::warnings(clippy::build(), &self.new_files)?;
        queue.add([Task::new("lint clippy", || Status::of_problems(warnings))]);
        Ok(output)
    }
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

/// Runs `rustfmt --check` on these files, but not on the modules that they declare.
fn check_format(files: &BTreeSet<String>) -> Status {
    const OPTIONS: &str = "--edition=2024 --config=skip_children=true";
    let mut rustfmt = Command::new("rustfmt");
    rustfmt.args(OPTIONS.split(' '));
    rustfmt.args(["--check", "--files-with-diff"]).args(files);
    match Status::of_command(rustfmt.current_dir(layout::root())) {
        Status::Failed(output) => Status::Failed(format!("run `rustfmt {OPTIONS}` on these files:\n{output}")),
        status => status,
    }
}

/// The command that type-checks the Python code. It names Debian's mypy by path, as another on `PATH` would not see Debian's stubs for gdb.
fn mypy() -> Command {
    let mut mypy = Command::new(dependencies::MYPY);
    mypy.args(["--strict", "--no-warn-unused-ignores", "--no-error-summary"]);
    mypy.arg("--cache-dir").arg(layout::target().join("mypy"));
    mypy.args([GDB_PACKAGE, borrows::SCRIPT, LAUNCHER_SCRIPTS]);
    mypy.current_dir(layout::root());
    mypy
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
    fn the_format_of_a_file_is_checked_without_that_of_its_modules() {
        let directory = layout::target().join(format!("format-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("lib.rs"), "mod old;\n").unwrap();
        fs::write(directory.join("old.rs"), "fn  f( ) { }\n").unwrap();
        fs::write(directory.join("broken.rs"), "fn (\n").unwrap();
        let check = |name: &str| check_format(&BTreeSet::from([directory.join(name).display().to_string()]));
        assert_eq!(check("lib.rs"), Status::Passed);
        for name in ["old.rs", "broken.rs"] {
            assert!(matches!(check(name), Status::Failed(output) if output.contains(name)));
        }
        fs::remove_dir_all(directory).unwrap();
    }

    #[test]
    fn sources_are_found_and_build_output_is_not() {
        let root = layout::root();
        let mut files = BTreeSet::new();
        collect_rust_files(&root, &root, &mut files).unwrap();
        assert!(files.contains("xtask/checks/src/lint.rs") && files.contains("crates/wire/tests/released_layouts.rs"));
        assert!(!files.iter().any(|file| file.starts_with("target/")));
    }
}
