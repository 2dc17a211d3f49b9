//! Which scenarios of a generated test are searched (after Choudhary, Lu and Pradel, ICSE 2017).
//!
//! Sizes are taken in ascending order, each with a share of the effort. Random candidates first get a *probe*: two serial runs, which cost
//! a small part of a search and show the path that each call takes. Only candidates that would run new pairs of paths concurrently
//! are searched. A scenario whose search shows new edges is grown into candidates of the next size. Operations that only observe the
//! structure are chosen less often, and never run only beside each other.

mod behaviour;
mod candidates;
mod pairs;
mod search;

pub use pairs::{Paths, Probe};
pub use search::{Known, ScenarioRun, ScenarioSearch, Searched};

use crate::effort::Effort;
use candidates::Candidates;
use deadheat_api::protocol::description::Description;
use deadheat_api::protocol::scenario::Scenario;
use deadheat_model::cost::Cost;
use std::collections::{HashSet, VecDeque};

/// The sizes, in steps before the suffix, each with its share of the effort.
const SIZES: [(usize, u64); 6] = [(2, 15), (3, 45), (4, 25), (5, 7), (6, 5), (8, 3)];
/// The candidates of one probe.
const PROBE_BATCH: usize = 64;
/// The best 1/N of those are searched before the next probe, if they have new pairs.
const SEARCHED_DIVISOR: usize = 8;
/// A size is finished after this many probes in a row without a new pair.
const QUIET_PROBES: u32 = 2;
/// If the sizes leave effort, longer searches get at most 1/N of the whole.
const AGAIN_DIVISOR: Cost = 8;

/// A piece of work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScenarioItem {
    /// The first and the last serial run of each of these.
    Probe(Vec<Scenario>),
    /// A search of each of these.
    Search(Vec<Scenario>),
    /// A longer search of each of these, whose first was not exhaustive.
    SearchAgain(Vec<Scenario>),
}

/// What the scenarios of a test may cost together.
fn allowance(effort: Effort) -> Cost {
    match effort {
        Effort::Quick => 400_000,
        Effort::Normal => 20_000_000,
        Effort::Thorough | Effort::Exhaustive => 200_000_000,
    }
}

/// See the module.
#[derive(Debug)]
pub struct ScenarioPlanner<'a> {
    test: &'a Description,
    candidates: Candidates<'a>,
    allowance: Cost,
    spent: Cost,
    /// The index in [`SIZES`], and the cost at which that size ends.
    size: (usize, Cost),
    quiet_probes: u32,
    /// The probed candidates of this size that were not searched, with their pairs.
    waiting: Vec<(Scenario, Vec<pairs::Pair>)>,
    /// The searches that are due before the next probe.
    due: usize,
    covered: HashSet<u64>,
    searches: usize,
    probed: usize,
    has_surveyed: bool,
    /// The scenarios whose searches were not exhaustive, in order.
    unfinished: VecDeque<Scenario>,
}

