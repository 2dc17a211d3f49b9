//! Where the data of a socket or an event descriptor comes from, and where it goes.
//!
//! The kernel does not say which Unix sockets are connected, and all event descriptors share one inode. So each such descriptor
//! gets a number here. Its copies share the number, and the two ends of a connection differ in its lowest bit.

use crate::base::held::Held;
use crate::base::sys::{getpid, sys};
use crate::os::descriptors::socket_option;
use alloc::collections::{BTreeMap, BTreeSet};
use core::sync::atomic::{AtomicU32, Ordering::Relaxed};
use deadheat_wire::object::DESCRIPTORS;
use libc::c_int;

/// A destination of data: a socket or an event descriptor. Sending to an endpoint happens before every later receive from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SocketOrEventFdEndpoint {
    /// An event descriptor, or one end of a connection between Unix sockets.
    Numbered(u32),
    /// One end of a connection over IP. Only ports count, because the two ends may spell an address differently.
    Connected { own_port: u16, peer_port: u16 },
    /// A listening or datagram socket over IP.
    Port(u16),
    /// A listening or datagram socket with a name, by a hash of that name.
    Named(u32),
}

/// The endpoint number of each file descriptor, or 0 if none is assigned yet.
static ENDPOINT_NUMBER_BY_FD: [AtomicU32; DESCRIPTORS as usize] = [const { AtomicU32::new(0) }; DESCRIPTORS as usize];
static NEXT_ENDPOINT_NUMBER: AtomicU32 = AtomicU32::new(2);
/// The Unix socket connections that this process has made and not yet accepted, as (listener, endpoint number). Numbers increase, so the
/// set has the order of the kernel's accept queue.
static UNACCEPTED_CONNECTIONS: Held<BTreeSet<(SocketOrEventFdEndpoint, u32)>> = Held::new(BTreeSet::new());
/// The descriptors registered with epoll, keyed by the epoll instance's endpoint number and the user data of their events.
static EPOLL_REGISTRATIONS: Held<BTreeMap<(u32, u64), Option<c_int>>> = Held::new(BTreeMap::new());

fn set_endpoint_number(fd: c_int, number: u32) -> u32 {
    ENDPOINT_NUMBER_BY_FD
        .get(fd as usize)
        .inspect(|entry| entry.store(number, Relaxed));
    number
}

fn assign_new_endpoint_number(fd: c_int) -> u32 {
    set_endpoint_number(fd, NEXT_ENDPOINT_NUMBER.fetch_add(2, Relaxed))
}

fn endpoint_number_of_fd(fd: c_int) -> u32 {
    match ENDPOINT_NUMBER_BY_FD.get(fd as usize).map(|entry| entry.load(Relaxed)) {
        Some(0) => assign_new_endpoint_number(fd),
        Some(number) => number,
        // A descriptor beyond the table is not matched with its copies or its peer.
        None => !((fd as u32) << 1),
    }
}

/// Notes that two sockets were created as a pair.
pub fn paired(first: c_int, second: c_int) {
    set_endpoint_number(second, assign_new_endpoint_number(first) ^ 1);
}

/// Notes that a descriptor is a copy of another.
pub fn copied(from: c_int, to: c_int) {
    set_endpoint_number(to, endpoint_number_of_fd(from));
}

/// Notes that a descriptor was closed.
pub fn closed(fd: c_int) {
    set_endpoint_number(fd, 0);
}

/// Notes that an epoll instance reports `fd` with this user data. With `must_be_sure`, data that several descriptors have had becomes
/// ambiguous, and [`watched`] returns none of them.
pub fn watches(epoll: c_int, data: u64, fd: c_int, must_be_sure: bool) {
    let watched = &mut *EPOLL_REGISTRATIONS.borrow_mut();
    let known = watched.entry((endpoint_number_of_fd(epoll), data)).or_insert(Some(fd));
    *known = (!must_be_sure || *known == Some(fd)).then_some(fd);
}

/// The descriptor that an epoll instance was last asked to report with this data.
pub fn watched(epoll: c_int, data: u64) -> Option<c_int> {
    EPOLL_REGISTRATIONS
        .borrow()
        .get(&(endpoint_number_of_fd(epoll), data))
        .copied()?
}

