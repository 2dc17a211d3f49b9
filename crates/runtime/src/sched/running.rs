//! Access to the thread that holds the scheduler token. First accounts for the scheduling points that it has passed on a fast path.

use crate::events;
use crate::thread::Thread;
use crate::thread::table::me_unsettled;
use deadheat_model::ThreadId;

/// The calling thread's record, if the run is controlled and the thread holds the scheduler token.
#[inline(always)]
pub fn me() -> Option<&'static Thread> {
    let t = me_with_locks()?;
    events::flush_batched_atomics();
    Some(t)
}

/// Returns the calling thread's record like [`me`], but accounts only for the lock operations that it made on a fast path, not for its
/// atomic loads. For callers that do not depend on the number of scheduling points.
#[inline(always)]
pub fn me_with_locks() -> Option<&'static Thread> {
    let t = me_unsettled()?;
    events::flush_lock_journal(t);
    Some(t)
}

/// The id of the calling thread, or that of the main thread if the caller is not controlled.
pub fn current() -> ThreadId {
    me().map_or(ThreadId::MAIN, |t| t.id)
}

/// Whether the calling thread is controlled and holds the scheduler token.
#[inline(always)]
pub fn running() -> bool {
    me().is_some()
}
