//! Reads-from edges between critical sections (PWR; Sulzmann and Stadtmüller, MPLR 2020).
//!
//! The hybrid clock ignores locks, so an object that moves through a locked queue looks racy at every statement. The
//! full clock takes every unlock-to-lock edge, so it hides races behind locks that two threads merely happened to take
//! in turn. With [`HappensBefore::follow_reads`] the hybrid clock takes the edges in between: a thread that holds a lock
//! and reads a value that another thread wrote under the same lock is ordered after that thread's unlock. Write-write
//! and read-write conflicts give no edge, nor do two sections that both hold the lock for reading. Every such edge is also an
//! edge of the full clock, so no data race is hidden.
//!
//! The hybrid epoch then advances at the unlock of every section that has written, and a write's context identifies its
//! critical section. Sections that only read, as in a loop that polls, share their context.
//!
//! Cost: constant per unlock, plus a copy of the clock if the thread has learned something since its last unlock. Unlocks are kept
//! with the pages of contexts. A value from an older section is taken to come from the oldest one that is kept.

use crate::context::EPOCHS;
use crate::happens_before::HappensBefore;
use crate::locks::Held;
use crate::lockset::{LockId, Lockset};
use crate::vector_clock::{Epoch, VectorClock};
use alloc::vec::Vec;
use deadheat_model::{LockMode, ThreadId};

/// The maximum number of the reader's held locks, innermost first, that are checked for a reads-from edge.
const MAX_HELD_LOCKS_CHECKED: usize = 8;
/// How many pages of the writing thread's access contexts (records of epoch and lockset) are searched for its unlock. The limit does not
/// apply if the unlock is certain to give a new reads-from edge.
const MAX_UNLOCK_SEARCH_PAGES: usize = 2;

/// The end of a critical section.
#[derive(Clone, Copy)]
struct Unlock {
    lock: LockId,
    mode: LockMode,
    /// The thread's epoch that ended here.
    epoch: Epoch,
    /// The index in `Unlocks::clocks` of the thread's vector clock at this unlock.
    clock: u32,
}

/// The unlocks, in order, of one thread's critical sections that wrote to memory. One value covers one block of consecutive epochs of that
/// thread.
#[derive(Default)]
pub(crate) struct Unlocks {
    list: Vec<Unlock>,
    /// For each epoch in the block of epochs that `list` covers, a lower bound on the number of unlocks before it, from which a search can
    /// start. Empty until the first unlock.
    unlocks_before_epoch: Vec<u8>,
    /// A filter with one bit for each lock in `list`, at the lock's number modulo 64.
    lock_filter: u64,
    /// Copies of the thread's clock. The first `clocks_in_use` are in use, and the last of those was made at the clock's version `version`.
    clocks: Vec<VectorClock>,
    clocks_in_use: usize,
    version: u32,
}

impl Unlocks {
    pub fn clear(&mut self) {
        self.list.clear();
        self.unlocks_before_epoch.fill(0);
        (self.lock_filter, self.clocks_in_use) = (0, 0);
    }

    #[inline(always)]
    pub fn begin_epoch(&mut self, offset: usize) {
        if let Some(before) = self.unlocks_before_epoch.get_mut(offset) {
            *before = self.list.len().min(u8::MAX.into()) as u8;
        }
    }

    #[inline(always)]
    fn record_unlock(&mut self, (lock, mode): (LockId, LockMode), epoch: Epoch, clock: &VectorClock, version: u32) {
        if self.clocks_in_use == 0 || self.version != version {
            if self.clocks.len() == self.clocks_in_use {
                self.clocks.push(VectorClock::new());
                self.unlocks_before_epoch.resize(EPOCHS, 0);
            }
            self.clocks[self.clocks_in_use].copy_from(clock);
            (self.clocks_in_use, self.version) = (self.clocks_in_use + 1, version);
        }
        self.lock_filter |= 1 << (lock.0 % 64);
        self.list.push(Unlock {
            lock,
            mode,
            epoch,
            clock: self.clocks_in_use as u32 - 1,
        });
    }

