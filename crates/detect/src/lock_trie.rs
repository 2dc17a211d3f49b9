//! Sets of locks as hash-consed Patricia tries (Okasaki and Gill, "Fast Mergeable Integer Maps", 1998).
//!
//! A leaf holds 32 consecutive lock numbers as two bitmaps. A set has exactly one shape and equal nodes have one
//! number, so equal sets have equal numbers and sets that differ in one lock share all nodes but one path.
//!
//! Cost: adding, removing and finding a lock visit one path, which is logarithmic in the size of the set. Comparing
//! two sets skips the subtrees that they share and those whose ranges do not overlap.

use alloc::{vec, vec::Vec};
use core::hash::BuildHasher;
use deadheat_model::LockMode;
use hashbrown::HashTable;
use rustc_hash::FxBuildHasher;

/// The empty set.
const EMPTY: u32 = 0;
/// A leaf covers `1 << LEAF_BITS` locks.
const LEAF_BITS: u8 = 5;
/// Slots of the cache of intersections.
const INTERSECTIONS: usize = 4096;

/// A trie node, which holds the locks of a set whose numbers lie in `first..first + (1 << bits)`.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Node {
    first: u32,
    /// In a leaf, the bitmaps of the locks held for writing and for reading. In a branch, the lower and the upper half.
    parts: [u32; 2],
    bits: u8,
    /// Whether some lock is held for writing.
    exclusive: bool,
}

impl Node {
    fn is_leaf(self) -> bool {
        self.bits == LEAF_BITS
    }

    fn covers(self, lock: u32) -> bool {
        u64::from(lock ^ self.first) >> self.bits == 0
    }

    /// The half of a branch that covers this lock.
    fn half(self, lock: u32) -> usize {
        (lock >> (self.bits - 1) & 1) as usize
    }

    /// The locks of a leaf, in either mode.
    fn any_mode(self) -> u32 {
        self.parts[0] | self.parts[1]
    }
}

/// The index of the leaf's bitmap for this lock mode, and the lock's bit in that bitmap.
fn position(lock: u32, mode: LockMode) -> (usize, u32) {
    (usize::from(mode == LockMode::Read), 1 << (lock % (1 << LEAF_BITS)))
}

/// The shared trie nodes of all sets of locks. A set is identified by the number of its root node.
pub(crate) struct LockTries {
    nodes: Vec<Node>,
    index: HashTable<u32>,
    /// Recent intersections of branches. Successive locksets of a thread differ in one path, so most of these recur.
    intersections: Vec<((u32, u32), u32)>,
}

impl LockTries {
    pub fn new() -> LockTries {
        let empty = Node {
            first: 0,
            parts: [0; 2],
            bits: LEAF_BITS,
            exclusive: false,
        };
        LockTries {
            nodes: vec![empty],
            index: HashTable::new(),
            intersections: Vec::new(),
        }
    }

    /// Number of nodes, the empty set included.
    pub fn nodes(&self) -> usize {
        self.nodes.len()
    }

    /// Whether the set holds some lock for writing.
    pub fn is_exclusive(&self, set: u32) -> bool {
        self.node(set).exclusive
    }

    pub fn contains(&self, set: u32, lock: u32, mode: LockMode) -> bool {
        let mut node = self.node(set);
        while node.covers(lock) && !node.is_leaf() {
            node = self.node(node.parts[node.half(lock)]);
        }
        let (map, bit) = position(lock, mode);
        node.covers(lock) && node.parts[map] & bit != 0
    }

    /// Returns `set` with the lock added in this mode if `held`, and removed otherwise.
    pub fn set(&mut self, set: u32, lock: u32, mode: LockMode, held: bool) -> u32 {
        let node = self.node(set);
        let (map, bit) = position(lock, mode);
        let mut parts = node.parts;
        if set == EMPTY || node.is_leaf() && node.covers(lock) {
            parts[map] = if held { parts[map] | bit } else { parts[map] & !bit };
            return self.leaf(lock, parts);
        }
        if node.covers(lock) {
            let half = node.half(lock);
            parts[half] = self.set(parts[half], lock, mode, held);
            return self.branch(lock, node.bits, parts);
        }
        let new = self.set(EMPTY, lock, mode, held);
        let bits = (lock ^ node.first).ilog2() as u8 + 1;
        self.branch(lock, bits, if lock < node.first { [new, set] } else { [set, new] })
    }

    /// Whether no lock is in both sets, other than for reading in both.
    pub fn disjoint(&self, a: u32, b: u32) -> bool {
        if a == EMPTY || b == EMPTY {
            return true;
        }
        let (x, y) = (self.node(a), self.node(b));
        if a == b {
            !x.exclusive
        } else if x.bits < y.bits {
            self.disjoint(b, a)
        } else if !x.covers(y.first) {
            true
        } else if x.is_leaf() {
            x.parts[0] & y.any_mode() == 0 && y.parts[0] & x.any_mode() == 0
        } else if x.bits == y.bits {
            (0..2).all(|half| self.disjoint(x.parts[half], y.parts[half]))
        } else {
            self.disjoint(x.parts[x.half(y.first)], b)
        }
    }

