//! The functions that a generated test finds with `dlsym`. They have no scheduling point and order nothing.

use crate::base::held::Shared;
use crate::base::sys::sys;
use crate::base::{report, settings};
use crate::sched::{running, state};
use alloc::string::String;
use core::cell::Cell;
use core::ffi::c_char;
use core::sync::atomic::{AtomicI64, Ordering::Relaxed};
use deadheat_wire::record::Record;
use deadheat_wire::scenario::{self, Message};

/// The table of runtime functions for generated tests. `deadheat-api` and `deadheat_api.hpp` rely on its layout, so only append to it.
#[repr(C)]
pub struct GeneratedTestHooks {
    begin: unsafe extern "C" fn(*const u8, usize) -> *const c_char,
    note: unsafe extern "C" fn(u8, u64, *const u8, usize),
    add: unsafe extern "C" fn(*mut i64, i64) -> i64,
}

#[unsafe(no_mangle)]
#[allow(non_upper_case_globals)]
static deadheat_scenario_hooks: GeneratedTestHooks = GeneratedTestHooks {
    begin: begin_generated_test,
    note: record_test_note,
    add: fetch_add_unobserved,
};

/// The number of generated tests that have begun.
static GENERATED_TESTS_STARTED: Shared<Cell<u32>> = Shared::cell(0);

/// Whether the creation of the Rust test harness's thread has already been made to fail.
static HAS_FAILED_HARNESS_THREAD_SPAWN: Shared<Cell<bool>> = Shared::cell(false);

/// Whether this attempt to create a thread must fail, so that Rust's test harness runs the test on the main thread
/// ([`scenario::without_harness_thread`]).
pub fn refuses_thread() -> bool {
    settings::in_start_up()
        && settings::plan().is_some_and(|plan| scenario::is_harness_thread_disabled(&plan.values))
        && !HAS_FAILED_HARNESS_THREAD_SPAWN.replace(true)
}

unsafe fn string_from_raw_bytes(bytes: *const u8, len: usize) -> String {
    // SAFETY: the caller's string.
    String::from_utf8_lossy(unsafe { core::slice::from_raw_parts(bytes, len) }).into_owned()
}

/// Begins a generated test, and returns the text with which the run's plan tells this test what to do: null in a native run, and empty if
/// the plan has none for this test.
unsafe extern "C" fn begin_generated_test(description: *const u8, len: usize) -> *const c_char {
    let Some(plan) = running::me()
        .map(crate::events::before_test_reads_plan)
        .and_then(|()| settings::plan())
    else {
        return core::ptr::null();
    };
    let number = GENERATED_TESTS_STARTED.replace(GENERATED_TESTS_STARTED.get() + 1);
    let (test, request) = scenario::decode_test_request(&plan.values).unwrap_or((number, String::new()));
    if test != number {
        return c"".as_ptr();
    }
    // SAFETY: the caller's string.
    report::write(&Record::Scenario(Message::Description(unsafe {
        string_from_raw_bytes(description, len)
    })));
    // The program reads it, and the runtime's own memory has no shadow.
    let (protection, flags) = (
        libc::PROT_READ | libc::PROT_WRITE,
        libc::MAP_PRIVATE | libc::MAP_ANONYMOUS,
    );
    // SAFETY: a new mapping of zeroes with room for the request and its NUL.
    unsafe {
        let copy = sys!(
            libc::SYS_mmap,
            0usize,
            request.len() + 1,
            protection,
            flags,
            -1i32,
            0usize
        );
        if copy < 0 {
            crate::base::sys::exit_group(settings::REFUSED);
        }
        core::ptr::copy_nonoverlapping(request.as_ptr(), copy as *mut u8, request.len());
        copy as *const c_char
    }
}

unsafe extern "C" fn record_test_note(kind: u8, number: u64, bytes: *const u8, len: usize) {
    let Some(t) = running::me() else { return };
    let points = t.points.get() + state::scheduler().step.get().saturating_sub(t.since.get());
    // SAFETY: the caller's string.
    let text = unsafe { string_from_raw_bytes(bytes, len) };
    report::write(&Record::Scenario(Message::Note {
        kind,
        number,
        text,
        points,
    }));
}

/// Adds to a generated test's counter without a scheduling point or any ordering, and returns its old value.
unsafe extern "C" fn fetch_add_unobserved(counter: *mut i64, amount: i64) -> i64 {
    // SAFETY: the caller's aligned counter.
    unsafe { AtomicI64::from_ptr(counter) }.fetch_add(amount, Relaxed)
}