/// Notes that a socket was connected. A connection to a named Unix listener is remembered, to be matched with its `accept`.
pub fn connected(fd: c_int) {
    if let Some(listener @ SocketOrEventFdEndpoint::Named(_)) = query_socket_endpoint(libc::SYS_getpeername, fd)
        && !is_datagram(fd)
    {
        UNACCEPTED_CONNECTIONS
            .borrow_mut()
            .insert((listener, assign_new_endpoint_number(fd)));
    }
}

/// Notes that a connection was accepted. If this process made it, its two ends are matched.
pub fn accepted(fd: c_int) {
    let mut unaccepted = UNACCEPTED_CONNECTIONS.borrow_mut();
    if !unaccepted.is_empty()
        && let Some(listener) = query_socket_endpoint(libc::SYS_getsockname, fd)
        && socket_option(fd, libc::SO_PEERCRED) == getpid()
        && let Some(&oldest) = unaccepted.range((listener, 0)..=(listener, u32::MAX)).next()
    {
        unaccepted.remove(&oldest);
        set_endpoint_number(fd, oldest.1 ^ 1);
    }
}

/// The endpoint of an event descriptor such as an eventfd: any descriptor that is neither a file, a pipe nor a socket.
pub fn event_fd_endpoint(fd: c_int) -> SocketOrEventFdEndpoint {
    SocketOrEventFdEndpoint::Numbered(endpoint_number_of_fd(fd))
}

/// The endpoint from which a socket receives, and the one to which it sends unless a call names another.
pub fn receive_and_send_endpoints(fd: c_int) -> (SocketOrEventFdEndpoint, SocketOrEventFdEndpoint) {
    let (own, peer) = (
        query_socket_endpoint(libc::SYS_getsockname, fd),
        query_socket_endpoint(libc::SYS_getpeername, fd),
    );
    let numbered = |end: u32| SocketOrEventFdEndpoint::Numbered(endpoint_number_of_fd(fd) ^ end);
    let connected = |own_port, peer_port| SocketOrEventFdEndpoint::Connected { own_port, peer_port };
    let has_address = is_datagram(fd) || socket_option(fd, libc::SO_ACCEPTCONN) != 0;
    match (own, peer) {
        _ if has_address => (own.unwrap_or(numbered(0)), peer.unwrap_or(numbered(1))),
        (Some(SocketOrEventFdEndpoint::Port(own)), Some(SocketOrEventFdEndpoint::Port(peer))) => {
            (connected(own, peer), connected(peer, own))
        }
        _ => (numbered(0), numbered(1)),
    }
}

/// The endpoint that a socket address names.
pub fn endpoint_of_sockaddr(address: &[u8]) -> Option<SocketOrEventFdEndpoint> {
    let (family, rest) = address.split_first_chunk()?;
    match c_int::from(u16::from_ne_bytes(*family)) {
        libc::AF_INET | libc::AF_INET6 => Some(SocketOrEventFdEndpoint::Port(u16::from_be_bytes(*rest.first_chunk()?))),
        libc::AF_UNIX => {
            // A path ends at a zero byte. An abstract name begins with one.
            let is_abstract = *rest.first()? == 0;
            let name = rest.iter().take_while(|byte| is_abstract || **byte != 0);
            let mix = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
            Some(SocketOrEventFdEndpoint::Named(name.fold(0x811c_9dc5, mix)))
        }
        _ => None,
    }
}

/// The endpoint named by a socket's own or peer address. `call` is the system call number of `getsockname` or `getpeername`.
fn query_socket_endpoint(call: i64, fd: c_int) -> Option<SocketOrEventFdEndpoint> {
    let mut address = [0u8; size_of::<libc::sockaddr_storage>()];
    let mut len = address.len() as u32;
    // SAFETY: the kernel fills at most `len` bytes of the buffer.
    let status = unsafe { sys!(call, fd, address.as_mut_ptr(), &raw mut len) };
    address
        .get(..len as usize)
        .filter(|_| status == 0)
        .and_then(endpoint_of_sockaddr)
}

fn is_datagram(fd: c_int) -> bool {
    socket_option(fd, libc::SO_TYPE) == libc::SOCK_DGRAM
}
