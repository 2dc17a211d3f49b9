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

/// A line printed with a finding: either advice on how to fix the bug, or a statement of what was observed.
pub struct FixHint {
    text: String,
    basis: HintBasis,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum HintBasis {
    /// The advice was tested: runs in which the suggested change was enforced have passed.
    Tested,
    /// The advice follows from the finding, but was not tested.
    Implied,
    /// The hint only states what was observed, and gives no advice.
    Observed,
}

impl FixHint {
    /// The label printed before the hint: `cause:` for an observation, and `help:` for advice.
    pub fn label(&self) -> &'static str {
        if self.basis == HintBasis::Observed {
            "cause:"
        } else {
            "help:"
        }
    }

    fn new(text: String, is_tested: bool) -> FixHint {
        let basis = if is_tested {
            HintBasis::Tested
        } else {
            HintBasis::Implied
        };
        FixHint { text, basis }
    }
}

impl fmt::Display for FixHint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}{}",
            self.text,
            if self.basis == HintBasis::Tested {
                " (tested)"
            } else {
                ""
            }
        )
    }
}

fn tested_advice(text: String) -> FixHint {
    FixHint::new(text, true)
}

fn untested_advice(text: impl Into<String>) -> FixHint {
    FixHint::new(text.into(), false)
}

fn observation_hint(text: String) -> FixHint {
    let basis = HintBasis::Observed;
    FixHint { text, basis }
}

/// All fix advice and observations for a proven finding. `others` are the further findings with the same root cause.
pub fn hints_for_finding(finding: &Finding, others: &[&Finding]) -> Vec<FixHint> {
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
        .and_then(|scenario| scenario.hint_to_allow_intended_behaviour(further));
    fix_hints(finding, others)
        .into_iter()
        .chain(exemption.map(untested_advice))
        .collect()
}

fn fix_hints(finding: &Finding, others: &[&Finding]) -> Vec<FixHint> {
    if let Some(ms) = finding
        .needs_stall_ms
        .filter(|_| finding.verdict == deadheat_model::Verdict::Timing)
    {
        let remedy = "wait for the event instead of a fixed time";
        return vec![untested_advice(format!(
            "this failed only when threads stalled for {ms} ms, as they may on a busy machine; {remedy}"
        ))];
    }
    if let Some(weak) = &finding.weak_memory {
        let changes = weak
            .ordering_advice_lines()
            .into_iter()
            .map(|text| FixHint::new(text, weak.tested));
        return changes
            .chain(weak.spurious_event_advice_lines().into_iter().map(untested_advice))
            .collect();
    }
    if let Some(window) = finding.preemption_in_dependency() {
        let (function, before, after) = (
            window.function_label(),
            reading::place(window.before),
            reading::place(window.after),
        );
        return vec![observation_hint(format!(
            "another thread runs inside {function}, between {before} and {after}; the bug is in that library only if this one call is meant to be atomic"
        ))];
    }
    let atomics = finding.channel.as_ref().and_then(|channel| channel.atomics.as_ref());
    if let Some(hint) = atomics.and_then(race::weak_ordering_hint) {
        return vec![hint];
    }
    let locking = match &finding.accesses[..] {
        [first, second] if finding.verdict > Verdict::Suspected => race::locking_hint(finding, first, second, others),
        _ => None,
    };
    let hint = match (finding.kind, &finding.accesses[..], &finding.misuse) {
        _ if finding.verdict == Verdict::Suspected => None,
        _ if locking.as_ref().is_some_and(|hint| hint.basis != HintBasis::Observed) => None,
        (_, _, Some(misuse)) => advice_for_misuse(misuse).map(untested_advice),
        (FindingKind::DataRace, [first, second], _) => Some(race::general_race_hint(finding, first, second, others)),
        (FindingKind::Deadlock | FindingKind::LostWakeup | FindingKind::Hang, ..) => deadlock::deadlock_hint(finding)
            .or_else(|| missed_signal_hint(finding))
            .or_else(|| preemption_window_hint(finding))
            .or_else(|| order_violation_hint(finding)),
        _ => preemption_window_hint(finding)
            .or_else(|| atomicity_violation_hint(finding))
            .or_else(|| use_after_free_hint(finding))
            .or_else(|| order_violation_hint(finding)),
    };
    // Beside a lock that has not passed, general advice would be read as advice to take that lock.
    let hint = hint.filter(|hint| locking.is_none() || hint.basis == HintBasis::Observed);
    locking.into_iter().chain(hint).collect()
}

