//! Run 1: notices when a heap block is freed twice.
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
static FREED: Held<HashSet<u64, FixedState>> = Held::new(HashSet::with_hasher(FixedState));
static REPORTED: Shared<Cell<bool>> = Shared::cell(false);

/// The program got this block.
#[inline]
pub fn allocated(block: u64) {
    FREED.borrow_mut().remove(&block);
}

/// The program frees this block.
#[inline]
pub fn freed(block: u64) {
    if !FREED.borrow_mut().insert(block) && !REPORTED.replace(true) {
        crate::base::report::write(&Record::FreedTwice);
    }
}
