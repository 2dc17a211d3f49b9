//! Happens-before edges through the kernel: descriptors, files and signals.

use crate::base::held::{Held, Shared};
use crate::detect::{clocks, kernel_order, observe};
use crate::os::descriptors::{ready, status};
use crate::os::endpoints::{self, SocketOrEventFdEndpoint};
use crate::os::inside::{self, Reach};
use crate::os::signals::watched;
use crate::os::usage::is_memory_readable;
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

/// The happens-before edge key that a sender releases if its receiver is uncertain. Every receiver acquires it in a run that proves a race
/// by the lack of a happens-before order.
const UNKNOWN_RECEIVER_EDGE_KEY: u64 = OTHERS | 1 << 55;
/// The bit that distinguishes the edge key of a descriptor's state from the key of the data that it receives.
const DESCRIPTOR_STATE_KEY_BIT: u64 = 1 << 54;

/// The edge keys of the pipes and sockets that have been full. Only through those can a writer learn that somebody has read.
static EDGE_KEYS_OF_PIPES_EVER_FULL: Held<BTreeSet<u64>> = Held::new(BTreeSet::new());
/// Whether a timer may send a signal. No happens-before edge leads from the thread that set the timer to the handler.
static HAS_SIGNAL_TIMERS: Shared<Cell<bool>> = Shared::cell(false);

/// The key of the happens-before edges through all POSIX message queues.
pub const QUEUES: u64 = OTHERS | 1 << 60;

/// The key of the happens-before edges from threads that pass this data to `epoll_ctl` to those that get it back in an event.
pub fn epoll_data(data: u64) -> u64 {
    OTHERS | 1 << 57 | data & ((1 << 57) - 1)
}

/// Adds a release before `t` does something with this descriptor that other threads can observe, such as a write, close or connect.
pub fn tells(t: &Thread, fd: i32) {
    scheduler().told.set(true);
    if let Some(keys) = descriptor_edge_keys(fd) {
        tells_by(t, keys.outgoing);
        if clocks::looks_for_unordered() && !keys.is_shared_by_all_peers {
            tells_by(t, UNKNOWN_RECEIVER_EDGE_KEY);
        }
    }
}

/// `t` is about to shut a socket down, which also wakes the threads that wait on this end.
pub fn shuts_down(t: &Thread, fd: i32) {
    tells(t, fd);
    descriptor_edge_keys(fd).inspect(|keys| tells_by(t, keys.incoming));
}

/// `t` is about to connect or send to the socket address that the program gives, which may be null or invalid.
pub fn sends_to(t: &Thread, address: *const core::ffi::c_void, len: u32) {
    let len = size_of::<libc::sockaddr_un>().min(len as usize);
    if observe::follows_edges()
        && is_memory_readable(address as usize, len)
        // SAFETY: the bytes are readable.
        && let Some(endpoint) = endpoints::endpoint_of_sockaddr(unsafe { core::slice::from_raw_parts(address.cast(), len) })
    {
        observe::release_edge(t.id, ObjectKind::Descriptor, endpoint_edge_key(endpoint));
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

/// The happens-before edge keys of a descriptor, if the runtime sees all its uses, so that the keys suffice to prove two accesses
/// unordered.
fn fully_tracked_edge_keys(fd: i32) -> Option<DescriptorEdgeKeys> {
    kernel_order::is_followed()
        .then(|| descriptor_edge_keys(fd))?
        .filter(|keys| keys.is_shared_by_all_peers)
}

/// Adds an acquire after `t` has learned something through this descriptor: data, the end of data, a connection, or readiness.
pub fn told(t: &Thread, fd: i32) {
    if clocks::looks_for_unordered() {
        let keys = fully_tracked_edge_keys(fd).filter(|keys| {
            !EDGE_KEYS_OF_PIPES_EVER_FULL.borrow().contains(&keys.outgoing)
                || keys.incoming == keys.outgoing && !is_open_for_writing(fd)
        });
        return kernel_order::learn(t, keys.map(|keys| [keys.incoming, UNKNOWN_RECEIVER_EDGE_KEY]));
    }
    let keys = descriptor_edge_keys(fd);
    observe::told(t.id, ObjectKind::Descriptor, keys.map(|keys| keys.incoming));
    if keys.is_some_and(|keys| keys.takes_signals) {
        told_by(t, OTHERS);
    }
}

fn is_open_for_writing(fd: i32) -> bool {
    // SAFETY: the call only reads flags.
    unsafe { crate::base::sys::sys!(libc::SYS_fcntl, fd, libc::F_GETFL) as i32 & libc::O_ACCMODE != libc::O_RDONLY }
}

/// Whether a descriptor is a device such as `/dev/null`, which cannot carry information between threads. Always false except in runs that
/// prove a race by the lack of a happens-before order.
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
        1.. => _ = descriptor_edge_keys(fd).inspect(|keys| tells_by(t, keys.incoming ^ DESCRIPTOR_STATE_KEY_BIT)),
        // Another reader may have taken the data.
        _ if result == -(libc::EAGAIN as isize) => kernel_order::learn(
            t,
            fully_tracked_edge_keys(fd).map(|keys| [keys.incoming ^ DESCRIPTOR_STATE_KEY_BIT]),
        ),
        // A descriptor can be closed in many ways.
        _ => observe::told(t.id, ObjectKind::Descriptor, None),
    }
}

