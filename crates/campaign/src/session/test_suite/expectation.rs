//! Estimates the CPU time of a suite's searches from its first runs.
//!
//! A test's share of the budget is an estimated cost, and the time that a unit of cost takes depends on the machine and on the program.
//! Each test's first run has measured that time. The estimate is only printed, so the results do not depend on it.

use deadheat_planner::Cost;
use deadheat_planner::price::{FirstRun, Pool, SECOND};
use std::time::Duration;

/// The maximum wall-clock seconds that one second of estimated cost is expected to take. The cap is needed because a short first run mostly
/// measures the start of a process, which later runs do not repeat.
const MAX_SLOWDOWN: f64 = 3.0;
/// The time that a test may use beyond its budget share, in multiples of its first run: the runs of the quick effort, and the minimum
/// number of schedules.
const UNPAID_RUNS: u32 = 3;

/// Estimates the total time of these tests' searches, if each spends its whole budget share. Each test comes with its first run's duration.
pub(super) fn of_searches(tests: &[(FirstRun, Duration)], pool: Cost) -> Duration {
    let mut pool = Pool::new(pool, tests.iter().map(|(first, _)| first));
    let seconds = |cost: Cost| cost.max(1) as f64 / SECOND as f64;
    let of_test = |(first, elapsed): &(FirstRun, Duration)| {
        let slowdown = (elapsed.as_secs_f64() / seconds(first.cost())).min(MAX_SLOWDOWN);
        Duration::from_secs_f64(seconds(pool.grant(first)) * slowdown) + *elapsed * UNPAID_RUNS
    };
    tests.iter().map(of_test).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_test_scales_with_the_machine_and_a_short_one_not_with_its_start() {
        let mut long = FirstRun::default();
        long.counts.steps = 25_000_000;
        let expected = |test, millis| of_searches(&[(test, Duration::from_millis(millis))], 5 * SECOND).as_secs();
        assert_eq!([10_000, 20_000].map(|millis| expected(long, millis)), [45, 90]);
        assert_eq!([20, 80].map(|millis| expected(FirstRun::default(), millis)), [15, 15]);
    }
}
