//! What to try, where a finding's evidence points at it.

use crate::call::{Call, Effect, is_statement};
use crate::evidence::without_description;
use crate::finding::{Access, Event, Finding, Frame, Lock, Waiting};
use crate::location::user_frame;
use crate::story::who;
use crate::{reading, words};
use deadheat_model::{AccessKind, Evidence, FindingKind, HarmKind, MisuseKind, Verdict};
use std::collections::BTreeSet;

/// The hints of a proven finding. `others` are the further entries with its cause.
pub fn all(finding: &Finding, others: &[&Finding]) -> Vec<String> {
    let exemption = finding
        .scenario
        .as_ref()
        .filter(|_| finding.accesses.is_empty())
        .and_then(|scenario| scenario.hint());
    remedies(finding, others).into_iter().chain(exemption).collect()
}

fn remedies(finding: &Finding, others: &[&Finding]) -> Vec<String> {
    if let Some(ms) = finding.needs_stall_ms {
        let remedy = "wait for the event instead of a time, or allow more time";
        return vec![format!(
            "this failed only when threads stalled for {ms} ms, as they may on a busy machine; {remedy}"
        )];
    }
    if let Some(weak) = &finding.weak_memory {
        return weak.remedies();
    }
    if let Some(window) = finding.window_in_dependency() {
        let (function, before, after) = (
            window.function(),
            reading::place(window.before),
            reading::place(window.after),
        );
        return vec![format!(
            "another thread runs inside {function}, between {before} and {after}; if the call is meant to be atomic, the bug is in that library"
        )];
    }
    if let Some(events) = finding.window_events() {
        let (thread, other) = (who(events[0].thread), who(events[1].thread));
        let [opens, observes, late] = events.map(|event| event.at.as_ref().map(Frame::place).unwrap_or_default());
        return vec![format!(
            "{other} continues at {observes} as soon as {thread} has passed {opens}, but it needs {thread} to have passed {late}"
        )];
    }
    let hint = match (finding.kind, &finding.accesses[..], &finding.misuse) {
        _ if finding.verdict == Verdict::Suspected => None,
        (_, _, Some(misuse)) => misused(misuse.kind).map(String::from),
        (FindingKind::DataRace, [first, second], _) => Some(race(first, second, others)),
        (FindingKind::Deadlock, ..) => deadlock(finding).or_else(|| order(finding)),
        (FindingKind::LostWakeup | FindingKind::Hang, ..) => deadlock(finding)
            .or_else(|| missed_signal(finding))
            .or_else(|| order(finding)),
        _ => atomicity(finding).or_else(|| freed(finding)).or_else(|| order(finding)),
    };
    // Accesses that never met may be kept apart by a flag whose ordering is too weak.
    let is_apart = finding.evidence == Some(Evidence::Unordered) && finding.accesses.iter().all(|a| a.locks.is_empty());
    let flag = is_apart
        .then(|| "if one thread waits for an atomic flag, store that with release and load it with acquire".into());
    hint.into_iter().chain(flag).collect()
}

fn place(access: &Access) -> String {
    let frames = access.user_frames();
    frames.first().map_or_else(|| access.place(), Frame::place)
}

fn race(first: &Access, second: &Access, others: &[&Finding]) -> String {
    let pairs = [(first, second), (second, first)];
    if let Some((end, used)) = pairs.iter().find(|(one, _)| one.kind == AccessKind::Free) {
        let (used, end) = (place(used), place(end));
        return format!(
            "the access at {used} must be over before {end} frees the memory; wait for it, or share ownership"
        );
    }
    let destroys = |access: &Access| access.user_frames().iter().any(|frame| frame.function.contains("::~"));
    if let Some((_, used)) = pairs.iter().find(|(one, other)| destroys(one) && !destroys(other)) {
        return format!(
            "the access at {} must be over before the object's destructor runs; make it before the owner can go on, or share ownership",
            place(used)
        );
    }
    if let Some((_, used)) = pairs
        .iter()
        .find(|(_, used)| used.sync_object && used.kind == AccessKind::Read)
    {
        return format!(
            "initialise the object before the thread at {} can use it, and destroy it only after that call has returned",
            place(used)
        );
    }
    if let Some(hint) = pairs.iter().find_map(|(locked, other)| locksets(locked, other, others)) {
        return hint;
    }
    if let Some((_, plain)) = pairs.iter().find(|(one, other)| one.atomic && !other.atomic) {
        return format!(
            "the other access is atomic; make the one at {} atomic too",
            place(plain)
        );
    }
    if first.function.contains(".omp") || first.function.contains("._omp_fn") {
        return "the threads of the region share this memory; use a reduction, private, atomic or critical".into();
    }
    let remedy = match first.is_direct() && second.is_direct() {
        true => "hold one mutex at both, make the variable atomic",
        false => "hold one mutex around both calls",
    };
    format!("nothing orders the two accesses; {remedy}, or let one thread wait for the other")
}

