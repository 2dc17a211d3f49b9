//! `cargo deadheat`: cargo's own commands with deadheat as the compiler, and hunts in what they build.
//!
//! Options of a hunt may stand among cargo's, before `--`; all others are cargo's, and what follows `--` is the
//! program's. Programs are started by cargo, through a runner, so that their working directory and environment
//! are the usual ones.

use super::arguments::{Hunt, Select};
use super::combinations;
use super::test::{self, Place, TestOptions, cargo_shim, cargo_targets};
use crate::driver::DriverError;
use crate::driver::rust::cargo::{Cargo, before_dashes, chooses_tests, names, runner};
use clap::{Args, CommandFactory, FromArgMatches, Parser};
use deadheat_campaign::report::exit;
use std::ffi::OsString;
use std::num::NonZeroU32;
use std::ops::ControlFlow;
use std::process::{Command, ExitCode};

pub(super) const HELP: &str = "\
cargo deadheat: finds, proves and replays concurrency bugs in Rust programs

Usage: cargo deadheat COMMAND [HUNT OPTIONS] [CARGO OPTIONS] [-- ARGUMENTS]

  test    Hunt in each test, and write one report
  nextest Run cargo nextest, and hunt in each test that it starts
  new-test
          Write a generated test from the public methods of a type
  reproduce
          Print a finding of a generated test as a plain test
  flaky   Find out what the failure of one test depends on
  hunt    Hunt in the program that cargo run would start
  build   Build with instrumentation
  run     Build with instrumentation, and run natively
  select  Choose few tests that cover all pairs of concurrent functions
  report  Print the findings of earlier hunts in this workspace
  replay  Repeat the run of a finding
  bundle  Pack a finding for a replay on another machine
  verify  Check whether a finding is fixed; rebuild first unless it is in a test

Examples:

  cargo deadheat hunt --bin server -- --threads 4
  cargo deadheat test                          all tests
  cargo deadheat test --budget 30s -p queue -- push
  cargo deadheat new-test Queue
  cargo deadheat select --lib
  cargo deadheat replay F1
  cargo deadheat replay --gdb F1

Each command also takes the options of the deadheat command of the same name; see
deadheat help COMMAND. -j, -q and -v apply to both cargo and deadheat. The instrumented
build is in target/deadheat, apart from the normal one.

Exit status: 0 no bug proven, 1 at least one bug proven, 2 wrong usage, 3 deadheat could
not finish, 101 cargo failed.";

/// Options of deadheat's commands that cargo has too. They stay cargo's; `--jobs`, `--quiet` and `--verbose` are given to both.
const CARGOS: [&str; 5] = ["--jobs", "--quiet", "--verbose", "--all", "--help"];

const TEST_HELP: &str = "\
All other arguments are those of cargo test. This is `deadheat test` on the current workspace; see
deadheat test --help.";

/// Runs `cargo deadheat`.
pub fn main(arguments: &[OsString]) -> ExitCode {
    let Some((command, rest)) = arguments.split_first() else {
        anstream::eprintln!("{HELP}");
        return ExitCode::from(exit::USAGE);
    };
    let done = match command.to_str().unwrap_or_default() {
        "build" | "b" => build("build", rest),
        "run" | "r" => build("run", rest),
        "hunt" => hunt(rest),
        "test" | "t" => return test(rest),
        "nextest" => nextest(rest),
        "flaky" => flaky(rest),
        "new-test" => return super::new_test::run(rest),
        "reproduce" => return super::reproduce::run(rest),
        "select" => select(rest),
        "report" | "replay" | "bundle" | "verify" => stored(command, rest),
        cargo_shim::SUBCOMMAND => cargo_shim::run(rest),
        cargo_targets::RUNNER => return cargo_targets::record(rest),
        "-h" => {
            let (commands, _) = HELP.split_once("\n\nExamples:").unwrap_or_default();
            anstream::println!("{commands}\n\n--help has examples.");
            return ExitCode::SUCCESS;
        }
        "--help" | "help" => {
            anstream::println!("{HELP}");
            return ExitCode::SUCCESS;
        }
        other => {
            return super::refusal::misused(&format!(
                "cargo deadheat has no command `{other}`; the commands are test, nextest, new-test, reproduce, flaky, hunt, build, run, select, report, replay, bundle and verify"
            ));
        }
    };
    done.unwrap_or_else(|error| super::refusal::failed(&error))
}

fn build(name: &str, arguments: &[OsString]) -> Result<ExitCode, DriverError> {
    let cargo = Cargo::prepare(arguments)?;
    finished(cargo.command(name, arguments, None)?)
}

fn hunt(arguments: &[OsString]) -> Result<ExitCode, DriverError> {
    let cargo = Cargo::prepare(arguments)?;
    let mut split = Split::of::<Hunt>(arguments);
    split.keep_in(&cargo);
    let mut words = vec![runner("deadheat")?, "hunt".into()];
    words.append(&mut split.hunt);
    words.push("--".into());
    finished(cargo.command("run", &split.cargo, Some(&words))?)
}

