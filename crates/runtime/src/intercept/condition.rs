//! `pthread_cond_*`. Waiters are known by the variable's address; nothing is kept in the variable itself
//! but its clock and whether it was destroyed (glibc's flag word), and, if processes share it, counts of signals
//! and waiters ([`shared`]).

use super::{interpose, mutex, shared, wake_ups};
use crate::base::held::Shared;
use crate::base::objects;
use crate::detect::{lock_order, misuse, observe};
use crate::os::clock;
use crate::sched::cancel;
use crate::sched::state::{scheduler, wake};
use crate::sched::token::point;
use crate::systematic::{self, Intent};
use crate::thread::wait::{Outcome, Wait, word};
use crate::thread::{NEVER, Thread, lock_words};
use core::cell::Cell;
use core::ffi::c_void;
use core::sync::atomic::AtomicI32;
use core::sync::atomic::Ordering::Relaxed;
use deadheat_model::execution::Primitive;
use deadheat_model::{LockMode, ObjectKind, Operation};
use libc::{c_int, timespec};

const MONOTONIC: i32 = 2;
const SHARED: i32 = 1;
const DESTROYED: i32 = 4;
const WAITERS: u64 = 8;
const SIZE: u64 = 48;
/// The kernel has no more ids.
const MOST_THREADS: u32 = 1 << 22;

/// The flag word of a condition variable.
unsafe fn flags(c: u64) -> &'static AtomicI32 {
    static OFFSET: Shared<Cell<Option<u64>>> = Shared::cell(None);
    // SAFETY: within the caller's condition variable.
    unsafe { word(c + *OFFSET.get().get_or_insert_with(flags_offset)) }
}

/// Where the C library that is loaded keeps the flags. The word moved in glibc 2.41, and distributions have taken that
/// change into older versions, so no version tells: a variable that is initialised with one flag does.
#[cold]
fn flags_offset() -> u64 {
    // SAFETY: our own attributes and variable, in calls that only write to them.
    let words: [i32; SIZE as usize / 4] = unsafe {
        let (mut attributes, mut probe) = (core::mem::zeroed(), libc::PTHREAD_COND_INITIALIZER);
        libc::pthread_condattr_init(&mut attributes);
        libc::pthread_condattr_setclock(&mut attributes, libc::CLOCK_MONOTONIC);
        crate::base::real::real!(pthread_cond_init: fn(*mut libc::pthread_cond_t, *const libc::pthread_condattr_t) -> c_int)(
            &mut probe,
            &attributes,
        );
        core::mem::transmute(probe)
    };
    match words.iter().position(|word| *word == MONOTONIC) {
        Some(at) => at as u64 * 4,
        None => crate::os::ending::refuse("the condition variables of this C library have a layout that is not known"),
    }
}

/// Clock that a condition variable's time-outs are on.
unsafe fn clock_of(c: u64) -> c_int {
    // SAFETY: a live condition variable.
    let monotonic = unsafe { flags(c) }.load(Relaxed) & MONOTONIC != 0;
    if monotonic {
        libc::CLOCK_MONOTONIC
    } else {
        libc::CLOCK_REALTIME
    }
}

unsafe fn is_shared(c: u64) -> bool {
    // SAFETY: a live condition variable.
    unsafe { flags(c).load(Relaxed) & SHARED != 0 }
}

/// Tells of the use of a variable that was destroyed and not initialised since, or never was.
unsafe fn must_be_live(t: &Thread, c: u64) {
    // SAFETY: the caller's condition variable.
    let (flags, [waited, .., signals]) = unsafe { (flags(c).load(Relaxed), (c as *const [u64; 6]).read_unaligned()) };
    // Threads outside of control use it by the C library, which counts waiters above the flags and each wait in the first word.
    if flags as u32 >> 3 > MOST_THREADS || flags & SHARED == 0 && waited == 0 && signals != 0 {
        misuse::uses_uninitialised(t, ObjectKind::Condition, c);
    } else if flags & (SHARED | DESTROYED) == DESTROYED {
        misuse::uses_destroyed(t, ObjectKind::Condition, c);
    }
}

