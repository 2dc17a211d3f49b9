//! Chooses the runs that search the schedules of one scenario (a generated test case).
//!
//! Every second run is an execution of the exhaustive search, those with few preemptions first. The others are aimed or paused runs,
//! and random ones if the executions will not finish. The search goes on while it shows edges or results that are new to the test.
//! An edge joins two statements, so operations that share their code also share their edges.

use super::pairs;
use super::pauses::{AccessPause, PendingPauses};
use crate::policies::Policies;
use deadheat_api::protocol::history::History;
use deadheat_api::protocol::scenario::Scenario;
use deadheat_dpor::{DporExplorer, DporJob, DporJobResult, EnumerationBounds, ReusableDporKnowledge};
use deadheat_model::cost::Cost;
use deadheat_model::execution::{Log, LoggedEventAction, TargetedRunThreadOrder};
use deadheat_wire::plan::Policy;
use std::collections::{BTreeSet, HashMap, HashSet};

/// A search may make this many times its usual run limit (`patience`), if the estimate says that it will then have made every execution.
const EXHAUSTIVE_RUNS_FACTOR: u64 = 3;
/// A search that keeps finding new cross-thread reads or call results may make this many times its usual run limit (`patience`).
const MAX_RUNS_FACTOR: u64 = 4;

/// A search that is estimated to have at most this many executions only enumerates them, and makes no other runs.
const MAX_DPOR_ONLY_EXECUTIONS: u64 = 12;

/// A scenario with at most this many concurrent calls gets a paused run for each of its conflicting accesses.
const SMALL_SCENARIO_CALLS: usize = 3;

/// A search ends once its cost reaches this amount times its run limit (`patience`), so that costly runs do not delay other test cases.
const BUDGET_PER_RUN: Cost = 25_000;

/// What the schedule searches of a generated test have learned so far. It is shared between the test's scenarios (test cases).
#[derive(Clone, Debug, Default)]
pub struct ScenarioKnowledge {
    lessons: ReusableDporKnowledge,
    /// Hashes of the edges (reads of another thread's write) seen so far, and of the operations together with their results.
    seen: HashSet<u64>,
    /// For each access key, a hash of the statement that makes the access.
    statements: HashMap<u32, u64>,
    /// How often a thread was paused before each statement, for each kind of order of the other threads.
    pauses: HashMap<u64, u32>,
}

/// The result of searching the schedules of one scenario (a generated test case).
#[derive(Clone, Debug, Default)]
pub struct ScenarioOutcome {
    /// The total cost of the search's runs.
    pub cost: Cost,
    /// The number of schedules that the search has tried.
    pub runs: u64,
    /// Whether the search has run every possible execution of the test case, and all of them passed.
    pub is_exhaustive: bool,
    /// The hashes of all edges (reads of another thread's write) that the search has shown.
    pub(super) edges: BTreeSet<u64>,
    learned: ScenarioKnowledge,
}

impl ScenarioKnowledge {
    /// Merges what one test case's search has learned. Returns whether that search showed a new cross-thread read or call result.
    pub fn merge_outcome(&mut self, searched: &ScenarioOutcome) -> bool {
        let before = self.seen.len();
        self.lessons.merge_from(&searched.learned.lessons);
        self.statements.extend(&searched.learned.statements);
        for (statement, count) in &searched.learned.pauses {
            *self.pauses.entry(*statement).or_default() += count;
        }
        self.seen.extend(&searched.learned.seen);
        self.seen.len() > before
    }
}

/// The rule that ends a scenario's search if it does not become exhaustive.
#[derive(Clone, Copy, Debug)]
pub enum SearchStopRule {
    /// The search ends after this many consecutive runs without a new edge (read of another thread's write) or call result.
    Quiet(u64),
    /// The search ends after this many runs.
    Fixed(u64),
}

/// The schedule for one run of a scenario (a generated test case) with race detection.
#[derive(Clone, Debug)]
pub enum ScenarioRun {
    /// The run follows a scripted schedule.
    Execute(DporJob, TargetedRunThreadOrder),
    /// The run has a random schedule.
    Random(Policy),
}

/// Chooses the runs of one test case: exhaustive enumeration, alternating with runs that aim at a read, pause a thread, or are random.
#[derive(Debug)]
pub struct ScenarioSearch<'a> {
    scenario: &'a Scenario,
    known: &'a ScenarioKnowledge,
    explorer: DporExplorer,
    pauses: PendingPauses,
    /// Whether the last run came from `pauses`, and so held one thread before an access.
    is_paused: bool,
    policies: Policies,
    /// The number of consecutive runs without a new cross-thread read or call result after which the search ends.
    patience: u64,
    max_runs: u64,
    runs: u64,
    last_new_run: u64,
    random_runs: u32,
    result: ScenarioOutcome,
}