/// `deadheat flaky` on the current workspace.
fn flaky(arguments: &[OsString]) -> Result<ExitCode, DriverError> {
    let cargo = Cargo::find(&[])?;
    let mut deadheat = Command::new(runner("deadheat")?);
    let here = std::env::current_dir().unwrap_or_default();
    let package = here.ancestors().find(|directory| directory.join("Cargo.toml").is_file());
    deadheat.arg("flaky").arg(package.unwrap_or(&here));
    if !names(before_dashes(arguments), "--store") {
        deadheat.arg("--store").arg(cargo.store());
    }
    deadheat.args(arguments);
    finished(deadheat)
}

/// `cargo nextest run` with `deadheat launch` as its runner.
fn nextest(arguments: &[OsString]) -> Result<ExitCode, DriverError> {
    let arguments = arguments.strip_prefix(&["run".into()]).unwrap_or(arguments);
    let cargo = Cargo::prepare(arguments)?;
    let mut split = Split::of::<TestOptions>(arguments);
    let results = cargo.target().join("launched");
    let mut words = vec![runner("deadheat")?, "launch".into(), "--results".into(), results.into()];
    words.append(&mut split.hunt);
    finished(cargo.command("nextest run", &split.cargo, Some(&words))?)
}

/// The options of `cargo deadheat test` that are not cargo's.
#[derive(Debug, Parser)]
#[command(name = "cargo deadheat test", after_help = TEST_HELP, max_term_width = 100)]
struct CargoTest {
    #[command(flatten)]
    options: TestOptions,
}

fn test(arguments: &[OsString]) -> ExitCode {
    let mut split = Split::of::<TestOptions>(arguments);
    let asks_for_help = |word: &&OsString| *word == "--help" || *word == "-h";
    split
        .hunt
        .extend(before_dashes(arguments).iter().find(asks_for_help).cloned());
    let matches = super::arguments::short_help::matches(CargoTest::command(), [vec!["test".into()], split.hunt].concat());
    let parsed = CargoTest::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    match (combinations::check("test", &matches), std::env::current_dir()) {
        (Ok(notices), Ok(here)) => test::run(&[Place::Cargo(here, split.cargo)], parsed.options, notices),
        (Err(refusal), _) => super::refusal::misused(&refusal),
        (_, Err(error)) => super::refusal::failed(&error),
    }
}

/// `deadheat select` in each test program, its tests being the inputs.
fn select(arguments: &[OsString]) -> Result<ExitCode, DriverError> {
    let cargo = Cargo::prepare(arguments)?;
    let mut split = Split::of::<Select>(arguments);
    split.keep_in(&cargo);
    let mut words: Vec<OsString> = vec![runner("deadheat")?, "select".into(), "--inputs".into(), "cargo".into()];
    words.append(&mut split.hunt);
    words.push("--".into());
    let ours = match build_tests(&cargo, split.cargo)? {
        ControlFlow::Continue(ours) => ours,
        ControlFlow::Break(status) => return Ok(status),
    };
    finished(cargo.command("test", &ours, Some(&words))?)
}

/// The arguments under which `cargo test` runs no documentation tests, or the status of a build that failed.
///
/// Cargo builds no examples then, which it does otherwise and which tests may start: so all is built beforehand.
pub(super) fn build_tests(
    cargo: &Cargo,
    arguments: Vec<OsString>,
) -> Result<ControlFlow<ExitCode, Vec<OsString>>, DriverError> {
    let mut ours: Vec<OsString> = Vec::new();
    if !names(before_dashes(&arguments), "--no-fail-fast") {
        ours.push("--no-fail-fast".into());
    }
    if !chooses_tests(&arguments) {
        let mut build = arguments.clone();
        if !names(before_dashes(&build), "--no-run") {
            build.insert(0, "--no-run".into());
        }
        let status = finished(cargo.command("test", &build, None)?)?;
        if status != ExitCode::SUCCESS {
            return Ok(ControlFlow::Break(of_cargo(status)));
        }
        ours.push("--tests".into());
    }
    ours.extend(arguments);
    Ok(ControlFlow::Continue(ours))
}

/// `deadheat report` and `deadheat replay` on this workspace's store.
fn stored(command: &OsString, arguments: &[OsString]) -> Result<ExitCode, DriverError> {
    let cargo = Cargo::find(&[])?;
    let mut deadheat = Command::new(runner("deadheat")?);
    deadheat.arg(command);
    if !names(before_dashes(arguments), "--store") {
        deadheat.arg("--store").arg(cargo.store());
    }
    deadheat.args(arguments);
    finished(deadheat)
}

/// Cargo answers wrong usage with 1, which here says that something was found.
pub(super) fn of_cargo(status: ExitCode) -> ExitCode {
    if status == ExitCode::from(1) {
        ExitCode::from(exit::USAGE)
    } else {
        status
    }
}

