//! Tracks the blocks of a Rust `#[global_allocator]`. The pass inserts these calls into the allocator's functions (`rust_allocator.cc`).
//!
//! Such blocks are not quarantined, since an allocator that counts its blocks would notice the delay.

use crate::base::frames::frame;
use crate::detect::{clocks, observe};
use crate::sched::running;
use crate::thread::table;

/// Called when a Rust global allocator returns a block. `block` is null if the allocation failed.
#[unsafe(no_mangle)]
pub extern "C" fn dh_block_allocated(block: u64, size: u64) {
    if let Some(t) = table::me_unsettled().filter(|_| block != 0) {
        observe::allocated_within(t.id, frame!(), block, size, || size);
    }
}

/// Called before a Rust global allocator frees a block. The compiler pass instruments this call, so that the free is checked as an access.
#[unsafe(no_mangle)]
pub extern "C" fn dh_block_freed(block: u64, size: u64) {
    if running::running() {
        observe::destroyed(block, size);
        if let Some(clocks) = &mut clocks::clocks() {
            clocks.forgotten(block, size);
        }
    }
}
