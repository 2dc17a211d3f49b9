//! The address space layout of a process that has reloaded itself at fixed addresses, so that all its runs have the same addresses.

use crate::base::held::Shared;
use crate::base::sys::sys;
use core::cell::Cell;
use core::ops::Range;

pub const MMAP_AREA_END: u64 = 0x5550_0000_0000;
pub const EXECUTABLE_LOAD_ADDRESS: u64 = MMAP_AREA_END + (1 << 30);
pub const STACK_END: u64 = 0x5555_0000_0000;

pub static RELOADED_AT_FIXED_ADDRESSES: Shared<Cell<bool>> = Shared::cell(false);

static NEXT_STUB_ADDRESS: Shared<Cell<u64>> = Shared::cell(MMAP_AREA_END);

/// Whether every run of this program has the same addresses.
pub fn has_fixed_addresses() -> bool {
    // SAFETY: asks for the personality without changing it.
    let personality = unsafe { sys!(libc::SYS_personality, 0xffff_ffffu32) };
    RELOADED_AT_FIXED_ADDRESSES.get() || personality > 0 && personality & libc::ADDR_NO_RANDOMIZE as isize != 0
}

/// Whether the process has reloaded itself at fixed addresses and this address lies in the old part, which is no longer used.
pub fn is_abandoned(address: u64) -> bool {
    RELOADED_AT_FIXED_ADDRESSES.get() && address >= STACK_END
}

/// Maps `len` writable bytes for code stubs. `None` unless the fixed layout is in use, has space, and `is_near` accepts the address.
pub fn map_stubs(len: u64, is_near: impl Fn(u64) -> bool) -> Option<u64> {
    let at = NEXT_STUB_ADDRESS.get();
    if !RELOADED_AT_FIXED_ADDRESSES.get() || at + len > EXECUTABLE_LOAD_ADDRESS || !is_near(at) {
        return None;
    }
    NEXT_STUB_ADDRESS.update(|old| old + len);
    set_page_protection(at..at + len, libc::PROT_READ | libc::PROT_WRITE).then_some(at)
}

pub fn set_page_protection(range: Range<u64>, protection: i32) -> bool {
    // SAFETY: callers name parts of the reservation.
    unsafe { sys!(libc::SYS_mprotect, range.start, range.end - range.start, protection) == 0 }
}

/// The address ranges whose shadow memory (the race detector's data for each address) lies at the standard offset: the executable with its
/// heap, and the mappings with the stacks.
pub const RANGES: [Range<u64>; 2] = [0x5500_0000_0000..0x5700_0000_0000, 0x7d00_0000_0000..0x8000_0000_0000];
