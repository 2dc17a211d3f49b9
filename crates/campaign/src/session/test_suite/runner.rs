//! Makes the first run of each test of a suite, and then searches the tests for bugs in successive groups, called waves.

use super::examination::{SINGLE_THREADED_RUN_RECORD, TestState};
use super::first_run::{self, SuiteResources, TestFirstRun};
use super::queue::{self, StartingTest, TestDependencyGraph};
use super::recorder::TestResultRecorder;
use super::{TestResultObserver, TestSettings, TestSuite, expectation, fixtures, lock_ignoring_poison};
use crate::budget::MAX_BUDGET_SHARE_DIVISOR;
use crate::budget::{Budget, time_reserved_for_confirmation};
use crate::findings::concurrency;
use crate::options::{Options, ends_at_first_proof};
use crate::predict::earlier::Earlier;
use crate::program::site_index::SiteIndex;
use crate::progress::SuiteProgress;
use crate::search::edge_codes::SyncEdgeSourceCodeCache;
use crate::session::Session;
use crate::session::continuation::SearchResumer;
use crate::session::hunt::{InSuite, MIN_LIMIT};
use crate::session::unstored::UnstoredFindings;
use crate::suite::recording::RecordedTestRun;
use crate::suite::test_case::SuiteTest;
use deadheat_confirm::Host;
use deadheat_confirm::Stage;
use deadheat_planner::price::{self, BudgetPool};
use deadheat_planner::{Cost, Effort};
use deadheat_report::concurrency::ConcurrencyCoverage;
use deadheat_report::stats::Price;
use deadheat_report::test_result::{TestStatus, TestStatusReason, UnrepeatableReason};
use deadheat_wire::extension::Ending;
use deadheat_wire::record::Module;
use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq)]
enum SuitePass {
    FirstRuns,
    Searches,
    /// Each test's first run followed directly by its search, so that a fixture is set up only once.
    Whole,
}

/// Identifies one test to work on, the pass over the suite that it is in, and whether the suite's default budget limits its search.
#[derive(Clone, Copy)]
struct TestJob {
    pass: SuitePass,
    number: usize,
    uses_default_budget: bool,
}

pub(super) struct SuiteRunner<'a> {
    session: &'a Session<'a>,
    suite: &'a TestSuite,
    graph: TestDependencyGraph,
    workers: usize,
    examinations: Vec<Mutex<TestState>>,
    /// Whether each test's native run on the real file system succeeded in this pass. A test without such a run has no entry.
    fixture_outcomes: Mutex<HashMap<usize, bool>>,
    /// The instrumented sites of each executable, cached so that they are read only once.
    sites: Mutex<HashMap<PathBuf, Arc<OnceLock<Arc<SiteIndex>>>>>,
    host: Arc<Host>,
    codes: SyncEdgeSourceCodeCache<'a>,
    /// The fingerprints of the suite-failing findings from groups of tests that were searched earlier. Tests share nothing else, since each
    /// has its own data and checks.
    earlier_findings: HashSet<String>,
    /// The cost budget of each test in the group (wave) that is being searched, by test index.
    shares: HashMap<usize, Cost>,
    /// The budget that each test with fixtures or dependencies gets from the suite's common pool.
    related_test_budget: Cost,
    progress: SuiteProgress,
    observer: &'a TestResultObserver<'a>,
    recorder: &'a TestResultRecorder<'a>,
    unstored: Mutex<UnstoredFindings>,
}

