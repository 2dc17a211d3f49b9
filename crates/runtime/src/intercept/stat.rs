//! Intercepts the `stat` family. Like the calls in [`super::kernel_state`], these may reveal to a thread what another thread did.
//!
//! glibc exports these functions only since 2.33. With an older one they are system calls.

use crate::base::bytes::c_string;
use crate::base::real::real;
use crate::base::sys::{c_result, sys};
use crate::detect::path_edges::{Look, Path};
use crate::os::usage;
use crate::sched::running;
use core::ffi::c_void;
use deadheat_wire::usage::FileUse;
use libc::{AT_FDCWD, c_char, c_int};

/// Whether glibc exports the `stat` functions. Checks the version, since a failed look-up would leave a message for the program's
/// `dlerror`.
fn glibc_exports_stat() -> bool {
    // SAFETY: a static C string.
    let version = unsafe { c_string(libc::gnu_get_libc_version()) };
    version >= &b"2.33"[..]
}

macro_rules! system_calls {
    ($($number:ident: $first:ident $second:ident $parameters:tt $file:tt $($fd:ident)?;)*) => { $(
        system_calls!(@one $number $first $parameters $file $($fd)?);
        system_calls!(@one $number $second $parameters $file $($fd)?);
    )* };
    (@one $number:ident $name:ident ($($p:ident: $ty:ty),*) [$($at:expr, $path:expr)?] $($fd:ident)?) => {
        /// Replaces the C library's `stat` function of this name, and records which file it inspects.
        #[unsafe(no_mangle)]
        pub unsafe extern "C" fn $name($($p: $ty),*) -> c_int {
            if let Some(t) = running::me() {
                t.frame.set(crate::base::frames::frame!());
                super::library_calls::enter(t, "stat");
                $(super::library_calls::before_path(); usage::file(FileUse::Status, $at, $path);)?
                // SAFETY: the caller's path.
                $(unsafe { Path::new($at, $path) }.look_up(t, Look::Status);)?
                $(crate::detect::kernel_edges::used(t, $fd);)?
            } else if crate::os::invocation::is_recorded() {
                $(usage::file(FileUse::Status, $at, $path);)?
            }
            // SAFETY: the caller's arguments; the kernel's structure is the C library's.
            unsafe {
                match glibc_exports_stat() {
                    true => real!($name: fn($($ty),*) -> c_int)($($p),*),
                    false => c_result(sys!(libc::$number, $($p),*)) as c_int,
                }
            }
        }
    };
}

system_calls! {
    SYS_stat: stat stat64 (path: *const c_char, status: *mut c_void) [AT_FDCWD, path];
    SYS_lstat: lstat lstat64 (path: *const c_char, status: *mut c_void) [AT_FDCWD, path];
    SYS_fstat: fstat fstat64 (fd: c_int, status: *mut c_void) [] fd;
    SYS_newfstatat: fstatat fstatat64 (directory: c_int, path: *const c_char, status: *mut c_void, flags: c_int)
        [directory, path];
}
