//! The state of all atomic locations, by address.
//!
//! Granules (aligned 8-byte blocks) with the same state can share one [`Granule`], which is copied on write. An array of counters then
//! costs four bytes per granule. A shared state has no lock words (atomics used as locks), since each of those stores its address.

use crate::atomics::{Granule, parts};
use crate::lock_word::Word;
use alloc::{vec, vec::Vec};
use hashbrown::HashMap;
use rustc_hash::FxBuildHasher;

/// The index of a granule's state in the table of atomic locations.
pub(crate) type GranuleStateIndex = u32;

/// The state index of every granule (8-byte block) that has no recorded synchronisation state. The state at this index stays empty.
const EMPTY_STATE_INDEX: GranuleStateIndex = 0;
/// The index of the single state that is shared by all granules (8-byte blocks) added after the table reached its limit.
const OVERFLOW_STATE_INDEX: GranuleStateIndex = 1;

/// The number of 8-byte granules in a line, the unit in which the table maps addresses to states.
const GRANULES_PER_LINE: usize = 16;
const BYTES_PER_LINE: u64 = 8 * GRANULES_PER_LINE as u64;
/// The number of entries in the cache of recently used lines (128-byte blocks of addresses), which are found without hashing.
const LINE_CACHE_SLOTS: usize = 16;
/// The number of buckets in the counting filter that lets most frees skip the hash table look-up.
const COUNTING_FILTER_BUCKETS: usize = 4096;

#[derive(Default)]
struct RefCountedGranuleState {
    granule: Granule,
    /// The reference count: the granules (8-byte blocks) that have this state, plus the entries of the `FencedWrites` cache that refer to
    /// it.
    references: u32,
}

/// The synchronisation state of all atomic locations, by address. Granules (8-byte blocks) can share a state, with copy on write.
pub(crate) struct Atomics {
    /// The maximum number of states in the table.
    pub limit: usize,
    /// The number of operations on granules that got no state of their own, because the table had reached its limit.
    pub overflowed: u64,
    /// The number of times that a state index may have changed its meaning: its state was freed, or an entry of the `FencedWrites` cache
    /// that referred to it was evicted.
    pub index_reuse_count: u64,
    states: Vec<RefCountedGranuleState>,
    free_state_indices: Vec<GranuleStateIndex>,
    /// For each line of memory, the state indices of its granules. The first element stands for every line without a state.
    lines: Vec<[GranuleStateIndex; GRANULES_PER_LINE]>,
    free_line_indices: Vec<u32>,
    /// Indices of `lines`, by address divided by [`BYTES_PER_LINE`].
    index: HashMap<u64, u32, FxBuildHasher>,
    line_cache: [(u64, u32); LINE_CACHE_SLOTS],
    /// A counting filter: the number of lines in the table for each hash bucket.
    filter: Vec<u32>,
    /// The address and state index of the granule that was looked up last.
    last_lookup: (u64, GranuleStateIndex),
}

fn filter_bucket_of_line(line: u64) -> usize {
    (line ^ line >> 12) as usize % COUNTING_FILTER_BUCKETS
}

fn granule_index_in_line(granule: u64) -> usize {
    (granule / 8) as usize % GRANULES_PER_LINE
}

impl Atomics {
    pub fn new() -> Atomics {
        Atomics {
            limit: 1 << 21,
            overflowed: 0,
            index_reuse_count: 0,
            states: vec![RefCountedGranuleState::default(), RefCountedGranuleState::default()],
            free_state_indices: Vec::new(),
            lines: vec![[EMPTY_STATE_INDEX; GRANULES_PER_LINE]],
            free_line_indices: Vec::new(),
            index: HashMap::default(),
            line_cache: [(u64::MAX, 0); LINE_CACHE_SLOTS],
            filter: vec![0; COUNTING_FILTER_BUCKETS],
            last_lookup: (u64::MAX, EMPTY_STATE_INDEX),
        }
    }

    /// The peak number of states that were in use at once.
    pub fn most_states(&self) -> usize {
        self.states.len() - 1 - OVERFLOW_STATE_INDEX as usize
    }

    #[inline(always)]
    fn cached_line_index(&mut self, number: u64) -> usize {
        let slot = number as usize % LINE_CACHE_SLOTS;
        if self.line_cache[slot].0 != number {
            self.load_line_into_cache(number);
        }
        self.line_cache[slot].1 as usize
    }

