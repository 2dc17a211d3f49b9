//! `pthread_mutex_*`: all types; robust ones get their owner's death, priority protocols are ordinary.
//!
//! glibc's fields: lock at 0, count 4, owner 8, users 12, kind 16. The owner is a thread number plus one,
//! or one of the two marks of a robust mutex whose owner died.

pub use super::mutex_entry::pthread_mutex_lock;
use super::{interpose, shared};
use crate::base::frames::Frame;
use crate::base::frames::frame;
use crate::base::objects;
use crate::base::real::real;
use crate::detect::{journal, lock_order, misuse, observe};
use crate::os::clock;
use crate::sched::running;
use crate::sched::token::{self, point, released, wait};
use crate::systematic::{self, Intent};
use crate::thread::lock_words::{KIND, OWNER, ROBUST, SHARED, owner_died};
use crate::thread::wait::{Outcome, Wait, word};
use crate::thread::{NEVER, Thread, lock_words, table};
use core::ffi::c_void;
use core::sync::atomic::AtomicI32;
use core::sync::atomic::Ordering::{Relaxed, Release};
use deadheat_model::execution::Primitive;
use deadheat_model::{LockMode, ObjectKind, Operation, ThreadId};
use libc::{c_int, timespec};

const COUNT: u64 = 4;
const USERS: u64 = 12;
const CEILING: u64 = 20;
const SIZE: u64 = 40;
const RECURSIVE: i32 = 1;
const ERRORCHECK: i32 = 2;
const PROTECTS: i32 = 64;
/// All bits that a kind may have.
const KINDS: i32 = 0x3f3;
/// Where the lock word of a mutex that was just initialised has its priority ceiling.
const CEILING_SHIFT: u32 = 19;
/// Owner of a robust mutex whose owner died.
const INCONSISTENT: i32 = 0x7fff_ffff;
/// Owner of a robust mutex that was not made consistent.
const NOT_RECOVERABLE: i32 = 0x7fff_fffe;
/// Failed tries in a row after which a thread yields.
const TRIES: u32 = 16;

/// The operation of taking the mutex at `a`.
pub fn acquire(a: u64) -> Operation {
    Operation::Acquire(ObjectKind::Mutex, objects::object(a))
}

/// The word by which `t` owns a mutex of this kind.
fn own(t: &Thread, kind: i32) -> i32 {
    shared::owner_word(t, kind & SHARED != 0)
}

/// The priority ceiling of a mutex that has one. glibc puts it into the lock word, which must be 0 for a free mutex here: it
/// moves to a word that only glibc's spinning uses.
///
/// # Safety
/// A live mutex.
unsafe fn ceiling(a: u64) -> Option<&'static AtomicI32> {
    // SAFETY: fields of a live mutex.
    unsafe {
        if word(a + KIND).load(Relaxed) & (PROTECTS | !KINDS) != PROTECTS {
            return None;
        }
        let initial = word(a).fetch_and((1 << CEILING_SHIFT) - 1, Relaxed) >> CEILING_SHIFT;
        if initial != 0 {
            word(a + CEILING).store(initial, Relaxed);
        }
        Some(word(a + CEILING))
    }
}

/// The process ends: shared robust mutexes that its threads hold pass on with the mark.
pub fn process_ends() {
    for t in table::threads() {
        for (a, _) in &*t.robust.borrow() {
            // SAFETY: a robust mutex outlives its owner.
            unsafe {
                // A child has its parent's record, and not its locks.
                if word(a + OWNER).load(Relaxed) == shared::owner_word(t, true) {
                    word(a + OWNER).store(INCONSISTENT, Relaxed);
                    word(*a).store(0, Release);
                }
            }
        }
    }
}

