//! The addresses of the emulation layer's memory, and the switch from an in-place run back to the driver that started it.

use crate::base::sys;
use crate::thread::registers::{Registers, dh_go_on};
use core::ops::Range;
use core::sync::atomic::Ordering::Relaxed;

/// The addresses of the layer's own memory, far from the program's mappings.
pub const OWN: Range<u64> = 0x1300_8000_0000..0x1304_0000_0000;
pub const CONTROL_AT: u64 = OWN.start + (1 << 30);
pub const PAGE: u64 = 4096;

/// Why an in-place run has returned control to the worker's driver.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// The program waits for the driver to take a snapshot.
    Paused,
    /// The run has ended with this status of `waitpid`.
    Ended(i32),
    /// The run cannot be made in place, because of the system call with this number.
    Abandoned(u32),
}

pub struct Control {
    pub driver: Registers,
    pub event: Event,
    /// The number of the system call that is being emulated.
    pub call: u32,
}

/// # Safety
/// The layer's memory has just been mapped.
pub unsafe fn start() {
    // SAFETY: the caller's promise. Zeroes are valid for the other fields.
    unsafe { (&raw mut (*(CONTROL_AT as *mut Control)).event).write(Event::Paused) };
}

/// # Safety
/// [`start`] has been called, and no earlier reference is used after this one.
pub unsafe fn control<'a>() -> &'a mut Control {
    // SAFETY: the caller's promise.
    unsafe { &mut *(CONTROL_AT as *mut Control) }
}

/// Ends the run and switches to the worker's driver, which receives `event`.
pub fn leave(event: Event) -> ! {
    sys::IS_EMULATED.store(false, Relaxed);
    // SAFETY: only a worker comes here, and the callers do not go on.
    unsafe {
        let control = control();
        // The driver itself has failed, which the tool notices by the end of the worker.
        if !control.driver.are_saved() {
            sys::exit_group(crate::base::settings::REFUSED);
        }
        control.event = event;
        dh_go_on(&raw mut control.driver)
    }
}

/// Abandons the in-place run, because the current system call cannot be emulated. The tool then repeats the run in a forked process.
pub fn abandon() -> ! {
    // SAFETY: only a worker comes here.
    leave(Event::Abandoned(unsafe { control() }.call))
}
