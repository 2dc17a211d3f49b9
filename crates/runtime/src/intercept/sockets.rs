//! Sockets: receive, send, accept and connect wait in the model.

use super::interpose;
use super::read_write::{before_transfer, reads, stream, writes};
use crate::base::sys::{c_result, fail, sys};
use crate::direct::step_details::interrupted;
use crate::concolic::connections::{self, accepted, received, received_at};
use crate::detect::kernel_edges::{self, sends_to, shuts_down, tells, told};
use crate::os::descriptors::nonblocking;
use crate::os::{endpoints, inside};
use crate::sched::readiness::{Gate, until_ready};
use crate::sched::token::{point, wait};
use crate::thread::wait::Wait;
use crate::thread::{NEVER, Thread};
use core::ffi::c_void;
use deadheat_model::Operation;
use libc::c_int;

/// Calls that never block go straight to the kernel.
fn receive(t: &Thread, fd: c_int, flags: c_int, call: impl FnOnce() -> isize) -> isize {
    connections::used(fd, flags);
    if flags & libc::MSG_DONTWAIT != 0 {
        before_transfer(fd);
        crate::os::descriptors::settle();
        crate::os::peer::stirred();
        let result = call();
        kernel_edges::received(t, fd, result);
        return c_result(result);
    }
    reads(t, fd, call)
}

/// Receives until the buffer is full, as `MSG_WAITALL` asks.
unsafe fn receive_all(t: &Thread, fd: c_int, buffer: *mut c_void, len: usize, flags: c_int) -> isize {
    connections::used(fd, flags);
    let mut done = 0;
    while done < len {
        // SAFETY: the rest of the caller's buffer.
        let part = unsafe { buffer.byte_add(done) };
        // SAFETY: as above.
        let got = reads(t, fd, || unsafe {
            sys!(
                libc::SYS_recvfrom,
                fd,
                part,
                len - done,
                flags & !libc::MSG_WAITALL,
                0usize,
                0usize
            )
        });
        if got <= 0 {
            return if done > 0 { done as isize } else { got };
        }
        done += got as usize;
    }
    done as isize
}

unsafe fn send_to(
    t: &Thread,
    fd: c_int,
    data: *const c_void,
    len: usize,
    flags: c_int,
    to: *const c_void,
    to_len: u32,
) -> isize {
    connections::used(fd, flags);
    count_connection(fd, to);
    let call = |at: usize, n: usize| {
        sends_to(t, to, to_len);
        // SAFETY: the caller's data, from an offset within it.
        unsafe { sys!(libc::SYS_sendto, fd, data.byte_add(at), n, flags, to, to_len) }
    };
    if flags & libc::MSG_DONTWAIT != 0 {
        before_transfer(fd);
        tells(t, fd);
        crate::os::peer::stirred();
        let result = call(0, len);
        kernel_edges::sent(t, fd, result);
        return c_result(result);
    }
    writes(t, fd, len, len > 4096 && stream(fd), call)
}

fn count_connection(fd: c_int, address: *const c_void) {
    if !address.is_null() && crate::os::inside::is_internet(fd) {
        crate::base::work::count_rare(|rare| &mut rare.connections);
    }
}

/// Connects without blocking, then waits for the answer.
unsafe fn connect_to(t: &Thread, fd: c_int, address: *const c_void, len: u32) -> c_int {
    connections::connects();
    count_connection(fd, address);
    before_transfer(fd);
    tells(t, fd);
    sends_to(t, address, len);
    // SAFETY: the caller's address; flags are put back.
    unsafe {
        if nonblocking(fd) {
            return c_result(sys!(libc::SYS_connect, fd, address, len)) as c_int;
        }
        let flags = sys!(libc::SYS_fcntl, fd, libc::F_GETFL);
        sys!(libc::SYS_fcntl, fd, libc::F_SETFL, flags | libc::O_NONBLOCK as isize);
        let mut result = sys!(libc::SYS_connect, fd, address, len);
        // A full queue of a local socket: try again now and then.
        while result == -(libc::EAGAIN as isize) {
            wait(t, Wait::Retry, Operation::External, NEVER);
            result = sys!(libc::SYS_connect, fd, address, len);
        }
        sys!(libc::SYS_fcntl, fd, libc::F_SETFL, flags);
        if result != -(libc::EINPROGRESS as isize) {
            told(t, fd);
            return c_result(result) as c_int;
        }
        if until_ready(t, fd, libc::POLLOUT) != Gate::Open {
            return fail(interrupted());
        }
        let (mut error, mut size): (c_int, u32) = (0, 4);
        sys!(
            libc::SYS_getsockopt,
            fd,
            libc::SOL_SOCKET,
            libc::SO_ERROR,
            &raw mut error,
            &raw mut size
        );
        told(t, fd);
        if error == 0 { 0 } else { fail(error) }
    }
}

/// Notes the result of `accept`, and returns it.
fn connection(listener: c_int, result: isize) -> c_int {
    if result >= 0 {
        crate::os::invocation::note_accepted(listener);
        endpoints::accepted(result as c_int);
    }
    accepted(result as c_int)
}

