//! Advice for threads and tasks that wait for locks.

use super::{FixHint, observation_hint, untested_advice};
use crate::call::Call;
use crate::finding::{Finding, Frame, Waiting};
use crate::text::who;
use crate::{names, words};
use deadheat_model::FindingKind;
use std::collections::BTreeSet;

pub(super) fn deadlock_hint(finding: &Finding) -> Option<FixHint> {
    async_lock_hint(finding)
        .or_else(|| self_deadlock_hint(finding))
        .or_else(|| wait_holding_lock_hint(finding))
        .or_else(|| lock_cycle_hint(finding))
        .or_else(|| unknown_holder_hint(finding))
}

fn waiting_user_frame(waiting: &Waiting) -> Option<Frame> {
    Call::of(&waiting.stack, true).map(|call| call.at)
}

fn wait_location(waiting: &Waiting) -> Option<String> {
    waiting_user_frame(waiting).map(|frame| frame.place())
}

fn is_waiting_for_lock(waiting: &Waiting) -> bool {
    waiting.holder.is_some() && !words::is_join(waiting)
}

/// The hint for a task that awaits an async lock. It gives no advice on lock order, since the holder may be stuck for any reason.
fn async_lock_hint(finding: &Finding) -> Option<FixHint> {
    let task = finding.tasks.iter().find(|task| task.awaits_lock())?;
    let at = task.await_point()?.place();
    Some(observation_hint(match &task.holder {
        Some(holder) => format!(
            "the task at {at} waits for the lock that was taken at {}",
            holder.at.place()
        ),
        None => format!("the task at {at} waits for a lock that is never released"),
    }))
}

/// The hint for a thread that waits for a lock that it already holds. It gives no advice, since either lock call may be the wrong one.
fn self_deadlock_hint(finding: &Finding) -> Option<FixHint> {
    finding.blocked_threads().into_iter().find_map(|waiting| {
        let is_wanted = |name| {
            waiting
                .wants
                .name()
                .is_some_and(|wanted| wanted.names_same_object(name))
        };
        let mut acquisitions = finding.held_lock_acquisitions(waiting).into_iter();
        let first = acquisitions.rfind(|event| event.object.as_ref().is_some_and(is_wanted))?;
        let (taken, again) = (first.at.as_ref()?, waiting_user_frame(waiting)?);
        let is_holder = |frame: &&Frame| frame.function == taken.function && frame.function != again.function;
        let call = waiting.stack.iter().find(is_holder);
        let call = call.map(|frame| format!(", inside the call at {}", frame.place()));
        Some(observation_hint(format!(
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
fn wait_holding_lock_hint(finding: &Finding) -> Option<FixHint> {
    finding
        .threads
        .iter()
        .filter(|blocked| is_waiting_for_lock(blocked))
        .find_map(|blocked| {
            let holder = finding
                .threads
                .iter()
                .find(|t| Some(t.thread.number) == blocked.holder)?;
            // Idle workers queue for a lock under which one of them waits for work.
            let function = |waiting| waiting_user_frame(waiting).map(|frame| frame.function);
            if is_waiting_for_lock(holder)
                || function(holder) == function(blocked) && holder.thread.start == blocked.thread.start
            {
                return None;
            }
            let text = format!(
                "{} holds {} while it waits at {}, and {} needs it",
                who(holder.thread.number),
                blocked.wants,
                wait_location(holder)?,
                who(blocked.thread.number)
            );
            // Only a join says which thread would end the wait.
            Some(match holder.holder == Some(blocked.thread.number) {
                true => untested_advice(format!("{text}; unlock it before waiting")),
                false => observation_hint(text),
            })
        })
}

fn lock_cycle_hint(finding: &Finding) -> Option<FixHint> {
    let cycle = finding.blocked_threads();
    let is_link = |waiting: &&Waiting| is_waiting_for_lock(waiting) && waiting.holder != Some(waiting.thread.number);
    if cycle.len() < 2 || !cycle.iter().all(is_link) {
        return None;
    }
    let places: BTreeSet<String> = cycle.iter().filter_map(|waiting| wait_location(waiting)).collect();
    Some(match (&cycle[..], places.len()) {
        ([one, other], 2) => untested_advice(format!(
            "{} is taken before {} at {}, and after it at {}; use one order everywhere, or unlock the first before taking the second",
            other.wants,
            one.wants,
            wait_location(one)?,
            wait_location(other)?
        )),
        (_, 1) if cycle.iter().all(|waiting| is_waiting_in_reentrant_call(waiting)) => observation_hint(format!(
            "each thread holds one lock from {0} while it makes a call that comes to {0} for another",
            places.first()?
        )),
        (_, 1) => untested_advice(format!(
            "the threads take the same locks in different orders at {}; take them in a fixed order, such as by address",
            places.first()?
        )),
        _ => untested_advice(
            "the threads take their locks in a cycle; choose one order of these locks and keep to it everywhere",
        ),
    })
}

/// Whether the waiting function has called itself, usually through a callback. No lock order can be chosen in that case.
fn is_waiting_in_reentrant_call(waiting: &Waiting) -> bool {
    let Some(at) = waiting_user_frame(waiting) else {
        return false;
    };
    let function = names::function(&at.function);
    let is_same = |frame: &&Frame| names::function(&frame.function) == function && frame.file == at.file;
    waiting.stack.iter().filter(is_same).count() > 1
}

/// The hint for a deadlock in which a single thread waits for a lock whose holder is not known.
fn unknown_holder_hint(finding: &Finding) -> Option<FixHint> {
    let [only] = finding.blocked_threads()[..] else {
        return None;
    };
    let at = wait_location(only).filter(|_| finding.kind == FindingKind::Deadlock && only.holder.is_none())?;
    Some(observation_hint(format!(
        "the call at {at} waits for a lock that no thread releases; a guard that is still alive may hold it"
    )))
}
