//! The pairs of conflicting code locations (an earlier *source* and a later *target*) that wait for a test with a short pause.
//!
//! A long pause skips the values that the object has meanwhile. The test of a pair pauses the thread only until the target has executed,
//! which interleaves the two threads as closely as possible. When every pair has had a test, pairs are tested again in each run whose set
//! of pairs is new. That combines reversals, and visits every order of a small program.

use crate::frontier::{EdgeTest, EdgeWitness};
use deadheat_model::search::{Observed, SyncConflictEdge, ThreadPauseLength};
use rustc_hash::FxHasher;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::hash::{Hash, Hasher};

/// The maximum number of location pairs that wait for a test. Each keeps the schedule of its run in memory.
const MAX_QUEUED_PAIRS: usize = 4096;

/// The reason why a pair of conflicting code locations gets a test, most promising first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PairPriority {
    /// No earlier run had a conflict between these two code locations.
    NewPair,
    /// The pair is known, but occurred in a run whose set of conflicting location pairs is new.
    NewOrder,
    /// The run has a new set of conflicting pairs, but this pair begins in the schedule prefix that it shares with an earlier run.
    InPrefix,
}

/// The queue of conflicting pairs of code locations that wait for a run which reverses their order with a short pause.
#[derive(Debug, Default)]
pub(crate) struct EdgePairQueue {
    seen: HashSet<(u64, u64)>,
    /// For each run so far, a hash of its set of conflicting location pairs, to recognise runs with a new interleaving.
    seen_orders: HashSet<u64>,
    /// The pairs to test, by priority, occurrences and age. Rare edges come first, since random schedules reverse frequent ones anyway.
    waiting: BTreeMap<(PairPriority, u64, usize), EdgeWitness>,
    /// The number of pairs that were ever queued.
    queued: usize,
}

impl EdgePairQueue {
    /// Records a hash of the set of conflicting operation pairs (edges) in one run. Returns whether no earlier run had that set.
    pub fn record_edge_set<'a>(&mut self, edges: impl Iterator<Item = &'a SyncConflictEdge>) -> bool {
        self.seen_orders.insert(edges.map(hash_edge).fold(0, u64::wrapping_add))
    }

    /// Queues a conflicting pair if it or its run's set of pairs is new. The run's first `shared_slices` time slices repeat an earlier run.
    pub fn enqueue_if_new(
        &mut self,
        witness: EdgeWitness,
        observed: &Observed,
        is_new_order: bool,
        shared_slices: usize,
    ) {
        let SyncConflictEdge { source, target, .. } = witness.edge;
        let priority = match () {
            () if target == SyncConflictEdge::TARGET_AFTER_MORE_SOURCE_OPS => return,
            () if self.seen.insert((source.location, target)) => PairPriority::NewPair,
            () if !is_new_order => return,
            () if (source.slice as usize) < shared_slices => PairPriority::InPrefix,
            () => PairPriority::NewOrder,
        };
        let at = (observed.sources).binary_search_by_key(&source.location, |source| source.location);
        let occurrences = at.map_or(0, |at| observed.sources[at].occurrences);
        self.queued += 1;
        self.waiting.insert((priority, occurrences, self.queued), witness);
        if self.waiting.len() > MAX_QUEUED_PAIRS {
            self.waiting.pop_last();
        }
    }

    /// Whether no pair waits for a test.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// The source locations (those of the earlier operation) of the pairs that have never been tested.
    fn untested_sources(&self) -> impl Iterator<Item = u64> {
        let new = self
            .waiting
            .iter()
            .take_while(|(key, _)| key.0 == PairPriority::NewPair);
        new.map(|(_, witness)| witness.edge.source.location)
    }

    /// Whether some queued pair of conflicting locations has never been tested.
    pub fn has_untested_pair(&self) -> bool {
        self.untested_sources().next().is_some()
    }

    /// Removes the most promising pair from the queue, and returns the test that pauses briefly at its earlier operation.
    pub fn pop_next_test(&mut self) -> Option<EdgeTest> {
        let (_, witness) = self.waiting.pop_first()?;
        Some(EdgeTest {
            prefixes: witness.replay_prefixes(),
            sources: Vec::new(),
            length: ThreadPauseLength::Shortest,
        })
    }

    /// A single test that pauses briefly at the source locations of all pairs that have never been tested.
    pub fn test_of_new_pairs(&self) -> EdgeTest {
        EdgeTest {
            prefixes: Vec::new(),
            sources: Vec::from_iter(BTreeSet::from_iter(self.untested_sources())),
            length: ThreadPauseLength::Shortest,
        }
    }
}

fn hash_edge(edge: &SyncConflictEdge) -> u64 {
    let threads = u64::from(edge.source.thread.0) << 32 | u64::from(edge.reader.0);
    let mut hash = FxHasher::default();
    (edge.source.location, edge.target, threads).hash(&mut hash);
    // Sums of such hashes are compared, so they must not be linear in their input.
    let hash = hash.finish();
    (hash ^ hash >> 29).wrapping_mul(hash | 1)
}
