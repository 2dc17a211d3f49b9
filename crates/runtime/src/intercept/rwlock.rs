//! `pthread_rwlock_*`: number of readers at 0, writer at 4 ([`shared::owner_word`]), glibc's kind at 48. A lock that was
//! destroyed and not initialised since has a mark at 16, where glibc has nothing.

use super::{interpose, shared};
use crate::base::objects;
use crate::detect::{lock_order, misuse, observe};
use crate::os::clock;
use crate::sched::token::{self, point, released, wait};
use crate::systematic::{self, Intent};
use crate::thread::lock_words::{SHARED_AT, WRITER, readable, writable};
use crate::thread::wait::{Outcome, Wait, word};
use crate::thread::{NEVER, Thread};
use core::ffi::c_void;
use core::sync::atomic::Ordering::Relaxed;
use deadheat_model::execution::Primitive;
use deadheat_model::{LockMode, ObjectKind, Operation};
use libc::{c_int, timespec};

const STATE: u64 = 16;
const DESTROYED: i32 = 0x6465_6164;
const SIZE: u64 = 56;

unsafe fn is_shared(a: u64) -> bool {
    // SAFETY: a live lock.
    unsafe { word(a + SHARED_AT).load(Relaxed) != 0 }
}

/// The word of `t` as a writer.
unsafe fn own(t: &Thread, a: u64) -> i32 {
    // SAFETY: a live lock.
    shared::owner_word(t, unsafe { is_shared(a) })
}

/// `t` entered.
unsafe fn took(t: &Thread, a: u64) {
    // SAFETY: a live lock.
    if unsafe { is_shared(a) } {
        shared::taken(t);
    }
}

/// Tells of the use of a lock that was destroyed.
unsafe fn must_be_live(t: &Thread, a: u64) {
    // SAFETY: the caller's lock.
    if unsafe { word(a + STATE).load(Relaxed) } == DESTROYED {
        misuse::uses_destroyed(t, ObjectKind::RwLock, a);
    }
}

fn acquire(a: u64) -> Operation {
    Operation::Acquire(ObjectKind::RwLock, objects::object(a))
}

unsafe fn read_lock(t: &Thread, a: u64, deadline: Option<u64>) -> c_int {
    let Some(deadline) = deadline else { return libc::EINVAL };
    let next = |t: &Thread| {
        if deadline == NEVER {
            lock_order::coming(t, Wait::ReadLock(a), acquire(a))
        } else {
            acquire(a)
        }
    };
    systematic::intends(t, Intent::until(deadline, Primitive::ReadLock));
    point(next(t));
    // SAFETY: the caller's lock.
    unsafe {
        must_be_live(t, a);
        if word(a + WRITER).load(Relaxed) == own(t, a) {
            return libc::EDEADLK;
        }
        while !(readable(a) && shared::enter_as_reader(a)) {
            t.shared.set(word(a + SHARED_AT).load(Relaxed) != 0);
            if wait(t, Wait::ReadLock(a), next(t), deadline) == Outcome::TimedOut && !readable(a) {
                return libc::ETIMEDOUT;
            }
        }
        took(t, a);
    }
    if deadline == NEVER {
        lock_order::waits(t, ObjectKind::RwLock, a, LockMode::Read, None);
    }
    token::acquired(t, ObjectKind::RwLock, a, LockMode::Read);
    0
}

unsafe fn write_lock(t: &Thread, a: u64, deadline: Option<u64>) -> c_int {
    let Some(deadline) = deadline else { return libc::EINVAL };
    let next = |t: &Thread| {
        if deadline == NEVER {
            lock_order::coming(t, Wait::WriteLock(a), acquire(a))
        } else {
            acquire(a)
        }
    };
    systematic::intends(t, Intent::until(deadline, Primitive::Lock));
    point(next(t));
    // SAFETY: the caller's lock.
    unsafe {
        must_be_live(t, a);
        if word(a + WRITER).load(Relaxed) == own(t, a) {
            return libc::EDEADLK;
        }
        while !shared::enter_as_writer(a, own(t, a)) {
            t.shared.set(word(a + SHARED_AT).load(Relaxed) != 0);
            if wait(t, Wait::WriteLock(a), next(t), deadline) == Outcome::TimedOut && !writable(a) {
                return libc::ETIMEDOUT;
            }
        }
        took(t, a);
    }
    if deadline == NEVER {
        lock_order::waits(t, ObjectKind::RwLock, a, LockMode::Write, None);
    }
    token::acquired(t, ObjectKind::RwLock, a, LockMode::Write);
    0
}

