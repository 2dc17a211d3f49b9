//! What runs showed before a limit stopped them.
//!
//! The runtime records each flagged granule, precise pair and observation at once, with the time. So the runs that follow
//! a stopped one need to last only about that long, and a proof ends at its last observation.

use super::findings::Findings;
use super::subject::Subject;
use crate::budget::{SLACK, SMALL_PART, reserve};
use crate::predict::detection::Detection;
use deadheat_confirm::limits::SLOWDOWN;
use deadheat_confirm::{Baseline, Outcome, Run, RunError, Stage};
use deadheat_report::notice::Limit;
use deadheat_wire::extension::Ending;
use std::time::{Duration, Instant};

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

fn remaining_time(deadline: Option<Instant>) -> Duration {
    deadline.map_or(Duration::MAX, |deadline| {
        deadline.saturating_duration_since(Instant::now())
    })
}

impl Subject<'_> {
    /// Stops runs early enough that the budget has room for what they showed.
    pub(super) fn leave_reserve(&self) -> LowerLimit<'_> {
        let remaining = remaining_time(self.deadlines.current);
        let limit = match self.endless {
            Some(_) => remaining / SMALL_PART,
            None => remaining - reserve(remaining),
        };
        LowerLimit::new(&self.stage, limit)
    }

    /// Stops runs soon after the time at which this one last showed something new.
    pub(super) fn limit_to_news_of(&self, run: &Run) -> LowerLimit<'_> {
        let news = run
            .elapsed
            .saturating_sub(run.records.since_news.unwrap_or(run.elapsed));
        LowerLimit::new(
            &self.stage,
            news * SLOWDOWN + SLACK.min(reserve(remaining_time(self.deadlines.current))),
        )
    }

    /// Lists the pairs of a schedule whose first run was stopped, and proves them. Returns the number of news.
    pub(super) fn examine_stopped(
        &self,
        mut detection: Detection,
        default: bool,
        Findings { phase, races, .. }: &mut Findings,
    ) -> Result<usize, RunError> {
        let _limit = self.limit_to_news_of(&detection.first);
        let has_flags = detection.list_until_stopped(self.executor())?;
        let has_pairs = detection.runs().any(|run| !run.records.pairs.is_empty());
        if has_flags && !has_pairs && phase.whole == 0 && self.stage.stopped() && !self.interrupted() {
            phase.limits.say(Limit::ConflictsNotExamined);
        }
        if !detection.first.records.misuses.is_empty() {
            self.judge()
                .repeat_with_end(&detection.plan, &detection.first.records)?;
        }
        let news = phase.take_in(self.executor(), detection, default)?;
        races.prove_stopped(self, phase).map(|()| news)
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
            self.judge().repeat_with_end(&plan, records)?;
        }
        Ok(())
    }
}
