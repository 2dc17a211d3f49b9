//! Tracks whether events outside the scheduler's control may happen in real time, such as kernel timers and uncontrolled threads.

use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::Relaxed;

static MAY_BE_WOKEN_EXTERNALLY: AtomicBool = AtomicBool::new(false);

/// Whether the program has created a kernel timer or begun an asynchronous operation.
static HAS_REAL_TIME_OPERATION: AtomicBool = AtomicBool::new(false);

/// Whether an event that a thread polls for may arrive as real time passes, from the kernel or from an uncontrolled thread.
pub fn may_run_out() -> bool {
    HAS_REAL_TIME_OPERATION.load(Relaxed) || may_wake()
}

/// Whether a thread that the runtime does not control may wake waiting threads.
pub fn may_wake() -> bool {
    MAY_BE_WOKEN_EXTERNALLY.load(Relaxed)
}

/// Notes that the program has begun something that completes in real time, such as a kernel timer or an asynchronous operation.
pub fn takes_real_time() {
    HAS_REAL_TIME_OPERATION.store(true, Relaxed);
}

/// Notes that a thread that the runtime does not control may write to memory that other threads wait on.
pub fn wakes() {
    MAY_BE_WOKEN_EXTERNALLY.store(true, Relaxed);
}
