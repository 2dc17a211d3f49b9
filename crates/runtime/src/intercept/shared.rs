//! Synchronisation objects that processes share (`PTHREAD_PROCESS_SHARED`, `sem_init` with 1, `sem_open`).
//!
//! Each process of a run has a schedule of its own, so their state lies in the objects' own words and changes in one
//! step, and whoever waits for another process looks again every millisecond of real time. Threads of two processes have
//! the same numbers, so owners are named by process and thread. What another process orders in between is not seen: in
//! runs that look for pairs that nothing orders, whoever takes such an object is ordered after all that was done so far.

use crate::detect::observe;
use crate::sched::token::wait;
use crate::thread::lock_words::word_of;
use crate::thread::wait::{Wait, word};
use crate::thread::{NEVER, Thread};
use core::sync::atomic::Ordering::Relaxed;
use deadheat_model::{ObjectKind, Operation};

/// `t` took what another process may have given.
pub fn taken(t: &Thread) {
    observe::told(t.id, ObjectKind::Descriptor, None);
}

/// The word by which `t` owns a lock.
pub fn owner_word(t: &Thread, shared: bool) -> i32 {
    word_of(t.id, shared)
}

/// The two words of a read-write lock, readers and writer, as one.
fn words(a: u64) -> &'static core::sync::atomic::AtomicU64 {
    // SAFETY: a live lock of the program, aligned as such.
    unsafe { &*(a as *const core::sync::atomic::AtomicU64) }
}

/// Enters a read-write lock as a reader, if no writer holds it.
pub fn enter_as_reader(a: u64) -> bool {
    words(a)
        .try_update(Relaxed, Relaxed, |now| (now >> 32 == 0).then_some(now + 1))
        .is_ok()
}

/// Enters a read-write lock as its writer, if nobody holds it.
pub fn enter_as_writer(a: u64, owner: i32) -> bool {
    let own = u64::from(owner as u32) << 32;
    words(a).compare_exchange(0, own, Relaxed, Relaxed).is_ok()
}

/// Tells other processes of a signal.
pub fn signal(condition: u64) {
    // SAFETY: as above.
    unsafe { word(condition) }.fetch_add(1, Relaxed);
}

/// Waits until the count at an address is zero. Whoever was let go looks at the object once more, so, as in the C library,
/// destroying it waits for them.
pub fn until_left(t: &Thread, kind: ObjectKind, count: u64, is_shared: bool) {
    // SAFETY: a word of an object that lives until this returns.
    while unsafe { word(count) }.load(Relaxed) != 0 {
        t.shared.set(is_shared);
        wait(t, Wait::Lock(kind, count), Operation::Continue, NEVER);
    }
}
