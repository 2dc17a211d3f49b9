//! What happens in a minimised execution, and the two events whose swap makes its finding go away.

use super::{Minimal, deviations};
use crate::outcome::Outcome;
use crate::outcome::story::{Story, Swap, at_one_object};
use deadheat_model::{ObjectKind, ThreadId};
use deadheat_wire::plan::Deviation;
use deadheat_wire::record::{Meeting, Step, StepKind};

/// The steps that are searched for one that is not a test harness's.
const MAX_HELD_BACK: usize = 64;

/// The two events whose order in `averting`, a minimised run that ends well, keeps it from ending as `failing` does, in
/// the order that they have there.
pub fn averted(failing: &Story, averting: &Minimal) -> Option<Swap> {
    let story = &averting.story;
    let swap = story.swap.as_ref()?;
    let same = |a: &Step, b: &Step| {
        let site = |s: &Step| s.access.map(|access| access.site);
        (a.thread, a.kind, a.object, site(a)) == (b.thread, b.kind, b.object, site(b))
    };
    // The same event is the one that comes as often before.
    let there = |at: usize| {
        let event = &story.steps[at];
        let times = story.steps[..at].iter().filter(|s| same(s, event)).count();
        let mut all = failing.steps.iter().enumerate().filter(|(_, s)| same(s, event));
        all.nth(times).map(|(n, _)| n)
    };
    let (first, second) = (there(swap.second)?, there(swap.first)?);
    let outcome = Outcome::of(&averting.proof.run);
    let (first, second) = signal_and_wait(&failing.steps, first, second).unwrap_or((first, second));
    (first < second).then_some(Swap { first, second, outcome })
}

/// If two steps take one mutex, the signal in the first critical section and the wait in the second that comes too late for it.
fn signal_and_wait(steps: &[Step], first: usize, second: usize) -> Option<(usize, usize)> {
    let lock = steps[first].object.filter(|lock| lock.0 == ObjectKind::Mutex && steps[second].object == Some(*lock));
    let in_section = |from: usize, kinds: &[StepKind]| {
        let own = (from + 1..steps.len()).filter(|at| steps[*at].thread == steps[from].thread);
        let mut section = own.take_while(|at| steps[*at].object != lock);
        section.find(|at| kinds.contains(&steps[*at].kind) && matches!(steps[*at].object, Some((ObjectKind::Condition, _))))
    };
    let signal = lock.and_then(|_| in_section(first, &[StepKind::Gives]))?;
    let wait = in_section(second, &[StepKind::Takes, StepKind::Waits])?;
    at_one_object(&steps[signal], &steps[wait]).then_some((signal, wait))
}

/// The two accesses of a meeting.
pub(super) fn of_meeting(steps: &[Step], meeting: &Meeting, outcome: Outcome) -> Option<Swap> {
    let (a, p) = (&meeting.arriving.access, &meeting.postponed.access);
    let last = |thread: ThreadId| {
        let at = |s: &Step| s.thread == thread && s.step <= meeting.step && s.access.is_some();
        steps.iter().rposition(at)
    };
    let (arriving, postponed) = (last(a.thread)?, last(p.thread)?);
    let (first, second) = if meeting.arriving_first {
        (arriving, postponed)
    } else {
        (postponed, arriving)
    };
    Some(Swap { first, second, outcome })
}

/// What the thread that lost the turn was about to do, and what another did first.
pub(super) fn of_switch(
    story: &Story,
    needed: &Deviation,
    outcome: Outcome,
    is_harness: &dyn Fn(&Step) -> bool,
) -> Option<Swap> {
    // Such a switch only ends the thread's own wait early. The preemption that has held the other thread back explains the failure.
    if needed.timeout && needed.to == needed.of {
        return None;
    }
    let turns: Vec<Deviation> = deviations(&story.switches);
    // The turn may have gone to another thread than the one that is named.
    let at_point = |d: &Deviation| (d.process, d.of, d.point, d.waits);
    let at = turns.iter().position(|d| at_point(d) == at_point(needed))?;
    let step = story.switches[at].step;
    // Where the turn was lost behind an operation, what the thread was about to do comes later.
    let own = |s: &Step| s.thread == needed.of;
    let there = story.steps.iter().position(|s| own(s) && s.step == step);
    let later_own = || story.steps.iter().position(|s| own(s) && s.step > step);
    let second = match there.or_else(later_own) {
        Some(at) => at,
        None => story.steps.iter().rposition(own)?,
    };
    let pending = &story.steps[second];
    let later = || {
        story
            .steps
            .iter()
            .enumerate()
            .filter(|(_, s)| s.step > step && s.thread != needed.of)
    };
    // The preemption has also held back the thread's further steps.
    let held_back = || {
        let further = story.steps.iter().enumerate().skip(second).filter(|(_, s)| own(s)).take(MAX_HELD_BACK);
        further.filter(|(_, s)| !is_harness(s)).find_map(|(second, held_back)| {
            let mut earlier = later().take_while(|(at, _)| *at < second);
            Some((earlier.find(|(_, s)| conflicts(s, held_back))?.0, second))
        })
    };
    let at_object = later().find(|(_, s)| at_one_object(s, pending));
    let resumed = story.steps.iter().enumerate().skip(second + 1).find(|(_, s)| own(s));
    let is_overtaken = |(at, _): (usize, &Step)| resumed.is_none_or(|(resumed, _)| at < resumed);
    // A thread that was preempted earlier makes its step when it runs again, although the trace has that step before the preemption.
    let made_meanwhile = || {
        let meanwhile = 2 * step..story.time(pending);
        let is_made = |s: &Step| !own(s) && conflicts(s, pending) && meanwhile.contains(&story.time(s));
        let first = story.steps[..second].iter().rposition(is_made);
        Some((first.filter(|_| !needed.waits)?, second))
    };
    let (first, second) = match at_object {
        _ if is_harness(pending) => held_back()?,
        Some(other) if is_overtaken(other) => (other.0, second),
        _ if let Some(steps) = made_meanwhile() => steps,
        // Nothing happens to the object before the thread runs again. A read has then not mattered, but a further step has.
        _ => held_back().filter(|_| only_reads(pending)).or_else(|| {
            let next = later().take(MAX_HELD_BACK).find(|(_, s)| !is_harness(s));
            Some((next.or(at_object)?.0, second))
        })?,
    };
    Some(Swap { first, second, outcome })
}

fn only_reads(step: &Step) -> bool {
    step.access.is_some_and(|access| !access.kind.writes())
}

/// Whether the order of two steps can matter.
fn conflicts(a: &Step, b: &Step) -> bool {
    at_one_object(a, b) && !(only_reads(a) && only_reads(b))
}
