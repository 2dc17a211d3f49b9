//! Caches how relaxed writes after a release fence change the synchronisation state of a granule (8-byte block).
//!
//! Each such write gives the fence's clock to its location. In a loop over an array most granules have the same state before
//! the write, and so the same afterwards. They share it ([`crate::atomic_table`]), and a write only changes an index.

use crate::atomic_table::{Atomics, GranuleStateIndex};
use crate::atomics::{AtomicEvent, AtomicKind};
use crate::happens_before::HappensBefore;
use alloc::vec::Vec;
use deadheat_model::{MemoryOrder, ThreadId};

/// The number of slots in the cache of writes. A loop over an array of bytes makes a few hundred different writes.
const WRITE_CACHE_SLOTS: usize = 4096;
/// The number of slots in the table that finds granule states by their contents.
const STATE_DEDUP_TABLE_SLOTS: usize = 1024;
/// The number of consecutive writes without a clock change after which writes are cached. Caching makes granules share states, and a shared
/// state must be copied when another kind of write comes, which would slow down reference counts.
const MIN_WRITES_BEFORE_CACHING: u32 = 16;

/// The cache key of a relaxed write after a release fence: everything that the write's effect depends on.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Key {
    /// The number that identifies the thread's last release fence. It is never 0.
    release_fence_id: u64,
    pub before: GranuleStateIndex,
    /// The write's offset and size in the granule, and whether it is a plain store or a read-modify-write, packed into bits.
    packed_access: u32,
}

impl Key {
    #[inline(always)]
    fn cache_slot_index(self) -> usize {
        ((self.before << 8 ^ self.packed_access).wrapping_mul(0x9e37_79b1) >> (32 - WRITE_CACHE_SLOTS.ilog2())) as usize
    }
}

/// A cache of the state changes that relaxed writes after a release fence cause, so that repeating such a write only changes an index.
#[derive(Default)]
pub(crate) struct FencedWrites {
    /// The cached writes, each with the index of the resulting granule state. Each entry holds a reference to the states before and after
    /// its write. Empty until the first write.
    cached_writes: Vec<(Key, GranuleStateIndex)>,
    /// The cache entry that the last write used or added.
    last: (Key, GranuleStateIndex),
    /// A hash table that finds an equal granule state to share. It holds state indices, by a hash of the contents that each state had when
    /// it was entered, and holds no references to those states.
    states_by_hash: Vec<GranuleStateIndex>,
    /// The value of [`HappensBefore::changes`] at the last write, and the number of consecutive writes that saw that same value.
    streak: (u64, u32),
}

impl FencedWrites {
    /// Looks a write up in the cache. If the thread has made an equal write before, returns the index of the granule's state after the
    /// write. The thread has then already read whatever this write reads.
    #[inline(always)]
    pub fn find(&mut self, key: Key) -> Option<GranuleStateIndex> {
        self.last = *self
            .cached_writes
            .get(key.cache_slot_index())
            .filter(|(known, _)| *known == key)?;
        Some(self.last.1)
    }

    /// Counts a write that missed the cache. Returns whether enough writes came in a row, without a clock change, to start caching.
    pub fn is_warm(&mut self, changes: u64) -> bool {
        let earlier = if self.streak.0 == changes { self.streak.1 } else { 0 };
        self.streak = (changes, earlier.saturating_add(1));
        earlier >= MIN_WRITES_BEFORE_CACHING
    }

    /// Makes the granule (8-byte block) share the state that an earlier write has produced, if that state equals its own. Otherwise the
    /// states of an array would split further in each pass over it.
    pub fn merge(&mut self, atomics: &mut Atomics, granule: u64) {
        self.states_by_hash.resize(STATE_DEDUP_TABLE_SLOTS, 0);
        let own = atomics.state_index_without_fallback(granule);
        let result =
            &mut self.states_by_hash[(atomics.at(own).hash() >> (64 - STATE_DEDUP_TABLE_SLOTS.ilog2())) as usize];
        match atomics.at(*result).is_like(atomics.at(own)) {
            true => atomics.assign(granule, *result),
            false => *result = own,
        }
    }

    /// Caches the effect of a write that has just been made to this granule (8-byte block). The caller must have added a reference to the
    /// state before the write.
    pub fn remember(&mut self, atomics: &mut Atomics, key: Key, granule: u64) {
        let after = atomics.state_index_without_fallback(granule);
        atomics.retain(after);
        self.cached_writes.resize(WRITE_CACHE_SLOTS, Default::default());
        self.last = (key, after);
        let (old, old_after) = core::mem::replace(&mut self.cached_writes[key.cache_slot_index()], self.last);
        atomics.drop_state_reference(old.before);
        atomics.drop_state_reference(old_after);
        atomics.index_reuse_count += u64::from(old.release_fence_id == key.release_fence_id);
    }
}

/// Identifies the release sequences of a granule (8-byte block). Granules with equal values behave alike in atomic operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AtomicState(GranuleStateIndex);

impl AtomicState {
    /// The index of this state in the table of atomic locations, for use in hashing.
    #[inline(always)]
    pub fn state_table_index(self) -> u32 {
        self.0
    }
}

