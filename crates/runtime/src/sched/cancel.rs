//! Delivers the cancellation of a thread.
//!
//! A thread is cancelled only while it holds the scheduler token, even with asynchronous cancellation. The C library's signal would make it
//! run beside the token's holder.

use crate::base::real::real;
use crate::thread::Thread;
use libc::{c_int, pthread_t};

/// A cancellation point. Does not return if the thread has been cancelled and has cancellation enabled.
pub fn test(t: &Thread) {
    if t.cancelled.get() && !t.uncancellable.get() {
        t.cancelled.set(false);
        // SAFETY: unwinds through frames that hold nothing, or returns.
        unsafe { pthread_testcancel() }
    }
}

/// Delivers an asynchronous cancellation once the thread is scheduled. Returns only if the thread has disabled cancellation.
#[cold]
pub fn arrives(t: &Thread) {
    t.cancel_due.set(false);
    t.cancelled.set(t.uncancellable.get());
    // SAFETY: the calling thread; unwinds as a cancellation point does.
    unsafe { real!(pthread_cancel: fn(pthread_t) -> c_int)(t.pthread.get()) };
}

unsafe extern "C" {
    fn pthread_testcancel();
}
