//! The loop of every hunt: it asks the planner for a batch, has the items done, and hands back their results in order.
//!
//! The clock only stops this loop and its runs. It decides nothing about what is run.

use super::facts::ProgramFacts;
use super::first_runs::{DEFAULT_TIMEOUT, FirstRuns};
use super::proving::Trials;
use super::schedules::Edges;
use super::stopped;
use super::work::{State, Work};
use crate::findings::concurrency;
use crate::options::{Extent, Hunt, HuntError, Options};
use crate::predict::detection::Detection;
use crate::predict::phase_one::PhaseOne;
use crate::program::footprint::{Footprint, Footprints};
use crate::program::input::Input;
use crate::progress::Progress;
use crate::search::edge_codes::EdgeCodes;
use crate::search::journal::Journal;
use crate::session::collector::Collector;
use crate::store::Store;
use deadheat_confirm::candidate::Rules;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::{Baseline, Host, Program, Stage, StageOptions};
use deadheat_model::Verdict;
use deadheat_planner::{Coverage, EdgeCode, Facts, Goal, Item, Observation, Planner, Settings, Tries};
use deadheat_report::{Notice, Trouble};
use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// What a hunt starts from.
pub(in crate::session) struct Given<'a> {
    /// The search to continue.
    pub journal: Journal,
    pub footprints: &'a Footprints,
    pub suite: Option<InSuite<'a>>,
}

/// What a suite gives to the hunt of one test.
pub(in crate::session) struct InSuite<'a> {
    pub host: Arc<Host>,
    /// The test's first run, if it can be used.
    pub first: Option<Detection>,
    /// The end of the total budget. Only that stops the first run and the proofs.
    pub deadline: Option<Instant>,
    pub coverage: &'a Coverage,
    pub codes: &'a EdgeCodes<'a>,
    /// The hashes of the functions at the edges of the test's last search. Other edges are tested first.
    pub earlier_functions: HashSet<u64>,
    /// The races whose failures other tests have sought.
    pub known_races: HashSet<String>,
}

/// What a hunt leaves for other tests and for the cache.
#[derive(Debug, Default)]
pub(in crate::session) struct Searched {
    /// The budget, an interrupt or a time limit kept it from doing all its work.
    pub was_cut: bool,
    /// It made no run of its own, so it has nothing to add to the cache.
    pub is_empty: bool,
    pub journal: Option<Journal>,
    /// Of all its runs. It is made only for a suite, or if the hunt was cut.
    pub footprint: Option<Footprint>,
    /// The edges that it tested.
    pub tested: Vec<EdgeCode>,
    /// The records of its first run, if that has described generated tests.
    pub generated: Option<deadheat_confirm::Records>,
}

/// The parts of a hunt that a [`Work`] borrows.
pub(super) struct Bench<'a> {
    pub options: &'a Options,
    pub collector: &'a Collector,
    pub store: &'a Store,
    pub input: &'a Input,
    pub progress: Progress,
    pub stage: Stage,
    /// Assumed from the first run, until the baseline runs are made.
    pub baseline: Option<Baseline>,
    pub rules: Rules,
    pub deadline: Option<Instant>,
    pub state: State,
}

impl Bench<'_> {
    /// None until a run was made.
    pub fn work(&mut self) -> Option<Work<'_>> {
        let (stage, baseline, rules) = (&self.stage, self.baseline.as_ref()?, &self.rules);
        Some(Work {
            options: self.options,
            collector: self.collector,
            stage,
            store: self.store,
            input: self.input,
            baseline,
            judge: Judge { stage, baseline, rules },
            progress: &self.progress,
            deadline: self.deadline,
            state: &mut self.state,
        })
    }

    fn limit_tries(&mut self, tries: Tries) {
        (self.rules.tries, self.rules.tries_if_proven, self.rules.both_orders) =
            (tries.max, tries.if_proven, tries.both_orders);
    }
}

pub(super) struct Executor<'a> {
    pub bench: Bench<'a>,
    pub phase: PhaseOne,
    pub trials: Trials,
    pub edges: Edges<'a>,
    pub first_runs: FirstRuns,
    pub program: ProgramFacts,
    planner: Planner,
    /// When the hunt's own budget began. In a suite, that is after the first run and its proofs.
    pub budget_begun: Option<Instant>,
    /// The end of a suite's total budget.
    total_deadline: Option<Instant>,
    pub is_in_suite: bool,
}