    /// Whether each lock of `a` is in `b`, for writing if it is held for writing in `a`.
    pub fn subset(&self, a: u32, b: u32) -> bool {
        if a == EMPTY || a == b {
            return true;
        }
        let (x, y) = (self.node(a), self.node(b));
        if b == EMPTY || x.bits > y.bits || !y.covers(x.first) {
            false
        } else if y.is_leaf() {
            x.parts[0] & !y.parts[0] == 0 && x.parts[1] & !y.any_mode() == 0
        } else if x.bits == y.bits {
            (0..2).all(|half| self.subset(x.parts[half], y.parts[half]))
        } else {
            self.subset(a, y.parts[y.half(x.first)])
        }
    }

    /// The locks that are in both sets, each in the weaker of its modes.
    pub fn intersection(&mut self, a: u32, b: u32) -> u32 {
        if a == EMPTY || b == EMPTY || a == b {
            return a.min(b);
        }
        let (x, y) = (self.node(a), self.node(b));
        if x.bits < y.bits {
            self.intersection(b, a)
        } else if !x.covers(y.first) {
            EMPTY
        } else if x.is_leaf() {
            let written = x.parts[0] & y.parts[0];
            self.leaf(x.first, [written, x.any_mode() & y.any_mode() & !written])
        } else if x.bits == y.bits {
            self.intersections.resize(INTERSECTIONS, ((EMPTY, EMPTY), EMPTY));
            let slot = FxBuildHasher.hash_one((a, b)) as usize % INTERSECTIONS;
            if self.intersections[slot].0 != (a, b) {
                let halves = [0, 1].map(|half| self.intersection(x.parts[half], y.parts[half]));
                self.intersections[slot] = ((a, b), self.branch(x.first, x.bits, halves));
            }
            self.intersections[slot].1
        } else {
            self.intersection(x.parts[x.half(y.first)], b)
        }
    }

    /// The locks of a set, ascending. A lock that is held in both modes comes first for writing.
    pub fn locks(&self, set: u32) -> impl Iterator<Item = (u32, LockMode)> + '_ {
        let (mut next, mut later) = (Some(set), Vec::new());
        let leaves = core::iter::from_fn(move || {
            let mut node = self.node(next.take().or_else(|| later.pop())?);
            while !node.is_leaf() {
                later.push(node.parts[1]);
                node = self.node(node.parts[0]);
            }
            Some(node)
        });
        leaves.flat_map(|mut leaf| {
            core::iter::from_fn(move || {
                let lock = leaf.first + (leaf.any_mode() != 0).then(|| leaf.any_mode().trailing_zeros())?;
                let (_, bit) = position(lock, LockMode::Write);
                let written = leaf.parts[0] & bit != 0;
                leaf.parts[usize::from(!written)] &= !bit;
                Some((lock, if written { LockMode::Write } else { LockMode::Read }))
            })
        })
    }

    /// The root node of a set. An unknown number stands for the empty set.
    fn node(&self, set: u32) -> Node {
        self.nodes.get(set as usize).copied().unwrap_or(self.nodes[0])
    }

    /// Interns the leaf with these bitmaps whose range contains `lock`, and returns its number.
    fn leaf(&mut self, lock: u32, parts: [u32; 2]) -> u32 {
        if parts == [0; 2] {
            return EMPTY;
        }
        self.intern(lock, LEAF_BITS, parts, parts[0] != 0)
    }

    /// Interns the branch with these halves whose range contains `lock`, and returns its number. If one half is empty, returns the other.
    fn branch(&mut self, lock: u32, bits: u8, parts: [u32; 2]) -> u32 {
        match parts {
            [EMPTY, half] | [half, EMPTY] => half,
            _ => self.intern(lock, bits, parts, parts.iter().any(|half| self.is_exclusive(*half))),
        }
    }

    fn intern(&mut self, lock: u32, bits: u8, parts: [u32; 2], exclusive: bool) -> u32 {
        let node = Node {
            first: (u64::from(lock) >> bits << bits) as u32,
            parts,
            bits,
            exclusive,
        };
        let nodes = &mut self.nodes;
        let same = |id: &u32| nodes[*id as usize] == node;
        let rehash = |id: &u32| FxBuildHasher.hash_one(nodes[*id as usize]);
        let entry = self.index.entry(FxBuildHasher.hash_one(node), same, rehash);
        let id = *entry.or_insert(nodes.len() as u32).get();
        if id as usize == nodes.len() {
            nodes.push(node);
        }
        id
    }
}
