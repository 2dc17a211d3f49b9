//! Which freed blocks the [quarantine](super) keeps, and when it releases them.
//!
//! Usually there is one queue, and each free pushes the oldest blocks out. A run that looks for uses of freed blocks has
//! one queue for each size class, and only an allocation of that class releases a block. It therefore keeps every block
//! at least as long as an allocator with size classes would, such as ThreadSanitizer's.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// A queue with more than `MAX_BLOCKS_PER_QUEUE` blocks or `MAX_BYTES_PER_QUEUE` bytes releases its oldest block.
const MAX_BLOCKS_PER_QUEUE: usize = 1024;
const MAX_BYTES_PER_QUEUE: u64 = 4 << 20;
/// The usable size of the largest block that is quarantined when there is a single queue.
pub const LARGEST: u64 = 64 << 10;
/// The usable size of the largest block that is quarantined with size classes. glibc unmaps larger blocks, so a use of one faults.
const MAX_SIZE_CLASS_BLOCK_BYTES: u64 = 32 << 20;

/// A block in quarantine.
#[derive(Clone, Copy)]
pub struct Kept {
    pub start: u64,
    pub end: u64,
    /// The number of blocks that were quarantined before this one, modulo 2^16.
    pub number: u16,
    /// The number of the block's bytes that are flagged in shadow memory.
    pub flagged: u32,
}

impl Kept {
    pub fn len(&self) -> u64 {
        self.end - self.start
    }
}

#[derive(Clone, Default)]
struct FreedBlockQueue {
    blocks: VecDeque<Kept>,
    bytes: u64,
}

/// The freed blocks in quarantine, oldest first: in a single queue, or in one queue for each size class.
pub struct Queues {
    pub by_size: bool,
    queues: Vec<FreedBlockQueue>,
}

/// The size class of a block. Classes are 16 bytes wide up to a kilobyte, and then there are four for each doubling.
fn size_class(len: u64) -> usize {
    match len {
        0..1024 => (len / 16) as usize,
        _ => 64 + (len.ilog2() as usize - 10) * 4 + (len >> (len.ilog2() - 2) & 3) as usize,
    }
}

impl Queues {
    pub const fn new() -> Queues {
        Queues {
            by_size: false,
            queues: Vec::new(),
        }
    }

    /// Whether a freed block of this size is quarantined.
    pub fn takes(&self, len: u64) -> bool {
        (1..=if self.by_size {
            MAX_SIZE_CLASS_BLOCK_BYTES
        } else {
            LARGEST
        })
            .contains(&len)
    }

    fn queue_for_size(&mut self, len: u64) -> &mut FreedBlockQueue {
        let index = if self.by_size { size_class(len) } else { 0 };
        if self.queues.len() <= index {
            self.queues.resize(index + 1, FreedBlockQueue::default());
        }
        &mut self.queues[index]
    }

    pub fn push(&mut self, block: Kept) {
        let queue = self.queue_for_size(block.len());
        queue.bytes += block.len();
        queue.blocks.push_back(block);
    }

    /// Takes out the oldest block in the queue for this size, if that queue is over its capacity.
    pub fn pop_excess(&mut self, len: u64) -> Option<Kept> {
        let queue = self.queue_for_size(len);
        let is_full =
            queue.blocks.len() > MAX_BLOCKS_PER_QUEUE || queue.bytes > MAX_BYTES_PER_QUEUE && queue.blocks.len() > 1;
        let oldest = is_full.then(|| queue.blocks.pop_front())??;
        queue.bytes -= oldest.len();
        Some(oldest)
    }

    /// The quarantined block with this sequence number. `None` if no block or several have it.
    pub fn numbered(&self, number: u16) -> Option<Kept> {
        let all = self.queues.iter().flat_map(|queue| &queue.blocks);
        let mut matching = all.filter(|block| block.number == number);
        matching.next().copied().filter(|_| matching.next().is_none())
    }
}
