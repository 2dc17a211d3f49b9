//! `sem_*`: the value in the low word, as glibc has it, so that `sem_init` and `sem_open` are its own.

use super::interpose;
use crate::base::objects;
use crate::base::sys::fail;
use crate::detect::{lock_order, observe};
use crate::direct::step_details::interrupted;
use crate::os::clock;
use crate::sched::cancel;
use crate::sched::state::progress;
use crate::sched::token::{point, wait};
use crate::systematic::{self, Intent};
use crate::thread::wait::{Outcome, Wait, word};
use crate::thread::{NEVER, Thread};
use core::ffi::c_void;
use core::sync::atomic::Ordering::Relaxed;
use deadheat_model::execution::Primitive;
use deadheat_model::{LockMode, ObjectKind, Operation};
use libc::{c_int, timespec};

/// glibc's mark of a semaphore that processes share.
const SHARED: u64 = 8;
const SIZE: u64 = 32;

fn acquire(a: u64) -> Operation {
    Operation::Acquire(ObjectKind::Semaphore, objects::object(a))
}

/// Tells of the use of a semaphore whose mark is neither of glibc's two.
unsafe fn must_be_initialised(t: &Thread, a: u64) {
    // SAFETY: the caller's semaphore.
    if unsafe { word(a + SHARED) }.load(Relaxed) & !libc::FUTEX_PRIVATE_FLAG != 0 {
        crate::detect::misuse::uses_uninitialised(t, ObjectKind::Semaphore, a);
    }
}

/// Takes one if there is one.
unsafe fn take(t: &Thread, a: u64) -> bool {
    // SAFETY: a live semaphore; another process may share it, hence the atomic update.
    let taken = unsafe { word(a) }
        .try_update(Relaxed, Relaxed, |v| (v > 0).then(|| v - 1))
        .is_ok();
    if taken {
        progress();
        t.idle_calls.set(0);
        observe::acquire_edge(t.id, ObjectKind::Semaphore, a);
        // SAFETY: as above.
        if unsafe { word(a + SHARED) }.load(Relaxed) != 0 {
            super::shared::taken(t);
        }
    }
    taken
}

unsafe fn wait_for(t: &Thread, a: u64, deadline: Option<u64>) -> c_int {
    let Some(deadline) = deadline else {
        return fail(libc::EINVAL);
    };
    let next = |t: &Thread| {
        if deadline == NEVER {
            lock_order::coming(t, Wait::Semaphore(a), acquire(a))
        } else {
            acquire(a)
        }
    };
    systematic::intends(t, Intent::until(deadline, Primitive::Decrement));
    point(next(t));
    cancel::test(t);
    // SAFETY: the caller's semaphore.
    unsafe { must_be_initialised(t, a) };
    // SAFETY: as above.
    while !unsafe { take(t, a) } {
        // SAFETY: as above.
        t.shared.set(unsafe { word(a + SHARED) }.load(Relaxed) != 0);
        let next = next(t);
        match wait(t, Wait::Semaphore(a), next, deadline) {
            Outcome::Ready => {}
            Outcome::TimedOut => return fail(libc::ETIMEDOUT),
            Outcome::Interrupted => {
                cancel::test(t);
                if !crate::os::signals::restarts(t) {
                    return fail(interrupted());
                }
            }
        }
    }
    if deadline == NEVER {
        lock_order::waits(t, ObjectKind::Semaphore, a, LockMode::Write, None);
    }
    0
}

interpose! {
    fn sem_wait(t; sem: *mut c_void) -> c_int { wait_for(t, sem as u64, Some(NEVER)) }
    fn sem_timedwait(t; sem: *mut c_void, until: *const timespec) -> c_int {
        wait_for(t, sem as u64, clock::absolute(until, libc::CLOCK_REALTIME))
    }
    fn sem_clockwait(t; sem: *mut c_void, id: c_int, until: *const timespec) -> c_int {
        wait_for(t, sem as u64, clock::absolute(until, id))
    }
    fn sem_trywait(t; sem: *mut c_void) -> c_int {
        systematic::intends(t, Intent::Primitive(Primitive::TryDecrement));
        point(acquire(sem as u64));
        must_be_initialised(t, sem as u64);
        if take(t, sem as u64) {
            return 0;
        }
        super::mutex::failed_try(t);
        fail(libc::EAGAIN)
    }
    fn sem_post(t; sem: *mut c_void) -> c_int {
        let a = sem as u64;
        point(Operation::Release(ObjectKind::Semaphore, objects::object(a)));
        must_be_initialised(t, a);
        if word(a).load(Relaxed) == i32::MAX {
            return fail(libc::EOVERFLOW);
        }
        observe::release_edge(t.id, ObjectKind::Semaphore, a);
        lock_order::signals(t, ObjectKind::Semaphore, a);
        word(a).fetch_add(1, Relaxed);
        point(Operation::Continue);
        0
    }
    fn sem_getvalue(t; sem: *mut c_void, value: *mut c_int) -> c_int {
        systematic::intends(t, Intent::Unmodelled);
        point(acquire(sem as u64));
        *value = word(sem as u64).load(Relaxed);
        // It tells of posts and of waits.
        observe::told(t.id, ObjectKind::Semaphore, Some(sem as u64));
        0
    }
    fn sem_destroy(t; sem: *mut c_void) -> c_int {
        crate::detect::misuse::destroys_semaphore(t, sem as u64, word(sem as u64).load(Relaxed));
        observe::destroyed(sem as u64, SIZE);
        0
    }
}
