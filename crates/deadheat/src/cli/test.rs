//! `deadheat test` and `cargo deadheat test`: finds the tests of a suite, hunts in each, and writes one report.

mod cargo_runner;
pub(super) mod cargo_shim;
pub mod cargo_targets;
pub(super) mod command;
mod doc_tests;
pub mod flaky;
pub mod launch;
mod pytest;
mod recognised;

use super::arguments::groups::{Completeness, Output, Runs};
use super::config::{Config, Configured, OverridableSettings};
use super::hunting;
use super::project::ProjectBuildSystem;
use super::refusal::Refusal;
use super::sharding::{Request, Sharding};
use super::{duration, output, stdin};
use clap::Args;
use deadheat_campaign::confirm::Program;
use deadheat_campaign::options::Asked;
use deadheat_campaign::report::test_result::TestResult;
use deadheat_campaign::report::{Format, Notice};
use deadheat_campaign::session::test_suite::{DEFAULT_RUN_TIMEOUT, TestSettings, TestSuite};
use deadheat_campaign::shard::job::{Whole, Work};
use deadheat_campaign::suite::discovery::{BuildSystem, DiscoveredTests, TestDiscovery};
use deadheat_campaign::suite::test_case;
use deadheat_campaign::{Extent, HuntError, Options, Session, price, store};
use regex_lite::Regex;
use std::ffi::OsString;
use std::io::Write;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

/// The default time budget for searching one test, when the suite's automatic budget does not apply to it, as with `--require-complete` or
/// a higher effort.
const DEFAULT_TEST_TIME_BUDGET: Duration = Duration::from_secs(10);
/// The default time budget of a Python test. It is larger, because any test may be the one that pays for the suite's interpreter start-ups.
const DEFAULT_PYTHON_BUDGET: Duration = Duration::from_secs(60);
/// The default time budget of a generated test (one that uses `deadheat-api`). It is larger, because such a test stands for many tests.
const DEFAULT_GENERATED_TEST_BUDGET: Duration = Duration::from_secs(60);

/// The end of `deadheat test --help`.
pub const TEST_AFTER_HELP: &str = "\
Examples:

  deadheat test                                   build and test this project
  deadheat test -- -DQUEUE_TESTS=ON               with options for the build
  deadheat test --command 'make check'            builds with deadheat; any harness
  CC=deadheat-cc CXX=deadheat-c++ cmake -B build && cmake --build build
  deadheat test build                             every test of a CMake or Meson build
  deadheat test build/queue_test --filter Push    a GoogleTest, Catch2 or Boost.Test executable
  deadheat test . -p queue                        a cargo workspace; also: cargo deadheat test
  deadheat test --pytest --threads 2 tests        a Python extension's pytest suite
  deadheat test build --total-budget 10m --format junit -o deadheat.xml

Without a PATH, the current directory may also have the sources of a CMake, Meson, Make or
Python project. deadheat builds a copy of it, and `deadheat verify` builds that again.

Each test case is searched by itself, and a test that starts no thread costs one run. A test
passes, fails, is skipped, or could not be checked. A pass says how many schedules were tried.
After the first run of each test, deadheat prints the CPU time that it expects the suite to take.
Reproducing bugs takes extra time.
deadheat.toml holds defaults and per-test overrides.

Exit status: 0 every test passed and no bug was found, 1 a bug was proven or a race was
observed, 2 wrong usage, 3 nothing was tested, the command failed, a test failed or could not
be checked, or (with --require-complete) a test is incomplete; 101 cargo failed.";

