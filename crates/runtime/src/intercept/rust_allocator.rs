//! The blocks of a Rust `#[global_allocator]`. The pass adds these calls to its functions (`rust_allocator.cc`).
//!
//! Such blocks are not quarantined, since an allocator that counts its blocks would notice the delay.

use crate::base::frames::frame;
use crate::detect::{clocks, observe};
use crate::sched::running;
use crate::thread::table;

/// The allocator returns this block, or null.
#[unsafe(no_mangle)]
pub extern "C" fn dh_block_allocated(block: u64, size: u64) {
    if let Some(t) = table::me_unsettled().filter(|_| block != 0) {
        observe::allocated_within(t.id, frame!(), block, size, || size);
    }
}

/// The allocator is about to take this block back. The pass gives the call a site that frees the block.
#[unsafe(no_mangle)]
pub extern "C" fn dh_block_freed(block: u64, size: u64) {
    if running::running() {
        observe::destroyed(block, size);
        if let Some(clocks) = &mut clocks::clocks() {
            clocks.forgotten(block, size);
        }
    }
}
