//! Execution graphs: events with program order, reads-from and modification order.

use deadheat_model::MemoryOrder;
use deadheat_model::execution::{
    EventExecutionTiming, NondeterministicChoiceKind, RefCountChange, RepeatedLoopRead, SyncAccessKind,
    SyncPrimitiveEffect,
};
use serde::{Deserialize, Serialize};

/// The index of a node. Nodes stand in the order in which the search added them, which respects program order.
pub type GraphNodeId = u32;

/// What follows the read part of an access: nothing, a write, or a wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReadOutcome {
    Reads,
    /// The read is followed by a write, as in a successful read-modify-write.
    Writes,
    /// Only a run can show whether a write part follows.
    Unknown,
    /// The thread waits. The node is never executed; it only makes the thread's next attempt read a later write.
    Blocked,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ReadNode {
    pub location: u32,
    pub operation: SyncAccessKind,
    /// The memory ordering of the access if it writes (index 0), and if it does not (index 1).
    pub orders: [MemoryOrder; 2],
    pub is_strict: bool,
    /// The write that this read reads from, or `None` for the initial value.
    pub source: Option<GraphNodeId>,
    pub outcome: ReadOutcome,
    pub found: Option<u64>,
    /// Set if the read repeats one from the last iteration of a loop that changed nothing. Here `previous` is a node's [`GraphNodeId`].
    pub repeat: Option<RepeatedLoopRead>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct WriteNode {
    pub location: u32,
    pub order: MemoryOrder,
    pub is_strict: bool,
    /// This is the write part of a read-modify-write, whose read part precedes it in program order.
    pub is_update: bool,
    pub value: Option<u64>,
    /// The write's rank in the modification order of its location. It is even and positive, so that a new write fits between any two.
    pub rank: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum GraphNodeKind {
    Read(ReadNode),
    Write(WriteNode),
    Fence(MemoryOrder),
    Create(u32),
    After(Vec<GraphNodeId>),
    Choice {
        kind: NondeterministicChoiceKind,
        taken: u8,
        count: u8,
    },
    Count(u32, RefCountChange),
    Local,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExecutionGraphNode {
    pub thread: u32,
    pub key: u32,
    pub timing: EventExecutionTiming,
    /// The search chose a non-default alternative at this node, so every execution derived from this graph contains the node.
    pub is_fixed: bool,
    pub kind: GraphNodeKind,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ExecutionGraph {
    pub nodes: Vec<ExecutionGraphNode>,
    /// The initial value of each location.
    pub initial: Vec<Option<u64>>,
}

impl ReadNode {
    pub fn effective_memory_order(&self) -> MemoryOrder {
        match self.outcome {
            ReadOutcome::Writes => self.orders[0],
            ReadOutcome::Reads => self.orders[1],
            ReadOutcome::Unknown => self.orders[0].min(self.orders[1]),
            ReadOutcome::Blocked => MemoryOrder::Relaxed,
        }
    }

    /// A copy of this read that reads from `source` and finds the value `found`, if known. The outcome is predicted from that value.
    pub fn with_source(&self, source: Option<GraphNodeId>, found: Option<u64>) -> ReadNode {
        let is_same = found.zip(self.found).map(|(new, old)| new == old);
        let outcome = match (self.operation, found) {
            (SyncAccessKind::Load | SyncAccessKind::Store, _) => ReadOutcome::Reads,
            (SyncAccessKind::Update, _) => ReadOutcome::Writes,
            (SyncAccessKind::Exchange, _) if is_same == Some(true) => self.outcome,
            (SyncAccessKind::Exchange, _) if is_same == Some(false) && self.outcome == ReadOutcome::Writes => {
                ReadOutcome::Reads
            }
            (SyncAccessKind::Primitive(primitive), Some(state)) => match primitive.effect_in_state(state) {
                SyncPrimitiveEffect::Blocks => ReadOutcome::Blocked,
                SyncPrimitiveEffect::Reads => ReadOutcome::Reads,
                SyncPrimitiveEffect::Writes(_) => ReadOutcome::Writes,
            },
            _ => ReadOutcome::Unknown,
        };
        ReadNode {
            source,
            outcome,
            found,
            ..*self
        }
    }

    /// The value that the write part of this access stores, if it can be derived from the value that was read.
    fn predicted_written_value(&self) -> Option<u64> {
        match self.operation {
            SyncAccessKind::Primitive(primitive) => match primitive.effect_in_state(self.found?) {
                SyncPrimitiveEffect::Writes(value) => Some(value),
                _ => None,
            },
            _ => None,
        }
    }
}

impl ExecutionGraphNode {
    pub fn as_read(&self) -> Option<&ReadNode> {
        match &self.kind {
            GraphNodeKind::Read(read) => Some(read),
            _ => None,
        }
    }

    pub fn as_write(&self) -> Option<&WriteNode> {
        match &self.kind {
            GraphNodeKind::Write(write) => Some(write),
            _ => None,
        }
    }

    /// Whether a run logs a separate event for this node. The two parts of a read-modify-write are one event.
    pub fn has_own_log_event(&self) -> bool {
        match &self.kind {
            GraphNodeKind::Read(read) => read.outcome != ReadOutcome::Blocked,
            GraphNodeKind::Write(write) => !write.is_update,
            _ => true,
        }
    }

    pub fn memory_order(&self) -> MemoryOrder {
        match &self.kind {
            GraphNodeKind::Read(read) => read.effective_memory_order(),
            GraphNodeKind::Write(write) => write.order,
            GraphNodeKind::Fence(order) => *order,
            _ => MemoryOrder::Relaxed,
        }
    }
}

impl std::ops::Index<GraphNodeId> for ExecutionGraph {
    type Output = ExecutionGraphNode;

    fn index(&self, id: GraphNodeId) -> &ExecutionGraphNode {
        &self.nodes[id as usize]
    }
}

impl std::ops::IndexMut<GraphNodeId> for ExecutionGraph {
    fn index_mut(&mut self, id: GraphNodeId) -> &mut ExecutionGraphNode {
        &mut self.nodes[id as usize]
    }
}

impl ExecutionGraph {
    pub fn node_ids(&self) -> std::ops::Range<GraphNodeId> {
        0..self.nodes.len() as GraphNodeId
    }

    /// The rank of a write in the modification order of its location; 0 for the initial value.
    pub fn modification_order_rank(&self, write: Option<GraphNodeId>) -> u32 {
        write.and_then(|id| self[id].as_write()).map_or(0, |write| write.rank)
    }

    pub fn written_or_initial_value(&self, location: u32, write: Option<GraphNodeId>) -> Option<u64> {
        match write {
            Some(id) => self[id].as_write()?.value,
            None => self.initial[location as usize],
        }
    }

    /// The location of an access, and a number that orders it by coherence: a read comes right after its source.
    pub fn location_and_coherence_rank(&self, id: GraphNodeId) -> Option<(u32, u32)> {
        match &self[id].kind {
            GraphNodeKind::Read(read) if read.outcome != ReadOutcome::Blocked => {
                Some((read.location, self.modification_order_rank(read.source) + 1))
            }
            GraphNodeKind::Write(write) => Some((write.location, write.rank)),
            _ => None,
        }
    }

    /// Moves a write in modification order, to directly after the write with this rank.
    pub fn move_write_after_rank(&mut self, id: GraphNodeId, after: u32) {
        let location = self[id].as_write().map(|write| write.location);
        for (at, node) in (0..).zip(&mut self.nodes) {
            match &mut node.kind {
                GraphNodeKind::Write(write) if at == id => write.rank = after + 2,
                GraphNodeKind::Write(write) if Some(write.location) == location && write.rank > after => {
                    write.rank += 2
                }
                _ => {}
            }
        }
    }

    /// Appends the write part of the read-modify-write whose read part is `id`, and returns the new node's id.
    pub fn append_rmw_write(&mut self, id: GraphNodeId) -> GraphNodeId {
        let GraphNodeKind::Read(read) = &mut self[id].kind else {
            return id;
        };
        read.outcome = ReadOutcome::Writes;
        let (read, new) = (*read, self.nodes.len() as GraphNodeId);
        let write = WriteNode {
            location: read.location,
            order: read.orders[0],
            is_strict: read.is_strict,
            is_update: true,
            value: read.predicted_written_value(),
            rank: 0,
        };
        self.nodes.push(ExecutionGraphNode {
            kind: GraphNodeKind::Write(write),
            is_fixed: false,
            ..self[id].clone()
        });
        self.move_write_after_rank(new, self.modification_order_rank(read.source));
        new
    }

    /// The read nodes of read-modify-writes that write or may write, and whose write node is not yet in the graph.
    pub fn reads_missing_rmw_write(&self) -> Vec<GraphNodeId> {
        let mut last = Vec::with_capacity(8);
        for (id, node) in (0..).zip(&self.nodes) {
            if node.thread as usize >= last.len() {
                last.resize(node.thread as usize + 1, GraphNodeId::MAX);
            }
            last[node.thread as usize] = id;
        }
        let is_open = |read: &ReadNode| matches!(read.outcome, ReadOutcome::Writes | ReadOutcome::Unknown);
        last.retain(|id| {
            self.nodes
                .get(*id as usize)
                .and_then(ExecutionGraphNode::as_read)
                .is_some_and(is_open)
        });
        last
    }

    /// Whether another read-modify-write already directly follows the write that read `id` reads from. By atomicity, this read then cannot
    /// be part of a successful read-modify-write.
    pub fn has_conflicting_rmw(&self, id: GraphNodeId) -> bool {
        let Some(read) = self[id].as_read() else { return false };
        let rank = self.modification_order_rank(read.source);
        let writes = self.nodes.iter().filter_map(ExecutionGraphNode::as_write);
        let later = writes.filter(|write| write.location == read.location && write.rank > rank);
        later
            .min_by_key(|write| write.rank)
            .is_some_and(|write| write.is_update)
    }

    /// The graph of the nodes up to and including this one.
    pub fn truncated_after(&self, last: GraphNodeId) -> ExecutionGraph {
        // There is room for the write part of a read.
        let mut nodes = Vec::with_capacity(last as usize + 2);
        nodes.extend_from_slice(&self.nodes[..=last as usize]);
        ExecutionGraph {
            nodes,
            initial: self.initial.clone(),
        }
    }

    /// The graph of the nodes that are `kept`, and the new id of each node. None if a kept node refers to a deleted one.
    pub fn into_subgraph(
        mut self,
        kept: impl Fn(GraphNodeId) -> bool,
    ) -> Option<(ExecutionGraph, Vec<Option<GraphNodeId>>)> {
        let mut next = 0..;
        let ids: Vec<Option<GraphNodeId>> = self
            .node_ids()
            .map(|id| kept(id).then(|| next.next()).flatten())
            .collect();
        let mut is_kept = ids.iter();
        self.nodes.retain(|_| is_kept.next().is_some_and(Option::is_some));
        let rename = |id: &mut GraphNodeId| (*ids.get(*id as usize)?).map(|new| *id = new);
        for node in &mut self.nodes {
            match &mut node.kind {
                GraphNodeKind::Read(read) => {
                    let previous = read.repeat.as_mut().map(|repeat| &mut repeat.previous);
                    read.source.iter_mut().chain(previous).try_for_each(rename)?;
                }
                GraphNodeKind::After(others) => others.iter_mut().try_for_each(rename)?,
                _ => {}
            }
        }
        Some((self, ids))
    }
}
