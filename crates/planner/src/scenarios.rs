//! Which scenarios of a generated test are searched (after Choudhary, Lu and Pradel, ICSE 2017).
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

pub use pairs::{Paths, Probe, is_overtaken};
pub use search::{Known, Patience, ScenarioRun, ScenarioSearch, Searched};

use crate::effort::Effort;
use candidates::Candidates;
use deadheat_api::protocol::description::Description;
use deadheat_api::protocol::scenario::Scenario;
use deadheat_model::cost::Cost;
use deepening::Deepening;
use std::collections::HashSet;

/// The scenario sizes, counted in steps without the final observing calls (the suffix), each with its share of the budget.
const SIZES: [(usize, u64); 6] = [(2, 10), (3, 45), (4, 30), (5, 7), (6, 5), (8, 3)];
/// Each scenario size starts later than the one before it, as if it had already spent a further 1/N of the budget.
const DELAY_DIVISOR: Cost = 200;
/// The number of candidate scenarios that are probed (run serially) in one batch.
const PROBE_BATCH: usize = 64;
/// The best 1/N of a batch of probed scenarios are searched before the next batch, if they run new pairs of calls concurrently.
const SEARCHED_DIVISOR: usize = 8;
/// A scenario size becomes idle after this many probe batches in a row without a new pair of concurrent calls.
const QUIET_PROBES: u32 = 2;
/// Divides the score of a candidate that contains the scenario of a finding, since it would probably fail in the same way.
const FAILING_DIVISOR: u64 = 4;
/// This many calls in a scenario's sequential prefix cost about as much as the rest of a run.
const PREFIX_CALLS: u64 = 24;
/// The percentage of a first search's cost that is granted to longer searches: if it found nothing new, and if it found something.
const AGAIN_PERCENT: [Cost; 2] = [150, 25];
/// The number of scenarios that get a longer search in one batch.
const AGAIN_BATCH: usize = 4;
/// If all scenario sizes finish with budget left, longer searches get at most a further 1/N of the whole budget.
const AGAIN_DIVISOR: Cost = 8;

/// A piece of work that the scenario planner hands out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScenarioItem {
    /// Run each of these scenarios serially a few times.
    Probe(Vec<Scenario>),
    /// Search the schedules of each of these scenarios.
    Search(Vec<Scenario>),
    /// Search each of these scenarios again, with this many runs. Their earlier searches were not exhaustive.
    SearchAgain(Vec<Scenario>, u64),
}

/// The total budget for the scenarios of one test.
fn allowance(effort: Effort) -> Cost {
    match effort {
        Effort::Quick => 400_000,
        Effort::Normal => 20_000_000,
        Effort::Thorough | Effort::Exhaustive => 200_000_000,
    }
}

/// Whether a scenario makes all the concurrent calls of another.
pub fn has_calls_of(scenario: &Scenario, other: &Scenario) -> bool {
    let count = |of: &Scenario, operation| {
        let calls = of.threads().iter().flatten();
        calls.filter(|call| call.operation == operation).count()
    };
    let mut calls = other.threads().iter().flatten();
    calls.all(|call| count(scenario, call.operation) >= count(other, call.operation))
}

/// The state of the search among the scenarios of one size.
#[derive(Debug, Default)]
struct Size {
    spent: Cost,
    quiet_probes: u32,
    /// This size yields no new call pairs. It gets another turn when all smaller sizes, whose scenarios it extends, are finished.
    is_resting: bool,
    /// The probed candidates that have not been searched, each with the pairs of calls that it would run concurrently.
    waiting: Vec<(Scenario, Vec<pairs::Pair>)>,
}

/// Chooses which scenarios of a generated test are probed with serial runs, and which of them get a search of their schedules.
#[derive(Debug)]
pub struct ScenarioPlanner<'a> {
    test: &'a Description,
    candidates: Candidates<'a>,
    allowance: Cost,
    spent: Cost,
    /// The search state for each entry of [`SIZES`].
    sizes: [Size; SIZES.len()],
    /// The index of the scenario size whose turn it is. The next field, `finished`, counts the sizes that are done.
    turn: usize,
    finished: usize,
    /// The number of scenarios to search before the next batch is probed.
    due: usize,
    covered: HashSet<u64>,
    searches: usize,
    probed: usize,
    has_surveyed: bool,
    deepening: Deepening,
    /// The budget granted to longer searches so far. The next field, `spent_again`, is what they have cost.
    granted_again: Cost,
    spent_again: Cost,
    /// The number of runs for each scenario of the last item, if that item was a longer search.
    runs_again: Option<u64>,
}

