//! C11 threads: `thrd_*`, `mtx_*`, `cnd_*`, `call_once`. glibc's types are the POSIX ones.

use super::{condition, interpose, mutex, threads};
use crate::base::real::real;
use crate::os::clock;
use crate::sched::{running, token};
use crate::thread::{NEVER, StartRoutine};
use core::ffi::c_void;
use libc::{c_int, pthread_t, timespec};

const SUCCESS: c_int = 0;
const BUSY: c_int = 1;
const ERROR: c_int = 2;
const NO_MEMORY: c_int = 3;
const TIMED_OUT: c_int = 4;

fn status(error: c_int) -> c_int {
    match error {
        0 => SUCCESS,
        libc::EBUSY => BUSY,
        libc::ENOMEM | libc::EAGAIN => NO_MEMORY,
        libc::ETIMEDOUT => TIMED_OUT,
        _ => ERROR,
    }
}

interpose! {
    fn thrd_create(t; thread: *mut pthread_t, start: StartRoutine, argument: *mut c_void) -> c_int {
        status(threads::create(t, thread, core::ptr::null_mut(), start, argument))
    } recorded { crate::os::invocation::note_thread() }
    fn thrd_join(t; thread: pthread_t, result: *mut c_int) -> c_int {
        let mut value: *mut c_void = core::ptr::null_mut();
        let error = threads::join(t, thread, &mut value, NEVER);
        if error == 0 && !result.is_null() {
            *result = value as usize as c_int;
        }
        status(error)
    }
    fn thrd_detach(_t; thread: pthread_t) -> c_int { status(threads::pthread_detach(thread)) }
    fn thrd_sleep(t; time: *const timespec, left: *mut timespec) -> c_int {
        match super::sleep::relative(t, time, left) {
            0 => 0,
            libc::EINTR => -1,
            _ => -2,
        }
    }
    fn mtx_trylock(t; lock: *mut c_void) -> c_int { status(mutex::try_lock(t, lock as u64)) }
    fn mtx_timedlock(t; lock: *mut c_void, until: *const timespec) -> c_int {
        status(mutex::timed(t, lock as u64, clock::absolute(until, libc::CLOCK_REALTIME)))
    }
    fn cnd_wait(t; cond: *mut c_void, lock: *mut c_void) -> c_int {
        status(condition::wait_on(t, cond as u64, lock as u64, Some(NEVER)))
    }
    fn cnd_timedwait(t; cond: *mut c_void, lock: *mut c_void, until: *const timespec) -> c_int {
        status(condition::wait_on(t, cond as u64, lock as u64, clock::absolute(until, libc::CLOCK_REALTIME)))
    }
    fn cnd_signal(t; cond: *mut c_void) -> c_int {
        condition::signal(t, cond as u64, false);
        SUCCESS
    }
    fn cnd_broadcast(t; cond: *mut c_void) -> c_int {
        condition::signal(t, cond as u64, true);
        SUCCESS
    }
}

/// Locks a mutex. A call of `pthread_mutex_lock` from here would give all of the program's calls one place.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn mtx_lock(lock: *mut c_void) -> c_int {
    // SAFETY: the caller's mutex.
    status(unsafe { mutex::lock_from(lock, crate::base::frames::frame!()) })
}

/// Unlocks a mutex.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn mtx_unlock(lock: *mut c_void) -> c_int {
    // SAFETY: the caller's mutex.
    status(unsafe { mutex::unlock_from(lock, crate::base::frames::frame!()) })
}

/// Ends the calling thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn thrd_exit(result: c_int) {
    if running::running() {
        // SAFETY: does not return.
        unsafe { libc::pthread_exit(result as usize as *mut c_void) }
    }
    // SAFETY: does not return.
    unsafe { real!(thrd_exit: fn(c_int) -> ())(result) }
}

/// Gives the processor up.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn thrd_yield() {
    match running::me() {
        Some(t) => {
            t.frame.set(crate::base::frames::frame!());
            token::give_way(t);
        }
        // SAFETY: the real function.
        None => unsafe { real!(thrd_yield: fn() -> ())() },
    }
}

/// Destroys a mutex.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn mtx_destroy(lock: *mut c_void) {
    // SAFETY: the caller's mutex.
    unsafe { mutex::pthread_mutex_destroy(lock) };
}

/// Destroys a condition variable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cnd_destroy(cond: *mut c_void) {
    // SAFETY: the caller's condition variable.
    unsafe { condition::pthread_cond_destroy(cond) };
}

/// Does it once.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn call_once(control: *mut c_void, routine: extern "C" fn()) {
    match running::me() {
        Some(t) => {
            t.frame.set(crate::base::frames::frame!());
            // SAFETY: the caller's control.
            unsafe { super::once::once(t, control as u64, routine) };
        }
        // SAFETY: the real function.
        None => unsafe { real!(call_once: fn(*mut c_void, extern "C" fn()) -> ())(control, routine) },
    }
}