/// Arguments of `deadheat test`.
#[derive(Debug, Args)]
pub struct Test {
    /// CMake or Meson build directories, cargo workspaces or test executables; by default, the project in the current directory
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Run this shell command once with deadheat's compilers, such as 'make check', and hunt in each instrumented program that it starts
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["paths", "arguments", "whole_scripts", "stdin"])]
    command: Option<OsString>,
    /// Run pytest's tests. PATH and ARGS are then pytest's arguments
    #[arg(long, conflicts_with_all = ["command", "whole_scripts", "stdin", "scan"], help_heading = "Python")]
    pytest: bool,
    /// For pytest's tests: run the body of each in this many threads at once
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=64), help_heading = "Python")]
    threads: Option<u32>,
    /// For pytest's tests: the interpreter; `python` on PATH by default
    #[arg(long, value_name = "FILE", help_heading = "Python")]
    python: Option<OsString>,
    /// Hunt in each CTest or Meson test that is a script as a whole, so that its own checks judge every schedule
    #[arg(long)]
    whole_scripts: bool,
    #[command(flatten)]
    options: TestOptions,
    #[command(flatten)]
    cargo: cargo_targets::Selection,
    /// Arguments for the test executables or cargo's tests; for a project that deadheat builds, those of cmake, meson setup, make or pip install, which are remembered
    #[arg(last = true, value_name = "ARGS")]
    arguments: Vec<OsString>,
}

/// The options that `deadheat test` and `cargo deadheat test` share.
#[derive(Debug, Args)]
pub struct TestOptions {
    /// Maximum time for each test's search, after its first run and the proofs of what that showed. It replaces the suite's default
    /// budget. With --require-complete or a higher effort, the default is 10s
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true, value_parser = duration::parse)]
    budget: Option<Duration>,
    /// Maximum time for the suite, without building. Every threaded test is first checked for races; the rest goes first to the
    /// tests that showed a conflict or have changed
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true, value_parser = duration::parse, conflicts_with = "runs")]
    total_budget: Option<Duration>,
    /// Select the tests whose name matches; may be repeated
    #[arg(long, value_name = "REGEX", value_parser = Regex::new)]
    filter: Vec<Regex>,
    /// Select the tests with a matching CTest label or Meson suite; may be repeated
    #[arg(long, value_name = "REGEX", value_parser = Regex::new)]
    label: Vec<Regex>,
    /// Leave out the tests with a matching label; may be repeated
    #[arg(long, value_name = "REGEX", value_parser = Regex::new)]
    exclude_label: Vec<Regex>,
    /// The configuration of a multi-configuration CMake build, as for ctest -C
    #[arg(long, value_name = "NAME")]
    build_config: Option<String>,
    #[arg(skip)]
    hunts_whole_scripts: bool,
    #[arg(skip = 1u32)]
    python_threads: u32,
    /// deadheat has built only the targets of the selected tests.
    #[arg(skip)]
    has_partial_build: bool,
    /// Analyse the bitcode of each test executable first, outside the budget, and try to prove those warnings too
    #[arg(long)]
    scan: bool,
    #[command(flatten)]
    configured: Configured,
    #[command(flatten)]
    completeness: Completeness,
    #[command(flatten)]
    runs: Runs,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    sharding: Sharding,
}

/// A source of tests: a build directory, a cargo workspace, a test executable, a shell command or a pytest suite.
pub enum Place {
    /// A CMake or Meson build directory.
    Build(BuildSystem, PathBuf),
    /// A directory in a cargo workspace, and the arguments for `cargo test`.
    Cargo(PathBuf, Vec<OsString>),
    /// A test executable with its arguments.
    Executable(Program),
    /// A shell command, and the shell that runs it.
    Command(String, Program),
    /// The command that collects a pytest suite.
    Pytest(Program),
}

impl Place {
    /// Whether the arguments of this source of tests may select only some of its tests.
    fn may_select_subset_of_tests(&self) -> bool {
        match self {
            Place::Build(..) => false,
            Place::Command(..) => true,
            // The script and the number of threads are always there.
            Place::Pytest(program) => program.args.len() > 2,
            Place::Executable(program) => !program.args.is_empty(),
            Place::Cargo(_, arguments) => {
                let mut parts = arguments.splitn(2, |word| word == "--");
                let is_filter = |word: &OsString| !word.as_encoded_bytes().starts_with(b"-");
                parts.next().unwrap_or_default().iter().any(is_filter) || parts.any(|words| !words.is_empty())
            }
        }
    }

