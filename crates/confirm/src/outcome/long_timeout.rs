//! Decides whether a long timeout has hidden a lost wake-up.
//!
//! The runtime reports a timeout that expires after a second in which all threads waited. It is a lost wake-up if a signal came just before
//! the wait, no later change concerned the waiting thread, and another run ends sooner without any such timeout.

use crate::outcome::story::{Story, at_one_object};
use crate::run::Run;
use deadheat_model::{ObjectKind, SiteKind};
use deadheat_wire::record::{LongTimeout, Step, StepKind};

/// The first long timeout of a run that follows a missed signal, and the index of its process.
pub(super) fn timeout_after_missed_signal(run: &Run) -> Option<(usize, LongTimeout)> {
    let mut timeouts = run.records.long_timeouts.iter();
    timeouts
        .find(|of| of.record.has_missed_signal)
        .map(|of| (of.process, of.record))
}

/// The long timeout at which the runtime ended a run as a deadlock, if it did.
pub fn at_end(run: &Run) -> Option<LongTimeout> {
    timeout_after_missed_signal(run)
        .map(|(_, timeout)| timeout)
        .filter(|timeout| timeout.ends_run)
}

/// Whether a run was ended at a long timeout although its trace shows no lost wake-up, so that the waiting thread may just be polling.
pub(crate) fn may_be_polling(run: &Run) -> bool {
    at_end(run).is_some() && !has_no_change_after_missed_signal(run)
}

/// The duration of a run in virtual nanoseconds, if its end was recorded.
pub(super) fn virtual_duration_ns(run: &Run) -> Option<u64> {
    Some(run.records.ended.as_ref()?.virtual_ns)
}

/// Whether a long timeout after a missed signal has delayed this run, compared with `without_ns`, the duration of a run without one.
pub fn is_delayed_by_timeout(run: &Run, without_ns: u64) -> bool {
    let delay = virtual_duration_ns(run).unwrap_or(0).saturating_sub(without_ns);
    // The two runs also differ by their work.
    timeout_after_missed_signal(run).is_some_and(|(_, timeout)| delay >= timeout.idle_ns / 10 * 9)
}

/// Whether the missed signal in a traced run was the last change that concerned the waiting thread. If another thread changed something
/// later without signalling, the waiting thread may just be polling for that change.
fn has_no_change_after_missed_signal(run: &Run) -> bool {
    let Some((process, timeout)) = timeout_after_missed_signal(run) else {
        return false;
    };
    let story = Story::of(run, process, 0);
    // A step is recorded when its thread reaches it, which may be long before it takes effect.
    let mut order = Vec::from_iter(0..story.steps.len());
    order.sort_by_cached_key(|index| story.time(&story.steps[*index]));
    let steps = Vec::from_iter(order.iter().map(|index| story.steps[*index].clone()));
    let is_own = |step: &Step| step.thread == timeout.thread;
    let Some(wait) = steps.iter().rposition(is_own) else {
        return false;
    };
    let is_signal = |step: &Step| !is_own(step) && step.kind == StepKind::Gives && step.object == steps[wait].object;
    let Some(signal) = steps[..wait].iter().rposition(is_signal) else {
        return false;
    };
    let is_used = |by: &[Step], step: &Step| by.iter().any(|own| is_own(own) && at_one_object(own, step));
    let is_change = |at: usize| {
        let (step, facts) = (&steps[at], story.details.steps.get(&order[at]));
        match (step.kind, step.object, step.access.map(|access| access.kind)) {
            (_, _, Some(SiteKind::AtomicStore)) => true,
            // An update that lowers a value unlocks a lock, or gives up a reference.
            (_, _, Some(SiteKind::AtomicUpdate | SiteKind::AtomicCompareExchange)) => {
                facts.is_none_or(|facts| facts.after > facts.before) && is_used(&steps[..at], step)
            }
            (StepKind::Takes, Some((ObjectKind::Mutex | ObjectKind::RwLock | ObjectKind::SpinLock, _)), _) => {
                !waits_before_unlocking(&steps[at..])
            }
            _ => false,
        }
    };
    // A stale read may have missed a change that came before it.
    let has_stale_reads = run.records.weak.as_ref().is_some_and(|weak| !weak.choices.is_empty());
    let is_seen = |at: usize| !has_stale_reads && is_used(&steps[at..], &steps[at]);
    let is_news = |at: usize| !is_own(&steps[at]) && is_change(at) && !is_seen(at);
    !(signal + 1..steps.len()).any(is_news)
}

/// Whether the thread that takes a lock in the first of these steps waits on a condition variable before it unlocks.
fn waits_before_unlocking(steps: &[Step]) -> bool {
    let own = steps.iter().filter(|step| step.thread == steps[0].thread);
    let mut section = own.take_while(|step| step.kind != StepKind::Gives || step.object != steps[0].object);
    section.any(|step| step.kind != StepKind::Gives && matches!(step.object, Some((ObjectKind::Condition, _))))
}
