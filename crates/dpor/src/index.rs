//! Look-up tables for one execution graph: its nodes by thread and by location, and the causal relations between them.

use crate::graph::{ExecutionGraph, GraphNodeId, GraphNodeKind, ReadOutcome};
use crate::lists::{NOT_IN_ANY_LIST, PackedNodeLists};
use deadheat_model::execution::{EventExecutionTiming, RefCountChange};

pub struct ExecutionGraphIndex<'a> {
    pub graph: &'a ExecutionGraph,
    /// The nodes of each thread.
    pub threads: PackedNodeLists,
    /// The position of each node in its thread.
    pub positions: Vec<u32>,
    /// For each node, its predecessor in its thread. For a thread's first node, the node that created the thread.
    pub previous: Vec<Option<GraphNodeId>>,
    /// The writes of each location, in modification order.
    pub writes: PackedNodeLists,
    /// The read nodes of each location, except blocked ones, sorted by the modification order of the writes that they read from.
    pub reads: PackedNodeLists,
    /// For each node, its position in coherence order as [`ExecutionGraph::location_and_coherence_rank`] gives it; 0 for a node that is no access.
    pub coherence_ranks: Vec<u32>,
    /// The nodes that change a reference count, as (location, node) pairs sorted by location.
    refcount_changes: Vec<(u32, GraphNodeId)>,
    /// Links the nodes that are executed in one step: a scheduled node and its *followers*. For a follower, the entry is the scheduled
    /// node. For that node, it is its last follower. Otherwise it is the node itself.
    step_partners: Vec<GraphNodeId>,
}

