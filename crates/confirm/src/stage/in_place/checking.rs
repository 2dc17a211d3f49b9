//! Checks a sample of the runs in place (in a reused worker process) by repeating them in fresh processes. A faulty reset of the worker
//! could hide a bug, which repeating only the findings would never reveal.

use super::state::{Experience, WORKER_REUSE_MODE, WorkerReuseMode};
use crate::run::program::Program;
use crate::run::{End, Run, RunError};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The number of the first run in a reused process that is repeated in a fresh one. After that, one in every `RUNS_PER_CROSS_CHECK` runs is repeated.
const FIRST_CROSS_CHECKED_RUN: u64 = 16;
const RUNS_PER_CROSS_CHECK: u64 = 200;
/// With `DEADHEAT_IN_PLACE=check`, one in this many runs is repeated in a fresh process, besides all of the first runs. The number shares
/// no factor with the periods at which the searches repeat their choices.
const RUNS_PER_STRICT_CROSS_CHECK: u64 = 11;
/// A difference between a reused and a fresh process counts only if this many further fresh processes agree, and it recurs in one of as
/// many further runs in a reused process.
const RERUNS_TO_CONFIRM_MISMATCH: usize = 4;
/// A run with more thread switches than this is not repeated in a fresh process, because kernel threads would take too long.
const MAX_SWITCHES_FOR_CROSS_CHECK: u64 = 100_000;

static REUSED_PROCESS_RUN_COUNT: AtomicU64 = AtomicU64::new(0);
static ONE_OFF_MISMATCH_COUNT: AtomicU64 = AtomicU64::new(0);
static FIRST_CONFIRMED_MISMATCH: OnceLock<ReusedProcessMismatch> = OnceLock::new();

/// How a run in a reused worker process has differed from the same run in a fresh process.
#[derive(Debug)]
pub struct ReusedProcessMismatch {
    /// The program's name and arguments.
    pub command: String,
    /// The part of the records that differs.
    pub part: &'static str,
}

/// The first confirmed difference between a run in a reused process and in a fresh one. Once there is one, no process is reused, and the
/// caller must repeat the work done so far.
pub fn reused_process_mismatch() -> Option<&'static ReusedProcessMismatch> {
    FIRST_CONFIRMED_MISMATCH.get()
}

/// Returns and resets the number of runs in a reused process that differed from a fresh process, where the difference did not recur.
pub fn take_one_off_mismatch_count() -> u64 {
    ONE_OFF_MISMATCH_COUNT.swap(0, Relaxed)
}

/// Checks a sample of the runs that were made in a reused process. Returns `run`, or its repetition in a fresh process if that differs.
/// Repetitions are neither counted nor charged. A program's first failing run is always repeated.
pub(super) fn cross_check_in_fresh_process(
    run: Run,
    program: &Program,
    so_far: &Experience,
    repeat: impl Fn() -> Result<Option<Run>, RunError>,
    repeat_in_place: impl Fn() -> Result<Option<Run>, RunError>,
) -> Result<Run, RunError> {
    let is_strict = *WORKER_REUSE_MODE == WorkerReuseMode::Check;
    let has_ended = |run: &Run| !matches!(run.end, End::Stopped(_));
    let is_first_failure = || run.end != End::Exit(0) && !so_far.has_failed.swap(true, Relaxed);
    let is_due = || match REUSED_PROCESS_RUN_COUNT.fetch_add(1, Relaxed) + 1 {
        number if is_strict => {
            number <= 2 * FIRST_CROSS_CHECKED_RUN || number.is_multiple_of(RUNS_PER_STRICT_CROSS_CHECK)
        }
        number => number % RUNS_PER_CROSS_CHECK == FIRST_CROSS_CHECKED_RUN,
    };
    if !has_ended(&run)
        || run.records.counts().switches > MAX_SWITCHES_FOR_CROSS_CHECK
        || !is_due() && !is_first_failure()
    {
        return Ok(run);
    }
    let repeat = || Ok::<_, RunError>(repeat()?.filter(has_ended));
    let Some((difference, fresh)) = repeat()?.and_then(|fresh| Some((run.first_difference(&fresh, is_strict)?, fresh)))
    else {
        return Ok(run);
    };
    // A program that depends on its process id or on real time differs between fresh processes too.
    for _ in 0..RERUNS_TO_CONFIRM_MISMATCH {
        if repeat()?.is_none_or(|again| again.first_difference(&fresh, is_strict).is_some()) {
            return Ok(run);
        }
    }
    if is_strict {
        return Err(RunError::InPlace(difference.details));
    }
    // After a race, a program may follow a pointer that it has never written, and what lies there differs with the way of the run.
    // That says nothing about other programs, so only this one gets no further run in place.
    let has_conflict = |Run { records, .. }: &Run| {
        let has_pair = !(records.pairs.is_empty() && records.meetings.is_empty() && records.unordered.is_empty());
        has_pair || records.granules.iter().any(|flagged| !flagged.addresses.is_empty())
    };
    if has_conflict(&run) && has_conflict(&fresh) {
        so_far.is_off.store(true, Relaxed);
        return Ok(fresh);
    }
    // A bad reset recurs while its worker lives. Otherwise it cannot be told from a disturbance, such as a late packet, and is only counted.
    for _ in 0..RERUNS_TO_CONFIRM_MISMATCH {
        if repeat_in_place()?.is_none_or(|again| again.first_difference(&fresh, is_strict).is_some()) {
            let words = [&program.name].into_iter().chain(&program.args);
            FIRST_CONFIRMED_MISMATCH.get_or_init(|| ReusedProcessMismatch {
                command: Vec::from_iter(words.map(|word| word.to_string_lossy())).join(" "),
                part: difference.field_name,
            });
            return Ok(fresh);
        }
    }
    ONE_OFF_MISMATCH_COUNT.fetch_add(1, Relaxed);
    Ok(fresh)
}
