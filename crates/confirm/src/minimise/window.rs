//! Tests the window of an atomicity violation, by moving its preemption.
//!
//! A thread that uses an object twice may be preempted in between without those two uses being the fault: the other thread may
//! get there only because of something that the first did later, to another object.

use super::Minimiser;
use super::attempts::Attempts;
use crate::outcome::shown::{Story, Window, at_one_object};
use crate::run::RunError;
use crate::run::plans::with;
use deadheat_wire::plan::{Deviation, Plan};

/// The scheduling points by which the preemption is moved at most, with one run each.
const MAX_POINTS: u64 = 8;
/// The points by which it is delayed: enough to pass a short critical section.
const LATER_POINTS: u64 = 3;

impl Minimiser<'_> {
    /// Whether the run still fails if the preemption `kept[needed]` comes after the operation that it interrupts.
    pub(super) fn fails_later(
        &self,
        attempts: &Attempts<'_>,
        kept: &[Deviation],
        needed: usize,
    ) -> Result<bool, RunError> {
        let mut moved = kept.to_vec();
        for _ in (0..LATER_POINTS).take_while(|_| !kept[needed].waits && !(self.stop)()) {
            moved[needed].point += 1;
            if attempts.showing.by(&self.executor.run(&with(&attempts.plan, &moved))?) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The window of the preemption `kept[needed]`, if it opens at another object than that of the story's swap.
    pub(super) fn window(
        &self,
        plan: &Plan,
        kept: &[Deviation],
        needed: usize,
        story: &Story,
    ) -> Result<Option<Window>, RunError> {
        let (preemption, mut moved) = (kept[needed], kept.to_vec());
        let is_own = |other: &&Deviation| (other.process, other.of) == (preemption.process, preemption.of);
        let first = kept[..needed]
            .iter()
            .rfind(is_own)
            .map_or(0, |earlier| earlier.point + 1);
        let points = first.max(preemption.point.saturating_sub(MAX_POINTS))..preemption.point;
        for point in points.rev().take_while(|_| !preemption.waits && !(self.stop)()) {
            moved[needed].point = point;
            let run = self.executor.run(&with(plan, &moved))?;
            if self.clean(&run).is_some() {
                let mut switches = run.records.switches_of(preemption.process);
                let switch =
                    switches.find(|switch| (switch.of, switch.point, switch.waits) == (preemption.of, point, false));
                return Ok(switch.and_then(|switch| opened_at(story, switch.step)));
            }
        }
        Ok(None)
    }
}

/// The window that the preempted thread opens with its first operation from this step on. Both runs are equal up to there.
fn opened_at(story: &Story, step: u64) -> Option<Window> {
    let (swap, steps) = (story.swap.as_ref()?, &story.steps);
    let pending = &steps[swap.second];
    let opens = steps[..swap.second]
        .iter()
        .position(|own| own.thread == pending.thread && own.step >= step)?;
    let mut later = steps[opens..swap.second].iter();
    if later.any(|own| own.thread == pending.thread && at_one_object(own, pending)) {
        return None;
    }
    let observer = steps[swap.first].thread;
    // The other thread may first have to take the lock that the preempted one was about to take.
    let resumed = (swap.first..steps.len()).find(|at| steps[*at].thread == pending.thread);
    let observes = (opens..resumed.unwrap_or(steps.len()))
        .find(|at| steps[*at].thread == observer && at_one_object(&steps[*at], &steps[opens]))?;
    Some(Window { opens, observes })
}
