//! Intercepts `getenv`, to record the names of the environment variables that a run reads.
//!
//! Allocators call `getenv` during their start-up, when looking up the C library's version could allocate. So it is reimplemented here.

use crate::base::bytes::c_string;
use crate::os::usage;
use crate::thread::table;
use core::ptr::null_mut;
use libc::c_char;

unsafe extern "C" {
    static mut environ: *const *mut c_char;
}

/// Replaces the C library's `getenv`, and records the name of the variable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn getenv(name: *const c_char) -> *mut c_char {
    // SAFETY: the caller's string, and a list of C strings that is null or ends in a null pointer.
    unsafe {
        let name = c_string(name);
        if table::me_unsettled().is_some() {
            usage::record_env_variable_read(name);
        }
        if super::library_calls::are_calls_scheduling_points()
            && let Some(t) = crate::sched::running::me()
        {
            t.frame.set(crate::base::frames::frame!());
            super::library_calls::enter(t, "getenv");
        }
        let mut entry = environ;
        while !name.is_empty() && !entry.is_null() && !(*entry).is_null() {
            let text = *entry;
            let matches = |(at, byte): (usize, &u8)| *text.add(at) as u8 == *byte;
            if name.iter().chain(b"=").enumerate().all(matches) {
                return text.add(name.len() + 1);
            }
            entry = entry.add(1);
        }
        super::openmp::default_of(name, crate::base::frames::frame!().pc)
            .map_or(null_mut(), |value| value.as_ptr().cast_mut())
    }
}

/// Replaces the C library's `secure_getenv`, and records the name of the variable like `getenv`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn secure_getenv(name: *const c_char) -> *mut c_char {
    // SAFETY: the caller's string.
    unsafe {
        match libc::getauxval(libc::AT_SECURE) {
            0 => getenv(name),
            _ => null_mut(),
        }
    }
}
