//! `deadheat flaky`: finds out whether the intermittent failure of one test depends on the schedule, stalls, random numbers or the time of
//! day.

use super::{Place, Test, cargo_targets, recognised, test_sources_from_arguments};
use crate::cli::project::ProjectBuildSystem;
use crate::cli::refusal::Refusal;
use crate::cli::{duration, output};
use clap::{Args, FromArgMatches};
use deadheat_campaign::report::{Format, exit, format};
use deadheat_campaign::session::flaky::{self, FlakyDiagnosisSettings};
use deadheat_campaign::store::DIRECTORY;
use deadheat_campaign::suite::discovery::TestDiscovery;
use deadheat_campaign::suite::test_case;
use regex_lite::Regex;
use std::ffi::OsString;
use std::io::Write;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

/// The examples and exit statuses printed at the end of `deadheat flaky --help`.
pub const HELP_EXAMPLES: &str = "\
Examples:

  deadheat flaky --filter 'Worker.RunsEveryJob'         one test, as deadheat test selects it
  deadheat flaky build --filter Retry --message 'expected 5, got [0-4]'
  deadheat flaky -- ./server_test --port 0              without PATH: a command
  cargo deadheat flaky --filter drains_the_queue

It measures how often the test fails natively, and then varies the schedule, stalls, random
numbers and the time of day. It says which of them the failure depends on, and how to replay it.

Exit status: 0 not reproduced, 1 a failure was reproduced (with --message: one that matches),
2 wrong usage, 3 the test could not be run.";

/// The maximum number of test names listed in the error that says that more than one test is selected.
const MAX_TEST_NAMES_IN_ERROR: usize = 5;

/// Arguments of `deadheat flaky`.
#[derive(Debug, Args)]
pub struct Flaky {
    /// A CMake or Meson build directory, a cargo workspace or a test executable
    #[arg(value_name = "PATH")]
    path: Option<PathBuf>,
    /// Select the test whose name matches
    #[arg(long, value_name = "REGEX", value_parser = Regex::new)]
    filter: Option<Regex>,
    /// A pattern for the output of the failure that you have seen, for example in CI
    #[arg(long, value_name = "REGEX", value_parser = Regex::new)]
    message: Option<Regex>,
    /// Maximum number of runs without deadheat's scheduler
    #[arg(long, value_name = "N", default_value_t = 1000)]
    native_runs: u32,
    /// Maximum time, without building
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true, value_parser = duration::parse, default_value = "60s")]
    budget: Duration,
    /// Wall-clock limit of a run
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true, value_parser = duration::parse)]
    timeout: Option<Duration>,
    /// Number of parallel runs; one per core by default
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    jobs: Option<u32>,
    /// Seed of the schedules, random numbers and times
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Run on the real file system
    #[arg(long)]
    no_isolation: bool,
    /// Directory that keeps findings and schedules
    #[arg(long, value_name = "DIR")]
    store: Option<PathBuf>,
    #[command(flatten)]
    cargo: cargo_targets::Selection,
    /// With PATH, arguments for the test executable or for cargo's tests; without it, the command
    #[arg(last = true, value_name = "ARGS")]
    arguments: Vec<OsString>,
}

/// `deadheat flaky`.
pub fn flaky(arguments: Flaky) -> ExitCode {
    diagnose_flaky_test(arguments).unwrap_or_else(|refusal| refusal.exit())
}

/// The `deadheat test` that selects the same test.
fn equivalent_test_arguments(arguments: Flaky) -> Result<Test, Refusal> {
    let nothing_given = Test::augment_args(clap::Command::new("flaky")).get_matches_from(["flaky"]);
    let mut test = Test::from_arg_matches(&nothing_given).map_err(|error| Refusal::Failed(error.to_string()))?;
    (test.paths, test.cargo, test.arguments) = (Vec::from_iter(arguments.path), arguments.cargo, arguments.arguments);
    (test.options.budget, test.options.filter) = (Some(arguments.budget), Vec::from_iter(arguments.filter));
    let runs = &mut test.options.runs;
    (runs.timeout, runs.jobs, runs.seed) = (arguments.timeout, arguments.jobs, arguments.seed);
    (runs.no_isolation, runs.store, runs.no_reuse) = (arguments.no_isolation, arguments.store, true);
    Ok(test)
}

