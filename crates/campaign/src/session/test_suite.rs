//! A session over a test suite: each test is hunted by itself, several at a time, and the results form one report.
//!
//! Every test gets its first run, with detection, before any test gets more. The searches then follow in waves, which divide the suite's
//! [default budget](deadheat_planner::price).

mod beginning;
mod examination;
mod expectation;
mod first_run;
mod fixtures;
mod observed;
mod queue;
mod recorder;
mod runner;
pub mod stored;

use super::Session;
use crate::options::{Hunt, HuntError, Options};
use crate::store::Store;
use crate::suite::recording::RecordedTestRun;
use crate::suite::test_case::SuiteTest;
use deadheat_confirm::{Isolation, Stage, StageOptions};
use deadheat_planner::Effort;
use deadheat_report::baseline::Baseline;
use deadheat_report::document;
use deadheat_report::executions::Executions;
use deadheat_report::finding::{self, ChosenInput};
use deadheat_report::notice::StoreNotice;
use deadheat_report::test_result::{Reused, TestResult, TestStatus, TestStatusReason};
use deadheat_report::{Notice, Remaining, Stop, Suppressions, Trouble, cause};
use examination::TestState;
use recorder::TestResultRecorder;
use runner::SuiteRunner;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The time limit of a test's first run with race detection, and of its run under the user's own test command, unless the user gives one.
pub const DEFAULT_RUN_TIMEOUT: Duration = super::hunt::TEST_TIMEOUT;

/// The options that may differ from test to test.
#[derive(Clone, Debug)]
pub struct TestSettings {
    /// The time budget of the test's search, which follows its first run and the proofs of what that run showed. Without one, the test gets
    /// a share of the suite's default budget.
    pub budget: Option<Duration>,
    /// The time budget for searching scenarios (combinations of calls made by several threads), if the test is a generated one.
    pub scenario_budget: Duration,
    /// How thoroughly the test is searched.
    pub effort: Effort,
    /// The test fails unless all its executions were enumerated.
    pub requires_exhaustive: bool,
    /// The time limit for one run, if the user has given one.
    pub limit: Option<Duration>,
    /// The suppression rules that apply to the test.
    pub suppressions: Arc<Suppressions>,
    /// A baseline of accepted findings that applies to this test, besides that of the session.
    pub baseline: Option<Arc<Baseline>>,
    /// The static analysis's warnings about the test's executable, which the test's hunt tries to prove.
    pub warnings: Arc<[finding::Finding]>,
    /// The test is not run, and is reported as skipped.
    pub skip: bool,
}

/// A suite to run.
#[derive(Clone, Debug)]
pub struct TestSuite {
    /// The suite's name in the report.
    pub name: String,
    /// The directory of the suite's store, which keeps results between sessions.
    pub store: PathBuf,
    /// All tests of the suite, selected or not.
    pub tests: Vec<SuiteTest>,
    /// The settings of each test, in the order of `tests`. None for a test that is not selected.
    pub settings: Vec<Option<TestSettings>>,
    /// The part of the suite's default budget that is not assigned to any one test.
    pub unassigned_budget: deadheat_planner::Cost,
    /// Notices about the suite itself, which the report lists before those of the tests' hunts.
    pub notices: Vec<Notice>,
    /// The suite is one shard of a larger one, so it is no error if none of its tests can be tested.
    pub is_shard: bool,
    /// Arguments for a test harness may have kept tests out of `tests`.
    pub may_omit_tests: bool,
}

/// Called with each test's final result as soon as it is known.
pub type TestResultObserver<'a> = dyn Fn(&TestResult) + Sync + 'a;

