//! `deadheat launch`: runs one test on behalf of a test harness such as Bazel, and then searches the programs that the test started for
//! concurrency bugs.

use super::{TestOptions, command};
use crate::cli::output;
use crate::cli::refusal::Refusal;
use clap::Args;
use deadheat_campaign::confirm::{End, Program};
use deadheat_campaign::input::shell_word;
use deadheat_campaign::report::{Notice, Remaining, Trouble, exit};
use deadheat_campaign::shard::job::ShardAssignment;
use deadheat_campaign::shard::record;
use deadheat_campaign::store::{self, StoreError};
use deadheat_campaign::suite::discovery::{TestCommand, TestDiscovery};
use deadheat_campaign::{HuntError, Session, price};
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// The fraction of Bazel's remaining time limit that the search for bugs may use. Confirming and reporting findings needs the rest.
const SEARCH_FRACTION_OF_TIMEOUT: f64 = 0.7;

/// The end of `deadheat launch --help`.
pub const HELP_EXAMPLES: &str = "\
Examples:

  bazel test --config=deadheat //...        with --run_under='deadheat launch' in .bazelrc
  make check LOG_COMPILER='deadheat launch'
  cargo deadheat nextest                    cargo nextest run, with this as its runner
  deadheat merge .deadheat/launched         one report of all launched tests

The test runs once as usual, with its own output. The report follows on standard error,
and as JUnit in $XML_OUTPUT_FILE if that is set.

Exit status: 1 a bug was proven or a race was observed; else the test's own status if it
fails; 2 wrong usage, 3 the test could not be checked, 0 otherwise.";

/// Arguments of `deadheat launch`.
#[derive(Debug, Args)]
pub struct Launch {
    /// The directory for the store of each test; $TEST_UNDECLARED_OUTPUTS_DIR or .deadheat/launched by default
    #[arg(long, value_name = "DIR", conflicts_with_all = ["store", "shard", "shards"])]
    results: Option<PathBuf>,
    #[command(flatten)]
    options: TestOptions,
    /// The test's program or script, and its arguments
    #[arg(
        required = true,
        trailing_var_arg = true,
        allow_hyphen_values = true,
        value_name = "PROGRAM"
    )]
    words: Vec<OsString>,
}

/// `deadheat launch`.
pub fn launch(mut launch: Launch, notices: Vec<Notice>) -> ExitCode {
    launch
        .run_test_and_hunt(notices)
        .unwrap_or_else(|refusal| refusal.exit())
}

fn non_empty_env_var(name: &str) -> Option<OsString> {
    std::env::var_os(name).filter(|value| !value.is_empty())
}

impl Launch {
    /// Bazel's label, or the command line.
    fn test_name(&self) -> String {
        let shard = non_empty_env_var("TEST_SHARD_INDEX").map(|index| format!(" shard {}", index.display()));
        let label =
            non_empty_env_var("TEST_TARGET").map(|label| format!("{}{}", label.display(), shard.unwrap_or_default()));
        label.unwrap_or_else(|| {
            let file = Path::new(&self.words[0]).file_name().unwrap_or_default();
            let words = [file]
                .into_iter()
                .chain(self.words[1..].iter().map(OsString::as_os_str));
            words
                .map(|word| shell_word(word.as_encoded_bytes()))
                .collect::<Vec<_>>()
                .join(" ")
        })
    }

    /// What tells this test from all others of the harness, and its store.
    fn test_key_and_store_path(&self, program: &Program) -> (String, PathBuf) {
        let key = match non_empty_env_var("TEST_TARGET") {
            Some(_) => self.test_name(),
            None => format!("{:?}", (&program.directory, &self.words)),
        };
        let hash = deadheat_campaign::program::hash::Fnv::default().text(&key).number();
        let results = self
            .results
            .clone()
            .or(non_empty_env_var("TEST_UNDECLARED_OUTPUTS_DIR").map(Into::into));
        let results = results.unwrap_or_else(|| Path::new(store::DIRECTORY).join("launched"));
        let store = self
            .options
            .runs
            .store
            .clone()
            .unwrap_or_else(|| results.join(format!("{hash:016x}")));
        (format!("{} {hash:016x}", self.test_name()), store)
    }

