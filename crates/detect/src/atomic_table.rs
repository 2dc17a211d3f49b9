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
pub(crate) type Place = u32;

/// The state index of every granule of which nothing is known. That state stays empty.
const ABSENT: Place = 0;
/// The index of the one state that all granules share which were added after the table reached its limit.
const OVERFLOW: Place = 1;

/// The number of 8-byte granules in a line, the unit in which the table maps addresses to states.
const LINE_GRANULES: usize = 16;
const LINE_BYTES: u64 = 8 * LINE_GRANULES as u64;
/// The size of the cache of recently used lines, which are found without hashing.
const RECENT_LINES: usize = 16;
/// The number of buckets in the counting filter that lets most frees skip the hash table look-up.
const FILTER: usize = 4096;

#[derive(Default)]
struct State {
    granule: Granule,
    /// The reference count: the granules that have this state, plus the cached fenced writes that refer to it.
    references: u32,
}

/// The synchronisation state of all atomic locations, by address. Granules (8-byte blocks) can share a state, with copy on write.
pub(crate) struct Atomics {
    /// The maximum number of states in the table.
    pub limit: usize,
    /// The number of operations on granules that got no state of their own, because the table had reached its limit.
    pub overflowed: u64,
    /// How often a state index may have changed its meaning: its state was freed, or a cached fenced write that referred to it was evicted.
    pub reuses: u64,
    states: Vec<State>,
    vacant: Vec<Place>,
    /// For each line of memory, the state indices of its granules. The first element stands for every line without a state.
    lines: Vec<[Place; LINE_GRANULES]>,
    vacant_lines: Vec<u32>,
    /// Indices of `lines`, by address divided by [`LINE_BYTES`].
    index: HashMap<u64, u32, FxBuildHasher>,
    recent: [(u64, u32); RECENT_LINES],
    /// A counting filter: the number of lines in the table for each hash bucket.
    filter: Vec<u32>,
    /// The address and state index of the granule that was looked up last.
    last: (u64, Place),
}

fn bucket(line: u64) -> usize {
    (line ^ line >> 12) as usize % FILTER
}

fn position(granule: u64) -> usize {
    (granule / 8) as usize % LINE_GRANULES
}

impl Atomics {
    pub fn new() -> Atomics {
        Atomics {
            limit: 1 << 21,
            overflowed: 0,
            reuses: 0,
            states: vec![State::default(), State::default()],
            vacant: Vec::new(),
            lines: vec![[ABSENT; LINE_GRANULES]],
            vacant_lines: Vec::new(),
            index: HashMap::default(),
            recent: [(u64::MAX, 0); RECENT_LINES],
            filter: vec![0; FILTER],
            last: (u64::MAX, ABSENT),
        }
    }

    /// The peak number of states that were in use at once.
    pub fn most_states(&self) -> usize {
        self.states.len() - 1 - OVERFLOW as usize
    }

    #[inline(always)]
    fn line(&mut self, number: u64) -> usize {
        let slot = number as usize % RECENT_LINES;
        if self.recent[slot].0 != number {
            self.look_up(number);
        }
        self.recent[slot].1 as usize
    }

    #[inline(never)]
    fn look_up(&mut self, number: u64) {
        self.recent[number as usize % RECENT_LINES] = (number, self.index.get(&number).copied().unwrap_or(0));
    }

    /// The index of the granule's own state, or `ABSENT` if it has none. Never returns the shared `OVERFLOW` state.
    #[inline(always)]
    pub fn own_place(&mut self, granule: u64) -> Place {
        if self.last.0 != granule {
            let line = self.line(granule / LINE_BYTES);
            self.last = (granule, self.lines[line][position(granule)]);
        }
        self.last.1
    }

    /// The index of the state that describes the granule: its own, else the overflow state if the table has overflowed, else `None`.
    #[inline(always)]
    pub fn place(&mut self, granule: u64) -> Option<Place> {
        match self.own_place(granule) {
            ABSENT => (self.overflowed > 0).then_some(OVERFLOW),
            place => Some(place),
        }
    }

    /// The granule state with this index.
    #[inline(always)]
    pub fn at(&self, place: Place) -> &Granule {
        &self.states[place as usize].granule
    }

    /// The granule state with this index, for changing its lock words (atomics used as locks).
    #[inline(always)]
    pub fn at_mut(&mut self, place: Place) -> &mut Granule {
        &mut self.states[place as usize].granule
    }

    /// The granule's own state, which may be empty.
    #[inline(always)]
    pub fn get(&mut self, granule: u64) -> &Granule {
        let place = self.own_place(granule);
        self.at(place)
    }

    /// The granule's lock words, to change or remove. Only [`get_or_make`](Self::get_or_make) gives a list to add to.
    #[inline(always)]
    pub fn words(&mut self, granule: u64) -> &mut Vec<Word> {
        let place = self.own_place(granule);
        &mut self.states[place as usize].granule.words
    }

