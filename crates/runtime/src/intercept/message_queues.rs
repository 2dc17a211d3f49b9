//! POSIX message queues. Their descriptors can be polled like any other on Linux.

use super::interpose;
use crate::base::sys::{c_result, fail, sys};
use crate::detect::kernel_edges::{QUEUES, tells_by, told_by};
use crate::direct::step_details::interrupted;
use crate::os::clock;
use crate::os::descriptors::ready;
use crate::sched::cancel;
use crate::sched::state::progress;
use crate::sched::token::{point, wait};
use crate::thread::wait::{Outcome, Wait};
use crate::thread::{NEVER, Thread};
use core::ffi::c_void;
use deadheat_model::Operation;
use libc::{c_int, c_uint, timespec};

/// Waits for the queue, then makes the call, which has no time to wait itself.
fn until(
    t: &Thread,
    queue: c_int,
    events: i16,
    time: *const timespec,
    call: impl Fn(*const timespec) -> isize,
) -> isize {
    point(Operation::External);
    cancel::test(t);
    let past = clock::timespec(0);
    let deadline = if time.is_null() {
        Some(NEVER)
    } else {
        // SAFETY: the caller's time.
        unsafe { clock::absolute(time, libc::CLOCK_REALTIME) }
    };
    let Some(deadline) = deadline else {
        return fail(libc::EINVAL) as isize;
    };
    while !ready(queue, events) {
        if crate::os::descriptors::nonblocking(queue) {
            break;
        }
        t.descriptors.borrow_mut().clear();
        t.descriptors.borrow_mut().push(libc::pollfd {
            fd: queue,
            events,
            revents: 0,
        });
        match wait(t, Wait::Descriptors, Operation::External, deadline) {
            Outcome::TimedOut => return fail(libc::ETIMEDOUT) as isize,
            Outcome::Interrupted if !crate::os::signals::restarts(t) => return fail(interrupted()) as isize,
            _ => {}
        }
        cancel::test(t);
    }
    progress();
    if events == libc::POLLOUT {
        tells_by(t, QUEUES);
    }
    let result = call(&past);
    told_by(t, QUEUES);
    c_result(result)
}

interpose! {
    fn mq_receive(t; queue: c_int, message: *mut c_void, len: usize, priority: *mut c_uint) -> isize {
        until(t, queue, libc::POLLIN, core::ptr::null(), |past| {
            sys!(libc::SYS_mq_timedreceive, queue, message, len, priority, past)
        })
    }
    fn mq_timedreceive(t; queue: c_int, message: *mut c_void, len: usize, priority: *mut c_uint, time: *const timespec) -> isize {
        until(t, queue, libc::POLLIN, time, |past| {
            sys!(libc::SYS_mq_timedreceive, queue, message, len, priority, past)
        })
    }
    fn mq_send(t; queue: c_int, message: *const c_void, len: usize, priority: c_uint) -> c_int {
        until(t, queue, libc::POLLOUT, core::ptr::null(), |past| {
            sys!(libc::SYS_mq_timedsend, queue, message, len, priority, past)
        }) as c_int
    }
    fn mq_timedsend(t; queue: c_int, message: *const c_void, len: usize, priority: c_uint, time: *const timespec) -> c_int {
        until(t, queue, libc::POLLOUT, time, |past| {
            sys!(libc::SYS_mq_timedsend, queue, message, len, priority, past)
        }) as c_int
    }
}
