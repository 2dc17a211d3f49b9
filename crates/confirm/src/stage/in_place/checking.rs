//! Repeats a sample of the runs in place in fresh processes. A bad reset could hide a bug, which no repetition of a finding would show.

use super::state::{Experience, SETTING, Setting};
use crate::run::program::Program;
use crate::run::{End, Run, RunError};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The first run in place that is repeated, and the distance of later ones.
const FIRST: u64 = 16;
const INTERVAL: u64 = 200;
/// The distance in the checking mode, which also repeats all of the first runs. It shares no factor with the cycles of the searches.
const CHECKED_INTERVAL: u64 = 11;
/// So many further fresh processes must agree before a difference counts, and it must recur in one of as many further runs in place.
const CONFIRMATIONS: usize = 4;
/// Kernel threads would take too long for a run with more switches.
const MAX_SWITCHES: u64 = 100_000;

static RUNS: AtomicU64 = AtomicU64::new(0);
static ISOLATED: AtomicU64 = AtomicU64::new(0);
static DIFFERENCE: OnceLock<Difference> = OnceLock::new();

/// How a run in place has differed from the same run in a fresh process.
#[derive(Debug)]
pub struct Difference {
    /// The program's name and arguments.
    pub command: String,
    /// The part of the records that differs.
    pub part: &'static str,
}

/// The first difference that was found. No run is made in place after it, and the caller must repeat the work that it has had done so far.
pub fn difference() -> Option<&'static Difference> {
    DIFFERENCE.get()
}

/// Takes the number of runs that have differed since the last call, although further runs in place agreed with a fresh process.
pub fn take_isolated_differences() -> u64 {
    ISOLATED.swap(0, Relaxed)
}

/// Returns a run that was made in place, or its repetition if that differs. Repetitions are neither counted nor charged.
/// The first run of a stage that fails is always repeated.
pub(super) fn checked(
    run: Run,
    program: &Program,
    so_far: &Experience,
    repeat: impl Fn() -> Result<Option<Run>, RunError>,
    repeat_in_place: impl Fn() -> Result<Option<Run>, RunError>,
) -> Result<Run, RunError> {
    let is_strict = *SETTING == Setting::Check;
    let has_ended = |run: &Run| !matches!(run.end, End::Stopped(_));
    let is_first_failure = || run.end != End::Exit(0) && !so_far.has_failed.swap(true, Relaxed);
    let is_due = || match RUNS.fetch_add(1, Relaxed) + 1 {
        number if is_strict => number <= 2 * FIRST || number.is_multiple_of(CHECKED_INTERVAL),
        number => number % INTERVAL == FIRST,
    };
    if !has_ended(&run) || run.records.counts().switches > MAX_SWITCHES || !is_due() && !is_first_failure() {
        return Ok(run);
    }
    let repeat = || Ok::<_, RunError>(repeat()?.filter(has_ended));
    let Some((difference, fresh)) = repeat()?.and_then(|fresh| Some((run.difference(&fresh, is_strict)?, fresh)))
    else {
        return Ok(run);
    };
    // A program that depends on its process id or on real time differs between fresh processes too.
    for _ in 0..CONFIRMATIONS {
        if repeat()?.is_none_or(|again| again.difference(&fresh, is_strict).is_some()) {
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
    for _ in 0..CONFIRMATIONS {
        if repeat_in_place()?.is_none_or(|again| again.difference(&fresh, is_strict).is_some()) {
            let words = [&program.name].into_iter().chain(&program.args);
            DIFFERENCE.get_or_init(|| Difference {
                command: Vec::from_iter(words.map(|word| word.to_string_lossy())).join(" "),
                part: difference.part,
            });
            return Ok(fresh);
        }
    }
    ISOLATED.fetch_add(1, Relaxed);
    Ok(fresh)
}