impl<'a> ScenarioPlanner<'a> {
    /// A planner that has handed out nothing.
    pub fn new(test: &'a Description, effort: Effort, seed: u64) -> ScenarioPlanner<'a> {
        let mut planner = ScenarioPlanner {
            test,
            candidates: Candidates::new(test, seed),
            allowance: allowance(effort),
            spent: 0,
            size: (0, 0),
            quiet_probes: 0,
            waiting: Vec::new(),
            due: 0,
            covered: HashSet::new(),
            searches: 0,
            probed: 0,
            has_surveyed: false,
            unfinished: VecDeque::new(),
        };
        planner.begin_size(0);
        planner
    }

    /// What smaller sizes have left is shared among this one and the larger ones.
    fn begin_size(&mut self, index: usize) {
        let shares: u64 = SIZES.iter().skip(index).map(|(_, share)| share).sum();
        let left = self.allowance.saturating_sub(self.spent);
        let own = SIZES
            .get(index)
            .map_or(left.min(self.allowance / AGAIN_DIVISOR), |(_, share)| {
                left * share / shares
            });
        (self.size, self.quiet_probes, self.due) = ((index, self.spent + own), 0, 0);
        self.waiting.clear();
    }

    /// The next item; none when the effort is spent or no size has new pairs. The results of the last one must have been applied.
    pub fn next_item(&mut self) -> Option<ScenarioItem> {
        if !std::mem::replace(&mut self.has_surveyed, true) {
            return Some(ScenarioItem::Probe(self.candidates.survey()));
        }
        loop {
            let Some(&(steps, _)) = SIZES.get(self.size.0) else {
                let count = if self.spent < self.size.1 {
                    self.unfinished.len().min(2)
                } else {
                    0
                };
                return (count > 0).then(|| ScenarioItem::SearchAgain(self.unfinished.drain(..count).collect()));
            };
            if self.spent < self.size.1 {
                let batch = self.best(self.due.min(crate::BATCH as usize).min(self.searches + 1));
                if !batch.is_empty() {
                    (self.due, self.searches, self.quiet_probes) =
                        (self.due - batch.len(), self.searches + batch.len(), 0);
                    return Some(ScenarioItem::Search(batch));
                }
                if self.quiet_probes < QUIET_PROBES {
                    (self.due, self.quiet_probes) = (PROBE_BATCH / SEARCHED_DIVISOR, self.quiet_probes + 1);
                    match self.candidates.new_ones(steps, PROBE_BATCH) {
                        fresh if fresh.is_empty() => continue,
                        fresh => return Some(ScenarioItem::Probe(fresh)),
                    }
                }
            }
            self.begin_size(self.size.0 + 1);
        }
    }

    /// The waiting candidates that add most, each with a suffix.
    fn best(&mut self, count: usize) -> Vec<Scenario> {
        let mut chosen = Vec::new();
        while chosen.len() < count {
            self.waiting.retain_mut(|(_, pairs)| {
                pairs.retain(|pair| !self.covered.contains(&pair.key));
                !pairs.is_empty()
            });
            // The pairs of a scenario grow with the square of its calls, and its executions faster still.
            let gain = |at: &usize| {
                let (scenario, pairs) = &self.waiting[*at];
                let calls = scenario.threads().iter().flatten().count() as u64;
                1024 * pairs.iter().map(|pair| u64::from(pair.weight)).sum::<u64>() / calls.pow(2)
            };
            let Some(best) = (0..self.waiting.len()).rev().max_by_key(gain) else {
                break;
            };
            let (scenario, pairs) = self.waiting.remove(best);
            self.covered.extend(pairs.iter().map(|pair| pair.key));
            chosen.push(self.candidates.with_suffix(scenario));
        }
        chosen
    }

    /// Takes in the probes of the candidates whose serial runs did not fail.
    pub fn probed(&mut self, probes: Vec<Probe>, cost: Cost) {
        self.spent += cost;
        probes.iter().for_each(|probe| self.candidates.observe(probe));
        for probe in probes.into_iter().filter(|probe| probe.scenario.threads().len() > 1) {
            let pairs = pairs::of(&probe, self.test, &self.candidates.behaviours);
            self.waiting.push((probe.scenario, pairs));
            self.probed += 1;
        }
    }

    /// Takes in a search, and whether it showed an edge or a path that no earlier one did.
    pub fn searched(&mut self, scenario: &Scenario, searched: &Searched, has_news: bool) {
        self.spent += searched.cost;
        if !searched.is_exhaustive && self.size.0 < SIZES.len() {
            self.unfinished.push_back(scenario.clone());
        }
        if has_news {
            self.candidates.add_parent(scenario);
        }
    }

    /// The candidates that were probed and not searched.
    pub fn passed_over(&self) -> usize {
        self.probed - self.searches
    }
}
