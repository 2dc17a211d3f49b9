//! Recognises the runs that failed a check after a long stall. A stall is the time for which a runnable thread is held back while sleeps
//! and timeouts expire.

use crate::outcome::{Outcome, failed_checks};
use crate::run::{End, Run};
use deadheat_model::HarmKind;
use deadheat_wire::record::EndKind;

/// The longest stall (delay of a runnable thread), in nanoseconds, that a program has to tolerate. A check that fails only with a longer
/// one is a timing assumption of the test.
pub const TOLERATED_NS: u64 = 10_000_000;
/// A margin in nanoseconds that is added to the tolerated delay of a thread. The operations around a sleep take time too, which must not
/// turn a sleep of 10 ms into a delay that counts as too long.
const STALL_TOLERANCE_MARGIN_NS: u64 = 100_000;
const NS_PER_MILLISECOND: u64 = 1_000_000;

/// Lower-case words that a program's own check macro prints before an `abort`. The last `MAX_STDERR_LINES_SEARCHED` lines of stderr are searched.
const FAILED_CHECK_WORDS: [&str; 6] = ["assert", "check", "expect", "fail", "timeout", "timed out"];
const MAX_STDERR_LINES_SEARCHED: usize = 64;
/// Words in the C library's messages about memory corruption.
const HEAP_CORRUPTION_WORDS: [&str; 5] = ["malloc", "free()", "corrupt", "glibc", "detected ***"];

/// The virtual time, in nanoseconds, that passed in a run while runnable threads were held back: the maximum over its processes.
pub fn thread_stall_ns(run: &Run) -> u64 {
    let ends = run.records.ended.iter().chain(&run.records.children);
    ends.map(|end| end.hurried_ns).max().unwrap_or(0)
}

/// Whether threads stalled for longer than a program has to tolerate.
pub fn has_long_stall(run: &Run) -> bool {
    thread_stall_ns(run) > TOLERATED_NS + STALL_TOLERANCE_MARGIN_NS
}

/// The time for which runnable threads of a run were held back, rounded to whole milliseconds. A time above the tolerated limit is never
/// rounded down to that limit.
pub fn stall_ms(run: &Run) -> u64 {
    let least = u64::from(has_long_stall(run)) * (TOLERATED_NS / NS_PER_MILLISECOND + 1);
    (thread_stall_ns(run).saturating_add(NS_PER_MILLISECOND / 2) / NS_PER_MILLISECOND).max(least)
}

/// The stall of a run in milliseconds, and its number of preemptions. Of two runs with equal stalls, the one with fewer preemptions shows
/// better whether the program is vulnerable only in a narrow window.
pub(crate) fn stall_ms_and_preemptions(run: &Run) -> (u64, usize) {
    let preemptions = run.records.switches.decode_switches().filter(|switch| switch.preempts);
    (stall_ms(run), preemptions.count())
}

/// Whether a run failed a check after a long stall.
pub fn is_stalled_failure(run: &Run) -> bool {
    has_long_stall(run) && is_check_failure(run)
}

/// Whether a run failed a check after a long stall, including a check that failed because some threads were in a deadlock.
pub fn needs_stall(run: &Run) -> bool {
    let has_failed_check = Outcome::of(run) == Outcome::Deadlock && run.end == End::Signal(libc::SIGABRT);
    is_stalled_failure(run) || has_failed_check && has_long_stall(run)
}

/// Whether the program or its oracle decided that a run has failed, as opposed to a crash, a memory error or a deadlock.
fn is_check_failure(run: &Run) -> bool {
    let outcome = Outcome::of(run);
    // A test runner turns the crash of a child into an exit status.
    let signal = run.records.worst_end().and_then(|end| match end.how {
        EndKind::Signal(signal) => Some(signal),
        _ => None,
    });
    // A framework that jumps out of a failed check leaves threads and objects behind, and the crash only follows from that.
    if matches!(outcome, Outcome::Signal { .. } | Outcome::Abort) && failed_checks::has_message(run) {
        return true;
    }
    if signal.is_some_and(|signal| ![libc::SIGABRT, libc::SIGALRM].contains(&signal)) {
        return false;
    }
    let stderr = run.stderr.text();
    let has_word = |line: &str, words: &[&str]| words.iter().any(|word| line.to_lowercase().contains(word));
    let last_lines = || stderr.lines().rev().filter(|line| !line.trim().is_empty());
    let is_corrupted =
        signal == Some(libc::SIGABRT) && last_lines().take(1).any(|l| has_word(l, &HEAP_CORRUPTION_WORDS));
    // A check that throws or returns early destroys the `std::thread` that the test has not joined yet.
    let leaves_thread =
        stderr.contains("terminate called without an active exception") && !stderr.contains("virtual method called");
    outcome.as_harm().is_some_and(|harm| match harm.kind {
        HarmKind::Panic | HarmKind::UncaughtException => true,
        HarmKind::Assertion | HarmKind::ExitStatus | HarmKind::Check => !is_corrupted,
        HarmKind::Abort if leaves_thread => true,
        HarmKind::Abort => {
            !is_corrupted
                && last_lines()
                    .take(MAX_STDERR_LINES_SEARCHED)
                    .any(|line| has_word(line, &FAILED_CHECK_WORDS))
        }
        // `alarm` is the time limit of many tests.
        HarmKind::Signal => matches!(outcome, Outcome::Signal { signal, .. } if signal == libc::SIGALRM),
        HarmKind::Deadlock | HarmKind::Hang | HarmKind::Sanitizer | HarmKind::UseAfterFree | HarmKind::DoubleFree => {
            false
        }
    })
}
