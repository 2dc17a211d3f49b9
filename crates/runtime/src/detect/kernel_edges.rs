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

/// A word that represents each file descriptor in race checks; only its address is used. See `deadheat_wire::object::DESCRIPTORS_NAME`.
#[unsafe(no_mangle)]
static dh_descriptors: [AtomicU64; DESCRIPTORS as usize] = [const { AtomicU64::new(0) }; DESCRIPTORS as usize];

/// Forgets the state of a closed descriptor, since its number may be reused for another.
pub fn closed(fd: i32) {
    crate::os::inside::closed(fd);
    if let Some(word) = dh_descriptors.get(fd as usize) {
        observe::forget(word.as_ptr() as u64, DESCRIPTOR_SIZE);
    }
}

/// Stops reporting races on descriptors once a thread has its own descriptor table, since a number then no longer names one object.
pub fn unshared() {
    crate::detect::annotations::benign(dh_descriptors.as_ptr() as u64, DESCRIPTORS * DESCRIPTOR_SIZE);
}

/// The key of the happens-before edges through kernel objects that have no key of their own. Its bit is set in all such keys.
pub const OTHERS: u64 = 1 << 62;

/// The edge key that a sender releases if its receiver is uncertain. Every receiver acquires it in a run that proves unordered races.
const UNMATCHED: u64 = OTHERS | 1 << 55;
/// The bit that distinguishes the edge key of a descriptor's state from the key of the data that it receives.
const STATE: u64 = 1 << 54;

/// The edge keys of the pipes and sockets that have been full. Only through those can a writer learn that somebody has read.
static FULL: Held<BTreeSet<u64>> = Held::new(BTreeSet::new());
/// Whether a timer may send a signal. No happens-before edge leads from the thread that set the timer to the handler.
static HAS_TIMERS: Shared<Cell<bool>> = Shared::cell(false);

/// The key of the happens-before edges through all POSIX message queues.
pub const QUEUES: u64 = OTHERS | 1 << 60;

/// The key of the happens-before edges from threads that pass this data to `epoll_ctl` to those that get it back in an event.
pub fn epoll_data(data: u64) -> u64 {
    OTHERS | 1 << 57 | data & ((1 << 57) - 1)
}

/// Adds a release before `t` does something with this descriptor that other threads can observe, such as a write, close or connect.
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

/// Adds a release on `key` before `t` does something that other threads can observe through the kernel. [`tells`] does so for a descriptor.
pub fn tells_by(t: &Thread, key: u64) {
    scheduler().told.set(true);
    if observe::follows_edges() {
        observe::release_edge(t.id, ObjectKind::Descriptor, key);
    }
}

/// Adds an acquire on `key` after `t` has learned something through the kernel. It is the counterpart of [`tells_by`].
pub fn told_by(t: &Thread, key: u64) {
    match kernel_order::is_followed() {
        true => kernel_order::learn(t, Some([key])),
        false => observe::told(t.id, ObjectKind::Descriptor, Some(key)),
    }
}

/// The edge keys of a descriptor, if they are complete enough for a proof that two accesses are unordered.
fn followed(fd: i32) -> Option<Keys> {
    kernel_order::is_followed()
        .then(|| keys(fd))?
        .filter(|keys| keys.is_matched)
}

/// Adds an acquire after `t` has learned something through this descriptor: data, the end of data, a connection, or readiness.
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

/// Whether a descriptor is a device such as `/dev/null`, which cannot carry information between threads. Only checked in proving runs.
fn is_memory_device(fd: i32) -> bool {
    let is_one = |stat: libc::stat| stat.st_mode & libc::S_IFMT == libc::S_IFCHR && libc::major(stat.st_rdev) == 1;
    clocks::looks_for_unordered() && is_one(status(fd))
}

/// Adds the happens-before edges for `t`'s attempt to receive from this descriptor. `result` is that of the system call.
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

/// Adds the happens-before edges for `t`'s attempt to send to this descriptor. `result` is that of the system call.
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

/// Adds the happens-before edges after `t` has queried or changed the state of a descriptor.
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

/// The key of the happens-before edges through an open file's locks and contents.
pub fn file(fd: i32) -> u64 {
    inode(&status(fd))
}

/// The key of the happens-before edges through the locks and contents of the file with this status.
pub fn inode(stat: &libc::stat) -> u64 {
    OTHERS | 1 << 59 | stat.st_ino & (STATE - 1)
}

/// Runs `call`, by which `t` reads or writes a file's contents. In a run that proves unordered races, a read is ordered after all earlier
/// writes to the file.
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
    /// The key that receiving from the descriptor acquires.
    incoming: u64,
    /// The key that sending to the descriptor, or closing it, releases.
    outgoing: u64,
    /// Whether the descriptor may be a signalfd.
    takes_signals: bool,
    /// Whether everyone who communicates through the descriptor is certain to use these keys too.
    is_matched: bool,
}

/// The edge keys of a descriptor. A send is ordered only before receives at the other end, since any further order would hide races.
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

/// The key of the happens-before edges from the senders of a signal to the threads that handle it or wait for it.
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

/// Notes that a timer may send a signal from now on.
pub fn sets_timer() {
    HAS_TIMERS.set(true);
}

/// Adds an acquire when `t` handles a signal or has waited for it.
pub fn takes_signal(t: &Thread, signal: i32) {
    match HAS_TIMERS.get() || signal == libc::SIGPIPE {
        true => observe::told(t.id, ObjectKind::Descriptor, Some(signal_edge(signal))),
        false => told_by(t, signal_edge(signal)),
    }
}
