//! How the turn passes from one thread to another: directly between the fibers of a run in place, and otherwise through the kernel.
//! There, a thread stores into the other's word, wakes it, and waits on its own, which takes about 2 µs. Schedules are the same either way.

use crate::base::sys::sys;
use crate::in_place::{self, fibers};
use crate::thread::Thread;
use core::sync::atomic::{AtomicPtr, AtomicU32, Ordering::*};
use deadheat_model::{Operation, ThreadId};
use deadheat_schedule::Cause;

const WAIT: i32 = libc::FUTEX_WAIT | libc::FUTEX_PRIVATE_FLAG;
const WAKE: i32 = libc::FUTEX_WAKE | libc::FUTEX_PRIVATE_FLAG;

/// What a kernel thread finds in its thread's word: it has the turn.
const GIVEN: u32 = 1;

/// In a child process: its only kernel thread is this thread's.
pub fn forked(t: &Thread) {
    HOLDER.store((&raw const *t).cast_mut(), Release);
}

fn wake(word: &AtomicU32) {
    // SAFETY: wakes waiters on a live word.
    unsafe { sys!(libc::SYS_futex, &raw const *word, WAKE, 1i32) };
}

fn sleep(word: &AtomicU32, seen: u32) {
    // SAFETY: waits on a live word.
    unsafe { sys!(libc::SYS_futex, &raw const *word, WAIT, seen, 0usize) };
}

/// The same while the word is zero, for at most so many nanoseconds, less than a second; whether they have passed.
fn sleep_for(word: &AtomicU32, nanoseconds: i64) -> bool {
    let time = [0, nanoseconds];
    // SAFETY: waits on a live word.
    unsafe { sys!(libc::SYS_futex, &raw const *word, WAIT, 0i32, time.as_ptr()) == -(libc::ETIMEDOUT as isize) }
}

/// Whom the kernel was last to give the turn.
static HOLDER: AtomicPtr<Thread> = AtomicPtr::new(core::ptr::null_mut());
/// Nanoseconds after which the main thread, while it waits, looks whether that thread is still there: at first, and at most.
const FIRST_LOOK: i64 = 50_000_000;
const LAST_LOOK: i64 = 800_000_000;

/// A thread may end by a system call of its own, unseen, and take the turn with it: then the caller ends it in its place.
/// When that is noticed changes nothing, since nobody runs meanwhile.
#[cold]
fn look_after_holder() {
    let holder = HOLDER.load(Acquire);
    // SAFETY: records live as long as the process. Of one that runs only the id is read, which is set once; signal 0 only
    // asks whether the thread exists. If it is gone and still the holder, nobody else touches anything.
    unsafe {
        let id = holder.as_ref().map_or(0, |t| (t.kernel_id.as_ptr()).read_volatile());
        let gone = id != 0 && sys!(libc::SYS_tgkill, crate::base::sys::getpid(), id, 0i32) == -(libc::ESRCH as isize);
        if gone && HOLDER.load(Acquire) == holder && !(*holder).ended.get() {
            crate::events::thread_vanished(&*holder);
        }
    }
}

/// Gives the turn for good.
pub fn give(to: &Thread) {
    if in_place::is_on() {
        return fibers::hand_over(to.fiber.get());
    }
    HOLDER.store((&raw const *to).cast_mut(), Release);
    to.turn().store(GIVEN, Release);
    wake(to.turn());
}

/// Waits until the turn is given to this thread.
pub fn await_turn(own: &Thread) {
    // A fiber runs only when it has the turn.
    if in_place::is_on() {
        return;
    }
    let mut patience = FIRST_LOOK;
    let looks_after_others = own.id == ThreadId::MAIN;
    while own.turn().load(Acquire) != GIVEN {
        if !looks_after_others {
            sleep(own.turn(), 0);
        } else if sleep_for(own.turn(), patience) {
            look_after_holder();
            patience = (2 * patience).min(LAST_LOOK);
        }
    }
    own.turn().store(0, Relaxed);
}

/// Passes the turn to another thread; returns with it.
#[inline]
pub fn pass(from: &Thread, to: &Thread, cause: Cause) {
    if in_place::is_on() {
        return fibers::switch(to.fiber.get(), !is_in_call(from, cause));
    }
    give(to);
    await_turn(from);
}

/// Whether a thread surely stops in a call that the program made, and that may change whatever calls may.
fn is_in_call(t: &Thread, cause: Cause) -> bool {
    use Operation::{Acquire, Create, Join, Release};
    t.handlers.get() == 0
        && !matches!(t.next.get(), Acquire(deadheat_model::ObjectKind::Atomic, _))
        && (cause == Cause::Yield || matches!(t.next.get(), Acquire(..) | Release(..) | Create | Join(_)))
}

/// Waits until the kernel thread of an ended thread is gone, so that what libc does at its end (stack,
/// malloc caches) has happened before anything else does.
pub fn await_gone(thread: &Thread) {
    let word: *const AtomicU32 = thread.gone_word.get();
    if word.is_null() && thread.id == ThreadId::MAIN {
        // The first kernel thread of a process stays until the last one ends.
        return;
    }
    if word.is_null() {
        // SAFETY: signal 0 only asks whether the thread exists.
        while unsafe {
            sys!(
                libc::SYS_tgkill,
                crate::base::sys::getpid(),
                thread.kernel_id.get(),
                0i32
            )
        } == 0
        {
            // SAFETY: no arguments.
            unsafe { sys!(libc::SYS_sched_yield) };
        }
        return;
    }
    loop {
        // SAFETY: the word lies in the thread's descriptor, which lives until it is joined for real.
        let seen = unsafe { (*word).load(Acquire) };
        if seen == 0 {
            return;
        }
        // SAFETY: as above. The kernel wakes with a shared futex.
        unsafe { sys!(libc::SYS_futex, word, libc::FUTEX_WAIT, seen, 0usize) };
    }
}