    #[inline(never)]
    fn load_line_into_cache(&mut self, number: u64) {
        self.line_cache[number as usize % LINE_CACHE_SLOTS] = (number, self.index.get(&number).copied().unwrap_or(0));
    }

    /// The index of the granule's own state, or `EMPTY_STATE_INDEX` if it has none. Never returns the shared `OVERFLOW_STATE_INDEX` state.
    #[inline(always)]
    pub fn state_index_without_fallback(&mut self, granule: u64) -> GranuleStateIndex {
        if self.last_lookup.0 != granule {
            let line = self.cached_line_index(granule / BYTES_PER_LINE);
            self.last_lookup = (granule, self.lines[line][granule_index_in_line(granule)]);
        }
        self.last_lookup.1
    }

    /// The index of the state that describes the granule: its own, else the overflow state if the table has overflowed, else `None`.
    #[inline(always)]
    pub fn place(&mut self, granule: u64) -> Option<GranuleStateIndex> {
        match self.state_index_without_fallback(granule) {
            EMPTY_STATE_INDEX => (self.overflowed > 0).then_some(OVERFLOW_STATE_INDEX),
            place => Some(place),
        }
    }

    /// The granule state with this index.
    #[inline(always)]
    pub fn at(&self, place: GranuleStateIndex) -> &Granule {
        &self.states[place as usize].granule
    }

    /// The granule state with this index, for changing its lock words (atomics used as locks).
    #[inline(always)]
    pub fn at_mut(&mut self, place: GranuleStateIndex) -> &mut Granule {
        &mut self.states[place as usize].granule
    }

    /// The synchronisation state of the 8-byte granule at this address. It is empty if the granule has none; the shared overflow state is
    /// never returned.
    #[inline(always)]
    pub fn get(&mut self, granule: u64) -> &Granule {
        let place = self.state_index_without_fallback(granule);
        self.at(place)
    }

    /// The lock words (atomics used as locks) of this 8-byte granule, to change or remove. To add one, use
    /// [`get_or_make`](Self::get_or_make) instead.
    #[inline(always)]
    pub fn words(&mut self, granule: u64) -> &mut Vec<Word> {
        let place = self.state_index_without_fallback(granule);
        &mut self.states[place as usize].granule.words
    }

    /// Whether the state with this index is not owned by exactly one granule, so that a write must copy it first.
    #[inline(always)]
    pub fn is_shared(&self, place: GranuleStateIndex) -> bool {
        self.states[place as usize].references != 1
    }

    /// Returns a state that only this granule has, and `true`. If the table is full, returns the shared overflow state and `false`.
    #[inline(always)]
    pub fn get_or_make(&mut self, granule: u64) -> (&mut Granule, bool) {
        let mut place = self.state_index_without_fallback(granule);
        if self.is_shared(place) {
            place = self.unshare_granule_state(granule, place);
        }
        (&mut self.states[place as usize].granule, place != OVERFLOW_STATE_INDEX)
    }

    #[inline(never)]
    fn unshare_granule_state(&mut self, granule: u64, place: GranuleStateIndex) -> GranuleStateIndex {
        if place == EMPTY_STATE_INDEX && (self.overflowed > 0 || self.live_state_count() >= self.limit) {
            self.overflowed += 1;
            return OVERFLOW_STATE_INDEX;
        }
        let copy = self.free_state_indices.pop().unwrap_or_else(|| {
            self.states.push(RefCountedGranuleState::default());
            self.states.len() as GranuleStateIndex - 1
        });
        if place != EMPTY_STATE_INDEX {
            self.states[copy as usize].granule = self.at(place).clone();
        }
        self.assign(granule, copy);
        copy
    }

    /// Makes the granule refer to the state with this index, and releases its previous state.
    #[inline(always)]
    pub fn assign(&mut self, granule: u64, place: GranuleStateIndex) {
        let number = granule / BYTES_PER_LINE;
        let line = match self.cached_line_index(number) {
            0 => self.allocate_line(number),
            line => line,
        };
        let old = core::mem::replace(&mut self.lines[line][granule_index_in_line(granule)], place);
        self.last_lookup = (granule, place);
        self.retain(place);
        self.drop_state_reference(old);
    }