    fn test_source_for_path(path: &Path, test: &Test) -> Result<Place, Refusal> {
        let absolute = path.canonicalize();
        let absolute = absolute.map_err(|error| Refusal::Failed(format!("{}: {error}", path.display())))?;
        let cargo = |directory: &Path| {
            let arguments = [test.cargo.cargo_arguments(), vec!["--".into()], test.arguments.clone()].concat();
            Ok(Place::Cargo(directory.into(), arguments))
        };
        let has = |directory: &Path, name| directory.join(name).is_file();
        if let Some(directory) = absolute.parent().filter(|_| absolute.ends_with("Cargo.toml")) {
            cargo(directory)
        } else if !absolute.is_dir() {
            let name = if path.parent() == Some(Path::new("")) {
                &Path::new(".").join(path)
            } else {
                path
            };
            let program = Program::find(name.as_os_str(), test.arguments.clone()).map_err(HuntError::from)?;
            Ok(Place::Executable(program))
        } else if let Some(system) = BuildSystem::detect_in_directory(&absolute) {
            Ok(Place::Build(system, absolute))
        } else if has(&absolute, "Cargo.toml") {
            cargo(&absolute)
        } else if has(&absolute, "CMakeLists.txt") || has(&absolute, "meson.build") {
            Err(Refusal::Usage(format!(
                "{} is a source directory. Run `deadheat test` in it without a path, or configure and build it with \
                 CC=deadheat-cc CXX=deadheat-c++, then name the build directory",
                path.display()
            )))
        } else if test.paths.is_empty() && absolute.ancestors().any(|above| has(above, "Cargo.toml")) {
            cargo(&absolute)
        } else if test.paths.is_empty() {
            Err(Refusal::Usage(
                "this is not the top directory of a cargo, CMake, Meson, Make or Python project. For any other project, name the \
                 command that builds and runs its tests: deadheat test --command 'COMMAND'"
                    .into(),
            ))
        } else {
            Err(Refusal::Usage(format!(
                "{} is not a CMake or Meson build directory, a cargo workspace or a test executable. For any other \
                 project, name the command that runs its tests: deadheat test --command 'make check'",
                path.display()
            )))
        }
    }

    fn directory_or_executable_path(&self) -> &Path {
        match self {
            Place::Build(_, directory) | Place::Cargo(directory, _) => directory,
            Place::Executable(program) => &program.file,
            Place::Command(_, program) | Place::Pytest(program) => &program.directory,
        }
    }

    fn display_name(&self) -> String {
        match self {
            Place::Command(name, _) => name.clone(),
            place => place.directory_or_executable_path().to_string_lossy().into_owned(),
        }
    }

    /// The directories from which the search for `deadheat.toml` goes upwards.
    fn config_search_directories(&self) -> Vec<PathBuf> {
        let sources = match self {
            Place::Build(system, directory) => system.source_directory(directory),
            _ => None,
        };
        sources
            .into_iter()
            .chain([self.directory_or_executable_path().into()])
            .collect()
    }
}

/// `deadheat test`.
pub fn test(mut test: Test, notices: Vec<Notice>) -> ExitCode {
    (test.options.hunts_whole_scripts, test.options.python_threads) = (test.whole_scripts, test.threads.unwrap_or(1));
    let project = recognised::project_to_build(&test);
    let is_python = test.pytest
        || project
            .as_ref()
            .is_some_and(|project| project.kind == ProjectBuildSystem::Python);
    let result = match project {
        _ if !is_python && (test.threads.is_some() || test.python.is_some()) => Err(Refusal::Usage(
            "--threads and --python need --pytest, or the top directory of a Python extension".into(),
        )),
        Some(project) => test.options.build_and_test_project(&project, notices),
        None => test_sources_from_arguments(&test).and_then(|places| test.options.run_suite(&places, notices)),
    };
    result.unwrap_or_else(|refusal| refusal.exit())
}