/// Waits on `c` with `m` given back meanwhile.
pub unsafe fn wait_on(t: &Thread, c: u64, m: u64, deadline: Option<u64>) -> c_int {
    let Some(deadline) = deadline else { return libc::EINVAL };
    // SAFETY: the caller's condition variable and mutex.
    unsafe {
        if c == crate::base::python::INTERPRETER.get().gil_condition && c != 0 {
            let count = mutex::unlock(t, m, Some(c)).unwrap_or(1);
            super::python::gil::wait_until_free(t);
            return mutex::lock(t, m, NEVER, count.max(1));
        }
        if !mutex::may_wait_with(t, m) {
            return libc::EPERM;
        }
        must_be_live(t, c);
        let usual = Operation::Acquire(ObjectKind::Condition, objects::object(c));
        systematic::intends(t, Intent::Wait { mutex: m, is_timed: deadline != NEVER });
        if deadline == NEVER {
            lock_order::waits(t, ObjectKind::Condition, c, LockMode::Write, Some(m));
            point(lock_order::coming(t, Wait::Condition(c), usual));
        } else {
            point(usual);
        }
        cancel::test(t);
        misuse::waits_with(t, c, m);
        t.with_mutex.set(m);
        let is_shared = is_shared(c);
        // Before the mutex is given back, or a signal could come between.
        t.signals_seen.set(if is_shared { lock_words::signals(c) } else { 0 });
        let count_waiter = |by| is_shared.then(|| word(c + WAITERS).fetch_add(by, Relaxed));
        count_waiter(1);
        let count = match mutex::unlock(t, m, Some(c)) {
            Ok(count) => count,
            Err(error) => {
                count_waiter(-1);
                return error;
            }
        };
        t.shared.set(is_shared);
        let next = mutex::coming(t, m);
        let outcome = wake_ups::wait(t, Wait::Condition(c), next, deadline);
        count_waiter(-1);
        // No signal has chosen this moment, so other threads may take the mutex first.
        if matches!(outcome, None | Some(Outcome::TimedOut)) {
            t.shared.set(false);
            point(next);
        }
        if outcome == Some(Outcome::Ready) {
            observe::acquire_edge(t.id, ObjectKind::Condition, c);
            if is_shared {
                shared::taken(t);
            }
        }
        let relocked = mutex::lock(t, m, NEVER, count.max(1));
        cancel::test(t);
        match (relocked, outcome) {
            (0, Some(Outcome::TimedOut)) => libc::ETIMEDOUT,
            (error, _) => error,
        }
    }
}

/// Wakes one waiter or all.
pub fn signal(t: &Thread, c: u64, all: bool) {
    systematic::intends(t, Intent::Primitive(if all { Primitive::Broadcast } else { Primitive::TryDecrement }));
    point(Operation::Release(ObjectKind::Condition, objects::object(c)));
    scheduler().wakes.update(|old| old + 1);
    lock_order::signals(t, ObjectKind::Condition, c);
    let mut edge = false;
    // SAFETY: the caller's condition variable.
    let is_shared = unsafe {
        must_be_live(t, c);
        is_shared(c)
    };
    for waiter in wake_ups::woken(t, c, if all { usize::MAX } else { 1 }, |w| w.wait.get() == Wait::Condition(c)) {
        if !edge {
            observe::release_edge(t.id, ObjectKind::Condition, c);
            edge = true;
        }
        wake(waiter);
    }
    // A thread of ours that was woken is enough for one signal.
    if is_shared && (all || !edge) {
        shared::signal(c);
    }
    point(Operation::Continue);
}

interpose! {
    fn pthread_cond_wait(t; cond: *mut c_void, mutex: *mut c_void) -> c_int {
        wait_on(t, cond as u64, mutex as u64, Some(NEVER))
    }
    fn pthread_cond_timedwait(t; cond: *mut c_void, mutex: *mut c_void, until: *const timespec) -> c_int {
        wait_on(t, cond as u64, mutex as u64, clock::absolute(until, clock_of(cond as u64)))
    }
    fn pthread_cond_clockwait(t; cond: *mut c_void, mutex: *mut c_void, id: c_int, until: *const timespec) -> c_int {
        wait_on(t, cond as u64, mutex as u64, clock::absolute(until, id))
    }
    // A reference without a version would get the C library's oldest function, whose variables are others.
    fn pthread_cond_init(_t; cond: *mut c_void, attributes: *const c_void) -> c_int {
        crate::base::real::real!(pthread_cond_init: fn(*mut c_void, *const c_void) -> c_int)(cond, attributes)
    }
    fn pthread_cond_signal(t; cond: *mut c_void) -> c_int {
        signal(t, cond as u64, false);
        0
    }
    fn pthread_cond_broadcast(t; cond: *mut c_void) -> c_int {
        signal(t, cond as u64, true);
        0
    }
    fn pthread_cond_destroy(t; cond: *mut c_void) -> c_int {
        must_be_live(t, cond as u64);
        misuse::destroys_condition(t, cond as u64);
        if is_shared(cond as u64) {
            shared::until_left(t, ObjectKind::Condition, cond as u64 + WAITERS, true);
        }
        observe::destroyed(cond as u64, SIZE);
        flags(cond as u64).fetch_or(DESTROYED, Relaxed);
        0
    }
}
