//! Recognises loop iterations (rounds) among the reads that a thread has made since it last changed anything.

use super::locations::SyncLocationRef;
use alloc::vec::Vec;
use deadheat_model::execution::RepeatedLoopRead;

/// The maximum number of reads in one iteration of a loop that can be recognised.
const MAX_READS_PER_ITERATION: usize = 32;

#[derive(Clone, Copy)]
pub struct ObservedRead {
    pub key: u32,
    pub target: SyncLocationRef,
    pub found: u64,
    pub event: u32,
}

impl ObservedRead {
    fn matches_stack_hash_and_address(&self, key: u32, target: SyncLocationRef) -> bool {
        (self.key, self.target.address) == (key, target.address)
    }
}

/// The loop iteration that is in progress, compared read by read with the previous iteration.
#[derive(Clone, Copy)]
struct LoopIterationComparison {
    /// The index of the previous loop iteration's read that is compared next. `last` is the index of that iteration's final read.
    next: usize,
    last: usize,
    /// Whether all reads of this iteration so far found the same values as those of the previous one.
    is_equal: bool,
    is_wait: bool,
}

#[derive(Default)]
pub struct RepeatedReadDetector {
    reads: Vec<ObservedRead>,
    round: Option<LoopIterationComparison>,
    /// The number of reads in the last loop iteration if it was equal to the one before it, and otherwise 0.
    equal_length: usize,
    /// The number of consecutive reads that found the same value as in the previous loop iteration.
    pub repeats: u32,
}

impl RepeatedReadDetector {
    pub fn clear(&mut self) {
        self.reads.clear();
        (self.round, self.equal_length, self.repeats) = (None, 0, 0);
    }

    /// The reads of the last loop iteration, if it equalled the one before it and this read would begin it for a third time.
    pub fn repeating_iteration_reads(&self, key: u32, target: SyncLocationRef) -> Option<&[ObservedRead]> {
        let round = &self.reads[self.reads.len() - self.equal_length..];
        round
            .first()
            .is_some_and(|first| first.matches_stack_hash_and_address(key, target))
            .then_some(round)
    }

    /// The distinct keys (hashes of call stacks) of the reads that repeat, sorted.
    pub fn repeating_read_stack_hashes(&self) -> Vec<u32> {
        let repeated = self.reads.iter().rev().take(self.repeats as usize);
        let mut keys: Vec<u32> = repeated.map(|read| read.key).collect();
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    /// Adds a read, and returns how it repeats one of the previous loop iteration, if it does. `is_spin` is whether it is in a known spin
    /// loop.
    pub fn record_read(&mut self, read: ObservedRead, is_spin: bool) -> Option<RepeatedLoopRead> {
        let is_wait = is_spin && self.repeating_iteration_reads(read.key, read.target).is_some();
        let going_on = self
            .round
            .filter(|round| self.reads[round.next].matches_stack_hash_and_address(read.key, read.target));
        let round = going_on.or_else(|| {
            let mut recent = self.reads.iter().rev().take(MAX_READS_PER_ITERATION);
            let last = self.reads.len().checked_sub(1)?;
            let next =
                last - recent.position(|earlier| earlier.matches_stack_hash_and_address(read.key, read.target))?;
            Some(LoopIterationComparison {
                next,
                last,
                is_equal: true,
                is_wait,
            })
        });
        self.reads.push(read);
        let Some(mut round) = round else {
            (self.round, self.equal_length, self.repeats) = (None, 0, 0);
            return None;
        };
        let previous = self.reads[round.next];
        let repeat = round.is_equal.then_some(RepeatedLoopRead {
            previous: previous.event,
            remaining: (round.last - round.next) as u32,
            is_wait: round.is_wait,
        });
        round.is_equal &= previous.found == read.found;
        self.repeats = if round.is_equal { self.repeats + 1 } else { 0 };
        let is_complete = round.next == round.last;
        self.equal_length = if is_complete && round.is_equal {
            self.reads.len() - 1 - round.last
        } else {
            0
        };
        self.round = (!is_complete).then_some(LoopIterationComparison {
            next: round.next + 1,
            ..round
        });
        repeat
    }
}
