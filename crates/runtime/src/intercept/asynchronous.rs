//! POSIX asynchronous I/O. The C library's own threads do it, outside of control: the calls are counted ([`unmodelled`]), and
//! nothing is called unordered after one. Who waits for an operation gives the turn up and looks again, since it may be another
//! thread of the program that lets it complete. On x86-64 the names that end in 64 take the same.

use super::{cancel, interpose, not_modelled, unmodelled};
use crate::real::real;
use crate::sys::fail;
use crate::thread::{NEVER, Thread};
use crate::token::{give_way, wait};
use crate::wait::{Outcome, Wait};
use crate::{clock, unordered};
use deadheat_model::Operation;
use libc::{aiocb, c_int, sigevent, timespec};

/// An operation is begun.
unsafe fn begins(call: &'static str, control: *const aiocb) {
    not_modelled(call);
    unordered::stop();
    unmodelled::takes_real_time();
    // SAFETY: the caller's control block.
    unsafe { unmodelled::tells(&raw const (*control).aio_sigevent) };
}

/// The control blocks of the caller's list.
unsafe fn listed(list: *const *const aiocb, count: c_int) -> impl Iterator<Item = *const aiocb> + Clone {
    // SAFETY: so many entries.
    (0..count.max(0) as usize)
        .map(move |n| unsafe { *list.add(n) })
        .filter(|control| !control.is_null())
}

fn error(control: *const aiocb) -> c_int {
    // SAFETY: a control block of the program's.
    unsafe { real!(aio_error: fn(*const aiocb) -> c_int)(control) }
}

fn is_done(control: *const aiocb) -> bool {
    error(control) != libc::EINPROGRESS
}

fn wait_until(t: &mut Thread, deadline: u64, done: impl Fn() -> bool) -> c_int {
    while !done() {
        let outcome = wait(t, Wait::Retry, Operation::External, deadline);
        cancel::test(t);
        if !done() && outcome == Outcome::Interrupted {
            return fail(libc::EINTR);
        }
        if !done() && clock::now() >= deadline {
            return fail(libc::EAGAIN);
        }
    }
    0
}

interpose! {
    fn aio_read(_t; control: *mut aiocb) -> c_int {
        begins("aio_read", control);
        real!(aio_read: fn(*mut aiocb) -> c_int)(control)
    }
    fn aio_write(_t; control: *mut aiocb) -> c_int {
        begins("aio_write", control);
        real!(aio_write: fn(*mut aiocb) -> c_int)(control)
    }
    fn aio_fsync(_t; operation: c_int, control: *mut aiocb) -> c_int {
        begins("aio_fsync", control);
        real!(aio_fsync: fn(c_int, *mut aiocb) -> c_int)(operation, control)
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
        all.clone().for_each(|control| begins("lio_listio", control));
        let begin = real!(lio_listio: fn(c_int, *const *const aiocb, c_int, *mut sigevent) -> c_int);
        if mode != libc::LIO_WAIT {
            unmodelled::tells(event);
            return begin(mode, list, count, event);
        }
        let begun = begin(libc::LIO_NOWAIT, list, count, core::ptr::null_mut());
        match wait_until(t, NEVER, || all.clone().all(is_done)) {
            0 if begun != 0 || all.any(|control| error(control) != 0) => fail(libc::EIO),
            status => status,
        }
    }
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
