//! Run 2: how the second thread of a race has learned that the first one made its access.
//!
//! A *channel* is a write and a read of its value in another thread, which happens-before leaves unordered. They are either a
//! race themselves, or atomic with too weak an ordering. Data that is published through a channel races too, and the report uses
//! the channel to show all of that as one bug. The tables are bounded, and a channel that they have lost is not reported.

use crate::happens_before::HappensBefore;
use crate::vector_clock::Epoch;
use alloc::{vec, vec::Vec};
use deadheat_model::ThreadId;

/// The granules whose last write is kept.
const WRITES: usize = 4096;
/// The channels that are kept for each reading thread.
const READS: usize = 32;

/// An access at one end of a channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    /// The thread that makes it.
    pub thread: ThreadId,
    /// The caller's number of the statement.
    pub site: u64,
    /// The granule that it touches.
    pub granule: u64,
    /// The bytes of the granule that it touches.
    pub mask: u8,
    /// Whether it is atomic.
    pub is_atomic: bool,
}

/// See the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Channel {
    /// The site of the write.
    pub write: u64,
    /// The site of the read.
    pub read: u64,
    /// Whether both are atomic.
    pub is_atomic: bool,
    /// The caller's number of the write's stack, if that is atomic and does not release.
    pub relaxed_write: Option<u32>,
    /// The caller's number of the read's stack.
    pub read_stack: u32,
    /// Whether the read acquires.
    pub acquires: bool,
    /// Whether the read has since found the value of another statement, so that it may have been waiting for that one.
    pub is_superseded: bool,
}

#[derive(Clone, Copy)]
struct Write {
    end: End,
    epoch: Epoch,
    time: u64,
    stack: Option<u32>,
}

/// The recent writes, and the channels through which each thread has read.
#[derive(Default)]
pub struct Channels {
    time: u64,
    writes: Vec<Option<Write>>,
    /// By reading thread, in the order of the last reads.
    reads: Vec<Vec<(Channel, Write)>>,
}

fn slot(granule: u64) -> usize {
    (granule.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - WRITES.ilog2())) as usize
}

impl Channels {
    /// The number of writes so far.
    pub fn time(&self) -> u64 {
        self.time
    }

    /// Notes a write. An atomic one that does not release comes with its stack.
    pub fn write(&mut self, hb: &HappensBefore, end: End, stack: Option<u32>) {
        if self.writes.is_empty() {
            self.writes = vec![None; WRITES];
        }
        self.time += 1;
        self.writes[slot(end.granule)] = Some(Write {
            end,
            epoch: hb.full_epoch(end.thread),
            time: self.time,
            stack,
        });
    }

    /// Notes a read, after it has acquired what it acquires.
    pub fn read(&mut self, hb: &HappensBefore, end: End, acquires: bool, stack: impl FnOnce() -> u32) {
        let Some(&Some(write)) = self.writes.get(slot(end.granule)) else {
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
        let is_same = |(channel, old): &(Channel, Write)| {
            channel.read == end.site && (old.end, old.stack) == (write.end, write.stack)
        };
        let channel = match reads.iter().rposition(is_same) {
            Some(at) => reads.remove(at).0,
            None => Channel {
                write: write.end.site,
                read: end.site,
                is_atomic: write.end.is_atomic && end.is_atomic,
                relaxed_write: write.stack,
                read_stack: stack(),
                acquires,
                is_superseded: false,
            },
        };
        for (earlier, _) in reads.iter_mut().filter(|(earlier, _)| earlier.read == end.site) {
            earlier.is_superseded |= earlier.write != write.end.site;
        }
        if reads.len() == READS {
            reads.remove(0);
        }
        reads.push((channel, write));
    }

    /// The channels through which `reader` has read what `writer` wrote after this epoch and [time](Self::time), earliest read first.
    pub fn after(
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