/// Adds the happens-before edges for `t`'s attempt to send to this descriptor. `result` is that of the system call.
pub fn sent(t: &Thread, fd: i32, result: isize) {
    if is_memory_device(fd) {
        return;
    }
    let keys = fully_tracked_edge_keys(fd).filter(|_| result >= 0);
    let was_full = keys.is_none_or(|keys| EDGE_KEYS_OF_PIPES_EVER_FULL.borrow().contains(&keys.outgoing));
    kernel_order::learn(t, (!was_full).then_some([]));
    if let Some(keys) = keys.filter(|_| !ready(fd, libc::POLLOUT)) {
        EDGE_KEYS_OF_PIPES_EVER_FULL.borrow_mut().insert(keys.outgoing);
    }
}

/// Adds the happens-before edges after `t` has queried or changed the state of a descriptor.
pub fn used(t: &Thread, fd: i32) {
    let stat = kernel_order::is_followed().then(|| status(fd));
    let (learnt, changed) = match stat.map(|stat| (stat.st_mode & libc::S_IFMT, stat)) {
        Some((libc::S_IFREG, stat)) => {
            let is_seen = kernel_order::sees_all_writes_to_file(&stat) && kernel_order::sees_all_attribute_changes();
            let key = inode_edge_key(&stat);
            (
                is_seen.then_some([
                    key,
                    key,
                    key ^ DESCRIPTOR_STATE_KEY_BIT,
                    key ^ DESCRIPTOR_STATE_KEY_BIT,
                    key,
                ]),
                Some(key ^ DESCRIPTOR_STATE_KEY_BIT),
            )
        }
        Some((libc::S_IFCHR, stat)) => (
            Some([inode_edge_key(&stat) ^ DESCRIPTOR_STATE_KEY_BIT; 5]),
            Some(inode_edge_key(&stat) ^ DESCRIPTOR_STATE_KEY_BIT),
        ),
        Some(_) => {
            let all = |DescriptorEdgeKeys { incoming, outgoing, .. }| {
                [
                    incoming,
                    outgoing,
                    incoming ^ DESCRIPTOR_STATE_KEY_BIT,
                    outgoing ^ DESCRIPTOR_STATE_KEY_BIT,
                    UNKNOWN_RECEIVER_EDGE_KEY,
                ]
            };
            (
                fully_tracked_edge_keys(fd).map(all),
                descriptor_edge_keys(fd).map(|keys| keys.incoming ^ DESCRIPTOR_STATE_KEY_BIT),
            )
        }
        None => (None, None),
    };
    kernel_order::learn(t, learnt);
    changed.inspect(|key| observe::release_edge(t.id, ObjectKind::Descriptor, *key));
}

/// The key of the happens-before edges through an open file's locks and contents.
pub fn file(fd: i32) -> u64 {
    inode_edge_key(&status(fd))
}

/// The key of the happens-before edges through the locks and contents of the file with this status.
pub fn inode_edge_key(stat: &libc::stat) -> u64 {
    OTHERS | 1 << 59 | stat.st_ino & (DESCRIPTOR_STATE_KEY_BIT - 1)
}

