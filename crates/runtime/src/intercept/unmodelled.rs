//! Calls that run, but whose effects come from outside the schedule: kernel timers and asynchronous I/O.
//! They are counted, so that the record says what a replay may not repeat; who learns of their completion is not seen, so
//! no pair is called unordered any more after an asynchronous operation. Where the program asks that a thread tells
//! of a kernel's timer (`SIGEV_THREAD`) it is one of the C library's own, which nobody sees: from the first such call
//! on, threads that all wait may be woken from outside.

use crate::base::not_modelled::not_modelled;
use crate::base::real::real;
use crate::intercept::{interpose, notification};
use crate::os::unmodelled::{self, takes_real_time};
use libc::{SIGEV_THREAD, c_int, sigevent};

/// A timer of the kernel's is made that tells so.
///
/// # Safety
/// Null or the caller's.
pub unsafe fn timer(event: *const sigevent) {
    not_modelled("timer_create");
    takes_real_time();
    // SAFETY: as our caller promises.
    if unsafe { event.as_ref() }.is_some_and(|event| event.sigev_notify == SIGEV_THREAD) {
        unmodelled::wakes();
        crate::direct::unordered::stop("timer_create with SIGEV_THREAD");
    }
}

interpose! {
    fn mq_notify(t; queue: c_int, event: *const sigevent) -> c_int {
        not_modelled("mq_notify");
        notification::by_event(t, event, |event| real!(mq_notify: fn(c_int, *const sigevent) -> c_int)(queue, event))
    }
}
