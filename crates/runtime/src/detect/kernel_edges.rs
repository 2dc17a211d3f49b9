//! Happens-before edges through the kernel: descriptors, files and signals.

use crate::base::sys::sys;
use crate::detect::{clocks, observe};
use crate::os::signals::watched;
use crate::sched::state::scheduler;
use crate::thread::Thread;
use core::sync::atomic::AtomicU64;
use deadheat_model::ObjectKind;
use deadheat_wire::object::{DESCRIPTOR_SIZE, DESCRIPTORS};

/// A word for each descriptor, see `deadheat_wire::object::DESCRIPTORS_NAME`; only its address is used.
#[unsafe(no_mangle)]
static dh_descriptors: [AtomicU64; DESCRIPTORS as usize] = [const { AtomicU64::new(0) }; DESCRIPTORS as usize];

/// A descriptor was closed: its number is another's from now on.
pub fn closed(fd: i32) {
    crate::os::inside::closed(fd);
    if let Some(word) = dh_descriptors.get(fd as usize) {
        observe::forget(word.as_ptr() as u64, DESCRIPTOR_SIZE);
    }
}

/// A thread has a table of descriptors of its own: a number is no longer one object.
pub fn unshared() {
    crate::detect::annotations::benign(dh_descriptors.as_ptr() as u64, DESCRIPTORS * DESCRIPTOR_SIZE);
}

/// Key of the happens-before edges through a TCP connection, the same for both its ends: a hash of both addresses.
fn connection(fd: i32) -> Option<u64> {
    let end = |call: i64| {
        let mut address = [0u64; 16];
        let mut len = size_of_val(&address) as u32;
        // SAFETY: the kernel fills our buffer.
        let status = unsafe { sys!(call, fd, address.as_mut_ptr(), &raw mut len) };
        let family = address[0] as u16;
        let inet = i32::from(family) == libc::AF_INET || i32::from(family) == libc::AF_INET6;
        let mix = |hash: u64, word: &u64| (hash ^ word).wrapping_mul(0x0000_0100_0000_01b3).rotate_left(29);
        (status == 0 && inet).then(|| address.iter().fold(0xcbf2_9ce4_8422_2325, mix))
    };
    let (own, other) = (end(libc::SYS_getsockname)?, end(libc::SYS_getpeername)?);
    Some(own.wrapping_add(other) & ((1 << 61) - 1))
}

/// Whether this run is observed, and another process is at the other end of this Unix socket.
fn has_observed_peer(fd: i32) -> bool {
    let (mut peer, mut len) = ([0i32; 3], size_of::<libc::ucred>() as u32);
    crate::base::settings::plan().is_some_and(|plan| plan.extension.second.is_observed)
        // SAFETY: the kernel fills our buffer.
        && unsafe { sys!(libc::SYS_getsockopt, fd, libc::SOL_SOCKET, libc::SO_PEERCRED, peer.as_mut_ptr(), &raw mut len) } == 0
        && ![0, crate::base::sys::getpid()].contains(&peer[0])
}

/// Whether the run predicts: there an order that only the world outside kept is not taken for one.
fn predicts() -> bool {
    crate::base::settings::mode().is_some_and(deadheat_wire::plan::Mode::detects)
}

/// Key of the edges through whatever has no key of its own; its bit is set in all keys.
pub const OTHERS: u64 = 1 << 62;

/// Key of the edges through all message queues of POSIX.
pub const QUEUES: u64 = OTHERS | 1 << 60;

/// Key of the edges from those who give `epoll_ctl` this data to those who get it back in an event.
pub fn epoll_data(data: u64) -> u64 {
    OTHERS | 1 << 57 | data & ((1 << 57) - 1)
}

/// `t` is about to do something with this descriptor that others may learn of: it writes, closes, connects.
pub fn tells(t: &Thread, fd: i32) {
    scheduler().told.set(true);
    if observe::follows_edges()
        && let Some(edge) = edge(fd)
    {
        tells_by(t, edge);
    }
}

/// The same by something that is no descriptor.
pub fn tells_by(t: &Thread, key: u64) {
    scheduler().told.set(true);
    if observe::follows_edges() {
        observe::release_edge(t.id, ObjectKind::Descriptor, key);
    }
}

/// See [`tells_by`].
pub fn told_by(t: &Thread, key: u64) {
    observe::told(t.id, ObjectKind::Descriptor, Some(key));
}

/// `t` learned something by this descriptor: data, the end of data, a connection, that it is ready.
pub fn told(t: &Thread, fd: i32) {
    let edge = if observe::follows_edges() { edge(fd) } else { None };
    observe::told(t.id, ObjectKind::Descriptor, edge);
}

/// Key of the edges through a file: its locks and what is in it.
pub fn file(fd: i32) -> u64 {
    let mut stat = core::mem::MaybeUninit::<libc::stat>::zeroed();
    // SAFETY: the kernel fills the buffer; zeroed it is valid too.
    let stat = unsafe {
        sys!(libc::SYS_fstat, fd, stat.as_mut_ptr());
        stat.assume_init()
    };
    OTHERS | 1 << 59 | stat.st_ino
}

/// `t` reads or writes what is in a file by `call`. Where pairs are looked for that nothing orders it comes after all
/// that was written there before.
pub fn contents(t: &Thread, fd: i32, writes: bool, call: impl FnOnce() -> isize) -> isize {
    let edge = clocks::looks_for_unordered().then(|| file(fd));
    if writes && let Some(edge) = edge {
        observe::release_edge(t.id, ObjectKind::Descriptor, edge);
    }
    let result = call();
    if !writes && let Some(edge) = edge {
        observe::acquire_edge(t.id, ObjectKind::Descriptor, edge);
    }
    result
}

/// Key of the happens-before edges through a descriptor, if it carries any: a pipe's own; one for all
/// sockets and event descriptors, since their other ends cannot be told (more order than there is, never
/// less). Where races are predicted each TCP connection has its own: a client that had one answer before it asked the
/// next thing orders nothing in the program.
fn edge(fd: i32) -> Option<u64> {
    let mut stat = core::mem::MaybeUninit::<libc::stat>::zeroed();
    // SAFETY: the kernel fills the buffer; zeroed it is valid too.
    let stat = unsafe {
        sys!(libc::SYS_fstat, fd, stat.as_mut_ptr());
        stat.assume_init()
    };
    match stat.st_mode & libc::S_IFMT {
        libc::S_IFIFO => Some(OTHERS | stat.st_ino),
        libc::S_IFREG | libc::S_IFDIR | libc::S_IFBLK | libc::S_IFCHR => None,
        libc::S_IFSOCK if predicts() => {
            let key = connection(fd).or_else(|| has_observed_peer(fd).then_some(stat.st_ino));
            Some(key.map_or(OTHERS, |key| OTHERS | 1 << 61 | key))
        }
        _ => Some(OTHERS),
    }
}

/// Key of the edges from those who send a signal to those who handle it or waited for it.
pub fn signal_edge(signal: i32) -> u64 {
    OTHERS | 1 << 58 | signal as u64
}

/// `t` is about to send a signal to this process.
pub fn sends_signal(t: &Thread, signal: i32) {
    tells_by(t, signal_edge(signal));
    if watched(signal) {
        tells_by(t, OTHERS);
    }
}
