//! The plan of this run.

use crate::base::held::Held;
use core::sync::atomic::{AtomicBool, Ordering::Relaxed};
use deadheat_wire::plan::{Mode, Plan};

/// Exit status when the runtime cannot do its job.
pub const REFUSED: i32 = 70;

/// Set at the start, and again in a forked run.
pub static PLAN: Held<Option<Plan>> = Held::new(None);

/// What the run watches; `None` in a plain run.
pub fn mode() -> Option<&'static Mode> {
    PLAN.get().as_ref().map(|p| &p.mode)
}

/// The plan; `None` in a plain run.
pub fn plan() -> Option<&'static Plan> {
    PLAN.get().as_ref()
}

static IN_START_UP: AtomicBool = AtomicBool::new(true);

/// Whether the program has not created a thread or process yet.
#[inline(always)]
pub fn in_start_up() -> bool {
    IN_START_UP.load(Relaxed)
}

/// Ends the start-up. Returns whether it was still running.
pub fn leave_start_up() -> bool {
    IN_START_UP.swap(false, Relaxed)
}
