//! The blocks of a Rust `#[global_allocator]`. The pass adds these calls to its functions (`rust_allocator.cc`).
//!
//! Such blocks are not quarantined, since an allocator that counts its blocks would notice the delay.

use super::frame;
use crate::{observe, token};

/// The allocator returns this block, or null.
#[unsafe(no_mangle)]
pub extern "C" fn dh_block_allocated(block: u64, size: u64) {
    if let Some(t) = token::me_unsettled().filter(|_| block != 0) {
        observe::allocated_within(t.id, frame!(), block, size, || size);
    }
}

/// The allocator is about to take this block back. The pass counts the call as a write of the block.
#[unsafe(no_mangle)]
pub extern "C" fn dh_block_freed(block: u64, size: u64) {
    if token::running() {
        observe::destroyed(block, size);
        if let Some(clocks) = observe::clocks() {
            clocks.forgotten(block, size);
        }
    }
}
