//! What to try, where a finding's evidence points at it.
//!
//! Advice was enforced in runs that passed, or it follows from the finding, as for a lock cycle or a misuse. What is known of only one
//! schedule is an observation, since the program may fail in another one too.

mod race;

use crate::call::{Call, Effect, is_statement};
use crate::finding::{Event, Finding, Frame, Lock, Misuse, Waiting};
use crate::frame::user_frame;
use crate::text::who;
use crate::{reading, words};
use deadheat_model::{FindingKind, HarmKind, MisuseKind, Verdict};
use std::collections::BTreeSet;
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
    /// It follows from the finding.
    Implied,
    /// It is no advice.
    Observed,
}

impl Hint {
    /// The word before it.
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
    let exemption = finding
        .scenario
        .as_ref()
        .filter(|_| finding.accesses.is_empty())
        .and_then(|scenario| scenario.hint());
    remedies(finding, others)
        .into_iter()
        .chain(exemption.map(untested))
        .collect()
}

fn remedies(finding: &Finding, others: &[&Finding]) -> Vec<Hint> {
    if let Some(ms) = finding.needs_stall_ms {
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
    if let Some(events) = finding.window_events() {
        let (thread, other) = (who(events[0].thread), who(events[1].thread));
        let [opens, observes, late] = events.map(|event| event.at.as_ref().map(Frame::place).unwrap_or_default());
        return vec![observed(format!(
            "{other} continues at {observes} as soon as {thread} has passed {opens}, but it needs {thread} to have passed {late}"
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
        (FindingKind::Deadlock, ..) => deadlock(finding).map(untested).or_else(|| order(finding)),
        (FindingKind::LostWakeup | FindingKind::Hang, ..) => deadlock(finding)
            .map(untested)
            .or_else(|| missed_signal(finding))
            .or_else(|| order(finding)),
        _ => atomicity(finding).or_else(|| freed(finding)).or_else(|| order(finding)),
    };
    locking.into_iter().chain(hint).collect()
}

fn deadlock(finding: &Finding) -> Option<String> {
    let task = finding.tasks.iter().find(|task| task.awaits_lock());
    if let Some((at, holder)) = task.and_then(|task| task.await_point().zip(task.holder.as_ref())) {
        return Some(format!(
            "the task at {} waits for the lock that was taken at {}; take locks in one fixed order, and none twice",
            at.place(),
            holder.at.place()
        ));
    }
    if let Some(at) = task.and_then(|task| task.await_point()).map(Frame::place) {
        return Some(format!(
            "the task at {at} waits for a lock that is never released; take locks in one fixed order, and none twice"
        ));
    }
    let cycle = finding.blocked_threads();
    let at = |waiting: &Waiting| Call::of(&waiting.stack, true).map(|call| call.at.place());
    let is_for_lock = |waiting: &&Waiting| waiting.holder.is_some() && !words::is_join(waiting);
    if let Some(again) = cycle.iter().find(|waiting| holds_wanted(finding, waiting)) {
        let remedy = "lock it only once, at the first place, for writing if either use writes";
        let is_plain = again.wants.kind() == "mutex" || again.wants.kind() == "spin lock";
        let remedy = if is_plain {
            "lock it only once, at the first place"
        } else {
            remedy
        };
        return Some(format!(
            "at {} the thread locks what it holds already; {remedy}, and unlock it once",
            at(again)?
        ));
    }
    // A thread that waits for something other than a lock, and keeps a lock from another thread.
    for blocked in finding.threads.iter().filter(is_for_lock) {
        let holder = finding.threads.iter().find(|t| Some(t.thread.number) == blocked.holder);
        // Idle workers queue for a lock under which one of them waits for work. The next would only wait there too.
        let function = |waiting: &Waiting| Call::of(&waiting.stack, true).map(|call| call.at.function);
        let is_alike =
            |holder: &Waiting| function(holder) == function(blocked) && holder.thread.start == blocked.thread.start;
        if let Some(holder) = holder.filter(|holder| !is_for_lock(holder) && !is_alike(holder)) {
            let (thread, lock) = (who(holder.thread.number), &blocked.wants);
            return Some(format!(
                "{thread} holds {lock} while it waits at {}, and {} needs it; unlock it before waiting",
                at(holder)?,
                who(blocked.thread.number)
            ));
        }
    }
    let places: BTreeSet<String> = cycle.iter().filter_map(|waiting| at(waiting)).collect();
    if cycle.len() < 2 || !cycle.iter().all(is_for_lock) {
        let is_in_library_lock =
            finding.kind == FindingKind::Deadlock && matches!(&cycle[..], [only] if only.holder.is_none());
        let places = Vec::from_iter(places).join(" and ");
        return (is_in_library_lock && !places.is_empty())
            .then(|| format!("a lock that is still held blocks the call at {places}; drop other guards before it"));
    }
    Some(match (&cycle[..], places.len()) {
        ([one, other], 2) => format!(
            "take {} before {} everywhere, as at {}; {} uses the opposite order",
            other.wants,
            one.wants,
            at(one)?,
            at(other)?
        ),
        (_, 1) if cycle.iter().all(|waiting| is_reentered(waiting)) => format!(
            "each thread holds one lock from {0} while it makes a call that comes to {0} for another; do not hold the lock during that call",
            places.first()?
        ),
        (_, 1) => format!(
            "the threads take the same locks in different orders at {}; take them in a fixed order, such as by address",
            places.first()?
        ),
        _ => {
            "the threads take their locks in a cycle; choose one order of these locks and keep to it everywhere".into()
        }
    })
}

/// Whether the function that waits has called itself, mostly through a callback. No order of locks can be chosen there.
fn is_reentered(waiting: &Waiting) -> bool {
    let Some(call) = Call::of(&waiting.stack, true) else {
        return false;
    };
    let function = crate::names::function(&call.at.function);
    let is_same = |frame: &&Frame| crate::names::function(&frame.function) == function && frame.file == call.at.file;
    waiting.stack.iter().filter(is_same).count() > 1
}

fn holds_wanted(finding: &Finding, waiting: &Waiting) -> bool {
    let last = finding
        .events()
        .iter()
        .rfind(|event| event.thread == waiting.thread.number);
    let waits_for_own = |event: &Event| event.effect == Some(Effect::Waits) && waiting.holds_object_of(event);
    let is_wanted = |lock: &Lock| {
        waiting.wants.kind() == lock.kind && waiting.wants.name().is_some_and(|name| name.is_same(&lock.name))
    };
    waiting.holder == Some(waiting.thread.number)
        || waiting.locks.iter().any(is_wanted)
        || last.is_some_and(waits_for_own)
}

fn atomicity(finding: &Finding) -> Option<Hint> {
    let (before, after) = finding.split_steps()?;
    let is_in_callee = fails_in_callee(finding, after);
    let (before, after) = (before.place(), after.place());
    if is_in_callee {
        return Some(observed(format!(
            "another thread runs between {before} and {after}, and code in another file fails; if that is meant to be thread-safe, the bug is there"
        )));
    }
    let is_enough = !finding.story.as_ref()?.swap.as_ref()?.fails_later;
    is_enough.then(|| {
        tested(format!(
            "another thread runs between {before} and {after}; make them one critical section or one atomic operation"
        ))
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
    Some(match finding.harm.as_ref()?.kind {
        HarmKind::DoubleFree => untested(format!(
            "give the block one owner: clear the shared pointer before {freed} frees it"
        )),
        _ => untested(format!(
            "{used} uses the block after {freed} freed it; free it only when no thread can reach it any more"
        )),
    })
}

fn missed_signal(finding: &Finding) -> Option<Hint> {
    let (wait, signal) = finding.missed_signal()?;
    let (at, from) = (wait.at.as_ref()?.place(), signal.at.as_ref()?.place());
    let is_ready = finding.ready_threads().is_some();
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
        DestroyAwaited => "wake the waiting threads and join them first",
        UseDestroyed | UseAfterReturn => "keep it alive until every thread that uses it has finished with it",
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