    /// Whether the state with this index is not owned by exactly one granule, so that a write must copy it first.
    #[inline(always)]
    pub fn is_shared(&self, place: Place) -> bool {
        self.states[place as usize].references != 1
    }

    /// Returns a state that only this granule has, and `true`. If the table is full, returns the shared overflow state and `false`.
    #[inline(always)]
    pub fn get_or_make(&mut self, granule: u64) -> (&mut Granule, bool) {
        let mut place = self.own_place(granule);
        if self.is_shared(place) {
            place = self.copy(granule, place);
        }
        (&mut self.states[place as usize].granule, place != OVERFLOW)
    }

    #[inline(never)]
    fn copy(&mut self, granule: u64, place: Place) -> Place {
        if place == ABSENT && (self.overflowed > 0 || self.states() >= self.limit) {
            self.overflowed += 1;
            return OVERFLOW;
        }
        let copy = self.vacant.pop().unwrap_or_else(|| {
            self.states.push(State::default());
            self.states.len() as Place - 1
        });
        if place != ABSENT {
            self.states[copy as usize].granule = self.at(place).clone();
        }
        self.assign(granule, copy);
        copy
    }

    /// Makes the granule refer to the state with this index, and releases its previous state.
    #[inline(always)]
    pub fn assign(&mut self, granule: u64, place: Place) {
        let number = granule / LINE_BYTES;
        let line = match self.line(number) {
            0 => self.add_line(number),
            line => line,
        };
        let old = core::mem::replace(&mut self.lines[line][position(granule)], place);
        self.last = (granule, place);
        self.retain(place);
        self.release(old);
    }

    #[inline(never)]
    fn add_line(&mut self, number: u64) -> usize {
        let line = self.vacant_lines.pop().unwrap_or_else(|| {
            self.lines.push([ABSENT; LINE_GRANULES]);
            self.lines.len() as u32 - 1
        });
        self.index.insert(number, line);
        self.recent[number as usize % RECENT_LINES] = (number, line);
        self.filter[bucket(number)] += 1;
        line as usize
    }

    /// Adds a reference to the state with this index, which keeps the state unchanged until the reference is released.
    #[inline(always)]
    pub fn retain(&mut self, place: Place) {
        if place != ABSENT {
            self.states[place as usize].references += 1;
        }
    }

    /// Drops a reference that [`retain`](Self::retain) added, and frees the state if that was the last one.
    #[inline(always)]
    pub fn release(&mut self, place: Place) {
        if place != ABSENT {
            let references = &mut self.states[place as usize].references;
            *references -= 1;
            if *references == 0 {
                self.vacate(place);
            }
        }
    }

    #[inline(never)]
    fn vacate(&mut self, place: Place) {
        self.states[place as usize].granule.reset();
        self.vacant.push(place);
        self.reuses += 1;
    }

    /// The number of different states.
    fn states(&self) -> usize {
        self.states.len() - self.vacant.len() - 2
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
        let numbers = address / LINE_BYTES..=(end - 1) / LINE_BYTES;
        if len / LINE_BYTES > self.index.len() as u64 {
            let mut hit: Vec<u64> = self.index.keys().copied().filter(|n| numbers.contains(n)).collect();
            hit.sort_unstable();
            hit.into_iter()
                .for_each(|number| self.forget_in_line(number, address, end, dropped));
        } else {
            for number in numbers {
                if self.filter[bucket(number)] > 0 {
                    self.forget_in_line(number, address, end, dropped);
                }
            }
        }
    }

    fn forget_in_line(&mut self, number: u64, address: u64, end: u64, dropped: &mut impl FnMut(&Word)) {
        let line = self.line(number);
        if line == 0 {
            return;
        }
        let start = address.max(number * LINE_BYTES);
        let end = end.min((number * LINE_BYTES).saturating_add(LINE_BYTES));
        for (granule, mask) in parts(start, end - start) {
            if self.lines[line][position(granule)] != ABSENT {
                self.forget_bytes(granule, mask, dropped);
            }
        }
        if self.lines[line] == [ABSENT; LINE_GRANULES] {
            self.index.remove(&number);
            self.recent[number as usize % RECENT_LINES] = (number, 0);
            self.filter[bucket(number)] -= 1;
            self.vacant_lines.push(line as u32);
        }
    }

    fn forget_bytes(&mut self, granule: u64, mask: u8, dropped: &mut impl FnMut(&Word)) {
        self.words(granule).retain(|word| {
            let is_gone = parts(word.address, word.size.into()).any(|(g, m)| g == granule && m & mask != 0);
            if is_gone {
                dropped(word);
            }
            !is_gone
        });
        let state = self.get(granule);
        if state.words.is_empty() && state.releases(!mask).next().is_none() {
            self.assign(granule, ABSENT);
        } else {
            self.get_or_make(granule).0.clear(mask);
        }
    }
}
