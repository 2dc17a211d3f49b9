//! A session over a test suite: each test is hunted by itself, several at a time, and the results form one report.
//!
//! Without a total budget there is one pass, which gives each test a first run and, if it has threads, a hunt. With a
//! total budget the first pass gives each threaded test detection only and measures its concurrent function pairs. A
//! second pass then hunts, the most promising tests first, while time is left.

mod examination;
mod first_run;
mod fixtures;
mod priority;
mod queue;
mod recorder;
pub mod stored;

use super::Session;
use super::unstored::Unstored;
use crate::budget::Budget;
use crate::options::{Extent, Hunt, HuntError, Options};
use crate::predict::earlier::Earlier;
use crate::program::site_index::SiteIndex;
use crate::progress::SuiteProgress;
use crate::store::Store;
use crate::suite::test_case::Test;
use deadheat_confirm::{Isolation, Stage, StageOptions};
use deadheat_report::baseline::Baseline;
use deadheat_report::finding::{self, ChosenInput};
use deadheat_report::notice::StoreNotice;
use deadheat_report::test_result::{Reason, TestResult, TestStatus};
use deadheat_report::{Notice, Remaining, Stop, Suppressions, Trouble, cause};
use deadheat_wire::record::Module;
use examination::Examination;
use queue::{Graph, Turn};
use recorder::Recorder;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

/// A test may always have 1/N of what is left of the total budget. Most need far less than an equal share, and a few
/// endless ones still leave time for the others.
const SHARE_DIVISOR: u32 = 4;

/// The options that may differ from test to test.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The test's budget.
    pub budget: Duration,
    /// The user's limit for one run.
    pub limit: Option<Duration>,
    /// Its suppressions.
    pub suppressions: Arc<Suppressions>,
    /// A baseline that applies to this test, besides that of the session.
    pub baseline: Option<Arc<Baseline>>,
    /// The static warnings about its executable, which its hunt tries to prove.
    pub warnings: Arc<[finding::Finding]>,
    /// It is reported as skipped.
    pub skip: bool,
}

/// A suite to run.
#[derive(Debug)]
pub struct TestSuite {
    /// What the report calls it.
    pub name: String,
    /// The directory of its store.
    pub store: PathBuf,
    /// All its tests.
    pub tests: Vec<Test>,
    /// The settings of each test; none if it is not selected.
    pub settings: Vec<Option<Settings>>,
    /// They come before those of the hunts.
    pub notices: Vec<Notice>,
    /// Other shards have further tests, so it is no error if none of these can be tested.
    pub is_part: bool,
    /// Arguments for a test harness may have kept tests out of `tests`.
    pub is_narrowed: bool,
}

/// Called with each test's final result as soon as it is known.
pub type Observer<'a> = dyn Fn(&TestResult) + Sync + 'a;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    Whole,
    Detection,
    Hunts,
}

