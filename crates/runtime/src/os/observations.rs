//! Counts a run's observations: two threads paused at racing accesses, unordered pairs of accesses, misuses, and uses of freed blocks.
//!
//! The count and the time of the last one are in the record file's header, so they survive a run that is killed. The tool repeats such a
//! run with that count as its bound. The repetition then has an end and a schedule hash, also if the program never reaches another
//! scheduling point.
//!
//! A run that is stopped is not asked to finish, because a signal could find the runtime in any state. That is why results are recorded as
//! they come.

use crate::base::{report, settings};
use crate::os::clock::time_of_day;
use crate::os::ending;
use core::sync::atomic::{AtomicBool, Ordering::Relaxed};
use deadheat_wire::channel::{LAST_NEWS_AT, OBSERVATIONS_AT};

static HAS_ENDED_AT_OBSERVATION_LIMIT: AtomicBool = AtomicBool::new(false);

/// Whether the run was cut short at the last observation (such as a race or a misuse) that its plan asks for, so that the program had no
/// chance to clean up.
pub fn has_ended() -> bool {
    HAS_ENDED_AT_OBSERVATION_LIMIT.load(Relaxed)
}

/// Counts an observation (such as a race or a misuse) that was just recorded. Ends the run if it is the last one that the plan asks for.
#[cold]
pub fn count() {
    let Some(observations) = report::header(OBSERVATIONS_AT) else {
        return;
    };
    note_time();
    let number = observations.fetch_add(1, Relaxed).wrapping_add(1);
    if settings::plan().is_some_and(|plan| plan.extension.second.ends_after == number) {
        HAS_ENDED_AT_OBSERVATION_LIMIT.store(true, Relaxed);
        ending::end_early();
    }
}

/// Stores the current time as that of the run's latest new result. A repetition of the run must get at least this far.
pub fn note_time() {
    if let Some(time) = report::header_time(LAST_NEWS_AT) {
        time.store(time_of_day(libc::CLOCK_REALTIME), Relaxed);
    }
}
