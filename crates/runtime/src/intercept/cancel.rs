//! Cancellation: requests are noted here too, so that a wait ends for them; libc does the rest.

use super::interpose;
use crate::base::real::real;
use crate::detect::observe;
use crate::sched::token::point;
use crate::thread::table;
use deadheat_model::Operation;
use libc::{c_int, pthread_t};

const DISABLED: c_int = 1;
const ASYNCHRONOUS: c_int = 1;

interpose! {
    fn pthread_cancel(t; pthread: pthread_t) -> c_int {
        let Some(target) = table::all().find(pthread) else { return libc::ESRCH };
        target.cancelled.set(!target.ended.get());
        observe::cancelled(t.id, target.id);
        let result = if target.asynchronous.get() && target.cancelled.get() && target.id != t.id {
            // The library would send it a signal, and its cleanup handlers would run out of turn.
            target.cancel_due.set(true);
            0
        } else {
            real!(pthread_cancel: fn(pthread_t) -> c_int)(pthread)
        };
        crate::systematic::give_up(deadheat_model::execution::Obstacle::Unmodelled);
        point(Operation::Continue);
        result
    }
    fn pthread_setcancelstate(t; state: c_int, old: *mut c_int) -> c_int {
        let result = real!(pthread_setcancelstate: fn(c_int, *mut c_int) -> c_int)(state, old);
        if result == 0 {
            t.uncancellable.set(state == DISABLED);
        }
        result
    }
    fn pthread_setcanceltype(t; kind: c_int, old: *mut c_int) -> c_int {
        let result = real!(pthread_setcanceltype: fn(c_int, *mut c_int) -> c_int)(kind, old);
        if result == 0 {
            t.asynchronous.set(kind == ASYNCHRONOUS);
        }
        result
    }
}