    /// Finds the first unlock in or after `epoch` that ends a critical section which excludes `held`, and returns its epoch and clock.
    /// `epoch` is the epoch at `offset` in the block, or an earlier one.
    #[inline(always)]
    fn find_conflicting_unlock(&self, held: &Held, epoch: Epoch, offset: usize) -> Option<(Epoch, &VectorClock)> {
        let lock = held.lock;
        let skipped = *self
            .unlocks_before_epoch
            .get(offset)
            .filter(|_| self.lock_filter >> (lock.0 % 64) & 1 == 1)?;
        let mut later = self.list[skipped.into()..].iter();
        let unlock = later.find(|unlock| {
            unlock.lock == lock && unlock.epoch >= epoch && are_mutually_exclusive(held.mode, unlock.mode)
        })?;
        Some((unlock.epoch, &self.clocks[unlock.clock as usize]))
    }
}

/// Whether two threads cannot hold a lock in these modes at once.
#[inline(always)]
fn are_mutually_exclusive(one: LockMode, other: LockMode) -> bool {
    one == LockMode::Write || other == LockMode::Write
}

/// Whether a read under a lock is ordered after the critical section of another thread that wrote the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadEdge {
    /// The value does not come from another thread's section of a lock that the reader holds.
    None,
    /// The value comes from another thread's critical section of a lock that the reader holds, and the reader was already ordered after it.
    Known,
    /// The value comes from another thread's critical section of a lock that the reader holds, and the reader's clock has advanced.
    New,
}

impl HappensBefore {
    /// Enables reads-from edges: from now on, reading under a lock what another thread wrote under that lock orders the reader after the
    /// writer's unlock. The edges go into the hybrid clock, which otherwise ignores locks.
    pub fn follow_reads(&mut self) {
        self.follows_reads = true;
    }

    /// Notes a write made in this access context (the index of a record of thread, epoch and lockset). If the write was made under a lock,
    /// the end of that critical section will be recorded.
    #[inline(always)]
    pub fn wrote(&mut self, context: u32) {
        let writer = self.contexts.get(context);
        if writer.lockset != Lockset::EMPTY
            && let Some(t) = self.threads.get_mut(writer.thread.index())
        {
            t.has_written_under_lock = true;
        }
    }

    /// A cheap test of whether a read by `reader` can give a reads-from edge. The value must have been written by another thread, and both
    /// threads must hold locks. `writer` is the index of the write's context (thread, epoch and lockset).
    #[inline(always)]
    pub fn may_read_from(&self, reader: ThreadId, writer: u32) -> bool {
        self.follows_reads && writer != 0 && self.lockset(reader) != Lockset::EMPTY && {
            let writer = self.contexts.get(writer);
            writer.thread != reader && writer.lockset != Lockset::EMPTY
        }
    }

