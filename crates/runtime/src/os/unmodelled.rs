//! Effects that come from outside the schedule, in real time.

use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::Relaxed;

static MAY_WAKE: AtomicBool = AtomicBool::new(false);

/// A timer of the kernel's was made, or an asynchronous operation begun.
static TIMED: AtomicBool = AtomicBool::new(false);

/// Whether real time may bring what somebody polls for.
pub fn may_run_out() -> bool {
    TIMED.load(Relaxed) || may_wake()
}

/// Whether a thread that nobody sees may wake those that wait.
pub fn may_wake() -> bool {
    MAY_WAKE.load(Relaxed)
}

/// Something was begun that real time brings to its end.
pub fn takes_real_time() {
    TIMED.store(true, Relaxed);
}

/// A thread that the runtime does not control may write to memory that others wait on.
pub fn wakes() {
    MAY_WAKE.store(true, Relaxed);
}