/// Takes the mutex at `a`, waiting up to the deadline; `count` is the recursion count to set.
///
/// # Safety
/// A live mutex.
pub unsafe fn lock(t: &Thread, a: u64, deadline: u64, count: i32) -> c_int {
    // SAFETY: fields of a live mutex.
    unsafe {
        let kind = word(a + KIND).load(Relaxed);
        if kind & !KINDS != 0 {
            misuse::uses_invalid(t, a, kind);
        }
        if kind < 0 {
            return libc::EINVAL;
        }
        ceiling(a);
        let owner = word(a + OWNER);
        if word(a).load(Relaxed) != 0 && owner.load(Relaxed) == own(t, kind) {
            match kind & 3 {
                RECURSIVE => {
                    word(a + COUNT).fetch_add(1, Relaxed);
                    return 0;
                }
                ERRORCHECK => return libc::EDEADLK,
                _ => {}
            }
        }
        if owner.load(Relaxed) == NOT_RECOVERABLE && kind & ROBUST != 0 {
            return libc::ENOTRECOVERABLE;
        }
        while word(a).compare_exchange(0, 1, Relaxed, Relaxed).is_err() {
            t.shared.set(kind & SHARED != 0);
            let next = if deadline == NEVER { coming(t, a) } else { acquire(a) };
            let outcome = wait(t, Wait::Lock(ObjectKind::Mutex, a), next, deadline);
            if kind & SHARED != 0 && owner_died(a) {
                // Of those who see it one gets the lock, as it is, with the mark.
                let dead = owner.load(Relaxed);
                if lock_words::owner_is_gone(dead)
                    && owner.compare_exchange(dead, INCONSISTENT, Relaxed, Relaxed).is_ok()
                {
                    break;
                }
            }
            if outcome == Outcome::TimedOut && word(a).load(Relaxed) != 0 {
                return libc::ETIMEDOUT;
            }
        }
        if deadline == NEVER {
            lock_order::waits(t, ObjectKind::Mutex, a, LockMode::Write, None);
        }
        take(t, a, kind, count)
    }
}

/// The operation of a thread that is about to wait for the mutex at `a` as long as it takes.
pub fn coming(t: &Thread, a: u64) -> Operation {
    lock_order::coming(t, Wait::Lock(ObjectKind::Mutex, a), acquire(a))
}

/// The lock word is ours: the rest of the fields.
unsafe fn take(t: &Thread, a: u64, kind: i32, count: i32) -> c_int {
    // The count of the default kind is free for us.
    let count = if kind == 0 { journal::mark(t) as i32 } else { count };
    // SAFETY: fields of a live mutex.
    let died = unsafe {
        let died = kind & ROBUST != 0 && word(a + OWNER).load(Relaxed) == INCONSISTENT;
        word(a + OWNER).store(own(t, kind), Relaxed);
        word(a + COUNT).store(count, Relaxed);
        word(a + USERS).store(1, Relaxed);
        died
    };
    if kind & ROBUST != 0 {
        t.robust.borrow_mut().push((a, !died));
    }
    if kind & SHARED != 0 {
        shared::taken(t);
    }
    token::acquired(t, ObjectKind::Mutex, a, LockMode::Write);
    if died { libc::EOWNERDEAD } else { 0 }
}

/// Gives the mutex at `a` back; to wait for a condition variable, whatever its recursion count, which is returned.
///
/// # Safety
/// A live mutex.
pub unsafe fn unlock(t: &Thread, a: u64, waits: Option<u64>) -> Result<i32, c_int> {
    // SAFETY: fields of a live mutex.
    unsafe {
        let kind = word(a + KIND).load(Relaxed);
        if kind < 0 {
            misuse::uses_invalid(t, a, kind);
            return Err(libc::EINVAL);
        }
        let owner = word(a + OWNER).load(Relaxed);
        if owner != own(t, kind) && (matches!(kind & 3, RECURSIVE | ERRORCHECK) || kind & ROBUST != 0) {
            misuse::refused(t, a, kind, waits);
            return Err(libc::EPERM);
        }
        let count = word(a + COUNT).load(Relaxed);
        if kind & 3 == RECURSIVE && count > 1 && waits.is_none() {
            word(a + COUNT).store(count - 1, Relaxed);
            return Ok(count);
        }
        if owner > 0 && owner != own(t, kind) && kind & SHARED == 0 {
            // Given back by a thread that did not take it: a misuse that glibc lets pass.
            misuse::mutex_of_another(t, a, kind, waits);
            crate::sched::stuck::given_back_by_another();
            if let Some(taker) = table::thread(ThreadId(owner as u32 - 1)) {
                taker.locks.borrow_mut().retain(|l| l.1 != a);
            }
        } else if word(a).load(Relaxed) == 0 {
            misuse::free_mutex(t, a, kind, waits);
        }
        released(t, ObjectKind::Mutex, a);
        let mut next = 0;
        let robust = t.robust.borrow().iter().position(|r| r.0 == a);
        if let Some(at) = robust
            && !t.robust.borrow_mut().swap_remove(at).1
        {
            next = NOT_RECOVERABLE;
        }
        word(a + COUNT).store(0, Relaxed);
        word(a + OWNER).store(next, Relaxed);
        word(a + USERS).store(0, Relaxed);
        word(a).store(0, Release);
        Ok(count)
    }
}

