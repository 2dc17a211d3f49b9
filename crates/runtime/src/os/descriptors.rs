//! The world outside: one `ppoll` over the descriptors of everybody who waits.
//!
//! Threads that wait for something that cannot be polled (file locks, children in general) try again:
//! every 32nd pick, or after a millisecond when nothing else can run.

use crate::base::held::Shared;
use crate::base::sys::sys;
use crate::thread::wait::Wait;
use crate::thread::{NEVER, table};
use alloc::vec::Vec;
use core::cell::Cell;

static POLLED: Shared<Cell<Vec<libc::pollfd>>> = Shared::cell(Vec::new());

/// Bytes for which a pipe or socket that is ready has room at least.
const ROOM: u32 = 1024;
/// How long a retry waits when nothing else can run.
const RETRY: u64 = 1_000_000;

/// Marks threads whose descriptors are ready; waits up to `timeout` nanoseconds of real time for one. Whether there is one.
pub fn poll(timeout: u64) -> bool {
    let mut polled = POLLED.take();
    polled.clear();
    let mut retry = false;
    for thread in table::threads() {
        match thread.wait.get() {
            Wait::Descriptors | Wait::SignalSet(_) => polled.extend_from_slice(&*thread.descriptors.borrow()),
            Wait::Retry => {
                retry = true;
                thread.ready.update(|old| old | (timeout != 0));
            }
            _ => retry |= thread.waits_outside(),
        }
    }
    if timeout == 0 && polled.is_empty() {
        POLLED.set(polled);
        return false;
    }
    settle();
    polled.push(libc::pollfd {
        fd: crate::os::signals::event_descriptor(),
        events: libc::POLLIN,
        revents: 0,
    });
    let wait = if retry { timeout.min(RETRY) } else { timeout };
    let time = crate::os::clock::timespec(wait);
    let time = if wait == NEVER {
        core::ptr::null()
    } else {
        &raw const time
    };
    // SAFETY: the kernel reads and writes our array.
    let found = unsafe { sys!(libc::SYS_ppoll, polled.as_mut_ptr(), polled.len(), time, 0usize, 8usize) };
    if polled.last().is_some_and(|event| event.revents != 0) {
        crate::os::signals::clear_event();
    }
    let mut rest = polled.iter();
    for thread in table::threads() {
        if matches!(thread.wait.get(), Wait::Descriptors | Wait::SignalSet(_)) {
            let ready = rest
                .by_ref()
                .take(thread.descriptors.borrow().len())
                .filter(|p| p.revents != 0)
                .count();
            thread.ready.update(|old| old | (ready > 0));
        }
    }
    POLLED.set(polled);
    found > 0
}

/// Before a look at the world outside: what is to be seen there comes to rest.
pub fn settle() {
    crate::os::timers::settle();
    crate::os::peer::settle();
    crate::os::family::settle();
}

/// Lets retrying threads try again.
pub fn retry() {
    for thread in table::threads() {
        thread.ready.update(|old| old | (thread.wait.get() == Wait::Retry));
    }
}

/// Whether a descriptor has one of these events now.
pub fn ready(fd: i32, events: i16) -> bool {
    let mut one = libc::pollfd { fd, events, revents: 0 };
    // SAFETY: one entry.
    unsafe { sys!(libc::SYS_poll, &raw mut one, 1usize, 0i32) != 0 }
}

/// How many of so many bytes a descriptor takes now: a write that fails or waits has read none of them.
pub fn takes(fd: i32, len: u32) -> u32 {
    let mut one = libc::pollfd {
        fd,
        events: libc::POLLOUT,
        revents: 0,
    };
    settle();
    // SAFETY: one entry; reads flags.
    let flags = unsafe {
        sys!(libc::SYS_poll, &raw mut one, 1usize, 0i32);
        sys!(libc::SYS_fcntl, fd, libc::F_GETFL) as i32
    };
    if one.revents != libc::POLLOUT || flags & libc::O_ACCMODE == libc::O_RDONLY {
        0
    } else if file_type(fd) == libc::S_IFREG {
        len
    } else {
        len.min(ROOM)
    }
}

/// Whether a call on this descriptor never blocks: it is non-blocking, or no descriptor.
pub fn nonblocking(fd: i32) -> bool {
    // SAFETY: reads flags.
    let flags = unsafe { sys!(libc::SYS_fcntl, fd, libc::F_GETFL) };
    flags < 0 || flags as i32 & libc::O_NONBLOCK != 0
}

/// `S_IF…` of a descriptor.
pub fn file_type(fd: i32) -> u32 {
    status(fd).st_mode & libc::S_IFMT
}

/// The result of `fstat`, which is all zero if that fails.
pub fn status(fd: i32) -> libc::stat {
    let mut stat = core::mem::MaybeUninit::<libc::stat>::zeroed();
    // SAFETY: the kernel fills the buffer; zeroed it is valid too.
    unsafe {
        sys!(libc::SYS_fstat, fd, stat.as_mut_ptr());
        stat.assume_init()
    }
}

/// The first word of a socket option, or 0.
pub fn socket_option(fd: i32, name: i32) -> i32 {
    let (mut value, mut len) = (0i32, 4u32);
    // SAFETY: the kernel fills at most four bytes.
    unsafe {
        sys!(
            libc::SYS_getsockopt,
            fd,
            libc::SOL_SOCKET,
            name,
            &raw mut value,
            &raw mut len
        )
    };
    value
}
