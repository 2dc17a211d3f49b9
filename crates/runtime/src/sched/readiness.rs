//! Waits until a descriptor is ready.

use crate::base::sys::sys;
use crate::os::descriptors::{nonblocking, ready, settle};
use crate::sched::token::wait;
use crate::thread::wait::{Outcome, Wait};
use crate::thread::{NEVER, Thread};
use deadheat_model::Operation;

/// How waiting for a descriptor ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Gate {
    /// The call will not block.
    Open,
    /// A signal interrupted the wait, and its handler does not restart calls.
    Interrupted,
    /// The socket's own timeout (`SO_RCVTIMEO` or `SO_SNDTIMEO`) expired.
    TimedOut,
}

/// Waits until a blocking call on the descriptor would not block.
pub fn until_ready(t: &Thread, fd: i32, events: i16) -> Gate {
    crate::sched::cancel::test(t);
    settle();
    if ready(fd, events) || nonblocking(fd) {
        return Gate::Open;
    }
    let deadline = socket_timeout_deadline(fd, events);
    loop {
        t.descriptors.borrow_mut().clear();
        t.descriptors.borrow_mut().push(libc::pollfd { fd, events, revents: 0 });
        let outcome = wait(t, Wait::Descriptors, Operation::External, deadline);
        crate::sched::cancel::test(t);
        settle();
        if ready(fd, events) {
            return Gate::Open;
        }
        match outcome {
            Outcome::TimedOut => return Gate::TimedOut,
            Outcome::Interrupted if !crate::os::signals::restarts(t) => return Gate::Interrupted,
            _ => {}
        }
    }
}

/// The virtual time at which a wait on this socket times out according to its `SO_RCVTIMEO` or `SO_SNDTIMEO`, or `NEVER` if it has no
/// timeout.
fn socket_timeout_deadline(fd: i32, events: i16) -> u64 {
    let option = if events == libc::POLLIN {
        libc::SO_RCVTIMEO
    } else {
        libc::SO_SNDTIMEO
    };
    let mut time = libc::timeval { tv_sec: 0, tv_usec: 0 };
    let mut len = size_of::<libc::timeval>() as u32;
    // SAFETY: the kernel fills the buffer, or fails for what is no socket.
    let status = unsafe {
        sys!(
            libc::SYS_getsockopt,
            fd,
            libc::SOL_SOCKET,
            option,
            &raw mut time,
            &raw mut len
        )
    };
    let span = time.tv_sec as u64 * 1_000_000_000 + time.tv_usec as u64 * 1_000;
    if status < 0 || span == 0 {
        NEVER
    } else {
        crate::os::clock::after(span)
    }
}
