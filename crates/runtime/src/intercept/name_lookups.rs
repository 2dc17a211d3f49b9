//! `getaddrinfo_a`, which the C library serves with threads that are not scheduled.
//!
//! A lookup is allowed to finish before the call returns. So unless the program asks for a notification, the calling thread does the lookup
//! synchronously, which keeps the run reproducible.

use crate::base::not_modelled::not_modelled;
use crate::base::real::real;
use crate::intercept::{interpose, notification};
use libc::{SIGEV_NONE, addrinfo, c_char, c_int, sigevent};

const GAI_WAIT: c_int = 0;
const GAI_NOWAIT: c_int = 1;

/// The leading fields of glibc's `struct gaicb`, which describes one name lookup of `getaddrinfo_a`.
#[repr(C)]
pub struct GetaddrinfoRequest {
    name: *const c_char,
    service: *const c_char,
    hints: *const addrinfo,
    result: *mut addrinfo,
    /// The status of the lookup, which `gai_error` returns.
    status: c_int,
}

interpose! {
    fn getaddrinfo_a(t; mode: c_int, list: *mut *mut GetaddrinfoRequest, count: c_int, event: *const sigevent) -> c_int {
        let notifies = event.as_ref().is_some_and(|event| event.sigev_notify != SIGEV_NONE);
        if mode == GAI_WAIT || mode == GAI_NOWAIT && !notifies {
            let look_up = real!(getaddrinfo: fn(*const c_char, *const c_char, *const addrinfo, *mut *mut addrinfo) -> c_int);
            for request in (0..count.max(0) as usize).filter_map(|index| (*list.add(index)).as_mut()) {
                request.status = look_up(request.name, request.service, request.hints, &mut request.result);
            }
            return 0;
        }
        not_modelled("getaddrinfo_a");
        let request = real!(getaddrinfo_a: fn(c_int, *mut *mut GetaddrinfoRequest, c_int, *const sigevent) -> c_int);
        notification::by_event(t, event, |event| request(mode, list, count, event))
    }
}
