//! Failed checks of runs in which threads stalled for long: which runs these are, and examples of each failure.

use crate::outcome::Outcome;
use crate::outcome::bad_end::BadEnd;
use crate::outcome::shown::Shown;
use crate::run::Run;
use deadheat_model::HarmKind;
use deadheat_wire::plan::Plan;
use deadheat_wire::record::EndKind;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The longest stall, in nanoseconds, that a program has to tolerate. A failed check that needs more is a timing assumption.
pub const TOLERATED_NS: u64 = 10_000_000;
/// The operations around a sleep take time too, which must not turn a sleep of 10 ms into a long stall.
const SLACK_NS: u64 = 100_000;
const MILLISECOND: u64 = 1_000_000;

/// The different failures that are kept.
const MAX_FAILURES: usize = 16;
/// The runs that are kept of each.
pub const MAX_EXAMPLES: usize = 4;

/// Words with which a program's own check macro explains an `abort`, in lower case, and the lines that they are sought in.
const CHECK_WORDS: [&str; 6] = ["assert", "check", "expect", "fail", "timeout", "timed out"];
const CHECK_LINES: usize = 64;
/// Words of the C library's messages about damaged memory.
const CORRUPTION_WORDS: [&str; 5] = ["malloc", "free()", "corrupt", "glibc", "detected ***"];

/// The nanoseconds for which threads of a run stalled, in the process with the most.
pub fn stall_ns(run: &Run) -> u64 {
    let ends = run.records.ended.iter().chain(&run.records.children);
    ends.map(|end| end.hurried_ns).max().unwrap_or(0)
}

/// Whether threads stalled for longer than a program has to tolerate.
pub fn has_long_stall(run: &Run) -> bool {
    stall_ns(run) > TOLERATED_NS + SLACK_NS
}

/// The stall of a run in whole milliseconds. A long one is never rounded down to a tolerated one.
pub fn stall_ms(run: &Run) -> u64 {
    let least = u64::from(has_long_stall(run)) * (TOLERATED_NS / MILLISECOND + 1);
    (stall_ns(run).saturating_add(MILLISECOND / 2) / MILLISECOND).max(least)
}

/// Whether a run failed a check after a long stall.
pub fn is_stalled_failure(run: &Run) -> bool {
    has_long_stall(run) && fails_check(run)
}

/// Whether the program or its oracle decided that a run has failed, as opposed to a crash, a memory error or a deadlock.
fn fails_check(run: &Run) -> bool {
    let outcome = Outcome::of(run);
    // A test runner turns the crash of a child into an exit status.
    let signal = run.records.worst_end().and_then(|end| match end.how {
        EndKind::Signal(signal) => Some(signal),
        _ => None,
    });
    if signal.is_some_and(|signal| ![libc::SIGABRT, libc::SIGALRM].contains(&signal)) {
        return false;
    }
    let stderr = run.stderr.text();
    let has_word = |line: &str, words: &[&str]| words.iter().any(|word| line.to_lowercase().contains(word));
    let last_lines = || stderr.lines().rev().filter(|line| !line.trim().is_empty());
    let is_corrupted = signal == Some(libc::SIGABRT) && last_lines().take(1).any(|l| has_word(l, &CORRUPTION_WORDS));
    // A check that throws or returns early destroys the `std::thread` that the test has not joined yet.
    let leaves_thread =
        stderr.contains("terminate called without an active exception") && !stderr.contains("virtual method called");
    outcome.as_harm().is_some_and(|harm| match harm.kind {
        HarmKind::Panic | HarmKind::UncaughtException => true,
        HarmKind::Assertion | HarmKind::ExitStatus | HarmKind::Check => !is_corrupted,
        HarmKind::Abort if leaves_thread => true,
        HarmKind::Abort => !is_corrupted && last_lines().take(CHECK_LINES).any(|line| has_word(line, &CHECK_WORDS)),
        // `alarm` is the time limit of many tests.
        HarmKind::Signal => matches!(outcome, Outcome::Signal { signal, .. } if signal == libc::SIGALRM),
        HarmKind::Deadlock | HarmKind::Hang | HarmKind::Sanitizer | HarmKind::UseAfterFree | HarmKind::DoubleFree => {
            false
        }
    })
}

/// A run that failed after a long stall, not repeated yet.
#[derive(Clone, Debug)]
pub struct Example {
    /// Its plan.
    pub plan: Plan,
    /// The run.
    pub run: Run,
}

/// Orders runs by how well they show a failure, the best first, whatever the order in which they were made.
fn rank(plan: &Plan, run: &Run) -> (bool, u64, Option<u64>) {
    (
        plan.extension.weak.is_some(),
        stall_ms(run),
        run.records.schedule_hash(),
    )
}

/// One failure that runs showed after a long stall.
#[derive(Clone, Debug)]
pub struct StalledFailure {
    /// How and where the runs ended.
    pub end: BadEnd,
    /// The best runs that are not examined yet, in order.
    pub examples: Vec<Example>,
    /// The repeated run with the shortest stall, once examples were examined.
    pub shortest: Option<Shown>,
    /// How far a schedule without a long stall was sought.
    pub search: Search,
}

/// The state of the search for a schedule that fails without a long stall.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Search {
    /// It has not begun.
    Due,
    /// The budget ended it.
    Cut,
    /// It is finished.
    Done,
}

/// The stalled failures of a stage's runs.
#[derive(Debug, Default)]
pub struct StalledFailures(Mutex<Vec<StalledFailure>>);

impl StalledFailures {
    /// The failures, in the order in which they were first seen. No run can be noted while they are borrowed.
    pub fn all(&self) -> MutexGuard<'_, Vec<StalledFailure>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps a run for which [`is_stalled_failure`] holds, if it is among the best of its failure.
    pub fn note(&self, plan: &Plan, run: &Run) {
        let (end, mut all) = (BadEnd::of(run), self.all());
        if all.len() < MAX_FAILURES && !all.iter().any(|known| known.end.same(&end)) {
            all.push(StalledFailure {
                end: end.clone(),
                examples: Vec::new(),
                shortest: None,
                search: Search::Due,
            });
        }
        let Some(failure) = all.iter_mut().find(|known| known.end.same(&end)) else {
            return;
        };
        let (own, examples) = (rank(plan, run), &mut failure.examples);
        if let Err(at @ ..MAX_EXAMPLES) = examples.binary_search_by_key(&own, |known| rank(&known.plan, &known.run)) {
            let (plan, run) = (plan.clone(), run.clone());
            examples.insert(at, Example { plan, run });
            examples.truncate(MAX_EXAMPLES);
        }
    }
}
