//! The entry points that *detecting bodies*, the copies of functions with inline race checks, call when a check cannot be finished inline.

use crate::base::frames::{Frame, frame};
use crate::detect::check::{Use, purpose};
use crate::detect::{granules, range, statements};
use crate::direct::targets;
use crate::memory::heap;
use crate::sched::running;
use crate::thread::table;

/// The slow path of an inline race check, taken when the shadow cell does not hold the running thread's current state. `kind` is twice the
/// size, plus one for writes.
pub unsafe extern "C" fn slow(address: u64, desc: u64, kind: u32, frame: u64) {
    let (len, write) = (u64::from(kind >> 1), kind & 1 != 0);
    crate::base::work::slow_check();
    match current_thread_check_kind() {
        Use::Granules => granules::access(address, len, write, desc),
        Use::Statements => statements::check(address, len, desc, instrumented_caller_frame(frame)),
        Use::Nothing => {}
    }
}

/// The frame of the instrumented function that entered the runtime through a thunk; the thunk's frame holds the return address. Must be
/// inlined into the function that the thunk calls.
#[inline(always)]
fn instrumented_caller_frame(frame: u64) -> Frame {
    let thunk = crate::memory::stack::callers_frame();
    Frame {
        // SAFETY: a thunk makes a frame of its own, and the runtime is compiled with frame pointers.
        pc: unsafe { *((thunk + 8) as *const u64) },
        frame,
        stack: thunk + 16,
    }
}

/// Called when a loop in instrumented code has iterated many times without a scheduling point.
pub unsafe extern "C" fn back_edge(_desc: u64, _: u64, _: u32, frame: u64) {
    if running::running() {
        table::note_frame(instrumented_caller_frame(frame));
        targets::back_edge();
    }
}

/// Checks a byte range for races before instrumented code reads it.
#[unsafe(no_mangle)]
unsafe extern "C" fn dh_range_r(address: u64, len: i64, desc: u64) {
    match current_thread_check_kind() {
        Use::Granules => range::granules::<false>(address, len, desc),
        Use::Statements => statements::check(address, len.max(0) as u64, desc, frame!()),
        Use::Nothing => {}
    }
}

/// Checks a byte range for races before instrumented code writes it.
#[unsafe(no_mangle)]
unsafe extern "C" fn dh_range_w(address: u64, len: i64, desc: u64) {
    match current_thread_check_kind() {
        Use::Granules => range::granules::<true>(address, len, desc),
        Use::Statements => statements::check(address, len.max(0) as u64, desc, frame!()),
        Use::Nothing => {}
    }
}

/// Checks a C string, including its terminating NUL, for races before instrumented code reads it.
#[unsafe(no_mangle)]
unsafe extern "C" fn dh_cstring_r(address: u64, desc: u64) {
    let len = targets::string_len(address) as i64;
    // SAFETY: as our caller.
    unsafe { dh_range_r(address, len, desc) }
}

/// Checks the bytes that a library function reads for races. `measure` is the number of the rule that derives them from the operands.
#[unsafe(no_mangle)]
unsafe extern "C" fn dh_measured_r(pointer: u64, operand: u64, desc: u64, measure: u32) {
    // SAFETY: as our caller.
    unsafe { check_library_call_ranges::<false>(pointer, operand, desc, measure, frame!()) }
}

/// Checks the bytes that a library function writes for races. `measure` is the number of the rule that derives them from the operands.
#[unsafe(no_mangle)]
unsafe extern "C" fn dh_measured_w(pointer: u64, operand: u64, desc: u64, measure: u32) {
    // SAFETY: as our caller.
    unsafe { check_library_call_ranges::<true>(pointer, operand, desc, measure, frame!()) }
}

unsafe fn check_library_call_ranges<const WRITE: bool>(
    pointer: u64,
    operand: u64,
    desc: u64,
    measure: u32,
    frame: Frame,
) {
    let found: &mut dyn FnMut(u64, u64) = match current_thread_check_kind() {
        Use::Granules => &mut |address, len| range::granules::<WRITE>(address, len as i64, desc),
        Use::Statements => &mut |address, len| statements::check(address, len, desc, frame),
        Use::Nothing => return,
    };
    // SAFETY: the operands of the site's call.
    unsafe { crate::site::measure::ranges(measure, pointer, operand, found) }
}

/// Checks a heap block for races before instrumented code frees it. The free counts as a write to the whole block.
#[unsafe(no_mangle)]
unsafe extern "C" fn dh_free(block: u64, desc: u64) {
    let len = heap::usable(block);
    match current_thread_check_kind() {
        Use::Granules => range::granules::<true>(block, len as i64, desc),
        Use::Statements => statements::check(block, len, desc, frame!()),
        Use::Nothing => {}
    }
}

/// The kind of check that the calling thread makes. An uncontrolled thread makes none: only the scheduler token's holder may use the
/// detector.
#[inline(always)]
fn current_thread_check_kind() -> Use {
    table::me_unsettled().map_or(Use::Nothing, |_| purpose())
}
