//! How the runs of a hunt are made, judged and limited in time.
//!
//! The clock only stops runs. It decides nothing about what is run.

use crate::budget::{
    MAX_BUDGET_SHARE_DIVISOR, SPECULATIVE_WORK_BUDGET_DIVISOR, TIME_LIMIT_MARGIN, time_reserved_for_confirmation,
};
use crate::options::{HuntError, Options};
use crate::session::collector::FindingCollector;
use deadheat_confirm::candidate::Rules;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::limits::{RUNAWAY_LENGTH_FACTOR, SLOWDOWN};
use deadheat_confirm::log::Log;
use deadheat_confirm::{Baseline, Executor, Run, Stage};
use deadheat_planner::{Cost, price};
use std::time::{Duration, Instant};

/// The time limit of a program's first run, unless the user gives one.
pub(super) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
/// The default time limit of a test's first run. Unlike other programs a test is meant to end, but detection can make it take minutes.
pub(in crate::session) const TEST_TIMEOUT: Duration = Duration::from_secs(300);

/// The default time limit of a test's first runs. It is short in the benchmark corpus, which has endless mutants and no long tests.
pub(in crate::session) fn test_timeout() -> Duration {
    match crate::options::ends_at_first_proof() {
        true => Duration::from_secs(15),
        false => TEST_TIMEOUT,
    }
}

/// The lowest time limit of the runs after the first. A program that its test command had to kill gets only this much.
pub(in crate::session) const MIN_LIMIT: Duration = Duration::from_secs(10);
/// The wall-clock seconds allowed for one second of estimated cost. A slow and busy machine usually needs one to three.
const MAX_MACHINE_SLOWDOWN: u64 = 6;

/// The source of what a hunt knows about the program's behaviour under the default schedule (its baseline).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BaselineSource {
    /// No run has been made yet.
    Nothing,
    /// The behaviour under the default schedule is assumed from the first detection run.
    FirstRun,
    BaselineRuns,
}

/// When the runs of a hunt must stop.
#[derive(Debug, Default)]
pub(super) struct Deadlines {
    /// When the hunt's own budget began. In a suite, that is after the first run and its proofs.
    pub begun: Option<Instant>,
    /// The end of a suite's total budget.
    pub total: Option<Instant>,
    /// The deadline of the current work.
    pub current: Option<Instant>,
    pub is_in_suite: bool,
}

/// Makes the runs of one hunt, and holds their time limits and the default-schedule behaviour against which they are judged.
pub(super) struct HuntRunner<'a> {
    options: &'a Options,
    collector: &'a FindingCollector,
    pub stage: Stage,
    /// The failures and API misuses seen in runs that have not yet been added to the hunt's list of possible findings.
    pub log: Log,
    pub baseline: Baseline,
    pub basis: BaselineSource,
    pub rules: Rules,
    /// Set if no default-schedule run ended, so only beginnings of runs are examined. If they show nothing, this error is the result.
    pub endless: Option<HuntError>,
    pub deadlines: Deadlines,
    /// The duration of the longest of the hunt's first runs that ended.
    pub longest_run: Duration,
    /// The part of the test suite's default budget that this hunt may spend, in estimated run cost. None if it has no such limit.
    pub share: Option<Cost>,
}

/// A guard that keeps the time limit of runs lowered, and restores it when dropped.
pub(super) struct TimeLimitGuard<'a> {
    stage: &'a Stage,
    previous_limit: Duration,
}

impl Drop for TimeLimitGuard<'_> {
    fn drop(&mut self) {
        self.stage.set_limit(self.previous_limit);
    }
}

