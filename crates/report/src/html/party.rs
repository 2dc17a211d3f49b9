//! What each thread contributes to a finding, with its stack.

use super::{Badge, prose};
use crate::finding::{Finding, Frame, Lock, Thread, Waiting};
use crate::weak::Action;
use crate::{freed_block, reading, task, words};
use askama::Template;
use askama::filters::HtmlSafe;
use deadheat_model::Verdict;
use std::collections::BTreeSet;

#[derive(Template)]
#[template(path = "party.html")]
pub struct Party<'a> {
    pub badge: Option<Badge>,
    pub thread: Option<&'a Thread>,
    pub does: String,
    pub stack: &'a [Frame],
}

impl HtmlSafe for Party<'_> {}

/// The actions of threads that take part in a finding, each with its stack.
pub struct Parties<'a> {
    /// The accesses and waits that make the bug.
    pub main: Vec<Party<'a>>,
    /// Other waits and steps, and the places where threads were created and memory was allocated.
    pub further: Vec<Party<'a>>,
}

impl<'a> Party<'a> {
    pub fn new(thread: Option<u32>, does: impl Into<String>, stack: &'a [Frame]) -> Party<'a> {
        Party {
            badge: thread.map(Badge),
            thread: None,
            does: does.into(),
            stack,
        }
    }

    fn of(thread: &'a Thread, does: impl Into<String>, stack: &'a [Frame]) -> Party<'a> {
        Party {
            thread: Some(thread),
            ..Party::new(Some(thread.number), does, stack)
        }
    }

    fn waiting(waiting: &'a Waiting) -> Party<'a> {
        let holder = waiting.holder.filter(|_| !words::is_join(waiting));
        let holder = holder.map(|thread| format!(" (held by {})", crate::text::who(thread)));
        let (waits, holding) = (words::waits(waiting), holding(&waiting.locks));
        let does = format!("{waits}{}, {holding}", holder.unwrap_or_default());
        Party::of(&waiting.thread, does, &waiting.stack)
    }

    fn name(&self) -> Option<&str> {
        self.thread?.name.as_deref()
    }
}

impl<'a> Parties<'a> {
    pub fn of(finding: &'a Finding) -> Parties<'a> {
        let (mut main, mut further) = (Vec::new(), Vec::new());
        for access in &finding.accesses {
            let does = format!("{}, {}", words::act_in(finding, access), holding(&access.locks));
            main.push(Party::of(&access.thread, does, &access.stack));
        }
        for task in &finding.tasks {
            main.push(Party::new(None, words::suspended(task), &task.stack));
            further.push(Party::new(
                None,
                format!("spawned {}", task::label(task.number)),
                &task.spawned,
            ));
        }
        for task in finding.running_tasks() {
            further.push(Party::new(None, format!("spawned task {}", task.number), &task.spawned));
        }
        // Beside tasks, the threads are those of the executor.
        let involved = finding.involved_threads();
        for waiting in &finding.threads {
            let is_main = involved.contains(&waiting) && finding.tasks.is_empty();
            if is_main { &mut main } else { &mut further }.push(Party::waiting(waiting));
        }
        if let Some(misuse) = &finding.misuse {
            main.push(Party::of(&misuse.thread, &misuse.what, &misuse.stack));
            let other = misuse.other.iter().filter(|_| !misuse.taken.is_empty());
            further.extend(other.map(|thread| Party::of(thread, words::part(misuse.kind), &misuse.taken)));
        }
        for hand_off in finding
            .hand_off
            .iter()
            .filter(|_| finding.verdict == Verdict::Suspected)
        {
            further.push(Party::new(None, "one thread unlocks", &hand_off.release));
            further.push(Party::new(None, "the other then locks", &hand_off.acquire));
        }
        for read in finding.weak_memory.iter().flat_map(|weak| &weak.stale_reads) {
            for operation in read.missed.iter().chain([&read.load]) {
                let verb = match operation.action {
                    Action::Load => "reads",
                    Action::Store => "stores to",
                    Action::ReadModifyWrite | Action::Fence => "updates",
                    Action::Wait => "wakes up spuriously from",
                    Action::Signal => "signals",
                };
                further.push(Party::new(
                    Some(operation.thread),
                    format!("{verb} {}", read.variable),
                    &operation.stack,
                ));
            }
        }
        for (event, stack) in finding
            .decisive_events()
            .into_iter()
            .flatten()
            .zip(finding.swapped_stacks().into_iter().rev())
        {
            further.push(Party::new(
                Some(event.thread),
                format!("{} (step {})", event.does, event.number),
                stack,
            ));
        }
        for (does, place) in finding.freed.iter().flat_map(freed_block::steps) {
            further.push(Party::of(&place.thread, does, &place.stack));
        }
        let end = finding.ended_at.iter();
        further.extend(end.map(|place| Party::of(&place.thread, "ends the program", &place.stack)));
        let object = finding.object.iter();
        further.extend(object.map(|object| Party::new(object.thread, "allocated the block", &object.allocated)));
        let mut parties = Parties { main, further };
        let created =
            |thread: &'a Thread| Party::new(thread.parent, format!("created {}", thread.label()), &thread.created);
        parties
            .further
            .extend(parties.threads(finding).into_iter().map(created));
        parties.further.retain(|party| !party.stack.is_empty());
        parties
    }

    pub fn all(&self) -> impl Iterator<Item = &Party<'a>> {
        self.main.iter().chain(&self.further)
    }

    /// Each thread of which more than its number is known.
    pub fn threads(&self, finding: &'a Finding) -> Vec<&'a Thread> {
        let of_trace = finding.story.iter().flat_map(|trace| &trace.threads);
        let threads = self.all().filter_map(|party| party.thread).chain(of_trace);
        let mut seen = BTreeSet::new();
        threads.filter(|thread| seen.insert(thread.number)).collect()
    }
}

pub fn holding(locks: &[Lock]) -> String {
    match locks {
        [] => "holding no lock".into(),
        locks => format!("holding {}", Vec::from_iter(locks.iter().map(words::lock)).join(", ")),
    }
}
