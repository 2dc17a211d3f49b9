//! The graphs that wait for their runs.

use crate::graph::Graph;
use crate::revisit::Position;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Beyond this many bytes the search goes depth first, which adds few graphs.
const MAX_BYTES: usize = 32 << 20;

/// About what an encoded node takes.
const BYTES_PER_NODE: usize = 20;

/// A graph that waits for its run. It shares nothing with others, so it can be stored or given to a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Branch {
    /// The encoded graph.
    pub bytes: Vec<u8>,
    /// No execution below it has fewer preemptions.
    pub preemptions: u32,
    /// Its distance from the first run.
    pub depth: u32,
    /// The key of the spurious event that it adds to its parent.
    pub spurious_at: Option<u32>,
    /// Its run only finds out whether a loop ends by itself.
    pub is_probe: bool,
    /// An earlier run of this graph has added its alternatives up to here.
    pub rest: Option<Position>,
}

impl Branch {
    pub fn of(graph: &Graph) -> Branch {
        let mut bytes = Vec::with_capacity(BYTES_PER_NODE * graph.nodes.len());
        postcard::to_extend(graph, &mut bytes).unwrap_or_default();
        Branch {
            bytes,
            ..Branch::default()
        }
    }

    pub fn graph(&self) -> Graph {
        postcard::from_bytes(&self.bytes).unwrap_or_default()
    }
}

/// The branches by number, which is the order of their discovery.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Frontier {
    branches: BTreeMap<u64, Branch>,
    /// Their preemptions, depths and numbers.
    queue: std::collections::BTreeSet<(u32, u32, u64)>,
    bytes: usize,
    next: u64,
}

impl Frontier {
    pub fn len(&self) -> usize {
        self.branches.len()
    }

    /// Adds a branch, and returns its number.
    pub fn push(&mut self, branch: Branch) -> u64 {
        self.next += 1;
        self.bytes += branch.bytes.len();
        self.queue.insert((branch.preemptions, branch.depth, self.next));
        self.branches.insert(self.next, branch);
        self.next
    }

    pub fn get(&self, number: u64) -> Option<&Branch> {
        self.branches.get(&number)
    }

    pub fn remove(&mut self, number: u64) -> Option<Branch> {
        let branch = self.branches.remove(&number)?;
        self.bytes -= branch.bytes.len();
        self.queue.remove(&(branch.preemptions, branch.depth, number));
        Some(branch)
    }

    /// Keeps the branches for which `keep` holds. It is called in the order of their numbers.
    pub fn retain(&mut self, mut keep: impl FnMut(&Branch) -> bool) {
        let dropped = self.branches.iter().filter(|(_, branch)| !keep(branch));
        for number in Vec::from_iter(dropped.map(|(number, _)| *number)) {
            self.remove(number);
        }
    }

    /// The numbers of the branches that are next.
    pub fn first(&self, count: usize) -> Vec<u64> {
        match self.bytes > MAX_BYTES {
            true => self.branches.keys().rev().take(count).copied().collect(),
            false => self.queue.iter().take(count).map(|entry| entry.2).collect(),
        }
    }

    /// The number of the branch at this position.
    pub fn nth(&self, position: usize) -> Option<u64> {
        self.branches.keys().nth(position).copied()
    }

    /// No execution that is left has fewer preemptions.
    pub fn fewest_preemptions(&self) -> Option<u32> {
        self.queue.first().map(|entry| entry.0)
    }
}
