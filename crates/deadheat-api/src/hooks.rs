//! The functions of deadheat's runtime, if the program was built with it. None of them synchronises threads, so they hide no race.

use crate::protocol::history::Note;
use std::cell::UnsafeCell;
use std::ffi::{CStr, c_char, c_void};
use std::sync::atomic::{AtomicI64, Ordering};

#[cfg(target_os = "linux")]
extern "C" {
    fn dlsym(handle: *mut c_void, name: *const c_char) -> *mut c_void;
}

#[cfg(not(target_os = "linux"))]
unsafe fn dlsym(_: *mut c_void, _: *const c_char) -> *mut c_void {
    std::ptr::null_mut()
}

/// The table of functions that deadheat's runtime exports to generated tests as `deadheat_scenario_hooks`.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct ScenarioRuntimeHooks {
    /// Sends a test's description to deadheat, and returns what deadheat asks the test to execute: null in a native run, and empty if the
    /// test has nothing to do.
    begin: unsafe extern "C" fn(*const u8, usize) -> *const c_char,
    note: unsafe extern "C" fn(u8, u64, *const u8, usize),
    /// Adds to a counter, and returns its old value.
    add: unsafe extern "C" fn(*mut i64, i64) -> i64,
}

thread_local! {
    static CACHED_RUNTIME_HOOKS: std::cell::Cell<Option<Option<&'static ScenarioRuntimeHooks>>> = const { std::cell::Cell::new(None) };
}

impl ScenarioRuntimeHooks {
    /// The functions of deadheat's runtime, if the program has them. Each thread looks them up for itself, since a shared cache would
    /// synchronise threads.
    pub fn get() -> Option<&'static ScenarioRuntimeHooks> {
        // SAFETY: a C string, and the runtime's constant of this type.
        let look_up = || unsafe {
            dlsym(std::ptr::null_mut(), c"deadheat_scenario_hooks".as_ptr())
                .cast::<ScenarioRuntimeHooks>()
                .as_ref()
        };
        let hooks = CACHED_RUNTIME_HOOKS.get().unwrap_or_else(look_up);
        CACHED_RUNTIME_HOOKS.set(Some(hooks));
        hooks
    }

    /// Sends the test's description to deadheat, and returns what deadheat asks the test to execute. `None` in a native run.
    pub fn begin(&self, description: &str) -> Option<String> {
        // SAFETY: a string with its length; the runtime returns null or a C string.
        unsafe {
            let request = (self.begin)(description.as_ptr(), description.len());
            (!request.is_null()).then(|| CStr::from_ptr(request).to_string_lossy().into_owned())
        }
    }

    pub fn note(&self, note: Note, number: u64, text: &str) {
        // SAFETY: a string with its length.
        unsafe { (self.note)(note as u8, number, text.as_ptr(), text.len()) }
    }
}

/// An atomic counter whose accesses deadheat does not see, so that they neither synchronise threads nor are scheduling points.
#[derive(Debug)]
pub(crate) struct UninstrumentedCounter(UnsafeCell<i64>, Option<&'static ScenarioRuntimeHooks>);

// SAFETY: it is only accessed atomically.
unsafe impl Sync for UninstrumentedCounter {}

impl UninstrumentedCounter {
    pub fn new(value: i64) -> UninstrumentedCounter {
        UninstrumentedCounter(value.into(), ScenarioRuntimeHooks::get())
    }

    /// Atomically adds `amount` to the counter, and returns the old value.
    pub fn add(&self, amount: i64) -> i64 {
        // SAFETY: an aligned integer, which both ways access atomically.
        unsafe {
            match self.1 {
                Some(hooks) => (hooks.add)(self.0.get(), amount),
                None => AtomicI64::from_ptr(self.0.get()).fetch_add(amount, Ordering::Relaxed),
            }
        }
    }
}