fn require_single_test(
    mut selected: Vec<test_case::SuiteTest>,
    filter: Option<&Regex>,
) -> Result<test_case::SuiteTest, Refusal> {
    let is_exact = |test: &test_case::SuiteTest| {
        filter.is_some_and(|filter| {
            filter
                .find(&test.name)
                .is_some_and(|found| found.len() == test.name.len())
        })
    };
    if selected.iter().any(is_exact) {
        selected.retain(is_exact);
    }
    if selected.len() > 1 {
        let names = Vec::from_iter(selected.iter().take(MAX_TEST_NAMES_IN_ERROR).map(|test| &*test.name)).join(", ");
        let more = if selected.len() > MAX_TEST_NAMES_IN_ERROR {
            ", ..."
        } else {
            ""
        };
        return Err(Refusal::Usage(format!(
            "{} tests are selected ({names}{more}); choose one with --filter",
            selected.len()
        )));
    }
    let test = selected
        .pop()
        .ok_or_else(|| Refusal::Usage("no test is selected; check PATH and --filter".into()))?;
    match &test.obstacle {
        Some(reason) => Err(Refusal::Failed(format!("`{}` cannot be run: {reason}", test.name))),
        None if !test.relations.requires.is_empty() => Err(Refusal::Failed(format!(
            "`{}` needs a fixture; set that up, and name the test's command: deadheat flaky -- PROGRAM ARGS",
            test.name
        ))),
        None => Ok(test),
    }
}

fn diagnose_flaky_test(arguments: Flaky) -> Result<ExitCode, Refusal> {
    let question = FlakyDiagnosisSettings {
        message: arguments.message.clone(),
        native_runs: arguments.native_runs,
        budget: arguments.budget,
    };
    let mut test = equivalent_test_arguments(arguments)?;
    let command = match test.arguments.split_first().filter(|_| test.paths.is_empty()) {
        Some((name, rest)) => Some(crate::cli::python::find(name, rest.to_vec()).map_err(Refusal::Failed)?),
        None => None,
    };
    let project = recognised::project_to_build(&test).filter(|_| command.is_none());
    let (prepared, place) = match &project {
        Some(project) if project.kind == ProjectBuildSystem::Make => {
            return Err(Refusal::Usage(
                "a makefile does not list its tests; build them with `deadheat build -- make check`, and name the test's \
                 command: deadheat flaky -- PROGRAM ARGS"
                    .into(),
            ));
        }
        Some(project) => {
            let prepared = test
                .options
                .resolve_options_and_config(&[project.source_directory().into()])?;
            let place = test.options.build_project(project, &prepared, false)?;
            (prepared, place)
        }
        None => {
            let place = match &command {
                Some(program) => Place::Executable(program.clone()),
                None => test_sources_from_arguments(&test)?.remove(0),
            };
            (
                test.options
                    .resolve_options_and_config(&place.config_search_directories())?,
                place,
            )
        }
    };
    let given = &mut test.options;
    let mut discovery = TestDiscovery::default();
    let default_store = match &command {
        Some(program) => prepared.options.store_directory(program),
        None => match given.discover_tests(&place, &mut discovery, &prepared)? {
            ControlFlow::Continue(store) => project.map_or(store, |project| project.source_directory().join(DIRECTORY)),
            ControlFlow::Break(status) => return Ok(status),
        },
    };
    let mut found = discovery.finish();
    found
        .tests
        .extend(command.map(|program| test_case::SuiteTest::new(test_case::executable_file_name(&program), program)));
    found.tests.retain(|test| given.passes_name_and_label_filters(test));
    found.tests = vec![require_single_test(
        std::mem::take(&mut found.tests),
        given.filter.first(),
    )?];
    let store = given.runs.store.clone().unwrap_or(default_store);
    let mut suite = given.assemble_suite(place.display_name(), store.clone(), found, &prepared);
    suite.may_omit_tests = true;

    let (mut hunt, flakiness) = flaky::diagnose_flaky_test(suite, &prepared.options, &question)?;
    let options = format::Options {
        store: output::hint(&store),
        ..format::Options::default()
    };
    // The summary says what other random numbers do.
    hunt.report
        .notices
        .retain(|notice| *notice != deadheat_campaign::report::Notice::FixedRandomness);
    let findings = Some(&hunt.report)
        .filter(|report| !report.findings.is_empty() || flakiness.has_unproven_failure)
        .map(|report| format::write(report, Format::Human, &options) + "\n");
    // A closed pipe does not change the result.
    let _ = write!(
        anstream::stdout(),
        "{}{}",
        findings.unwrap_or_default(),
        flakiness.to_text(&options.store)
    );
    Ok(match (flakiness.exit_status(), hunt.trouble) {
        (exit::NOTHING, Some(trouble)) => return Err(Refusal::Failed(trouble.to_string())),
        (exit::NOTHING, None) if hunt.interrupted => exit::FAILED.into(),
        (status, _) => status.into(),
    })
}