impl<'a> HuntRunner<'a> {
    /// Creates a runner that has made no run yet.
    pub fn new(
        (options, collector): (&'a Options, &'a FindingCollector),
        stage: Stage,
        deadlines: Deadlines,
        share: Option<Cost>,
    ) -> HuntRunner<'a> {
        let mut rules = Rules::new(options.seed);
        rules.switch = options.switch;
        rules.tries = options.tries.unwrap_or(rules.tries);
        if let Some(runs) = options.runs {
            (rules.tries, rules.early) = (runs.max(1), false);
        }
        HuntRunner {
            options,
            collector,
            baseline: Baseline::assumed(stage.executor(), &Run::default()),
            stage,
            log: Log::default(),
            basis: BaselineSource::Nothing,
            rules,
            endless: None,
            deadlines,
            longest_run: Duration::ZERO,
            share,
        }
    }

    pub fn executor(&self) -> Executor<'_> {
        self.stage.executor().logging(&self.log)
    }

    pub fn judge(&self) -> Judge<'_> {
        Judge {
            executor: self.executor(),
            baseline: &self.baseline,
            rules: &self.rules,
        }
    }

    /// Whether the baseline runs, which use the default schedule, have been made.
    pub fn has_baseline(&self) -> bool {
        self.basis == BaselineSource::BaselineRuns
    }

    /// The hunt's own time budget. None if it has none, or if the user has fixed the number of runs.
    pub fn time_budget(&self) -> Option<Duration> {
        self.options.budget.filter(|_| self.options.runs.is_none())
    }

    /// Sets the deadline of the next runs. A test's own budget does not stop the urgent ones: its first run, and proofs.
    pub fn set_deadline(&mut self, is_urgent: bool) {
        let budget = self
            .time_budget()
            .filter(|_| !(is_urgent && self.deadlines.is_in_suite));
        let deadlines = &mut self.deadlines;
        let own = budget.and_then(|budget| deadlines.begun.get_or_insert_with(Instant::now).checked_add(budget));
        deadlines.current = own.into_iter().chain(deadlines.total).min();
        self.stage.set_deadline(deadlines.current);
    }

    /// Whether the hunt must start no further run, because it was stopped or has reached the fail-fast limit.
    pub fn must_stop(&self) -> bool {
        self.stop_checker()()
    }

    /// Returns a closure that any thread can call to ask whether the hunt must start no further run.
    pub fn stop_checker(&self) -> impl Fn() -> bool + Sync + use<'_> {
        let (stage, collector) = (&self.stage, self.collector);
        move || stage.stopped() || collector.has_reached_fail_fast()
    }

    /// The time after which a run that may not end is stopped.
    pub fn max_run_duration(&self) -> Duration {
        let of_budget = |budget: Duration| (budget / MAX_BUDGET_SHARE_DIVISOR).min(DEFAULT_TIMEOUT);
        let share = self.time_budget().map_or(DEFAULT_TIMEOUT, of_budget);
        share.max(self.longest_run * SLOWDOWN)
    }

    /// Sets the time limit of further runs from the duration of the first ones. Does nothing before the default-schedule runs are made.
    pub fn set_run_time_limit(&self) {
        let patient = (self.longest_run * RUNAWAY_LENGTH_FACTOR).max(MIN_LIMIT);
        let limit = time_limit_for_budget(patient.min(self.max_run_duration()), self.share);
        if self.has_baseline() {
            self.stage.set_limit(self.options.limit.unwrap_or(limit));
        }
    }

    /// Shortens the time limit that applies once a run has timed out. For use after a finding, since a bug can make many runs endless.
    pub fn shorten_limit_after_timeout(&self) {
        let usual = (self.longest_run * RUNAWAY_LENGTH_FACTOR).max(TIME_LIMIT_MARGIN);
        self.stage.set_limit_after_stop(self.options.limit.unwrap_or(usual));
    }

    pub fn lower_time_limit(&self, limit: Duration) -> TimeLimitGuard<'_> {
        let (stage, usual) = (&self.stage, self.stage.limit());
        stage.set_limit(usual.min(limit));
        TimeLimitGuard {
            stage,
            previous_limit: usual,
        }
    }

    fn remaining_time(&self) -> Duration {
        let until = |deadline: Instant| deadline.saturating_duration_since(Instant::now());
        self.deadlines.current.map_or(Duration::MAX, until)
    }

    /// Lowers the time limit of runs, so that the budget has time left to prove what they show.
    pub fn reserve_proof_time(&self) -> TimeLimitGuard<'_> {
        let remaining = self.remaining_time();
        self.lower_time_limit(match self.endless {
            Some(_) => remaining / SPECULATIVE_WORK_BUDGET_DIVISOR,
            None => remaining - time_reserved_for_confirmation(remaining),
        })
    }

    /// The time limit of the runs that examine a run which timed out. The runtime records each observation at once, with its time, so these
    /// runs need to last only until soon after the last observation.
    pub fn limit_after_timeout(&self, stopped: &Run) -> Duration {
        let quiet = stopped.records.since_news.unwrap_or(stopped.elapsed);
        stopped.elapsed.saturating_sub(quiet) * SLOWDOWN
            + TIME_LIMIT_MARGIN.min(time_reserved_for_confirmation(self.remaining_time()))
    }
}

/// Raises `limit` so that the test's cost budget `share` cuts a long run first. The test then counts as checked, not as incomplete.
fn time_limit_for_budget(limit: Duration, share: Option<Cost>) -> Duration {
    let of_share = Duration::from_secs(share.unwrap_or(0).saturating_mul(MAX_MACHINE_SLOWDOWN) / price::COST_PER_SEC);
    limit.max(of_share.min(TEST_TIMEOUT))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_share_raises_the_time_limit() {
        let seconds = |share| time_limit_for_budget(MIN_LIMIT, share).as_secs();
        let shares = [
            None,
            Some(price::TEST_BUDGET),
            Some(price::SUITE_POOL_BUDGET),
            Some(Cost::MAX),
        ];
        assert_eq!(shares.map(seconds), [10, 10, 30, 300]);
    }
}
