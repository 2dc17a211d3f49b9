//! Where async functions and coroutines are suspended. The pass adds the calls (`suspensions.cc`).

use crate::base::frames::frame;
use crate::base::held::Held;
use crate::base::report;
use crate::memory::{stack, stacks};
use crate::thread::table;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use deadheat_wire::record::Record;

/// Most different stacks that are recorded.
const RECORDED: usize = 256;

/// The number of each task's stack, by an address inside the task.
static SUSPENDED: Held<BTreeMap<u64, u32>> = Held::new(BTreeMap::new());

/// The calling function suspends itself.
#[unsafe(no_mangle)]
pub extern "C" fn dh_task_suspended(task: u64) {
    if table::me_unsettled().is_some() {
        let frame = frame!();
        let stack = stacks::number(frame, false, stack::bounds(frame.stack));
        SUSPENDED.borrow_mut().insert(task, stack);
    }
}

/// The task is resumed or dropped.
#[unsafe(no_mangle)]
pub extern "C" fn dh_task_resumed(task: u64) {
    if table::me_unsettled().is_some() {
        SUSPENDED.borrow_mut().remove(&task);
    }
}

/// The memory is freed.
#[inline]
pub fn forget(start: u64, len: u64) {
    let suspended = &mut *SUSPENDED.borrow_mut();
    if !suspended.is_empty() {
        suspended
            .extract_if(start..start.saturating_add(len), |_, _| true)
            .for_each(drop);
    }
}

/// The run is stuck: records the tasks.
pub fn record() {
    let mut numbers: Vec<u32> = SUSPENDED.borrow().values().copied().collect();
    numbers.sort_unstable();
    numbers.dedup();
    if !numbers.is_empty() {
        let stacks = numbers.into_iter().rev().take(RECORDED).rev().map(stacks::get);
        report::write(&Record::Suspended(stacks.collect()));
    }
}
