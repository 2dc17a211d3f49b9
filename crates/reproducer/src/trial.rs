//! Builds a reproducer with plain cargo, and runs it several times.

mod package;

use crate::error::Error;
use package::UserCargoPackage;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{fmt, thread};

const NATIVE_RUN_COUNT: usize = 5;
/// The time limit of one native run. A reproducer normally ends by itself well before it.
const NATIVE_RUN_TIME_LIMIT: Duration = Duration::from_secs(40);

/// How one run of a reproducer ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReproducerRunOutcome {
    /// The run failed in the repetition (round) of the scenario with this number, counted from 1.
    Failed(u64),
    /// The process died, for example from a signal, so the number of the failing round is unknown.
    Crashed,
    /// The run repeated the scenario this many times without a failure.
    Passed(u64),
    /// The run was stopped at the time limit. This does not count as a failure.
    Stopped,
}

/// The results of running a reproducer natively several times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReproducerResults {
    /// The result of each run.
    pub runs: Vec<ReproducerRunOutcome>,
}

impl ReproducerResults {
    /// The number of runs that failed or crashed.
    pub fn failure_count(&self) -> usize {
        self.runs
            .iter()
            .filter(|run| matches!(run, ReproducerRunOutcome::Failed(_) | ReproducerRunOutcome::Crashed))
            .count()
    }
}

fn format_count_with_noun(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

impl fmt::Display for ReproducerResults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut failed, mut passed, mut crashed, mut stopped) = (Vec::new(), Vec::new(), 0, 0);
        for run in &self.runs {
            match *run {
                ReproducerRunOutcome::Failed(round) => failed.push(round),
                ReproducerRunOutcome::Passed(rounds) => passed.push(rounds),
                ReproducerRunOutcome::Crashed => crashed += 1,
                ReproducerRunOutcome::Stopped => stopped += 1,
            }
        }
        let runs = format_count_with_noun(self.runs.len() as u64, "native run");
        match self.failure_count() {
            0 => write!(f, "The reproducer did not fail in {runs}")?,
            failures => write!(f, "The reproducer failed in {failures} of {runs}")?,
        }
        match failed.iter().min().zip(failed.iter().max()) {
            Some((least, most)) if least == most => write!(f, ", after {}.", format_count_with_noun(*most, "round"))?,
            Some((least, most)) => write!(f, ", after {least} to {most} rounds.")?,
            None => write!(f, ".")?,
        }
        if crashed > 0 {
            write!(f, " The process crashed in {}.", format_count_with_noun(crashed, "run"))?;
        }
        if !passed.is_empty() {
            let (runs, rounds) = (
                format_count_with_noun(passed.len() as u64, "run"),
                format_count_with_noun(passed.iter().sum(), "round"),
            );
            write!(f, " It passed {runs} with {rounds} in all.")?;
        }
        if stopped > 0 {
            write!(f, " The time limit stopped {}.", format_count_with_noun(stopped, "run"))?;
        }
        Ok(())
    }
}

/// Builds `test`, which [`write`](crate::write) returned, against the package of `manifest`, and runs it five times.
///
/// Only `deadheat-reproducer` in the package's target directory is written to. A run that does not fail takes about ten seconds.
///
/// # Errors
/// If cargo cannot read the package, or the test does not compile.
pub fn build_and_run_reproducer(manifest: &Path, test: &str, offline: bool) -> Result<ReproducerResults, Error> {
    let package = UserCargoPackage::from_manifest(manifest, offline)?;
    let scratch = package.target_directory.join("deadheat-reproducer");
    fs::create_dir_all(&scratch).map_err(Error::io_at_path(&scratch))?;
    // Trials share the directory, so that they share its compiled dependencies.
    let lock = File::create(scratch.join("lock")).map_err(Error::io_at_path(&scratch))?;
    lock.lock().map_err(Error::io_at_path(&scratch))?;
    package.write_scratch_package(&scratch, test)?;
    let program = build_reproducer(&package.directory, &scratch, offline)?;
    let runs =
        (0..NATIVE_RUN_COUNT).map(|_| run_reproducer_once(&program, &package.directory, &scratch.join("output")));
    Ok(ReproducerResults {
        runs: runs.collect::<Result<_, _>>()?,
    })
}

/// A cargo command that starts in the user's package, so that the package's configuration and toolchain apply.
fn cargo_command(subcommand: &str, directory: &Path, offline: bool) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or("cargo".into()));
    command.arg(subcommand).args(offline.then_some("--offline"));
    command.current_dir(directory).stdin(Stdio::null());
    command
}

fn build_reproducer(directory: &Path, scratch: &Path, offline: bool) -> Result<PathBuf, Error> {
    let output = cargo_command("test", directory, offline)
        .args([
            "--quiet",
            "--no-run",
            "--test=reproducer",
            "--message-format=json-render-diagnostics",
        ])
        .arg("--manifest-path")
        .arg(scratch.join("Cargo.toml"))
        .arg("--target-dir")
        .arg(scratch.join("target"))
        .output()
        .map_err(Error::io_at_path("cargo"))?;
    let program = String::from_utf8_lossy(&output.stdout).lines().rev().find_map(|line| {
        let message: serde_json::Value = serde_json::from_str(line).ok()?;
        message["executable"].as_str().map(PathBuf::from)
    });
    (program.filter(|_| output.status.success()))
        .ok_or_else(|| Error::Compile(String::from_utf8_lossy(&output.stderr).into()))
}

fn run_reproducer_once(program: &Path, directory: &Path, log: &Path) -> Result<ReproducerRunOutcome, Error> {
    let output = File::create(log).map_err(Error::io_at_path(log))?;
    let mut child = Command::new(program)
        .arg("--nocapture")
        .current_dir(directory)
        .stdin(Stdio::null())
        .stdout(output.try_clone().map_err(Error::io_at_path(log))?)
        .stderr(output)
        .spawn()
        .map_err(Error::io_at_path(program))?;
    let start = Instant::now();
    let status = loop {
        if let Some(status) = child.try_wait().map_err(Error::io_at_path(program))? {
            break status;
        }
        if start.elapsed() > NATIVE_RUN_TIME_LIMIT {
            child
                .kill()
                .and_then(|()| child.wait())
                .map_err(Error::io_at_path(program))?;
            return Ok(ReproducerRunOutcome::Stopped);
        }
        thread::sleep(Duration::from_millis(20));
    };
    let text = String::from_utf8_lossy(&fs::read(log).map_err(Error::io_at_path(log))?).into_owned();
    // `templates/rounds.rs` prints these sentences.
    let number = |before: &str, after: &str| {
        text.split(before)
            .skip(1)
            .find_map(|rest| rest.split_once(after)?.0.parse().ok())
    };
    match (number("Round ", " failed: "), number("No failure in ", " rounds.")) {
        (Some(round), _) if !status.success() => Ok(ReproducerRunOutcome::Failed(round)),
        (_, Some(rounds)) if status.success() => Ok(ReproducerRunOutcome::Passed(rounds)),
        _ if status.code().is_none() => Ok(ReproducerRunOutcome::Crashed),
        _ => Err(Error::NotRun(text)),
    }
}
