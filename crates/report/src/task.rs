//! The async tasks and coroutines that are suspended when a run is stuck.

use crate::call::is_statement;
use crate::frame::Frame;
use crate::text::who;
use serde::{Deserialize, Serialize};

/// Types whose async functions wait for a lock.
const ASYNC_LOCK_TYPE_NAMES: [&str; 3] = ["mutex", "rwlock", "semaphore"];

/// A suspended task. Tasks that were spawned at one place and are suspended at the same stack are listed once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Task {
    /// The user's outermost async function or coroutine.
    pub function: String,
    /// The library's async function that the task awaits; null for a future or awaiter that is written without one.
    pub awaits: Option<String>,
    /// The stack at which the task is suspended, innermost frame first, without the executor's frames.
    pub stack: Vec<Frame>,
    /// The task's number in the finding's trace, if the trace has a step of this task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u32>,
    /// The stack at which the task was spawned; empty if the task is not on the heap, as under `block_on`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spawned: Vec<Frame>,
    /// The task or thread that holds the lock for which this task waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holder: Option<Holder>,
}

/// The holder of an async lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Holder {
    /// The number of the task that holds the lock; null for a thread's own future, or a thread that runs none.
    pub task: Option<u32>,
    /// The thread on which the lock was acquired.
    pub thread: u32,
    /// The statement that acquired the lock.
    pub at: Frame,
}

impl Holder {
    /// The name of the lock's holder in reports: a task, as in `task 2`, or else a thread, as in `T1`.
    pub fn label(&self) -> String {
        self.task.map_or_else(|| who(self.thread), |_| task_label(self.task))
    }
}

/// The name of a task in reports: `task 2`, or `a task` if it has no number.
pub fn task_label(number: Option<u32>) -> String {
    number.map_or("a task".into(), |number| format!("task {number}"))
}

/// A suspended async function or coroutine, as a run records it.
pub struct SuspendedFunction {
    /// The whole stack of the suspended function.
    pub stack: Vec<Frame>,
    /// The number of the function's task in the trace, as in [`Task::number`].
    pub number: Option<u32>,
    /// The stack at which the function's task was spawned, as [`spawn_stack_from_allocation`] computes it.
    pub spawned: Vec<Frame>,
}

/// Where a task was spawned, from the stack of its allocation. A C++ coroutine allocates its own frame.
pub fn spawn_stack_from_allocation(mut allocation: Vec<Frame>) -> Vec<Frame> {
    let own = allocation
        .iter()
        .position(is_statement)
        .filter(|own| !allocation[*own].file.ends_with(".rs"));
    allocation.drain(..own.map_or(0, |own| own + 1));
    allocation
}

/// For a stack that is inside a method of a lock: the user's statement that calls the method, and whether the method releases the lock.
pub fn find_lock_caller(stack: &[Frame]) -> Option<(&Frame, bool)> {
    let is_of_lock = |frame: &&Frame| is_lock_function(&bare_qualified_name(frame));
    let is_caller = |frame: &Frame| is_statement(frame) && (frame.file.ends_with(".rs") || !is_of_lock(&frame));
    let caller = stack.iter().position(is_caller)?;
    let function = bare_qualified_name(stack[..caller].iter().rfind(is_of_lock)?);
    let method = function.rsplit("::").next().unwrap_or_default();
    let releases = ["drop", "~", "unlock", "release", "add_permits"]
        .iter()
        .any(|word| method.contains(word));
    Some((&stack[caller], releases))
}

fn is_lock_function(function: &str) -> bool {
    let function = function.to_lowercase();
    ASYNC_LOCK_TYPE_NAMES.iter().any(|lock| function.contains(lock))
}

impl Task {
    /// Builds the list of the user's tasks from the stacks of all suspended functions. A function that awaits another is part of that other
    /// function's stack, so it gets no entry of its own.
    pub fn from_suspended_functions(suspensions: impl Iterator<Item = SuspendedFunction>) -> Vec<Task> {
        let mut all: Vec<Task> = suspensions.filter_map(Task::from_suspended_function).collect();
        all.sort_by_key(|task| std::cmp::Reverse(task.stack.len()));
        let mut tasks: Vec<Task> = Vec::new();
        for task in all {
            let mut whole = tasks.iter().filter(|longer| task.is_stack_suffix_of(longer));
            if whole.any(|longer| longer.spawned == task.spawned) {
                continue;
            }
            // The inner function may have a box of its own, which was allocated where it was called.
            let is_boxed =
                |longer: &&mut Task| longer.stack.len() > task.stack.len() && task.is_stack_suffix_of(longer);
            match tasks.iter_mut().find(is_boxed) {
                Some(longer) => (longer.number, longer.spawned) = (task.number, task.spawned),
                None => tasks.push(task),
            }
        }
        tasks.sort_by_cached_key(|task| {
            let place = task.await_point().map(|frame| (frame.file.clone(), frame.line));
            (
                !task.awaits_lock(),
                task.stack.iter().filter(|f| f.of_user()).count() < 2,
                place,
            )
        });
        tasks
    }

