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

/// The identifier of the empty set of locks.
const EMPTY_SET_ID: u32 = 0;
/// A leaf covers `1 << LOG2_LOCKS_PER_LEAF` locks.
const LOG2_LOCKS_PER_LEAF: u8 = 5;
/// The number of slots in the cache of recently computed set intersections.
const INTERSECTION_CACHE_SLOTS: usize = 4096;

/// A trie node, which holds the locks of a set whose numbers lie in `first..first + (1 << bits)`.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct LockTrieNode {
    first: u32,
    /// In a leaf, the bitmaps of the locks held for writing and for reading. In a branch, the lower and the upper half.
    parts: [u32; 2],
    bits: u8,
    /// Whether some lock in this node's subtree is held for writing.
    exclusive: bool,
}

impl LockTrieNode {
    fn is_leaf(self) -> bool {
        self.bits == LOG2_LOCKS_PER_LEAF
    }

    fn covers_lock_id(self, lock: u32) -> bool {
        u64::from(lock ^ self.first) >> self.bits == 0
    }

    /// The index (0 or 1) of the child of this branch whose range contains the lock.
    fn child_index_for_lock(self, lock: u32) -> usize {
        (lock >> (self.bits - 1) & 1) as usize
    }

    /// The bitmap of the locks in this leaf that are held for reading or for writing.
    fn held_locks_bitmap(self) -> u32 {
        self.parts[0] | self.parts[1]
    }
}

/// The index of the leaf's bitmap for this lock mode, and the lock's bit in that bitmap.
fn bitmap_index_and_bit(lock: u32, mode: LockMode) -> (usize, u32) {
    (
        usize::from(mode == LockMode::Read),
        1 << (lock % (1 << LOG2_LOCKS_PER_LEAF)),
    )
}

/// The shared trie nodes of all sets of locks. A set is identified by the number of its root node.
pub(crate) struct LockTries {
    nodes: Vec<LockTrieNode>,
    index: HashTable<u32>,
    /// Recent intersections of branches. Successive locksets of a thread differ in one path, so most of these recur.
    intersection_cache: Vec<((u32, u32), u32)>,
}

impl LockTries {
    pub fn new() -> LockTries {
        let empty = LockTrieNode {
            first: 0,
            parts: [0; 2],
            bits: LOG2_LOCKS_PER_LEAF,
            exclusive: false,
        };
        LockTries {
            nodes: vec![empty],
            index: HashTable::new(),
            intersection_cache: Vec::new(),
        }
    }

    /// The number of trie nodes of all sets, including the node of the empty set.
    pub fn nodes(&self) -> usize {
        self.nodes.len()
    }

    /// Whether the set holds some lock for writing.
    pub fn is_exclusive(&self, set: u32) -> bool {
        self.root_node_of_set(set).exclusive
    }

    pub fn contains(&self, set: u32, lock: u32, mode: LockMode) -> bool {
        let mut node = self.root_node_of_set(set);
        while node.covers_lock_id(lock) && !node.is_leaf() {
            node = self.root_node_of_set(node.parts[node.child_index_for_lock(lock)]);
        }
        let (map, bit) = bitmap_index_and_bit(lock, mode);
        node.covers_lock_id(lock) && node.parts[map] & bit != 0
    }

    /// Returns `set` with the lock added in this mode if `held`, and removed otherwise.
    pub fn set(&mut self, set: u32, lock: u32, mode: LockMode, held: bool) -> u32 {
        let node = self.root_node_of_set(set);
        let (map, bit) = bitmap_index_and_bit(lock, mode);
        let mut parts = node.parts;
        if set == EMPTY_SET_ID || node.is_leaf() && node.covers_lock_id(lock) {
            parts[map] = if held { parts[map] | bit } else { parts[map] & !bit };
            return self.intern_leaf(lock, parts);
        }
        if node.covers_lock_id(lock) {
            let half = node.child_index_for_lock(lock);
            parts[half] = self.set(parts[half], lock, mode, held);
            return self.intern_branch(lock, node.bits, parts);
        }
        let new = self.set(EMPTY_SET_ID, lock, mode, held);
        let bits = (lock ^ node.first).ilog2() as u8 + 1;
        self.intern_branch(lock, bits, if lock < node.first { [new, set] } else { [set, new] })
    }

    /// Whether no lock is in both sets, other than for reading in both.
    pub fn disjoint(&self, a: u32, b: u32) -> bool {
        if a == EMPTY_SET_ID || b == EMPTY_SET_ID {
            return true;
        }
        let (x, y) = (self.root_node_of_set(a), self.root_node_of_set(b));
        if a == b {
            !x.exclusive
        } else if x.bits < y.bits {
            self.disjoint(b, a)
        } else if !x.covers_lock_id(y.first) {
            true
        } else if x.is_leaf() {
            x.parts[0] & y.held_locks_bitmap() == 0 && y.parts[0] & x.held_locks_bitmap() == 0
        } else if x.bits == y.bits {
            (0..2).all(|half| self.disjoint(x.parts[half], y.parts[half]))
        } else {
            self.disjoint(x.parts[x.child_index_for_lock(y.first)], b)
        }
    }

