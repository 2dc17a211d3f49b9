//! What to try, where a finding's evidence points at it.

use crate::finding::{Access, Finding, Frame, Lock, Waiting};
use crate::location::{synchronising_frame, user_frame};
use deadheat_model::{AccessKind, FindingKind, Verdict};

/// The hints of a proven finding.
pub fn all(finding: &Finding) -> Vec<String> {
    if let Some(weak) = &finding.weak_memory {
        return weak.remedies();
    }
    let hint = match (finding.kind, &finding.accesses[..]) {
        _ if finding.verdict == Verdict::Suspected => None,
        (FindingKind::DataRace, [first, second]) => race(first, second),
        (FindingKind::Deadlock, _) => lock_order(&finding.blocked_threads()),
        (FindingKind::AtomicityViolation, _) => atomicity(finding),
        (FindingKind::LostWakeup | FindingKind::Hang, _) => missed_signal(finding),
        _ => None,
    };
    Vec::from_iter(hint)
}

fn place(access: &Access) -> String {
    access
        .user_frames()
        .first()
        .map_or_else(|| access.place(), Frame::place)
}

fn race(first: &Access, second: &Access) -> Option<String> {
    let pairs = [(first, second), (second, first)];
    if let Some((end, used)) = pairs.iter().find(|(one, _)| one.kind == AccessKind::Free) {
        let (used, end) = (place(used), place(end));
        return Some(format!(
            "the access at {used} must be over before the memory's life ends at {end}"
        ));
    }
    let describe = |lock: &Lock| format!("{} {}", lock.kind, lock.name);
    pairs.iter().find_map(|(locked, other)| {
        let (lock, there, here) = (locked.locks.last()?, place(locked), place(other));
        let is_shared = locked
            .locks
            .iter()
            .any(|lock| lock.shared && other.locks.contains(lock));
        match &other.locks[..] {
            [] => Some(format!(
                "the access at {there} holds {}; the one at {here} holds no lock",
                describe(lock)
            )),
            _ if is_shared && locked.kind != AccessKind::Read => {
                Some(format!("the write at {there} holds its lock for reading only"))
            }
            [.., another] if !is_shared => Some(format!(
                "the accesses hold different locks: {} and {}",
                describe(lock),
                describe(another)
            )),
            _ => None,
        }
    })
}

fn lock_order(cycle: &[&Waiting]) -> Option<String> {
    let takes = |waiting: &Waiting| {
        let at = synchronising_frame(&waiting.stack).filter(|_| waiting.holder.is_some() && !waiting.locks.is_empty());
        at.map(Frame::place)
    };
    let [one, other] = cycle else { return None };
    let (one, other) = (takes(one)?, takes(other)?);
    Some(match one == other {
        true => format!("the threads take two locks in opposite orders at {one}; take them in a fixed order"),
        false => format!("{one} and {other} take two locks in opposite orders; use the same order in both"),
    })
}

fn atomicity(finding: &Finding) -> Option<String> {
    let gap = finding.atomicity_gap()?;
    let before = &finding.story.as_ref()?.swap.as_ref()?.previous_stack;
    let before = before
        .iter()
        .find(|frame| frame.function == gap.function)
        .or(user_frame(before))?;
    let (before, gap) = (before.place(), gap.place());
    Some(format!(
        "another thread runs between {before} and {gap}; make them one critical section or one atomic operation"
    ))
}

fn missed_signal(finding: &Finding) -> Option<String> {
    let mut waits = finding.blocked_threads().into_iter();
    let waiting = waits.find(|waiting| waiting.wants.starts_with("condition variable"))?;
    let at = synchronising_frame(&waiting.stack)?.place();
    let events = &finding.story.as_ref()?.events;
    let wait = events.iter().rposition(|event| event.thread == waiting.thread.number)?;
    let signal = events[..wait]
        .iter()
        .rfind(|event| event.does.contains("signals") && event.does.contains(&waiting.wants))?;
    let signal = signal.at.as_ref()?.place();
    Some(format!(
        "the signal at {signal} comes before the wait at {at}; change and check the condition under the wait's mutex"
    ))
}
