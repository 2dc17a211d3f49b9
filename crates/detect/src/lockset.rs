//! Locksets (Savage et al., Eraser, TOCS 1997), interned: a set of locks is a number.
//!
//! An element is a lock and how it is held. Two holds of one lock protect each other unless both are
//! for reading. Sets are tries that share their nodes ([`LockTries`]); a set's number never changes and sets are never
//! dropped. Adding, removing, and the two tests are
//! cached in direct-mapped tables, so that the common case costs one probe whatever the sizes.

use crate::lock_trie::LockTries;
use alloc::{vec, vec::Vec};
use deadheat_model::LockMode;

/// A lock of one run, as numbered by [`HappensBefore::lock`](crate::HappensBefore::lock).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LockId(pub u32);

/// An interned set of held locks.
#[repr(transparent)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lockset(pub u32);

impl Lockset {
    /// No lock held.
    pub const EMPTY: Lockset = Lockset(0);
    /// That of a context which is too old. It protects against nothing, and any later access may take its place.
    pub const UNKNOWN: Lockset = Lockset(u32::MAX);

    /// Whether it is known to have a lock.
    #[inline(always)]
    pub fn has_locks(self) -> bool {
        self != Lockset::EMPTY && self != Lockset::UNKNOWN
    }
}

/// Entries of the caches; a power of two.
const CACHE: usize = 1024;

/// Lock and mode in one word: `lock << 1 | read`.
type Element = u32;

fn element(lock: LockId, mode: LockMode) -> Element {
    lock.0 << 1 | (mode == LockMode::Read) as u32
}

/// All locksets of a run.
pub struct Locksets {
    sets: LockTries,
    /// (set, element << 1 | remove, result).
    changes: Vec<(u32, u64, u32)>,
    /// (a, b, kind and answer): kind 1 disjoint, 2 weaker; answer in bit 7.
    tests: Vec<(u32, u32, u8)>,
}

impl Default for Locksets {
    fn default() -> Self {
        Locksets::new()
    }
}

impl Locksets {
    /// Knows the empty set only.
    pub fn new() -> Locksets {
        Locksets {
            sets: LockTries::new(),
            changes: vec![(0, 0, 0); CACHE],
            tests: vec![(0, 0, 0); CACHE],
        }
    }

    /// Number of different sets seen, with the subsets that they are made of.
    pub fn count(&self) -> usize {
        self.sets.nodes()
    }

    /// The locks of a set and how each is held, ascending.
    pub fn locks(&self, set: Lockset) -> impl Iterator<Item = (LockId, LockMode)> + '_ {
        self.sets.locks(set.0).map(|(lock, mode)| (LockId(lock), mode))
    }

    /// Whether the set holds the lock in this mode.
    pub fn contains(&self, set: Lockset, lock: LockId, mode: LockMode) -> bool {
        self.sets.contains(set.0, lock.0, mode)
    }

    /// The locks that are in both sets, each in the weaker of its modes.
    pub fn intersection(&mut self, a: Lockset, b: Lockset) -> Lockset {
        match a.has_locks() && b.has_locks() {
            true => Lockset(self.sets.intersection(a.0, b.0)),
            false => Lockset::EMPTY,
        }
    }

    /// The set with one lock more.
    #[inline]
    pub fn with(&mut self, set: Lockset, lock: LockId, mode: LockMode) -> Lockset {
        self.changed(set, element(lock, mode), false)
    }

    /// The set with one lock less.
    pub fn without(&mut self, set: Lockset, lock: LockId, mode: LockMode) -> Lockset {
        self.changed(set, element(lock, mode), true)
    }

    /// Whether no lock keeps two holders of these sets apart.
    #[inline]
    pub fn disjoint(&mut self, a: Lockset, b: Lockset) -> bool {
        if !a.has_locks() || !b.has_locks() {
            return true;
        }
        if a == b {
            return !self.sets.is_exclusive(a.0);
        }
        let (a, b) = if a < b { (a, b) } else { (b, a) };
        self.tested(a, b, 1, LockTries::disjoint)
    }

    /// Whether `a` protects against nothing that `b` does not protect against: whoever is not kept
    /// apart by `b` is not kept apart by `a`.
    #[inline]
    pub fn weaker(&mut self, a: Lockset, b: Lockset) -> bool {
        if a == b || !a.has_locks() || b == Lockset::UNKNOWN {
            return true;
        }
        if b == Lockset::EMPTY {
            return false;
        }
        self.tested(a, b, 2, LockTries::subset)
    }

    fn tested(&mut self, a: Lockset, b: Lockset, kind: u8, test: fn(&LockTries, u32, u32) -> bool) -> bool {
        let slot = (a.0.wrapping_mul(0x9E37_79B1) ^ b.0.wrapping_mul(0x85EB_CA77) ^ kind as u32) as usize;
        let slot = (slot ^ slot >> 15) & (CACHE - 1);
        let (x, y, known) = self.tests[slot];
        if x == a.0 && y == b.0 && known & 127 == kind {
            return known >> 7 == 1;
        }
        let answer = test(&self.sets, a.0, b.0);
        self.tests[slot] = (a.0, b.0, kind | (answer as u8) << 7);
        answer
    }

    #[inline]
    fn changed(&mut self, set: Lockset, element: Element, remove: bool) -> Lockset {
        let key = (element as u64) << 1 | remove as u64;
        // Locks taken one at a time, the common case, have slots of their own.
        let slot = (set.0.wrapping_mul(0x9E37_79B1) >> 15).wrapping_add(element >> 1);
        let slot = (slot ^ (key as u32 & 3) << 8) as usize & (CACHE - 1);
        let (from, by, to) = self.changes[slot];
        // Keys are kept as their complements, so that a table of zeros is empty and costs no pages.
        if from == set.0 && by == !key {
            return Lockset(to);
        }
        let mode = if element & 1 == 1 {
            LockMode::Read
        } else {
            LockMode::Write
        };
        let to = self.sets.set(set.0, element >> 1, mode, !remove);
        self.changes[slot] = (set.0, !key, to);
        Lockset(to)
    }
}
