//! The state of all atomic locations, by address.
//!
//! Granules with the same state can share one [`Granule`], which is copied before it changes. An array of counters then costs
//! four bytes per granule. A shared granule has no lock words, since a word knows its address.

use crate::atomics::{Granule, parts};
use crate::lock_word::Word;
use alloc::{vec, vec::Vec};
use hashbrown::HashMap;
use rustc_hash::FxBuildHasher;

/// The index of a granule's state.
pub(crate) type Place = u32;

/// The place of a granule of which nothing is known. Its state stays empty.
const ABSENT: Place = 0;
/// The place of all granules beyond the limit.
const OVERFLOW: Place = 1;

/// The granules of a line, and its bytes.
const LINE_GRANULES: usize = 16;
const LINE_BYTES: u64 = 8 * LINE_GRANULES as u64;
/// Lines that are found without hashing.
const RECENT_LINES: usize = 16;
/// Buckets of the filter that spares most frees a look-up.
const FILTER: usize = 4096;

#[derive(Default)]
struct State {
    granule: Granule,
    /// The addresses that have this state, and the remembered writes that name it.
    references: u32,
}

/// See the module.
pub(crate) struct Atomics {
    /// The most states.
    pub limit: usize,
    /// Operations on granules beyond the limit.
    pub overflowed: u64,
    /// How often a place has become vacant, or a remembered write has given one up.
    pub reuses: u64,
    states: Vec<State>,
    vacant: Vec<Place>,
    /// The first one stands for every line without a state.
    lines: Vec<[Place; LINE_GRANULES]>,
    vacant_lines: Vec<u32>,
    /// Indices of `lines`, by address divided by [`LINE_BYTES`].
    index: HashMap<u64, u32, FxBuildHasher>,
    recent: [(u64, u32); RECENT_LINES],
    /// The number of lines, by hash.
    filter: Vec<u32>,
    /// The granule that was looked up last.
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

    /// The most states that were in use at once.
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

    /// The granule's own place, which is never that of the granules beyond the limit.
    #[inline(always)]
    pub fn own_place(&mut self, granule: u64) -> Place {
        if self.last.0 != granule {
            let line = self.line(granule / LINE_BYTES);
            self.last = (granule, self.lines[line][position(granule)]);
        }
        self.last.1
    }

    /// Where what is known of the granule is.
    #[inline(always)]
    pub fn place(&mut self, granule: u64) -> Option<Place> {
        match self.own_place(granule) {
            ABSENT => (self.overflowed > 0).then_some(OVERFLOW),
            place => Some(place),
        }
    }

    /// The state at a place.
    #[inline(always)]
    pub fn at(&self, place: Place) -> &Granule {
        &self.states[place as usize].granule
    }

    /// The same, to change its lock words.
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

    /// Whether a write to a granule with this place needs a new state.
    #[inline(always)]
    pub fn is_shared(&self, place: Place) -> bool {
        self.states[place as usize].references != 1
    }

    /// A state that only this granule has; `false` with the common one when there are too many.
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

    /// Gives the granule the state at this place.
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

    /// Keeps the state at this place as it is, until it is released.
    #[inline(always)]
    pub fn retain(&mut self, place: Place) {
        if place != ABSENT {
            self.states[place as usize].references += 1;
        }
    }

    /// See [`retain`](Self::retain).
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

    /// All lock words.
    pub fn all_words(&self) -> impl Iterator<Item = &Word> {
        self.states.iter().flat_map(|state| &state.granule.words)
    }

    /// The bytes are another object's from now on.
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