impl<'a> ScenarioPlanner<'a> {
    /// A planner that has handed out nothing.
    pub fn new(test: &'a Description, effort: Effort, seed: u64) -> ScenarioPlanner<'a> {
        ScenarioPlanner {
            test,
            candidates: Candidates::new(test, seed),
            allowance: allowance(effort),
            spent: 0,
            sizes: Default::default(),
            turn: 0,
            finished: 0,
            due: 0,
            covered: HashSet::new(),
            searches: 0,
            probed: 0,
            has_surveyed: false,
            deepening: Deepening::default(),
            granted_again: 0,
            spent_again: 0,
            runs_again: None,
        }
    }

    /// The next item; none when the effort is spent or no size has new pairs. The results of the last one must have been applied.
    /// `failing` are the shrunk scenarios of the findings so far.
    pub fn next_item(&mut self, failing: &[&Scenario]) -> Option<ScenarioItem> {
        if !std::mem::replace(&mut self.has_surveyed, true) {
            return Some(ScenarioItem::Probe(self.candidates.survey()));
        }
        let least = AGAIN_BATCH as u64 * deepening::RUNS[0] * deepening::LEAST_COST;
        if self.granted_again >= self.spent_again + least
            && let Some(item) = self.search_again()
        {
            return Some(item);
        }
        self.runs_again = None;
        while self.spent < self.allowance && self.finished < SIZES.len() {
            let batch = self.best(self.due.min(crate::BATCH as usize).min(self.searches + 1), failing);
            if !batch.is_empty() {
                (self.due, self.searches) = (self.due - batch.len(), self.searches + batch.len());
                self.sizes[self.turn].quiet_probes = 0;
                return Some(ScenarioItem::Search(batch));
            }
            let fresh = self.begin_turn();
            if !fresh.is_empty() {
                return Some(ScenarioItem::Probe(fresh));
            }
        }
        self.search_again()
    }

    fn search_again(&mut self) -> Option<ScenarioItem> {
        let (batch, runs) = self
            .deepening
            .take(AGAIN_BATCH)
            .filter(|_| self.spent < self.allowance)?;
        self.runs_again = Some(runs);
        Some(ScenarioItem::SearchAgain(batch, runs))
    }

    /// Gives the turn to the scenario size that is furthest behind its share of the budget. Returns its new candidate scenarios.
    fn begin_turn(&mut self) -> Vec<Scenario> {
        let delay = self.allowance / DELAY_DIVISOR;
        let progress = |at: &usize| (self.sizes[*at].spent + delay * *at as u64) / SIZES[*at].1;
        let awake = (self.finished..SIZES.len()).filter(|at| !self.sizes[*at].is_resting);
        self.turn = awake.min_by_key(progress).unwrap_or(self.finished);
        let size = &mut self.sizes[self.turn];
        if size.quiet_probes < QUIET_PROBES {
            (self.due, size.quiet_probes) = (PROBE_BATCH / SEARCHED_DIVISOR, size.quiet_probes + 1);
            return self.candidates.new_ones(SIZES[self.turn].0, PROBE_BATCH);
        }
        (self.due, size.is_resting) = (0, true);
        if self.turn == self.finished {
            self.finished += 1;
            match self.sizes.get_mut(self.finished) {
                Some(next) => (next.is_resting, next.quiet_probes) = (false, 0),
                None => self.allowance = self.allowance.min(self.spent + self.allowance / AGAIN_DIVISOR),
            }
        }
        Vec::new()
    }

    fn charge(&mut self, cost: Cost) {
        self.spent += cost;
        match self.runs_again {
            Some(_) => self.spent_again += cost,
            None => self.sizes[self.turn].spent += cost,
        }
    }

    /// Takes up to `count` probed candidates that add the most new call pairs, and gives each a suffix that observes the final state.
    fn best(&mut self, count: usize, failing: &[&Scenario]) -> Vec<Scenario> {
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
                let gain = gain / (1 + scenario.parts[0].len() as u64 / PREFIX_CALLS);
                match failing.iter().any(|part| has_calls_of(scenario, part)) {
                    true => gain / FAILING_DIVISOR,
                    false => gain,
                }
            };
            let Some(best) = (0..waiting.len()).rev().max_by_key(gain) else {
                break;
            };
            let (scenario, pairs) = waiting.remove(best);
            self.covered.extend(pairs.iter().map(|pair| pair.key));
            chosen.push(self.candidates.with_suffix(scenario));
        }
        chosen
    }

    /// Takes in the probes of the candidates whose serial runs did not fail.
    pub fn probed(&mut self, probes: Vec<Probe>, cost: Cost) {
        // The survey has no size, and no searches are due after it.
        match self.due {
            0 => self.spent += cost,
            _ => self.charge(cost),
        }
        probes.iter().for_each(|probe| self.candidates.observe(probe));
        for probe in probes.into_iter().filter(|probe| probe.scenario.threads().len() > 1) {
            let pairs = pairs::of(&probe, self.test, &self.candidates.behaviours);
            self.sizes[self.turn].waiting.push((probe.scenario, pairs));
            self.probed += 1;
        }
    }

    /// Records a scenario's search. `has_news` says whether it showed an edge or a result that no earlier search did.
    pub fn searched(&mut self, scenario: &Scenario, searched: &Searched, has_news: bool) {
        self.charge(searched.cost);
        self.deepening.add(scenario, searched, self.runs_again.unwrap_or(0));
        if self.runs_again.is_none() {
            self.granted_again += searched.cost * AGAIN_PERCENT[usize::from(has_news)] / 100;
        }
        if has_news {
            self.candidates.add_parent(scenario);
        }
    }

    /// The number of candidate scenarios that were probed but not searched.
    pub fn passed_over(&self) -> usize {
        self.probed - self.searches
    }
}
