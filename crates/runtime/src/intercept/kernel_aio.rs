//! Linux's own asynchronous I/O, which libaio wraps.
//!
//! A thread that waits for events lets the others run, and its timeout is virtual. A request happens before the delivery of its event.

use crate::base::held::Held;
use crate::base::sys::{c_result, fail, sys};
use crate::detect::kernel_edges::{OTHERS, tells_by, told_by};
use crate::direct::step_details::interrupted;
use crate::os::clock;
use crate::sched::state::{progress, wake};
use crate::sched::token::{point, wait};
use crate::thread::table::first_waiting;
use crate::thread::wait::{Outcome, Wait};
use crate::thread::{NEVER, Thread};
use alloc::collections::BTreeMap;
use deadheat_model::Operation;
use libc::timespec;

/// The size of a `struct io_event`.
const EVENT_BYTES: usize = 32;
/// The real time for which a submitted request is awaited, so that runs do not depend on the speed of the disk.
const COMPLETION_WAIT_NANOSECONDS: u64 = 20_000_000;

/// For each AIO context, the number of its requests whose events are not delivered yet.
static PENDING_REQUEST_COUNTS: Held<BTreeMap<usize, usize>> = Held::new(BTreeMap::new());

/// Adds `change` to the number of this context's requests whose events are not delivered yet, and returns the new number.
fn adjust_pending_count(context: usize, change: isize) -> usize {
    let mut all = PENDING_REQUEST_COUNTS.borrow_mut();
    let count = all.entry(context).or_default();
    *count = count.saturating_add_signed(change);
    *count
}

fn sync_key_of_context(context: usize) -> u64 {
    OTHERS | 3 << 57 | context as u64
}

/// Implements `io_submit` for a scheduled thread, and wakes the threads that wait for events of the context.
///
/// # Safety
/// As that system call.
pub unsafe fn submit(t: &Thread, context: usize, count: usize, requests: usize) -> isize {
    point(Operation::External);
    tells_by(t, sync_key_of_context(context));
    // SAFETY: the caller's arguments.
    let submitted = unsafe { sys!(libc::SYS_io_submit, context, count, requests) };
    if submitted > 0 {
        adjust_pending_count(context, submitted);
        let is_waiting = |thread: &Thread| matches!(thread.wait.get(), Wait::Futex(at, _) if at == context as u64);
        while let Some(waiter) = first_waiting(is_waiting) {
            wake(waiter);
        }
        progress();
    }
    c_result(submitted)
}

/// Implements `io_getevents`, and `io_pgetevents` without a signal mask, for a scheduled thread.
///
/// # Safety
/// As those system calls.
pub unsafe fn get_events(t: &Thread, [context, min, max, events, timeout, _]: [usize; 6]) -> isize {
    let deadline = match timeout {
        0 => Some(NEVER),
        // SAFETY: the caller's timeout.
        _ => unsafe { clock::relative(timeout as *const timespec) },
    };
    let Some(deadline) = deadline.filter(|_| min <= max) else {
        return fail(libc::EINVAL) as isize;
    };
    point(Operation::External);
    let (mut count, mut outcome) = (0, None);
    loop {
        let (room, next) = (max - count, events + count * EVENT_BYTES);
        let (due, time) = (
            adjust_pending_count(context, 0).min(room),
            clock::timespec(COMPLETION_WAIT_NANOSECONDS),
        );
        // SAFETY: the rest of the caller's array.
        let new = unsafe { sys!(libc::SYS_io_getevents, context, due, room, next, &raw const time) };
        match new {
            ..0 if count == 0 => return c_result(new),
            ..0 => break,
            _ => count += new as usize,
        }
        let left = adjust_pending_count(context, -new);
        if count >= min || outcome == Some(Outcome::TimedOut) || deadline <= clock::now() {
            break;
        }
        if outcome == Some(Outcome::Interrupted) {
            if count == 0 {
                return fail(interrupted()) as isize;
            }
            break;
        }
        // Without a pending request, only another thread can end the wait. A context is the address of its ring.
        let reason = match left {
            0 => Wait::Futex(context as u64, u32::MAX),
            _ => Wait::Retry,
        };
        outcome = Some(wait(t, reason, Operation::External, deadline));
    }
    match count {
        0 => super::mutex::failed_try(t),
        _ => {
            told_by(t, sync_key_of_context(context));
            progress();
        }
    }
    count as isize
}
