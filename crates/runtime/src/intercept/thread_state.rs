//! Calls about what the kernel keeps of a thread, and about the protection of memory.

use super::interpose;
use crate::base::real::real;
use crate::base::report;
use crate::os::own_ids;
use crate::thread::table;
use alloc::string::String;
use alloc::vec::Vec;
use core::ffi::c_void;
use deadheat_model::ThreadId;
use deadheat_wire::record::Record;
use libc::{c_char, c_int, c_ulong, pid_t, pthread_t, size_t};

interpose! {
    fn getpid(t;) -> pid_t {
        own_ids::system_call(t, libc::SYS_getpid).unwrap_or_else(|| real!(getpid: fn() -> pid_t)())
    }
    fn gettid(t;) -> pid_t {
        own_ids::system_call(t, libc::SYS_gettid).unwrap_or_else(|| real!(gettid: fn() -> pid_t)())
    }
    fn getpriority(_t; which: c_int, who: pid_t) -> c_int {
        real!(getpriority: fn(c_int, pid_t) -> c_int)(which, own_ids::to_kernel(who))
    }
    fn setpriority(t; which: c_int, who: pid_t, priority: c_int) -> c_int {
        super::library_calls::enter_kernel(t, libc::SYS_setpriority);
        real!(setpriority: fn(c_int, pid_t, c_int) -> c_int)(which, own_ids::to_kernel(who), priority)
    }
    fn unshare(_t; flags: c_int) -> c_int {
        if flags & libc::CLONE_FILES != 0 {
            crate::detect::kernel_edges::unshared();
        }
        real!(unshare: fn(c_int) -> c_int)(flags)
    }
    fn prctl(t; option: c_int, a: c_ulong, b: c_ulong, c: c_ulong, d: c_ulong) -> c_int {
        let result = real!(prctl: fn(c_int, c_ulong, c_ulong, c_ulong, c_ulong) -> c_int)(option, a, b, c, d);
        if option == libc::PR_SET_NAME && result == 0 {
            record_name(t.id, a as *const c_char);
        }
        result
    }
    fn pthread_setname_np(t; thread: pthread_t, name: *const c_char) -> c_int {
        let result = real!(pthread_setname_np: fn(pthread_t, *const c_char) -> c_int)(thread, name);
        let named = if thread == libc::pthread_self() { Some(t.id) } else { table::all().find(thread).map(|t| t.id) };
        if let Some(named) = named.filter(|_| result == 0) {
            record_name(named, name);
        }
        result
    }
    fn mprotect(_t; address: *mut c_void, size: size_t, protection: c_int) -> c_int {
        protects(address, size, protection);
        interrupts_others(address, size);
        real!(mprotect: fn(*mut c_void, size_t, c_int) -> c_int)(address, size, protection)
    }
    fn pkey_mprotect(_t; address: *mut c_void, size: size_t, protection: c_int, key: c_int) -> c_int {
        protects(address, size, protection);
        interrupts_others(address, size);
        real!(pkey_mprotect: fn(*mut c_void, size_t, c_int, c_int) -> c_int)(address, size, protection, key)
    }
}

/// Records the name that the kernel has just accepted. The kernel keeps its first 15 bytes.
unsafe fn record_name(thread: ThreadId, name: *const c_char) {
    // SAFETY: the kernel has read the same bytes.
    let bytes = (0..15).map(|n| unsafe { *name.add(n) } as u8);
    let bytes: Vec<u8> = bytes.take_while(|byte| *byte != 0).collect();
    report::write(&Record::ThreadName(thread, String::from_utf8_lossy(&bytes).into()));
}

fn protects(address: *mut c_void, size: size_t, protection: c_int) {
    // Code that cannot be run any more is not measured either.
    if protection & (libc::PROT_EXEC | libc::PROT_WRITE) == libc::PROT_EXEC {
        let end = (address as u64).saturating_add(size as u64);
        crate::detect::functions::protects(address as u64..end.saturating_add(4095) & !4095);
    }
}

/// A change of protection is a barrier for all threads if the kernel must flush their translations of a page. It need not for a page that
/// was never used, such as the guard page that Rust gives each new thread.
fn interrupts_others(address: *mut c_void, size: size_t) {
    if !crate::detect::weak::is_on() {
        return;
    }
    let mut is_resident = 0u8;
    // SAFETY: the kernel writes one byte for one page.
    let is_known = size <= 4096 && unsafe { crate::base::sys::sys!(libc::SYS_mincore, address, size, &raw mut is_resident) } == 0;
    if !is_known || is_resident & 1 != 0 {
        crate::detect::weak::barrier();
    }
}
