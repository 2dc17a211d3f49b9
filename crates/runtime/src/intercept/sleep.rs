//! Sleeping and yielding, in virtual time.

use super::interpose;
use crate::base::sys::{fail, set_errno};
use crate::os::clock;
use crate::sched::cancel;
use crate::sched::token::{self, wait};
use crate::thread::Thread;
use crate::thread::wait::{Outcome, Wait};
use deadheat_model::Operation;
use libc::{c_int, c_uint, timespec};

/// Linux wakes a sleeping thread up to this many nanoseconds late, so no sleep in a loop takes less.
const TIMER_SLACK: u64 = 50_000;
/// Short sleeps in a row that take only what they ask for. A thread that makes more of them polls.
const EXACT_SLEEPS: u32 = 256;

/// The deadline of a sleep of this length.
fn deadline_after(t: &Thread, nanoseconds: u64) -> u64 {
    t.short_sleeps.set(if nanoseconds < TIMER_SLACK {
        t.short_sleeps.get().saturating_add(1)
    } else {
        0
    });
    clock::after(if t.short_sleeps.get() > EXACT_SLEEPS {
        TIMER_SLACK.max(crate::sched::stall::shortest_sleep())
    } else {
        nanoseconds
    })
}

/// Sleeps until a moment; nanoseconds left if interrupted.
fn until(t: &Thread, deadline: u64) -> Option<u64> {
    cancel::test(t);
    let outcome = wait(t, Wait::Sleep, Operation::Yield, deadline);
    if outcome != Outcome::Interrupted {
        return None;
    }
    cancel::test(t);
    crate::direct::step_details::interrupted();
    Some(deadline.saturating_sub(clock::now()))
}

/// `nanosleep` with the error as result.
pub unsafe fn relative(t: &Thread, time: *const timespec, left: *mut timespec) -> c_int {
    // SAFETY: the caller's time.
    let Some(length) = (unsafe { clock::nanoseconds(time) }) else {
        return libc::EINVAL;
    };
    let deadline = deadline_after(t, length);
    let Some(rest) = until(t, deadline) else { return 0 };
    if !left.is_null() {
        // SAFETY: the caller's buffer.
        unsafe { *left = clock::timespec(rest.min(length)) };
    }
    libc::EINTR
}

interpose! {
    fn sched_yield(t;) -> c_int {
        token::give_way(t);
        0
    }
    fn pthread_yield(t;) -> c_int {
        token::give_way(t);
        0
    }
    fn nanosleep(t; time: *const timespec, left: *mut timespec) -> c_int {
        match relative(t, time, left) {
            0 => 0,
            error => fail(error),
        }
    }
    fn clock_nanosleep(t; id: c_int, flags: c_int, time: *const timespec, left: *mut timespec) -> c_int {
        if flags & libc::TIMER_ABSTIME == 0 {
            return relative(t, time, left);
        }
        match clock::absolute(time, id) {
            Some(deadline) => until(t, deadline).map_or(0, |_| libc::EINTR),
            None => libc::EINVAL,
        }
    }
    fn usleep(t; microseconds: c_uint) -> c_int {
        let deadline = deadline_after(t, u64::from(microseconds) * 1_000);
        match until(t, deadline) {
            None => 0,
            Some(_) => fail(libc::EINTR),
        }
    }
    fn sleep(t; seconds: c_uint) -> c_uint {
        let left = until(t, clock::after(u64::from(seconds) * 1_000_000_000));
        if left.is_some() {
            set_errno(libc::EINTR);
        }
        left.map_or(0, |l| l.div_ceil(1_000_000_000) as c_uint)
    }
}
