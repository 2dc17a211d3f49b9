//! The query and reporting functions of ThreadSanitizer's interface, which programs call when the sanitizer's macros are defined.
//!
//! Findings are made outside the process, so a program never has a report to inspect or to redirect, and its hooks
//! (`__tsan_on_report`, the death callback) are not called.

use core::ffi::{c_int, c_void};

/// Defines stubs for ThreadSanitizer's report functions: `no_report! { NAME… }`. Each returns 0, which means that there is no report.
macro_rules! no_report {
    ($($name:ident)*) => { $(
        #[unsafe(no_mangle)]
        extern "C" fn $name() -> usize {
            0
        }
    )* };
}

no_report! {
    __tsan_get_current_report
    __tsan_get_report_data
    __tsan_get_report_loc
    __tsan_get_report_loc_object_type
    __tsan_get_report_mop
    __tsan_get_report_mutex
    __tsan_get_report_stack
    __tsan_get_report_tag
    __tsan_get_report_thread
    __tsan_get_report_unique_tid
    __sanitizer_set_death_callback
    __sanitizer_set_report_fd
    __sanitizer_set_report_path
}

#[unsafe(no_mangle)]
extern "C" fn RunningOnValgrind() -> c_int {
    0
}

/// The factor by which programs lengthen their timeouts; ThreadSanitizer's value.
#[unsafe(no_mangle)]
extern "C" fn ValgrindSlowdown() -> f64 {
    10.0
}

#[unsafe(no_mangle)]
extern "C" fn __sanitizer_print_stack_trace() {
    const MAX_FRAMES: usize = 64;
    unsafe extern "C" {
        fn backtrace_symbols_fd(frames: *const *mut c_void, count: c_int, descriptor: c_int);
    }
    let mut frames = [core::ptr::null_mut(); MAX_FRAMES];
    // SAFETY: the buffer has that many entries, and `backtrace` returns how many it filled.
    unsafe {
        let count = libc::backtrace(frames.as_mut_ptr(), MAX_FRAMES as c_int);
        backtrace_symbols_fd(frames.as_ptr(), count, libc::STDERR_FILENO);
    }
}