    /// Orders `reader` after the critical section that wrote the value that it reads, if both hold a common lock. `writer` is the index of
    /// the write's context (thread, epoch and lockset), or 0 if there was no write. Call this before the access is checked for races.
    pub fn read_from(&mut self, reader: ThreadId, writer: u32) -> ReadEdge {
        if !self.may_read_from(reader, writer) {
            return ReadEdge::None;
        }
        let (written, t) = (self.contexts.get(writer), &mut self.threads[reader.index()]);
        let mut edge = ReadEdge::None;
        for held in &t.held[t.held.len().saturating_sub(MAX_HELD_LOCKS_CHECKED)..] {
            let is_common = written.lockset == t.lockset && held.mode == LockMode::Write
                || written.lockset == Lockset::UNKNOWN
                || [LockMode::Write, LockMode::Read].into_iter().any(|mode| {
                    are_mutually_exclusive(held.mode, mode) && self.locksets.contains(written.lockset, held.lock, mode)
                });
            let is_new = written.lockset != Lockset::UNKNOWN && t.clocks.hybrid.get(written.thread) < written.epoch;
            let pages = if !is_common {
                0
            } else if is_new {
                usize::MAX
            } else {
                MAX_UNLOCK_SEARCH_PAGES
            };
            let mut pages = self.contexts.unlocks_after(writer).take(pages);
            let Some((epoch, others)) =
                pages.find_map(|(page, offset)| page.find_conflicting_unlock(held, written.epoch, offset))
            else {
                continue;
            };
            // A later unlock stands in for one that is gone, and adds no order if the write has it.
            let needed = if written.lockset == Lockset::UNKNOWN {
                written.epoch
            } else {
                epoch
            };
            if t.clocks.hybrid.get(written.thread) < needed {
                t.clocks.hybrid.join(others);
                t.clocks.hybrid.set(written.thread, epoch);
                edge = ReadEdge::New;
            } else if edge == ReadEdge::None {
                edge = ReadEdge::Known;
            }
        }
        if edge == ReadEdge::New {
            self.new_version(reader);
            self.changes += 1;
        }
        edge
    }

