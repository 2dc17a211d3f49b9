//! The async tasks and coroutines of a run: their numbers, where they were spawned, and who holds the locks that they wait for.
//!
//! An async lock is made of atomics and of ordinary locks, so its holder is derived from the trace. The lock is identified by the first
//! address that a call touches. Its holder is the last caller that has not released it since, and does not still wait.

use crate::findings::describe::Described;
use deadheat_confirm::minimise::Story;
use deadheat_confirm::records::StepDetails;
use deadheat_report::finding::{Event, Frame};
use deadheat_report::task::{self, Holder, Suspension, Task};
use deadheat_report::trace::TracedTask;
use deadheat_wire::details::SuspendedTask;
use deadheat_wire::record::{Memory, Step};
use std::collections::{BTreeSet, HashMap};

/// The 1-based number of the async task whose heap block starts at address `block`.
pub(super) fn number(details: &StepDetails, block: Option<u64>) -> Option<u32> {
    let is_it = |memory: &Memory| matches!(memory, Memory::Heap { start, .. } if Some(*start) == block);
    Some(details.tasks.iter().rposition(is_it)? as u32 + 1)
}

fn spawned(described: &mut Described<'_>, block: &Memory) -> Vec<Frame> {
    match block {
        Memory::Heap { stack, .. } => task::spawn_stack(described.stack(stack, false)),
        _ => Vec::new(),
    }
}

/// The async tasks that these trace events belong to, each with the stack at which it was spawned.
pub(super) fn traced(described: &mut Described<'_>, details: &StepDetails, events: &[Event]) -> Vec<TracedTask> {
    let numbers: BTreeSet<u32> = events.iter().filter_map(|event| event.task).collect();
    let task = |number: u32| TracedTask {
        number,
        spawned: spawned(described, &details.tasks[number as usize - 1]),
    };
    numbers.into_iter().map(task).collect()
}

/// The suspended async tasks of a deadlocked or hung run, with the holders of the locks they await if the trace shows them.
pub(super) fn suspended<'a>(
    described: &mut Described<'_>,
    recorded: impl Iterator<Item = &'a SuspendedTask>,
    trace: Option<&Story>,
) -> Vec<Task> {
    let mut tasks = Task::all(recorded.map(|task| {
        let block = match task.memory {
            Memory::Heap { start, .. } => Some(start),
            _ => None,
        };
        Suspension {
            stack: described.stack(&task.stack, false),
            number: trace.and_then(|trace| number(&trace.details, block)),
            spawned: spawned(described, &task.memory),
        }
    }));
    if let Some(trace) = trace.filter(|trace| !tasks.is_empty() && !trace.is_cut) {
        let calls = lock_calls(described, trace);
        let holders: Vec<Option<Holder>> = tasks.iter().map(|task| holder(task, &tasks, &calls)).collect();
        tasks
            .iter_mut()
            .zip(holders)
            .for_each(|(task, holder)| task.holder = holder);
        tasks.sort_by_key(|task| !task.awaits_lock());
    }
    tasks
}

/// One call of an async lock's function: the consecutive steps that a task makes inside it.
struct LockCall {
    by: Holder,
    releases: bool,
    /// The addresses that the call touches outside the tasks' own memory, in order.
    addresses: Vec<u64>,
}

impl LockCall {
    fn is_by(&self, other: &Holder) -> bool {
        self.by.task == other.task && (other.task.is_some() || self.by.thread == other.thread)
    }

    /// Whether `task` made this call to acquire a lock and is suspended at the same source line.
    fn suspends(&self, task: &Task) -> bool {
        let is_here = |at: &Frame| (&at.file, at.line) == (&self.by.at.file, self.by.at.line);
        !self.releases && task.number == self.by.task && task.await_point().is_some_and(is_here)
    }
}

fn shared_address(step: &Step, details: &StepDetails) -> Option<u64> {
    let address = step
        .access
        .map(|access| access.bytes.start)
        .or(step.object.map(|(_, object)| object.address))?;
    let holds =
        |block: &Memory| matches!(block, Memory::Heap { start, len, .. } if (*start..start + len).contains(&address));
    (!details.tasks.iter().any(holds)).then_some(address)
}

fn lock_calls(described: &mut Described<'_>, trace: &Story) -> Vec<LockCall> {
    let (mut calls, mut latest, mut known) = (Vec::<LockCall>::new(), HashMap::new(), HashMap::new());
    for (index, step) in trace.steps.iter().enumerate() {
        let call = known.entry(&step.stack).or_insert_with(|| {
            let stack = described.stack(&step.stack, step.access.is_some());
            task::lock_call(&stack).map(|(at, releases)| (at.clone(), releases))
        });
        let Some(((at, releases), address)) = call.clone().zip(shared_address(step, &trace.details)) else {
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
            Some(call) if call.by == by && call.releases == releases => call.addresses.push(address),
            _ => {
                latest.insert(step.thread, calls.len());
                calls.push(LockCall {
                    by,
                    releases,
                    addresses: vec![address],
                });
            }
        }
    }
    calls
}

fn holder(task: &Task, all: &[Task], calls: &[LockCall]) -> Option<Holder> {
    let waiting = calls.iter().rfind(|call| call.suspends(task))?;
    let is_released = |index: usize| {
        let mut later = calls[index..]
            .iter()
            .filter(|later| later.releases && later.is_by(&calls[index].by));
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
            && !all.iter().any(|task| call.suspends(task))
            && !is_released(*index)
    };
    (0..calls.len()).rfind(holds).map(|index| calls[index].by.clone())
}