interpose! {
    fn recv(t; fd: c_int, buffer: *mut c_void, len: usize, flags: c_int) -> isize {
        if flags & libc::MSG_WAITALL != 0 && flags & libc::MSG_DONTWAIT == 0 && stream(fd) && !nonblocking(fd) {
            return received_at(fd, buffer, len, receive_all(t, fd, buffer, len, flags), flags);
        }
        let got = receive(t, fd, flags, || sys!(libc::SYS_recvfrom, fd, buffer, len, flags, 0usize, 0usize));
        received_at(fd, buffer, len, got, flags)
    }
    fn __recv_chk(_t; fd: c_int, buffer: *mut c_void, len: usize, _room: usize, flags: c_int) -> isize {
        recv(fd, buffer, len, flags)
    }
    fn recvfrom(t; fd: c_int, buffer: *mut c_void, len: usize, flags: c_int, from: *mut c_void, from_len: *mut u32) -> isize {
        let got = receive(t, fd, flags, || sys!(libc::SYS_recvfrom, fd, buffer, len, flags, from, from_len));
        received_at(fd, buffer, len, got, flags)
    }
    fn __recvfrom_chk(t; fd: c_int, buffer: *mut c_void, len: usize, _room: usize, flags: c_int, from: *mut c_void, from_len: *mut u32) -> isize {
        let got = receive(t, fd, flags, || sys!(libc::SYS_recvfrom, fd, buffer, len, flags, from, from_len));
        received_at(fd, buffer, len, got, flags)
    }
    fn recvmsg(t; fd: c_int, message: *mut c_void, flags: c_int) -> isize {
        let got = receive(t, fd, flags, || sys!(libc::SYS_recvmsg, fd, message, flags));
        let message = message.cast::<libc::msghdr>();
        if got > 0 && (*message).msg_iovlen > 0 {
            received(fd, core::slice::from_raw_parts((*message).msg_iov, (*message).msg_iovlen), got, flags);
        }
        got
    }
    fn send(t; fd: c_int, data: *const c_void, len: usize, flags: c_int) -> isize {
        send_to(t, fd, data, len, flags, core::ptr::null(), 0)
    }
    fn sendto(t; fd: c_int, data: *const c_void, len: usize, flags: c_int, to: *const c_void, to_len: u32) -> isize {
        send_to(t, fd, data, len, flags, to, to_len)
    }
    fn sendmsg(t; fd: c_int, message: *const c_void, flags: c_int) -> isize {
        connections::used(fd, flags);
        let header = &*message.cast::<libc::msghdr>();
        let call = || {
            sends_to(t, header.msg_name, header.msg_namelen);
            sys!(libc::SYS_sendmsg, fd, message, flags)
        };
        if !header.msg_control.is_null() {
            // Descriptors may go with it.
            inside::shared();
        }
        if flags & libc::MSG_DONTWAIT != 0 {
            before_transfer(fd);
            tells(t, fd);
            crate::os::peer::stirred();
            let result = call();
            kernel_edges::sent(t, fd, result);
            return c_result(result);
        }
        // Ready for a part is ready enough: the kernel then takes what it can.
        writes(t, fd, 1, false, |_, _| call())
    }
    fn recvmmsg(t; fd: c_int, messages: *mut c_void, count: u32, flags: c_int, time: *mut libc::timespec) -> c_int {
        receive(t, fd, flags, || sys!(libc::SYS_recvmmsg, fd, messages, count, flags | libc::MSG_WAITFORONE, time)) as c_int
    }
    fn sendmmsg(t; fd: c_int, messages: *mut c_void, count: u32, flags: c_int) -> c_int {
        connections::used(fd, flags);
        inside::shared();
        writes(t, fd, 1, false, |_, _| {
            let sent = sys!(libc::SYS_sendmmsg, fd, messages, count, flags);
            // No other thread has run since the kernel read these.
            for at in 0..sent {
                let header = &(*messages.cast::<libc::mmsghdr>().offset(at)).msg_hdr;
                sends_to(t, header.msg_name, header.msg_namelen);
            }
            sent
        }) as c_int
    }
    fn accept(t; fd: c_int, address: *mut c_void, len: *mut u32) -> c_int {
        connection(fd, reads(t, fd, || sys!(libc::SYS_accept, fd, address, len)))
    } recorded { crate::os::invocation::note_accepted(fd) }
    fn accept4(t; fd: c_int, address: *mut c_void, len: *mut u32, flags: c_int) -> c_int {
        connection(fd, reads(t, fd, || sys!(libc::SYS_accept4, fd, address, len, flags)))
    } recorded { crate::os::invocation::note_accepted(fd) }
    fn shutdown(t; fd: c_int, how: c_int) -> c_int {
        point(Operation::External);
        shuts_down(t, fd);
        crate::os::peer::stirred();
        c_result(sys!(libc::SYS_shutdown, fd, how)) as c_int
    }
    fn connect(t; fd: c_int, address: *const c_void, len: u32) -> c_int {
        crate::os::invocation::note_connection(address, len);
        let result = connect_to(t, fd, address, len);
        if result == 0 {
            endpoints::connected(fd);
        } else if crate::base::sys::errno() == libc::EADDRNOTAVAIL {
            crate::os::residue::may_notice(deadheat_wire::residue::Residue::Ports);
        }
        result
    } recorded { crate::os::invocation::note_connection(address, len) }
}