impl<'a> ExecutionGraphIndex<'a> {
    pub fn from_graph(graph: &'a ExecutionGraph) -> ExecutionGraphIndex<'a> {
        let (locations, len) = (graph.initial.len(), graph.nodes.len());
        let (mut positions, mut previous, mut places) = (vec![0; len], vec![None; len], vec![0; len]);
        let (mut partners, mut counts) = (Vec::from_iter(graph.node_ids()), Vec::new());
        // Each node's thread, and the location that it reads and writes.
        let mut lists = vec![[NOT_IN_ANY_LIST; 3]; len];
        // Each thread's count of nodes, its last node and its last scheduled one.
        let mut threads: Vec<(u32, Option<GraphNodeId>, Option<GraphNodeId>)> = Vec::with_capacity(8);
        threads.push(Default::default());
        for (id, node) in (0..).zip(&graph.nodes) {
            let (at, thread) = (id as usize, node.thread as usize);
            let child = if let GraphNodeKind::Create(child) = node.kind {
                child as usize
            } else {
                0
            };
            if thread.max(child) >= threads.len() {
                threads.resize(thread.max(child) + 1, Default::default());
            }
            let (count, last, leader) = &mut threads[thread];
            (positions[at], previous[at], lists[at][0]) = (*count, last.replace(id), node.thread);
            *count += 1;
            match (node.timing, *leader) {
                (EventExecutionTiming::Scheduled | EventExecutionTiming::Late, _) => *leader = Some(id),
                (EventExecutionTiming::Follower, Some(leader)) => {
                    (partners[at], partners[leader as usize]) = (leader, id)
                }
                _ => {}
            }
            match &node.kind {
                GraphNodeKind::Read(read) if read.outcome != ReadOutcome::Blocked => {
                    (lists[at][1], places[at]) = (read.location, graph.modification_order_rank(read.source) + 1)
                }
                GraphNodeKind::Write(write) => (lists[at][2], places[at]) = (write.location, write.rank),
                GraphNodeKind::Create(_) => threads[child].1 = Some(id),
                GraphNodeKind::Count(location, _) => counts.push((*location, id)),
                _ => {}
            }
        }
        counts.sort_unstable();
        let group = |count: usize, by: usize| PackedNodeLists::new(count, lists.iter().map(move |lists| lists[by]));
        ExecutionGraphIndex {
            graph,
            threads: group(threads.len(), 0),
            reads: group(locations, 1).sorted_by_keys(&places),
            writes: group(locations, 2).sorted_by_keys(&places),
            positions,
            previous,
            coherence_ranks: places,
            refcount_changes: counts,
            step_partners: partners,
        }
    }

    /// The first node of the indivisible step in which node `id` is executed. That is `id` itself, unless `id` only completes the effect of
    /// an earlier scheduled node of its thread.
    pub fn first_node_of_step(&self, id: GraphNodeId) -> GraphNodeId {
        self.step_partners[id as usize].min(id)
    }

    /// The last node of the indivisible step in which node `id` is executed. A step is a scheduled node and the later nodes of its thread
    /// that complete its effect.
    pub fn last_node_of_step(&self, id: GraphNodeId) -> GraphNodeId {
        self.step_partners[id as usize].max(id)
    }

    /// The number of reads and writes of a location.
    pub fn access_count(&self, location: u32) -> u64 {
        (self.reads[location as usize].len() + self.writes[location as usize].len()) as u64
    }

    /// The nodes that increment or decrement the reference count at a location.
    pub fn refcount_changes_at(&self, location: u32) -> impl Iterator<Item = GraphNodeId> {
        let first = self.refcount_changes.partition_point(|count| count.0 < location);
        let counts = self.refcount_changes[first..].iter();
        counts.take_while(move |count| count.0 == location).map(|count| count.1)
    }

    /// The decrements of the reference count at a location, except the last one, which releases the object.
    pub fn non_final_decrements(&self, location: u32) -> impl Iterator<Item = GraphNodeId> {
        let is_down = |id: &GraphNodeId| matches!(self.graph[*id].kind, GraphNodeKind::Count(_, RefCountChange::Down));
        self.refcount_changes_at(location).filter(is_down)
    }

    /// The read nodes, except blocked ones, that read from `write`, or from the location's initial value if `write` is `None`.
    pub fn readers_of_write(&self, location: u32, write: Option<GraphNodeId>) -> &[GraphNodeId] {
        let (reads, place) = (
            &self.reads[location as usize],
            write.map_or(0, |id| self.coherence_ranks[id as usize]) + 1,
        );
        let later = &reads[reads.partition_point(|id| self.coherence_ranks[*id as usize] < place)..];
        &later[..later
            .iter()
            .take_while(|id| self.coherence_ranks[**id as usize] == place)
            .count()]
    }

    /// The writes that are later in modification order than this rank.
    pub fn writes_after_rank(&self, location: u32, rank: u32) -> &[GraphNodeId] {
        let writes = &self.writes[location as usize];
        &writes[writes.partition_point(|id| self.coherence_ranks[*id as usize] <= rank)..]
    }

    /// Calls `visit` with the nodes that this one reads from or waits for.
    pub fn for_each_dependency(&self, id: GraphNodeId, visit: impl FnMut(GraphNodeId)) {
        match &self.graph[id].kind {
            GraphNodeKind::Read(read) => read.source.into_iter().for_each(visit),
            GraphNodeKind::After(others) => others.iter().copied().for_each(visit),
            GraphNodeKind::Count(location, RefCountChange::Last) => {
                self.non_final_decrements(*location).for_each(visit)
            }
            _ => {}
        }
    }

    /// Calls `visit` with the direct causes of a node: its predecessor in program order, and the nodes that it reads from or waits for. For
    /// such a node in another thread, the last node of the same indivisible step is visited instead.
    pub fn for_each_direct_cause(&self, id: GraphNodeId, mut visit: impl FnMut(GraphNodeId)) {
        self.previous[id as usize].into_iter().for_each(&mut visit);
        let thread = self.graph[id].thread;
        self.for_each_dependency(id, |input| {
            visit(if self.graph[input].thread == thread {
                input
            } else {
                self.last_node_of_step(input)
            });
        });
    }

    /// The causal prefix of the given nodes: those nodes and all their direct or indirect causes, as a count of nodes for each thread.
    pub fn causal_prefix(&self, of: impl IntoIterator<Item = GraphNodeId>) -> CausalPrefix {
        let (mut lengths, mut open) = (vec![0; self.threads.list_count()], Vec::from_iter(of));
        while let Some(id) = open.pop() {
            let (thread, end) = (self.graph[id].thread as usize, self.positions[id as usize] + 1);
            for position in lengths[thread]..end {
                let cross =
                    |cause: GraphNodeId| open.extend((self.graph[cause].thread as usize != thread).then_some(cause));
                self.for_each_direct_cause(self.threads[thread][position as usize], cross);
            }
            lengths[thread] = lengths[thread].max(end);
        }
        CausalPrefix(lengths)
    }

    pub fn is_in_prefix(&self, prefix: &[u32], id: GraphNodeId) -> bool {
        self.positions[id as usize] < prefix[self.graph[id].thread as usize]
    }
}

/// A causally closed set of graph nodes, represented by the number of nodes that it has of each thread.
pub struct CausalPrefix(pub Vec<u32>);

impl std::ops::Deref for CausalPrefix {
    type Target = [u32];

    fn deref(&self) -> &[u32] {
        &self.0
    }
}
