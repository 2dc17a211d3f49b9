//! The runner of `cargo deadheat test`: hunts in each test of a test program as in a program of its own.
//!
//! A test program is asked for its tests (`--list`), as libtest and its imitations answer. What does not answer
//! is one test as a whole. A test runs as `PROGRAM --exact NAME --test-threads=1`: no other test is in the
//! process, so threads and findings are its own.
//!
//! What came of it goes to a log that the calling `cargo deadheat test` reads at the end.

use super::arguments::{Completeness, Output, Runs};
use super::hunting::{self, Refusal};
use super::{combinations, duration, output, stdin};
use clap::{CommandFactory, FromArgMatches, Parser};
use deadheat_campaign::inputs::libtest::Choice;
use deadheat_campaign::report::{Notice, Verdict, exit, verdict};
use deadheat_campaign::{Extent, Hunt, HuntError, Options, Session};
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The runner's name as a command of `cargo deadheat`.
pub const NAME: &str = "each-test";
/// The variable that names the log.
pub const LOG: &str = "DEADHEAT_TEST_LOG";

/// Arguments of the runner.
#[derive(Debug, Parser)]
#[command(name = "cargo deadheat test")]
pub struct EachTest {
    /// Most time for each test
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, default_value = "10s")]
    budget: Duration,
    #[command(flatten)]
    completeness: Completeness,
    #[command(flatten)]
    runs: Runs,
    #[command(flatten)]
    output: Output,
    /// The test program and the arguments for it
    #[arg(required = true, last = true, value_name = "PROGRAM")]
    program: Vec<OsString>,
}

impl EachTest {
    /// Parses the runner's arguments; the notices are about options without effect.
    pub fn read(arguments: &[OsString]) -> Result<(EachTest, Vec<Notice>), ExitCode> {
        let words = [OsString::from(NAME)].into_iter().chain(arguments.iter().cloned());
        let usage = |error: clap::Error| {
            let _ = error.print();
            ExitCode::from(exit::USAGE)
        };
        let matches = EachTest::command().try_get_matches_from(words).map_err(usage)?;
        let notices = combinations::check(NAME, &matches).map_err(|refusal| super::misused(&refusal))?;
        Ok((EachTest::from_arg_matches(&matches).map_err(usage)?, notices))
    }
}

/// Hunts in the tests of one program. Ends well whatever it finds; the log tells.
pub fn main(arguments: &[OsString]) -> ExitCode {
    match EachTest::read(arguments) {
        Ok((each, _)) => all(&each).map_or_else(|refusal| refusal.exit(), |()| ExitCode::SUCCESS),
        Err(status) => status,
    }
}

fn all(each: &EachTest) -> Result<(), Refusal> {
    let options = Options {
        quiet: true,
        ..hunting::reporting(Extent::Hunt, Some(each.budget), &each.runs, &each.output)?
    };
    let Some((program, arguments)) = each.program.split_first() else {
        return Err(Refusal::Usage("name the program to run".into()));
    };
    let stdin = stdin::capture(each.runs.stdin.as_deref()).map_err(Refusal::Failed)?;
    let choice = Choice::of(arguments);
    let tests: Vec<(String, Vec<OsString>)> = match choice.tests(program) {
        Some(tests) => tests.iter().map(|test| (test.clone(), choice.of_one(test))).collect(),
        None => {
            let name = Path::new(program).file_name().unwrap_or_default();
            vec![(name.to_string_lossy().into_owned(), arguments.to_vec())]
        }
    };
    for (name, arguments) in tests {
        let hunt = || -> Result<Hunt, Refusal> {
            if options.interrupted.load(Relaxed) {
                return Err(HuntError::Interrupted.into());
            }
            let words: Vec<OsString> = [program.clone()].into_iter().chain(arguments).collect();
            let mut program = hunting::program(&words, &each.runs, &options)?;
            program.stdin.clone_from(&stdin);
            Ok(Session::start(&options).run_one(program)?)
        };
        match hunt() {
            Ok(hunt) => print(each, &name, &hunt),
            Err(why) => {
                anstream::println!("test {name} ... not hunted: {why}");
                log(Entry {
                    status: exit::FAILED,
                    complete: false,
                });
            }
        }
    }
    Ok(())
}

