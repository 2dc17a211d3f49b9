//! Estimates the CPU time of a suite's searches from its first runs.
//!
//! A test's share of the budget is an estimated cost, and the time that a unit of cost takes depends on the machine and on the program.
//! Each test's first run has measured that time. The estimate is only printed, so the results do not depend on it.

use deadheat_planner::Cost;
use deadheat_planner::price::{BudgetPool, COST_PER_SEC, FirstRunStats};
use std::time::Duration;

/// The maximum wall-clock seconds that one second of estimated cost is expected to take. The cap is needed because a short first run mostly
/// measures the start of a process, which later runs do not repeat.
const MAX_SLOWDOWN_OVER_COST_ESTIMATE: f64 = 3.0;
/// The time that a test may use beyond its share of the suite's budget, in multiples of its first run's duration. It covers the runs that
/// are always made: those of the quick effort level, and the minimum number of schedules.
const RUNS_BEYOND_BUDGET: u32 = 3;

/// Estimates the total time of these tests' searches, if each spends its whole budget share. Each test comes with its first run's duration.
pub(super) fn estimate_search_time(tests: &[(FirstRunStats, Duration)], pool: Cost) -> Duration {
    let mut pool = BudgetPool::new(pool, tests.iter().map(|(first, _)| first));
    let seconds = |cost: Cost| cost.max(1) as f64 / COST_PER_SEC as f64;
    let of_test = |(first, elapsed): &(FirstRunStats, Duration)| {
        let slowdown = (elapsed.as_secs_f64() / seconds(first.cost())).min(MAX_SLOWDOWN_OVER_COST_ESTIMATE);
        Duration::from_secs_f64(seconds(pool.grant_budget(first)) * slowdown) + *elapsed * RUNS_BEYOND_BUDGET
    };
    tests.iter().map(of_test).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_test_scales_with_the_machine_and_a_short_one_not_with_its_start() {
        let mut long = FirstRunStats::default();
        long.counts.steps = 25_000_000;
        let expected =
            |test, millis| estimate_search_time(&[(test, Duration::from_millis(millis))], 5 * COST_PER_SEC).as_secs();
        assert_eq!([10_000, 20_000].map(|millis| expected(long, millis)), [45, 90]);
        assert_eq!(
            [20, 80].map(|millis| expected(FirstRunStats::default(), millis)),
            [15, 15]
        );
    }
}
