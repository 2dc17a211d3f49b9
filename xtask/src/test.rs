//! `cargo xtask test`: an installation, lint and all Rust tests, arranged to keep every core busy.
//!
//! It checks what `cargo xtask build`, `cargo xtask lint` and `cargo test --workspace` check, in less time. Clippy is the
//! compiler of the tests, so nothing is compiled a second time for lint. The same build, in the lightly optimised profile
//! `ci`, gives the tool. The runtime and the pass are built beside it, and test programs run side by side.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::thread;
use std::time::Instant;

use serde::Deserialize;

use crate::layout::{self, part};
use crate::{Outcome, build, lint, process};

/// A line of cargo's JSON output that names a built executable.
#[derive(Deserialize)]
struct Artifact {
    executable: PathBuf,
    manifest_path: PathBuf,
    target: Target,
    profile: Profile,
}

#[derive(Deserialize)]
struct Target {
    kind: Vec<String>,
    src_path: PathBuf,
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}

/// Builds, lints and tests.
pub fn run(arguments: &[String]) -> Outcome {
    if !arguments.is_empty() {
        return Err("usage: cargo xtask test".into());
    }
    let (built, linted) = thread::scope(|scope| {
        let build = scope.spawn(|| build::parts(&layout::dist(), &[]).map_err(|error| error.to_string()));
        let linted = lint::while_building_tests();
        (build.join().expect("the build does not panic"), linted)
    });
    built?;
    let artifacts = linted?;
    let tool = layout::target().join(lint::PROFILE).join("deadheat");
    build::place(&tool, &layout::dist().join(part::TOOL))?;
    let failed = run_programs(test_programs(&artifacts));
    let mut doc_tests = lint::cargo_with_clippy();
    let doc_tests =
        process::run(doc_tests.args(["test", "--workspace", "--doc", "--quiet", "--profile", lint::PROFILE]));
    if !failed.is_empty() {
        return Err(format!("tests failed in {}", failed.join(", ")).into());
    }
    Ok(doc_tests?)
}

/// The test programs in cargo's output. Integration tests take longest, so they come first.
fn test_programs(json_lines: &str) -> Vec<Artifact> {
    let artifacts = json_lines.lines().filter_map(|line| serde_json::from_str(line).ok());
    // Benchmarks are built for lint only.
    let tests = artifacts.filter(|artifact: &Artifact| artifact.profile.test && artifact.target.kind != ["bench"]);
    let order = |test: &Artifact| (test.target.kind != ["test"], test.target.src_path.clone());
    let ordered: BTreeMap<_, _> = tests.map(|test| (order(&test), test)).collect();
    ordered.into_values().collect()
}

/// Runs one program on each core. Returns the names of those that failed.
fn run_programs(programs: Vec<Artifact>) -> Vec<String> {
    let queue = Mutex::new(programs.into_iter());
    let next = || queue.lock().expect("no worker panics").next();
    let work = || -> Vec<String> { std::iter::from_fn(next).filter_map(|p| run_program(&p).err()).collect() };
    thread::scope(|scope| {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let workers: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        let failed = workers.into_iter().map(|w| w.join().expect("no worker panics"));
        failed.flatten().collect()
    })
}

/// Prints the program's summary, or all its output if it fails. The error is its name.
fn run_program(program: &Artifact) -> Result<(), String> {
    let source = &program.target.src_path;
    let name = source.strip_prefix(layout::root()).unwrap_or(source).display();
    let package = program.manifest_path.parent().unwrap_or(Path::new("."));
    let mut command = Command::new(&program.executable);
    command.arg("--test-threads=1").current_dir(package);
    command.env("CARGO_MANIFEST_DIR", package);
    command.env("DEADHEAT_TEST_TOOL", layout::dist().join(part::TOOL));
    let started = Instant::now();
    match command.output() {
        Ok(output) if output.status.success() => {
            let text = String::from_utf8_lossy(&output.stdout);
            let summary = text.lines().rfind(|line| line.starts_with("test result:"));
            println!("{name}: {}", summary.unwrap_or("ok"));
            let notes = String::from_utf8_lossy(&output.stderr);
            let skipped = notes.lines().filter(|line| line.starts_with("skipped: "));
            BTreeSet::from_iter(skipped)
                .iter()
                .for_each(|line| println!("  {line}"));
            return Ok(());
        }
        Ok(output) => println!(
            "{name}: FAILED after {:.0?} ({})\n{}{}",
            started.elapsed(),
            output.status,
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr)
        ),
        Err(error) => println!("{name}: FAILED to start: {error}"),
    }
    Err(name.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn artifact(kind: &str, executable: Option<&str>, test: bool) -> String {
        let target = json!({"kind": [kind], "src_path": format!("/{kind}.rs")});
        json!({"executable": executable, "manifest_path": "/Cargo.toml", "target": target, "profile": {"test": test}})
            .to_string()
    }

    #[test]
    fn only_test_programs_are_run_and_integration_tests_first() {
        let lines = [
            artifact("lib", None, false),
            artifact("lib", Some("/unit"), true),
            artifact("bin", Some("/tool"), false),
            artifact("bench", Some("/bench"), true),
            artifact("test", Some("/integration"), true),
            json!({"reason": "build-finished"}).to_string(),
        ];
        let programs = test_programs(&lines.join("\n"));
        let files: Vec<_> = programs.iter().map(|p| p.executable.to_str().unwrap()).collect();
        assert_eq!(files, ["/integration", "/unit"]);
    }

    #[test]
    fn a_program_that_fails_or_is_missing_is_named() {
        let lines = [("a", "/bin/true"), ("b", "/bin/false"), ("c", "/missing")];
        let lines = lines.map(|(name, file)| artifact(name, Some(file), true));
        let mut failed = run_programs(test_programs(&lines.join("\n")));
        failed.sort();
        assert_eq!(failed, ["/b.rs", "/c.rs"]);
    }
}
