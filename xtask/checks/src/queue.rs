//! One queue for tests, cases and lints, from which the longest task is taken first.
//!
//! Tasks can be added while others run, so the first ones start before every test is built. Their order comes from earlier
//! durations, and affects no result.

mod durations;

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use crate::Outcome;
use durations::RecordedTaskDurations;

/// The number of slowest tasks that the summary lists.
const SLOWEST_TASKS_LISTED: usize = 10;

/// A test prints this at the start of a line of its standard error if it cannot run on this machine.
const SKIPPED_TEST_STDERR_PREFIX: &str = "skipped: ";

/// How a task ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    Passed,
    /// The task could not run, or not completely, for this reason.
    Skipped(String),
    /// The task failed with this output.
    Failed(String),
}

impl Status {
    /// Runs a command, and returns whether it passed, was skipped or failed. Its output is kept only if it fails.
    pub fn from_running_command(command: &mut Command) -> Status {
        let output = match command.output() {
            Ok(output) => output,
            Err(error) => return Status::Failed(format!("{}: {error}\n", command.get_program().display())),
        };
        let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        match stderr
            .lines()
            .find_map(|line| line.strip_prefix(SKIPPED_TEST_STDERR_PREFIX))
        {
            _ if !output.status.success() => Status::Failed(format!("{stdout}{stderr}{}\n", output.status)),
            Some(reason) => Status::Skipped(reason.into()),
            None => Status::Passed,
        }
    }

    /// `Failed` with the text of all problems, or `Passed` if there are none. Each problem must end with a newline.
    pub fn from_problem_messages(problems: impl IntoIterator<Item = String>) -> Status {
        match String::from_iter(problems) {
            text if text.is_empty() => Status::Passed,
            text => Status::Failed(text),
        }
    }
}

/// One test, test case or lint check for the queue to run: its name and the closure that performs it.
pub struct Task<'a> {
    pub name: String,
    work: Box<dyn FnOnce() -> Status + Send + 'a>,
}

impl<'a> Task<'a> {
    pub fn new(name: impl Into<String>, work: impl FnOnce() -> Status + Send + 'a) -> Task<'a> {
        Task {
            name: name.into(),
            work: Box::new(work),
        }
    }
}

struct FinishedTask {
    name: String,
    status: Status,
    took: Duration,
}

#[derive(Default)]
struct PendingTaskList<'a> {
    /// The tasks that have not started, sorted by expected duration and then by name.
    tasks: BTreeMap<(Duration, String), Task<'a>>,
    is_closed: bool,
}

/// The queue of tests, test cases and lint checks that have not started. Worker threads take the longest one first.
pub struct Queue<'a> {
    waiting: Mutex<PendingTaskList<'a>>,
    changed: Condvar,
    expected: RecordedTaskDurations,
}

impl<'a> Queue<'a> {
    fn lock_pending_tasks(&self) -> MutexGuard<'_, PendingTaskList<'a>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds tasks. One that has the name of a waiting task replaces it.
    pub fn add(&self, tasks: impl IntoIterator<Item = Task<'a>>) {
        let keyed = |task: Task<'a>| ((self.expected.duration_of_task(&task.name), task.name.clone()), task);
        self.lock_pending_tasks().tasks.extend(tasks.into_iter().map(keyed));
        self.changed.notify_all();
    }

    /// Removes and returns the task with the longest expected duration, and waits if there is none yet. Returns `None` once the queue is
    /// closed and empty.
    fn take_longest_task(&self) -> Option<Task<'a>> {
        let must_wait = |waiting: &mut PendingTaskList<'a>| waiting.tasks.is_empty() && !waiting.is_closed;
        let waiting = self.changed.wait_while(self.lock_pending_tasks(), must_wait);
        let longest = waiting.unwrap_or_else(PoisonError::into_inner).tasks.pop_last();
        longest.map(|(_, task)| task)
    }
}

/// Closes the queue when it is dropped, so that the workers end after a panic too.
struct CloseQueueOnDrop<'q, 'a>(&'q Queue<'a>);

impl Drop for CloseQueueOnDrop<'_, '_> {
    fn drop(&mut self) {
        self.0.lock_pending_tasks().is_closed = true;
        self.0.changed.notify_all();
    }
}

/// The default number of worker threads: one more than the cores, so that a test that sleeps leaves no core idle.
pub fn default_workers() -> usize {
    thread::available_parallelism().map_or(1, usize::from) + 1
}

/// Runs the tasks that `fill` adds, prints each result and a summary, and fails if `fill` or a task does.
pub fn run<'a>(workers: usize, fill: impl FnOnce(&Queue<'a>) -> Outcome) -> Outcome {
    let (filled, finished) = run_tasks_on_workers(workers, RecordedTaskDurations::load_from_file(), fill);
    RecordedTaskDurations::save_measured_durations(finished.iter().map(|task| (task.name.as_str(), task.took)));
    print!("{}", format_summary(&finished));
    filled?;
    match finished.iter().filter(|task| has_failed(task)).count() {
        0 => Ok(()),
        failed => Err(format!("{failed} of {} failed", finished.len()).into()),
    }
}

