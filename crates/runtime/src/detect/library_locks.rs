//! Tracks the locks inside [prebuilt](crate::prebuilt) (uninstrumented) libraries, so that they take part in [lock-order
//! cycles](lock_order).
//!
//! Such a lock is a word that the detector has seen a locked instruction acquire. It counts only if the library function that the program
//! called acquires it directly, which excludes the library's private locks. Its reported location is that call. A try-lock function cannot
//! be distinguished from a blocking one.

use crate::base::frames::Frame;
use crate::base::objects;
use crate::detect::{clocks, lock_order};
use crate::thread::Thread;
use crate::thread::wait::Wait;
use deadheat_model::{ObjectKind, Operation};

/// The maximum number of stack bytes that a library function may have used when it acquires a lock, for the lock to count.
const MAX_LIBRARY_FRAME_BYTES: u64 = 256;

/// Runs `work` with the thread's frame set to the program's call into the library. `None` if the thread is not directly inside that call.
fn with_library_caller_frame<R>(t: &Thread, work: impl FnOnce() -> R) -> Option<R> {
    let (inside, call): (Frame, Frame) = (t.frame.get(), t.library_call.get());
    let is_near = (1..=MAX_LIBRARY_FRAME_BYTES).contains(&call.stack.wrapping_sub(inside.stack));
    // SAFETY: the slot lies in the frames of the running thread.
    if !is_near || unsafe { *(call.stack as *const u64).sub(1) } != call.pc {
        return None;
    }
    t.frame.set(call);
    let result = work();
    t.frame.set(inside);
    Some(result)
}

/// The operation to announce to the scheduler before a thread changes a library's lock word: `usual`, or a lock acquisition if that is part
/// of the deadlock cycle that the run tries to trigger.
#[inline]
pub fn operation_before_lock_word_write(t: &Thread, address: u64, usual: Operation) -> Operation {
    if !lock_order::directed() || clocks::holds_word(t.id, address) {
        return usual;
    }
    with_library_caller_frame(t, || {
        lock_order::coming(t, Wait::Lock(ObjectKind::LockWord, address), usual)
    })
    .unwrap_or(usual)
}

/// Updates the lock order after the thread may have acquired or released the library's lock word at this address.
#[inline]
pub fn after_lock_word_change(t: &Thread, address: u64) {
    if !lock_order::notes() && !lock_order::directed() {
        return;
    }
    // The detector also gives up words that have turned out to be no locks.
    t.library_locks.borrow_mut().retain(|(word, _)| {
        let is_held = clocks::holds_word(t.id, word.address);
        if !is_held {
            lock_order::gave_word(t.id, *word);
        }
        is_held
    });
    let is_known = t.library_locks.borrow().iter().any(|(word, _)| word.address == address);
    if !is_known && clocks::holds_word(t.id, address) {
        with_library_caller_frame(t, || {
            lock_order::took_word(t, address);
            let spot = lock_order::directed().then(|| lock_order::spot(t));
            t.library_locks.borrow_mut().push((objects::object(address), spot));
        });
    }
}
