//! Sections in which a thread is not preempted.

use crate::thread::table::me_unsettled;

/// Runs `call` so that the calling thread keeps running unless it has to wait.
#[inline(always)]
pub fn without_preemption<R>(call: impl FnOnce() -> R) -> R {
    let Some(t) = me_unsettled() else { return call() };
    t.keep.update(|depth| depth + 1);
    let result = call();
    t.keep.update(|depth| depth - 1);
    result
}
