//! POSIX asynchronous I/O. The C library's own threads do it, outside of control: the calls are counted ([`unmodelled`]), and
//! nothing is called unordered after one. Who waits for an operation gives the turn up and looks again, since it may be another
//! thread of the program that lets it complete. On x86-64 the names that end in 64 take the same.

use crate::base::not_modelled::not_modelled;
use crate::base::real::real;
use crate::base::sys::fail;
use crate::direct::step_details::interrupted;
use crate::direct::unordered;
use crate::intercept::{interpose, notification};
use crate::os::{clock, unmodelled};
use crate::sched::cancel;
use crate::sched::token::{give_way, wait};
use crate::thread::wait::{Outcome, Wait};
use crate::thread::{NEVER, Thread};
use core::iter::once;
use deadheat_model::Operation;
use libc::{aiocb, c_int, sigevent, timespec};

/// An operation is begun.
fn begins(call: &'static str) {
    not_modelled(call);
    unordered::stop(call);
    unmodelled::takes_real_time();
}

/// The control blocks of the caller's list.
unsafe fn listed(list: *const *const aiocb, count: c_int) -> impl Iterator<Item = *const aiocb> + Clone {
    // SAFETY: so many entries.
    (0..count.max(0) as usize)
        .map(move |n| unsafe { *list.add(n) })
        .filter(|control| !control.is_null())
}

fn real_error(control: *const aiocb) -> c_int {
    // SAFETY: a control block of the program's.
    unsafe { real!(aio_error: fn(*const aiocb) -> c_int)(control) }
}

/// Whether the C library is still at an operation.
pub fn is_in_progress(control: *const aiocb) -> bool {
    real_error(control) == libc::EINPROGRESS
}

/// The state of an operation, for the program.
fn error(control: *const aiocb) -> c_int {
    let error = real_error(control);
    if error != libc::EINPROGRESS {
        notification::collect();
    }
    error
}

fn is_done(control: *const aiocb) -> bool {
    error(control) != libc::EINPROGRESS
}

fn wait_until(t: &Thread, deadline: u64, done: impl Fn() -> bool) -> c_int {
    while !done() {
        let outcome = wait(t, Wait::Retry, Operation::External, deadline);
        cancel::test(t);
        if !done() && outcome == Outcome::Interrupted {
            return fail(interrupted());
        }
        if !done() && clock::now() >= deadline {
            return fail(libc::EAGAIN);
        }
    }
    0
}

interpose! {
    fn aio_read(t; control: *mut aiocb) -> c_int {
        begins("aio_read");
        let begin = real!(aio_read: fn(*mut aiocb) -> c_int);
        notification::by_blocks(t, once(control), |_| begin(control))
    }
    fn aio_write(t; control: *mut aiocb) -> c_int {
        begins("aio_write");
        let begin = real!(aio_write: fn(*mut aiocb) -> c_int);
        notification::by_blocks(t, once(control), |_| begin(control))
    }
    fn aio_fsync(t; operation: c_int, control: *mut aiocb) -> c_int {
        begins("aio_fsync");
        let begin = real!(aio_fsync: fn(c_int, *mut aiocb) -> c_int);
        notification::by_blocks(t, once(control), |_| begin(operation, control))
    }
    fn aio_error(t; control: *const aiocb) -> c_int {
        if !is_done(control) {
            give_way(t);
        }
        error(control)
    }
    fn aio_suspend(t; list: *const *const aiocb, count: c_int, limit: *const timespec) -> c_int {
        let deadline = if limit.is_null() { Some(NEVER) } else { clock::relative(limit) };
        let Some(deadline) = deadline else { return fail(libc::EINVAL) };
        let all = listed(list, count);
        wait_until(t, deadline, || all.clone().next().is_none() || all.clone().any(is_done))
    }
    fn lio_listio(t; mode: c_int, list: *const *const aiocb, count: c_int, event: *mut sigevent) -> c_int {
        let mut all = listed(list, count).filter(|control| (**control).aio_lio_opcode != libc::LIO_NOP);
        begins("lio_listio");
        let begin = real!(lio_listio: fn(c_int, *const *const aiocb, c_int, *const sigevent) -> c_int);
        let waits = mode == libc::LIO_WAIT;
        let (mode, event) = if waits { (libc::LIO_NOWAIT, core::ptr::null_mut()) } else { (mode, event) };
        let begun = notification::by_blocks(t, all.clone().map(<*const aiocb>::cast_mut), |t| {
            notification::by_event(t, event, |event| begin(mode, list, count, event))
        });
        if !waits {
            return begun;
        }
        match wait_until(t, NEVER, || all.clone().all(is_done)) {
            0 if begun != 0 || all.any(|control| error(control) != 0) => fail(libc::EIO),
            status => status,
        }
    }
    fn aio_cancel(_t; fd: c_int, control: *mut aiocb) -> c_int {
        let status = real!(aio_cancel: fn(c_int, *mut aiocb) -> c_int)(fd, control);
        notification::collect();
        status
    }
    fn aio_cancel64(_t; fd: c_int, control: *mut aiocb) -> c_int { aio_cancel(fd, control) }
    fn aio_read64(_t; control: *mut aiocb) -> c_int { aio_read(control) }
    fn aio_write64(_t; control: *mut aiocb) -> c_int { aio_write(control) }
    fn aio_fsync64(_t; operation: c_int, control: *mut aiocb) -> c_int { aio_fsync(operation, control) }
    fn aio_error64(_t; control: *const aiocb) -> c_int { aio_error(control) }
    fn aio_suspend64(_t; list: *const *const aiocb, count: c_int, limit: *const timespec) -> c_int {
        aio_suspend(list, count, limit)
    }
    fn lio_listio64(_t; mode: c_int, list: *const *const aiocb, count: c_int, event: *mut sigevent) -> c_int {
        lio_listio(mode, list, count, event)
    }
}
