//! What each thread contributes to a finding, and where. The source excerpts and the list of stacks are made of these.

use super::Badge;
use super::excerpt::Mark;
use crate::finding::{Finding, Frame, Lock, Thread};
use crate::location::{synchronising_frame, user_frame};
use crate::{freed_block, story, words};
use deadheat_model::Verdict;
use std::collections::BTreeSet;

pub struct Party<'a> {
    pub badge: Option<Badge>,
    pub thread: Option<&'a Thread>,
    pub does: String,
    pub stack: &'a [Frame],
    /// Where the source is marked. None for what is only listed with its stack.
    marked: Option<Frame>,
}

impl<'a> Party<'a> {
    fn new(thread: Option<u32>, does: impl Into<String>, stack: &'a [Frame]) -> Party<'a> {
        Party {
            badge: thread.map(Badge),
            thread: None,
            does: does.into(),
            stack,
            marked: None,
        }
    }

    fn of(thread: &'a Thread, does: impl Into<String>, stack: &'a [Frame]) -> Party<'a> {
        Party {
            thread: Some(thread),
            ..Party::new(Some(thread.number), does, stack)
        }
    }

    fn at(self, frame: Option<&Frame>) -> Party<'a> {
        Party {
            marked: frame.cloned(),
            ..self
        }
    }

    pub fn mark(&self) -> Option<Mark> {
        Some(Mark {
            frame: self.marked.clone()?,
            badge: self.badge,
            label: self.does.clone(),
        })
    }
}

/// The parties of a finding, the most telling first.
pub fn all(finding: &Finding) -> Vec<Party<'_>> {
    let mut parties = Vec::new();
    for access in &finding.accesses {
        let does = format!("{}, {}", words::act(access), holding(&access.locks));
        parties.push(Party::of(&access.thread, does, &access.stack).at(access.user_frames().first()));
    }
    parties.extend(stale_reads(finding));
    parties.extend(waits(finding));
    if let Some(misuse) = &finding.misuse {
        parties.push(Party::of(&misuse.thread, &misuse.what, &misuse.stack).at(synchronising_frame(&misuse.stack)));
        let other = misuse.other.iter().filter(|_| !misuse.taken.is_empty());
        let other = other.map(|thread| Party::of(thread, words::part(misuse.kind), &misuse.taken));
        parties.extend(other.map(|party| party.at(synchronising_frame(&misuse.taken))));
    }
    if parties.is_empty() {
        parties.extend(swapped(finding));
    }
    for (does, place) in finding.freed.iter().flat_map(freed_block::steps) {
        let is_news = finding.accesses.is_empty();
        let frame = user_frame(&place.stack).filter(|_| is_news);
        parties.push(Party::of(&place.thread, does, &place.stack).at(frame));
    }
    for place in finding.ended_at.iter().filter(|place| !place.stack.is_empty()) {
        parties.push(Party::of(&place.thread, "ends the program", &place.stack).at(user_frame(&place.stack)));
    }
    if let Some(hand_off) = finding
        .hand_off
        .as_ref()
        .filter(|_| finding.verdict == Verdict::Suspected)
    {
        parties.push(Party::new(None, "one thread unlocks", &hand_off.release));
        parties.push(Party::new(None, "the other then locks", &hand_off.acquire));
    }
    for object in finding.object.iter().filter(|object| !object.allocated.is_empty()) {
        parties.push(Party::new(object.thread, "allocated the block", &object.allocated));
    }
    let mut seen = BTreeSet::new();
    let threads: Vec<&Thread> = parties.iter().filter_map(|party| party.thread).collect();
    for thread in threads {
        if !thread.created.is_empty() && seen.insert(thread.number) {
            let does = format!("created {}", thread.label());
            parties.push(Party::new(thread.parent, does, &thread.created));
        }
    }
    parties
}

fn holding(locks: &[Lock]) -> String {
    let name = |lock: &Lock| {
        format!(
            "{} {}{}",
            lock.kind,
            lock.name,
            if lock.shared { " (shared)" } else { "" }
        )
    };
    match locks {
        [] => "holding no lock".into(),
        locks => format!("holding {}", locks.iter().map(name).collect::<Vec<_>>().join(", ")),
    }
}

fn stale_reads(finding: &Finding) -> Vec<Party<'_>> {
    let mut parties = Vec::new();
    for read in finding.weak_memory.iter().flat_map(|weak| &weak.stale_reads) {
        let load = (&read.load, format!("misses the newest value of {}", read.variable));
        let load = match read.load.action {
            crate::weak::Action::Load => load,
            _ => (&read.load, "fails spuriously".into()),
        };
        let store = read
            .missed
            .iter()
            .map(|store| (store, format!("stores to {}", read.variable)));
        for (operation, does) in std::iter::once(load).chain(store) {
            parties.push(Party::new(Some(operation.thread), does, &operation.stack).at(user_frame(&operation.stack)));
        }
    }
    parties
}

/// Threads that merely wait for the stuck ones are not marked, nor are an executor's threads beside its tasks.
fn waits(finding: &Finding) -> Vec<Party<'_>> {
    let mut parties = Vec::new();
    for task in &finding.tasks {
        let awaits = task.awaits.iter().map(|what| format!(" in `{what}`"));
        let does = format!("task `{}` is suspended{}", task.function, awaits.collect::<String>());
        parties.push(Party::new(None, does, &task.stack).at(task.await_point()));
    }
    let blocked = finding.blocked_threads();
    let others = finding.threads.iter().filter(|waiting| !blocked.contains(waiting));
    for waiting in blocked.iter().copied().chain(others) {
        let holder = waiting.holder.filter(|_| !waiting.wants.starts_with("the end of"));
        let holder = holder.map(|thread| format!(" (held by {})", story::who(thread)));
        let (wants, holding) = (&waiting.wants, holding(&waiting.locks));
        let does = format!("waits for {wants}{}, {holding}", holder.unwrap_or_default());
        let frame = synchronising_frame(&waiting.stack);
        let frame = frame.filter(|frame| blocked.contains(&waiting) && (finding.tasks.is_empty() || frame.of_user()));
        parties.push(Party::of(&waiting.thread, does, &waiting.stack).at(frame));
    }
    parties
}

/// The two steps whose order decides the outcome.
fn swapped(finding: &Finding) -> Vec<Party<'_>> {
    let Some((trace, swap)) = finding.story.as_ref().and_then(|s| Some((s, s.swap.as_ref()?))) else {
        return Vec::new();
    };
    let steps = [swap.second, swap.first].into_iter().zip(finding.swapped_stacks());
    let party = |(number, stack)| {
        let event = trace.events.iter().find(|event| event.number == number)?;
        let gap = finding.atomicity_gap().filter(|_| number == swap.second);
        let party = Party::new(Some(event.thread), format!("{} (step {number})", event.does), stack);
        Some(party.at(gap.or(synchronising_frame(stack))))
    };
    let mut parties: Vec<Party<'_>> = steps.filter_map(party).collect();
    if let (Some(gap), Some(resumed)) = (finding.atomicity_gap(), parties.first()) {
        let before = swap.previous_stack.iter().find(|frame| frame.function == gap.function);
        let thread = resumed.badge.map(|badge| badge.0);
        let party = Party::new(thread, "used the same object before", &swap.previous_stack);
        parties.extend(before.map(|frame| party.at(Some(frame))));
    }
    parties
}
