//! Chooses the scenarios (generated test cases) whose schedules are searched again with more runs.
//!
//! Most first searches end long before they are exhaustive, and many scenarios run the same code. So each edge (a read of another thread's
//! write) sums the cost of the searches that have shown it, and the scenarios whose edges have the lowest totals come next.

use super::search::ScenarioOutcome;
use deadheat_api::protocol::scenario::Scenario;
use deadheat_model::cost::Cost;
use std::collections::{BTreeSet, HashMap};

/// The number of runs in a scenario's second, third and fourth search.
pub(super) const RETRY_RUNS: [u64; 3] = [128, 512, 2048];
/// The approximate cost of the shortest run of a scenario.
pub(super) const MIN_RUN_COST: Cost = 800;

#[derive(Debug)]
struct UnfinishedScenario {
    scenario: Scenario,
    edges: BTreeSet<u64>,
    /// The number of runs in this scenario's next search.
    runs: u64,
}

#[derive(Debug, Default)]
pub(super) struct LongerSearchQueue {
    unfinished: Vec<UnfinishedScenario>,
    spent_on: HashMap<u64, Cost>,
}

impl LongerSearchQueue {
    /// Records a scenario's search. `runs` is the number of runs that [`LongerSearchQueue::take_batch`] gave it, or 0 for a first search.
    pub fn record_search(&mut self, scenario: &Scenario, searched: &ScenarioOutcome, runs: u64) {
        for edge in &searched.edges {
            *self.spent_on.entry(*edge).or_default() += searched.cost.max(1);
        }
        // A search is repeated after it has led to a finding.
        self.unfinished.pop_if(|last| last.scenario == *scenario);
        let next = RETRY_RUNS
            .into_iter()
            .find(|next| *next > runs && !searched.is_exhaustive);
        self.unfinished.extend(next.map(|runs| UnfinishedScenario {
            scenario: scenario.clone(),
            edges: searched.edges.clone(),
            runs,
        }));
    }

    /// Takes at most `count` scenarios for a longer search, and returns them with the number of runs that each gets.
    pub fn take_batch(&mut self, count: usize) -> Option<(Vec<Scenario>, u64)> {
        let (mut scenarios, mut runs) = (Vec::new(), None);
        while scenarios.len() < count {
            let fits = |at: &usize| runs.is_none_or(|runs| runs == self.unfinished[*at].runs);
            let fitting = (0..self.unfinished.len()).rev().filter(fits);
            let Some(best) = fitting.max_by_key(|at| self.priority(&self.unfinished[*at])) else {
                break;
            };
            let best = self.unfinished.remove(best);
            // The runs will cost at least this, and the next of the batch should have other edges.
            for edge in &best.edges {
                *self.spent_on.entry(*edge).or_default() += best.runs * MIN_RUN_COST;
            }
            scenarios.push(best.scenario);
            runs = Some(best.runs);
        }
        Some((scenarios, runs?))
    }

    /// A test case's priority for a longer search. Rare cross-thread reads raise it. Calls lower it, since they multiply executions.
    fn priority(&self, own: &UnfinishedScenario) -> u64 {
        let calls = own.scenario.threads().iter().flatten().count() as u64;
        let rarity: u64 = own.edges.iter().map(|edge| (1 << 48) / self.spent_on[edge]).sum();
        rarity / (own.edges.len().max(1) as u64 * calls.pow(2) * own.runs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use deadheat_api::protocol::scenario::Call;

    fn scenario(operation: usize) -> Scenario {
        let mut scenario = Scenario::empty(2);
        scenario.parts[1].push(Call {
            operation,
            arguments: Vec::new(),
            is_omitted: false,
        });
        scenario
    }

    fn searched(edges: [u64; 2], is_exhaustive: bool) -> ScenarioOutcome {
        let mut searched = ScenarioOutcome::default();
        (searched.cost, searched.edges, searched.is_exhaustive) = (10_000, edges.into(), is_exhaustive);
        searched
    }

    #[test]
    fn rare_edges_come_first_and_a_batch_has_different_ones() {
        let mut deepening = LongerSearchQueue::default();
        for (operation, edges) in [[1, 2], [1, 2], [1, 2], [3, 4], [3, 4]].into_iter().enumerate() {
            deepening.record_search(&scenario(operation), &searched(edges, false), 0);
        }
        deepening.record_search(&scenario(5), &searched([5, 6], true), 0);
        assert_eq!(
            deepening.take_batch(2),
            Some((vec![scenario(3), scenario(0)], RETRY_RUNS[0]))
        );
    }

    #[test]
    fn the_searches_of_a_scenario_grow_and_then_end() {
        let (mut deepening, mut all) = (LongerSearchQueue::default(), vec![0]);
        loop {
            deepening.record_search(&scenario(0), &searched([1, 2], false), all[all.len() - 1]);
            let Some((_, runs)) = deepening.take_batch(4) else {
                break;
            };
            all.push(runs);
        }
        assert_eq!(all[1..], RETRY_RUNS);
    }
}