/// Hunts in one program with one input.
pub(in crate::session) fn hunt_one(
    mut program: Program,
    options: &Options,
    collector: &Collector,
    given: Given<'_>,
) -> Result<(Hunt, Searched), HuntError> {
    let begun = Instant::now();
    let build = program.check()?;
    let input = options.input(&program)?;
    let (options, unusable_suppressions) = options.with_suppressions_of(&program)?;
    let directory = options.store_directory(&program);
    if let Extent::Confirm(labels) = &options.extent {
        super::stored::known(&Store::read(&directory)?, &input, labels)?;
    }
    let store = if options.store_is_locked {
        Store::join(&directory)?
    } else {
        Store::open(&directory)?
    };
    let Given {
        mut journal,
        footprints,
        mut suite,
    } = given;
    // The scenario is no part of the input.
    program
        .chosen
        .values
        .extend(options.scenario.iter().flat_map(|scenario| scenario.values.clone()));
    let stage = Stage::new(program, stage_options(&options, suite.as_ref()))?;
    let mut state = State::default();
    state.notices.extend(store.warnings.iter().cloned().map(Notice::Text));
    state.notices.extend(unusable_suppressions);
    state.notices.extend(stage.isolation.limits().map(Notice::Text));
    state
        .notices
        .extend((!build.debug).then_some(Notice::NoDebugInformation));
    state.known_races = suite
        .as_mut()
        .map(|suite| std::mem::take(&mut suite.known_races))
        .unwrap_or_default();
    let mut phase = PhaseOne::after(options.earlier.clone());
    phase.functions.clone_from(&options.functions);
    let (rules, no_suite) = (rules(&options), (Coverage::default(), EdgeCodes::default()));
    let (coverage, codes) = suite
        .as_ref()
        .map_or((&no_suite.0, &no_suite.1), |suite| (suite.coverage, suite.codes));
    let earlier_functions = suite.as_mut().map(|suite| std::mem::take(&mut suite.earlier_functions));
    let first_runs = FirstRuns::new(suite.as_mut().and_then(|suite| suite.first.take()));
    let mut planner = Planner::new(settings(
        &options,
        &rules,
        suite.is_none() || first_runs.is_given_a_probe(),
    ));
    planner.resume(journal.explorer.take());
    let mut executor = Executor {
        planner,
        bench: Bench {
            options: &options,
            collector,
            store: &store,
            input: &input,
            progress: Progress::new(options.quiet),
            stage,
            baseline: None,
            rules,
            deadline: None,
            state,
        },
        phase,
        trials: Trials::default(),
        edges: Edges::new(journal, coverage, codes, earlier_functions),
        first_runs,
        program: ProgramFacts::default(),
        budget_begun: suite.is_none().then_some(begun),
        total_deadline: suite.as_ref().and_then(|suite| suite.deadline),
        is_in_suite: suite.is_some(),
    };
    executor.run()?;
    executor.conclude(begun, footprints)
}

fn stage_options(options: &Options, suite: Option<&InSuite<'_>>) -> StageOptions {
    StageOptions {
        isolate: options.isolate,
        setup: options.setup.clone(),
        client: options.client.clone(),
        oracle: options.oracle.clone(),
        follow: options.follow,
        limit: options.limit.unwrap_or(DEFAULT_TIMEOUT),
        deadline: None,
        interrupted: options.interrupted.clone(),
        host: suite.map(|suite| suite.host.clone()),
    }
}

fn rules(options: &Options) -> Rules {
    let mut rules = Rules::new(options.seed);
    rules.switch = options.switch;
    rules.tries = options.tries.unwrap_or(rules.tries);
    if let Some(runs) = options.runs {
        (rules.tries, rules.early) = (runs.max(1), false);
    }
    rules
}

fn settings(options: &Options, rules: &Rules, probes_length: bool) -> Settings {
    Settings {
        goal: match options.extent {
            Extent::Hunt => Goal::Hunt,
            Extent::Detect => Goal::Detect,
            Extent::Confirm(_) => Goal::Confirm,
        },
        effort: options.effort,
        seed: options.seed,
        switch: options.switch,
        tries: rules.tries,
        has_fixed_tries: options.runs.is_some() || options.tries.is_some(),
        max_optional_runs: options.runs.into_iter().chain(options.walks).min(),
        memory_model: options.memory_model,
        max_spurious: options.max_spurious,
        shard: options.shard,
        probes_length,
        starts_with_baseline: options.client.is_some(),
        has_lead: options.has_lead(),
        fails_fast: options.is_enough(Verdict::Real),
        earlier_quiet: options.earlier.barren,
        earlier_places: options.earlier.places.iter().copied().collect(),
    }
}

