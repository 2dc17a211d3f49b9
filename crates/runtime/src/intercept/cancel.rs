//! Cancellation: requests are noted here too, so that a wait ends for them; libc does the rest.

use super::interpose;
use crate::base::real::real;
use crate::detect::observe;
use crate::sched::thread::Thread;
use crate::sched::token::{point, scheduler};
use deadheat_model::Operation;
use libc::{c_int, pthread_t};

const DISABLED: c_int = 1;
const ASYNCHRONOUS: c_int = 1;

unsafe extern "C" {
    fn pthread_testcancel();
}

/// A cancellation point: does not return if the thread is to go.
pub fn test(t: &mut Thread) {
    if t.cancelled && !t.uncancellable {
        t.cancelled = false;
        // SAFETY: unwinds through frames that hold nothing, or returns.
        unsafe { pthread_testcancel() }
    }
}

/// The thread, which may be cancelled anywhere and was, has its turn: does not return unless it has disabled that.
#[cold]
pub fn arrives(t: &mut Thread) {
    t.cancel_due = false;
    t.cancelled = t.uncancellable;
    // SAFETY: the calling thread; unwinds as a cancellation point does.
    unsafe { real!(pthread_cancel: fn(pthread_t) -> c_int)(t.pthread) };
}

interpose! {
    fn pthread_cancel(t; pthread: pthread_t) -> c_int {
        let Some(target) = scheduler().threads.find(pthread) else { return libc::ESRCH };
        target.cancelled = !target.ended;
        observe::cancelled(t.id, target.id);
        let result = if target.asynchronous && target.cancelled && target.id != t.id {
            // The library would send it a signal, and its cleanup handlers would run out of turn.
            target.cancel_due = true;
            0
        } else {
            real!(pthread_cancel: fn(pthread_t) -> c_int)(pthread)
        };
        point(Operation::Continue);
        result
    }
    fn pthread_setcancelstate(t; state: c_int, old: *mut c_int) -> c_int {
        let result = real!(pthread_setcancelstate: fn(c_int, *mut c_int) -> c_int)(state, old);
        if result == 0 {
            t.uncancellable = state == DISABLED;
        }
        result
    }
    fn pthread_setcanceltype(t; kind: c_int, old: *mut c_int) -> c_int {
        let result = real!(pthread_setcanceltype: fn(c_int, *mut c_int) -> c_int)(kind, old);
        if result == 0 {
            t.asynchronous = kind == ASYNCHRONOUS;
        }
        result
    }
}
