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
pub struct ThreadAction<'a> {
    pub badge: Option<Badge>,
    pub thread: Option<&'a Thread>,
    pub does: String,
    pub stack: &'a [Frame],
}

impl HtmlSafe for ThreadAction<'_> {}

/// The actions of threads that take part in a finding, each with its stack.
pub struct ThreadActions<'a> {
    /// The accesses and waits that make the bug.
    pub main: Vec<ThreadAction<'a>>,
    /// Other waits and steps, and the places where threads were created and memory was allocated.
    pub further: Vec<ThreadAction<'a>>,
}

impl<'a> ThreadAction<'a> {
    pub fn new(thread: Option<u32>, does: impl Into<String>, stack: &'a [Frame]) -> ThreadAction<'a> {
        ThreadAction {
            badge: thread.map(Badge),
            thread: None,
            does: does.into(),
            stack,
        }
    }

    fn for_thread(thread: &'a Thread, does: impl Into<String>, stack: &'a [Frame]) -> ThreadAction<'a> {
        ThreadAction {
            thread: Some(thread),
            ..ThreadAction::new(Some(thread.number), does, stack)
        }
    }

    fn from_waiting_thread(waiting: &'a Waiting) -> ThreadAction<'a> {
        let holder = waiting.holder.filter(|_| !words::is_join(waiting));
        let holder = holder.map(|thread| format!(" (held by {})", crate::text::who(thread)));
        let (waits, holding) = (words::waits(waiting), describe_held_locks(&waiting.locks));
        let does = format!("{waits}{}, {holding}", holder.unwrap_or_default());
        ThreadAction::for_thread(&waiting.thread, does, &waiting.stack)
    }

    fn thread_name(&self) -> Option<&str> {
        self.thread?.name.as_deref()
    }
}

impl<'a> ThreadActions<'a> {
    pub fn from_finding(finding: &'a Finding) -> ThreadActions<'a> {
        let (mut main, mut further) = (Vec::new(), Vec::new());
        for access in &finding.accesses {
            let does = format!(
                "{}, {}",
                words::act_in(finding, access),
                match &access.locks[..] {
                    [] => format!("holding {}", access.words_for_no_lock()),
                    locks => describe_held_locks(locks),
                }
            );
            main.push(ThreadAction::for_thread(&access.thread, does, &access.stack));
        }
        for task in &finding.tasks {
            main.push(ThreadAction::new(None, words::suspended(task), &task.stack));
            further.push(ThreadAction::new(
                None,
                format!("spawned {}", task::task_label(task.number)),
                &task.spawned,
            ));
        }
        for task in finding.running_tasks() {
            further.push(ThreadAction::new(
                None,
                format!("spawned task {}", task.number),
                &task.spawned,
            ));
        }
        // Beside tasks, the threads are those of the executor.
        let involved = finding.involved_threads();
        for waiting in &finding.threads {
            let is_main = involved.contains(&waiting) && finding.tasks.is_empty();
            if is_main { &mut main } else { &mut further }.push(ThreadAction::from_waiting_thread(waiting));
        }
        if let Some(misuse) = &finding.misuse {
            main.push(ThreadAction::for_thread(&misuse.thread, &misuse.what, &misuse.stack));
            let other = misuse.other.iter().filter(|_| !misuse.taken.is_empty());
            further
                .extend(other.map(|thread| ThreadAction::for_thread(thread, words::part(misuse.kind), &misuse.taken)));
        }
        for hand_off in finding
            .hand_off
            .iter()
            .filter(|_| finding.verdict == Verdict::Suspected)
        {
            further.push(ThreadAction::new(None, "one thread unlocks", &hand_off.release));
            further.push(ThreadAction::new(None, "the other then locks", &hand_off.acquire));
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
                further.push(ThreadAction::new(
                    Some(operation.thread),
                    format!("{verb} {}", read.variable),
                    &operation.stack,
                ));
            }
        }
        for (event, stack) in finding
            .events_whose_order_fails()
            .into_iter()
            .flatten()
            .zip(finding.swapped_stacks().into_iter().rev())
        {
            further.push(ThreadAction::new(
                Some(event.thread),
                format!("{} (step {})", event.does, event.number),
                stack,
            ));
        }
        for (does, place) in finding.freed.iter().flat_map(freed_block::steps) {
            further.push(ThreadAction::for_thread(&place.thread, does, &place.stack));
        }
        let end = finding.ended_at.iter();
        further.extend(end.map(|place| ThreadAction::for_thread(&place.thread, "ends the program", &place.stack)));
        let object = finding.object.iter();
        further.extend(object.map(|object| ThreadAction::new(object.thread, "allocated the block", &object.allocated)));
        let mut parties = ThreadActions { main, further };
        let created = |thread: &'a Thread| {
            ThreadAction::new(thread.parent, format!("created {}", thread.label()), &thread.created)
        };
        parties
            .further
            .extend(parties.known_threads(finding).into_iter().map(created));
        parties.further.retain(|party| !party.stack.is_empty());
        parties
    }

    pub fn iter_actions(&self) -> impl Iterator<Item = &ThreadAction<'a>> {
        self.main.iter().chain(&self.further)
    }

    /// The threads of the finding for which details such as a name or a creation stack are known, each listed once.
    pub fn known_threads(&self, finding: &'a Finding) -> Vec<&'a Thread> {
        let of_trace = finding.story.iter().flat_map(|trace| &trace.threads);
        let threads = self.iter_actions().filter_map(|party| party.thread).chain(of_trace);
        let mut seen = BTreeSet::new();
        threads.filter(|thread| seen.insert(thread.number)).collect()
    }
}

pub fn describe_held_locks(locks: &[Lock]) -> String {
    match locks {
        [] => "holding no lock".into(),
        locks => format!("holding {}", Vec::from_iter(locks.iter().map(words::lock)).join(", ")),
    }
}
