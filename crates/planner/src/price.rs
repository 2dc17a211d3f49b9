//! The default budget (price) of a test suite, and its division among the tests.
//!
//! Beside its detection pass, a suite may cost as much again, [`TEST_BUDGET`] for each threaded test, and a fixed amount. The first two parts
//! are each test's own. The third is a common pool, to which tests also return what they do not spend.
//!
//! Tests are searched in *waves*, and a test's share depends only on earlier waves. So it is the same however many tests run at once. The
//! share decides where a test's search ends, and nothing else.

use crate::item::{ItemResult, RunEnd, Scope};
use deadheat_model::cost::{Cost, RunCostCounters};

/// The cost units that count as one second of budget. A fast machine does about twice as much in a second. A slow one may need several
/// seconds, above all in unoptimised code, most of whose instructions are not counted.
pub const COST_PER_SEC: Cost = 500_000;
/// The amount that each multi-threaded test adds to the suite's default budget.
pub const TEST_BUDGET: Cost = COST_PER_SEC * 3 / 20;
/// The part of a suite's default budget that all its tests share.
pub const SUITE_POOL_BUDGET: Cost = 5 * COST_PER_SEC;
/// The fixed extra budget of a single test that a test harness has launched. A whole suite gets [`SUITE_POOL_BUDGET`] instead.
pub const LAUNCH_POOL_BUDGET: Cost = COST_PER_SEC;
/// The minimum size of a wave (tests whose budgets are granted together). Waves of tests that failed or showed a race may be smaller.
const MIN_TESTS_PER_BATCH: usize = 4;

/// The search budget of one hunt: its limit, and the cost spent so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct CostBudget {
    share: Option<Cost>,
    spent: Cost,
    is_closed: bool,
}

impl CostBudget {
    /// Creates a budget of `share` cost units, or an unlimited one for `None`.
    pub fn new(share: Option<Cost>) -> CostBudget {
        CostBudget {
            share,
            ..CostBudget::default()
        }
    }

    /// The remaining budget, at which the next run must be aborted. `None` if there is no limit.
    pub fn remaining(&self) -> Option<Cost> {
        self.share.map(|share| share - self.spent)
    }

    /// Whether work of about this cost may begin. A refusal is final, so that a search with a budget is a prefix of one without.
    pub fn can_afford(&mut self, expected: Cost) -> bool {
        self.is_closed |= self.remaining().is_some_and(|left| left < expected.max(1));
        !self.is_closed
    }

    /// Charges a cost, up to the remaining budget. Runs are aborted there, so any excess belongs to the proof of what the run showed.
    pub fn charge(&mut self, cost: Cost) {
        self.spent += cost.min(self.remaining().unwrap_or(Cost::MAX - self.spent));
    }

    /// Charges the cost of an item. If its run was aborted at the cost limit, the budget counts as used up.
    pub fn charge_item(&mut self, result: &ItemResult) {
        self.charge(result.cost);
        self.is_closed |= result.run.end == RunEnd::Cut;
    }

    /// Ends the search even though some budget is left.
    pub fn close(&mut self) {
        self.is_closed = true;
    }

    /// Whether the budget is used up or was closed, so that no further search work may begin.
    pub fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// The cost charged so far.
    pub fn spent_cost(&self) -> Cost {
        self.spent
    }
}

/// What the first run of a test has shown, as far as it decides the test's search budget.
#[derive(Clone, Copy, Debug, Default)]
pub struct FirstRunStats {
    /// The run's event counters, from which its cost is computed.
    pub counts: RunCostCounters,
    /// The number of steps that the run passed on a fast path, because they repeat earlier ones.
    pub skipped: u64,
    /// The number of edges (conflicting operations of different threads) that the run showed.
    pub edges: u32,
    /// Whether the test's first run failed, or the race detector reported conflicting accesses in it.
    pub is_suspicious: bool,
    /// The test's code or files have changed since it was last searched.
    pub has_changed: bool,
}

impl FirstRunStats {
    /// The cost of the first run, with its whole start-up and a discount for skipped steps.
    pub fn cost(&self) -> Cost {
        self.counts
            .without_start_up_discount()
            .with_fast_path_discount(self.skipped)
            .cost_with_detector()
    }

    /// The part of the suite's budget that is reserved for this test.
    pub fn reserved_budget(&self) -> Cost {
        self.cost().saturating_add(TEST_BUDGET)
    }

