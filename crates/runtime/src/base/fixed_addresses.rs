//! The address space of a process that has loaded itself again at fixed addresses.

use crate::base::held::Shared;
use crate::base::sys::sys;
use core::cell::Cell;
use core::ops::Range;

pub const MAPPINGS_END: u64 = 0x5550_0000_0000;
pub const EXECUTABLE: u64 = MAPPINGS_END + (1 << 30);
pub const STACK_END: u64 = 0x5555_0000_0000;

pub static RELOADED: Shared<Cell<bool>> = Shared::cell(false);

static NEXT_STUBS: Shared<Cell<u64>> = Shared::cell(MAPPINGS_END);

/// Whether every run of this program has the same addresses.
pub fn has_fixed_addresses() -> bool {
    // SAFETY: asks for the personality without changing it.
    let personality = unsafe { sys!(libc::SYS_personality, 0xffff_ffffu32) };
    RELOADED.get() || personality > 0 && personality & libc::ADDR_NO_RANDOMIZE as isize != 0
}

/// Whether this address is reserved by the reload and holds nothing that is in use.
pub fn is_abandoned(address: u64) -> bool {
    RELOADED.get() && address >= STACK_END
}

/// Maps `len` writable bytes for stubs, if that area exists and `is_near` accepts their address.
pub fn map_stubs(len: u64, is_near: impl Fn(u64) -> bool) -> Option<u64> {
    let at = NEXT_STUBS.get();
    if !RELOADED.get() || at + len > EXECUTABLE || !is_near(at) {
        return None;
    }
    NEXT_STUBS.update(|old| old + len);
    protect(at..at + len, libc::PROT_READ | libc::PROT_WRITE).then_some(at)
}

pub fn protect(range: Range<u64>, protection: i32) -> bool {
    // SAFETY: callers name parts of the reservation.
    unsafe { sys!(libc::SYS_mprotect, range.start, range.end - range.start, protection) == 0 }
}

/// Addresses that have their cells at the usual distance.
pub const RANGES: [Range<u64>; 2] = [0x5500_0000_0000..0x5700_0000_0000, 0x7d00_0000_0000..0x8000_0000_0000];