/// Whether the thread holds the mutex, or its type does not ask.
///
/// # Safety
/// A live mutex.
pub unsafe fn may_wait_with(t: &Thread, a: u64) -> bool {
    // SAFETY: fields of a live mutex.
    unsafe {
        word(a + KIND).load(Relaxed) & 3 != ERRORCHECK
            || word(a + OWNER).load(Relaxed) == own(t, word(a + KIND).load(Relaxed))
    }
}

/// A thread ends: robust mutexes that it holds pass on with the mark.
pub fn abandon(t: &Thread) {
    for (a, _) in core::mem::take(&mut *t.robust.borrow_mut()) {
        released(t, ObjectKind::Mutex, a);
        // SAFETY: a robust mutex outlives its owner.
        unsafe {
            word(a + OWNER).store(INCONSISTENT, Relaxed);
            word(a).store(0, Relaxed);
        }
    }
}

/// Locks the mutex at `a` if that needs no wait.
///
/// # Safety
/// The mutex is live.
pub unsafe fn try_lock(t: &Thread, a: u64) -> c_int {
    // SAFETY: the caller's mutex.
    unsafe {
        systematic::intends(t, Intent::Primitive(Primitive::TryLock));
        crate::sched::search::reaches_try_lock(a);
        point(acquire(a));
        ceiling(a);
        let kind = word(a + KIND).load(Relaxed);
        if word(a).load(Relaxed) == 0 || (kind & 3 == RECURSIVE && word(a + OWNER).load(Relaxed) == own(t, kind)) {
            return lock(t, a, 0, 1);
        }
        failed_try(t);
        libc::EBUSY
    }
}

/// Locks the mutex at `a` unless the deadline comes first. An invalid deadline is none.
///
/// # Safety
/// The mutex is live.
pub unsafe fn timed(t: &Thread, a: u64, deadline: Option<u64>) -> c_int {
    systematic::intends(t, Intent::Unmodelled);
    point(acquire(a));
    match deadline {
        // SAFETY: the caller's mutex.
        Some(deadline) => unsafe { lock(t, a, deadline, 1) },
        None => libc::EINVAL,
    }
}

/// Takes a mutex the entry code did not take. The long way is a function of its own, so that the short one saves no
/// registers.
///
/// # Safety
/// The caller's mutex; called as `pthread_mutex_lock`.
pub unsafe extern "C" fn locks(mutex: *mut c_void) -> c_int {
    // SAFETY: the caller's mutex.
    unsafe { lock_from(mutex, frame!()) }
}

/// Locks a mutex for the program's call with this frame.
///
/// # Safety
/// The mutex is live.
#[inline(always)]
pub unsafe fn lock_from(mutex: *mut c_void, frame: Frame) -> c_int {
    // SAFETY: the caller's mutex.
    unsafe {
        if journal::lock(mutex as u64, &frame) {
            return 0;
        }
        takes(mutex, frame.pc, frame.frame, frame.stack)
    }
}

#[inline(never)]
unsafe fn takes(mutex: *mut c_void, pc: u64, frame: u64, stack: u64) -> c_int {
    // SAFETY: the caller's mutex.
    unsafe {
        let Some(t) = running::me() else {
            return real!(pthread_mutex_lock: fn(*mut c_void) -> c_int)(mutex);
        };
        t.frame.set(Frame { pc, frame, stack });
        point(coming(t, mutex as u64));
        let before = journal::Before::now();
        let status = lock(t, mutex as u64, NEVER, 1);
        if status == 0 {
            journal::learn(t, mutex as u64, &before);
            journal::open(t);
        }
        status
    }
}

