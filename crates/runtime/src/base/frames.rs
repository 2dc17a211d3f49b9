//! Stack frames.

use core::arch::asm;
use core::mem::MaybeUninit;

/// A place on a stack, such as where a thread left the program's code.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Frame {
    /// Code address, mostly a return address.
    pub pc: u64,
    /// The frame pointer there.
    pub frame: u64,
    /// The stack pointer there; 0 if unknown.
    pub stack: u64,
}

/// Where the function that expands this was called from.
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

/// The frame pointer.
///
/// The prologue that sets it up may be put off until the frame is needed, behind a first test of the arguments,
/// say; a slot of the frame in use makes it needed here.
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
