//! Distinguishes threads that synchronise by polling, and make progress, from a livelock.
//!
//! Such threads yield or sleep in every round, and a schedule may make each round thousands of times longer than under the default
//! schedule. So neither the number of yields nor the virtual time shows that they are stuck. A thread whose poll succeeds, which is called
//! an [advance](deadheat_schedule::SpinDetector::made_progress), shows that they are not stuck, and restarts both counts. Without this, the
//! yields of all rounds would add up to a hang, and a thread that the policy pauses just after its loop would still count as idle. A
//! read-modify-write by itself is no advance, since a loop may count its attempts.
//!
//! The threads of a livelock may see each other's changes too, but they do so for ever. A program has no more rounds than its run under the
//! default schedule had scheduling points, so only that many advances count for each thread.

use crate::base::held::Shared;
use crate::sched::stall;
use crate::sched::state::{progress, scheduler};
use crate::thread::{Thread, table};
use core::cell::Cell;
use deadheat_wire::extension::Ending;

/// The number of times so far that any thread's polling has succeeded and counted as progress.
static SUCCESSFUL_POLL_COUNT: Shared<Cell<u64>> = Shared::cell(0);

/// Resets the count of successful polls. Called when the run begins or gets new hang limits.
pub fn start() {
    SUCCESSFUL_POLL_COUNT.set(0);
}

/// Checks whether the thread's polling has succeeded since the last call. Returns whether it has, and that counts as progress.
#[inline]
pub fn note(t: &Thread) -> bool {
    t.has_advanced.take() && try_count_poll_as_progress()
}

fn try_count_poll_as_progress() -> bool {
    // Without a baseline, the tool itself gives a run that seems to have stalled more time.
    if let Ending::Measured { steps, patience, .. } = scheduler().ending.get() {
        let threads = table::all().count().into();
        if SUCCESSFUL_POLL_COUNT.get() >= steps.saturating_mul(patience).saturating_mul(threads) {
            return false;
        }
        SUCCESSFUL_POLL_COUNT.update(|count| count + 1);
        stall::reset_hang_counters();
    }
    progress();
    true
}
