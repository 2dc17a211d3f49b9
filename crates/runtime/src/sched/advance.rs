//! Tells threads that meet by polling, and get on with their work, from a livelock.
//!
//! Such threads yield or sleep in every round, and a schedule may make each round thousands of times longer than it was in the
//! baseline. So neither the number of yields nor the virtual time shows that they are stuck. What shows that they are not is that
//! a thread [advances](deadheat_schedule::SpinDetector::advanced), and that restarts both counts.
//!
//! The threads of a livelock may see each other's changes too, but they do so for ever. A program has no more rounds than its
//! baseline run had scheduling points, so only that many advances count for each thread.

use crate::base::held::Shared;
use crate::sched::stall;
use crate::sched::state::{progress, scheduler};
use crate::thread::{Thread, table};
use core::cell::Cell;
use deadheat_wire::extension::Ending;

/// The advances of all threads so far.
static ADVANCES: Shared<Cell<u64>> = Shared::cell(0);

/// The run begins, or gets other bounds.
pub fn start() {
    ADVANCES.set(0);
}

/// Takes note if the thread has advanced since the last call. Returns whether that counts as progress.
#[inline]
pub fn note(t: &Thread) -> bool {
    t.has_advanced.take() && counts()
}

fn counts() -> bool {
    // Without a baseline, the tool itself gives a run that seems to have stalled more time.
    if let Ending::Measured { steps, patience, .. } = scheduler().ending.get() {
        let threads = table::all().count().into();
        if ADVANCES.get() >= steps.saturating_mul(patience).saturating_mul(threads) {
            return false;
        }
        ADVANCES.update(|count| count + 1);
        stall::restart();
    }
    progress();
    true
}
