//! Immediate reuse of freed blocks, in the runs whose plan asks for it. Bugs of the ABA kind need it.
//!
//! Any thread's next `malloc` of the same size gets the block that was freed last, as with an allocator that has one cache
//! for each processor.

use crate::base::held::Held;
use alloc::vec::Vec;

/// The maximum number of freed blocks that wait for reuse.
const MAX_REUSABLE_BLOCKS: usize = 16;
/// The usable size of the largest block that is kept for reuse.
const MAX_REUSABLE_BLOCK_BYTES: u64 = 4096;
/// A freed block is reused for an allocation only if fewer than this many of its bytes would be left over.
const REUSED_BLOCK_SLACK_LIMIT_BYTES: u64 = 24;

/// The start and usable size of each freed block that waits for reuse, the newest last. `None` if blocks are not reused.
static REUSABLE_BLOCKS: Held<Option<Vec<(u64, u64)>>> = Held::new(None);

/// Starts to reuse freed blocks immediately.
pub fn start() {
    *REUSABLE_BLOCKS.borrow_mut() = Some(Vec::new());
}

/// Keeps a freed block. Returns the block that must go back to the allocator instead, if there is one.
#[inline]
pub fn keep(block: u64, usable: u64) -> Option<u64> {
    let Some(mut freed) = REUSABLE_BLOCKS
        .some_mut()
        .filter(|_| usable <= MAX_REUSABLE_BLOCK_BYTES)
    else {
        return Some(block);
    };
    freed.push((block, usable));
    (freed.len() > MAX_REUSABLE_BLOCKS).then(|| freed.remove(0).0)
}

/// Takes the most recently freed block that fits an allocation of this size, if one was kept.
#[inline]
pub fn take(size: u64) -> Option<u64> {
    crate::thread::table::me_unsettled()?;
    let mut freed = REUSABLE_BLOCKS.some_mut()?;
    let fits = |&(_, usable): &(u64, u64)| {
        usable
            .checked_sub(size)
            .is_some_and(|spare| spare < REUSED_BLOCK_SLACK_LIMIT_BYTES)
    };
    let at = freed.iter().rposition(fits)?;
    Some(freed.remove(at).0)
}