/// Runs a command to its end and gives its status.
pub(super) fn finished(mut command: Command) -> Result<ExitCode, DriverError> {
    let status = command.status().map_err(|source| DriverError::Start {
        program: command.get_program().into(),
        source,
    })?;
    Ok(status
        .code()
        .map_or(ExitCode::from(exit::FAILED), |code| ExitCode::from(code as u8)))
}

/// A command line in its two parts.
#[derive(Debug, Default, PartialEq, Eq)]
struct Split {
    hunt: Vec<OsString>,
    cargo: Vec<OsString>,
}

impl Split {
    /// The options that the command with arguments `A` declares are the hunt's.
    fn of<A: Args>(arguments: &[OsString]) -> Split {
        let command = A::augment_args(clap::Command::new("deadheat"));
        let mut split = Split::default();
        let own = before_dashes(arguments);
        let mut words = own.iter();
        while let Some(word) = words.next() {
            let text = word.to_string_lossy();
            let name = text.split('=').next().unwrap_or_default();
            let name = if name == "-o" { "--output" } else { name };
            let long = name.strip_prefix("--").filter(|_| !CARGOS.contains(&name));
            let is_named = |option: &&clap::Arg| {
                let mut names = option.get_all_aliases().into_iter().flatten().chain(option.get_long());
                names.any(|name| Some(name) == long)
            };
            let Some(option) = command.get_arguments().find(is_named) else {
                split.cargo.push(word.clone());
                continue;
            };
            split.hunt.push(word.clone());
            if option.get_action().takes_values() && !text.contains('=') {
                split.hunt.extend(words.next().cloned());
            }
        }
        if let Some(jobs) = jobs(&split.cargo) {
            split.hunt.push(format!("--jobs={jobs}").into());
        }
        if split.cargo.iter().any(|word| word == "-q" || word == "--quiet") {
            split.hunt.push("--quiet".into());
        }
        let has_verbose = command.get_arguments().any(|option| option.get_id() == "verbose");
        if has_verbose && split.cargo.iter().any(|word| word == "-v" || word == "--verbose") {
            split.hunt.push("--verbose".into());
        }
        split.cargo.extend_from_slice(&arguments[own.len()..]);
        split
    }

    /// Findings of a workspace are kept together, unless the user says where.
    fn keep_in(&mut self, cargo: &Cargo) {
        if !names(&self.hunt, "--store") {
            self.hunt.extend(["--store".into(), cargo.store().into_os_string()]);
        }
    }
}

/// How many jobs cargo is told to run at a time, if by a positive number: so many runs does a hunt make at a time.
fn jobs(arguments: &[OsString]) -> Option<NonZeroU32> {
    arguments.iter().enumerate().find_map(|(n, word)| {
        let word = word.to_str()?;
        let value = match word.strip_prefix("--jobs").or_else(|| word.strip_prefix("-j"))? {
            "" => arguments.get(n + 1)?.to_str()?,
            joined => joined.trim_start_matches('='),
        };
        value.parse().ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hunts_options_are_told_from_cargos_and_the_programs() {
        let words = |text: &str| text.split_whitespace().map(OsString::from).collect::<Vec<_>>();
        let split = Split::of::<Hunt>(&words("--budget 5s --bin x --seed=3 --suspected -- --seed 9"));
        assert_eq!(split.hunt, words("--budget 5s --seed=3 --suspected"));
        assert_eq!(split.cargo, words("--bin x -- --seed 9"));
        assert_eq!(Split::of::<Hunt>(&words("--walks 3 --lib")).hunt, words("--walks 3"));
    }

    #[test]
    fn every_option_of_a_hunt_reaches_it() {
        let command = Hunt::augment_args(clap::Command::new("hunt"));
        for option in command.get_arguments() {
            let Some(name) = option.get_long().map(|long| format!("--{long}")) else {
                continue;
            };
            let mut words: Vec<OsString> = vec![name.as_str().into()];
            words.extend(option.get_action().takes_values().then(|| "2".into()));
            let split = Split::of::<Hunt>(&[&words[..], &["--release".into()]].concat());
            assert!(names(&split.hunt, &name), "{name}");
            assert!(
                CARGOS.contains(&&*name) || (split.hunt, split.cargo) == (words, vec!["--release".into()]),
                "{name}"
            );
        }
    }

    #[test]
    fn the_number_of_jobs_is_that_of_both() {
        let words = |text: &str| text.split_whitespace().map(OsString::from).collect::<Vec<_>>();
        for given in ["-j 3", "-j3", "--jobs 3", "--jobs=3"] {
            let split = Split::of::<Hunt>(&words(given));
            assert_eq!((split.hunt, split.cargo), (words("--jobs=3"), words(given)));
        }
        assert_eq!(Split::of::<Hunt>(&words("-j default -- -j 3")).hunt, words(""));
    }
}