struct Runner<'a> {
    session: &'a Session<'a>,
    suite: &'a TestSuite,
    graph: Graph,
    workers: usize,
    examinations: Vec<Mutex<Examination>>,
    /// Whether each test's real run succeeded in this pass; absent if it has had none.
    applied: Mutex<HashMap<usize, bool>>,
    /// The sites of each executable, so that they are read once.
    sites: Mutex<HashMap<PathBuf, Arc<OnceLock<Arc<Earlier>>>>>,
    progress: SuiteProgress,
    observer: &'a Observer<'a>,
    recorder: &'a Recorder<'a>,
    unstored: Mutex<Unstored>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Session<'_> {
    /// Runs the selected tests of a suite. The session's budget is the total one.
    pub fn run_tests(mut self, mut suite: TestSuite, observer: &Observer<'_>) -> Result<Hunt, HuntError> {
        let store = Store::open(&suite.store)?;
        suite.notices.extend(store.warnings.iter().cloned().map(Notice::Text));
        let selected: Vec<usize> = (0..suite.tests.len())
            .filter(|n| suite.settings[*n].is_some())
            .collect();
        let workers = workers(&mut suite.tests, self.options)?;
        let examinations: Vec<Examination> = suite.tests.iter().map(Examination::new).collect();
        self.totals.store = store.directory().map(Path::to_path_buf);
        let unstarted: Vec<&Examination> = selected.iter().map(|test| &examinations[*test]).collect();
        let recorder = Recorder::begin(&suite, store, &unstarted);
        let runner = Runner {
            session: &self,
            suite: &suite,
            graph: Graph::of(&suite.tests),
            workers,
            examinations: examinations.into_iter().map(Mutex::new).collect(),
            applied: Mutex::default(),
            sites: Mutex::default(),
            progress: SuiteProgress::new(selected.len(), self.options.quiet),
            observer,
            recorder: &recorder,
            unstored: Mutex::default(),
        };
        if self.budget.deadline().is_none() {
            runner.run(Pass::Whole, &selected);
        } else {
            runner.run(Pass::Detection, &selected);
            runner.run(Pass::Hunts, &runner.by_priority(&selected));
        }
        runner.progress.finish();
        let all = runner.examinations.into_iter().zip(&suite.settings);
        let examinations = all.filter(|(_, settings)| settings.is_some());
        let examinations: Vec<Examination> = examinations
            .map(|(examination, _)| examination.into_inner().unwrap_or_else(PoisonError::into_inner))
            .collect();
        self.unstored = runner.unstored.into_inner().unwrap_or_else(PoisonError::into_inner);
        let results = examinations.iter().map(|test| recorder.stored(test)).collect();
        let was_cut = self.budget.is_interrupted() || self.collector.has_enough();
        let trouble = trouble(&suite, &examinations).filter(|_| !was_cut);
        let all = suite.tests.iter().zip(&suite.settings);
        let selected = all.filter_map(|(test, settings)| Some((test, settings.as_ref()?)));
        let tests = selected
            .zip(examinations)
            .map(|((test, settings), result)| self.take_test(result, test, settings))
            .collect();
        self.totals.put_first(suite.notices.clone());
        let stopped = self.collector.has_enough().then_some(Stop::FailFast);
        self.totals.stats.stopped = stopped.or(trouble.clone().map(Stop::Trouble));
        if trouble.is_some() && self.totals.stats.complete {
            self.totals.leave(Remaining::Error);
        }
        let mut hunt = self.conclude(finding::Program {
            file: suite.name.clone(),
            ..finding::Program::default()
        });
        (hunt.trouble, hunt.report.tests) = (trouble, tests);
        hunt.report.findings.iter_mut().for_each(name_tests);
        hunt.report.link_tests();
        let mut notices = hunt.report.notices.clone();
        notices.retain(|notice| !matches!(notice, Notice::Store(StoreNotice::NotStored(_))));
        if let Err(error) = recorder.finish(results, notices) {
            hunt.report.notices.push(Notice::Text(error.to_string()));
        }
        Ok(hunt)
    }

    fn take_test(&mut self, examination: Examination, test: &Test, settings: &Settings) -> TestResult {
        let Examination { result, hunt, .. } = examination;
        if let (TestStatus::SingleThreaded, [file, arguments @ ..]) = (result.status, &result.command[..]) {
            // So that a finding of the baseline counts as fixed if its test no longer has threads.
            let command = cause::command(file, arguments, &test.program.stdin);
            self.totals.stats.commands.push((command, true));
        }
        if let Some(mut hunt) = hunt {
            if let Some(baseline) = &settings.baseline {
                baseline.leave_out(&mut hunt.report, |finding| {
                    settings.suppressions.suppresses(finding).is_some()
                });
            }
            hunt.report.stats.runs = 0;
            hunt.report.stats.conclude(Vec::new());
            self.totals.take_in(hunt, Some(&as_input(&result.name)));
        }
        self.totals.stats.runs += result.runs;
        result.remaining.iter().for_each(|reason| self.totals.leave(*reason));
        result
    }
}

/// While findings are merged, each test counts as an input whose id is the test's name.
fn as_input(test: &str) -> ChosenInput {
    ChosenInput {
        id: test.into(),
        differences: Vec::new(),
    }
}

/// Prepares a finding of a suite's report for being merged again.
pub(crate) fn tests_as_inputs(finding: &mut finding::Finding) {
    let mut tests = finding.tests.drain(..);
    if let Some(first) = tests.next() {
        (finding.input, finding.inputs) = (Some(as_input(&first)), tests.collect());
    }
}

/// Turns the inputs of a merged finding back into the names of tests.
pub(crate) fn name_tests(finding: &mut finding::Finding) {
    let first = finding.input.take().map(|input| input.id);
    finding.tests = first.into_iter().chain(finding.inputs.drain(..)).collect();
}

