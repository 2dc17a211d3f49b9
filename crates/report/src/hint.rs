//! Suggests a fix for a finding, where its evidence points at one.
//!
//! Advice is an edit whose whole effect the finding covers: it was enforced in runs that passed, or it follows from the finding, as for a
//! lock cycle or a misuse. An edit that depends on what the program is meant to do, such as who owns a block or why a lock is held, is not
//! given. The report then states what was observed.

mod deadlock;
mod race;

use crate::call::{Call, is_statement};
use crate::finding::{Event, Finding, Frame, Misuse};
use crate::frame::user_frame;
use crate::reading;
use crate::text::who;
use deadheat_model::{FindingKind, HarmKind, MisuseKind, Verdict};
use std::fmt;

/// One piece of advice, or an observation.
pub struct Hint {
    text: String,
    basis: Basis,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Basis {
    /// Runs passed in which the change was enforced.
    Tested,
    /// The advice follows from the finding, but was not tested.
    Implied,
    /// The hint only states what was observed, and gives no advice.
    Observed,
}

impl Hint {
    /// The label printed before the hint: `cause:` for an observation, and `help:` for advice.
    pub fn label(&self) -> &'static str {
        if self.basis == Basis::Observed {
            "cause:"
        } else {
            "help:"
        }
    }

    fn new(text: String, is_tested: bool) -> Hint {
        let basis = if is_tested { Basis::Tested } else { Basis::Implied };
        Hint { text, basis }
    }
}

impl fmt::Display for Hint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}{}",
            self.text,
            if self.basis == Basis::Tested { " (tested)" } else { "" }
        )
    }
}

fn tested(text: String) -> Hint {
    Hint::new(text, true)
}

fn untested(text: impl Into<String>) -> Hint {
    Hint::new(text.into(), false)
}

fn observed(text: String) -> Hint {
    let basis = Basis::Observed;
    Hint { text, basis }
}

/// The hints of a proven finding. `others` are the further entries with its cause.
pub fn all(finding: &Finding, others: &[&Finding]) -> Vec<Hint> {
    let further = others.iter().filter_map(|other| other.scenario.as_ref());
    // No structure is meant to allow a race or a use of freed memory.
    let exemption = finding
        .scenario
        .as_ref()
        .filter(|_| {
            [finding]
                .iter()
                .chain(others)
                .all(|entry| entry.accesses.is_empty() && entry.freed.is_none())
        })
        .and_then(|scenario| scenario.hint(further));
    remedies(finding, others)
        .into_iter()
        .chain(exemption.map(untested))
        .collect()
}

fn remedies(finding: &Finding, others: &[&Finding]) -> Vec<Hint> {
    if let Some(ms) = finding
        .needs_stall_ms
        .filter(|_| finding.verdict == deadheat_model::Verdict::Timing)
    {
        let remedy = "wait for the event instead of a time, or allow more time";
        return vec![untested(format!(
            "this failed only when threads stalled for {ms} ms, as they may on a busy machine; {remedy}"
        ))];
    }
    if let Some(weak) = &finding.weak_memory {
        let changes = weak.changes().into_iter().map(|text| Hint::new(text, weak.tested));
        return changes.chain(weak.remedies().into_iter().map(untested)).collect();
    }
    if let Some(window) = finding.window_in_dependency() {
        let (function, before, after) = (
            window.function(),
            reading::place(window.before),
            reading::place(window.after),
        );
        return vec![observed(format!(
            "another thread runs inside {function}, between {before} and {after}; the bug is in that library only if this one call is meant to be atomic"
        ))];
    }
    let atomics = finding.channel.as_ref().and_then(|channel| channel.atomics.as_ref());
    if let Some(hint) = atomics.and_then(race::weak_ordering) {
        return vec![hint];
    }
    let locking = match &finding.accesses[..] {
        [first, second] if finding.verdict > Verdict::Suspected => race::locking(finding, first, second, others),
        _ => None,
    };
    let hint = match (finding.kind, &finding.accesses[..], &finding.misuse) {
        _ if finding.verdict == Verdict::Suspected => None,
        _ if locking.as_ref().is_some_and(|hint| hint.basis != Basis::Observed) => None,
        (_, _, Some(misuse)) => misused(misuse).map(untested),
        (FindingKind::DataRace, [first, second], _) => Some(race::hint(finding, first, second, others)),
        (FindingKind::Deadlock | FindingKind::LostWakeup | FindingKind::Hang, ..) => deadlock::hint(finding)
            .or_else(|| missed_signal(finding))
            .or_else(|| window(finding))
            .or_else(|| order(finding)),
        _ => window(finding)
            .or_else(|| atomicity(finding))
            .or_else(|| freed(finding))
            .or_else(|| order(finding)),
    };
    // Beside a lock that has not passed, general advice would be read as advice to take that lock.
    let hint = hint.filter(|hint| locking.is_none() || hint.basis == Basis::Observed);
    locking.into_iter().chain(hint).collect()
}

fn window(finding: &Finding) -> Option<Hint> {
    let events = finding.window_events()?;
    let (thread, other) = (who(events[0].thread), who(events[1].thread));
    let [opens, observes, late] = events.map(|event| event.at.as_ref().map(Frame::place).unwrap_or_default());
    Some(observed(format!(
        "in this run {other} gets to {observes} after {thread} has passed {opens}, and before {thread} reaches {late}"
    )))
}