fn lock_ignoring_poison<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Session<'_> {
    /// Runs the selected tests of a suite. The session's budget is the total one.
    pub fn run_tests(self, suite: TestSuite, observer: &TestResultObserver<'_>) -> Result<Hunt, HuntError> {
        let budget = self.budget.clone();
        super::retry_if_process_reuse_differs(self.options, |options| {
            let budget = budget.clone();
            Session {
                budget,
                ..Session::start(options)
            }
            .run_suite(suite.clone(), observer)
        })
    }

    fn run_suite(mut self, mut suite: TestSuite, observer: &TestResultObserver<'_>) -> Result<Hunt, HuntError> {
        let store = Store::open(&suite.store)?;
        suite.notices.extend(store.warnings.iter().cloned().map(Notice::Text));
        let selected: Vec<usize> = (0..suite.tests.len())
            .filter(|n| suite.settings[*n].is_some())
            .collect();
        let workers = plan_test_parallelism(&mut suite.tests, self.options)?;
        let examinations: Vec<TestState> = suite.tests.iter().map(TestState::new).collect();
        self.totals
            .record_written_store_path(store.directory().map(Path::to_path_buf));
        let unstarted: Vec<&TestState> = selected.iter().map(|test| &examinations[*test]).collect();
        let labels_before = store.last_label().unwrap_or(i64::MAX - 1);
        let recorder = TestResultRecorder::start_recording(&suite, store, &unstarted);
        let (examinations, unstored, (price, expected)) =
            SuiteRunner::new(&self, &suite, workers, examinations, observer, &recorder).run_selected_tests(&selected);
        let all = examinations.into_iter().zip(&suite.settings);
        let examinations: Vec<TestState> = all
            .filter_map(|(test, settings)| settings.as_ref().map(|_| test))
            .collect();
        self.unstored = unstored;
        // A test may have several hunts, and the suite holds the store's lock.
        let last_label = recorder.lock_store().last_label().unwrap_or(0);
        self.totals.new_labels.extend(labels_before + 1..=last_label);
        let results = Vec::from_iter(examinations.iter().map(|test| recorder.stored_form_of(test)));
        let concurrency = crate::store::concurrency_of(&results).filter(|_| self.options.measures_concurrency);
        let was_cut = self.budget.is_interrupted() || self.collector.has_reached_fail_fast();
        let trouble = suite_error(&suite, &examinations).filter(|_| !was_cut);
        let all = suite.tests.iter().zip(&suite.settings);
        let selected = all.filter_map(|(test, settings)| Some((test, settings.as_ref()?)));
        let tests: Vec<TestResult> = selected
            .zip(examinations)
            .map(|((test, settings), result)| self.add_test_to_totals(result, test, settings))
            .collect();
        self.totals.stats.decide_suite_completeness(&tests);
        (self.totals.stats.price, self.totals.stats.concurrency) = (price, concurrency);
        self.totals.stats.expected_seconds = expected.map(|time| time.as_secs_f64());
        self.totals.prepend_notices(suite.notices.clone());
        let stopped = self.collector.has_reached_fail_fast().then_some(Stop::FailFast);
        let cause = trouble.clone().filter(|trouble| !trouble.is_tests_not_passed());
        self.totals.stats.stopped = stopped.or(cause.map(Stop::Trouble));
        if trouble.is_some() && self.totals.stats.complete.get() {
            self.totals.mark_incomplete(Remaining::Error);
        }
        let mut hunt = self.build_final_report(document::Program {
            file: suite.name.clone(),
            ..document::Program::default()
        });
        (hunt.trouble, hunt.report.tests) = (trouble, tests);
        hunt.report.findings.iter_mut().for_each(convert_inputs_to_test_names);
        hunt.report.assign_findings_to_tests();
        let mut notices = hunt.report.notices.clone();
        notices.retain(|notice| !matches!(notice, Notice::Store(StoreNotice::NotStored(_))));
        if let Err(error) = recorder.save_final_results(results, notices) {
            hunt.report.notices.push(Notice::Text(error.to_string()));
        }
        Ok(hunt)
    }

    fn add_test_to_totals(&mut self, examination: TestState, test: &SuiteTest, settings: &TestSettings) -> TestResult {
        let TestState {
            mut result,
            hunt,
            has_only_first_run,
            ..
        } = examination;
        let lacking = Remaining::NotExhaustive { count: 1 };
        let is_threaded = !result.status.is_single_threaded() && result.status != TestStatus::Skipped;
        // A test that had no hunt has not been told that yet.
        if settings.requires_exhaustive && is_threaded && result.executions.is_none() {
            result.mark_incomplete(lacking);
        }
        let stats = &mut self.totals.stats;
        stats.schedules += u32::from(has_only_first_run);
        stats.search.tests_reused += u32::from(result.reused == Some(Reused::Result));
        stats.effort = stats
            .effort
            .into_iter()
            .chain([super::hunt::reported(settings.effort)])
            .min();
        if let (true, [file, arguments @ ..]) = (result.status.is_single_threaded(), &result.command[..]) {
            // So that a finding of the baseline counts as fixed if its test no longer has threads.
            let command = cause::command(file, arguments, &test.program.stdin);
            self.totals.stats.commands.push((command, true));
        }
        let unsearched = || Executions::not_started(self.options.memory_model.into(), self.options.max_spurious);
        let executions = is_threaded.then(|| result.executions.unwrap_or_else(unsearched));
        let stats = &mut self.totals.stats;
        stats.executions = stats
            .executions
            .into_iter()
            .chain(executions)
            .reduce(Executions::combined_with);
        stats.recompute_exhaustive_flag();
        if let Some(mut hunt) = hunt {
            hunt.report.stats.executions = None;
            if let Some(baseline) = &settings.baseline {
                baseline.leave_out(&mut hunt.report, |finding| {
                    settings.suppressions.suppresses(finding).is_some()
                });
            }
            hunt.report.stats.runs = 0;
            self.totals.add_hunt(hunt, Some(&test_as_input(&result.name)));
        }
        self.totals.stats.runs += result.runs;
        result
    }
}

/// Represents a test as an input whose id is the test's name, so that findings of tests can be merged like those of inputs.
fn test_as_input(test: &str) -> ChosenInput {
    ChosenInput {
        id: test.into(),
        differences: Vec::new(),
    }
}