/// Prints the line of one test and, if it has findings, its report.
fn print(each: &EachTest, name: &str, hunt: &Hunt) {
    let real = hunt.report.count(Verdict::Real);
    let suspected = hunt.report.count(Verdict::Suspected) - real;
    let stats = &hunt.report.stats;
    let found = match real {
        0 => "nothing real".into(),
        n => format!("{n} REAL"),
    };
    let cut = stats
        .stopped
        .as_ref()
        .map_or(String::new(), |why| format!("; stopped: {why}"));
    let verdict = verdict::short(stats.complete, &stats.remaining);
    anstream::println!(
        "test {name} ... {found}, {suspected} suspected; {} runs{cut}; {verdict}",
        stats.runs
    );
    let status = match hunt.trouble {
        Some(_) => exit::FAILED,
        None => exit::status(&hunt.report, each.output.fail_on.0, hunt.interrupted),
    };
    log(Entry {
        status,
        complete: stats.complete,
    });
    // Of a failure that is laid to no schedule the notes tell.
    let failed = real > 0 || stats.first_failure.is_some();
    if failed || each.output.suspected && suspected > 0 || hunt.trouble.is_some() {
        let _ = output::hunted(hunt, &each.output, each.completeness, None);
    }
}

/// The result of one test; a line of the log.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Entry {
    status: u8,
    complete: bool,
}

fn log(entry: Entry) {
    let Some(path) = std::env::var_os(LOG) else { return };
    if let (Ok(mut file), Ok(line)) = (
        std::fs::OpenOptions::new().append(true).open(path),
        serde_json::to_string(&entry),
    ) {
        // The exit status of the whole is told by it; a test's own line is written already.
        let _ = writeln!(file, "{line}");
    }
}

/// What came of all tests: one entry a line.
pub struct Log(tempfile::NamedTempFile);

impl Log {
    /// An empty log.
    pub fn new() -> std::io::Result<Log> {
        tempfile::NamedTempFile::with_prefix("deadheat-test-").map(Log)
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// Tells the sum and gives the exit status of the whole: the gravest.
    pub fn conclude(&self, each: &EachTest) -> ExitCode {
        let text = std::fs::read_to_string(self.path()).unwrap_or_default();
        let entries: Vec<Entry> = text
            .lines()
            .filter_map(|line| serde_json::from_str(line).ok())
            .collect();
        let of = |status: u8| entries.iter().filter(|entry| entry.status == status).count();
        let complete = entries.iter().filter(|entry| entry.complete).count();
        anstream::println!(
            "\ndeadheat: {} tests hunted in, {} with findings, {} that could not be hunted in\n{}",
            entries.len(),
            of(exit::FOUND),
            of(exit::FAILED),
            verdict::of_several(complete, entries.len(), "test")
        );
        let status = gravest(&entries, each.completeness.require_complete);
        ExitCode::from(exit::with_code(status, each.output.exit_code))
    }
}

fn gravest(entries: &[Entry], require_complete: bool) -> u8 {
    let status = entries.iter().map(|entry| entry.status).max().unwrap_or(exit::NOTHING);
    exit::if_complete(status, entries.iter().all(|entry| entry.complete), require_complete)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incomplete_test_fails_the_run_only_on_request_and_without_findings() {
        let entry = |status, complete| Entry { status, complete };
        let (clean, cut, found) = (entry(0, true), entry(0, false), entry(1, true));
        assert_eq!(gravest(&[clean, cut], false), exit::NOTHING);
        assert_eq!(gravest(&[clean, cut], true), exit::FAILED);
        assert_eq!(gravest(&[clean, clean], true), exit::NOTHING);
        assert_eq!(gravest(&[cut, found], true), exit::FOUND);
    }
}