fn atomicity(finding: &Finding) -> Option<Hint> {
    let (before, after) = finding.split_steps()?;
    let swap = finding.story.as_ref()?.swap.as_ref()?;
    // Steps in another file's functions may be a library's, and a critical section in their caller would only hide its bug.
    let is_beside = |stack: &Vec<Frame>| Call::of(stack, true).is_some_and(|call| call.at.file == after.file);
    let is_local = [&swap.previous_stack, &swap.first_stack, &swap.second_stack]
        .into_iter()
        .all(is_beside);
    let gap = format!("another thread runs between {} and {}", before.place(), after.place());
    if fails_in_callee(finding, after) {
        return Some(observed(format!(
            "{gap}, and code in another file fails; if that is meant to be thread-safe, the bug is there"
        )));
    }
    (!swap.fails_later).then(|| match is_local {
        true => tested(format!("{gap}; make them one critical section or one atomic operation")),
        false => observed(gap),
    })
}

/// Whether the failure is in the file of a function that the decisive steps call, and not in that of their caller.
fn fails_in_callee(finding: &Finding, caller: &Frame) -> bool {
    let ended = finding
        .ended_at
        .as_ref()
        .and_then(|end| user_frame(&end.stack))
        .cloned();
    let Some(failure) = crate::marks::first_panic(finding).or(ended) else {
        return false;
    };
    let callees = |stack: &&[Frame]| {
        let mut inner = stack.iter().take_while(|frame| frame.file != caller.file);
        inner.any(|frame| is_statement(frame) && frame.file_name() == failure.file_name())
    };
    failure.file_name() != caller.file_name() && finding.swapped_stacks().iter().any(callees)
}

fn freed(finding: &Finding) -> Option<Hint> {
    let block = finding.freed.as_ref()?;
    let used = user_frame(&block.used.stack)?.place();
    let freed = user_frame(&block.freed.as_ref()?.stack)?.place();
    Some(observed(match finding.harm.as_ref()?.kind {
        HarmKind::DoubleFree => format!("{used} frees the block again, after {freed} freed it"),
        _ => format!("{used} uses the block after {freed} freed it"),
    }))
}

fn missed_signal(finding: &Finding) -> Option<Hint> {
    let (wait, signal) = finding.missed_signal()?;
    let (at, from) = (wait.at.as_ref()?.place(), signal.at.as_ref()?.place());
    // What the users of a bare futex or a parked thread have to do is their own protocol's matter.
    let waiter = finding
        .threads
        .iter()
        .find(|waiting| waiting.thread.number == wait.thread)?;
    let is_condition = waiter.wants.kind() == "condition variable"
        || waiter.stack.iter().any(|frame| frame.function.contains("Condvar"));
    let is_ready = finding.ready_threads().is_some() && is_condition;
    Some(match signal.number < wait.number {
        true if is_ready => tested(format!(
            "the signal at {from} comes before the wait at {at}; wait in a loop that tests a condition, and change and test it under the \
             wait's mutex"
        )),
        true => observed(format!("the signal at {from} comes before the wait at {at}")),
        false if is_ready => tested(format!(
            "the signal at {from} wakes one waiter, and not the one at {at}; wake all (broadcast, notify_all)"
        )),
        false => observed(format!(
            "the signal at {from} wakes one waiter, and not the one at {at}"
        )),
    })
}

fn order(finding: &Finding) -> Option<Hint> {
    let step = |event: &Event| {
        let at = event.at.as_ref().filter(|at| is_statement(at))?;
        Some(format!("{} at {}", who(event.thread), at.place()))
    };
    let events = finding
        .misordered_events()
        .filter(|[early, late]| early.at != late.at && finding.passes_with_swapped(early, late));
    let [early, late] = events?.map(step);
    let (early, late) = (early?, late?);
    Some(observed(format!("this run fails because {early} comes before {late}")))
}

fn misused(misuse: &Misuse) -> Option<&'static str> {
    use MisuseKind::*;
    let is_of_another = misuse
        .other
        .as_ref()
        .is_some_and(|other| other.number != misuse.thread.number);
    Some(match misuse.kind {
        DestroyHeld | FreeHeld | StackOfHeld if is_of_another => {
            "keep it alive until every thread that uses it has finished with it"
        }
        UnlockByAnother => "unlock in the thread that locked; to pass a signal between threads, use a semaphore",
        UnlockUnlocked => "remove this unlock, or add the lock that is missing on this path",
        DestroyHeld | FreeHeld | StackOfHeld => "unlock it first, and wait until no other thread uses it",
        DestroyAwaited | UseDestroyed | UseAfterReturn => {
            "keep it alive until every thread that uses it has finished with it"
        }
        WaitUnheld => "lock the mutex before waiting with it",
        TwoMutexes => "use one mutex for all waits on this condition variable",
        JoinJoined | JoinJoining | JoinDetached | DetachDetached | DetachJoined => {
            "join or detach each thread exactly once"
        }
        EndHolding | ExitHolding => "unlock it on every path out of the thread",
        LockHeld => {
            "make the lock exclude other threads; annotate locking after the real operation, and unlocking before it"
        }
        UnlockWrongMode => "unlock it in the mode in which it was locked",
        HeldInWrongContext => "unlock it before this call",
        UseUninitialised => "initialise it before any thread can use it",
        ThreadLeak | HandlerAllocates | HandlerSpoilsErrno => return None,
    })
}
