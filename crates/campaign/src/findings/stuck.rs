//! The threads and tasks of a run that ended in a deadlock or a hang.

use crate::findings::describe::{Described, Names};
use crate::program::context::Context;
use deadheat_confirm::Proof;
use deadheat_model::{Known, LockMode, ObjectKind, WaitReason};
use deadheat_report::finding::Frame;
use deadheat_report::task::Task;
use deadheat_wire::record::{Contended, Held, Waiting};

/// The maximum number of async tasks that a finding lists.
const MAX_LISTED_ASYNC_TASKS: usize = 32;

/// The waiting threads and suspended tasks at the end of a run that deadlocked or hung.
pub(crate) struct Stuck {
    pub process: usize,
    pub threads: Vec<Waiting>,
    pub tasks: Vec<Task>,
    /// Whether a thread sleeps in the slow path of a library's lock, though its holder may be unknown.
    pub sleeps_in_lock: bool,
}

impl Stuck {
    /// Collects the waiting threads and async tasks of the run that reproduced a finding. Returns `None` if the run neither deadlocked nor
    /// hung.
    pub fn of(names: &mut Names<'_>, shown: &Proof) -> Option<Stuck> {
        let records = &shown.run.records;
        let deadlock = records.deadlock.as_ref().map(|d| (d.process, &d.threads));
        let (process, threads) = deadlock.or(records.hang.as_ref().map(|h| (h.process, &h.threads)))?;
        let context = Context::of(records, process);
        let mut described = names.of(&context);
        let mut threads = threads.clone();
        for contended in records.contended.iter().filter(|of| of.process == process) {
            relabel_futex_as_lock_wait(&mut described, &mut threads, contended);
        }
        (0..threads.len()).for_each(|index| relabel_as_semaphore_wait(&mut described, &mut threads, index));
        let suspended = records.suspended.iter().filter(|of| of.process == process);
        let trace = shown.story.as_ref().filter(|trace| trace.process == process);
        // Only a traced run knows the tasks' blocks.
        let mut tasks = match trace.filter(|trace| !trace.suspended.is_empty()) {
            Some(traced) => super::tasks::describe_suspended_tasks(&mut described, traced.suspended.iter(), trace),
            None => super::tasks::describe_suspended_tasks(&mut described, suspended.map(|task| &task.record), trace),
        };
        tasks.truncate(MAX_LISTED_ASYNC_TASKS);
        let sleeps_in_lock = threads
            .iter()
            .any(|thread| is_in_lock_slow_path(&mut described, thread));
        Some(Stuck {
            process,
            threads,
            tasks,
            sleeps_in_lock,
        })
    }
}

fn is_in_lock_slow_path(described: &mut Described<'_>, thread: &Waiting) -> bool {
    let is_slow_path = |frame: &Frame| {
        Known::LockSlowPath.has_pattern_in(&frame.function) || Known::LibraryLock.starts(&frame.function)
    };
    described.stack(&thread.stack, false).iter().any(is_slow_path)
}

/// Relabels a thread's wait for a lock as a wait for a semaphore where its stack shows one. A semaphore built on an atomic word looks like
/// a lock held by its last taker. It stays a lock only if that is another thread, which itself waits for a lock.
fn relabel_as_semaphore_wait(described: &mut Described<'_>, threads: &mut [Waiting], index: usize) {
    let waiter = &threads[index];
    let WaitReason::Object(ObjectKind::LockWord, word) = waiter.reason else {
        return;
    };
    let awaits_lock = |holder: &Waiting| matches!(holder.reason, WaitReason::Object(..)) && holder.holder.is_some();
    let holder = threads
        .iter()
        .find(|t| Some(t.thread) == waiter.holder && t.thread != waiter.thread);
    let is_semaphore = |frame: &Frame| Known::Semaphore.has_pattern_in(&frame.function);
    if holder.is_some_and(awaits_lock) || !described.stack(&waiter.stack, false).iter().any(is_semaphore) {
        return;
    }
    (threads[index].reason, threads[index].holder) = (WaitReason::Object(ObjectKind::Semaphore, word), None);
    for thread in threads {
        thread.held.retain(|held| held.object != word);
    }
}

/// If a thread sleeps in the slow path of a lock, records it as waiting for that lock instead of the underlying futex.
fn relabel_futex_as_lock_wait(described: &mut Described<'_>, threads: &mut [Waiting], contended: &Contended) {
    let Some(sleeper) = threads.iter_mut().find(|t| t.thread == contended.thread) else {
        return;
    };
    if sleeper.holder.is_some() || !is_in_lock_slow_path(described, sleeper) {
        return;
    }
    sleeper.reason = WaitReason::Object(ObjectKind::LockWord, contended.lock);
    sleeper.holder = Some(contended.holder);
    let holder = threads.iter_mut().find(|t| t.thread == contended.holder);
    if let Some(holder) = holder.filter(|holder| holder.held.iter().all(|held| held.object != contended.lock)) {
        holder.held.push(Held {
            kind: ObjectKind::LockWord,
            object: contended.lock,
            mode: LockMode::Write,
        });
    }
}
