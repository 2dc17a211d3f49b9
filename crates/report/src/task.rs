//! The async tasks and coroutines that are suspended when a run is stuck.

use crate::call::is_statement;
use crate::frame::Frame;
use crate::text::who;
use serde::{Deserialize, Serialize};

/// Types whose async functions wait for a lock.
const LOCKS: [&str; 3] = ["mutex", "rwlock", "semaphore"];

/// A suspended task. Tasks that were spawned at one place and are suspended at the same stack are listed once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Task {
    /// The user's outermost async function or coroutine.
    pub function: String,
    /// The library's async function that it awaits; null for a future or awaiter that is written without one.
    pub awaits: Option<String>,
    /// Where it is suspended, innermost frame first, without the executor's frames.
    pub stack: Vec<Frame>,
    /// Its number in the trace, if it has a step there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u32>,
    /// Where it was spawned; empty if it is not on the heap, as under `block_on`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spawned: Vec<Frame>,
    /// Who has taken the lock that it waits for, and has not released it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holder: Option<Holder>,
}

/// The holder of an async lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Holder {
    /// The number of its task; null for a thread's own future, or a thread that runs none.
    pub task: Option<u32>,
    /// The thread on which it took the lock.
    pub thread: u32,
    /// The statement that took it.
    pub at: Frame,
}

impl Holder {
    /// `task 2`, or `T1`.
    pub fn label(&self) -> String {
        self.task.map_or_else(|| who(self.thread), |_| label(self.task))
    }
}

/// `task 2`, or `a task`.
pub fn label(number: Option<u32>) -> String {
    number.map_or("a task".into(), |number| format!("task {number}"))
}

/// A suspended function, as a run records it.
pub struct Suspension {
    /// Its whole stack.
    pub stack: Vec<Frame>,
    /// See [`Task::number`].
    pub number: Option<u32>,
    /// See [`spawn_stack`].
    pub spawned: Vec<Frame>,
}

/// Where a task was spawned, from the stack of its allocation. A C++ coroutine allocates its own frame.
pub fn spawn_stack(mut allocation: Vec<Frame>) -> Vec<Frame> {
    let own = allocation
        .iter()
        .position(is_statement)
        .filter(|own| !allocation[*own].file.ends_with(".rs"));
    allocation.drain(..own.map_or(0, |own| own + 1));
    allocation
}

/// The user's statement in a stack that is inside a function of a lock, and whether that function releases it.
pub fn lock_call(stack: &[Frame]) -> Option<(&Frame, bool)> {
    let is_of_lock = |frame: &&Frame| names_lock(&name(frame));
    let is_caller = |frame: &Frame| is_statement(frame) && (frame.file.ends_with(".rs") || !is_of_lock(&frame));
    let caller = stack.iter().position(is_caller)?;
    let function = name(stack[..caller].iter().rfind(is_of_lock)?);
    let method = function.rsplit("::").next().unwrap_or_default();
    let releases = ["drop", "~", "unlock", "release", "add_permits"]
        .iter()
        .any(|word| method.contains(word));
    Some((&stack[caller], releases))
}

fn names_lock(function: &str) -> bool {
    let function = function.to_lowercase();
    LOCKS.iter().any(|lock| function.contains(lock))
}

impl Task {
    /// The user's tasks, from the stack of every suspended function. A function that awaits another one is part of the
    /// stack of that one.
    pub fn all(suspensions: impl Iterator<Item = Suspension>) -> Vec<Task> {
        let mut all: Vec<Task> = suspensions.filter_map(Task::at).collect();
        all.sort_by_key(|task| std::cmp::Reverse(task.stack.len()));
        let mut tasks: Vec<Task> = Vec::new();
        for task in all {
            let mut whole = tasks.iter().filter(|longer| task.is_outer_part_of(longer));
            if whole.any(|longer| longer.spawned == task.spawned) {
                continue;
            }
            // The inner function may have a box of its own, which was allocated where it was called.
            let is_boxed = |longer: &&mut Task| longer.stack.len() > task.stack.len() && task.is_outer_part_of(longer);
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

    fn at(suspension: Suspension) -> Option<Task> {
        let Suspension {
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
            function: name(&stack[last]),
            awaits: awaited.map(name),
            stack,
            number,
            spawned,
            holder: None,
        })
    }

    fn is_outer_part_of(&self, longer: &Task) -> bool {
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

    /// Whether it waits for an async lock.
    pub fn awaits_lock(&self) -> bool {
        self.holder.is_some() || self.awaits.as_deref().is_some_and(names_lock)
    }
}

/// Rust writes a method as `<Type<T>>::method`, and the type is part of its name.
fn name(frame: &Frame) -> String {
    let function = frame.function.trim_start_matches('<').replace(" as ", "<");
    Frame {
        function,
        ..Frame::default()
    }
    .bare_function()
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
        let tasks = Task::all(stacks.into_iter().map(|stack| Suspension {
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
