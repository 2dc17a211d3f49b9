//! `pthread_once`. The initialiser runs under glibc's own `pthread_once`, which puts the control back when
//! an exception or cancellation leaves it; the word is 1 (in its low two bits) while it runs, 2 after.

use super::interpose;
use crate::base::held::Held;
use crate::base::objects;
use crate::base::real::real;
use crate::detect::observe;
use crate::sched::running::me;
use crate::sched::state::progress;
use crate::sched::token::{point, wait};
use crate::systematic;
use crate::thread::lock_words::RUNNING;
use crate::thread::wait::{Wait, word};
use crate::thread::{NEVER, Thread};
use alloc::vec::Vec;
use core::ffi::c_void;
use core::sync::atomic::Ordering::Relaxed;
use deadheat_model::{ObjectKind, Operation};
use libc::c_int;

const DONE: i32 = 2;

/// Controls whose initialiser was begun.
static BEGUN: Held<Vec<u64>> = Held::new(Vec::new());

/// Runs the initialiser that the thread noted last.
extern "C" fn initialise() {
    let Some(t) = me() else { return };
    let Some((control, routine)) = t.once.borrow_mut().pop() else {
        return;
    };
    routine();
    point(Operation::Release(ObjectKind::Once, objects::object(control)));
    progress();
    observe::release_edge(t.id, ObjectKind::Once, control);
}

/// Does it once.
pub unsafe fn once(t: &Thread, a: u64, routine: extern "C" fn()) -> c_int {
    let acquire = Operation::Acquire(ObjectKind::Once, objects::object(a));
    // SAFETY: the caller's control.
    unsafe {
        if word(a).load(Relaxed) != DONE {
            point(acquire);
        } else {
            systematic::passes_once(t, a);
        }
        loop {
            match word(a).load(Relaxed) {
                DONE => {
                    observe::acquire_edge(t.id, ObjectKind::Once, a);
                    return 0;
                }
                seen if seen & 3 == RUNNING => {
                    wait(t, Wait::Once(a), acquire, NEVER);
                }
                _ => {
                    // An initialiser that an exception or a cancellation left before tells nobody when.
                    if BEGUN.borrow().contains(&a) {
                        observe::acquire_all(t.id);
                    } else {
                        BEGUN.borrow_mut().push(a);
                    }
                    t.once.borrow_mut().push((a, routine));
                    return real!(pthread_once: fn(*mut c_void, extern "C" fn()) -> c_int)(
                        a as *mut c_void,
                        initialise,
                    );
                }
            }
        }
    }
}

interpose! {
    fn pthread_once(t; control: *mut c_void, routine: extern "C" fn()) -> c_int {
        once(t, control as u64, routine)
    }
}