impl<'a> ScenarioSearch<'a> {
    /// Creates the schedule search for one test case. `policies` makes random schedules from the scheduling point counts of its threads.
    pub fn new(
        scenario: &'a Scenario,
        known: &'a ScenarioKnowledge,
        bounds: EnumerationBounds,
        policies: Policies,
        patience: SearchStopRule,
    ) -> ScenarioSearch<'a> {
        let (patience, max_runs) = match patience {
            SearchStopRule::Quiet(runs) => (runs, u64::MAX),
            SearchStopRule::Fixed(runs) => (runs, runs),
        };
        let explorer = DporExplorer::with_prior_knowledge(&known.lessons, bounds, policies.seed());
        ScenarioSearch {
            scenario,
            known,
            explorer,
            pauses: PendingPauses::default(),
            is_paused: false,
            policies,
            patience,
            max_runs,
            runs: 0,
            last_new_run: 0,
            random_runs: 0,
            result: ScenarioOutcome::default(),
        }
    }

    /// The next run; none if the search is over.
    pub fn next_run(&mut self) -> Option<ScenarioRun> {
        let progress = self.explorer.progress();
        let finishing = self.patience.saturating_mul(EXHAUSTIVE_RUNS_FACTOR);
        let will_finish = !progress.is_finished && progress.estimate <= finishing && progress.runs < finishing;
        let has_patience = self.runs - self.last_new_run < self.patience && self.runs / MAX_RUNS_FACTOR < self.patience;
        let has_all = progress.is_finished && progress.diverged == 0 && progress.obstacle.is_none();
        let is_spent = self.runs >= self.max_runs || self.result.cost >= self.patience * BUDGET_PER_RUN;
        if has_all || is_spent {
            return None;
        }
        if !will_finish && !has_patience {
            let is_small = self.scenario.threads().iter().flatten().count() <= SMALL_SCENARIO_CALLS;
            let (aim, order) = self.pauses.take_default_order().filter(|_| is_small)?;
            self.is_paused = true;
            return Some(ScenarioRun::Execute(self.explorer.targeted_job(aim), order));
        }
        self.is_paused = false;
        let execute = |job| ScenarioRun::Execute(job, TargetedRunThreadOrder::default());
        let mut scripted = match self.runs % 8 {
            _ if progress.is_finished || will_finish && progress.estimate <= MAX_DPOR_ONLY_EXECUTIONS => None,
            1 | 5 => self
                .explorer
                .targeted_jobs(1)
                .pop()
                .map(execute)
                .or_else(|| self.next_paused_run()),
            3 => self.next_paused_run(),
            _ => None,
        };
        if scripted.is_none() && (will_finish || self.runs.is_multiple_of(2)) {
            scripted = self.explorer.next_job_batch().into_iter().next().map(execute);
        }
        Some(scripted.unwrap_or_else(|| {
            self.random_runs += 1;
            ScenarioRun::Random(self.policies.undirected(self.random_runs))
        }))
    }

    /// A run that pauses a thread before the statement that has had the fewest pauses in this test.
    fn next_paused_run(&mut self) -> Option<ScenarioRun> {
        let (mut pauses, known) = (std::mem::take(&mut self.pauses), [self.known, &self.result.learned]);
        let kind = |(aim, order): &AccessPause| {
            pairs::hash_of((
                self.statement_hash(aim.write),
                order.before.is_some(),
                order.during.is_some(),
            ))
        };
        let next =
            pauses.take_least_tried(|pause| known.iter().filter_map(|known| known.pauses.get(&kind(pause))).sum());
        let next = next.map(|pause| (kind(&pause), pause));
        self.pauses = pauses;
        let (kind, (aim, order)) = next?;
        *self.result.learned.pauses.entry(kind).or_default() += 1;
        self.is_paused = true;
        Some(ScenarioRun::Execute(self.explorer.targeted_job(aim), order))
    }

    /// Records the statement hash of each new access key.
    pub fn add_statements(&mut self, statements: Vec<(u32, u64)>) {
        self.result.learned.statements.extend(statements);
    }

    fn statement_hash(&self, key: u32) -> u64 {
        let mut known = [self.known, &self.result.learned].into_iter();
        known
            .find_map(|known| known.statements.get(&key).copied())
            .unwrap_or(key.into())
    }

    /// Records a scripted run's analysis and the cross-thread reads in its log. A call of [`ScenarioSearch::record_run`] must follow.
    pub fn record_execution(&mut self, job: &DporJob, expansion: &DporJobResult, log: Option<&Log>) {
        if !self.is_paused {
            self.explorer.apply_job_result(job, expansion);
        }
        log.into_iter().for_each(|log| self.pauses.add_from_log(log));
        let events = log.map_or(&[][..], |log| &log.events);
        for event in events {
            if let LoggedEventAction::Access(access) = &event.action
                && let Some(source) = access.source.and_then(|source| events.get(source as usize))
                && source.thread != event.thread
            {
                let edge = pairs::hash_of([source, event].map(|own| self.statement_hash(own.key)));
                self.result.edges.insert(edge);
                self.mark_seen(edge);
            }
        }
    }

    /// Records the call results and cost of a run of any kind. Returns whether the run showed a new cross-thread read or call result.
    pub fn record_run(&mut self, history: Option<&History>, cost: Cost) -> bool {
        for ((_, call), entry) in self.scenario.calls().zip(history.map_or(&[][..], |own| &own.entries)) {
            self.mark_seen(pairs::hash_of((call.operation, pairs::strip_digits(&entry.outcome))));
        }
        (self.runs, self.result.cost) = (self.runs + 1, self.result.cost + cost);
        self.last_new_run == self.runs
    }

    /// Adds the cost of further runs to the search's total.
    pub fn add_cost(&mut self, cost: Cost) {
        self.result.cost += cost;
    }

    /// The number of runs whose results were applied.
    pub fn run_count(&self) -> u64 {
        self.runs
    }

    fn mark_seen(&mut self, hash: u64) {
        if !self.known.seen.contains(&hash) && self.result.learned.seen.insert(hash) {
            self.last_new_run = self.runs + 1;
        }
    }

    /// Ends the search of this test case, and returns its cost and what it has learned.
    pub fn finish(mut self) -> ScenarioOutcome {
        self.result.runs = self.runs;
        self.result.is_exhaustive = self.explorer.progress().is_exhaustive();
        self.result.learned.lessons = self.explorer.reusable_knowledge();
        self.result
    }
}
