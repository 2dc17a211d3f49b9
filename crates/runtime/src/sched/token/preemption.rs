//! Sections in which a thread is not preempted.

use super::me_unsettled;

/// Runs `call` so that the calling thread keeps running unless it has to wait.
#[inline(always)]
pub fn without_preemption<R>(call: impl FnOnce() -> R) -> R {
    let Some(t) = me_unsettled() else { return call() };
    let keep = &raw mut t.keep;
    // SAFETY: a field of this thread's record, which no other thread changes.
    unsafe { *keep += 1 };
    let result = call();
    // SAFETY: as above.
    unsafe { *keep -= 1 };
    result
}