    fn from_suspended_function(suspension: SuspendedFunction) -> Option<Task> {
        let SuspendedFunction {
            mut stack,
            number,
            spawned,
        } = suspension;
        let first = stack.iter().position(Frame::of_user)?;
        // An async function is polled by the one that awaits it. A coroutine is resumed by anyone.
        let is_async = |frame: &Frame| frame.function.contains("{closure") || frame.function.contains("{async");
        let last = match stack[first].file.ends_with(".rs") {
            true => {
                let own = stack[first..]
                    .iter()
                    .take_while(|f| f.of_system() || f.of_user() && is_async(f));
                first
                    + own
                        .collect::<Vec<_>>()
                        .iter()
                        .rposition(|f| f.of_user())
                        .unwrap_or_default()
            }
            false => {
                first
                    + stack[first..]
                        .iter()
                        .position(|frame| !frame.inlined)
                        .unwrap_or_default()
            }
        };
        stack.truncate(last + 1);
        let awaited = stack[..first].iter().rfind(|frame| !frame.of_system());
        Some(Task {
            function: bare_qualified_name(&stack[last]),
            awaits: awaited.map(bare_qualified_name),
            stack,
            number,
            spawned,
            holder: None,
        })
    }

    fn is_stack_suffix_of(&self, longer: &Task) -> bool {
        let lines = |task: &Task| -> Vec<(String, u32)> {
            let frames = task.stack.iter().filter(|frame| frame.of_user());
            frames.map(|frame| (frame.file.clone(), frame.line)).collect()
        };
        lines(longer).ends_with(&lines(self))
    }

    /// The user's innermost `.await` or `co_await`.
    pub fn await_point(&self) -> Option<&Frame> {
        self.stack.iter().find(|frame| frame.of_user())
    }

    /// Whether the task waits for an async lock.
    pub fn awaits_lock(&self) -> bool {
        self.holder.is_some() || self.awaits.as_deref().is_some_and(is_lock_function)
    }
}

/// The function name of a frame without template arguments and parameters. Rust writes a method as `<Type<T>>::method`; the type stays in
/// the name.
fn bare_qualified_name(frame: &Frame) -> String {
    let function = frame.function.trim_start_matches('<').replace(" as ", "<");
    Frame {
        function,
        ..Frame::default()
    }
    .bare_function_name()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(function: &str, file: &str, line: u32) -> Frame {
        Frame {
            function: function.into(),
            file: file.into(),
            line,
            ..Frame::default()
        }
    }

    #[test]
    fn nested_async_functions_are_one_task_without_the_executor() {
        let stack = vec![
            frame(
                "<tokio::sync::mutex::Mutex<i64>>::lock::{closure#0}",
                "/c/registry/src/mutex.rs",
                4,
            ),
            frame("bank::transfer::{async_fn#0}", "src/lib.rs", 10),
            frame("bank::teller::{async_fn#0}", "src/lib.rs", 20),
            frame("tokio::runtime::poll", "/c/registry/src/task.rs", 9),
            frame("bank::main", "src/lib.rs", 30),
        ];
        let of_library = vec![stack[0].clone(), stack[3].clone()];
        let stacks = [stack[2..].to_vec(), stack.clone(), stack[1..].to_vec(), of_library];
        let tasks = Task::from_suspended_functions(stacks.into_iter().map(|stack| SuspendedFunction {
            stack,
            number: None,
            spawned: Vec::new(),
        }));
        assert_eq!(tasks.len(), 1);
        assert_eq!(
            (tasks[0].function.as_str(), &tasks[0].stack[..]),
            ("bank::teller", &stack[..3])
        );
        assert_eq!(tasks[0].await_point(), Some(&stack[1]));
        assert!(tasks[0].awaits_lock());
    }
}
