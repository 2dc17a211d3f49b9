//! Stack frames.

use core::arch::asm;
use core::mem::MaybeUninit;

/// A position on a call stack, such as the point where a thread entered the runtime from the program's code.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Frame {
    /// The code address, usually a return address.
    pub pc: u64,
    /// The frame pointer at that code address.
    pub frame: u64,
    /// The stack pointer at that code address; 0 if unknown.
    pub stack: u64,
}

/// Returns the `Frame` of the caller of the function in which this macro is expanded.
macro_rules! frame {
    () => {
        $crate::base::frames::frame_at($crate::base::frames::frame_pointer())
    };
}
pub(crate) use frame;

/// The caller's frame, given the frame pointer of the callee.
#[inline(always)]
pub fn frame_at(base: u64) -> Frame {
    // SAFETY: the saved frame pointer and return address of a frame on our own stack; the runtime is compiled
    // with frame pointers.
    unsafe {
        Frame {
            frame: *(base as *const u64),
            pc: *((base + 8) as *const u64),
            stack: base + 16,
        }
    }
}

/// Returns the current function's frame pointer.
///
/// The compiler may delay the prologue that sets it up until the frame is needed, for example until after a first test of the arguments.
/// Using a stack slot here forces the prologue to run first.
#[inline(always)]
pub fn frame_pointer() -> u64 {
    let slot = MaybeUninit::<u64>::uninit();
    let frame;
    // SAFETY: reads a register.
    unsafe {
        asm!("/* {} */", "mov {}, rbp", in(reg) slot.as_ptr(), lateout(reg) frame,
             options(nostack, readonly, preserves_flags));
    }
    frame
}
