//! Finds the window of an atomicity violation (the steps between which a preemption causes the failure), by moving its preemption.
//!
//! A thread may be preempted between two uses of an object although those two uses are not the fault: the other thread may reach the object
//! only because of something that the preempted thread did later, to another object. So the preemption is moved back, by up to 8 scheduling
//! points, until the run passes. If the operation there uses another object, the report leads with that object.

use super::attempts::Attempts;
use super::{DECISIVE, Minimal, Minimiser};
use crate::outcome::story::{Story, VulnerableWindow, at_one_object};
use crate::run::RunError;
use crate::run::plans::{walk, with};
use deadheat_wire::extension::NonPreemptibleRegion;
use deadheat_wire::plan::{Deviation, Plan, Switch};
use deadheat_wire::weak::AtomicOperation;

/// The maximum number of scheduling points by which a preemption is moved back. Each point takes one run.
const MAX_PREEMPTION_MOVE_BACK_POINTS: u64 = 8;
/// The maximum number of scheduling points by which a preemption is delayed: enough to pass a short critical section.
const MAX_PREEMPTION_DELAY_POINTS: u64 = 3;
/// The maximum number of random schedules that look for the failure while no preemption is allowed in the code region that the report would
/// advise making atomic.
const MAX_ATOMIC_REGION_RUNS: u32 = 24;
/// The maximum number of scheduling points by which a preemption is delayed to move it out of a test harness.
const MAX_PREEMPTION_DELAY_IN_HARNESS: u32 = 48;

impl Minimiser<'_> {
    /// Whether the run still fails if the preemption `kept[needed]` comes after the operation that it interrupts.
    pub(super) fn fails_later(
        &self,
        attempts: &Attempts<'_>,
        kept: &[Deviation],
        needed: usize,
    ) -> Result<bool, RunError> {
        let mut moved = kept.to_vec();
        for _ in (0..MAX_PREEMPTION_DELAY_POINTS).take_while(|_| !kept[needed].waits && !(self.stop)()) {
            moved[needed].point += 1;
            if attempts.showing.by(&self.executor.run(&with(&attempts.plan, &moved))?) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the failure may still occur if no thread is preempted between the two uses of the object that the trace `story` blames.
    pub(super) fn fails_if_atomic(&self, attempts: &Attempts<'_>, story: &Story) -> Result<bool, RunError> {
        let mut plan = Plan {
            trace: true,
            ..attempts.plan.clone()
        };
        plan.extension.third.atomic_region = suggested_atomic_region(story);
        for seed in (0..MAX_ATOMIC_REGION_RUNS.min(self.runs)).take_while(|_| !(self.stop)()) {
            if attempts.showing.by(&self.executor.run(&walk(&plan, seed))?) {
                return Ok(true);
            }
        }
        // A search that was stopped, or had no run, has not tested the advice.
        Ok(self.runs == 0 || (self.stop)())
    }

    /// Delays a preemption that precedes a step of the test harness, for as long as the run still fails. Returns whether the preemption
    /// moved.
    pub(super) fn leave_harness(
        &self,
        attempts: &mut Attempts<'_>,
        kept: &mut [Deviation],
        minimal: &Minimal,
    ) -> Result<bool, RunError> {
        let story = &minimal.story;
        let is_in_harness = |own: &Deviation| {
            let is_own =
                |at: &&Switch| at.preempts && (at.process, at.of, at.point) == (own.process, own.of, own.point);
            let step = story.switches.iter().find(is_own).map_or(u64::MAX, |at| at.step);
            let pending = story
                .steps
                .iter()
                .find(|next| next.thread == own.of && next.step >= step);
            pending.is_some_and(|pending| (self.is_harness)(&minimal.proof.run, story.process, pending))
        };
        let Some(at) = kept
            .iter()
            .rev()
            .take(DECISIVE)
            .position(is_in_harness)
            .map(|back| kept.len() - 1 - back)
        else {
            return Ok(false);
        };
        let (first, mut moved) = (kept[at].point, kept.to_vec());
        for _ in (0..MAX_PREEMPTION_DELAY_IN_HARNESS.min(self.runs)).take_while(|_| !(self.stop)()) {
            moved[at].point += 1;
            if attempts.run(&moved)?.is_none() {
                break;
            }
            kept[at] = moved[at];
        }
        Ok(kept[at].point > first)
    }

    /// Finds the range of steps (the window) in which the preemption `kept[needed]` causes the failure. Returns it only if it begins at
    /// another object than the one used by the two steps whose order decides the failure.
    pub(super) fn window(
        &self,
        plan: &Plan,
        kept: &[Deviation],
        needed: usize,
        story: &Story,
    ) -> Result<Option<VulnerableWindow>, RunError> {
        let (preemption, mut moved) = (kept[needed], kept.to_vec());
        let is_own = |other: &&Deviation| (other.process, other.of) == (preemption.process, preemption.of);
        let first = kept[..needed]
            .iter()
            .rfind(is_own)
            .map_or(0, |earlier| earlier.point + 1);
        let points = first.max(preemption.point.saturating_sub(MAX_PREEMPTION_MOVE_BACK_POINTS))..preemption.point;
        for point in points.rev().take_while(|_| !preemption.waits && !(self.stop)()) {
            moved[needed].point = point;
            let run = self.executor.run(&with(plan, &moved))?;
            if self.clean(&run).is_some() {
                let mut switches = run.records.switches_of(preemption.process);
                let switch =
                    switches.find(|switch| (switch.of, switch.point, switch.waits) == (preemption.of, point, false));
                return Ok(switch.and_then(|switch| window_opened_at_step(story, switch.step)));
            }
        }
        Ok(None)
    }
}

/// The window (the steps during which a preemption causes the failure) that the preempted thread opens with its first operation at or after
/// the scheduling point `step`. The passing and the failing run are identical up to that point.
fn window_opened_at_step(story: &Story, step: u64) -> Option<VulnerableWindow> {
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
    Some(VulnerableWindow { opens, observes })
}

/// The code region to make atomic. It ends at the second of the two steps whose order decides the failure, and begins at that thread's
/// previous use of the same object. The callers of the function that contains both are ignored.
fn suggested_atomic_region(story: &Story) -> Option<NonPreemptibleRegion> {
    let (second, steps) = (story.swap.as_ref()?.second, &story.steps);
    let to = &steps[second];
    let mut own = steps[..second]
        .iter()
        .rev()
        .filter(|step| step.thread == to.thread)
        .zip(1..);
    let (from, distance) = own.find(|(step, _)| at_one_object(step, to))?;
    let callers = from
        .stack
        .iter()
        .rev()
        .zip(to.stack.iter().rev())
        .take_while(|(a, b)| a == b)
        .count();
    let key = |stack: &[u64]| {
        AtomicOperation::stack_prefix_hashes(stack)
            .take((stack.len() - callers).max(1))
            .last()
    };
    Some(NonPreemptibleRegion {
        from: key(&from.stack)?,
        to: key(&to.stack)?,
        max_steps: 2 * distance,
    })
}