fn run_tasks_on_workers<'a>(
    workers: usize,
    expected: RecordedTaskDurations,
    fill: impl FnOnce(&Queue<'a>) -> Outcome,
) -> (Outcome, Vec<FinishedTask>) {
    let queue = Queue {
        waiting: Mutex::default(),
        changed: Condvar::new(),
        expected,
    };
    thread::scope(|scope| {
        let closer = CloseQueueOnDrop(&queue);
        let work = || Vec::from_iter(std::iter::from_fn(|| queue.take_longest_task()).map(run_task_and_print_status));
        let workers: Vec<_> = (0..workers).map(|_| scope.spawn(work)).collect();
        let filled = fill(&queue);
        drop(closer);
        let finished = workers.into_iter().flat_map(|w| w.join().expect("no task panics"));
        (filled, finished.collect())
    })
}

fn run_task_and_print_status(Task { name, work }: Task<'_>) -> FinishedTask {
    let begun = Instant::now();
    let status = work();
    let took = begun.elapsed();
    let (word, details) = match &status {
        Status::Passed => ("ok", ""),
        Status::Skipped(_) => ("skipped", ""),
        Status::Failed(output) => ("FAILED", output.as_str()),
    };
    print!("{word:7} {:5.1}s {name}\n{details}", took.as_secs_f64());
    FinishedTask { name, status, took }
}

fn has_failed(task: &FinishedTask) -> bool {
    matches!(task.status, Status::Failed(_))
}

fn format_summary(finished: &[FinishedTask]) -> String {
    let mut by_time = Vec::from_iter(finished);
    by_time.sort_by_key(|task| std::cmp::Reverse(task.took));
    let mut text = String::from("\nslowest:\n");
    for task in by_time.iter().take(SLOWEST_TASKS_LISTED) {
        text += &format!("{:13.1}s {}\n", task.took.as_secs_f64(), task.name);
    }
    let (mut passed, mut skipped, mut failed) = (0, Vec::new(), Vec::new());
    for task in finished {
        match &task.status {
            Status::Passed => passed += 1,
            Status::Skipped(reason) => skipped.push(format!("skipped: {}: {reason}\n", task.name)),
            Status::Failed(_) => failed.push(format!("failed: {}\n", task.name)),
        }
    }
    let counts = format!("{passed} passed, {} skipped, {} failed\n", skipped.len(), failed.len());
    text + &skipped.concat() + &failed.concat() + &counts
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    fn passing(name: &str) -> Task<'static> {
        Task::new(name, || Status::Passed)
    }

    #[test]
    fn the_longest_task_is_taken_first() {
        let (_, finished) = run_tasks_on_workers(1, RecordedTaskDurations::parse("3 b\n20 c\n"), |queue| {
            queue.add(["a", "b", "c"].map(passing));
            Ok(())
        });
        assert_eq!(Vec::from_iter(finished.iter().map(|task| &task.name)), ["c", "b", "a"]);
    }

    #[test]
    fn tasks_run_while_more_are_added_and_after_an_error() {
        let (sender, receiver) = mpsc::channel();
        let (filled, finished) = run_tasks_on_workers(2, RecordedTaskDurations::default(), |queue| {
            let announce = move || Status::from_problem_messages(sender.send(()).err().map(|error| error.to_string()));
            queue.add([Task::new("first", announce)]);
            receiver.recv()?;
            queue.add([passing("second")]);
            Err("no more".into())
        });
        assert!(filled.is_err() && finished.len() == 2);
    }

    #[test]
    fn a_command_passes_skips_or_fails() {
        let status = |script: &str| Status::from_running_command(Command::new("sh").args(["-c", script]));
        assert_eq!(status("echo skipped: only output"), Status::Passed);
        assert_eq!(status("echo skipped: no gdb >&2"), Status::Skipped("no gdb".into()));
        let failed = status("echo skipped: a part >&2; echo wrong; exit 1");
        assert!(matches!(failed, Status::Failed(output) if output.contains("wrong")));
        let missing = Status::from_running_command(&mut Command::new("/missing"));
        assert!(matches!(missing, Status::Failed(_)));
    }

    #[test]
    fn the_summary_has_the_ten_slowest_and_counts_skipped_tasks() {
        let task = |number: u64| FinishedTask {
            name: format!("t{number}"),
            status: match number {
                0 => Status::Skipped("no gdb".into()),
                1 => Status::Failed(String::new()),
                _ => Status::Passed,
            },
            took: Duration::from_secs(number),
        };
        let text = format_summary(&Vec::from_iter((0..13).map(task)));
        assert!(text.starts_with("\nslowest:\n         12.0s t12\n"), "{text}");
        let end = "3.0s t3\nskipped: t0: no gdb\nfailed: t1\n11 passed, 1 skipped, 1 failed\n";
        assert!(text.ends_with(end), "{text}");
    }
}
