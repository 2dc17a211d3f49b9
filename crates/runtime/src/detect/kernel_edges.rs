//! Happens-before edges through the kernel: descriptors, files and signals.

use crate::base::held::{Held, Shared};
use crate::detect::{clocks, kernel_order, observe};
use crate::os::descriptors::{ready, status};
use crate::os::endpoints::{self, Endpoint};
use crate::os::inside::{self, Reach};
use crate::os::signals::watched;
use crate::os::usage::is_readable;
use crate::sched::state::scheduler;
use crate::thread::Thread;
use alloc::collections::BTreeSet;
use core::cell::Cell;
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

/// Key of the edges through whatever has no key of its own; its bit is set in all keys.
pub const OTHERS: u64 = 1 << 62;

/// The key that a sender releases if its receiver is not known for certain, and that every receiver acquires in a proof.
const UNMATCHED: u64 = OTHERS | 1 << 55;
/// The bit by which the key of a descriptor's state differs from that of the data which it receives.
const STATE: u64 = 1 << 54;

/// The keys of the pipes and sockets that have been full. Only those can tell a writer that somebody has read.
static FULL: Held<BTreeSet<u64>> = Held::new(BTreeSet::new());
/// A timer may send a signal, and no edge leads from the thread that has set it.
static HAS_TIMERS: Shared<Cell<bool>> = Shared::cell(false);

/// Key of the edges through all message queues of POSIX.
pub const QUEUES: u64 = OTHERS | 1 << 60;

/// Key of the edges from those who give `epoll_ctl` this data to those who get it back in an event.
pub fn epoll_data(data: u64) -> u64 {
    OTHERS | 1 << 57 | data & ((1 << 57) - 1)
}

/// `t` is about to do something with this descriptor that others may learn of: it writes, closes, connects.
pub fn tells(t: &Thread, fd: i32) {
    scheduler().told.set(true);
    if let Some(keys) = keys(fd) {
        tells_by(t, keys.outgoing);
        if clocks::looks_for_unordered() && !keys.is_matched {
            tells_by(t, UNMATCHED);
        }
    }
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
    match kernel_order::is_followed() {
        true => kernel_order::learn(t, Some([key])),
        false => observe::told(t.id, ObjectKind::Descriptor, Some(key)),
    }
}

/// The keys of a descriptor, if a proof can rely on them.
fn followed(fd: i32) -> Option<Keys> {
    kernel_order::is_followed()
        .then(|| keys(fd))?
        .filter(|keys| keys.is_matched)
}

/// `t` learned something by this descriptor: data, the end of data, a connection, that it is ready.
pub fn told(t: &Thread, fd: i32) {
    if clocks::looks_for_unordered() {
        let keys = followed(fd).filter(|keys| {
            !FULL.borrow().contains(&keys.outgoing) || keys.incoming == keys.outgoing && !is_for_writing(fd)
        });
        return kernel_order::learn(t, keys.map(|keys| [keys.incoming, UNMATCHED]));
    }
    let keys = keys(fd);
    observe::told(t.id, ObjectKind::Descriptor, keys.map(|keys| keys.incoming));
    if keys.is_some_and(|keys| keys.takes_signals) {
        told_by(t, OTHERS);
    }
}

fn is_for_writing(fd: i32) -> bool {
    // SAFETY: the call only reads flags.
    unsafe { crate::base::sys::sys!(libc::SYS_fcntl, fd, libc::F_GETFL) as i32 & libc::O_ACCMODE != libc::O_RDONLY }
}

/// Whether this is a device such as `/dev/null`, through which no thread can tell another anything.
fn is_memory_device(fd: i32) -> bool {
    let is_one = |stat: libc::stat| stat.st_mode & libc::S_IFMT == libc::S_IFCHR && libc::major(stat.st_rdev) == 1;
    clocks::looks_for_unordered() && is_one(status(fd))
}

/// `t` has tried to receive from this descriptor, with this result of the system call.
pub fn received(t: &Thread, fd: i32, result: isize) {
    if is_memory_device(fd) {
        return;
    }
    told(t, fd);
    match result {
        _ if !clocks::looks_for_unordered() => {}
        1.. => _ = keys(fd).inspect(|keys| tells_by(t, keys.incoming ^ STATE)),
        // Another reader may have taken the data.
        _ if result == -(libc::EAGAIN as isize) => {
            kernel_order::learn(t, followed(fd).map(|keys| [keys.incoming ^ STATE]))
        }
        // A descriptor can be closed in many ways.
        _ => observe::told(t.id, ObjectKind::Descriptor, None),
    }
}

