//! Takes the tests of a suite through their first runs and then, wave by wave, through their searches.

use super::examination::{Examination, ONE_SCHEDULE};
use super::first_run::{self, Common, FirstRun};
use super::queue::{self, Graph, Turn};
use super::recorder::Recorder;
use super::{Observer, Settings, TestSuite, expectation, fixtures, lock};
use crate::budget::LARGEST_PART;
use crate::budget::{Budget, reserve};
use crate::findings::concurrency;
use crate::options::{Options, ends_at_first_proof};
use crate::predict::earlier::Earlier;
use crate::program::site_index::SiteIndex;
use crate::progress::SuiteProgress;
use crate::search::edge_codes::EdgeCodes;
use crate::session::Session;
use crate::session::continuation::Continuation;
use crate::session::hunt::{InSuite, MIN_LIMIT};
use crate::session::unstored::Unstored;
use crate::suite::recording::Recorded;
use crate::suite::test_case::Test;
use deadheat_confirm::Host;
use deadheat_confirm::Stage;
use deadheat_planner::price::{self, Pool};
use deadheat_planner::{Cost, Effort};
use deadheat_report::concurrency::Concurrency;
use deadheat_report::stats::Price;
use deadheat_report::test_result::{Reason, TestStatus, Unrepeatable};
use deadheat_wire::extension::Ending;
use deadheat_wire::record::Module;
use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    FirstRuns,
    Searches,
    /// Each test's first run followed directly by its search, so that a fixture is set up only once.
    Whole,
}

/// What is to be done with one test.
#[derive(Clone, Copy)]
struct Job {
    pass: Pass,
    number: usize,
    has_price: bool,
}

pub(super) struct Runner<'a> {
    session: &'a Session<'a>,
    suite: &'a TestSuite,
    graph: Graph,
    workers: usize,
    examinations: Vec<Mutex<Examination>>,
    /// Whether each test's native run on the real file system succeeded in this pass. A test without such a run has no entry.
    applied: Mutex<HashMap<usize, bool>>,
    /// The instrumented sites of each executable, cached so that they are read only once.
    sites: Mutex<HashMap<PathBuf, Arc<OnceLock<Arc<SiteIndex>>>>>,
    host: Arc<Host>,
    codes: EdgeCodes<'a>,
    /// The fingerprints of the findings of earlier waves that fail the suite. Tests share nothing else, since each has its own data and checks.
    known: HashSet<String>,
    /// The budget share of each test in the current wave of searches, by test index.
    shares: HashMap<usize, Cost>,
    /// The budget that each test with fixtures or dependencies gets from the suite's common pool.
    related_part: Cost,
    progress: SuiteProgress,
    observer: &'a Observer<'a>,
    recorder: &'a Recorder<'a>,
    unstored: Mutex<Unstored>,
}