    /// An estimate of the cost of searching this test, with one run for each edge (pair of conflicting operations) of its first run.
    fn estimated_cost(&self) -> Cost {
        let runs = self.edges + crate::schedules::FIXED_SCHEDULES;
        // A long test is searched in its beginning.
        let parts = match self.counts.steps_after_start_up() {
            steps @ Scope::LONG_RUN_STEPS.. => steps / Scope::BEGINNING_STEPS,
            _ => 1,
        };
        let start = RunCostCounters::default().cost_with_detector();
        (start + (self.counts.cost_with_detector() - start) / parts).saturating_mul(runs.into())
    }
}

/// Groups test indices into waves, budgeted in turn. Suspect tests go first, so a bug is explained once; then those leaving most budget.
pub fn batch_tests_by_priority(tests: &[FirstRunStats]) -> Vec<Vec<usize>> {
    let mut order: Vec<usize> = (0..tests.len()).collect();
    let key = |test: &FirstRunStats| {
        let need = u128::from(test.estimated_cost()) * u128::from(TEST_BUDGET) / u128::from(test.reserved_budget());
        (!test.is_suspicious, !test.has_changed, need)
    };
    order.sort_by_key(|test| key(&tests[*test]));
    let mut waves: Vec<Vec<usize>> = Vec::new();
    let suspicious = tests.iter().filter(|test| test.is_suspicious).count();
    for (position, &test) in order.iter().enumerate() {
        // Waves grow, so that few of them end with idle workers.
        let size = match position.checked_sub(suspicious) {
            None => position / 2,
            Some(position) => MIN_TESTS_PER_BATCH.max(position / 3),
        };
        match waves.last_mut() {
            Some(wave) if wave.len() < size && tests[wave[0]].is_suspicious == tests[test].is_suspicious => {
                wave.push(test)
            }
            _ => waves.push(vec![test]),
        }
    }
    waves
}

/// The part of a suite's budget that is not reserved for any one test.
#[derive(Clone, Copy, Debug)]
pub struct BudgetPool {
    left: Cost,
    /// The sum of the estimated search costs of the tests that have not been granted a budget yet.
    needs: u128,
}

impl BudgetPool {
    /// Creates the shared budget, of `size` cost units, from which these tests will get their grants.
    pub fn new<'a>(size: Cost, tests: impl IntoIterator<Item = &'a FirstRunStats>) -> BudgetPool {
        let needs = tests.into_iter().map(|test| u128::from(test.estimated_cost())).sum();
        BudgetPool { left: size, needs }
    }

    /// Grants a test its budget: the part reserved for it, plus a part of the pool in proportion to its estimated search cost.
    pub fn grant_budget(&mut self, test: &FirstRunStats) -> Cost {
        let need = u128::from(test.estimated_cost());
        let part = (u128::from(self.left) * need / self.needs.max(need)) as Cost;
        (self.left, self.needs) = (self.left - part, self.needs.saturating_sub(need));
        test.reserved_budget().saturating_add(part)
    }

    /// Returns a test's unspent budget to the pool.
    pub fn return_unspent(&mut self, unspent: Cost) {
        self.left = self.left.saturating_add(unspent);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eight_skipped_steps_buy_as_much_as_one_other() {
        let share = |steps, skipped| {
            let mut test = FirstRunStats::default();
            (test.counts.steps, test.skipped) = (steps, skipped);
            test.reserved_budget()
        };
        assert_eq!(share(8_000_000, 8_000_000), share(1_000_000, 0));
        assert_eq!(share(0, 3_000_000), share(0, 0));
    }

    #[test]
    fn suspicious_tests_come_first_then_changed_ones_and_then_those_that_leave_most() {
        let test = FirstRunStats {
            edges: 50,
            ..FirstRunStats::default()
        };
        let mut tests = vec![test; 1000];
        (tests[700].has_changed, tests[900].is_suspicious) = (true, true);
        (tests[5].edges, tests[8].counts.steps) = (2, 1 << 30);
        let waves = batch_tests_by_priority(&tests);
        assert_eq!(waves[..2], [vec![900], vec![700, 8, 5, 0]]);
        assert!(waves.len() < 20 && waves.concat().len() == 1000);
        // A failure that only a search finds is explained once too.
        tests[100..].iter_mut().for_each(|test| test.is_suspicious = true);
        let waves = super::batch_tests_by_priority(&tests);
        assert_eq!(
            waves.iter().find(|wave| wave[0] < 100).unwrap().len(),
            MIN_TESTS_PER_BATCH
        );
    }
}
