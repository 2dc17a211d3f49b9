//! `std::atomic::wait` in the libstdc++ of GCC 16, which loads the variable inside the shared library and returns
//! the value to the caller.

use super::interpose;
use crate::base::real::real;
use crate::detect::{atomics, weak};
use crate::thread::Thread;
use core::ffi::c_void;

/// The value of the compiler's `__ATOMIC_RELAXED` memory order.
const RELAXED: i32 = 0;

/// Mirrors the layout of libstdc++'s `std::__detail::__wait_args_base`, the arguments of an atomic wait.
#[repr(C)]
pub struct LibstdcxxWaitArgs {
    flags: u32,
    order: i32,
    old: u64,
    state: *mut c_void,
    object: u64,
    size: u8,
}

/// Mirrors the layout of libstdc++'s `std::__detail::__wait_result_type`, the result of an atomic wait.
#[repr(C)]
pub struct LibstdcxxWaitResult([u64; 2]);

/// Reports the atomic load that libstdc++ made during a wait. The library also reads counters of its own that `notify` has changed, so the
/// caller's next load must not be stale.
fn report_library_load(t: &Thread, arguments: &LibstdcxxWaitArgs) {
    weak::barrier();
    if arguments.size > 0 && arguments.order != RELAXED {
        atomics::library_load(t.id, arguments.object, arguments.size.into());
    }
}

interpose! {
    fn _ZNSt8__detail11__wait_args19_M_setup_proxy_waitEPKv(_t; arguments: *mut LibstdcxxWaitArgs, address: *const c_void) -> bool {
        let has_proxy =
            real!(_ZNSt8__detail11__wait_args19_M_setup_proxy_waitEPKv: fn(*mut LibstdcxxWaitArgs, *const c_void) -> bool)(arguments, address);
        // The library reads its counter last. Before that it may initialise its table, and other threads can run meanwhile.
        weak::barrier();
        has_proxy
    }
    fn _ZNSt8__detail11__wait_implEPKvRNS_16__wait_args_baseE(t; address: *const c_void, arguments: *mut LibstdcxxWaitArgs) -> LibstdcxxWaitResult {
        let waited = real!(_ZNSt8__detail11__wait_implEPKvRNS_16__wait_args_baseE:
            fn(*const c_void, *mut LibstdcxxWaitArgs) -> LibstdcxxWaitResult)(address, arguments);
        report_library_load(t, &*arguments);
        waited
    }
    fn _ZNSt8__detail17__wait_until_implEPKvRNS_16__wait_args_baseERKNSt6chrono8durationIlSt5ratioILl1ELl1000000000EEEE(
        t; address: *const c_void, arguments: *mut LibstdcxxWaitArgs, until: *const c_void
    ) -> LibstdcxxWaitResult {
        let waited = real!(_ZNSt8__detail17__wait_until_implEPKvRNS_16__wait_args_baseERKNSt6chrono8durationIlSt5ratioILl1ELl1000000000EEEE:
            fn(*const c_void, *mut LibstdcxxWaitArgs, *const c_void) -> LibstdcxxWaitResult)(address, arguments, until);
        report_library_load(t, &*arguments);
        waited
    }
}