impl<'a> SuiteRunner<'a> {
    pub fn new(
        session: &'a Session<'a>,
        suite: &'a TestSuite,
        workers: usize,
        examinations: Vec<TestState>,
        observer: &'a TestResultObserver<'a>,
        recorder: &'a TestResultRecorder<'a>,
    ) -> SuiteRunner<'a> {
        SuiteRunner {
            session,
            suite,
            graph: TestDependencyGraph::from_tests(&suite.tests),
            workers,
            examinations: examinations.into_iter().map(Mutex::new).collect(),
            fixture_outcomes: Mutex::default(),
            sites: Mutex::default(),
            host: Arc::default(),
            codes: SyncEdgeSourceCodeCache::with_function_hashes(&session.footprints),
            earlier_findings: HashSet::new(),
            shares: HashMap::new(),
            related_test_budget: 0,
            progress: SuiteProgress::new(
                suite.settings.iter().flatten().count(),
                suite.unassigned_budget,
                session.options.quiet,
                session.options.announce,
            ),
            observer,
            recorder,
            unstored: Mutex::default(),
        }
    }

    /// Runs and searches the `selected` tests. Returns the state of all tests, the findings that could not be stored, and the figures of
    /// the suite's default budget with the time that it was expected to take.
    pub fn run_selected_tests(
        mut self,
        selected: &[usize],
    ) -> (Vec<TestState>, UnstoredFindings, (Option<Price>, Option<Duration>)) {
        let is_related = |test: &usize| {
            let relations = &self.suite.tests[*test].relations;
            relations.is_needed_for_side_effects() || !relations.requires.is_empty() || !relations.depends.is_empty()
        };
        let (related, independent): (Vec<usize>, Vec<usize>) = selected.iter().partition(|test| is_related(test));
        // A total budget may end at any test, so then even fixtures are set up twice.
        let is_capped = self.session_budget().deadline().is_some();
        self.run_pass(SuitePass::FirstRuns, if is_capped { selected } else { &independent });
        let waiting = self.tests_awaiting_hunt(&independent);
        // The first runs of related tests may be still to come, so each gets an equal part of the pool.
        self.related_test_budget = self.suite.unassigned_budget / (waiting.len() + related.len()).max(1) as Cost;
        match is_capped {
            true => self.run_pass(SuitePass::Searches, &self.tests_awaiting_hunt(&related)),
            false => self.run_pass(SuitePass::Whole, &related),
        }
        selected.iter().for_each(|test| {
            self.earlier_findings.extend(
                lock_ignoring_poison(&self.examinations[*test]).finding_fingerprints(self.session.options.fails_on),
            )
        });
        let expected = self.search_in_waves(
            &waiting,
            self.suite.unassigned_budget - self.related_test_budget * related.len() as Cost,
        );
        let price = self.progress.default_budget_usage();
        self.progress.clear_bar();
        let examinations = self
            .examinations
            .into_iter()
            .map(|test| test.into_inner().unwrap_or_else(PoisonError::into_inner));
        (
            examinations.collect(),
            self.unstored.into_inner().unwrap_or_else(PoisonError::into_inner),
            (price, expected),
        )
    }

    /// The subset of `tests` that have had their first run and wait for their hunts.
    fn tests_awaiting_hunt(&self, tests: &[usize]) -> Vec<usize> {
        tests
            .iter()
            .copied()
            .filter(|test| lock_ignoring_poison(&self.examinations[*test]).first_run.is_some())
            .collect()
    }

    /// Searches these tests in successive groups (waves), dividing the budget `pool` among them. Returns the expected CPU time of the whole
    /// suite, if any test gets a part of that budget.
    fn search_in_waves(&mut self, tests: &[usize], pool: Cost) -> Option<Duration> {
        let describe = |test: &usize| {
            let examination = lock_ignoring_poison(&self.examinations[*test]);
            let first = examination.first_run.as_ref();
            let has_price = self.suite.settings[*test]
                .as_ref()
                .is_some_and(|own| own.budget.is_none());
            let has_share = has_price && first.is_some_and(TestFirstRun::needs_budget_share);
            (
                first.map(TestFirstRun::stats_for_default_budget).unwrap_or_default(),
                has_share,
            )
        };
        let (firsts, has_share): (Vec<price::FirstRunStats>, Vec<bool>) = tests.iter().map(describe).unzip();
        let priced = |at: &usize| has_share[*at];
        let first_time = |at: usize| {
            lock_ignoring_poison(&self.examinations[tests[at]])
                .first_run
                .as_ref()
                .map(|first| first.elapsed)
        };
        let timed = (0..tests.len())
            .filter(priced)
            .filter_map(|at| Some((firsts[at], first_time(at)?)));
        let expected = self.announce_expected_time(&Vec::from_iter(timed), pool);
        let mut pool = BudgetPool::new(pool, (0..tests.len()).filter(priced).map(|at| &firsts[at]));
        for wave in price::batch_tests_by_priority(&firsts) {
            let grant = |at: usize| (tests[at], pool.grant_budget(&firsts[at]));
            self.shares = wave.iter().copied().filter(priced).map(grant).collect();
            let wave = Vec::from_iter(wave.into_iter().map(|at| tests[at]));
            self.run_pass(SuitePass::Searches, &wave);
            for test in wave {
                let examination = lock_ignoring_poison(&self.examinations[test]);
                let has_ended_early = ends_at_first_proof() && examination.result.status == TestStatus::Findings;
                let share = self.shares.get(&test).filter(|_| !has_ended_early);
                pool.return_unspent(share.map_or(0, |share| share - examination.spent));
                self.earlier_findings
                    .extend(examination.finding_fingerprints(self.session.options.fails_on));
            }
        }
        expected
    }

    /// Prints and returns how long the suite should take, estimated from the first runs of the tests that wait for a budget share.
    fn announce_expected_time(&self, tests: &[(price::FirstRunStats, Duration)], pool: Cost) -> Option<Duration> {
        if tests.is_empty() || self.must_stop_suite() {
            return None;
        }
        let so_far = Duration::from_secs_f64(
            self.examinations
                .iter()
                .map(|test| lock_ignoring_poison(test).result.seconds)
                .sum(),
        );
        let expected = so_far + expectation::estimate_search_time(tests, pool);
        self.progress.print_time_estimate(tests.len(), expected);
        Some(expected)
    }

    fn run_pass(&self, pass: SuitePass, wanted: &[usize]) {
        lock_ignoring_poison(&self.fixture_outcomes).clear();
        let mut is_wanted = vec![false; self.suite.tests.len()];
        wanted.iter().for_each(|test| is_wanted[*test] = true);
        let order = self.graph.with_prerequisites(wanted);
        // Later waves need time too.
        let later = if pass == SuitePass::Searches {
            self.tests_awaiting_hunt(&Vec::from_iter(0..is_wanted.len())).len() - wanted.len()
        } else {
            0
        };
        queue::run_in_parallel(&self.suite.tests, &self.graph, order, self.workers, &|turn| {
            let (test, settings) = (&self.suite.tests[turn.test], &self.suite.settings[turn.test]);
            let settings = settings.as_ref().filter(|_| is_wanted[turn.test]);
            let mut examination = lock_ignoring_poison(&self.examinations[turn.test]);
            self.progress.on_test_started(&test.name);
            let failed_setup = self.failed_setup_test_name(turn.test);
            match (settings, &failed_setup) {
                (Some(settings), None) => {
                    let job = TestJob {
                        pass,
                        number: turn.test,
                        uses_default_budget: settings.budget.is_none(),
                    };
                    let options = self.hunt_options_for_test(turn, later, settings);
                    self.process_test(job, test, &options, settings.skip, &mut examination);
                    if job.uses_default_budget && pass != SuitePass::Searches {
                        self.progress
                            .record_first_run_cost(examination.first_cost, examination.result.threaded);
                    }
                }
                (Some(_), Some(name)) if pass != SuitePass::Searches && !self.must_stop_suite() => {
                    examination.mark_not_searched(TestStatusReason::SetupFailed(name.clone()));
                }
                _ => {}
            }
            if test.relations.is_needed_for_side_effects() {
                self.run_as_fixture(turn.test, failed_setup.is_some(), &mut examination);
            }
            let is_final = settings.is_some() && (pass != SuitePass::FirstRuns || examination.first_run.is_none());
            if is_final {
                examination.first_run = None;
                self.recorder.record_test(&examination);
                if let Some(hunt) = &examination.hunt {
                    let mut how = self.session.options.remembered();
                    let had_price = settings.is_some_and(|own| own.budget.is_none());
                    how.test = Some(test.description_for_store(&examination.result, had_price));
                    // The recorder reports a store that cannot be written.
                    let _ = self
                        .recorder
                        .lock_store()
                        .save_finding_options(&hunt.report, &hunt.handed_on, how);
                }
            }
            let spent = if settings.is_some_and(|own| own.budget.is_none()) {
                examination.spent
            } else {
                0
            };
            self.progress.on_test_ended(
                &test.name,
                is_final.then_some((&examination.result.findings[..], spent)),
            );
            if is_final && examination.result.reason != Some(TestStatusReason::NotStarted) {
                self.progress.with_bar_hidden(|| (self.observer)(&examination.result));
            }
        });
    }

    fn session_budget(&self) -> &Budget {
        &self.session.budget
    }

    fn must_stop_suite(&self) -> bool {
        self.session_budget().is_over() || self.session.collector.has_reached_fail_fast()
    }

    fn failed_setup_test_name(&self, test: usize) -> Option<String> {
        let applied = lock_ignoring_poison(&self.fixture_outcomes);
        let failed = self.graph.setups[test]
            .iter()
            .find(|setup| applied.get(setup) == Some(&false));
        failed.map(|setup| self.suite.tests[*setup].name.clone())
    }

    /// Runs a test natively for its side effects, such as setting up a fixture. A fixture that was set up is cleaned up even after an
    /// interrupt.
    fn run_as_fixture(&self, number: usize, lacks_fixture: bool, examination: &mut TestState) {
        let (tests, test) = (&self.suite.tests, &self.suite.tests[number]);
        let cleans_up = |setup: &usize| {
            let fixtures = &tests[*setup].relations.sets_up;
            fixtures
                .iter()
                .any(|fixture| test.relations.cleans_up.contains(fixture))
        };
        let must_run = lock_ignoring_poison(&self.fixture_outcomes).keys().any(cleans_up);
        let must_stop = || !must_run && self.must_stop_suite();
        if test.obstacle == Some(TestStatusReason::Disabled) || must_stop() {
            return;
        }
        let outcome = (!lacks_fixture).then(|| fixtures::run_fixture_natively(test, &must_stop));
        lock_ignoring_poison(&self.fixture_outcomes).insert(number, outcome == Some(Ok(())));
        if let Some(Err((reason, output))) = outcome.filter(|_| !must_stop()) {
            examination.mark_failed(reason, output);
        }
    }

    fn process_test(
        &self,
        job: TestJob,
        test: &SuiteTest,
        options: &Options,
        is_skipped: bool,
        examination: &mut TestState,
    ) {
        let obstacle = match &test.obstacle {
            _ if is_skipped => Some(TestStatusReason::Configured),
            Some(TestStatusReason::NotInstrumented(_)) if test.relations.is_fixture() => {
                Some(TestStatusReason::Fixture)
            }
            obstacle => obstacle.clone(),
        };
        if let Some(reason) = obstacle {
            return examination.mark_not_searched(reason);
        }
        match &test.recorded {
            None => self.run_and_hunt_test(job, test, options, examination),
            Some(RecordedTestRun::Repeatable(_)) if self.must_stop_suite() => {}
            Some(RecordedTestRun::Repeatable(snapshot)) => match snapshot.program_with_restored_input(&test.program) {
                Ok(program) => {
                    let limit = options.limit.or(snapshot.status.is_none().then_some(MIN_LIMIT));
                    let restored = SuiteTest {
                        program,
                        ..test.clone()
                    };
                    self.run_and_hunt_test(
                        job,
                        &restored,
                        &Options {
                            limit,
                            ..options.clone()
                        },
                        examination,
                    );
                    // Its cases may depend on each other, so only a whole program is known to have passed.
                    let has_passed = test.framework.is_none()
                        && (snapshot.status == Some(0) || test.pass_rules.pass_status.is_some());
                    if has_passed && examination.result.status == TestStatus::FailedByItself {
                        examination.mark_not_searched(TestStatusReason::NotRepeatable(UnrepeatableReason::Fails));
                    }
                }
                Err(error) => examination
                    .mark_not_searched(TestStatusReason::Text(format!("its input cannot be restored: {error}"))),
            },
            Some(RecordedTestRun::Observed(_, files)) => {
                if let Err(error) =
                    examination.conclude_from_observed_runs(test, files, options, &self.recorder.lock_store())
                {
                    examination.mark_hunt_error(&error, None);
                }
            }
            Some(RecordedTestRun::SingleThreaded) => {
                examination.set_final_status(SINGLE_THREADED_RUN_RECORD, Vec::new());
                examination.result.runs = 1;
            }
            Some(RecordedTestRun::ScriptFailed(reason, output)) => {
                examination.mark_failed(reason.clone(), first_run::output_tail(output))
            }
            Some(RecordedTestRun::CommandFailed(reason)) => examination.mark_failed(reason.clone(), String::new()),
        }
    }

    fn run_and_hunt_test(&self, job: TestJob, test: &SuiteTest, options: &Options, examination: &mut TestState) {
        if self.must_stop_suite() {
            return;
        }
        let common = SuiteResources {
            host: &self.host,
            footprints: &self.session.footprints,
            collector: &self.session.collector,
            time_left: self
                .session_budget()
                .share(1)
                .map(|left| left - time_reserved_for_confirmation(left)),
        };
        if job.pass != SuitePass::Searches {
            examination.begin_with_first_run(
                test,
                options,
                common,
                self.load_cache_entry(test, options, job.uses_default_budget),
            );
            if options.measures_concurrency && !examination.modules.is_empty() {
                examination.concurrency = self.measure_concurrency(test, options, &examination.modules);
            }
        }
        let Some(first) = &examination.first_run else { return };
        // Such a hunt only describes the first run, so it need not wait.
        let is_described = options.effort == Effort::Quick || first.can_reuse_cached_result();
        let needs_no_run = is_described && !first.needs_further_runs() && !first.is_generated;
        if job.pass == SuitePass::FirstRuns && !needs_no_run {
            return;
        }
        let earlier = Earlier {
            sites: self.shared_site_index(test, &first.modules),
            ..Earlier::default()
        };
        let options = Options {
            earlier: earlier.into(),
            ..options.clone()
        };
        let suite = InSuite {
            host: self.host.clone(),
            first: None,
            is_reused: first.can_reuse_cached_result(),
            deadline: self.session_budget().deadline(),
            share: (job.uses_default_budget && !first.can_reuse_cached_result() && !first.is_generated).then(|| {
                let granted = first.earlier_search_budget().or(self.shares.get(&job.number).copied());
                granted.unwrap_or_else(|| first.stats_for_default_budget().reserved_budget() + self.related_test_budget)
            }),
            codes: &self.codes,
            earlier_functions: (first.continuation.iter())
                .flat_map(|known| known.earlier_functions.iter().copied())
                .collect(),
            explained_findings: self.earlier_findings.clone(),
        };
        let input = options.input_with_outputs(&test.program);
        examination.run_hunt(test, &options, common, suite);
        if let Some(hunt) = &mut examination.hunt {
            if let Ok(input) = &input {
                let unstored = lock_ignoring_poison(&self.unstored).record_missing_findings(
                    hunt,
                    Some(&self.recorder.lock_store()),
                    input,
                );
                // These ids are not final yet.
                examination.result.findings.retain(|id| !unstored.contains(id));
            }
            // A test that loads further libraries has an index of its own, which is large.
            hunt.handed_on.sites = Arc::default();
            if examination.result.status == TestStatus::Findings {
                self.session.collector.check_fail_fast(&hunt.report.findings);
            }
        }
    }

    /// Measures a test's concurrency coverage in one further run, which is not charged to the suite's default budget.
    fn measure_concurrency(
        &self,
        test: &SuiteTest,
        options: &Options,
        modules: &[Module],
    ) -> Option<ConcurrencyCoverage> {
        let limit = options.limit.unwrap_or(crate::session::hunt::TEST_TIMEOUT);
        let stage = Stage::new(test.program.clone(), options.stage(limit)).ok()?;
        stage.set_deadline(self.session_budget().deadline());
        let sites = self.shared_site_index(test, modules);
        Some(concurrency::measure_concurrency_coverage(
            &stage,
            &sites,
            Ending::after(0),
            test.has_harness_thread,
        ))
    }

    /// The test's entry in the cache of earlier searches. None at the quick effort level, which searches nothing and leaves the cache
    /// alone.
    fn load_cache_entry(&self, test: &SuiteTest, options: &Options, has_price: bool) -> Option<SearchResumer> {
        let (own, _) = Some(options)
            .filter(|options| options.effort != Effort::Quick)?
            .with_suppressions_of(&test.program)
            .ok()?;
        let settings = blake3::hash(format!("{:?}", (own.search_settings(), &test.pass_rules)).as_bytes()).to_string();
        let (name, build) = (
            format!("{:?}", (&test.group, &test.name)),
            self.recorder.executable_hash(&test.program.file),
        );
        let mut continuation = SearchResumer::new(options.cache_of(&self.suite.store), name, settings, build);
        continuation.selected = self.suite.settings.iter().flatten().count();
        if options.reuse {
            continuation.load_entry_if_valid(&test.program, &self.session.footprints);
            continuation.drop_insufficient_cached_result(options.effort, has_price);
        }
        Some(continuation)
    }

    /// The index of the instrumented sites in a test's executable. Reading a large one takes seconds, so one worker reads it for all tests,
    /// and no test's budget is charged for that.
    fn shared_site_index(&self, test: &SuiteTest, modules: &[Module]) -> Arc<SiteIndex> {
        let cell = lock_ignoring_poison(&self.sites)
            .entry(test.program.file.clone())
            .or_default()
            .clone();
        cell.get_or_init(|| SiteIndex::read(modules).into()).clone()
    }

    /// Builds the options of one test's hunt. `later` is the number of tests in groups that are searched later, which also need part of the
    /// remaining time.
    fn hunt_options_for_test(&self, turn: StartingTest, later: usize, settings: &TestSettings) -> Options {
        let (tests, test) = (&self.suite.tests, &self.suite.tests[turn.test]);
        let shares = (turn.unfinished + later)
            .div_ceil(self.workers)
            .min(MAX_BUDGET_SHARE_DIVISOR as usize);
        let share = self.session_budget().share(shares as u32);
        let is_cleaned_up = |setup: &&SuiteTest| {
            let mut cleanups = tests.iter().flat_map(|test| &test.relations.cleans_up);
            setup.obstacle != Some(TestStatusReason::Disabled) && cleanups.any(|f| setup.relations.sets_up.contains(f))
        };
        let setups = self.graph.setups[turn.test].iter().map(|setup| &tests[*setup]);
        let setups: Vec<&SuiteTest> = setups.filter(is_cleaned_up).collect();
        let runs_alone = test.serial || !test.locks.is_empty();
        Options {
            effort: settings.effort,
            requires_exhaustive: settings.requires_exhaustive,
            budget: settings.budget.into_iter().chain(share).min(),
            scenario_budget: Some(share.map_or(settings.scenario_budget, |share| share.min(settings.scenario_budget))),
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
            replay_setup: fixtures::setup_command_for_replay(test, &setups),
            ..self.session.options.clone()
        }
    }
}