    /// Handles the thread's outermost unlock of `lock`. If the critical section wrote to memory, records the unlock and advances the
    /// thread's epoch.
    #[inline(always)]
    pub(crate) fn section_ends(&mut self, thread: ThreadId, lock: LockId, mode: LockMode) {
        let t = &mut self.threads[thread.index()];
        if self.follows_reads && t.has_written_under_lock {
            if let Some(unlocks) = self.contexts.next_unlocks(thread) {
                unlocks.record_unlock((lock, mode), t.clocks.hybrid.get(thread), &t.clocks.hybrid, t.version);
            }
            t.clocks.hybrid.advance(thread);
            t.has_written_under_lock = t.lockset != Lockset::EMPTY;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Keep;
    use deadheat_model::{ObjectId, ObjectKind};

    const A: ThreadId = ThreadId(1);
    const B: ThreadId = ThreadId(2);

    fn run() -> (HappensBefore, [LockId; 2]) {
        let mut hb = HappensBefore::new(Keep::Both);
        hb.follow_reads();
        hb.created(ThreadId::MAIN, A);
        hb.created(ThreadId::MAIN, B);
        let locks = [8, 16].map(|address| hb.lock(ObjectKind::Mutex, ObjectId { address, generation: 0 }));
        (hb, locks)
    }

    /// A critical section with one write; returns the write's context.
    fn write_under(hb: &mut HappensBefore, thread: ThreadId, lock: LockId) -> u32 {
        hb.acquired(thread, lock, LockMode::Write);
        let context = hb.context(thread, false);
        hb.wrote(context);
        hb.released(thread, lock, LockMode::Write);
        context
    }

    #[test]
    fn a_read_orders_what_came_before_the_writers_unlock_and_nothing_later() {
        let (mut hb, [queue, _]) = run();
        let before = hb.hybrid_epoch(A);
        let first = write_under(&mut hb, A, queue);
        let between = hb.hybrid_epoch(A);
        write_under(&mut hb, A, queue);
        hb.acquired(B, queue, LockMode::Write);
        assert!(!hb.ordered(B, A, before), "taking the lock is no edge");
        assert_eq!(hb.read_from(B, first), ReadEdge::New);
        assert!(hb.ordered(B, A, before));
        assert!(!hb.ordered(B, A, between), "the second section was not read from");
        assert_eq!(hb.read_from(B, first), ReadEdge::Known);
    }

    #[test]
    fn a_read_without_the_writers_lock_gives_no_edge() {
        let (mut hb, [queue, other]) = run();
        let written = write_under(&mut hb, A, queue);
        assert_eq!(hb.read_from(B, written), ReadEdge::None);
        hb.acquired(B, other, LockMode::Write);
        assert_eq!(hb.read_from(B, written), ReadEdge::None);
    }

    #[test]
    fn one_of_the_sections_must_exclude_the_other() {
        use LockMode::{Read, Write};
        for (writers, readers, edge) in [
            (Read, Read, ReadEdge::None),
            (Read, Write, ReadEdge::New),
            (Write, Read, ReadEdge::New),
        ] {
            let (mut hb, [lock, _]) = run();
            hb.acquired(A, lock, writers);
            let written = hb.context(A, false);
            hb.wrote(written);
            hb.released(A, lock, writers);
            // The value does not come from this section.
            write_under(&mut hb, A, lock);
            hb.acquired(B, lock, readers);
            assert_eq!(hb.read_from(B, written), edge, "{writers:?} {readers:?}");
        }
    }

    #[test]
    fn sections_that_only_read_share_a_context() {
        let (mut hb, [queue, _]) = run();
        write_under(&mut hb, A, queue);
        let section = |_| {
            hb.acquired(A, queue, LockMode::Write);
            let context = hb.context(A, false);
            hb.released(A, queue, LockMode::Write);
            (context, hb.context(A, false))
        };
        let contexts: Vec<_> = (0..100).map(section).collect();
        assert!(contexts.iter().all(|pair| *pair == contexts[0]));
    }

    #[test]
    fn a_value_whose_section_is_forgotten_still_gives_an_edge_and_memory_stays_bounded() {
        let (mut hb, [queue, other]) = run();
        let (before, first) = (hb.hybrid_epoch(A), write_under(&mut hb, A, queue));
        let last = (0..1_000_000).fold(0, |_, _| write_under(&mut hb, A, queue));
        assert_eq!(hb.context_of(first).lockset, Lockset::UNKNOWN);
        assert!(hb.contexts().pages() < 3000);
        hb.acquired(B, other, LockMode::Write);
        assert_eq!(hb.read_from(B, first), ReadEdge::None);
        hb.acquired(B, queue, LockMode::Write);
        assert_eq!(hb.read_from(B, first), ReadEdge::New);
        assert!(hb.ordered(B, A, before) && !hb.ordered(B, A, hb.context_of(last).epoch));
    }

    #[test]
    fn a_section_may_span_many_blocks_of_contexts() {
        let (mut hb, [outer, inner]) = run();
        hb.acquired(A, outer, LockMode::Write);
        let first = write_under(&mut hb, A, inner);
        let last = (0..10_000).fold(0, |_, _| write_under(&mut hb, A, inner));
        hb.released(A, outer, LockMode::Write);
        hb.acquired(B, outer, LockMode::Write);
        assert_eq!(hb.read_from(B, first), ReadEdge::New);
        assert!(hb.ordered(B, A, hb.context_of(last).epoch));
    }

    #[test]
    fn a_write_under_two_locks_ends_both_sections() {
        let (mut hb, [outer, inner]) = run();
        hb.acquired(A, outer, LockMode::Write);
        let written = write_under(&mut hb, A, inner);
        hb.released(A, outer, LockMode::Write);
        let later = hb.hybrid_epoch(A);
        write_under(&mut hb, A, outer);
        hb.acquired(B, outer, LockMode::Write);
        assert_eq!(hb.read_from(B, written), ReadEdge::New);
        assert!(!hb.ordered(B, A, later));
    }

    #[test]
    fn edges_are_transitive() {
        let (mut hb, [first, second]) = run();
        let before = hb.hybrid_epoch(A);
        let from_a = write_under(&mut hb, A, first);
        hb.acquired(B, first, LockMode::Write);
        hb.read_from(B, from_a);
        hb.released(B, first, LockMode::Write);
        let from_b = write_under(&mut hb, B, second);
        hb.acquired(ThreadId::MAIN, second, LockMode::Write);
        hb.read_from(ThreadId::MAIN, from_b);
        assert!(hb.ordered(ThreadId::MAIN, A, before));
    }
}
