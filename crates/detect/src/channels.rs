//! Finds, in the second detection run, how the second thread of a race learned that the first thread had made its access.
//!
//! A *channel* is a write and a read of its value in another thread, which happens-before leaves unordered. They are either a
//! race themselves, or atomic with too weak an ordering. Data that is published through a channel races too, and the report uses
//! the channel to show all of that as one bug. The tables are bounded, and a channel that they have lost is not reported.

use crate::happens_before::HappensBefore;
use crate::vector_clock::Epoch;
use alloc::{vec, vec::Vec};
use deadheat_model::ThreadId;

/// The number of slots in the table that keeps the last write to each granule (8-byte block).
const LAST_WRITE_TABLE_SLOTS: usize = 4096;
/// The maximum number of channels (unordered reads of another thread's write) that are kept for each reading thread.
const MAX_UNORDERED_READS_PER_THREAD: usize = 32;

/// The write or the read of a channel: a pair of accesses that passes a value between threads without happens-before order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    /// The thread that makes the access.
    pub thread: ThreadId,
    /// The caller's identifier for the accessing statement.
    pub site: u64,
    /// The granule (8-byte block) that the access touches.
    pub granule: u64,
    /// A bit mask of the granule's bytes that the access touches.
    pub mask: u8,
    /// Whether the access is atomic.
    pub is_atomic: bool,
}

/// A write, and a read of its value in another thread, that happens-before leaves unordered: a race, or atomics with too weak an ordering.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Channel {
    /// The identifier of the statement that makes the write.
    pub write_site: u64,
    /// The identifier of the statement that makes the read.
    pub read_site: u64,
    /// Whether both the write and the read are atomic.
    pub is_atomic: bool,
    /// The caller's identifier for the write's call stack, if the write is atomic and has no release ordering.
    pub relaxed_write: Option<u32>,
    /// The caller's identifier for the read's call stack.
    pub read_stack: u32,
    /// Whether the read has acquire ordering.
    pub acquires: bool,
    /// Whether the reading statement has since read a value from another writing statement, so that it may have been waiting for that
    /// value.
    pub is_superseded: bool,
}

#[derive(Clone, Copy)]
struct LastGranuleWrite {
    end: End,
    epoch: Epoch,
    time: u64,
    stack: Option<u32>,
}

/// The recent writes, and for each thread the channels: its reads of other threads' writes that happens-before leaves unordered.
#[derive(Default)]
pub struct Channels {
    time: u64,
    writes: Vec<Option<LastGranuleWrite>>,
    /// For each reading thread, its channels with their writes, least recently read first.
    reads: Vec<Vec<(Channel, LastGranuleWrite)>>,
}

fn last_write_slot_of_granule(granule: u64) -> usize {
    (granule.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - LAST_WRITE_TABLE_SLOTS.ilog2())) as usize
}

impl Channels {
    /// The logical time: the number of writes recorded so far.
    pub fn write_count(&self) -> u64 {
        self.time
    }

    /// Records a write. `stack` is given for an atomic write without release ordering.
    pub fn record_write(&mut self, hb: &HappensBefore, end: End, stack: Option<u32>) {
        if self.writes.is_empty() {
            self.writes = vec![None; LAST_WRITE_TABLE_SLOTS];
        }
        self.time += 1;
        self.writes[last_write_slot_of_granule(end.granule)] = Some(LastGranuleWrite {
            end,
            epoch: hb.full_epoch(end.thread),
            time: self.time,
            stack,
        });
    }

    /// Records a read. If it reads another thread's write that happens-before does not order before it, records that pair as a channel.
    /// Call this after any acquire of the read has updated `hb`.
    pub fn record_read(&mut self, hb: &HappensBefore, end: End, acquires: bool, stack: impl FnOnce() -> u32) {
        let Some(&Some(write)) = self.writes.get(last_write_slot_of_granule(end.granule)) else {
            return;
        };
        let is_source = write.end.granule == end.granule && write.end.mask & end.mask != 0;
        if !is_source || write.end.thread == end.thread || hb.fully_ordered(end.thread, write.end.thread, write.epoch) {
            return;
        }
        if self.reads.len() <= end.thread.index() {
            self.reads.resize(end.thread.index() + 1, Vec::new());
        }
        let reads = &mut self.reads[end.thread.index()];
        let is_same = |(channel, old): &(Channel, LastGranuleWrite)| {
            channel.read_site == end.site && (old.end, old.stack) == (write.end, write.stack)
        };
        let channel = match reads.iter().rposition(is_same) {
            Some(at) => reads.remove(at).0,
            None => Channel {
                write_site: write.end.site,
                read_site: end.site,
                is_atomic: write.end.is_atomic && end.is_atomic,
                relaxed_write: write.stack,
                read_stack: stack(),
                acquires,
                is_superseded: false,
            },
        };
        for (earlier, _) in reads.iter_mut().filter(|(earlier, _)| earlier.read_site == end.site) {
            earlier.is_superseded |= earlier.write_site != write.end.site;
        }
        if reads.len() == MAX_UNORDERED_READS_PER_THREAD {
            reads.remove(0);
        }
        reads.push((channel, write));
    }

    /// The channels (unordered write-read pairs) through which `reader` has read what `writer` wrote after this epoch and
    /// [time](Self::time), earliest read first.
    pub fn unordered_reads_of_writes_after(
        &self,
        (writer, epoch, time): (ThreadId, Epoch, u64),
        reader: ThreadId,
    ) -> impl Iterator<Item = Channel> {
        let reads = self.reads.get(reader.index()).into_iter().flatten();
        reads
            .filter(move |(_, write)| write.end.thread == writer && write.epoch >= epoch && write.time > time)
            .map(|(channel, _)| *channel)
    }
}