fn test_sources_from_arguments(test: &Test) -> Result<Vec<Place>, Refusal> {
    if test.pytest {
        let arguments = Vec::from_iter(test.paths.iter().map(OsString::from).chain(test.arguments.clone()));
        let command = pytest::collection_command(test.python.as_deref(), test.options.python_threads, &arguments)?;
        return Ok(vec![Place::Pytest(command)]);
    }
    let here = [PathBuf::from(".")];
    let mut places: Vec<Place> = Vec::new();
    places.extend(
        test.command
            .as_deref()
            .map(command::test_source_for_command)
            .transpose()?,
    );
    for path in if test.paths.is_empty() && places.is_empty() {
        &here[..]
    } else {
        &test.paths
    } {
        let place = Place::test_source_for_path(path, test)?;
        if !places
            .iter()
            .any(|known| known.directory_or_executable_path() == place.directory_or_executable_path())
        {
            places.push(place);
        }
    }
    if !test.arguments.is_empty() && places.iter().any(|place| matches!(place, Place::Build(..))) {
        return Err(Refusal::Usage(
            "the tests of a build directory take no arguments after `--`; select tests with --filter".into(),
        ));
    }
    match test.cargo.cargo_arguments().first() {
        Some(option) if !places.iter().any(|place| matches!(place, Place::Cargo(..))) => Err(Refusal::Usage(format!(
            "{} is an option for cargo, but no PATH is a cargo workspace",
            option.display()
        ))),
        _ => Ok(places),
    }
}

/// Runs the tests of these places as one suite.
pub fn run(places: &[Place], mut given: TestOptions, notices: Vec<Notice>) -> ExitCode {
    given
        .run_suite(places, notices)
        .unwrap_or_else(|refusal| refusal.exit())
}

/// The settings of a suite, resolved from the command line and the configuration file before anything is built or run.
struct ResolvedSuiteOptions {
    config: Config,
    command_line: OverridableSettings,
    options: Options,
}

impl ResolvedSuiteOptions {
    /// The longest time limit for a run that any test has. It applies to the programs of a test command, whose test names are not known
    /// while it runs.
    fn longest_run_timeout(&self) -> Duration {
        let overrides = self.config.timeouts_set_by_overrides();
        overrides.fold(self.options.limit.unwrap_or(DEFAULT_RUN_TIMEOUT), Duration::max)
    }
}

impl TestOptions {
    /// Checks the options and reads the configuration, before anything is built or run.
    fn resolve_options_and_config(&mut self, homes: &[PathBuf]) -> Result<ResolvedSuiteOptions, Refusal> {
        if self.runs.input.is_some() {
            return Err(Refusal::Usage(
                "--input cannot be used with `deadheat test`, where each test is its own input".into(),
            ));
        }
        self.sharding.prepare(&mut self.output)?;
        let config = self.configured.load(homes, self.output.quiet)?;
        let command_line = OverridableSettings::from_command_line(self.budget, &self.runs, self.completeness);
        config.complete(&mut self.runs, &mut self.completeness);
        self.output.fail_by_default_on(config.fail_on);
        let total = self
            .total_budget
            .or(config.total_budget.filter(|_| self.runs.runs.is_none()));
        if self.budget.is_some_and(|budget| budget.is_zero()) && self.runs.runs.is_none() {
            return Err(Refusal::Usage("--budget 0s leaves no time for a single run".into()));
        }
        Ok(ResolvedSuiteOptions {
            options: hunting::reporting(Extent::Hunt, total, &self.runs, &self.output)?,
            config,
            command_line,
        })
    }

    /// The suite of these tests, with the settings of those that are selected.
    fn assemble_suite(
        &self,
        name: String,
        store: PathBuf,
        found: DiscoveredTests,
        prepared: &ResolvedSuiteOptions,
    ) -> TestSuite {
        let settings = |test| {
            self.passes_name_and_label_filters(test)
                .then(|| settings_for_test(test, prepared, self.completeness))
        };
        TestSuite {
            name,
            store,
            unassigned_budget: price::SUITE_POOL_BUDGET,
            is_shard: false,
            may_omit_tests: false,
            settings: found.tests.iter().map(settings).collect(),
            tests: found.tests,
            notices: found.notices,
        }
    }

    fn run_suite(&mut self, places: &[Place], notices: Vec<Notice>) -> Result<ExitCode, Refusal> {
        let homes: Vec<PathBuf> = places
            .iter()
            .take(1)
            .flat_map(Place::config_search_directories)
            .collect();
        let prepared = self.resolve_options_and_config(&homes)?;
        Ok(self
            .run_suite_with_resolved_options(places, &prepared, None, notices)?
            .unwrap_or_default())
    }