interpose! {
    fn pthread_rwlock_rdlock(t; lock: *mut c_void) -> c_int { read_lock(t, lock as u64, Some(NEVER)) }
    fn pthread_rwlock_wrlock(t; lock: *mut c_void) -> c_int { write_lock(t, lock as u64, Some(NEVER)) }
    fn pthread_rwlock_timedrdlock(t; lock: *mut c_void, until: *const timespec) -> c_int {
        read_lock(t, lock as u64, clock::absolute(until, libc::CLOCK_REALTIME))
    }
    fn pthread_rwlock_timedwrlock(t; lock: *mut c_void, until: *const timespec) -> c_int {
        write_lock(t, lock as u64, clock::absolute(until, libc::CLOCK_REALTIME))
    }
    fn pthread_rwlock_clockrdlock(t; lock: *mut c_void, id: c_int, until: *const timespec) -> c_int {
        read_lock(t, lock as u64, clock::absolute(until, id))
    }
    fn pthread_rwlock_clockwrlock(t; lock: *mut c_void, id: c_int, until: *const timespec) -> c_int {
        write_lock(t, lock as u64, clock::absolute(until, id))
    }
    fn pthread_rwlock_tryrdlock(t; lock: *mut c_void) -> c_int {
        systematic::intends(t, Intent::Primitive(Primitive::TryReadLock));
        crate::sched::search::reaches_try_lock(lock as u64);
        let a = lock as u64;
        point(acquire(a));
        must_be_live(t, a);
        if !(readable(a) && shared::enter_as_reader(a)) {
            super::mutex::failed_try(t);
            return libc::EBUSY;
        }
        took(t, a);
        token::acquired(t, ObjectKind::RwLock, a, LockMode::Read);
        0
    }
    fn pthread_rwlock_trywrlock(t; lock: *mut c_void) -> c_int {
        systematic::intends(t, Intent::Primitive(Primitive::TryLock));
        crate::sched::search::reaches_try_lock(lock as u64);
        let a = lock as u64;
        point(acquire(a));
        must_be_live(t, a);
        if !shared::enter_as_writer(a, own(t, a)) {
            super::mutex::failed_try(t);
            return libc::EBUSY;
        }
        took(t, a);
        token::acquired(t, ObjectKind::RwLock, a, LockMode::Write);
        0
    }
    fn pthread_rwlock_unlock(t; lock: *mut c_void) -> c_int {
        let a = lock as u64;
        point(Operation::Release(ObjectKind::RwLock, objects::object(a)));
        must_be_live(t, a);
        if word(a + SHARED_AT).load(Relaxed) == 0 {
            let (readers, writer) = (word(a).load(Relaxed), word(a + WRITER).load(Relaxed));
            misuse::gives_lock(t, ObjectKind::RwLock, a, readers, writer);
        }
        released(t, ObjectKind::RwLock, a);
        if word(a + WRITER).load(Relaxed) != 0 {
            word(a + WRITER).store(0, Relaxed);
        } else if word(a).load(Relaxed) > 0 {
            word(a).fetch_sub(1, Relaxed);
        }
        point(Operation::Continue);
        0
    }
    fn pthread_rwlock_destroy(t; lock: *mut c_void) -> c_int {
        must_be_live(t, lock as u64);
        if word(lock as u64 + SHARED_AT).load(Relaxed) == 0 {
            misuse::destroys_lock(t, ObjectKind::RwLock, lock as u64);
            word(lock as u64 + STATE).store(DESTROYED, Relaxed);
        }
        observe::destroyed(lock as u64, SIZE);
        0
    }
}
