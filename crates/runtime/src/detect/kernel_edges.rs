//! Happens-before edges through the kernel: descriptors, files and signals.

use crate::detect::{clocks, observe};
use crate::os::descriptors::status;
use crate::os::endpoints::{self, Endpoint};
use crate::os::signals::watched;
use crate::os::usage::is_readable;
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
    keys(fd).inspect(|keys| tells_by(t, keys.outgoing));
}

/// `t` is about to shut a socket down, which also wakes the threads that wait on this end.
pub fn shuts_down(t: &Thread, fd: i32) {
    tells(t, fd);
    keys(fd).inspect(|keys| tells_by(t, keys.incoming));
}

/// `t` is about to connect or send to the socket address that the program gives, which may be null or invalid.
pub fn sends_to(t: &Thread, address: *const core::ffi::c_void, len: u32) {
    let len = size_of::<libc::sockaddr_un>().min(len as usize);
    if observe::follows_edges()
        && is_readable(address as usize, len)
        // SAFETY: the bytes are readable.
        && let Some(endpoint) = endpoints::of_address(unsafe { core::slice::from_raw_parts(address.cast(), len) })
    {
        observe::release_edge(t.id, ObjectKind::Descriptor, key(endpoint));
    }
}

/// Like [`tells`], by something that is no descriptor.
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
    let keys = keys(fd);
    observe::told(t.id, ObjectKind::Descriptor, keys.map(|keys| keys.incoming));
    if keys.is_some_and(|keys| keys.takes_signals) {
        told_by(t, OTHERS);
    }
}

/// Key of the edges through a file: its locks and what is in it.
pub fn file(fd: i32) -> u64 {
    OTHERS | 1 << 59 | status(fd).st_ino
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

/// The keys of the happens-before edges through a descriptor.
#[derive(Clone, Copy)]
struct Keys {
    /// Receiving from the descriptor acquires this one.
    incoming: u64,
    /// Sending to it, or closing it, releases this one.
    outgoing: u64,
    /// Whether it may be a signalfd.
    takes_signals: bool,
}

/// Where races are predicted, sending orders only what receives at the other end. Any further order would hide races, while a
/// missing one leaves a race that is reported as not proven. Other runs must not miss an order, so they have one key for all
/// sockets and event descriptors.
fn keys(fd: i32) -> Option<Keys> {
    let stat = observe::follows_edges().then(|| status(fd))?;
    let kind = stat.st_mode & libc::S_IFMT;
    let (incoming, outgoing) = match kind {
        libc::S_IFIFO => (OTHERS | stat.st_ino, OTHERS | stat.st_ino),
        libc::S_IFREG | libc::S_IFDIR | libc::S_IFBLK | libc::S_IFCHR => return None,
        _ if !predicts() => (OTHERS, OTHERS),
        libc::S_IFSOCK => {
            let (own, peer) = endpoints::of_socket(fd);
            (key(own), key(peer))
        }
        _ => {
            let own = key(endpoints::of_event_descriptor(fd));
            (own, own)
        }
    };
    Some(Keys {
        incoming,
        outgoing,
        takes_signals: kind == 0,
    })
}

fn key(endpoint: Endpoint) -> u64 {
    let (kind, value): (u64, u32) = match endpoint {
        Endpoint::Numbered(number) => (0, number),
        Endpoint::Connected { own_port, peer_port } => (1, u32::from(own_port) << 16 | u32::from(peer_port)),
        Endpoint::Port(port) => (2, port.into()),
        Endpoint::Named(hash) => (3, hash),
    };
    OTHERS | 1 << 61 | kind << 32 | u64::from(value)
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
