//! Reads-from edges between critical sections (PWR; Sulzmann and Stadtmüller, MPLR 2020).
//!
//! The hybrid clock ignores locks, so an object that moves through a locked queue looks racy at every statement. The
//! full clock takes every unlock-to-lock edge, so it hides races behind locks that two threads merely happened to take
//! in turn. With [`HappensBefore::follow_reads`] the hybrid clock takes the edges in between: a thread that holds a lock
//! and reads a value that another thread wrote under the same lock is ordered after that thread's unlock. Write-write
//! and read-write conflicts give no edge. Every such edge is also an edge of the full clock, so no data race is hidden.
//!
//! The hybrid epoch then advances at the unlock of every section that has written, and a write's context identifies its
//! critical section. Sections that only read, as in a loop that polls, share their context.
//!
//! Cost: constant per unlock, plus a copy of the clock if the thread has learned something since its last unlock. A
//! read of another thread's value costs a binary search per common lock.

use crate::happens_before::HappensBefore;
use crate::lockset::{LockId, Lockset};
use crate::vector_clock::{Clocks, Epoch};
use alloc::rc::Rc;
use alloc::vec::Vec;
use deadheat_model::ThreadId;
use hashbrown::HashMap;
use rustc_hash::FxBuildHasher;

/// Unlocks kept per lock and thread. A value from an older section is taken to come from the oldest one kept.
const MAX_UNLOCKS: usize = 1 << 16;
/// Unlocks that are searched first.
const RECENT_UNLOCKS: usize = 8;
/// Locks of the writer that are compared with the reader's, and the reverse.
const MAX_LOCKS: usize = 8;

/// The limit of contexts. Each section has its own, but those of this mode take only 16 bytes.
const MAX_CONTEXTS: usize = 1 << 26;

/// The end of a critical section.
struct Unlock {
    /// The thread's epoch that ended here.
    epoch: Epoch,
    /// What the thread knew of other threads. Shared between unlocks while that does not change.
    others: Rc<Clocks>,
}

/// The critical sections that have ended.
#[derive(Default)]
pub(crate) struct Sections {
    /// In order of execution.
    unlocks: HashMap<(LockId, ThreadId), Vec<Unlock>, FxBuildHasher>,
    /// The latest copy of each thread's clock, with the version that it was made at.
    copies: Vec<Option<(u32, Rc<Clocks>)>>,
}

/// What a read means for the order of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadEdge {
    /// The value does not come from another thread's section of a lock that the reader holds.
    None,
    /// It does, and the reader was already ordered after that section.
    Known,
    /// It does, and the reader's clock has advanced.
    New,
}

impl HappensBefore {
    /// Adds reads-from edges to the hybrid clock from now on.
    pub fn follow_reads(&mut self) {
        self.sections.get_or_insert_default();
        self.contexts.limit = MAX_CONTEXTS;
    }

    /// A write in this context is recorded.
    #[inline]
    pub(crate) fn wrote(&mut self, context: u32) {
        let writer = self.contexts.get(context);
        if writer.lockset != Lockset::EMPTY
            && let Some(t) = self.threads.get_mut(writer.thread.index())
        {
            t.has_written_under_lock = true;
        }
    }

    /// Whether a read by `reader` of a value written in context `writer` can give an edge. Cheap.
    #[inline]
    pub fn may_read_from(&self, reader: ThreadId, writer: u32) -> bool {
        self.sections.is_some() && self.lockset(reader) != Lockset::EMPTY && {
            let writer = self.contexts.get(writer);
            writer.thread != reader && writer.lockset != Lockset::EMPTY
        }
    }

    /// `reader` reads a value that was written in context `writer` (0: never written). Call this before the access is
    /// checked.
    pub fn read_from(&mut self, reader: ThreadId, writer: u32) -> ReadEdge {
        if !self.may_read_from(reader, writer) {
            return ReadEdge::None;
        }
        let writer = self.contexts.get(writer);
        let held = self.held(reader);
        let innermost = &held[held.len().saturating_sub(MAX_LOCKS)..];
        let mut common = [None; MAX_LOCKS];
        for (slot, (lock, _)) in common.iter_mut().zip(self.locksets.locks(writer.lockset)) {
            *slot = innermost.iter().any(|held| held.lock == lock).then_some(lock);
        }
        let mut edge = ReadEdge::None;
        for lock in common.into_iter().flatten() {
            let Some((epoch, others)) = self.unlock_after(lock, writer.thread, writer.epoch) else {
                continue;
            };
            if !self.ordered(reader, writer.thread, epoch) {
                let mut clocks = Clocks::clone(&others);
                clocks.hybrid.set(writer.thread, epoch);
                self.learn(reader, &clocks, None, true);
                edge = ReadEdge::New;
            } else if edge == ReadEdge::None {
                edge = ReadEdge::Known;
            }
        }
        edge
    }

    /// The thread's first unlock of `lock` in or after `epoch`.
    fn unlock_after(&self, lock: LockId, thread: ThreadId, epoch: Epoch) -> Option<(Epoch, Rc<Clocks>)> {
        let unlocks = self.sections.as_ref()?.unlocks.get(&(lock, thread))?;
        // Most values were written in one of the last sections.
        let recent = unlocks.len().saturating_sub(RECENT_UNLOCKS);
        let unlocks = &unlocks[if unlocks.get(recent)?.epoch < epoch { recent } else { 0 }..];
        let unlock = unlocks.get(unlocks.partition_point(|unlock| unlock.epoch < epoch))?;
        Some((unlock.epoch, unlock.others.clone()))
    }

    /// The thread's outermost hold of `lock` ends.
    #[inline]
    pub(crate) fn section_ends(&mut self, thread: ThreadId, lock: LockId) {
        if self.sections.is_some() && self.threads[thread.index()].has_written_under_lock {
            self.record_unlock(thread, lock);
        }
    }

    fn record_unlock(&mut self, thread: ThreadId, lock: LockId) {
        let Some(sections) = &mut self.sections else { return };
        let t = &mut self.threads[thread.index()];
        if sections.copies.len() <= thread.index() {
            sections.copies.resize(thread.index() + 1, None);
        }
        let latest = &mut sections.copies[thread.index()];
        let others = match latest {
            Some((version, copy)) if *version == t.version => copy.clone(),
            _ => {
                let copy = Rc::new(Clocks {
                    hybrid: t.clocks.hybrid.clone(),
                    ..Clocks::default()
                });
                *latest = Some((t.version, copy.clone()));
                copy
            }
        };
        let unlocks = sections.unlocks.entry((lock, thread)).or_default();
        if unlocks.len() == MAX_UNLOCKS {
            unlocks.drain(..MAX_UNLOCKS / 2);
        }
        let epoch = t.clocks.hybrid.get(thread);
        unlocks.push(Unlock { epoch, others });
        t.clocks.hybrid.advance(thread);
        t.has_written_under_lock = t.lockset != Lockset::EMPTY;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Keep;
    use deadheat_model::{LockMode, ObjectId, ObjectKind};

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
        hb.mark_used(context);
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
    fn sections_that_only_read_share_a_context() {
        let (mut hb, [queue, _]) = run();
        write_under(&mut hb, A, queue);
        let contexts = hb.contexts().count();
        for _ in 0..100 {
            hb.acquired(A, queue, LockMode::Write);
            let context = hb.context(A, false);
            hb.mark_used(context);
            hb.released(A, queue, LockMode::Write);
        }
        assert_eq!(hb.contexts().count(), contexts + 1);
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
