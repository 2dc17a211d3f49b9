//! Builds plans that limit how long threads stall, so that a failure in their runs cannot depend on a long stall.

use crate::outcome::stall::{TOLERATED_NS, has_long_stall};
use crate::run::{Run, plans};
use crate::verdict::judge::Judge;
use deadheat_wire::extension::StallLimit;
use deadheat_wire::plan::Plan;

/// A program that works until a deadline is assumed to take at most this many times as long under any schedule as under the default
/// schedule.
const MAX_VIRTUAL_TIME_SLOWDOWN: u64 = 4;

impl Judge<'_> {
    /// A copy of a plan with this limit on stalls, that is, on the virtual time that may pass while a thread could run.
    pub fn plan_with_stall_limit(&self, plan: &Plan, limit: StallLimit) -> Plan {
        let (mut plan, records) = (plan.clone().with_stall_limit(limit), &self.baseline.run.records);
        let usual = records
            .ended
            .iter()
            .chain(&records.children)
            .map(|end| end.virtual_ns)
            .max();
        if limit.fast_steps == 0 {
            plan.extension.third.overdue_ns = usual.map(|ns| ns.saturating_mul(MAX_VIRTUAL_TIME_SLOWDOWN));
        }
        plan
    }

    /// The limit on stalls (virtual time that passes while a thread could run) under which a run of about the same length as `run` has no
    /// long stall.
    pub fn stall_limit_for_run(&self, run: &Run) -> StallLimit {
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