/// Turns the test names of a finding from a suite's report into inputs, so that the finding can be merged again.
pub(crate) fn convert_test_names_to_inputs(finding: &mut finding::Finding) {
    let mut tests = finding.tests.drain(..);
    if let Some(first) = tests.next() {
        (finding.input, finding.inputs) = (Some(test_as_input(&first)), tests.collect());
    }
}

/// Turns the inputs of a merged finding back into the names of tests.
pub(crate) fn convert_inputs_to_test_names(finding: &mut finding::Finding) {
    finding.tests = crate::findings::merge::demonstrating_input_ids(finding)
        .cloned()
        .collect();
    (finding.input, finding.inputs) = (None, Vec::new());
    finding.predicting_inputs.clear();
}

/// The problem that keeps a suite from counting as successfully tested, if there is one.
fn suite_error(suite: &TestSuite, selected: &[TestState]) -> Option<Trouble> {
    let lacking = selected.iter().filter(|test| test.lacks_detection).count();
    let failure = |(test, settings): (&SuiteTest, &Option<TestSettings>)| match &test.recorded {
        Some(RecordedTestRun::CommandFailed(_)) if settings.as_ref().is_some_and(|own| own.skip) => None,
        Some(RecordedTestRun::CommandFailed(reason)) => Some(reason.to_string()),
        _ => None,
    };
    let results = || selected.iter().map(|test| &test.result);
    if let Some(why) = suite.tests.iter().zip(&suite.settings).find_map(failure) {
        Some(Trouble::CommandFailed(why))
    } else if lacking > 0 {
        Some(Trouble::TestsNotExamined(lacking))
    } else if suite.is_shard {
        tests_not_passed_error(results())
    } else if suite.tests.is_empty() {
        Some(Trouble::EmptySuite)
    } else if selected.is_empty() {
        Some(Trouble::NoTestSelected(suite.tests.len()))
    } else {
        no_test_executed_error(results()).or(tests_not_passed_error(results()))
    }
}

/// The error for a suite in which some test fails regardless of the schedule, or is unchecked for another reason than its findings.
pub(crate) fn tests_not_passed_error<'t>(tests: impl IntoIterator<Item = &'t TestResult>) -> Option<Trouble> {
    let (mut failed, mut unchecked) = (0, 0);
    for test in tests {
        match () {
            () if test.fails_in_default_schedule() => failed += 1,
            () if test.unchecked && test.findings.is_empty() => unchecked += 1,
            () => {}
        }
    }
    (failed + unchecked > 0).then_some(Trouble::TestsNotPassed { failed, unchecked })
}

/// The reason why none of these tests was executed. None if any was.
pub(crate) fn no_test_executed_error<'t>(tests: impl IntoIterator<Item = &'t TestResult>) -> Option<Trouble> {
    let active = tests.into_iter().filter(|test| test.status != TestStatus::Skipped);
    let active: Vec<&TestResult> = active.collect();
    let is_uninstrumented = |test: &&TestResult| test.remaining.contains(&Remaining::UninstrumentedTests { count: 1 });
    let is_unbuilt = |test: &&TestResult| test.reason == Some(TestStatusReason::NotBuilt);
    let has_no_case = |test: &TestResult| test.remaining.contains(&Remaining::TestsNotExecuted { count: 1 });
    let was_executed = |test: &&TestResult| test.runs > 0 && (!test.findings.is_empty() || !has_no_case(test));
    if active.is_empty() {
        Some(Trouble::AllTestsSkipped)
    } else if active.iter().any(was_executed)
        || active
            .iter()
            .any(|test| is_unbuilt(test) || test.fails_in_default_schedule())
    {
        None
    } else if active.iter().any(is_uninstrumented) {
        Some(Trouble::NoInstrumentedTest)
    } else if active.iter().copied().all(has_no_case) {
        Some(Trouble::NoTestCase)
    } else {
        Some(Trouble::TestsNotExamined(active.len()))
    }
}

/// The number of tests that can run at the same time. Without network namespaces, tests that listen on sockets get a common lock.
fn plan_test_parallelism(tests: &mut [SuiteTest], options: &Options) -> Result<usize, HuntError> {
    let Some(test) = tests.iter().find(|test| test.obstacle.is_none()) else {
        return Ok(1);
    };
    let stage = StageOptions {
        isolate: options.isolate,
        ..StageOptions::default()
    };
    let isolation = Stage::new(test.program.clone(), stage)?.isolation.clone();
    if !isolation.own_network() {
        let mut listens = HashMap::new();
        for test in tests {
            if *listens
                .entry(test.program.file.clone())
                .or_insert_with(|| test.program.listens())
            {
                test.locks.push("deadheat:network".into());
            }
        }
    }
    Ok(if matches!(isolation, Isolation::Shared(_)) {
        1
    } else {
        options.jobs.max(1)
    })
}