/// What keeps a suite from counting as tested.
fn trouble(suite: &TestSuite, selected: &[Examination]) -> Option<Trouble> {
    let lacking = selected.iter().filter(|test| test.lacks_detection).count();
    if lacking > 0 {
        Some(Trouble::TestsNotExamined(lacking))
    } else if suite.is_part {
        None
    } else if suite.tests.is_empty() {
        Some(Trouble::EmptySuite)
    } else if selected.is_empty() {
        Some(Trouble::NoTestSelected(suite.tests.len()))
    } else {
        untested(selected.iter().map(|test| &test.result))
    }
}

/// Why none of these tests has run, if none has.
pub(crate) fn untested<'t>(tests: impl IntoIterator<Item = &'t TestResult>) -> Option<Trouble> {
    let active = tests.into_iter().filter(|test| test.status != TestStatus::Skipped);
    let active: Vec<&TestResult> = active.collect();
    let is_uninstrumented = |test: &&TestResult| test.remaining.contains(&Remaining::UninstrumentedTests { count: 1 });
    let has_no_case = |test: &TestResult| test.remaining.contains(&Remaining::TestsNotExecuted { count: 1 });
    let was_executed = |test: &&TestResult| test.runs > 0 && (!test.findings.is_empty() || !has_no_case(test));
    if active.is_empty() {
        Some(Trouble::AllTestsSkipped)
    } else if active.iter().any(was_executed) {
        None
    } else if active.iter().any(is_uninstrumented) {
        Some(Trouble::NoInstrumentedTest)
    } else {
        Some(Trouble::TestsNotExamined(active.len()))
    }
}

