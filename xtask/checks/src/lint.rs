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
use exempt::LintExemptFiles;

pub use clippy::cargo_with_clippy;

/// The directory of the Python package that `deadheat replay --gdb` uses.
const GDB_PYTHON_PACKAGE_DIR: &str = "crates/confirm/src/stage/debugger";

/// The directory with the Python scripts of the launcher, which runs Python programs under deadheat.
const PYTHON_LAUNCHER_SCRIPTS_DIR: &str = "crates/deadheat/python";

/// Runs `cargo xtask lint`: all lint checks, or with `--update` only an update of the list of files that are exempt from them.
pub fn run_lint_subcommand(arguments: &[String]) -> Outcome {
    let root = layout::root();
    match arguments {
        [] => {
            let lint = LintChecks::new()?;
            queue::run(queue::default_workers(), |queue| {
                queue.add(lint.tasks_except_clippy());
                lint.build_tests_with_clippy(queue).map(drop)
            })
        }
        [option] if option == "--update" => LintExemptFiles::read_and_verify(&root)?.update_from_git_renames(&root),
        _ => Err("usage: cargo xtask lint [--update]".into()),
    }
}

/// The lint checks, with the Rust files that they apply to: those added since the first release.
pub struct LintChecks {
    new_files: BTreeSet<String>,
}

impl LintChecks {
    /// Lists the Rust files to lint, which are those added since the first release, and installs the linters if they are missing.
    pub fn new() -> Result<LintChecks, Box<dyn std::error::Error>> {
        let root = layout::root();
        let mut files = BTreeSet::new();
        collect_rust_files(&root, &root, &mut files)?;
        install_rustfmt_and_clippy()?;
        dependencies::for_lint()?;
        let new_files = LintExemptFiles::read_and_verify(&root)?.without_exempt_files(files)?;
        Ok(LintChecks { new_files })
    }

    /// The tasks for all lint checks except clippy, which runs as part of building the tests.
    pub fn tasks_except_clippy(&self) -> Vec<Task<'_>> {
        vec![
            Task::new("lint rustfmt", || check_rustfmt(&self.new_files)),
            Task::new("lint mypy", || Status::from_running_command(&mut mypy_command())),
            Task::new("lint borrows", || {
                Status::from_problem_messages(borrows::check_runtime_borrows().err())
            }),
        ]
    }

    /// Builds the tests with clippy as the compiler, so that nothing is compiled twice. Clippy's warnings are reported by a task that is
    /// added to `queue`, and do not keep the tests from running. Returns cargo's JSON output.
    pub fn build_tests_with_clippy(&self, queue: &Queue<'_>) -> Result<String, Box<dyn std::error::Error>> {
        let (warnings, output) =
            clippy::run_and_collect_warnings(clippy::lint_and_build_tests_command(), &self.new_files)?;
        queue.add([Task::new("lint clippy", || Status::from_problem_messages(warnings))]);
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
fn check_rustfmt(files: &BTreeSet<String>) -> Status {
    const RUSTFMT_OPTIONS: &str = "--edition=2024 --config=skip_children=true";
    let mut rustfmt = Command::new("rustfmt");
    rustfmt.args(RUSTFMT_OPTIONS.split(' '));
    rustfmt.args(["--check", "--files-with-diff"]).args(files);
    match Status::from_running_command(rustfmt.current_dir(layout::root())) {
        Status::Failed(output) => Status::Failed(format!("run `rustfmt {RUSTFMT_OPTIONS}` on these files:\n{output}")),
        status => status,
    }
}

/// The command that type-checks the Python code. It names Debian's mypy by path, as another on `PATH` would not see Debian's stubs for gdb.
fn mypy_command() -> Command {
    let mut mypy = Command::new(dependencies::MYPY);
    mypy.args(["--strict", "--no-warn-unused-ignores", "--no-error-summary"]);
    mypy.arg("--cache-dir").arg(layout::target().join("mypy"));
    mypy.args([
        GDB_PYTHON_PACKAGE_DIR,
        borrows::BORROW_CHECK_SCRIPT,
        PYTHON_LAUNCHER_SCRIPTS_DIR,
    ]);
    mypy.current_dir(layout::root());
    mypy
}

/// Installs rustfmt and clippy if the toolchain lacks them, as rustup's minimal profile does.
fn install_rustfmt_and_clippy() -> Result<(), String> {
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
        let check = |name: &str| check_rustfmt(&BTreeSet::from([directory.join(name).display().to_string()]));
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
