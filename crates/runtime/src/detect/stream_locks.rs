//! The lock of a stream, as far as it protects the buffers that stdio functions access for their callers.
//!
//! The pass names the stream ahead of each such site. The lock counts as held for that access alone, and gives no edge of happens-before:
//! an edge would hide the races of all threads that print.

use crate::detect::{clocks, statements};
use crate::site::Site;
use crate::thread::table;
use deadheat_detect::{HappensBefore, Lockset};
use deadheat_model::{LockMode, ObjectKind, ThreadId};
use deadheat_wire::object::{FLAG_STREAM, STANDARD_INPUT, STANDARD_OUTPUT};

unsafe extern "C" {
    static stdin: u64;
    static stdout: u64;
}

/// The next sites of the calling thread that have [`FLAG_STREAM`] belong to a call on this stream.
#[unsafe(no_mangle)]
extern "C" fn dh_uses_stream(stream: u64) -> u64 {
    let Some(t) = table::me_unsettled() else { return stream };
    // SAFETY: these are variables of the C library, and no other thread is running.
    let file = unsafe {
        match stream {
            STANDARD_INPUT => stdin,
            STANDARD_OUTPUT => stdout,
            file => file,
        }
    };
    // Run 2 must not skip an access that it has only seen under another stream's lock.
    if t.stream.replace(file) != file && statements::MOMENT.get() != 0 {
        statements::refresh();
    }
    stream
}

/// Whether the site's access is made under the lock of a stream.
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

/// Whether both sets have the lock of one stream.
pub fn excludes(clocks: &HappensBefore, [a, b]: [Lockset; 2]) -> bool {
    let is_stream = |lock| {
        clocks
            .lock_object(lock)
            .is_some_and(|(kind, _)| kind == ObjectKind::Stream)
    };
    let mut locks = clocks.locksets().locks(a);
    locks.any(|(lock, mode)| is_stream(lock) && clocks.locksets().contains(b, lock, mode))
}
