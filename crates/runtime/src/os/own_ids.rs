//! Whether the program has read its process or thread id, which change when a run is forked from a checkpoint.

use crate::base::settings;
use crate::base::sys::{exit_group, gettid, sys};
use core::ffi::c_long;
use core::sync::atomic::Ordering::Relaxed;
use core::sync::atomic::{AtomicBool, AtomicI32};

/// Whether the program asked for its process id, and for its thread id.
pub static KNOWS_PROCESS_ID: AtomicBool = AtomicBool::new(false);
pub static KNOWS_THREAD_ID: AtomicBool = AtomicBool::new(false);

/// In a fork whose start-up asked for its thread id: the server's id. Otherwise 0.
pub static STALE_ID: AtomicI32 = AtomicI32::new(0);

/// The program makes this system call.
pub fn system_call(number: c_long) {
    let knows = match number {
        libc::SYS_getpid => &KNOWS_PROCESS_ID,
        libc::SYS_gettid => &KNOWS_THREAD_ID,
        _ => return,
    };
    knows.store(true, Relaxed);
    let server = STALE_ID.load(Relaxed);
    if server != 0 && (number == libc::SYS_getpid || gettid() == crate::base::sys::getpid()) {
        // SAFETY: signals our own server. The tool then makes this run again from scratch.
        unsafe { sys!(libc::SYS_kill, server, libc::SIGKILL) };
        exit_group(settings::REFUSED);
    }
}
