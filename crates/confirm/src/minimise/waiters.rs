//! Distinguishes the threads of a deadlock that have missed a wake-up from those that wait for a good reason.
//!
//! Each waiting thread is woken spuriously once the run is stuck. One that tests its condition and finds it false, as an idle worker does,
//! waits again at the same place.

use super::Minimiser;
use crate::outcome::Outcome;
use crate::run::{Run, RunError};
use deadheat_model::{ObjectKind, ThreadId, WaitReason};
use deadheat_wire::plan::Plan;
use deadheat_wire::record::Waiting;

/// The maximum number of distinct waits (by stack and object) that are tested with a spurious wake-up, in one run each.
const MAX_SPURIOUS_WAKEUP_TRIALS: usize = 8;

impl Minimiser<'_> {
    /// The threads in this run's deadlock that make progress if woken spuriously. `None` if there is no deadlock, or not all could be
    /// tried.
    pub(super) fn ready_threads(&self, plan: &Plan, run: &Run) -> Result<Option<Vec<ThreadId>>, RunError> {
        let Some(deadlock) = &run.records.deadlock else {
            return Ok(None);
        };
        let can_wake = |waiting: &&Waiting| {
            let is_signalled = matches!(
                waiting.reason,
                WaitReason::Object(ObjectKind::Condition | ObjectKind::Futex, _)
            );
            is_signalled && waiting.holder.is_none()
        };
        let (mut tried, mut ready) = (Vec::<&Waiting>::new(), Vec::new());
        for waiting in deadlock.threads.iter().filter(can_wake) {
            let is_alike = |other: &Waiting| (&other.stack, &other.reason) == (&waiting.stack, &waiting.reason);
            if let Some(known) = tried.iter().find(|other| is_alike(other)) {
                ready.extend(ready.contains(&known.thread).then_some(waiting.thread));
                continue;
            }
            if tried.len() == MAX_SPURIOUS_WAKEUP_TRIALS || (self.stop)() {
                return Ok(None);
            }
            tried.push(waiting);
            let mut plan = plan.clone();
            plan.extension.third.wakes_when_stuck = Some(waiting.thread);
            let woken = self.executor.run(&plan)?;
            let mut stuck = woken.records.deadlock.iter().flat_map(|deadlock| &deadlock.threads);
            let waits_again = stuck.any(|again| again.thread == waiting.thread && is_alike(again));
            ready.extend((!waits_again && !Outcome::of(&woken).inconclusive()).then_some(waiting.thread));
        }
        Ok((!tried.is_empty()).then_some(ready))
    }
}