impl HappensBefore {
    /// The current release-sequence state of the granule (8-byte block) that contains this address.
    #[inline(always)]
    pub fn atomic_state_at(&mut self, address: u64) -> AtomicState {
        AtomicState(self.atomics.state_index_without_fallback(address & !7))
    }

    /// Call this after a load or a relaxed write has found the granule (8-byte block) at `address` in state `before`. Returns whether the
    /// same operation by this thread may take a fast path, by just calling [`set_atomic_state`](Self::set_atomic_state), on any granule in
    /// that state. That holds until [`changes`](Self::changes) or [`state_index_reuse_count`](Self::state_index_reuse_count) grows.
    pub fn can_reuse_atomic_transition(&mut self, thread: ThreadId, address: u64, before: AtomicState) -> bool {
        let after = self.atomic_state_at(address);
        let fence = self.threads[thread.index()].fence_number;
        let (key, place) = self.fenced_writes.last;
        let is_remembered = (key.release_fence_id, key.before, place) == (fence, before.0, after.0);
        // Other addresses may differ: a known word is a lock.
        let is_special = self.atomics.overflowed > 0 || !self.known_words.is_empty() && before != after;
        !is_special && self.atomics.get(address & !7).words.is_empty() && (before == after || is_remembered)
    }

    /// Sets the state of the granule (8-byte block) that contains this address. This is the fast path for an atomic operation that
    /// [`can_reuse_atomic_transition`](Self::can_reuse_atomic_transition) has allowed.
    #[inline(always)]
    pub fn set_atomic_state(&mut self, address: u64, state: AtomicState) {
        self.atomics.assign(address & !7, state.0);
    }

    /// A counter that grows whenever the index in an [`AtomicState`] may be reused for another state, which invalidates cached values.
    #[inline(always)]
    pub fn state_index_reuse_count(&self) -> u64 {
        self.atomics.index_reuse_count
    }

    /// The cache key for this atomic operation, if it is a relaxed write after a release fence and its effect depends only on the state of
    /// its granule (8-byte block).
    #[inline(always)]
    pub(crate) fn fenced_write(&mut self, thread: ThreadId, event: &AtomicEvent) -> Option<Key> {
        if event.order != MemoryOrder::Relaxed || !event.writes() {
            return None;
        }
        let (fence, offset) = (self.threads[thread.index()].fence_number, event.address as u32 & 7);
        let is_special = self.histories.is_some() || self.unseen.is_some() || self.atomics.overflowed > 0;
        let is_word = || !self.known_words.is_empty() && self.known_words.contains(&event.address);
        if fence == 0 || offset + event.size > 8 || is_special || is_word() {
            return None;
        }
        Some(Key {
            release_fence_id: fence,
            before: self.atomics.state_index_without_fallback(event.address & !7),
            packed_access: offset | event.size << 3 | u32::from(event.kind == AtomicKind::Store) << 7,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Keep;
    use MemoryOrder::{Acquire, Relaxed, Release};

    const WRITER: ThreadId = ThreadId(1);

    fn event(address: u64, kind: AtomicKind, order: MemoryOrder) -> AtomicEvent {
        AtomicEvent {
            address,
            size: 4,
            kind,
            order,
            before: None,
        }
    }

    /// Whether a new thread that acquires from this address is ordered after that epoch of the writer.
    fn gives(hb: &mut HappensBefore, address: u64, epoch: u32) -> bool {
        let reader = ThreadId(hb.threads.len() as u32);
        hb.atomic(reader, event(address, AtomicKind::Load, Acquire));
        hb.fully_ordered(reader, WRITER, epoch)
    }

    #[test]
    fn counters_share_their_state_and_each_still_changes_alone() {
        let mut hb = HappensBefore::new(Keep::Both);
        hb.created(ThreadId::MAIN, WRITER);
        let pass = |hb: &mut HappensBefore, end: u64| {
            let epoch = hb.full_epoch(WRITER);
            hb.fence(WRITER, Release);
            for address in (0..end).step_by(4) {
                hb.atomic(WRITER, event(address, AtomicKind::Update, Relaxed));
            }
            epoch
        };
        let (first, second) = (pass(&mut hb, 40_000), pass(&mut hb, 20_004));
        assert!(gives(&mut hb, 20_000, second) && !gives(&mut hb, 20_004, second) && gives(&mut hb, 20_004, first));
        // Each pass splits the array elsewhere.
        let last = (1..200).map(|n| (pass(&mut hb, 40 * n), pass(&mut hb, 20_004))).last();
        let second = last.unwrap().1;
        let state = |address| hb.atomic_state_at(address).state_table_index();
        let states: alloc::collections::BTreeSet<u32> = (0..40_000).step_by(8).map(state).collect();
        assert!(states.len() < 30, "5,000 granules have {} states", states.len());
        hb.atomic(ThreadId::MAIN, event(800, AtomicKind::Store, Relaxed));
        hb.forgotten(900, 1000);
        let given = [796, 800, 804, 896, 900, 1896, 1900].map(|address| gives(&mut hb, address, second));
        assert_eq!(given, [true, false, true, true, false, false, true]);
    }
}