/// Runs `call`, by which `t` reads or writes a file's contents. In a run that proves a race by the lack of a happens-before order, a read
/// is ordered after all earlier writes to the file.
pub fn contents(t: &Thread, fd: i32, writes: bool, call: impl FnOnce() -> isize) -> isize {
    let Some(stat) = clocks::looks_for_unordered().then(|| status(fd)) else {
        if !writes {
            observe::may_lack_kernel_order();
        }
        return call();
    };
    if writes {
        observe::release_edge(t.id, ObjectKind::Descriptor, inode_edge_key(&stat));
    } else if kernel_order::sees_all_writes_to_file(&stat) {
        observe::acquire_edge(t.id, ObjectKind::Descriptor, inode_edge_key(&stat));
        observe::release_edge(
            t.id,
            ObjectKind::Descriptor,
            inode_edge_key(&stat) ^ DESCRIPTOR_STATE_KEY_BIT,
        );
    } else {
        observe::acquire_all(t.id);
    }
    call()
}

/// The keys of the happens-before edges through a descriptor.
#[derive(Clone, Copy)]
struct DescriptorEdgeKeys {
    /// The key that receiving from the descriptor acquires.
    incoming: u64,
    /// The key that sending to the descriptor, or closing it, releases.
    outgoing: u64,
    /// Whether the descriptor may be a signalfd.
    takes_signals: bool,
    /// Whether everyone who communicates through the descriptor is certain to use these keys too.
    is_shared_by_all_peers: bool,
}

/// The edge keys of a descriptor. A send is ordered only before receives at the other end, since any further order would hide races.
fn descriptor_edge_keys(fd: i32) -> Option<DescriptorEdgeKeys> {
    let stat = observe::follows_edges().then(|| status(fd))?;
    let kind = stat.st_mode & libc::S_IFMT;
    let mut is_connection = false;
    let (incoming, outgoing) = match kind {
        libc::S_IFIFO => (OTHERS | stat.st_ino, OTHERS | stat.st_ino),
        libc::S_IFREG | libc::S_IFDIR | libc::S_IFBLK | libc::S_IFCHR => return None,
        libc::S_IFSOCK => {
            let (own, peer) = endpoints::receive_and_send_endpoints(fd);
            is_connection = matches!(own, SocketOrEventFdEndpoint::Connected { .. });
            (endpoint_edge_key(own), endpoint_edge_key(peer))
        }
        _ => {
            let own = endpoint_edge_key(endpoints::event_fd_endpoint(fd));
            (own, own)
        }
    };
    Some(DescriptorEdgeKeys {
        incoming,
        outgoing,
        takes_signals: kind == 0,
        is_shared_by_all_peers: clocks::looks_for_unordered() && do_all_peers_share_edge_keys(fd, is_connection),
    })
}

fn do_all_peers_share_edge_keys(fd: i32, is_connection: bool) -> bool {
    let polled = [libc::pollfd {
        fd,
        events: 0,
        revents: 0,
    }];
    inside::is_channel(fd) || is_connection && inside::reach(&polled) == Reach::Network
}

fn endpoint_edge_key(endpoint: SocketOrEventFdEndpoint) -> u64 {
    let (kind, value): (u64, u32) = match endpoint {
        SocketOrEventFdEndpoint::Numbered(number) => (0, number),
        SocketOrEventFdEndpoint::Connected { own_port, peer_port } => {
            (1, u32::from(own_port) << 16 | u32::from(peer_port))
        }
        SocketOrEventFdEndpoint::Port(port) => (2, port.into()),
        SocketOrEventFdEndpoint::Named(hash) => (3, hash),
    };
    OTHERS | 1 << 61 | kind << 32 | u64::from(value)
}

/// The key of the happens-before edges from the senders of a signal to the threads that handle it or wait for it.
pub fn signal_edge_key(signal: i32) -> u64 {
    OTHERS | 1 << 58 | signal as u64
}

/// `t` is about to send a signal to this process.
pub fn sends_signal(t: &Thread, signal: i32) {
    tells_by(t, signal_edge_key(signal));
    if watched(signal) {
        tells_by(t, OTHERS);
    }
}

/// Notes that a timer may send a signal from now on.
pub fn sets_timer() {
    HAS_SIGNAL_TIMERS.set(true);
}

/// Adds an acquire when `t` handles a signal or has waited for it.
pub fn on_signal_received(t: &Thread, signal: i32) {
    match HAS_SIGNAL_TIMERS.get() || signal == libc::SIGPIPE {
        true => observe::told(t.id, ObjectKind::Descriptor, Some(signal_edge_key(signal))),
        false => told_by(t, signal_edge_key(signal)),
    }
}
