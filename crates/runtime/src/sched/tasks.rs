//! Tracks where async functions and coroutines are suspended. The pass inserts the calls (`suspensions.cc`).

use crate::base::frames::frame;
use crate::base::held::{Held, Shared};
use crate::base::report;
use crate::memory::{heap, stack, stacks};
use crate::thread::table;
use alloc::collections::BTreeMap;
use core::cell::Cell;
use deadheat_model::ThreadId;
use deadheat_wire::details::SuspendedTask;
use deadheat_wire::record::{Memory, Record};

/// The maximum number of distinct suspended tasks that are recorded.
const MAX_RECORDED_TASKS: usize = 256;

/// The number of the interned call stack at which each suspended async task stopped, keyed by an address inside the task.
static SUSPENDED_TASK_STACKS: Held<BTreeMap<u64, u32>> = Held::new(BTreeMap::new());

/// An address inside the task that each thread has polled last, by the return address of the polling call.
static LAST_POLLED_TASKS: Held<BTreeMap<(ThreadId, u64), u64>> = Held::new(BTreeMap::new());
static IS_TRACKING_POLLED_TASKS: Shared<Cell<bool>> = Shared::cell(false);

/// Starts tracking which task each thread polls, so that [`heap_block_of_polled_task`] can answer.
pub fn follow() {
    IS_TRACKING_POLLED_TASKS.set(true);
}

/// The heap block of the outermost task that a thread with this stack polls.
pub fn heap_block_of_polled_task(thread: ThreadId, stack: &[u64]) -> Option<Memory> {
    let polled = LAST_POLLED_TASKS.borrow();
    let mut tasks = stack.iter().rev().filter_map(|call| polled.get(&(thread, *call)));
    tasks.find_map(|task| heap::containing(*task))
}

/// Called when an async function or coroutine suspends itself. `task` is an address inside its state.
#[unsafe(no_mangle)]
pub extern "C" fn dh_task_suspended(task: u64) {
    if table::me_unsettled().is_some() {
        let frame = frame!();
        let stack = stacks::number(frame, false, stack::bounds(frame.stack));
        SUSPENDED_TASK_STACKS.borrow_mut().insert(task, stack);
    }
}

/// Called when a suspended task is resumed or dropped.
#[unsafe(no_mangle)]
pub extern "C" fn dh_task_resumed(task: u64) {
    let Some(t) = table::me_unsettled() else { return };
    SUSPENDED_TASK_STACKS.borrow_mut().remove(&task);
    if IS_TRACKING_POLLED_TASKS.get() {
        let (frame, mut call) = (frame!(), 0);
        stack::frames(frame, false, stack::bounds(frame.stack), 2, |frame| call = frame.pc);
        LAST_POLLED_TASKS.borrow_mut().insert((t.id, call), task);
    }
}

/// Forgets the suspended tasks in a memory range that is being freed.
#[inline]
pub fn forget(start: u64, len: u64) {
    let suspended = &mut *SUSPENDED_TASK_STACKS.borrow_mut();
    if !suspended.is_empty() {
        suspended
            .extract_if(start..start.saturating_add(len), |_, _| true)
            .for_each(drop);
    }
}

/// Records the suspended tasks and their stacks. Called when the run ends in a deadlock or hang.
pub fn record_suspended_tasks() {
    // Tasks that were spawned at one place and stand at one place are recorded once.
    let mut different = BTreeMap::new();
    for (task, stack) in &*SUSPENDED_TASK_STACKS.borrow() {
        let memory = heap::containing(*task).unwrap_or(Memory::Static);
        let spawned = match &memory {
            Memory::Heap { stack, .. } => stack.clone(),
            _ => Default::default(),
        };
        different.entry((*stack, spawned)).or_insert(memory);
    }
    if !different.is_empty() {
        let latest = different.into_iter().rev().take(MAX_RECORDED_TASKS).rev();
        let tasks = latest.map(|((stack, _), memory)| SuspendedTask {
            stack: stacks::get(stack),
            memory,
        });
        report::write(&Record::SuspendedTasks(tasks.collect()));
    }
}