impl<'a> Runner<'a> {
    pub fn new(
        session: &'a Session<'a>,
        suite: &'a TestSuite,
        workers: usize,
        examinations: Vec<Examination>,
        observer: &'a Observer<'a>,
        recorder: &'a Recorder<'a>,
    ) -> Runner<'a> {
        Runner {
            session,
            suite,
            graph: Graph::of(&suite.tests),
            workers,
            examinations: examinations.into_iter().map(Mutex::new).collect(),
            applied: Mutex::default(),
            sites: Mutex::default(),
            host: Arc::default(),
            codes: EdgeCodes::with_functions(&session.footprints),
            known: HashSet::new(),
            shares: HashMap::new(),
            related_part: 0,
            progress: SuiteProgress::new(
                suite.settings.iter().flatten().count(),
                suite.pool,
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
    pub fn run_all(mut self, selected: &[usize]) -> (Vec<Examination>, Unstored, (Option<Price>, Option<Duration>)) {
        let is_related = |test: &usize| {
            let relations = &self.suite.tests[*test].relations;
            relations.has_effect() || !relations.requires.is_empty() || !relations.depends.is_empty()
        };
        let (related, independent): (Vec<usize>, Vec<usize>) = selected.iter().partition(|test| is_related(test));
        // A total budget may end at any test, so then even fixtures are set up twice.
        let is_capped = self.budget().deadline().is_some();
        self.run(Pass::FirstRuns, if is_capped { selected } else { &independent });
        let waiting = self.waiting(&independent);
        // The first runs of related tests may be still to come, so each gets an equal part of the pool.
        self.related_part = self.suite.pool / (waiting.len() + related.len()).max(1) as Cost;
        match is_capped {
            true => self.run(Pass::Searches, &self.waiting(&related)),
            false => self.run(Pass::Whole, &related),
        }
        selected.iter().for_each(|test| {
            self.known
                .extend(lock(&self.examinations[*test]).fingerprints(self.session.options.fails_on))
        });
        let expected = self.search_in_waves(&waiting, self.suite.pool - self.related_part * related.len() as Cost);
        let price = self.progress.price();
        self.progress.finish();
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
    fn waiting(&self, tests: &[usize]) -> Vec<usize> {
        tests
            .iter()
            .copied()
            .filter(|test| lock(&self.examinations[*test]).first.is_some())
            .collect()
    }

    /// Searches these tests in waves, dividing the budget `pool` among them. Returns the expected CPU time of the whole suite, if any test
    /// gets a share.
    fn search_in_waves(&mut self, tests: &[usize], pool: Cost) -> Option<Duration> {
        let describe = |test: &usize| {
            let examination = lock(&self.examinations[*test]);
            let first = examination.first.as_ref();
            let has_price = self.suite.settings[*test]
                .as_ref()
                .is_some_and(|own| own.budget.is_none());
            let has_share = has_price && first.is_some_and(FirstRun::needs_share);
            (first.map(FirstRun::for_price).unwrap_or_default(), has_share)
        };
        let (firsts, has_share): (Vec<price::FirstRun>, Vec<bool>) = tests.iter().map(describe).unzip();
        let priced = |at: &usize| has_share[*at];
        let first_time = |at: usize| {
            lock(&self.examinations[tests[at]])
                .first
                .as_ref()
                .map(|first| first.elapsed)
        };
        let timed = (0..tests.len())
            .filter(priced)
            .filter_map(|at| Some((firsts[at], first_time(at)?)));
        let expected = self.announce_time(&Vec::from_iter(timed), pool);
        let mut pool = Pool::new(pool, (0..tests.len()).filter(priced).map(|at| &firsts[at]));
        for wave in price::waves(&firsts) {
            let grant = |at: usize| (tests[at], pool.grant(&firsts[at]));
            self.shares = wave.iter().copied().filter(priced).map(grant).collect();
            let wave = Vec::from_iter(wave.into_iter().map(|at| tests[at]));
            self.run(Pass::Searches, &wave);
            for test in wave {
                let examination = lock(&self.examinations[test]);
                let has_ended_early = ends_at_first_proof() && examination.result.status == TestStatus::Findings;
                let share = self.shares.get(&test).filter(|_| !has_ended_early);
                pool.take_back(share.map_or(0, |share| share - examination.spent));
                self.known
                    .extend(examination.fingerprints(self.session.options.fails_on));
            }
        }
        expected
    }

    /// Prints and returns how long the suite should take, estimated from the first runs of the tests that wait for a budget share.
    fn announce_time(&self, tests: &[(price::FirstRun, Duration)], pool: Cost) -> Option<Duration> {
        if tests.is_empty() || self.is_over() {
            return None;
        }
        let so_far = Duration::from_secs_f64(self.examinations.iter().map(|test| lock(test).result.seconds).sum());
        let expected = so_far + expectation::of_searches(tests, pool);
        self.progress.expect(tests.len(), expected);
        Some(expected)
    }

    fn run(&self, pass: Pass, wanted: &[usize]) {
        lock(&self.applied).clear();
        let mut is_wanted = vec![false; self.suite.tests.len()];
        wanted.iter().for_each(|test| is_wanted[*test] = true);
        let order = self.graph.with_prerequisites(wanted);
        // Later waves need time too.
        let later = if pass == Pass::Searches {
            self.waiting(&Vec::from_iter(0..is_wanted.len())).len() - wanted.len()
        } else {
            0
        };
        queue::run(&self.suite.tests, &self.graph, order, self.workers, &|turn| {
            let (test, settings) = (&self.suite.tests[turn.test], &self.suite.settings[turn.test]);
            let settings = settings.as_ref().filter(|_| is_wanted[turn.test]);
            let mut examination = lock(&self.examinations[turn.test]);
            self.progress.start(&test.name);
            let failed_setup = self.failed_setup(turn.test);
            match (settings, &failed_setup) {
                (Some(settings), None) => {
                    let job = Job {
                        pass,
                        number: turn.test,
                        has_price: settings.budget.is_none(),
                    };
                    let options = self.options(turn, later, settings);
                    self.examine(job, test, &options, settings.skip, &mut examination);
                    if job.has_price && pass != Pass::Searches {
                        self.progress
                            .add_first_run(examination.first_cost, examination.result.threaded);
                    }
                }
                (Some(_), Some(name)) if pass != Pass::Searches && !self.is_over() => {
                    examination.leave_out(Reason::SetupFailed(name.clone()));
                }
                _ => {}
            }
            if test.relations.has_effect() {
                self.apply(turn.test, failed_setup.is_some(), &mut examination);
            }
            let is_final = settings.is_some() && (pass != Pass::FirstRuns || examination.first.is_none());
            if is_final {
                examination.first = None;
                self.recorder.record(&examination);
                if let Some(hunt) = &examination.hunt {
                    let mut how = self.session.options.remembered();
                    let had_price = settings.is_some_and(|own| own.budget.is_none());
                    how.test = Some(test.remembered(&examination.result, had_price));
                    // The recorder reports a store that cannot be written.
                    let _ = self.recorder.store().remember(&hunt.report, &hunt.handed_on, how);
                }
            }
            let spent = if settings.is_some_and(|own| own.budget.is_none()) {
                examination.spent
            } else {
                0
            };
            self.progress.end(
                &test.name,
                is_final.then_some((&examination.result.findings[..], spent)),
            );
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

    /// Runs a test natively for its side effects, such as setting up a fixture. A fixture that was set up is cleaned up even after an
    /// interrupt.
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

    fn examine(&self, job: Job, test: &Test, options: &Options, is_skipped: bool, examination: &mut Examination) {
        let obstacle = match &test.obstacle {
            _ if is_skipped => Some(Reason::Configured),
            Some(Reason::NotInstrumented(_)) if test.relations.is_fixture() => Some(Reason::Fixture),
            obstacle => obstacle.clone(),
        };
        if let Some(reason) = obstacle {
            return examination.leave_out(reason);
        }
        match &test.recorded {
            None => self.hunt(job, test, options, examination),
            Some(Recorded::Repeatable(_)) if self.is_over() => {}
            Some(Recorded::Repeatable(snapshot)) => match snapshot.restore(&test.program) {
                Ok(program) => {
                    let limit = options.limit.or(snapshot.status.is_none().then_some(MIN_LIMIT));
                    let restored = Test {
                        program,
                        ..test.clone()
                    };
                    self.hunt(
                        job,
                        &restored,
                        &Options {
                            limit,
                            ..options.clone()
                        },
                        examination,
                    );
                    // Its cases may depend on each other, so only a whole program is known to have passed.
                    let has_passed =
                        test.framework.is_none() && (snapshot.status == Some(0) || test.expected.pass_status.is_some());
                    if has_passed && examination.result.status == TestStatus::FailedByItself {
                        examination.leave_out(Reason::NotRepeatable(Unrepeatable::Fails));
                    }
                }
                Err(error) => examination.leave_out(Reason::Text(format!("its input cannot be restored: {error}"))),
            },
            Some(Recorded::Observed(_, files)) => {
                if let Err(error) = examination.observe(test, files, options, &self.recorder.store()) {
                    examination.give_up(&error, None);
                }
            }
            Some(Recorded::SingleThreaded) => {
                examination.conclude(ONE_SCHEDULE, Vec::new());
                examination.result.runs = 1;
            }
            Some(Recorded::ScriptFailed(reason, output)) => examination.fail(reason.clone(), first_run::tail(output)),
            Some(Recorded::CommandFailed(reason)) => examination.fail(reason.clone(), String::new()),
        }
    }

    fn hunt(&self, job: Job, test: &Test, options: &Options, examination: &mut Examination) {
        if self.is_over() {
            return;
        }
        let common = Common {
            host: &self.host,
            footprints: &self.session.footprints,
            collector: &self.session.collector,
            time_left: self.budget().share(1).map(|left| left - reserve(left)),
        };
        if job.pass != Pass::Searches {
            examination.begin(test, options, common, self.continuation(test, options, job.has_price));
            if options.measures_concurrency && !examination.modules.is_empty() {
                examination.concurrency = self.concurrency(test, options, &examination.modules);
            }
        }
        let Some(first) = &examination.first else { return };
        // Such a hunt only describes the first run, so it need not wait.
        let is_described = options.effort == Effort::Quick || first.is_reused();
        let needs_no_run = is_described && !first.is_suspicious() && !first.is_generated;
        if job.pass == Pass::FirstRuns && !needs_no_run {
            return;
        }
        let earlier = Earlier {
            sites: self.sites(test, &first.modules),
            ..Earlier::default()
        };
        let options = Options {
            earlier: earlier.into(),
            ..options.clone()
        };
        let suite = InSuite {
            host: self.host.clone(),
            first: None,
            is_reused: first.is_reused(),
            deadline: self.budget().deadline(),
            share: (job.has_price && !first.is_reused() && !first.is_generated).then(|| {
                let granted = first.earlier_share().or(self.shares.get(&job.number).copied());
                granted.unwrap_or_else(|| first.for_price().own_share() + self.related_part)
            }),
            codes: &self.codes,
            earlier_functions: (first.continuation.iter())
                .flat_map(|known| known.earlier_functions.iter().copied())
                .collect(),
            known: self.known.clone(),
        };
        let input = options.input_with_outputs(&test.program);
        examination.hunt(test, &options, common, suite);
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

    /// Measures a test's concurrency coverage in one further run, which is not charged to the suite's default budget.
    fn concurrency(&self, test: &Test, options: &Options, modules: &[Module]) -> Option<Concurrency> {
        let limit = options.limit.unwrap_or(crate::session::hunt::TEST_TIMEOUT);
        let stage = Stage::new(test.program.clone(), options.stage(limit)).ok()?;
        stage.set_deadline(self.budget().deadline());
        let sites = self.sites(test, modules);
        Some(concurrency::measure(
            &stage,
            &sites,
            Ending::after(0),
            test.has_harness_thread,
        ))
    }

    /// The test's entry in the cache. The quick effort searches nothing, so it leaves the cache alone.
    fn continuation(&self, test: &Test, options: &Options, has_price: bool) -> Option<Continuation> {
        let (own, _) = Some(options)
            .filter(|options| options.effort != Effort::Quick)?
            .with_suppressions_of(&test.program)
            .ok()?;
        let settings = blake3::hash(format!("{:?}", (own.search_settings(), &test.expected)).as_bytes()).to_string();
        let (name, build) = (
            format!("{:?}", (&test.group, &test.name)),
            self.recorder.build(&test.program.file),
        );
        let mut continuation = Continuation::new(options.cache_of(&self.suite.store), name, settings, build);
        continuation.selected = self.suite.settings.iter().flatten().count();
        if options.reuse {
            continuation.load(&test.program, &self.session.footprints);
            continuation.require(options.effort, has_price);
        }
        Some(continuation)
    }

    /// The index of the instrumented sites in a test's executable. Reading a large one takes seconds, so one worker reads it for all tests,
    /// and no test's budget is charged for that.
    fn sites(&self, test: &Test, modules: &[Module]) -> Arc<SiteIndex> {
        let cell = lock(&self.sites).entry(test.program.file.clone()).or_default().clone();
        cell.get_or_init(|| SiteIndex::read(modules).into()).clone()
    }

    /// Builds the options of one test's hunt. `later` is the number of tests in later waves, which also need part of the remaining time.
    fn options(&self, turn: Turn, later: usize, settings: &Settings) -> Options {
        let (tests, test) = (&self.suite.tests, &self.suite.tests[turn.test]);
        let shares = (turn.unfinished + later)
            .div_ceil(self.workers)
            .min(LARGEST_PART as usize);
        let share = self.budget().share(shares as u32);
        let is_cleaned_up = |setup: &&Test| {
            let mut cleanups = tests.iter().flat_map(|test| &test.relations.cleans_up);
            setup.obstacle != Some(Reason::Disabled) && cleanups.any(|f| setup.relations.sets_up.contains(f))
        };
        let setups = self.graph.setups[turn.test].iter().map(|setup| &tests[*setup]);
        let setups: Vec<&Test> = setups.filter(is_cleaned_up).collect();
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
            replay_setup: fixtures::replay_setup(test, &setups),
            ..self.session.options.clone()
        }
    }
}
