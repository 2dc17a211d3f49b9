//! The async tasks and coroutines of a run: their numbers, where they were spawned, and who holds the locks that they wait for.
//!
//! An async lock is made of atomics and of ordinary locks, so its holder is derived from the trace. The lock is identified by the first
//! address that a call touches. Its holder is the last caller that has not released it since, and does not still wait.

use crate::findings::describe::Described;
use deadheat_confirm::minimise::Story;
use deadheat_confirm::records::StepDetails;
use deadheat_report::finding::{Event, Frame};
use deadheat_report::task::{self, Holder, SuspendedFunction, Task};
use deadheat_report::trace::TracedTask;
use deadheat_wire::details::SuspendedTask;
use deadheat_wire::record::{Memory, Step};
use std::collections::{BTreeSet, HashMap};

/// The 1-based number of the async task whose heap block starts at address `block`.
pub(super) fn number(details: &StepDetails, block: Option<u64>) -> Option<u32> {
    let is_it = |memory: &Memory| matches!(memory, Memory::Heap { start, .. } if Some(*start) == block);
    Some(details.tasks.iter().rposition(is_it)? as u32 + 1)
}

fn task_spawn_stack(described: &mut Described<'_>, block: &Memory) -> Vec<Frame> {
    match block {
        Memory::Heap { stack, .. } => task::spawn_stack_from_allocation(described.stack(stack, false)),
        _ => Vec::new(),
    }
}

/// The async tasks that these trace events belong to, each with the stack at which it was spawned.
pub(super) fn traced(described: &mut Described<'_>, details: &StepDetails, events: &[Event]) -> Vec<TracedTask> {
    let numbers: BTreeSet<u32> = events.iter().filter_map(|event| event.task).collect();
    let task = |number: u32| TracedTask {
        number,
        spawned: task_spawn_stack(described, &details.tasks[number as usize - 1]),
    };
    numbers.into_iter().map(task).collect()
}

/// The suspended async tasks of a deadlocked or hung run, with the holders of the locks they await if the trace shows them.
pub(super) fn describe_suspended_tasks<'a>(
    described: &mut Described<'_>,
    recorded: impl Iterator<Item = &'a SuspendedTask>,
    trace: Option<&Story>,
) -> Vec<Task> {
    let mut tasks = Task::from_suspended_functions(recorded.map(|task| {
        let block = match task.memory {
            Memory::Heap { start, .. } => Some(start),
            _ => None,
        };
        SuspendedFunction {
            stack: described.stack(&task.stack, false),
            number: trace.and_then(|trace| number(&trace.details, block)),
            spawned: task_spawn_stack(described, &task.memory),
        }
    }));
    if let Some(trace) = trace.filter(|trace| !tasks.is_empty() && !trace.is_cut) {
        let calls = async_lock_calls_in_trace(described, trace);
        let holders: Vec<Option<Holder>> = tasks
            .iter()
            .map(|task| holder_of_awaited_lock(task, &tasks, &calls))
            .collect();
        tasks
            .iter_mut()
            .zip(holders)
            .for_each(|(task, holder)| task.holder = holder);
        tasks.sort_by_key(|task| !task.awaits_lock());
    }
    tasks
}

/// One call of an async lock's function: the consecutive steps that a task makes inside it.
struct AsyncLockCall {
    caller: Holder,
    releases: bool,
    /// The addresses that the call touches outside the tasks' own memory, in order.
    addresses: Vec<u64>,
}

impl AsyncLockCall {
    fn has_same_caller(&self, other: &Holder) -> bool {
        self.caller.task == other.task && (other.task.is_some() || self.caller.thread == other.thread)
    }

    /// Whether `task` made this call to acquire a lock and is suspended at the same source line.
    fn is_pending_acquire_of(&self, task: &Task) -> bool {
        let is_here = |at: &Frame| (&at.file, at.line) == (&self.caller.at.file, self.caller.at.line);
        !self.releases && task.number == self.caller.task && task.await_point().is_some_and(is_here)
    }
}

fn address_outside_task_memory(step: &Step, details: &StepDetails) -> Option<u64> {
    let address = step
        .access
        .map(|access| access.bytes.start)
        .or(step.object.map(|(_, object)| object.address))?;
    let holds =
        |block: &Memory| matches!(block, Memory::Heap { start, len, .. } if (*start..start + len).contains(&address));
    (!details.tasks.iter().any(holds)).then_some(address)
}

fn async_lock_calls_in_trace(described: &mut Described<'_>, trace: &Story) -> Vec<AsyncLockCall> {
    let (mut calls, mut latest, mut known) = (Vec::<AsyncLockCall>::new(), HashMap::new(), HashMap::new());
    for (index, step) in trace.steps.iter().enumerate() {
        let call = known.entry(&step.stack).or_insert_with(|| {
            let stack = described.stack(&step.stack, step.access.is_some());
            task::find_lock_caller(&stack).map(|(at, releases)| (at.clone(), releases))
        });
        let Some(((at, releases), address)) = call.clone().zip(address_outside_task_memory(step, &trace.details))
        else {
            continue;
        };
        let task = number(
            &trace.details,
            trace.details.steps.get(&index).and_then(|facts| facts.task),
        );
        let by = Holder {
            task,
            thread: step.thread.0,
            at,
        };
        match latest.get(&step.thread).map(|call: &usize| &mut calls[*call]) {
            Some(call) if call.caller == by && call.releases == releases => call.addresses.push(address),
            _ => {
                latest.insert(step.thread, calls.len());
                calls.push(AsyncLockCall {
                    caller: by,
                    releases,
                    addresses: vec![address],
                });
            }
        }
    }
    calls
}

fn holder_of_awaited_lock(task: &Task, all: &[Task], calls: &[AsyncLockCall]) -> Option<Holder> {
    let waiting = calls.iter().rfind(|call| call.is_pending_acquire_of(task))?;
    let is_released = |index: usize| {
        let mut later = calls[index..]
            .iter()
            .filter(|later| later.releases && later.has_same_caller(&calls[index].caller));
        later.any(|release| {
            release
                .addresses
                .iter()
                .any(|address| waiting.addresses.contains(address))
        })
    };
    let holds = |index: &usize| {
        let call = &calls[*index];
        !call.releases
            && call.addresses[0] == waiting.addresses[0]
            && !all.iter().any(|task| call.is_pending_acquire_of(task))
            && !is_released(*index)
    };
    (0..calls.len()).rfind(holds).map(|index| calls[index].caller.clone())
}
