//! What a client sends is input: each byte, by connection and offset. How many bytes come is the client's to say.
//!
//! As with random bytes, the plan's values are put over what was received, in every build. So it must be sure that any
//! bytes could have come, and the other end is not the program's own: the run has a client, and the program accepted the
//! connection before it connected to anything. And no byte may be seen twice, since stdio, `splice` and other processes see it
//! as it came: a connection is no input any more once the program peeks at it or starts another process.

use super::nodes::on;
use super::sources::supply_from;
use crate::base::held::Held;
use crate::detect::kernel_edges::file;
use alloc::vec::Vec;
use deadheat_wire::trace::source;
use libc::{c_int, iovec};

/// Connections of one run that are input, and bytes of each.
const MOST: usize = 16;
const MOST_BYTES: u32 = 64 << 10;

struct Connections {
    /// Each one's socket, and the bytes that were taken from it.
    accepted: Vec<(u64, u32)>,
    /// Whether the program has connected to something, which may be itself.
    connects: bool,
}

static CONNECTIONS: Held<Connections> = Held::new(Connections {
    accepted: Vec::new(),
    connects: false,
});

/// Before `connect`.
pub fn connects() {
    CONNECTIONS.borrow_mut().connects = true;
}

/// Before a call that sends or receives with these flags.
pub fn used(fd: c_int, flags: c_int) {
    if flags & libc::MSG_FASTOPEN != 0 {
        connects();
    }
    if flags & libc::MSG_PEEK != 0 {
        let mut connections = CONNECTIONS.borrow_mut();
        let accepted = connections.accepted.iter_mut();
        accepted
            .filter(|(known, _)| *known == file(fd))
            .for_each(|(_, taken)| *taken = MOST_BYTES);
    }
}

/// In a child process.
pub fn forked() {
    connects();
    CONNECTIONS.borrow_mut().accepted.clear();
}

/// After `accept`, with its result.
pub fn accepted(fd: c_int) -> c_int {
    let all = &mut *CONNECTIONS.borrow_mut();
    let of_connection = |(number, _): &(u32, _)| source::split(*number).0 == source::CONNECTION;
    let is_wanted = on() || crate::base::settings::plan().is_some_and(|plan| plan.values.iter().any(of_connection));
    let is_client = crate::os::peer::present() && !all.connects;
    if fd >= 0 && is_wanted && is_client && all.accepted.len() < MOST {
        all.accepted.push((file(fd), 0));
    }
    fd
}

/// After a call that took `got` bytes from a descriptor into these parts, with the flags of `recv`.
///
/// # Safety
/// The parts are writable.
pub unsafe fn received(fd: c_int, parts: &[iovec], got: isize, flags: c_int) {
    let accepted = &mut CONNECTIONS.borrow_mut().accepted;
    let is_stream = flags & (libc::MSG_OOB | libc::MSG_ERRQUEUE) == 0;
    if accepted.is_empty() || got <= 0 || !is_stream || crate::sched::state::scheduler().others.get() {
        return;
    }
    let socket = file(fd);
    let Some((n, (_, taken))) = (0..).zip(accepted).find(|(_, (known, _))| *known == socket) else {
        return;
    };
    let end = taken.saturating_add(got as u32).min(MOST_BYTES);
    let mut offset = *taken;
    // With this flag a stream's bytes are thrown away.
    for part in parts.iter().filter(|_| flags & libc::MSG_TRUNC == 0) {
        let here = part.iov_len.min((end - offset) as usize);
        // SAFETY: as the caller promises.
        unsafe {
            supply_from(
                part.iov_base.cast(),
                here,
                source::number(source::CONNECTION, n),
                offset,
            )
        };
        offset += here as u32;
    }
    *taken = end;
}

/// The same of one buffer; gives `got`.
///
/// # Safety
/// The buffer is writable.
pub unsafe fn received_at(fd: c_int, at: *mut libc::c_void, len: usize, got: isize, flags: c_int) -> isize {
    let part = iovec {
        iov_base: at,
        iov_len: len,
    };
    // SAFETY: as the caller promises.
    unsafe { received(fd, &[part], got, flags) };
    got
}
