//! The thread that holds the token, with the scheduling points that it has passed accounted for.

use crate::events;
use crate::thread::Thread;
use crate::thread::table::me_unsettled;
use deadheat_model::ThreadId;

/// This thread's record if the run is controlled and the thread holds the token.
#[inline(always)]
pub fn me() -> Option<&'static Thread> {
    let t = me_with_locks()?;
    events::settle_loads();
    Some(t)
}

/// As [`me`], for what depends on the locks held, but not on the number of scheduling points.
#[inline(always)]
pub fn me_with_locks() -> Option<&'static Thread> {
    let t = me_unsettled()?;
    events::settle_locks(t);
    Some(t)
}

/// Number of the thread that calls.
pub fn current() -> ThreadId {
    me().map_or(ThreadId::MAIN, |t| t.id)
}

/// Whether this thread is under control and holds the token.
#[inline(always)]
pub fn running() -> bool {
    me().is_some()
}