    /// Discovers and tests the tests of `places`, writes the report, and returns the exit status. Returns `None`, without a report, if a
    /// test may have failed only because the project was built in part.
    fn run_suite_with_resolved_options(
        &mut self,
        places: &[Place],
        prepared: &ResolvedSuiteOptions,
        mut default_store: Option<PathBuf>,
        notices: Vec<Notice>,
    ) -> Result<Option<ExitCode>, Refusal> {
        let options = &prepared.options;
        let mut discovery = TestDiscovery::default();
        for place in places {
            match self.discover_tests(place, &mut discovery, prepared)? {
                ControlFlow::Continue(store) => default_store = default_store.or(Some(store)),
                ControlFlow::Break(status) => return Ok(Some(status)),
            }
        }
        let store = self.runs.store.clone().or(default_store).unwrap_or_default();
        if places.iter().any(|place| matches!(place, Place::Build(..))) {
            let project = Vec::from_iter(places.iter().flat_map(Place::config_search_directories));
            self.discover_tests_in_scripts(&mut discovery, &store, &project, prepared)?;
        }
        let mut found = discovery.finish();
        // A test command has had the standard input itself.
        let stdin = match places {
            [Place::Command(..) | Place::Pytest(_)] => Vec::new(),
            _ => stdin::capture(self.runs.stdin.as_deref()).map_err(Refusal::Failed)?,
        };
        found
            .tests
            .iter_mut()
            .for_each(|test| test.program.stdin.clone_from(&stdin));
        found.notices.splice(0..0, notices);
        found
            .notices
            .extend(prepared.config.unused_pattern_notices(&found.tests));
        let names: Vec<_> = places.iter().map(Place::display_name).collect();
        let mut suite = self.assemble_suite(names.join(" "), store, found, prepared);
        suite.may_omit_tests = places.iter().any(Place::may_select_subset_of_tests);
        let request = Request {
            store: suite.store.clone(),
            is_default_store: self.runs.store.is_none(),
            stdin: &stdin,
            enough: options.enough,
            output: &self.output,
            completeness: self.completeness,
        };
        let selected = suite.tests.iter().zip(&suite.settings);
        let selected: Vec<_> = selected.filter_map(|(test, own)| own.as_ref().map(|_| test)).collect();
        // Without any test, every shard fails as the whole would.
        let sharding = if selected.is_empty() {
            &Sharding::default()
        } else {
            &self.sharding
        };
        let share = match sharding.begin(Work::Tests, || Whole::from_tests(&selected), &request)? {
            ControlFlow::Continue(share) => share,
            ControlFlow::Break(status) => return Ok(Some(status)),
        };
        if let Some(share) = &share {
            let selected = suite.settings.iter_mut().filter(|settings| settings.is_some());
            for (_, settings) in selected
                .enumerate()
                .filter(|(position, _)| !share.part.contains_unit(*position))
            {
                *settings = None;
            }
            (suite.store, suite.is_shard) = (share.store.clone(), true);
        }
        if self.scan {
            super::scan::add_warnings(&mut suite, options)?;
        }
        let on_stdout = self.output.format == Format::Human && self.output.output.is_none();
        let counted = |test: &TestResult| test.clone().failing_on(self.output.fail_on.0);
        let print = |test: &TestResult| {
            let test = counted(test);
            // A closed pipe must not end the suite.
            let _ = match on_stdout {
                true => writeln!(anstream::stdout(), "{}", test.progress_line()),
                false if options.announce => writeln!(anstream::stderr(), "{}", test.progress_line()),
                false => Ok(()),
            };
        };
        if share.is_none() {
            super::last_store::remember_last_store(&suite.store);
            cargo_targets::save_cargo_build_arguments(places, &suite.store);
        }
        let mut hunt = Session::start(options).run_tests(suite, &print)?;
        if self.has_partial_build && !hunt.interrupted && hunt.report.tests.iter().any(recognised::may_need_full_build)
        {
            return Ok(None);
        }
        share.map_or(Ok(()), |share| share.finish(&mut hunt))?;
        hunt.report.tests = hunt.report.tests.iter().map(counted).collect();
        if on_stdout && !hunt.report.tests.is_empty() {
            let _ = writeln!(anstream::stdout());
        }
        output::concurrency(&mut hunt, &self.runs);
        Ok(Some(output::tested(&hunt, &self.output, self.completeness, on_stdout)))
    }

