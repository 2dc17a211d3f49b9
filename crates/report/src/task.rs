//! The async tasks and coroutines that are suspended when a run is stuck.

use crate::finding::Frame;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Types whose async functions wait for a lock.
const LOCKS: [&str; 3] = ["mutex", "rwlock", "semaphore"];

/// A suspended task. Tasks that are suspended at the same stack are listed once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Task {
    /// The user's outermost async function or coroutine.
    pub function: String,
    /// The library's async function that it awaits; null for a future or awaiter that is written without one.
    pub awaits: Option<String>,
    /// Where it is suspended, innermost frame first, without the executor's frames.
    pub stack: Vec<Frame>,
}

impl Task {
    /// The user's tasks, from the stack of every suspended function. A function that awaits another one is part of the
    /// stack of that one.
    pub fn all(stacks: impl Iterator<Item = Vec<Frame>>) -> Vec<Task> {
        let mut all: Vec<Task> = stacks.filter_map(Task::at).collect();
        all.sort_by_key(|task| std::cmp::Reverse(task.stack.len()));
        let mut tasks: Vec<Task> = Vec::new();
        for task in all {
            if !tasks.iter().any(|longer| task.is_outer_part_of(longer)) {
                tasks.push(task);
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

    fn at(mut stack: Vec<Frame>) -> Option<Task> {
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
        let awaits = self.awaits.as_deref().unwrap_or_default().to_lowercase();
        LOCKS.iter().any(|lock| awaits.contains(lock))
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
        let tasks = Task::all([stack[2..].to_vec(), stack.clone(), stack[1..].to_vec(), of_library].into_iter());
        assert_eq!(tasks.len(), 1);
        assert_eq!(
            (tasks[0].function.as_str(), &tasks[0].stack[..]),
            ("bank::teller", &stack[..3])
        );
        assert_eq!(tasks[0].await_point(), Some(&stack[1]));
        assert!(tasks[0].awaits_lock());
    }
}
