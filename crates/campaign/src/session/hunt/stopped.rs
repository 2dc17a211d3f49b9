//! What runs showed before a limit stopped them.
//!
//! The runtime records each flagged granule, precise pair and observation at once, with the time. So the runs that follow
//! a stopped one need to last only about that long, and a proof ends at its last observation.

use super::{Collector, Extent, Hunt, Options, Work, hunt_one};
use crate::predict::detection::Detection;
use crate::predict::phase_one::PhaseOne;
use deadheat_confirm::{Baseline, Outcome, Program, Run, RunError, Stage};
use deadheat_report::notice::Limit;
use deadheat_wire::extension::Ending;
use std::time::Duration;

/// A repetition may take this many times as long to get as far, and [`SLACK`] more.
const SLOWDOWN: u32 = 3;
const SLACK: Duration = Duration::from_secs(1);
/// The repetitions and the proof need about this many slacks.
const SLACKS: u32 = 4;
/// A run of a program that does not end may take 1/N of the remaining budget.
const ENDLESS_DIVISOR: u32 = 8;
/// The largest budget for the beginning of a test.
const BEGINNING_BUDGET: Duration = Duration::from_secs(16);

/// Hunts in the beginning of a test whose whole runs do not fit into `time`. Returns the hunt if it has findings.
pub(in crate::session) fn hunt_beginning(program: &Program, options: &Options, time: Duration) -> Option<Hunt> {
    let budget = time.clamp(SLACK * SLACKS, BEGINNING_BUDGET);
    let options = Options {
        extent: Extent::Hunt,
        budget: Some(budget),
        limit: Some(budget / ENDLESS_DIVISOR),
        previous_run: None,
        ..options.clone()
    };
    let hunt = hunt_one(program.clone(), &options, &Collector::new(&options));
    hunt.ok().filter(|hunt| !hunt.report.findings.is_empty())
}

/// The part of the remaining time that a run leaves for examining what it showed.
pub(super) fn reserve(remaining: Duration) -> Duration {
    (remaining / SLACKS).min(SLACK * SLACKS)
}

/// The time limit of runs, lowered until this is dropped.
pub(super) struct LowerLimit<'a> {
    stage: &'a Stage,
    usual: Duration,
}

impl<'a> LowerLimit<'a> {
    fn new(stage: &'a Stage, limit: Duration) -> LowerLimit<'a> {
        let usual = stage.limit();
        stage.set_limit(usual.min(limit));
        LowerLimit { stage, usual }
    }
}

impl Drop for LowerLimit<'_> {
    fn drop(&mut self) {
        self.stage.set_limit(self.usual);
    }
}

impl<'a> Work<'a> {
    fn remaining_time(&self) -> Duration {
        let budget = self.options.budget.filter(|_| self.options.runs.is_none());
        budget.map_or(Duration::MAX, |budget| budget.saturating_sub(self.begun.elapsed()))
    }

    /// Stops runs early enough that the budget has room for what they showed.
    pub(super) fn leave_reserve(&self) -> LowerLimit<'a> {
        let remaining = self.remaining_time();
        let limit = match self.endless {
            Some(_) => remaining / ENDLESS_DIVISOR,
            None => remaining - reserve(remaining),
        };
        LowerLimit::new(self.stage, limit)
    }

    /// Stops runs soon after the time at which this one last showed something new.
    pub(super) fn limit_to_news_of(&self, run: &Run) -> LowerLimit<'a> {
        let news = run
            .elapsed
            .saturating_sub(run.records.since_news.unwrap_or(run.elapsed));
        LowerLimit::new(self.stage, news * SLOWDOWN + SLACK.min(self.remaining_time() / SLACKS))
    }

    /// Lists the pairs of a schedule whose first run was stopped, and proves them.
    pub(super) fn examine_stopped(&mut self, mut detection: Detection, phase: &mut PhaseOne) -> Result<(), RunError> {
        let _limit = self.limit_to_news_of(&detection.first);
        let has_flags = detection.list_until_stopped(self.stage)?;
        let has_pairs = detection.runs().any(|run| !run.records.pairs.is_empty());
        if has_flags && !has_pairs && phase.whole == 0 && self.stage.stopped() && !self.interrupted() {
            phase.limits.say(Limit::ConflictsNotExamined);
        }
        if !detection.first.records.misuses.is_empty() {
            self.judge.repeat_with_end(&detection.plan, &detection.first.records)?;
        }
        phase.take_in(self.stage, detection, 0)?;
        self.prove_stopped(phase)
    }

    /// Gives the judge the misuses of a baseline run that was stopped.
    pub(super) fn examine_stopped_baseline(&self) -> Result<(), RunError> {
        let last = Some(&self.baseline.run).filter(|run| Outcome::of(run).inconclusive());
        let stopped = match last {
            Some(run) => Some((self.baseline.fifo_plan.clone(), &run.records)),
            None => {
                (self.stage.first_stopped.get()).map(|first| (Baseline::plan().with_ending(Ending::after(0)), first))
            }
        };
        if let Some((plan, records)) = stopped.filter(|(_, records)| !records.misuses.is_empty()) {
            self.judge.repeat_with_end(&plan, records)?;
        }
        Ok(())
    }
}
