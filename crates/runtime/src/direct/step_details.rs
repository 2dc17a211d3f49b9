//! The values, locks and task of each step of a trace.
//!
//! The runtime is entered before an access and not after it, so a written value is read at the next event of the run.

use crate::base::held::Held;
use crate::base::report;
use crate::detect::{clocks, stuck_threads};
use crate::memory;
use crate::sched::{running, tasks};
use crate::thread::{Thread, table};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use deadheat_model::{Access, ObjectKind, Operation, SiteKind, ThreadId};
use deadheat_wire::details::StepDetail;
use deadheat_wire::record::{Memory, Record};

struct StepDetailCollector {
    recorded: Vec<(u32, StepDetail)>,
    /// Each thread's scalar access that has not been followed by another event, with the index of its step.
    pending_accesses: BTreeMap<ThreadId, (u32, Access)>,
    /// The index of each thread's latest step.
    latest_steps: BTreeMap<ThreadId, u32>,
    /// The heap blocks of tasks that were already recorded, by start address and allocating stack.
    recorded_task_blocks: BTreeSet<(u64, Vec<u64>)>,
}

const EMPTY_COLLECTOR: StepDetailCollector = StepDetailCollector {
    recorded: Vec::new(),
    pending_accesses: BTreeMap::new(),
    latest_steps: BTreeMap::new(),
    recorded_task_blocks: BTreeSet::new(),
};

static STEP_DETAIL_COLLECTOR: Held<StepDetailCollector> = Held::new(EMPTY_COLLECTOR);

fn read_accessed_value(access: &Access) -> Option<u64> {
    let bytes = memory::peek(access.bytes.start, access.bytes.len);
    let mut word = [0; 8];
    word.get_mut(..bytes.len())?.copy_from_slice(&bytes);
    (bytes.len() as u64 == access.bytes.len).then_some(u64::from_le_bytes(word))
}

/// Records the held locks, the running task and the value before the access, when the thread reaches the trace step with this index.
pub fn begin(t: &Thread, index: u32, access: Option<Access>, stack: &[u64]) {
    let mut locks = stuck_threads::held_locks(t);
    locks.extend(
        clocks::held_for_report(t.id)
            .into_iter()
            .filter(|held| held.kind == ObjectKind::LockWord),
    );
    memory::tell(locks.iter().map(|held| held.object));
    let task = tasks::heap_block_of_polled_task(t.id, stack);
    let access = access.filter(|access| access.kind != SiteKind::Free && matches!(access.bytes.len, 1 | 2 | 4 | 8));
    let before = access.as_ref().and_then(read_accessed_value);
    let details = &mut *STEP_DETAIL_COLLECTOR.borrow_mut();
    if let Some(block @ Memory::Heap { start, stack, .. }) = &task {
        if details.recorded_task_blocks.insert((*start, stack.clone())) {
            report::write(&Record::TaskBlock(block.clone()));
        }
        details.recorded.push((index, StepDetail::Task(*start)));
    }
    details
        .recorded
        .extend((!locks.is_empty()).then_some((index, StepDetail::Holds(locks))));
    details
        .recorded
        .extend(before.map(|value| (index, StepDetail::Before(value))));
    details
        .pending_accesses
        .extend(access.map(|access| (t.id, (index, access))));
    details.latest_steps.insert(t.id, index);
}

/// Records that a signal has interrupted the running thread's wait, so that its call fails. Returns `EINTR`.
pub fn interrupted() -> i32 {
    if let Some(t) = running::me() {
        let details = &mut *STEP_DETAIL_COLLECTOR.borrow_mut();
        let index = details.latest_steps.get(&t.id);
        details
            .recorded
            .extend(index.map(|index| (*index, StepDetail::Interrupted)));
    }
    libc::EINTR
}

/// Updates the values of pending accesses before a context switch. Each thread has either made its last access, or was preempted before it
/// and may find another value.
pub fn switched() {
    let open: Vec<(u32, Access)> = STEP_DETAIL_COLLECTOR
        .borrow()
        .pending_accesses
        .values()
        .copied()
        .collect();
    for (index, access) in open {
        match table::thread(access.thread).map(|t| t.next.get()) {
            Some(Operation::Access(_) | Operation::Atomic(_)) if access.thread == running::current() => {
                let before = read_accessed_value(&access).map(|value| (index, StepDetail::Before(value)));
                STEP_DETAIL_COLLECTOR.borrow_mut().recorded.extend(before);
            }
            Some(Operation::Access(_) | Operation::Atomic(_)) => {}
            _ => end(access.thread),
        }
    }
}

/// Records the value that the thread's last step has written, now that its access has executed.
pub fn end(thread: ThreadId) {
    let open = STEP_DETAIL_COLLECTOR.borrow_mut().pending_accesses.remove(&thread);
    let Some((index, access)) = open.filter(|(_, access)| access.kind.writes()) else {
        return;
    };
    let is_freed = matches!(
        memory::heap::containing(access.bytes.start),
        Some(Memory::Heap { freed: true, .. })
    );
    let after = read_accessed_value(&access).filter(|_| !is_freed);
    STEP_DETAIL_COLLECTOR
        .borrow_mut()
        .recorded
        .extend(after.map(|value| (index, StepDetail::After(value))));
}

/// Writes the collected step details to the record file.
pub fn flush() {
    let recorded = core::mem::take(&mut STEP_DETAIL_COLLECTOR.borrow_mut().recorded);
    if !recorded.is_empty() {
        report::write(&Record::StepDetails(recorded));
    }
}

/// Clears the step details in a child process, which has a trace of its own.
pub fn forked() {
    *STEP_DETAIL_COLLECTOR.borrow_mut() = EMPTY_COLLECTOR;
}
