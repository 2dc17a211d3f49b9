//! Which scenarios (small concurrent call sequences) of a generated test are searched (after Choudhary, Lu and Pradel, ICSE 2017).
//!
//! The sizes take turns by their shares of the effort, so that a budget cuts all alike.
//! Candidates are pairs of operations, pairs with a repeated step, rival waiters, random scenarios and grown ones. They first get a
//! *probe*: two to four serial runs, which cost a small part of a search and show the path that each call takes. Only candidates that
//! would run new pairs of paths concurrently are searched. A scenario whose search shows new edges is grown into candidates of the next
//! size. Operations that only observe the structure are chosen less often, and run only beside each other when nothing else is new.
//!
//! First searches are short. Longer ones run between them, and get more of the effort when new scenarios show nothing new.

mod behaviour;
mod candidates;
mod deepening;
mod filling;
mod pairs;
mod pauses;
mod search;

pub use pairs::{SerialProbe, StepsPerCall, is_call_overlapped};
pub use search::{ScenarioKnowledge, ScenarioOutcome, ScenarioRun, ScenarioSearch, SearchStopRule};

use crate::effort::Effort;
use candidates::CandidateScenarios;
use deadheat_api::protocol::description::Description;
use deadheat_api::protocol::scenario::Scenario;
use deadheat_model::cost::Cost;
use deepening::LongerSearchQueue;
use std::collections::HashSet;

/// The sizes of generated test cases (scenarios), in steps without the final observing calls, each with its percentage of the budget.
const BUDGET_SHARE_BY_SIZE: [(usize, u64); 6] = [(2, 10), (3, 45), (4, 30), (5, 7), (6, 5), (8, 3)];
/// The search of each test case size starts later than that of the previous size, as if it had spent a further 1/N of the budget.
const SIZE_START_DELAY_DIVISOR: Cost = 200;
/// The number of candidate scenarios that are probed (run serially) in one batch.
const PROBE_BATCH_SIZE: usize = 64;
/// Of each batch of serially run test cases, the best 1/N get a schedule search before the next batch, if they have new call pairs.
const PROBES_PER_SEARCH: usize = 8;
/// Test cases of one size are set aside after this many serially run batches in a row without a new pair of concurrent calls.
const MAX_FRUITLESS_BATCHES: u32 = 2;
/// Divides the score of a candidate test case that contains the calls of a known failure, since it would probably fail in the same way.
const KNOWN_FAILURE_PENALTY: u64 = 4;
/// This many calls in a scenario's sequential prefix cost about as much as the rest of a run.
const PREFIX_CALLS_PER_RUN: u64 = 24;
/// The percentage of a first search's cost that is granted to longer searches: if it found nothing new, and if it found something.
const RETRY_BUDGET_PERCENT: [Cost; 2] = [150, 25];
/// The number of generated test cases (scenarios) per batch whose schedules are searched again with more runs.
const RETRY_BATCH_SIZE: usize = 4;
/// If test cases of all sizes are done with budget left, repeated longer searches get at most a further 1/N of the whole budget.
const RETRY_BUDGET_DIVISOR: Cost = 8;

/// A piece of work for a generated test: scenarios (small concurrent call sequences) to run serially or to search the schedules of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScenarioWork {
    /// Run each of these scenarios serially a few times.
    Probe(Vec<Scenario>),
    /// Search the schedules of each of these scenarios.
    Search(Vec<Scenario>),
    /// Search each of these scenarios again, with this many runs. Their earlier searches were not exhaustive.
    SearchAgain(Vec<Scenario>, u64),
}

/// The total budget, in cost units, for searching all generated test cases (scenarios) of one test at this effort level.
fn budget_for_effort(effort: Effort) -> Cost {
    match effort {
        Effort::Quick => 400_000,
        Effort::Normal => 20_000_000,
        Effort::Thorough | Effort::Exhaustive => 200_000_000,
    }
}

/// Whether the threads of `scenario` call each operation at least as often as the threads of `other` do.
pub fn has_all_calls_of(scenario: &Scenario, other: &Scenario) -> bool {
    let count = |of: &Scenario, operation| {
        let calls = of.threads().iter().flatten();
        calls.filter(|call| call.operation == operation).count()
    };
    let mut calls = other.threads().iter().flatten();
    calls.all(|call| count(scenario, call.operation) >= count(other, call.operation))
}

