//! The plan of this run: the tool's instructions on what to check and how to schedule threads.

use crate::base::bytes::c_string;
use crate::base::held::Shared;
use core::cell::Cell;
use core::sync::atomic::{AtomicBool, Ordering::Relaxed};
use deadheat_wire::plan;
use deadheat_wire::plan::{Mode, Plan};
use libc::c_char;

/// Exit status when the runtime cannot do its job.
pub const REFUSED: i32 = 70;

/// The tool's instructions for this run. They are set at start-up, and again in a forked run.
pub static PLAN: Shared<Cell<Option<&'static Plan>>> = Shared::cell(None);

/// What this run checks; `None` in a native run.
pub fn mode() -> Option<&'static Mode> {
    PLAN.get().map(|p| &p.mode)
}

/// The tool's instructions for this run; `None` in a native run.
pub fn plan() -> Option<&'static Plan> {
    PLAN.get()
}

static IN_SINGLE_THREADED_START_UP: AtomicBool = AtomicBool::new(true);

/// Whether the program has not created a thread or process yet.
#[inline(always)]
pub fn in_start_up() -> bool {
    IN_SINGLE_THREADED_START_UP.load(Relaxed)
}

/// Marks the end of the program's single-threaded start-up. Returns false if it had already ended.
pub fn end_single_threaded_start_up() -> bool {
    IN_SINGLE_THREADED_START_UP.swap(false, Relaxed)
}

/// The value of an environment variable, including its terminating NUL.
///
/// # Safety
/// `environment` is an environment.
pub unsafe fn variable(mut environment: *const *const c_char, name: &str) -> Option<&'static [u8]> {
    // SAFETY: ends in a null pointer; strings live as long as the process.
    unsafe {
        while !(*environment).is_null() {
            let text: &'static [u8] = c_string(*environment);
            if let Some(value) = text.strip_prefix(name.as_bytes()).and_then(|v| v.strip_prefix(b"=")) {
                return Some(core::slice::from_raw_parts(value.as_ptr(), value.len() + 1));
            }
            environment = environment.add(1);
        }
    }
    None
}

/// Whether a process that starts with this environment runs under deadheat's control.
///
/// # Safety
/// `environment` is a null-terminated array of C strings.
pub unsafe fn is_deadheat_environment(environment: *const *const c_char) -> bool {
    // SAFETY: the caller's.
    unsafe { variable(environment, plan::PLAN_VARIABLE) }.is_some()
}
