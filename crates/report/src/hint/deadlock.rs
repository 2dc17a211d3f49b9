//! Advice for threads and tasks that wait for locks.

use super::{Hint, observed, untested};
use crate::call::Call;
use crate::finding::{Finding, Frame, Waiting};
use crate::text::who;
use crate::{names, words};
use deadheat_model::FindingKind;
use std::collections::BTreeSet;

pub(super) fn hint(finding: &Finding) -> Option<Hint> {
    task(finding)
        .or_else(|| relock(finding))
        .or_else(|| wait_under_lock(finding))
        .or_else(|| cycle(finding))
        .or_else(|| library_lock(finding))
}

fn statement(waiting: &Waiting) -> Option<Frame> {
    Call::of(&waiting.stack, true).map(|call| call.at)
}

fn place(waiting: &Waiting) -> Option<String> {
    statement(waiting).map(|frame| frame.place())
}

fn is_for_lock(waiting: &Waiting) -> bool {
    waiting.holder.is_some() && !words::is_join(waiting)
}

/// The hint for a task that awaits an async lock. It gives no advice on lock order, since the holder may be stuck for any reason.
fn task(finding: &Finding) -> Option<Hint> {
    let task = finding.tasks.iter().find(|task| task.awaits_lock())?;
    let at = task.await_point()?.place();
    Some(observed(match &task.holder {
        Some(holder) => format!(
            "the task at {at} waits for the lock that was taken at {}",
            holder.at.place()
        ),
        None => format!("the task at {at} waits for a lock that is never released"),
    }))
}

/// The hint for a thread that waits for a lock that it already holds. It gives no advice, since either lock call may be the wrong one.
fn relock(finding: &Finding) -> Option<Hint> {
    finding.blocked_threads().into_iter().find_map(|waiting| {
        let is_wanted = |name| waiting.wants.name().is_some_and(|wanted| wanted.is_same(name));
        let mut acquisitions = finding.acquisitions(waiting).into_iter();
        let first = acquisitions.rfind(|event| event.object.as_ref().is_some_and(is_wanted))?;
        let (taken, again) = (first.at.as_ref()?, statement(waiting)?);
        let is_holder = |frame: &&Frame| frame.function == taken.function && frame.function != again.function;
        let call = waiting.stack.iter().find(is_holder);
        let call = call.map(|frame| format!(", inside the call at {}", frame.place()));
        Some(observed(format!(
            "{} still holds {} {} from {} when it locks it again at {}{}",
            who(waiting.thread.number),
            waiting.wants.kind(),
            first.object.as_ref()?,
            taken.place(),
            again.place(),
            call.unwrap_or_default()
        )))
    })
}

/// The hint for a thread that waits for something other than a lock, while it holds a lock that another thread needs.
fn wait_under_lock(finding: &Finding) -> Option<Hint> {
    finding
        .threads
        .iter()
        .filter(|blocked| is_for_lock(blocked))
        .find_map(|blocked| {
            let holder = finding
                .threads
                .iter()
                .find(|t| Some(t.thread.number) == blocked.holder)?;
            // Idle workers queue for a lock under which one of them waits for work.
            let function = |waiting| statement(waiting).map(|frame| frame.function);
            if is_for_lock(holder)
                || function(holder) == function(blocked) && holder.thread.start == blocked.thread.start
            {
                return None;
            }
            let text = format!(
                "{} holds {} while it waits at {}, and {} needs it",
                who(holder.thread.number),
                blocked.wants,
                place(holder)?,
                who(blocked.thread.number)
            );
            // Only a join says which thread would end the wait.
            Some(match holder.holder == Some(blocked.thread.number) {
                true => untested(format!("{text}; unlock it before waiting")),
                false => observed(text),
            })
        })
}

fn cycle(finding: &Finding) -> Option<Hint> {
    let cycle = finding.blocked_threads();
    let is_link = |waiting: &&Waiting| is_for_lock(waiting) && waiting.holder != Some(waiting.thread.number);
    if cycle.len() < 2 || !cycle.iter().all(is_link) {
        return None;
    }
    let places: BTreeSet<String> = cycle.iter().filter_map(|waiting| place(waiting)).collect();
    Some(match (&cycle[..], places.len()) {
        ([one, other], 2) => untested(format!(
            "{} is taken before {} at {}, and after it at {}; use one order everywhere, or unlock the first before taking the second",
            other.wants,
            one.wants,
            place(one)?,
            place(other)?
        )),
        (_, 1) if cycle.iter().all(|waiting| is_reentered(waiting)) => observed(format!(
            "each thread holds one lock from {0} while it makes a call that comes to {0} for another",
            places.first()?
        )),
        (_, 1) => untested(format!(
            "the threads take the same locks in different orders at {}; take them in a fixed order, such as by address",
            places.first()?
        )),
        _ => untested(
            "the threads take their locks in a cycle; choose one order of these locks and keep to it everywhere",
        ),
    })
}

/// Whether the waiting function has called itself, usually through a callback. No lock order can be chosen in that case.
fn is_reentered(waiting: &Waiting) -> bool {
    let Some(at) = statement(waiting) else { return false };
    let function = names::function(&at.function);
    let is_same = |frame: &&Frame| names::function(&frame.function) == function && frame.file == at.file;
    waiting.stack.iter().filter(is_same).count() > 1
}

/// The hint for a deadlock in which a single thread waits for a lock whose holder is not known.
fn library_lock(finding: &Finding) -> Option<Hint> {
    let [only] = finding.blocked_threads()[..] else {
        return None;
    };
    let at = place(only).filter(|_| finding.kind == FindingKind::Deadlock && only.holder.is_none())?;
    Some(observed(format!(
        "the call at {at} waits for a lock that no thread releases; a guard that is still alive may hold it"
    )))
}