    fn run_test_and_hunt(&mut self, notices: Vec<Notice>) -> Result<ExitCode, Refusal> {
        let (begun, name) = (Instant::now(), self.test_name());
        if self.options.sharding.is_used() || self.options.runs.stdin.is_some() {
            return Err(Refusal::Usage(
                "the harness gives a launched test its input and its shard".into(),
            ));
        } else if self.words[0].as_encoded_bytes().starts_with(b"-") {
            return Err(Refusal::Usage(format!("unknown option {}", self.words[0].display())));
        }
        let program = command::program_with_full_env(&self.words[0], &self.words[1..])?;
        // nextest asks for the list of tests through its runner.
        if program.args.starts_with(&["--list".into(), "--format".into()]) {
            return Err(command::command_recording_error(
                Command::new(&self.words[0]).args(&program.args).exec(),
            ));
        }
        let (key, store) = self.test_key_and_store_path(&program);
        let given = &mut self.options;
        // The harness shows the output only afterwards, and runs many tests at once.
        (given.output.quiet, given.runs.jobs) = (true, given.runs.jobs.or(Some(1)));
        let mut prepared = given.resolve_options_and_config(&[program.directory.clone(), program.file.clone()])?;
        let interrupted = prepared.options.interrupted.clone();
        let command = TestCommand {
            name: name.clone(),
            program,
            streams: [Stdio::inherit(), Stdio::inherit(), Stdio::inherit()],
            is_launched: true,
            limit: prepared.longest_run_timeout(),
        };
        let mut discovery = TestDiscovery::default();
        let added = discovery.run_and_add_command(command, &store, &|| interrupted.load(Relaxed));
        let own_status = match added.map_err(command::command_recording_error)?.0 {
            End::Exit(status) => status as u8,
            End::Signal(signal) => 128 + signal as u8,
            End::Stopped(_) => return Err(HuntError::Interrupted.into()),
        };
        let timeout = non_empty_env_var("TEST_TIMEOUT").and_then(|seconds| seconds.to_str()?.parse::<u32>().ok());
        if let Some(seconds) = timeout.filter(|_| given.runs.runs.is_none()) {
            let left = Duration::from_secs(seconds.into())
                .saturating_sub(begun.elapsed())
                .mul_f64(SEARCH_FRACTION_OF_TIMEOUT);
            prepared.options.budget = Some(prepared.options.budget.map_or(left, |total| total.min(left)));
        }
        let mut found = discovery.finish();
        found.notices.extend(notices);
        let mut suite = given.assemble_suite(name, store.clone(), found, &prepared);
        // One test that is skipped is no error of the harness's suite.
        (suite.is_shard, suite.unassigned_budget) = (true, price::LAUNCH_POOL_BUDGET);
        let selected = suite
            .tests
            .iter()
            .zip(&suite.settings)
            .filter(|(_, settings)| settings.is_some());
        let part = ShardAssignment::for_external_harness(&key, &selected.map(|(test, _)| test).collect::<Vec<_>>());
        record::remove_outdated(&store, |_| true).map_err(|error| HuntError::from(StoreError::Shard(error)))?;
        if given.scan {
            crate::cli::scan::add_warnings(&mut suite, &prepared.options)?;
        }
        let mut hunt = Session::start(&prepared.options).run_tests(suite, &|_| {})?;
        record::save_shard_results(&store, &part, &hunt).map_err(HuntError::from)?;
        let is_uninstrumented = |left: &Remaining| matches!(left, Remaining::UninstrumentedTests { .. });
        if hunt.report.stats.runs == 0 && hunt.report.stats.remaining.iter().any(is_uninstrumented) {
            hunt.trouble.get_or_insert(Trouble::NoInstrumentedTest);
        }
        output::count_timing(&mut hunt.report, &given.output);
        let junit = non_empty_env_var("XML_OUTPUT_FILE").map(PathBuf::from);
        let status = output::launched(&hunt, &given.output, given.completeness, junit.as_deref());
        let has_found = given.output.exit_code != exit::NOTHING && status == ExitCode::from(given.output.exit_code);
        Ok(if has_found || own_status == 0 {
            status
        } else {
            own_status.into()
        })
    }
}