    /// Whether each lock of `a` is in `b`, for writing if it is held for writing in `a`.
    pub fn subset(&self, a: u32, b: u32) -> bool {
        if a == EMPTY_SET_ID || a == b {
            return true;
        }
        let (x, y) = (self.root_node_of_set(a), self.root_node_of_set(b));
        if b == EMPTY_SET_ID || x.bits > y.bits || !y.covers_lock_id(x.first) {
            false
        } else if y.is_leaf() {
            x.parts[0] & !y.parts[0] == 0 && x.parts[1] & !y.held_locks_bitmap() == 0
        } else if x.bits == y.bits {
            (0..2).all(|half| self.subset(x.parts[half], y.parts[half]))
        } else {
            self.subset(a, y.parts[y.child_index_for_lock(x.first)])
        }
    }

    /// The locks that are in both sets, each in the weaker of its modes.
    pub fn intersection(&mut self, a: u32, b: u32) -> u32 {
        if a == EMPTY_SET_ID || b == EMPTY_SET_ID || a == b {
            return a.min(b);
        }
        let (x, y) = (self.root_node_of_set(a), self.root_node_of_set(b));
        if x.bits < y.bits {
            self.intersection(b, a)
        } else if !x.covers_lock_id(y.first) {
            EMPTY_SET_ID
        } else if x.is_leaf() {
            let written = x.parts[0] & y.parts[0];
            self.intern_leaf(
                x.first,
                [written, x.held_locks_bitmap() & y.held_locks_bitmap() & !written],
            )
        } else if x.bits == y.bits {
            self.intersection_cache
                .resize(INTERSECTION_CACHE_SLOTS, ((EMPTY_SET_ID, EMPTY_SET_ID), EMPTY_SET_ID));
            let slot = FxBuildHasher.hash_one((a, b)) as usize % INTERSECTION_CACHE_SLOTS;
            if self.intersection_cache[slot].0 != (a, b) {
                let halves = [0, 1].map(|half| self.intersection(x.parts[half], y.parts[half]));
                self.intersection_cache[slot] = ((a, b), self.intern_branch(x.first, x.bits, halves));
            }
            self.intersection_cache[slot].1
        } else {
            self.intersection(x.parts[x.child_index_for_lock(y.first)], b)
        }
    }

    /// The locks of a set, ascending. A lock that is held in both modes comes first for writing.
    pub fn locks(&self, set: u32) -> impl Iterator<Item = (u32, LockMode)> + '_ {
        let (mut next, mut later) = (Some(set), Vec::new());
        let leaves = core::iter::from_fn(move || {
            let mut node = self.root_node_of_set(next.take().or_else(|| later.pop())?);
            while !node.is_leaf() {
                later.push(node.parts[1]);
                node = self.root_node_of_set(node.parts[0]);
            }
            Some(node)
        });
        leaves.flat_map(|mut leaf| {
            core::iter::from_fn(move || {
                let lock =
                    leaf.first + (leaf.held_locks_bitmap() != 0).then(|| leaf.held_locks_bitmap().trailing_zeros())?;
                let (_, bit) = bitmap_index_and_bit(lock, LockMode::Write);
                let written = leaf.parts[0] & bit != 0;
                leaf.parts[usize::from(!written)] &= !bit;
                Some((lock, if written { LockMode::Write } else { LockMode::Read }))
            })
        })
    }

    /// The root node of a set. An unknown number stands for the empty set.
    fn root_node_of_set(&self, set: u32) -> LockTrieNode {
        self.nodes.get(set as usize).copied().unwrap_or(self.nodes[0])
    }

    /// Interns the leaf with these bitmaps whose range contains `lock`, and returns its number.
    fn intern_leaf(&mut self, lock: u32, parts: [u32; 2]) -> u32 {
        if parts == [0; 2] {
            return EMPTY_SET_ID;
        }
        self.intern_node(lock, LOG2_LOCKS_PER_LEAF, parts, parts[0] != 0)
    }

    /// Interns the branch with these halves whose range contains `lock`, and returns its number. If one half is empty, returns the other.
    fn intern_branch(&mut self, lock: u32, bits: u8, parts: [u32; 2]) -> u32 {
        match parts {
            [EMPTY_SET_ID, half] | [half, EMPTY_SET_ID] => half,
            _ => self.intern_node(lock, bits, parts, parts.iter().any(|half| self.is_exclusive(*half))),
        }
    }

    fn intern_node(&mut self, lock: u32, bits: u8, parts: [u32; 2], exclusive: bool) -> u32 {
        let node = LockTrieNode {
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