/// The search state for the generated test cases (scenarios) that have one particular number of steps.
#[derive(Debug, Default)]
struct ScenarioSizeState {
    spent: Cost,
    quiet_probes: u32,
    /// Test cases of this size yield no new call pairs. They are tried again when all smaller sizes, which they extend, are finished.
    is_idle: bool,
    /// The candidate test cases that were run serially but not yet searched, each with the pairs of calls that it would run concurrently.
    waiting: Vec<(Scenario, Vec<pairs::CoverageEntry>)>,
}

/// Chooses which scenarios of a generated test are probed with serial runs, and which of them get a search of their schedules.
#[derive(Debug)]
pub struct ScenarioPlanner<'a> {
    test: &'a Description,
    candidates: CandidateScenarios<'a>,
    allowance: Cost,
    spent: Cost,
    /// The search state for each entry of [`BUDGET_SHARE_BY_SIZE`].
    sizes: [ScenarioSizeState; BUDGET_SHARE_BY_SIZE.len()],
    /// The index of the test case size that is being searched. The next field, `finished`, counts the sizes that are done.
    turn: usize,
    finished: usize,
    /// The number of test cases (scenarios) that still get a schedule search before the next batch of candidates is run serially.
    due: usize,
    covered: HashSet<u64>,
    searches: usize,
    probed: usize,
    has_surveyed: bool,
    deepening: LongerSearchQueue,
    /// The budget granted to longer searches so far. The next field, `spent_again`, is what they have cost.
    granted_again: Cost,
    spent_again: Cost,
    /// The number of runs for each test case of the last work item, if that item repeated earlier searches with more runs.
    runs_again: Option<u64>,
}