/// Gives a mutex back that the entry code did not; as [`locks`].
///
/// # Safety
/// The caller's mutex; called as `pthread_mutex_unlock`.
pub unsafe extern "C" fn unlocks(mutex: *mut c_void) -> c_int {
    // SAFETY: the caller's mutex.
    unsafe { unlock_from(mutex, frame!()) }
}

/// Unlocks a mutex for the program's call with this frame.
///
/// # Safety
/// The mutex is live.
#[inline(always)]
pub unsafe fn unlock_from(mutex: *mut c_void, frame: Frame) -> c_int {
    // SAFETY: the caller's mutex.
    unsafe {
        if journal::unlock(mutex as u64) {
            return 0;
        }
        gives(mutex, frame)
    }
}

#[inline(never)]
unsafe fn gives(mutex: *mut c_void, frame: Frame) -> c_int {
    // SAFETY: the caller's mutex.
    unsafe {
        let Some(t) = running::me() else {
            return real!(pthread_mutex_unlock: fn(*mut c_void) -> c_int)(mutex);
        };
        t.frame.set(frame);
        super::python::gil::before_unlock(t, mutex as u64);
        point(Operation::Release(ObjectKind::Mutex, objects::object(mutex as u64)));
        let result = unlock(t, mutex as u64, None);
        point(Operation::Continue);
        journal::open(t);
        result.err().unwrap_or(0)
    }
}

interpose! {
    fn pthread_mutex_timedlock(t; mutex: *mut c_void, until: *const timespec) -> c_int {
        timed(t, mutex as u64, clock::absolute(until, libc::CLOCK_REALTIME))
    }
    fn pthread_mutex_clocklock(t; mutex: *mut c_void, id: c_int, until: *const timespec) -> c_int {
        timed(t, mutex as u64, clock::absolute(until, id))
    }
    fn pthread_mutex_trylock(t; mutex: *mut c_void) -> c_int {
        try_lock(t, mutex as u64)
    }
    fn pthread_mutex_destroy(t; mutex: *mut c_void) -> c_int {
        let a = mutex as u64;
        ceiling(a);
        misuse::destroys_mutex(t, a);
        if word(a).load(Relaxed) != 0 {
            return libc::EBUSY;
        }
        word(a + KIND).store(-1, Relaxed);
        observe::destroyed(a, SIZE);
        0
    }
    fn pthread_mutex_consistent(t; mutex: *mut c_void) -> c_int {
        match t.robust.borrow_mut().iter_mut().find(|r| r.0 == mutex as u64) {
            Some(held) if !held.1 => held.1 = true,
            _ => return libc::EINVAL,
        }
        0
    }
    fn pthread_mutex_consistent_np(_t; mutex: *mut c_void) -> c_int { pthread_mutex_consistent(mutex) }
    fn pthread_mutex_getprioceiling(_t; mutex: *mut c_void, value: *mut c_int) -> c_int {
        let Some(ceiling) = ceiling(mutex as u64) else { return libc::EINVAL };
        *value = ceiling.load(Relaxed);
        0
    }
    fn pthread_mutex_setprioceiling(t; mutex: *mut c_void, new: c_int, old: *mut c_int) -> c_int {
        let a = mutex as u64;
        let Some(ceiling) = ceiling(a).filter(|_| (1..=99).contains(&new)) else { return libc::EINVAL };
        systematic::intends(t, Intent::Unmodelled);
        point(coming(t, a));
        let status = lock(t, a, NEVER, 1);
        if status != 0 {
            return status;
        }
        let before = ceiling.swap(new, Relaxed);
        if !old.is_null() {
            *old = before;
        }
        unlock(t, a, None).err().unwrap_or(0)
    }
}

/// After many failed tries in a row the thread yields.
pub fn failed_try(t: &Thread) {
    t.idle_calls.update(|old| old + 1);
    if t.idle_calls.get() >= TRIES {
        t.idle_calls.set(0);
        token::give_way(t);
    }
}
