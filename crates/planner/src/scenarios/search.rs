//! The runs of one scenario.
//!
//! Every second run is an execution of the exhaustive search, those with few preemptions first. The others are aimed or paused runs,
//! and random ones if the executions will not finish. The search goes on while it shows edges or results that are new to the test.
//! An edge joins two statements, so operations that share their code also share their edges.

use super::pairs;
use super::pauses::{Pause, Pauses};
use crate::policies::Policies;
use deadheat_api::protocol::history::History;
use deadheat_api::protocol::scenario::Scenario;
use deadheat_dpor::{Bounds, Expansion, Explorer, Job, Lessons};
use deadheat_model::cost::Cost;
use deadheat_model::execution::{Action, AimOrder, Log};
use deadheat_wire::plan::Policy;
use std::collections::{BTreeSet, HashMap, HashSet};

/// A search may make this many times its `patience` in runs, if the estimate says that it will then have made every execution.
const FINISHING_FACTOR: u64 = 3;
/// A search that keeps finding new edges or results may make this many times its `patience` in runs.
const MAX_FACTOR: u64 = 4;

/// A search that is estimated to have at most this many executions only enumerates them, and makes no other runs.
const FEW_EXECUTIONS: u64 = 12;

/// A scenario with at most this many concurrent calls gets a paused run for each of its conflicting accesses.
const SMALL_CALLS: usize = 3;

/// A search ends once it has cost this much times its `patience`, so that expensive runs do not keep other scenarios waiting.
const COST_PER_RUN: Cost = 25_000;

/// What the searches of a test's scenarios have shown.
#[derive(Clone, Debug, Default)]
pub struct Known {
    lessons: Lessons,
    /// Hashes of edges, and of operations with their results.
    seen: HashSet<u64>,
    /// For each access key, a hash of the statement that makes the access.
    statements: HashMap<u32, u64>,
    /// How often a thread was paused before each statement, for each kind of order of the other threads.
    pauses: HashMap<u64, u32>,
}

/// The result of one search.
#[derive(Clone, Debug, Default)]
pub struct Searched {
    /// The total cost of the search's runs.
    pub cost: Cost,
    /// The number of schedules that the search has tried.
    pub runs: u64,
    /// Every execution was made, and passed.
    pub is_exhaustive: bool,
    /// The hashes of all edges (reads of another thread's write) that the search has shown.
    pub(super) edges: BTreeSet<u64>,
    news: Known,
}

impl Known {
    /// Merges the result of a search. Returns whether that search showed a new edge or result.
    pub fn add(&mut self, searched: &Searched) -> bool {
        let before = self.seen.len();
        self.lessons.add(&searched.news.lessons);
        self.statements.extend(&searched.news.statements);
        for (statement, count) in &searched.news.pauses {
            *self.pauses.entry(*statement).or_default() += count;
        }
        self.seen.extend(&searched.news.seen);
        self.seen.len() > before
    }
}

/// The rule that ends a scenario's search if it does not become exhaustive.
#[derive(Clone, Copy, Debug)]
pub enum Patience {
    /// The search ends after this many consecutive runs without a new edge or result.
    Quiet(u64),
    /// The search ends after this many runs.
    Fixed(u64),
}

/// One run with detection.
#[derive(Clone, Debug)]
pub enum ScenarioRun {
    /// The run follows a scripted schedule.
    Execute(Job, AimOrder),
    /// The run has a random schedule.
    Random(Policy),
}

/// Chooses the runs of one scenario: executions of the exhaustive search, alternating with aimed, paused and random runs.
#[derive(Debug)]
pub struct ScenarioSearch<'a> {
    scenario: &'a Scenario,
    known: &'a Known,
    explorer: Explorer,
    pauses: Pauses,
    /// Whether the last run came from `pauses`, and so held one thread before an access.
    is_paused: bool,
    policies: Policies,
    /// The number of consecutive runs without a new edge or result after which the search ends.
    patience: u64,
    max_runs: u64,
    runs: u64,
    last_news: u64,
    random_runs: u32,
    result: Searched,
}

