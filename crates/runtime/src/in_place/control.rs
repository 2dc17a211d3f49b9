//! The addresses of the emulation layer's memory, and the switch from an in-place run back to the driver that started it.

use crate::base::sys;
use crate::thread::registers::{Registers, dh_go_on};
use core::ops::Range;
use core::sync::atomic::Ordering::Relaxed;

/// The address range of the system call emulation layer's own memory, far from the program's mappings.
pub const EMULATION_MEMORY_RANGE: Range<u64> = 0x1300_8000_0000..0x1304_0000_0000;
pub const CONTROL_BLOCK_ADDRESS: u64 = EMULATION_MEMORY_RANGE.start + (1 << 30);
pub const PAGE_BYTES: u64 = 4096;

/// Why an in-place run has returned control to the worker's driver.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RunExitReason {
    /// The program waits for the driver to take a snapshot.
    Paused,
    /// The run has ended with this status of `waitpid`.
    Ended(i32),
    /// The run cannot be made in place, because of the system call with this number.
    Abandoned(u32),
}

pub struct DriverControlBlock {
    pub driver_registers: Registers,
    pub exit_reason: RunExitReason,
    /// The number of the system call that is being emulated.
    pub syscall_number: u32,
}

/// # Safety
/// The layer's memory has just been mapped.
pub unsafe fn init_control_block() {
    // SAFETY: the caller's promise. Zeroes are valid for the other fields.
    unsafe {
        (&raw mut (*(CONTROL_BLOCK_ADDRESS as *mut DriverControlBlock)).exit_reason).write(RunExitReason::Paused)
    };
}

/// # Safety
/// [`init_control_block`] has been called, and no earlier reference is used after this one.
pub unsafe fn control_block<'a>() -> &'a mut DriverControlBlock {
    // SAFETY: the caller's promise.
    unsafe { &mut *(CONTROL_BLOCK_ADDRESS as *mut DriverControlBlock) }
}

/// Ends the run and switches to the worker's driver, which receives `event`.
pub fn exit_to_driver(event: RunExitReason) -> ! {
    sys::IS_EMULATED.store(false, Relaxed);
    // SAFETY: only a worker comes here, and the callers do not go on.
    unsafe {
        let control = control_block();
        // The driver itself has failed, which the tool notices by the end of the worker.
        if !control.driver_registers.are_saved() {
            sys::exit_group(crate::base::settings::REFUSED);
        }
        control.exit_reason = event;
        dh_go_on(&raw mut control.driver_registers)
    }
}

/// Abandons the in-place run, because the current system call cannot be emulated. The tool then repeats the run in a forked process.
pub fn abandon_run() -> ! {
    // SAFETY: only a worker comes here.
    exit_to_driver(RunExitReason::Abandoned(unsafe { control_block() }.syscall_number))
}
