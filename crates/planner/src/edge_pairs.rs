//! The pairs of conflicting code locations (an earlier *source* and a later *target*) that wait for a test with a short pause.
//!
//! A long pause skips the values that the object has meanwhile. The test of a pair pauses the thread only until the target has executed,
//! which interleaves the two threads as closely as possible. When every pair has had a test, pairs are tested again in each run whose set
//! of pairs is new. That combines reversals, and visits every order of a small program.

use crate::frontier::{Test, Witness};
use deadheat_model::search::{Edge, Observed, PauseLength};
use rustc_hash::FxHasher;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::hash::{Hash, Hasher};

/// The maximum number of location pairs that wait for a test. Each keeps the schedule of its run in memory.
const MAX_WAITING: usize = 4096;

/// The reason why a pair of conflicting code locations gets a test, most promising first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    /// No run showed the pair before.
    NewPair,
    /// The run that showed the pair has a new set of pairs.
    NewOrder,
    /// The run has a new set of pairs, but the pair's source lies in the part that it shares with an earlier run.
    InPrefix,
}

/// The queue of the pairs of locations that wait for a test with a short pause.
#[derive(Debug, Default)]
pub(crate) struct EdgePairs {
    seen: HashSet<(u64, u64)>,
    /// Hashes of the sets of pairs that runs have shown.
    seen_orders: HashSet<u64>,
    /// The pairs to test, by priority, occurrences and age. Rare edges come first, since random schedules reverse frequent ones anyway.
    waiting: BTreeMap<(Priority, u64, usize), Witness>,
    /// The number of pairs that were ever queued.
    queued: usize,
}

impl EdgePairs {
    /// Records the set of pairs that a run has shown. Returns whether it is new.
    pub fn add_order<'a>(&mut self, edges: impl Iterator<Item = &'a Edge>) -> bool {
        self.seen_orders.insert(edges.map(hash).fold(0, u64::wrapping_add))
    }

    /// Queues the pair of this edge, if the pair or its run's order is new. The run shares its first `shared_slices` with an earlier one.
    pub fn add(&mut self, witness: Witness, observed: &Observed, is_new_order: bool, shared_slices: usize) {
        let Edge { source, target, .. } = witness.edge;
        let priority = match () {
            () if target == Edge::DISTANT => return,
            () if self.seen.insert((source.location, target)) => Priority::NewPair,
            () if !is_new_order => return,
            () if (source.slice as usize) < shared_slices => Priority::InPrefix,
            () => Priority::NewOrder,
        };
        let at = (observed.sources).binary_search_by_key(&source.location, |source| source.location);
        let occurrences = at.map_or(0, |at| observed.sources[at].occurrences);
        self.queued += 1;
        self.waiting.insert((priority, occurrences, self.queued), witness);
        if self.waiting.len() > MAX_WAITING {
            self.waiting.pop_last();
        }
    }

    /// Whether no pair waits for a test.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// The source locations (those of the earlier operation) of the pairs that have never been tested.
    fn new_sources(&self) -> impl Iterator<Item = u64> {
        let new = self.waiting.iter().take_while(|(key, _)| key.0 == Priority::NewPair);
        new.map(|(_, witness)| witness.edge.source.location)
    }

    /// Whether some pair has had no test at all.
    pub fn has_new(&self) -> bool {
        self.new_sources().next().is_some()
    }

    /// Removes the most promising pair from the queue, and returns the test that pauses briefly at its earlier operation.
    pub fn test_next(&mut self) -> Option<Test> {
        let (_, witness) = self.waiting.pop_first()?;
        Some(Test {
            prefixes: witness.prefixes(),
            sources: Vec::new(),
            length: PauseLength::Shortest,
        })
    }

    /// A single test that pauses briefly at the source locations of all pairs that have never been tested.
    pub fn test_new(&self) -> Test {
        Test {
            prefixes: Vec::new(),
            sources: Vec::from_iter(BTreeSet::from_iter(self.new_sources())),
            length: PauseLength::Shortest,
        }
    }
}

fn hash(edge: &Edge) -> u64 {
    let threads = u64::from(edge.source.thread.0) << 32 | u64::from(edge.reader.0);
    let mut hash = FxHasher::default();
    (edge.source.location, edge.target, threads).hash(&mut hash);
    // Sums of such hashes are compared, so they must not be linear in their input.
    let hash = hash.finish();
    (hash ^ hash >> 29).wrapping_mul(hash | 1)
}
