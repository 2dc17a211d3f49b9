//! Notices in the first detection run when a heap block is freed twice.
//!
//! Detection keeps no freed blocks, and the C library only notices a second free by the same thread. Happens-before may
//! order the two frees, so they need not be a race either. The tool repeats such a schedule in a run that keeps freed
//! blocks, which is the proof.

use crate::base::hash::FixedState;
use crate::base::held::{Held, Shared};
use core::cell::Cell;
use deadheat_wire::record::Record;
use hashbrown::HashSet;

/// The blocks that were freed and not allocated again.
static FREED_BLOCKS: Held<HashSet<u64, FixedState>> = Held::new(HashSet::with_hasher(FixedState));
static HAS_REPORTED_DOUBLE_FREE: Shared<Cell<bool>> = Shared::cell(false);

/// Notes that this heap block was allocated, so that it may be freed again.
#[inline]
pub fn allocated(block: u64) {
    FREED_BLOCKS.borrow_mut().remove(&block);
}

/// Notes that the program frees this heap block, and records the run's first double free.
#[inline]
pub fn freed(block: u64) {
    if !FREED_BLOCKS.borrow_mut().insert(block) && !HAS_REPORTED_DOUBLE_FREE.replace(true) {
        crate::base::report::write(&Record::FreedTwice);
    }
}