fn locksets(locked: &Access, other: &Access, entries: &[&Finding]) -> Option<String> {
    let is_same = |a: &Lock, b: &Lock| without_description(&a.name) == without_description(&b.name);
    let holds = |access: &Access, lock: &Lock| access.locks.iter().any(|held| is_same(held, lock));
    let (lock, there, here) = (locked.locks.last()?, place(locked), place(other));
    if let Some(common) = locked.locks.iter().find(|lock| holds(other, lock)) {
        let is_faulty = common.shared && locked.kind != AccessKind::Read;
        return is_faulty.then(|| {
            format!(
                "the write at {there} holds {}; lock it for writing",
                words::lock(common)
            )
        });
    }
    let name = format!("{} {}", lock.kind, lock.name);
    if let Some(another) = other.locks.last() {
        let another = format!("{} {}", another.kind, another.name);
        return Some(format!(
            "the accesses hold different locks, {name} and {another}; hold the same one at both"
        ));
    }
    let accesses = entries.iter().flat_map(|entry| &entry.accesses).chain([locked]);
    let places: BTreeSet<String> = accesses.filter(|access| holds(access, lock)).map(place).collect();
    let holders = match places.len() {
        1 => format!("the access at {there} holds"),
        count => format!("{count} other accesses hold"),
    };
    Some(format!(
        "{holders} {name}; the one at {here} does not, so lock it there too"
    ))
}

fn deadlock(finding: &Finding) -> Option<String> {
    let task = finding.tasks.iter().find(|task| task.awaits_lock());
    if let Some(at) = task.and_then(|task| task.await_point()).map(Frame::place) {
        return Some(format!(
            "the task at {at} waits for a lock that is never released; take locks in one fixed order, and none twice"
        ));
    }
    let cycle = finding.blocked_threads();
    let at = |waiting: &Waiting| Call::of(&waiting.stack, true).map(|call| call.at.place());
    let is_for_lock = |waiting: &&Waiting| waiting.holder.is_some() && !words::is_join(waiting);
    if let Some(again) = cycle.iter().find(|waiting| holds_wanted(finding, waiting)) {
        return Some(format!(
            "at {} the thread locks what it holds already; unlock it first, or reuse the lock that is held",
            at(again)?
        ));
    }
    // A thread that waits for something other than a lock, and keeps a lock from another thread.
    for blocked in finding.threads.iter().filter(is_for_lock) {
        let holder = finding.threads.iter().find(|t| Some(t.thread.number) == blocked.holder);
        if let Some(holder) = holder.filter(|holder| !is_for_lock(holder)) {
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
        let is_in_library_lock = finding.kind == FindingKind::Deadlock && cycle.iter().all(|w| w.holder.is_none());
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
        (_, 1) => format!(
            "the threads take the same locks in different orders at {}; take them in a fixed order, such as by address",
            places.first()?
        ),
        _ => {
            "the threads take their locks in a cycle; choose one order of these locks and keep to it everywhere".into()
        }
    })
}

fn holds_wanted(finding: &Finding, waiting: &Waiting) -> bool {
    let last = finding
        .events()
        .iter()
        .rfind(|event| event.thread == waiting.thread.number);
    let waits_for_own = |event: &Event| event.effect == Some(Effect::Waits) && waiting.holds_object_of(event);
    let wanted = without_description(waiting.wants.split(" behind ").next().unwrap_or_default());
    let is_wanted = |lock: &Lock| wanted == format!("{} {}", lock.kind, without_description(&lock.name));
    waiting.holder == Some(waiting.thread.number)
        || waiting.locks.iter().any(is_wanted)
        || last.is_some_and(waits_for_own)
}

fn atomicity(finding: &Finding) -> Option<String> {
    let (before, after) = finding.split_steps()?;
    let (before, after) = (before.place(), after.place());
    Some(format!(
        "another thread runs between {before} and {after}; make them one critical section or one atomic operation"
    ))
}

fn freed(finding: &Finding) -> Option<String> {
    let block = finding.freed.as_ref()?;
    let used = user_frame(&block.used.stack)?.place();
    let freed = user_frame(&block.freed.as_ref()?.stack)?.place();
    Some(match finding.harm.as_ref()?.kind {
        HarmKind::DoubleFree => format!("give the block one owner: clear the shared pointer before {freed} frees it"),
        _ => format!("{used} uses the block after {freed} freed it; free it only when no thread can reach it any more"),
    })
}

fn missed_signal(finding: &Finding) -> Option<String> {
    let (wait, signal) = finding.missed_signal()?;
    let (at, from) = (wait.at.as_ref()?.place(), signal.at.as_ref()?.place());
    Some(match signal.number < wait.number {
        true => format!(
            "the signal at {from} comes before the wait at {at}; wait in a loop that tests a condition, and change and \
             test it under the wait's mutex"
        ),
        false => {
            format!("the signal at {from} wakes one waiter, and not the one at {at}; wake all (broadcast, notify_all)")
        }
    })
}

fn order(finding: &Finding) -> Option<String> {
    let step = |event: &Event| {
        let at = event.at.as_ref().filter(|at| is_statement(at))?;
        Some(format!("{} at {}", who(event.thread), at.place()))
    };
    let [early, late] = finding.misordered_events()?.map(step);
    let (early, late) = (early?, late?);
    Some(format!(
        "the program fails if {early} comes before {late}; enforce the other order, or make it correct in both"
    ))
}

fn misused(kind: MisuseKind) -> Option<&'static str> {
    use MisuseKind::*;
    Some(match kind {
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