impl Executor<'_> {
    /// The hunt's own budget.
    pub fn budget(&self) -> Option<Duration> {
        self.bench.options.budget.filter(|_| self.bench.options.runs.is_none())
    }

    /// Sets the deadline of the next runs.
    pub fn set_deadline(&mut self, is_urgent: bool) {
        let budget = self.budget().filter(|_| !(is_urgent && self.is_in_suite));
        let own = budget.and_then(|budget| self.budget_begun.get_or_insert_with(Instant::now).checked_add(budget));
        self.bench.deadline = own.into_iter().chain(self.total_deadline).min();
        self.bench.stage.set_deadline(self.bench.deadline);
    }

    fn must_stop(&self) -> bool {
        let state = &self.bench.state;
        self.bench.stage.stopped()
            || self.bench.collector.has_enough()
            || state.trouble.is_some()
            || state.is_out_of_time
    }

    fn run(&mut self) -> Result<(), HuntError> {
        let mut is_cut = false;
        while let Some(batch) = self.next_batch(is_cut) {
            let started = Instant::now();
            let results = match self.execute(&batch) {
                // What the hunt has found so far is still reported.
                Err(HuntError::Run(error)) if self.bench.state.has_baseline => {
                    self.bench.state.trouble.get_or_insert_with(|| Trouble::of(error));
                    Vec::new()
                }
                results => results?,
            };
            self.count_time(&batch[0], started.elapsed());
            batch
                .iter()
                .zip(&results)
                .for_each(|(item, result)| self.planner.apply(item, result));
            is_cut |= results.len() < batch.len();
        }
        Ok(())
    }

    /// The next batch, unless the hunt must end. After one that `was_cut`, only what runs have shown is followed up.
    fn next_batch(&mut self, was_cut: bool) -> Option<Vec<Item>> {
        self.set_deadline(true);
        if self.must_stop() {
            return None;
        }
        let facts = self.facts();
        self.bench.limit_tries(self.planner.tries(&facts));
        if let Some(batch) = self.planner.next_urgent(&facts) {
            return Some(batch);
        }
        self.set_deadline(false);
        if was_cut || self.must_stop() {
            return None;
        }
        let batch = self.planner.next(&facts)?;
        // Runs beyond a complete search leave time for the report.
        let reserve = stopped::reserve(self.budget().unwrap_or_default());
        let is_late = self
            .bench
            .deadline
            .is_some_and(|deadline| Instant::now() + reserve >= deadline);
        (!(self.planner.is_finished() && is_late)).then_some(batch)
    }

    /// Does the items, which are all of one kind. Returns the results of those that were done, which are the first ones.
    fn execute(&mut self, batch: &[Item]) -> Result<Vec<Observation>, HuntError> {
        match self
            .planner
            .executions()
            .filter(|_| matches!(batch[0], Item::Execute(_)))
        {
            Some(executions) => self.bench.progress.executions(&executions, self.bench.stage.runs()),
            None => self.bench.progress.phase(activity(&batch[0]), self.bench.stage.runs()),
        }
        match batch[0] {
            Item::Check(scope) => return Ok(Vec::from_iter(self.check(scope)?)),
            Item::Baseline { is_cheap } => return Ok(vec![self.take_baseline(is_cheap)?]),
            _ => {}
        }
        let (phase, trials) = (&mut self.phase, &mut self.trials);
        let Some(mut work) = self.bench.work() else {
            return Ok(Vec::new());
        };
        match batch[0] {
            Item::Prove {
                scope,
                directs,
                ends_early,
            } => work.prove_new(phase, scope, directs, ends_early),
            Item::Lead => work
                .follow_lead(phase, trials, &mut self.edges)
                .unwrap_or_else(|error| work.note_error(error)),
            Item::JudgeFailures => work.judge_failures(phase),
            Item::ShortenStalls(allowance) => work.shorten_new_stalls(trials, allowance, phase),
            Item::EndStallSearch => work.end_stall_search(),
            Item::Rank { hand_offs, proven } => work.rank(trials, phase, hand_offs, proven),
            Item::Try { .. } => work.direct(batch, trials, phase),
            Item::Minimise(allowance) => work.minimise(trials, allowance, false, phase),
            Item::Execute(_) => return Ok(work.run_executions(batch, phase, trials, &mut self.edges)),
            _ => return Ok(work.run_schedules(batch, phase, trials, &mut self.edges)),
        }
        // An item that the budget cut leaves its work in the facts, where the planner would find it again.
        Ok(if work.stop() {
            Vec::new()
        } else {
            vec![Observation::default(); batch.len()]
        })
    }

    fn count_time(&mut self, item: &Item, time: Duration) {
        let state = &mut self.bench.state;
        match item {
            Item::Baseline { .. } => {}
            Item::Check(_) | Item::Detect { .. } | Item::Execute(_) => state.detecting += time,
            Item::Random(_) => (state.confirming, state.exploring) = (state.confirming + time, state.exploring + time),
            _ => state.confirming += time,
        }
    }

    fn facts(&mut self) -> Facts {
        let work = self.bench.work();
        work.map(|mut work| work.facts(&self.phase, &mut self.trials, &mut self.program))
            .unwrap_or_default()
    }

    fn conclude(mut self, begun: Instant, footprints: &Footprints) -> Result<(Hunt, Searched), HuntError> {
        self.set_deadline(false);
        let facts = self.facts();
        let (progress, allowance) = (self.planner.progress(&facts), self.planner.allowance(&facts));
        let no_run = if self.bench.stage.interrupted() {
            HuntError::Interrupted
        } else {
            HuntError::Spent
        };
        let mut hunt = self
            .bench
            .work()
            .ok_or(no_run)?
            .conclude(self.trials, &mut self.phase, &progress, allowance)?;
        let stats = &mut hunt.report.stats;
        if self.bench.options.measures_concurrency {
            // The hunt's own budget may be used up.
            self.bench.stage.set_deadline(self.total_deadline);
            let run = self.bench.stage.run(&concurrency::plan(&self.bench.rules.plan));
            run.iter().for_each(|run| self.phase.know(run));
            let records = run.map(|run| run.records).unwrap_or_default();
            stats.concurrency = Some(concurrency::of(&records, &self.phase.sites));
        }
        (stats.seconds, stats.search.schedules_reused) = (begun.elapsed().as_secs_f64(), self.edges.recalled);
        let (input, stage) = (self.bench.input, &self.bench.stage);
        if let Err(error) = self
            .bench
            .store
            .save_hunt(input.program, input.hash(), stage.runs(), stats.seconds)
        {
            hunt.trouble.get_or_insert_with(|| Trouble::of(error));
        }
        let was_cut = !progress.is_finished || stats.inconclusive > 0;
        // After a failure, the next hunt must find it again.
        let has_failed = progress.executions.is_some_and(|executions| executions.failed > 0);
        self.edges.journal.explorer = self.planner.take_explorer().filter(|_| !has_failed);
        // A hunt that continued this one would not see the other output again.
        let may_continue = stats.record.is_none_or(|record| record.has_checked_output);
        let code = |location| self.edges.journal.edges.get(location).map(|(code, _)| *code);
        let first = self.bench.baseline.as_ref().map(|baseline| &baseline.run.records);
        let searched = Searched {
            was_cut,
            is_empty: stage.runs() == 0,
            tested: progress.tested.iter().filter_map(code).collect(),
            footprint: (was_cut || self.is_in_suite && stage.runs() > 0)
                .then(|| footprints.of(stage))
                .flatten(),
            journal: self.edges.journal.finish().filter(|_| may_continue),
            generated: first.filter(|records| !records.generated.messages.is_empty()).cloned(),
        };
        Ok((hunt, searched))
    }
}

/// What the progress line calls an item.
fn activity(item: &Item) -> &'static str {
    match item {
        Item::Check(_) | Item::Detect { .. } | Item::FreedUses(..) | Item::Execute(_) | Item::Lead => "detecting",
        Item::Baseline { .. } => "baseline runs",
        Item::Prove { .. } | Item::JudgeFailures | Item::Rank { .. } | Item::Try { .. } => "confirming",
        Item::ShortenStalls(_) | Item::EndStallSearch | Item::Minimise(_) => "minimising",
        Item::Random(_) => "random schedules",
        Item::StaleReads { .. } => "reading stale values",
    }
}