fn preemption_window_hint(finding: &Finding) -> Option<FixHint> {
    let events = finding.events_around_preemption()?;
    let (thread, other) = (who(events[0].thread), who(events[1].thread));
    let [opens, observes, late] = events.map(|event| event.at.as_ref().map(Frame::place).unwrap_or_default());
    Some(observation_hint(format!(
        "in this run {other} gets to {observes} after {thread} has passed {opens}, and before {thread} reaches {late}"
    )))
}

fn atomicity_violation_hint(finding: &Finding) -> Option<FixHint> {
    let (before, after) = finding.atomicity_violation_frames()?;
    let swap = finding.story.as_ref()?.swap.as_ref()?;
    // Steps in another file's functions may be a library's, and a critical section in their caller would only hide its bug.
    let is_beside = |stack: &Vec<Frame>| Call::of(stack, true).is_some_and(|call| call.at.file == after.file);
    let is_local = [&swap.previous_stack, &swap.first_stack, &swap.second_stack]
        .into_iter()
        .all(is_beside);
    let gap = format!("another thread runs between {} and {}", before.place(), after.place());
    if is_failure_in_callee_file(finding, after) {
        return Some(observation_hint(format!(
            "{gap}, and code in another file fails; if that is meant to be thread-safe, the bug is there"
        )));
    }
    (!swap.fails_later).then(|| match is_local {
        true => tested_advice(format!("{gap}; make them one critical section or one atomic operation")),
        false => observation_hint(gap),
    })
}

/// Whether the failure is in the source file of a function called by the two steps whose order decides it, and not in the file of `caller`.
fn is_failure_in_callee_file(finding: &Finding, caller: &Frame) -> bool {
    let ended = finding
        .ended_at
        .as_ref()
        .and_then(|end| user_frame(&end.stack))
        .cloned();
    let Some(failure) = crate::marks::first_panic_location(finding).or(ended) else {
        return false;
    };
    let callees = |stack: &&[Frame]| {
        let mut inner = stack.iter().take_while(|frame| frame.file != caller.file);
        inner.any(|frame| is_statement(frame) && frame.file_name() == failure.file_name())
    };
    failure.file_name() != caller.file_name() && finding.swapped_stacks().iter().any(callees)
}

fn use_after_free_hint(finding: &Finding) -> Option<FixHint> {
    let block = finding.freed.as_ref()?;
    let used = user_frame(&block.used.stack)?.place();
    let freed = user_frame(&block.freed.as_ref()?.stack)?.place();
    Some(observation_hint(match finding.harm.as_ref()?.kind {
        HarmKind::DoubleFree => format!("{used} frees the block again, after {freed} freed it"),
        _ => format!("{used} uses the block after {freed} freed it"),
    }))
}

fn missed_signal_hint(finding: &Finding) -> Option<FixHint> {
    let (wait, signal) = finding.missed_signal()?;
    let (at, from) = (wait.at.as_ref()?.place(), signal.at.as_ref()?.place());
    // What the users of a bare futex or a parked thread have to do is their own protocol's matter.
    let waiter = finding
        .threads
        .iter()
        .find(|waiting| waiting.thread.number == wait.thread)?;
    let is_condition = waiter.wants.kind() == "condition variable"
        || waiter.stack.iter().any(|frame| frame.function.contains("Condvar"));
    let is_ready = finding.threads_that_missed_wake_up().is_some() && is_condition;
    Some(match signal.number < wait.number {
        true if is_ready => tested_advice(format!(
            "the signal at {from} comes before the wait at {at}; wait in a loop that tests a condition, and change and test it under the \
             wait's mutex"
        )),
        true => observation_hint(format!("the signal at {from} comes before the wait at {at}")),
        false if is_ready => tested_advice(format!(
            "the signal at {from} wakes one waiter, and not the one at {at}; wake all (broadcast, notify_all)"
        )),
        false => observation_hint(format!(
            "the signal at {from} wakes one waiter, and not the one at {at}"
        )),
    })
}

fn order_violation_hint(finding: &Finding) -> Option<FixHint> {
    let step = |event: &Event| {
        let at = event.at.as_ref().filter(|at| is_statement(at))?;
        Some(format!("{} at {}", who(event.thread), at.place()))
    };
    let events = finding
        .misordered_events()
        .filter(|[early, late]| early.at != late.at && finding.has_passing_run_if_swapped(early, late));
    let [early, late] = events?.map(step);
    let (early, late) = (early?, late?);
    Some(observation_hint(format!(
        "this run fails because {early} comes before {late}"
    )))
}

fn advice_for_misuse(misuse: &Misuse) -> Option<&'static str> {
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