/// How many tests can run at the same time. Without network namespaces, tests that listen get a common lock.
fn workers(tests: &mut [Test], options: &Options) -> Result<usize, HuntError> {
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

impl Runner<'_> {
    fn run(&self, pass: Pass, wanted: &[usize]) {
        lock(&self.applied).clear();
        let mut is_wanted = vec![false; self.suite.tests.len()];
        wanted.iter().for_each(|test| is_wanted[*test] = true);
        let order = self.graph.with_prerequisites(wanted);
        queue::run(&self.suite.tests, &self.graph, order, self.workers, &|turn| {
            let (test, settings) = (&self.suite.tests[turn.test], &self.suite.settings[turn.test]);
            let settings = settings.as_ref().filter(|_| is_wanted[turn.test]);
            let mut examination = lock(&self.examinations[turn.test]);
            self.progress.start(&test.name);
            let failed_setup = self.failed_setup(turn.test);
            match (settings, &failed_setup) {
                (Some(settings), None) => self.examine(pass, turn, settings, &mut examination),
                (Some(_), Some(name)) if pass != Pass::Hunts && !self.is_over() => {
                    examination.leave_out(Reason::SetupFailed(name.clone()));
                }
                _ => {}
            }
            if test.relations.has_effect() {
                self.apply(turn.test, failed_setup.is_some(), &mut examination);
            }
            let is_final = settings.is_some() && (pass != Pass::Detection || examination.first.is_none());
            if settings.is_some() {
                self.recorder.record(&examination, is_final);
            }
            self.progress.end(&test.name, is_final);
            if is_final && examination.result.reason != Some(Reason::NotStarted) {
                self.progress.suspend(|| (self.observer)(&examination.result));
            }
        });
    }

    fn budget(&self) -> &Budget {
        &self.session.budget
    }

    fn is_over(&self) -> bool {
        self.budget().is_over() || self.session.collector.has_enough()
    }

    fn failed_setup(&self, test: usize) -> Option<String> {
        let applied = lock(&self.applied);
        let failed = self.graph.setups[test]
            .iter()
            .find(|setup| applied.get(setup) == Some(&false));
        failed.map(|setup| self.suite.tests[*setup].name.clone())
    }

    /// Runs a test for its effect. A fixture that was set up is cleaned up even after an interrupt.
    fn apply(&self, number: usize, lacks_fixture: bool, examination: &mut Examination) {
        let (tests, test) = (&self.suite.tests, &self.suite.tests[number]);
        let cleans_up = |setup: &usize| {
            let fixtures = &tests[*setup].relations.sets_up;
            fixtures
                .iter()
                .any(|fixture| test.relations.cleans_up.contains(fixture))
        };
        let must_run = lock(&self.applied).keys().any(cleans_up);
        let must_stop = || !must_run && self.is_over();
        if test.obstacle == Some(Reason::Disabled) || must_stop() {
            return;
        }
        let outcome = (!lacks_fixture).then(|| fixtures::apply(test, &must_stop));
        lock(&self.applied).insert(number, outcome == Some(Ok(())));
        if let Some(Err((reason, output))) = outcome.filter(|_| !must_stop()) {
            examination.fail(reason, output);
        }
    }

    fn examine(&self, pass: Pass, turn: Turn, settings: &Settings, examination: &mut Examination) {
        let test = &self.suite.tests[turn.test];
        let obstacle = match &test.obstacle {
            _ if settings.skip => Some(Reason::Configured),
            Some(Reason::NotInstrumented(_)) if test.relations.is_fixture() => Some(Reason::Fixture),
            obstacle => obstacle.clone(),
        };
        if let Some(reason) = obstacle {
            return examination.leave_out(reason);
        }
        if self.is_over() {
            return;
        }
        let begun = Instant::now();
        if pass != Pass::Hunts {
            examination.begin(test, &self.options(pass, turn, settings), pass == Pass::Detection);
        }
        let spent = begun.elapsed();
        let Some(first) = &examination.first else { return };
        let earlier = self.sites(test, &first.modules);
        let rest = Settings {
            budget: settings.budget.saturating_sub(spent),
            ..settings.clone()
        };
        let options = Options {
            earlier,
            ..self.options(pass, turn, &rest)
        };
        let input = options.input_with_outputs(&test.program);
        examination.hunt(test, options);
        if let Some(hunt) = &mut examination.hunt {
            if let Ok(input) = &input {
                let unstored = lock(&self.unstored).take_in(hunt, Some(&self.recorder.store()), input);
                // These ids are not final yet.
                examination.result.findings.retain(|id| !unstored.contains(id));
            }
            // A test that loads further libraries has an index of its own, which is large.
            hunt.handed_on.sites = Arc::default();
            if examination.result.status == TestStatus::Findings {
                self.session.collector.known(&hunt.report.findings);
            }
        }
    }

    /// The sites of a test's executable. For a large one this takes seconds, so one worker reads them for all tests, and
    /// no test's budget pays for it.
    fn sites(&self, test: &Test, modules: &[Module]) -> Arc<Earlier> {
        let cell = lock(&self.sites).entry(test.program.file.clone()).or_default().clone();
        let read = || Earlier {
            sites: SiteIndex::read(modules).into(),
            ..Earlier::default()
        };
        cell.get_or_init(|| read().into()).clone()
    }

    /// The options of one test's hunt.
    fn options(&self, pass: Pass, turn: Turn, settings: &Settings) -> Options {
        let (tests, test) = (&self.suite.tests, &self.suite.tests[turn.test]);
        let shares = turn.unfinished.div_ceil(self.workers).min(SHARE_DIVISOR as usize);
        let share = self.budget().share(shares as u32);
        let is_cleaned_up = |setup: &&Test| {
            let mut cleanups = tests.iter().flat_map(|test| &test.relations.cleans_up);
            setup.obstacle != Some(Reason::Disabled) && cleanups.any(|f| setup.relations.sets_up.contains(f))
        };
        let setups = self.graph.setups[turn.test].iter().map(|setup| &tests[*setup]);
        let setups: Vec<&Test> = setups.filter(is_cleaned_up).collect();
        let runs_alone = test.serial || !test.locks.is_empty();
        Options {
            extent: if pass == Pass::Detection {
                Extent::Detect
            } else {
                Extent::Hunt
            },
            budget: Some(share.map_or(settings.budget, |share| share.min(settings.budget))),
            limit: settings.limit,
            warnings: settings.warnings.clone(),
            suppressions: settings.suppressions.clone(),
            baseline: settings.baseline.clone().or(self.session.options.baseline.clone()),
            // The last tests use the cores that the others have left.
            jobs: if runs_alone {
                1
            } else {
                (self.workers / turn.unfinished).max(1)
            },
            quiet: true,
            announce: false,
            store: Some(self.suite.store.clone()),
            store_is_locked: true,
            replay_setup: fixtures::replay_setup(test, &setups),
            ..self.session.options.clone()
        }
    }

    /// The tests that are to be hunted: first those in which detection predicted something.
    fn by_priority(&self, selected: &[usize]) -> Vec<usize> {
        let all: Vec<_> = self.examinations.iter().map(lock).collect();
        let pairs = |test: &usize| Some((*test, &all[*test].first.as_ref()?.pairs));
        let mut order = priority::order(&selected.iter().filter_map(pairs).collect::<Vec<_>>());
        let is_promising = |test: &Examination| {
            let mut candidates = test.hunt.iter().flat_map(|hunt| &hunt.report.findings);
            candidates.any(|candidate| candidate.hand_off.is_none())
        };
        order.sort_by_key(|test| !is_promising(&all[*test]));
        order
    }
}