impl<'a> ScenarioPlanner<'a> {
    /// Creates the planner for a generated test, with the full budget of this effort level and no work handed out yet.
    pub fn new(test: &'a Description, effort: Effort, seed: u64) -> ScenarioPlanner<'a> {
        ScenarioPlanner {
            test,
            candidates: CandidateScenarios::new(test, seed),
            allowance: budget_for_effort(effort),
            spent: 0,
            sizes: Default::default(),
            turn: 0,
            finished: 0,
            due: 0,
            covered: HashSet::new(),
            searches: 0,
            probed: 0,
            has_surveyed: false,
            deepening: LongerSearchQueue::default(),
            granted_again: 0,
            spent_again: 0,
            runs_again: None,
        }
    }

    /// The next work item; `None` when the budget is spent or no test case size has new call pairs. The results of the last item must have
    /// been applied. `failing` are the shrunk test cases (scenarios) of the findings so far.
    pub fn next_item(&mut self, failing: &[&Scenario]) -> Option<ScenarioWork> {
        if !std::mem::replace(&mut self.has_surveyed, true) {
            return Some(ScenarioWork::Probe(self.candidates.effect_test_scenarios()));
        }
        let least = RETRY_BATCH_SIZE as u64 * deepening::RETRY_RUNS[0] * deepening::MIN_RUN_COST;
        if self.granted_again >= self.spent_again + least
            && let Some(item) = self.next_longer_search()
        {
            return Some(item);
        }
        self.runs_again = None;
        while self.spent < self.allowance && self.finished < BUDGET_SHARE_BY_SIZE.len() {
            let batch = self.take_best(self.due.min(crate::BATCH_SIZE as usize).min(self.searches + 1), failing);
            if !batch.is_empty() {
                (self.due, self.searches) = (self.due - batch.len(), self.searches + batch.len());
                self.sizes[self.turn].quiet_probes = 0;
                return Some(ScenarioWork::Search(batch));
            }
            let fresh = self.switch_to_next_size();
            if !fresh.is_empty() {
                return Some(ScenarioWork::Probe(fresh));
            }
        }
        self.next_longer_search()
    }

    fn next_longer_search(&mut self) -> Option<ScenarioWork> {
        let (batch, runs) = self
            .deepening
            .take_batch(RETRY_BATCH_SIZE)
            .filter(|_| self.spent < self.allowance)?;
        self.runs_again = Some(runs);
        Some(ScenarioWork::SearchAgain(batch, runs))
    }

    /// Switches to the test case size that is furthest behind its share of the budget. Returns new candidate test cases of that size.
    fn switch_to_next_size(&mut self) -> Vec<Scenario> {
        let delay = self.allowance / SIZE_START_DELAY_DIVISOR;
        let progress = |at: &usize| (self.sizes[*at].spent + delay * *at as u64) / BUDGET_SHARE_BY_SIZE[*at].1;
        let awake = (self.finished..BUDGET_SHARE_BY_SIZE.len()).filter(|at| !self.sizes[*at].is_idle);
        self.turn = awake.min_by_key(progress).unwrap_or(self.finished);
        let size = &mut self.sizes[self.turn];
        if size.quiet_probes < MAX_FRUITLESS_BATCHES {
            (self.due, size.quiet_probes) = (PROBE_BATCH_SIZE / PROBES_PER_SEARCH, size.quiet_probes + 1);
            return self
                .candidates
                .generate_unseen(BUDGET_SHARE_BY_SIZE[self.turn].0, PROBE_BATCH_SIZE);
        }
        (self.due, size.is_idle) = (0, true);
        if self.turn == self.finished {
            self.finished += 1;
            match self.sizes.get_mut(self.finished) {
                Some(next) => (next.is_idle, next.quiet_probes) = (false, 0),
                None => self.allowance = self.allowance.min(self.spent + self.allowance / RETRY_BUDGET_DIVISOR),
            }
        }
        Vec::new()
    }

    fn charge_cost(&mut self, cost: Cost) {
        self.spent += cost;
        match self.runs_again {
            Some(_) => self.spent_again += cost,
            None => self.sizes[self.turn].spent += cost,
        }
    }

    /// Takes up to `count` probed candidates that add the most new call pairs, and gives each a suffix that observes the final state.
    fn take_best(&mut self, count: usize, failing: &[&Scenario]) -> Vec<Scenario> {
        let (mut chosen, waiting) = (Vec::new(), &mut self.sizes[self.turn].waiting);
        while chosen.len() < count {
            waiting.retain_mut(|(_, pairs)| {
                pairs.retain(|pair| !self.covered.contains(&pair.key));
                !pairs.is_empty()
            });
            // The pairs of a scenario grow with the square of its calls, and its executions faster still.
            let gain = |at: &usize| {
                let (scenario, pairs) = &waiting[*at];
                let calls = scenario.threads().iter().flatten().count() as u64;
                let gain = 1024 * pairs.iter().map(|pair| u64::from(pair.weight)).sum::<u64>() / calls.pow(2);
                let gain = gain / (1 + scenario.parts[0].len() as u64 / PREFIX_CALLS_PER_RUN);
                match failing.iter().any(|part| has_all_calls_of(scenario, part)) {
                    true => gain / KNOWN_FAILURE_PENALTY,
                    false => gain,
                }
            };
            let Some(best) = (0..waiting.len()).rev().max_by_key(gain) else {
                break;
            };
            let (scenario, pairs) = waiting.remove(best);
            self.covered.extend(pairs.iter().map(|pair| pair.key));
            chosen.push(self.candidates.with_observing_suffix(scenario));
        }
        chosen
    }

    /// Records the results and the cost of running candidate test cases serially. Candidates whose serial runs failed are not passed in.
    pub fn record_probes(&mut self, probes: Vec<SerialProbe>, cost: Cost) {
        // The survey has no size, and no searches are due after it.
        match self.due {
            0 => self.spent += cost,
            _ => self.charge_cost(cost),
        }
        probes.iter().for_each(|probe| self.candidates.record_probe(probe));
        for probe in probes.into_iter().filter(|probe| probe.scenario.threads().len() > 1) {
            let pairs = pairs::coverage_entries(&probe, self.test, &self.candidates.behaviours);
            self.sizes[self.turn].waiting.push((probe.scenario, pairs));
            self.probed += 1;
        }
    }

    /// Records the schedule search of one test case. `has_news` says whether it showed a new cross-thread read or a new call result.
    pub fn record_search(&mut self, scenario: &Scenario, searched: &ScenarioOutcome, has_news: bool) {
        self.charge_cost(searched.cost);
        self.deepening
            .record_search(scenario, searched, self.runs_again.unwrap_or(0));
        if self.runs_again.is_none() {
            self.granted_again += searched.cost * RETRY_BUDGET_PERCENT[usize::from(has_news)] / 100;
        }
        if has_news {
            self.candidates.add_parent_to_grow(scenario);
        }
    }

    /// The number of candidate test cases that were run serially but not chosen for a search of their schedules.
    pub fn unsearched_count(&self) -> usize {
        self.probed - self.searches
    }
}
