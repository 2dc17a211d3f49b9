//! `verify`: whether a rebuilt program still has a stored finding.

mod settings;

use super::arguments::groups::{Completeness, Oracles};
use super::config::Configured;
use super::project::SourceProject;
use super::refusal::Refusal;
use super::test::{cargo_targets, command};
use super::{duration, output, replay};
use clap::Args;
use deadheat_campaign::Store;
use deadheat_campaign::confirm::Program;
use deadheat_campaign::suite::test_case::SuiteTest;
use deadheat_campaign::verify::{self, FindingToVerify};
use settings::ResolvedVerifySettings;
use std::ffi::OsString;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

/// The examples and exit statuses printed at the end of `deadheat verify --help`.
pub const HELP_EXAMPLES: &str = "\
Examples:

  deadheat verify F3                         after `deadheat test` and a fix
  make && deadheat verify F3                 if you build the program yourself
  deadheat verify --store build/.deadheat F3
  deadheat verify F3 -- ./bank-fixed         if the new build has another path

The tests are built again if `deadheat test` built them: those of cargo, or in .deadheat-build.
The options of the finding's hunt and deadheat.toml apply, unless you give others.
The finding's own statements and schedule are tried first, and then the new build is hunted.
The answer is \"still there\", with a new replay, or \"not reproduced in N runs\", with how
often it showed before and whether the search was complete. After a complete search the
next hunt reports the finding as fixed.

Exit status: 0 not reproduced; 1 still there, the new build has a new finding, or a program
that could pass now always fails; 2 wrong usage; 3 the test was renamed, removed or skipped,
it does not pass or end, the finding's own runs were not finished, the search failed or,
with --require-complete, it is incomplete.";

/// Arguments of `verify`.
#[derive(Debug, Args)]
pub struct Verify {
    /// A finding's id, such as F3
    id: String,
    /// Maximum time, for example 30s or 5m. The default is 60s, or for a long test the price that `deadheat test` has
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true, value_parser = duration::parse)]
    budget: Option<Duration>,
    /// Make exactly N runs per candidate and ignore the time, so the result is the same at any -j
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), conflicts_with = "budget")]
    runs: Option<u32>,
    /// Number of parallel runs; one per core by default
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    jobs: Option<u32>,
    /// Seed of the first random schedule
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Wall-clock limit of a run
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true, value_parser = duration::parse)]
    timeout: Option<Duration>,
    /// A suppression file in ThreadSanitizer's format, for the program's other findings
    #[arg(long, value_name = "FILE")]
    suppressions: Option<PathBuf>,
    /// Accept the other findings of an earlier report (--format json)
    #[arg(long, value_name = "REPORT")]
    baseline: Option<PathBuf>,
    #[command(flatten)]
    configured: Configured,
    /// Do not build the tests again
    #[arg(long)]
    no_build: bool,
    /// Run on the real file system
    #[arg(long)]
    no_isolation: bool,
    /// Directory that keeps findings and schedules
    #[arg(long, value_name = "DIR")]
    store: Option<PathBuf>,
    #[command(flatten)]
    completeness: Completeness,
    #[command(flatten)]
    oracles: Oracles,
    /// human or json
    #[arg(long, value_name = "FORMAT", default_value = "human", value_parser = ["human", "json"])]
    format: String,
    /// Print no progress line
    #[arg(short, long)]
    quiet: bool,
    /// The new build, if it is not at the path of the old one. It gets the finding's arguments
    #[arg(last = true, value_name = "PROGRAM")]
    program: Option<OsString>,
}

/// `deadheat verify`.
pub fn verify(arguments: Verify) -> ExitCode {
    rebuild_and_verify(&arguments).unwrap_or_else(|refusal| refusal.exit())
}

fn command_failure(error: impl ToString) -> Refusal {
    Refusal::Failed(error.to_string())
}

fn rebuild_and_verify(arguments: &Verify) -> Result<ExitCode, Refusal> {
    let program = arguments.program.as_ref().map(|name| Program::find(name, Vec::new()));
    let program = program.transpose().map_err(command_failure)?;
    let mut directory = replay::store_directory(arguments.store.as_deref(), program.as_ref());
    if arguments.store.is_none() && !directory.is_dir() {
        directory = replay::store_directory(None, None);
    }
    let store = Store::read(&directory).map_err(command_failure)?;
    let target = FindingToVerify::load_from_store(&store, &arguments.id).map_err(command_failure)?;
    let target = target.ok_or_else(|| command_failure(replay::not_recorded(&store, &arguments.id)))?;
    let ResolvedVerifySettings {
        options,
        mut settings,
        completeness,
    } = settings::resolve_settings(arguments, &target, &store, &directory)?;
    drop(store);
    let mut file = program.map(|program| program.file);
    if file.is_none() && !arguments.no_build {
        // A Python test runs in deadheat's launcher, so only its working directory belongs to the project.
        let old = target.input.program();
        match SourceProject::from_built_program(if old.is_python() { &old.directory } else { &old.file }) {
            Some(project) => {
                if let Some(test_command) = project.rebuild(target.executable_path())? {
                    let tests = command::run_and_list_tests(test_command, &directory, &options)?;
                    let has_name = |test: &SuiteTest| target.test.as_ref().is_some_and(|old| old.name == test.name);
                    let is_same = |test: &SuiteTest| {
                        has_name(test) || (&test.program.file, &test.program.args) == (&old.file, &old.args)
                    };
                    settings.is_no_longer_started = !tests.iter().any(is_same);
                }
            }
            None => file = cargo_targets::rebuild_cargo_test(&directory, target.executable_path())?,
        }
    }

    let result = verify::verify_fix(&target, file.as_deref(), &options, &settings).map_err(command_failure)?;
    if result.reason.is_some() {
        super::variables::warn_of_missing(&target.input);
    }
    let text = match arguments.format.as_str() {
        "json" => result.to_json(),
        _ => result.to_text(&output::hint(&directory)),
    };
    match std::io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => Err(command_failure(error)),
        _ => Ok(result.exit_status(completeness.is_required()).into()),
    }
}
