//! The lock of a stream, as far as it protects the buffers that stdio functions access for their callers.
//!
//! The pass names the stream ahead of each such site, by a call of `dh_uses_stream`.
//! The lock counts as held for that access alone. It gives no edge of happens-before, since that would hide the races of all threads that print.

use crate::detect::clocks;
use crate::site::Site;
use crate::thread::table;
use deadheat_detect::{HappensBefore, Lockset};
use deadheat_model::{LockMode, ObjectKind, ThreadId};
use deadheat_wire::object::FLAG_STREAM;

/// Whether this instrumented access is made under the lock of a stdio stream.
#[inline(always)]
pub fn covers(site: &Site) -> bool {
    site.flags & FLAG_STREAM != 0 && !site.kind.is_atomic()
}

/// The locks that a thread holds during an access. `is_in_stream` is the result of [`covers`] for its site.
#[inline]
pub fn held(clocks: &mut HappensBefore, thread: ThreadId, is_in_stream: bool) -> Lockset {
    let held = clocks.lockset(thread);
    match is_in_stream.then(|| table::thread(thread)).flatten() {
        Some(t) => {
            let lock = clocks::lock_id(clocks, ObjectKind::Stream, t.stream.get());
            clocks.with_lock(held, lock, LockMode::Write)
        }
        None => held,
    }
}

/// Whether both locksets contain the lock of the same stdio stream.
pub fn excludes(clocks: &HappensBefore, [a, b]: [Lockset; 2]) -> bool {
    let is_stream = |lock| {
        clocks
            .lock_object(lock)
            .is_some_and(|(kind, _)| kind == ObjectKind::Stream)
    };
    let mut locks = clocks.locksets().locks(a);
    locks.any(|(lock, mode)| is_stream(lock) && clocks.locksets().contains(b, lock, mode))
}
