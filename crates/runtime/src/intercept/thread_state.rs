//! What the kernel keeps of each thread by itself: a thread asks for it, or sets it, in its own kernel thread
//! ([`switching`]). What others must not have as well (credentials, filters, name spaces) binds it to that.

use super::interpose;
use crate::base::real::real;
use crate::base::report;
use crate::memory;
use crate::sched::switching::{bind, exchanges, go_home, stop};
use crate::thread::{Thread, table};
use alloc::string::String;
use alloc::vec::Vec;
use core::ffi::c_void;
use deadheat_model::ThreadId;
use deadheat_wire::record::Record;
use libc::{c_char, c_int, c_long, c_uint, c_ulong, gid_t, id_t, pid_t, pthread_t, size_t, uid_t};

macro_rules! at_home {
    ($how:ident: $(fn $name:ident($($p:ident: $ty:ty),*) -> $r:ty;)*) => { interpose! { $(
        fn $name(t; $($p: $ty),*) -> $r {
            $how(t);
            real!($name: fn($($ty),*) -> $r)($($p),*)
        }
    )* } };
}

at_home! { go_home:
    fn getpriority(which: c_int, who: id_t) -> c_int;
    fn getrusage(who: c_int, usage: *mut c_void) -> c_int;
    fn nice(by: c_int) -> c_int;
    fn pthread_getname_np(thread: pthread_t, name: *mut c_char, size: size_t) -> c_int;
    fn sched_getparam(process: pid_t, parameters: *mut c_void) -> c_int;
    fn sched_getscheduler(process: pid_t) -> c_int;
    fn sched_setparam(process: pid_t, parameters: *const c_void) -> c_int;
    fn sched_setscheduler(process: pid_t, class: c_int, parameters: *const c_void) -> c_int;
    fn setpriority(which: c_int, who: id_t, priority: c_int) -> c_int;
    // All threads get these, by signals that the library sends to the others.
    fn initgroups(user: *const c_char, group: gid_t) -> c_int;
    fn setegid(id: gid_t) -> c_int;
    fn seteuid(id: uid_t) -> c_int;
    fn setgid(id: gid_t) -> c_int;
    fn setgroups(count: size_t, groups: *const gid_t) -> c_int;
    fn setregid(real: gid_t, effective: gid_t) -> c_int;
    fn setresgid(real: gid_t, effective: gid_t, saved: gid_t) -> c_int;
    fn setresuid(real: uid_t, effective: uid_t, saved: uid_t) -> c_int;
    fn setreuid(real: uid_t, effective: uid_t) -> c_int;
    fn setuid(id: uid_t) -> c_int;
}

at_home! { bind:
    fn capset(header: *mut c_void, data: *const c_void) -> c_int;
    fn personality(persona: c_ulong) -> c_int;
    fn ptrace(request: c_int, process: c_long, address: *mut c_void, data: *mut c_void) -> c_long;
    fn setfsgid(id: gid_t) -> c_int;
    fn setfsuid(id: uid_t) -> c_int;
    fn setns(fd: c_int, kind: c_int) -> c_int;
}

interpose! {
    fn getpid(_t;) -> pid_t {
        crate::os::own_ids::system_call(libc::SYS_getpid);
        real!(getpid: fn() -> pid_t)()
    }
    fn gettid(t;) -> pid_t {
        go_home(t);
        crate::os::own_ids::system_call(libc::SYS_gettid);
        real!(gettid: fn() -> pid_t)()
    }
    fn unshare(t; flags: c_int) -> c_int {
        bind(t);
        if flags & libc::CLONE_FILES != 0 {
            crate::detect::kernel_edges::unshared();
        }
        real!(unshare: fn(c_int) -> c_int)(flags)
    }
    fn prctl(t; option: c_int, a: c_ulong, b: c_ulong, c: c_ulong, d: c_ulong) -> c_int {
        comes(t, libc::SYS_prctl, option);
        let result = real!(prctl: fn(c_int, c_ulong, c_ulong, c_ulong, c_ulong) -> c_int)(option, a, b, c, d);
        if option == libc::PR_SET_NAME && result == 0 {
            record_name(t.id, a as *const c_char);
        }
        result
    }
    fn pthread_setname_np(t; thread: pthread_t, name: *const c_char) -> c_int {
        go_home(t);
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
    fn pkey_alloc(_t; flags: c_uint, rights: c_uint) -> c_int {
        stop();
        real!(pkey_alloc: fn(c_uint, c_uint) -> c_int)(flags, rights)
    }
    fn pkey_mprotect(_t; address: *mut c_void, size: size_t, protection: c_int, key: c_int) -> c_int {
        protects(address, size, protection);
        interrupts_others(address, size);
        real!(pkey_mprotect: fn(*mut c_void, size_t, c_int, c_int) -> c_int)(address, size, protection, key)
    }
    fn sigaltstack(t; new: *const c_void, old: *mut c_void) -> c_int {
        go_home(t);
        if !new.is_null() {
            bind(t);
        }
        real!(sigaltstack: fn(*const c_void, *mut c_void) -> c_int)(new, old)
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
    makes_code(protection);
    // Code that cannot be run any more is not measured either.
    if protection & (libc::PROT_EXEC | libc::PROT_WRITE) == libc::PROT_EXEC {
        let end = (address as u64).saturating_add(size as u64);
        crate::detect::functions::protects(address as u64..end.saturating_add(4095) & !4095);
    }
}

/// The program makes memory that can be run, in which nobody has looked.
pub fn makes_code(protection: c_int) {
    if protection & libc::PROT_EXEC != 0 {
        stop();
    }
}

/// A thread is about to make a system call that has no model.
pub fn comes(t: &Thread, number: c_long, first: c_int) {
    let names = matches!(first, libc::PR_SET_NAME | libc::PR_GET_NAME);
    let own = match number {
        libc::SYS_prctl => !names,
        libc::SYS_sigaltstack => first != 0,
        _ => matches!(
            number,
            libc::SYS_capset
                | libc::SYS_io_uring_register
                | libc::SYS_io_uring_setup
                | libc::SYS_ioprio_set
                | libc::SYS_keyctl
                | libc::SYS_landlock_restrict_self
                | libc::SYS_mbind
                | libc::SYS_personality
                | libc::SYS_ptrace
                | libc::SYS_rseq
                | libc::SYS_seccomp
                | libc::SYS_set_mempolicy
                | libc::SYS_set_robust_list
                | libc::SYS_set_tid_address
                | libc::SYS_setfsgid
                | libc::SYS_setfsuid
                | libc::SYS_setgid
                | libc::SYS_setgroups
                | libc::SYS_setns
                | libc::SYS_setregid
                | libc::SYS_setresgid
                | libc::SYS_setresuid
                | libc::SYS_setreuid
                | libc::SYS_setuid
                | libc::SYS_unshare
        ),
    };
    if matches!(
        number,
        libc::SYS_mmap | libc::SYS_mprotect | libc::SYS_pkey_alloc | libc::SYS_pkey_mprotect
    ) {
        stop();
    }
    if own {
        bind(t)
    } else {
        go_home(t)
    }
    crate::os::own_ids::system_call(number);
}

/// A thread is about to open a file: the kernel has some that tell of who opens them.
pub fn looks_at(t: &Thread, path: *const c_char) {
    const BEGIN: &[u8; 16] = b"/proc/thread-sel";
    if exchanges() && memory::peek(path as u64, 16) == BEGIN {
        go_home(t);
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