    #[inline(never)]
    fn allocate_line(&mut self, number: u64) -> usize {
        let line = self.free_line_indices.pop().unwrap_or_else(|| {
            self.lines.push([EMPTY_STATE_INDEX; GRANULES_PER_LINE]);
            self.lines.len() as u32 - 1
        });
        self.index.insert(number, line);
        self.line_cache[number as usize % LINE_CACHE_SLOTS] = (number, line);
        self.filter[filter_bucket_of_line(number)] += 1;
        line as usize
    }

    /// Adds a reference to the state with this index, which keeps the state unchanged until the reference is released.
    #[inline(always)]
    pub fn retain(&mut self, place: GranuleStateIndex) {
        if place != EMPTY_STATE_INDEX {
            self.states[place as usize].references += 1;
        }
    }

    /// Drops a reference that [`retain`](Self::retain) added, and frees the state if that was the last one.
    #[inline(always)]
    pub fn drop_state_reference(&mut self, place: GranuleStateIndex) {
        if place != EMPTY_STATE_INDEX {
            let references = &mut self.states[place as usize].references;
            *references -= 1;
            if *references == 0 {
                self.free_state(place);
            }
        }
    }

    #[inline(never)]
    fn free_state(&mut self, place: GranuleStateIndex) {
        self.states[place as usize].granule.reset();
        self.free_state_indices.push(place);
        self.index_reuse_count += 1;
    }

    /// The number of distinct granule states in use, not counting the empty state and the overflow state.
    fn live_state_count(&self) -> usize {
        self.states.len() - self.free_state_indices.len() - 2
    }

    /// The lock words (atomics used as locks) of all granules.
    pub fn all_words(&self) -> impl Iterator<Item = &Word> {
        self.states.iter().flat_map(|state| &state.granule.words)
    }

    /// Forgets the state of these bytes, because they now belong to another object. Calls `dropped` for each lock word that is removed.
    pub fn forget(&mut self, address: u64, len: u64, dropped: &mut impl FnMut(&Word)) {
        if self.index.is_empty() || len == 0 {
            return;
        }
        let end = address.saturating_add(len);
        let numbers = address / BYTES_PER_LINE..=(end - 1) / BYTES_PER_LINE;
        if len / BYTES_PER_LINE > self.index.len() as u64 {
            let mut hit: Vec<u64> = self.index.keys().copied().filter(|n| numbers.contains(n)).collect();
            hit.sort_unstable();
            hit.into_iter()
                .for_each(|number| self.clear_address_range_in_line(number, address, end, dropped));
        } else {
            for number in numbers {
                if self.filter[filter_bucket_of_line(number)] > 0 {
                    self.clear_address_range_in_line(number, address, end, dropped);
                }
            }
        }
    }

    fn clear_address_range_in_line(&mut self, number: u64, address: u64, end: u64, dropped: &mut impl FnMut(&Word)) {
        let line = self.cached_line_index(number);
        if line == 0 {
            return;
        }
        let start = address.max(number * BYTES_PER_LINE);
        let end = end.min((number * BYTES_PER_LINE).saturating_add(BYTES_PER_LINE));
        for (granule, mask) in parts(start, end - start) {
            if self.lines[line][granule_index_in_line(granule)] != EMPTY_STATE_INDEX {
                self.clear_bytes_of_granule(granule, mask, dropped);
            }
        }
        if self.lines[line] == [EMPTY_STATE_INDEX; GRANULES_PER_LINE] {
            self.index.remove(&number);
            self.line_cache[number as usize % LINE_CACHE_SLOTS] = (number, 0);
            self.filter[filter_bucket_of_line(number)] -= 1;
            self.free_line_indices.push(line as u32);
        }
    }

    fn clear_bytes_of_granule(&mut self, granule: u64, mask: u8, dropped: &mut impl FnMut(&Word)) {
        self.words(granule).retain(|word| {
            let is_gone = parts(word.address, word.size.into()).any(|(g, m)| g == granule && m & mask != 0);
            if is_gone {
                dropped(word);
            }
            !is_gone
        });
        let state = self.get(granule);
        if state.words.is_empty() && state.releases(!mask).next().is_none() {
            self.assign(granule, EMPTY_STATE_INDEX);
        } else {
            self.get_or_make(granule).0.clear(mask);
        }
    }
}
