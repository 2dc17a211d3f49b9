//! The frontier of the exhaustive search: the partial execution graphs that still need a run.

use crate::graph::ExecutionGraph;
use crate::revisit::NodeAndAlternativeIndex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// When the frontier's encoded graphs exceed this many bytes, the search goes depth first, which adds few graphs.
const DEPTH_FIRST_THRESHOLD_BYTES: usize = 32 << 20;

/// The approximate size in bytes of an encoded graph node.
const ENCODED_BYTES_PER_NODE: usize = 20;

/// A partial execution graph that still needs a run. It shares nothing with others, so it can be stored or given to a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SearchBranch {
    /// The partial execution graph, serialised with postcard.
    pub bytes: Vec<u8>,
    /// A lower bound on the preemptions of all executions that are derived from this branch.
    pub preemptions: u32,
    /// The depth of this branch in the search tree, whose root is the first run.
    pub depth: u32,
    /// The key (call stack hash) of the spurious wake-up or failure that this branch adds to its parent, if it adds one.
    pub spurious_at: Option<u32>,
    /// The run of this branch only tests whether a loop ends by itself.
    pub is_probe: bool,
    /// If an earlier run of this graph has added only some of its alternatives, the position from which to add the rest.
    pub rest: Option<NodeAndAlternativeIndex>,
}

impl SearchBranch {
    pub fn from_graph(graph: &ExecutionGraph) -> SearchBranch {
        let mut bytes = Vec::with_capacity(ENCODED_BYTES_PER_NODE * graph.nodes.len());
        postcard::to_extend(graph, &mut bytes).unwrap_or_default();
        SearchBranch {
            bytes,
            ..SearchBranch::default()
        }
    }

    pub fn decode_graph(&self) -> ExecutionGraph {
        postcard::from_bytes(&self.bytes).unwrap_or_default()
    }
}

/// The branches (partial execution graphs) that still need a run, numbered in the order of their discovery.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct DporFrontier {
    branches: BTreeMap<u64, SearchBranch>,
    /// The preemption bound, depth and number of each branch, sorted in the order in which the branches are run.
    queue: std::collections::BTreeSet<(u32, u32, u64)>,
    bytes: usize,
    next: u64,
}

impl DporFrontier {
    pub fn len(&self) -> usize {
        self.branches.len()
    }

    /// Adds a branch, and returns its number.
    pub fn push(&mut self, branch: SearchBranch) -> u64 {
        self.next += 1;
        self.bytes += branch.bytes.len();
        self.queue.insert((branch.preemptions, branch.depth, self.next));
        self.branches.insert(self.next, branch);
        self.next
    }

    pub fn get(&self, number: u64) -> Option<&SearchBranch> {
        self.branches.get(&number)
    }

    pub fn remove(&mut self, number: u64) -> Option<SearchBranch> {
        let branch = self.branches.remove(&number)?;
        self.bytes -= branch.bytes.len();
        self.queue.remove(&(branch.preemptions, branch.depth, number));
        Some(branch)
    }

    /// Keeps the branches for which `keep` holds. It is called in the order of their numbers.
    pub fn retain(&mut self, mut keep: impl FnMut(&SearchBranch) -> bool) {
        let dropped = self.branches.iter().filter(|(_, branch)| !keep(branch));
        for number in Vec::from_iter(dropped.map(|(number, _)| *number)) {
            self.remove(number);
        }
    }

    /// The numbers of the next `count` branches to run: those with the fewest preemptions, or the newest if the frontier is too large.
    pub fn next_branches_to_run(&self, count: usize) -> Vec<u64> {
        match self.bytes > DEPTH_FIRST_THRESHOLD_BYTES {
            true => self.branches.keys().rev().take(count).copied().collect(),
            false => self.queue.iter().take(count).map(|entry| entry.2).collect(),
        }
    }

    /// The identifying number of the branch at this position, counting the remaining branches in the order of their discovery.
    pub fn nth_branch_number(&self, position: usize) -> Option<u64> {
        self.branches.keys().nth(position).copied()
    }

    /// A lower bound on the preemptions of all remaining executions, or `None` if the frontier is empty.
    pub fn min_remaining_preemptions(&self) -> Option<u32> {
        self.queue.first().map(|entry| entry.0)
    }
}
