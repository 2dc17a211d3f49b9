//! The default budget (price) of a test suite, and its division among the tests.
//!
//! Beside its detection pass, a suite may cost as much again, [`PER_TEST`] for each threaded test, and a fixed amount. The first two parts
//! are each test's own. The third is a common pool, to which tests also return what they do not spend.
//!
//! Tests are searched in *waves*, and a test's share depends only on earlier waves. So it is the same however many tests run at once. The
//! share decides where a test's search ends, and nothing else.

use crate::item::{Observation, RunEnd, Scope};
use deadheat_model::cost::{Cost, Counts};

/// The cost units that count as one second of budget. A fast machine does about twice as much in a second. A slow one may need several
/// seconds, above all in unoptimised code, most of whose instructions are not counted.
pub const SECOND: Cost = 500_000;
/// The amount that each multi-threaded test adds to the suite's default budget.
pub const PER_TEST: Cost = SECOND * 3 / 20;
/// The part of a suite's default budget that all its tests share.
pub const SUITE_POOL: Cost = 5 * SECOND;
/// The counterpart of [`SUITE_POOL`] for a single test that a test harness has launched.
pub const LAUNCH_POOL: Cost = SECOND;
/// The minimum size of a wave (tests whose budgets are granted together). Waves of suspicious tests may be smaller.
const MIN_WAVE: usize = 4;

/// The search budget of one hunt: its limit, and the cost spent so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct Purse {
    share: Option<Cost>,
    spent: Cost,
    is_closed: bool,
}

impl Purse {
    /// Creates a budget of `share` cost units, or an unlimited one for `None`.
    pub fn new(share: Option<Cost>) -> Purse {
        Purse {
            share,
            ..Purse::default()
        }
    }

    /// The remaining budget, at which the next run must be aborted. `None` if there is no limit.
    pub fn left(&self) -> Option<Cost> {
        self.share.map(|share| share - self.spent)
    }

    /// Whether work of about this cost may begin. A refusal is final, so that a search with a budget is a prefix of one without.
    pub fn affords(&mut self, expected: Cost) -> bool {
        self.is_closed |= self.left().is_some_and(|left| left < expected.max(1));
        !self.is_closed
    }

    /// Charges a cost, up to the remaining budget. Runs are aborted there, so any excess belongs to the proof of what the run showed.
    pub fn pay(&mut self, cost: Cost) {
        self.spent += cost.min(self.left().unwrap_or(Cost::MAX - self.spent));
    }

    /// Charges the cost of an item. If its run was aborted at the cost limit, the budget counts as used up.
    pub fn pay_for(&mut self, result: &Observation) {
        self.pay(result.cost);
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
    pub fn spent(&self) -> Cost {
        self.spent
    }
}

/// What the first run of a test has shown.
#[derive(Clone, Copy, Debug, Default)]
pub struct FirstRun {
    /// The run's event counters, from which its cost is computed.
    pub counts: Counts,
    /// The number of steps that the run passed on a fast path, because they repeat earlier ones.
    pub skipped: u64,
    /// The number of edges (conflicting operations of different threads) that the run showed.
    pub edges: u32,
    /// The run failed, or flagged a conflict.
    pub is_suspicious: bool,
    /// The test's code or files have changed since it was last searched.
    pub has_changed: bool,
}

impl FirstRun {
    /// The cost of the first run, with its whole start-up and a discount for skipped steps.
    pub fn cost(&self) -> Cost {
        self.counts
            .with_whole_start_up()
            .discounting(self.skipped)
            .detection_cost()
    }

    /// The part of the suite's budget that is reserved for this test.
    pub fn own_share(&self) -> Cost {
        self.cost().saturating_add(PER_TEST)
    }

    /// An estimate of what it costs to test every edge.
    fn need(&self) -> Cost {
        let runs = self.edges + crate::schedules::FIXED;
        // A long test is searched in its beginning.
        let parts = match self.counts.threaded_steps() {
            steps @ Scope::LONG_STEPS.. => steps / Scope::BEGINNING_STEPS,
            _ => 1,
        };
        let start = Counts::default().detection_cost();
        (start + (self.counts.detection_cost() - start) / parts).saturating_mul(runs.into())
    }
}

/// Groups test indices into waves. Suspicious tests are first, so a bug is explained once; then those that will leave most budget.
pub fn waves(tests: &[FirstRun]) -> Vec<Vec<usize>> {
    let mut order: Vec<usize> = (0..tests.len()).collect();
    let key = |test: &FirstRun| {
        let need = u128::from(test.need()) * u128::from(PER_TEST) / u128::from(test.own_share());
        (!test.is_suspicious, !test.has_changed, need)
    };
    order.sort_by_key(|test| key(&tests[*test]));
    let mut waves: Vec<Vec<usize>> = Vec::new();
    let suspicious = tests.iter().filter(|test| test.is_suspicious).count();
    for (position, &test) in order.iter().enumerate() {
        // Waves grow, so that few of them end with idle workers.
        let size = match position.checked_sub(suspicious) {
            None => position / 2,
            Some(position) => MIN_WAVE.max(position / 3),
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
pub struct Pool {
    left: Cost,
    /// The sum of the estimated search costs of the tests that have not been granted a budget yet.
    needs: u128,
}

impl Pool {
    /// A pool of this size for these tests.
    pub fn new<'a>(size: Cost, tests: impl IntoIterator<Item = &'a FirstRun>) -> Pool {
        let needs = tests.into_iter().map(|test| u128::from(test.need())).sum();
        Pool { left: size, needs }
    }

    /// Grants a test its budget: the part reserved for it, plus a part of the pool in proportion to its estimated search cost.
    pub fn grant(&mut self, test: &FirstRun) -> Cost {
        let need = u128::from(test.need());
        let part = (u128::from(self.left) * need / self.needs.max(need)) as Cost;
        (self.left, self.needs) = (self.left - part, self.needs.saturating_sub(need));
        test.own_share().saturating_add(part)
    }

    /// Returns a test's unspent budget to the pool.
    pub fn take_back(&mut self, unspent: Cost) {
        self.left = self.left.saturating_add(unspent);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eight_skipped_steps_buy_as_much_as_one_other() {
        let share = |steps, skipped| {
            let mut test = FirstRun::default();
            (test.counts.steps, test.skipped) = (steps, skipped);
            test.own_share()
        };
        assert_eq!(share(8_000_000, 8_000_000), share(1_000_000, 0));
        assert_eq!(share(0, 3_000_000), share(0, 0));
    }

    #[test]
    fn suspicious_tests_come_first_then_changed_ones_and_then_those_that_leave_most() {
        let test = FirstRun {
            edges: 50,
            ..FirstRun::default()
        };
        let mut tests = vec![test; 1000];
        (tests[700].has_changed, tests[900].is_suspicious) = (true, true);
        (tests[5].edges, tests[8].counts.steps) = (2, 1 << 30);
        let waves = waves(&tests);
        assert_eq!(waves[..2], [vec![900], vec![700, 8, 5, 0]]);
        assert!(waves.len() < 20 && waves.concat().len() == 1000);
        // A failure that only a search finds is explained once too.
        tests[100..].iter_mut().for_each(|test| test.is_suspicious = true);
        let waves = super::waves(&tests);
        assert_eq!(waves.iter().find(|wave| wave[0] < 100).unwrap().len(), MIN_WAVE);
    }
}