impl<'a> ScenarioSearch<'a> {
    /// A search that has made no run. `policies` have the scheduling points of the scenario's threads.
    pub fn new(
        scenario: &'a Scenario,
        known: &'a Known,
        bounds: Bounds,
        policies: Policies,
        patience: Patience,
    ) -> ScenarioSearch<'a> {
        let (patience, max_runs) = match patience {
            Patience::Quiet(runs) => (runs, u64::MAX),
            Patience::Fixed(runs) => (runs, runs),
        };
        let explorer = Explorer::after(&known.lessons, bounds, policies.seed());
        ScenarioSearch {
            scenario,
            known,
            explorer,
            pauses: Pauses::default(),
            is_paused: false,
            policies,
            patience,
            max_runs,
            runs: 0,
            last_news: 0,
            random_runs: 0,
            result: Searched::default(),
        }
    }

    /// The next run; none if the search is over.
    pub fn next_run(&mut self) -> Option<ScenarioRun> {
        let progress = self.explorer.progress();
        let finishing = self.patience.saturating_mul(FINISHING_FACTOR);
        let will_finish = !progress.is_finished && progress.estimate <= finishing && progress.runs < finishing;
        let has_patience = self.runs - self.last_news < self.patience && self.runs / MAX_FACTOR < self.patience;
        let has_all = progress.is_finished && progress.diverged == 0 && progress.obstacle.is_none();
        let is_spent = self.runs >= self.max_runs || self.result.cost >= self.patience * COST_PER_RUN;
        if has_all || is_spent {
            return None;
        }
        if !will_finish && !has_patience {
            let is_small = self.scenario.threads().iter().flatten().count() <= SMALL_CALLS;
            let (aim, order) = self.pauses.take_default().filter(|_| is_small)?;
            self.is_paused = true;
            return Some(ScenarioRun::Execute(self.explorer.job_with(aim), order));
        }
        self.is_paused = false;
        let execute = |job| ScenarioRun::Execute(job, AimOrder::default());
        let mut scripted = match self.runs % 8 {
            _ if progress.is_finished || will_finish && progress.estimate <= FEW_EXECUTIONS => None,
            1 | 5 => self
                .explorer
                .aimed_jobs(1)
                .pop()
                .map(execute)
                .or_else(|| self.paused_job()),
            3 => self.paused_job(),
            _ => None,
        };
        if scripted.is_none() && (will_finish || self.runs.is_multiple_of(2)) {
            scripted = self.explorer.jobs().into_iter().next().map(execute);
        }
        Some(scripted.unwrap_or_else(|| {
            self.random_runs += 1;
            ScenarioRun::Random(self.policies.undirected(self.random_runs))
        }))
    }

    /// A run that pauses a thread before the statement that has had the fewest pauses in this test.
    fn paused_job(&mut self) -> Option<ScenarioRun> {
        let (mut pauses, known) = (std::mem::take(&mut self.pauses), [self.known, &self.result.news]);
        let kind = |(aim, order): &Pause| {
            pairs::hash((
                self.statement(aim.write),
                order.before.is_some(),
                order.during.is_some(),
            ))
        };
        let next = pauses.take(|pause| known.iter().filter_map(|known| known.pauses.get(&kind(pause))).sum());
        let next = next.map(|pause| (kind(&pause), pause));
        self.pauses = pauses;
        let (kind, (aim, order)) = next?;
        *self.result.news.pauses.entry(kind).or_default() += 1;
        self.is_paused = true;
        Some(ScenarioRun::Execute(self.explorer.job_with(aim), order))
    }

    /// Records the statement hash of each new access key.
    pub fn add_statements(&mut self, statements: Vec<(u32, u64)>) {
        self.result.news.statements.extend(statements);
    }

    fn statement(&self, key: u32) -> u64 {
        let mut known = [self.known, &self.result.news].into_iter();
        known
            .find_map(|known| known.statements.get(&key).copied())
            .unwrap_or(key.into())
    }

    /// Takes in the result of a scripted run. [`ScenarioSearch::apply`] must follow.
    pub fn expand(&mut self, job: &Job, expansion: &Expansion, log: Option<&Log>) {
        if !self.is_paused {
            self.explorer.apply(job, expansion);
        }
        log.into_iter().for_each(|log| self.pauses.add(log));
        let events = log.map_or(&[][..], |log| &log.events);
        for event in events {
            if let Action::Access(access) = &event.action
                && let Some(source) = access.source.and_then(|source| events.get(source as usize))
                && source.thread != event.thread
            {
                let edge = pairs::hash([source, event].map(|own| self.statement(own.key)));
                self.result.edges.insert(edge);
                self.see(edge);
            }
        }
    }

    /// Records the result of a run of any kind. Returns whether the run showed a new edge or result.
    pub fn apply(&mut self, history: Option<&History>, cost: Cost) -> bool {
        for ((_, call), entry) in self.scenario.calls().zip(history.map_or(&[][..], |own| &own.entries)) {
            self.see(pairs::hash((call.operation, pairs::without_numbers(&entry.outcome))));
        }
        (self.runs, self.result.cost) = (self.runs + 1, self.result.cost + cost);
        self.last_news == self.runs
    }

    /// Adds the cost of further runs to the search's total.
    pub fn charge(&mut self, cost: Cost) {
        self.result.cost += cost;
    }

    /// The number of runs whose results were applied.
    pub fn runs(&self) -> u64 {
        self.runs
    }

    fn see(&mut self, hash: u64) {
        if !self.known.seen.contains(&hash) && self.result.news.seen.insert(hash) {
            self.last_news = self.runs + 1;
        }
    }

    /// Ends the search.
    pub fn finish(mut self) -> Searched {
        self.result.runs = self.runs;
        self.result.is_exhaustive = self.explorer.progress().is_exhaustive();
        self.result.news.lessons = self.explorer.lessons();
        self.result
    }
}