    /// Adds the tests of a build directory, workspace, executable or command to `discovery`, and returns the default directory for their
    /// findings. Returns `Break` with the exit status if there is nothing to run.
    fn discover_tests(
        &self,
        place: &Place,
        discovery: &mut TestDiscovery,
        prepared: &ResolvedSuiteOptions,
    ) -> Result<ControlFlow<ExitCode, PathBuf>, Refusal> {
        let directory = match place {
            Place::Cargo(directory, arguments) => {
                let is_wanted = |test: &test_case::SuiteTest| {
                    !place.may_select_subset_of_tests()
                        && self.passes_name_and_label_filters(test)
                        && !settings_for_test(test, prepared, self.completeness).skip
                };
                return cargo_targets::discover_workspace_tests(directory, arguments, discovery, &is_wanted);
            }
            Place::Build(system, directory) => {
                let added = discovery.add_build_directory(*system, directory, self.build_config.as_deref());
                added.map_err(|error| Refusal::Failed(error.to_string()))?;
                directory
            }
            Place::Executable(program) => {
                discovery.add_executable(program.clone());
                program.file.parent().unwrap_or(&program.directory)
            }
            Place::Pytest(command) => {
                pytest::discover_tests(command, discovery)?;
                &command.directory
            }
            Place::Command(name, shell) => {
                self.discover_tests_of_command(name, shell, discovery, prepared)?;
                &shell.directory
            }
        };
        Ok(ControlFlow::Continue(directory.join(store::DIRECTORY)))
    }

    fn passes_name_and_label_filters(&self, test: &test_case::SuiteTest) -> bool {
        (self.filter.is_empty() || self.filter.iter().any(|pattern| test.has_name_matching(pattern)))
            && (self.label.is_empty() || self.label.iter().any(|pattern| test.has_label_matching(pattern)))
            && !self
                .exclude_label
                .iter()
                .any(|pattern| test.has_label_matching(pattern))
    }
}

/// The search settings of one test. The command line wins over an `[[override]]` of the configuration file, and an override over the file's
/// defaults.
fn settings_for_test(
    test: &test_case::SuiteTest,
    prepared: &ResolvedSuiteOptions,
    completeness: Completeness,
) -> TestSettings {
    let ResolvedSuiteOptions {
        config,
        command_line,
        options,
    } = prepared;
    let (own, defaults) = (config.overrides_for_test(test, command_line), &config.defaults);
    let required = command_line.require_exhaustive.or(own.require_exhaustive);
    let asked = Asked {
        effort: command_line.effort.or(own.effort),
        default_effort: defaults.effort,
        budget: command_line.budget.or(own.budget).or(defaults.budget),
        has_runs: options.runs.is_some(),
        has_tries: options.tries.or(options.walks).is_some(),
        requires_exhaustive: required.or(defaults.require_exhaustive) == Some(true),
        requires_complete: completeness.require_complete,
    };
    let usual = if test.program.is_python() {
        DEFAULT_PYTHON_BUDGET
    } else {
        DEFAULT_TEST_TIME_BUDGET
    };
    TestSettings {
        budget: (!asked.uses_default_work_budget()).then(|| asked.budget(usual)),
        scenario_budget: asked.budget(DEFAULT_GENERATED_TEST_BUDGET),
        effort: asked.effort(),
        requires_exhaustive: asked.requires_exhaustive,
        limit: own.timeout.or(options.limit),
        warnings: options.warnings.clone(),
        suppressions: own.suppressions.unwrap_or_else(|| options.suppressions.clone()),
        baseline: own.baseline,
        skip: own.skip,
    }
}
