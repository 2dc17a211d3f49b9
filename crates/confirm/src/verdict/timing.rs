//! Separates the failures that need a long stall from those that do not.
//!
//! A failed check after a long stall is no finding yet. The run is set aside as an example, and its plan runs again with stalls
//! limited: whatever that run shows needs none. Races are judged as usual, and so is any failure other than a check.

use crate::outcome::Outcome;
use crate::outcome::ends::stalled::{TOLERATED_NS, has_long_stall, is_stalled_failure};
use crate::run::{Run, RunError, plans};
use crate::verdict::candidate::BadRun;
use crate::verdict::judge::Judge;
use deadheat_wire::extension::StallLimit;
use deadheat_wire::plan::Plan;

/// A program that works until a deadline takes at most this many times as long as its baseline run, under any schedule.
const MAX_SLOWDOWN: u64 = 4;

impl Judge<'_> {
    /// The failure of a run as a finding of its own, if it has one that repeats and needs no long stall. It may be the failure
    /// of another run: that of the same plan with stalls limited.
    pub fn failure(&self, plan: &Plan, run: &Run) -> Result<Option<BadRun>, RunError> {
        let outcome = Outcome::of(run);
        let Some(harm) = self.baseline.harm(&outcome) else {
            return Ok(None);
        };
        if !is_stalled_failure(run) {
            return Ok(self.happened(plan, run)?.map(|shown| BadRun {
                outcome,
                harm,
                shown,
                met: false,
            }));
        }
        let Some(limited) = self.set_aside(plan, run) else {
            return Ok(None);
        };
        let again = self.executor.try_run(&limited)?;
        again.map_or(Ok(None), |again| self.failure(&limited, &again))
    }

    /// Keeps a run that failed a check after a long stall. Returns its plan with stalls limited, unless they were already.
    pub fn set_aside(&self, plan: &Plan, run: &Run) -> Option<Plan> {
        // A program cannot be expected to meet its deadlines if every wait is long.
        if plan.extension.third.min_wait_ns > 0 {
            return None;
        }
        self.executor.ends.stalled.note(plan, run);
        let is_limited = plan.extension.second.stall_limit.is_some();
        (!is_limited).then(|| self.limited(plan, self.stall_limit(run)))
    }

    /// The plan with this limit.
    pub fn limited(&self, plan: &Plan, limit: StallLimit) -> Plan {
        let (mut plan, records) = (plan.clone().with_stall_limit(limit), &self.baseline.run.records);
        let usual = records
            .ended
            .iter()
            .chain(&records.children)
            .map(|end| end.virtual_ns)
            .max();
        if limit.fast_steps == 0 {
            plan.extension.third.overdue_ns = usual.map(|ns| ns.saturating_mul(MAX_SLOWDOWN));
        }
        plan
    }

    /// The limit under which a run of about this length has no long stall.
    pub fn stall_limit(&self, run: &Run) -> StallLimit {
        // A program that passes although time goes by beside its runnable threads works until a deadline. That is no stall, and
        // with faster operations it would only do more of them.
        match has_long_stall(&self.baseline.run) {
            true => StallLimit {
                ns: TOLERATED_NS,
                fast_steps: 0,
            },
            false => plans::stall_limit(TOLERATED_NS, &[run, &self.baseline.run]),
        }
    }
}