/// `t` has tried to send to this descriptor, with this result of the system call.
pub fn sent(t: &Thread, fd: i32, result: isize) {
    if is_memory_device(fd) {
        return;
    }
    let keys = followed(fd).filter(|_| result >= 0);
    let was_full = keys.is_none_or(|keys| FULL.borrow().contains(&keys.outgoing));
    kernel_order::learn(t, (!was_full).then_some([]));
    if let Some(keys) = keys.filter(|_| !ready(fd, libc::POLLOUT)) {
        FULL.borrow_mut().insert(keys.outgoing);
    }
}

/// `t` has asked for the state of a descriptor, or has changed it.
pub fn used(t: &Thread, fd: i32) {
    let stat = kernel_order::is_followed().then(|| status(fd));
    let (learnt, changed) = match stat.map(|stat| (stat.st_mode & libc::S_IFMT, stat)) {
        Some((libc::S_IFREG, stat)) => {
            let is_seen = kernel_order::sees_writes(&stat) && kernel_order::sees_attributes();
            let key = inode(&stat);
            (
                is_seen.then_some([key, key, key ^ STATE, key ^ STATE, key]),
                Some(key ^ STATE),
            )
        }
        Some((libc::S_IFCHR, stat)) => (Some([inode(&stat) ^ STATE; 5]), Some(inode(&stat) ^ STATE)),
        Some(_) => {
            let all =
                |Keys { incoming, outgoing, .. }| [incoming, outgoing, incoming ^ STATE, outgoing ^ STATE, UNMATCHED];
            (followed(fd).map(all), keys(fd).map(|keys| keys.incoming ^ STATE))
        }
        None => (None, None),
    };
    kernel_order::learn(t, learnt);
    changed.inspect(|key| observe::release_edge(t.id, ObjectKind::Descriptor, *key));
}

/// Key of the edges through a file: its locks and what is in it.
pub fn file(fd: i32) -> u64 {
    inode(&status(fd))
}

/// The same for a file with this status.
pub fn inode(stat: &libc::stat) -> u64 {
    OTHERS | 1 << 59 | stat.st_ino & (STATE - 1)
}

/// `t` reads or writes what is in a file by `call`. Where pairs are looked for that nothing orders it comes after all
/// that was written there before.
pub fn contents(t: &Thread, fd: i32, writes: bool, call: impl FnOnce() -> isize) -> isize {
    let Some(stat) = clocks::looks_for_unordered().then(|| status(fd)) else {
        if !writes {
            observe::may_lack_kernel_order();
        }
        return call();
    };
    if writes {
        observe::release_edge(t.id, ObjectKind::Descriptor, inode(&stat));
    } else if kernel_order::sees_writes(&stat) {
        observe::acquire_edge(t.id, ObjectKind::Descriptor, inode(&stat));
        observe::release_edge(t.id, ObjectKind::Descriptor, inode(&stat) ^ STATE);
    } else {
        observe::acquire_all(t.id);
    }
    call()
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
    /// Whether all who send to it and receive from it are sure to have these keys too.
    is_matched: bool,
}

/// Sending orders only what receives at the other end. Any further order would hide races.
fn keys(fd: i32) -> Option<Keys> {
    let stat = observe::follows_edges().then(|| status(fd))?;
    let kind = stat.st_mode & libc::S_IFMT;
    let mut is_connection = false;
    let (incoming, outgoing) = match kind {
        libc::S_IFIFO => (OTHERS | stat.st_ino, OTHERS | stat.st_ino),
        libc::S_IFREG | libc::S_IFDIR | libc::S_IFBLK | libc::S_IFCHR => return None,
        libc::S_IFSOCK => {
            let (own, peer) = endpoints::of_socket(fd);
            is_connection = matches!(own, Endpoint::Connected { .. });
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
        is_matched: clocks::looks_for_unordered() && is_matched(fd, is_connection),
    })
}

fn is_matched(fd: i32, is_connection: bool) -> bool {
    let polled = [libc::pollfd {
        fd,
        events: 0,
        revents: 0,
    }];
    inside::is_channel(fd) || is_connection && inside::reach(&polled) == Reach::Network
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

/// A timer may send a signal from now on.
pub fn sets_timer() {
    HAS_TIMERS.set(true);
}

/// `t` handles a signal, or has waited for it.
pub fn takes_signal(t: &Thread, signal: i32) {
    match HAS_TIMERS.get() || signal == libc::SIGPIPE {
        true => observe::told(t.id, ObjectKind::Descriptor, Some(signal_edge(signal))),
        false => told_by(t, signal_edge(signal)),
    }
}
