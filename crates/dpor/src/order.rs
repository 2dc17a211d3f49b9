//! The constraints on the order in which a run executes the nodes of a graph, and topological sorting.
//!
//! A *hard* edge must be respected. A *soft* edge leads from an access to a write that is later in modification order. A run that
//! breaks it makes a stale read or lets a store overtake another. A graph is sequentially consistent if no edge needs to be broken.

use crate::graph::{GraphNodeId, GraphNodeKind};
use crate::index::ExecutionGraphIndex;
use deadheat_model::execution::SyncAccessKind;
use deadheat_model::weak::MemoryModel;

#[derive(Clone, Copy)]
pub struct OrderingEdge {
    pub from: GraphNodeId,
    pub is_hard: bool,
}

/// The ordering constraints between the nodes of an execution graph, grouped by target node.
pub struct OrderingConstraints {
    starts: Vec<u32>,
    edges: Vec<OrderingEdge>,
}

impl OrderingConstraints {
    /// Builds the table from a list of pairs, each a target node and an edge into it.
    fn from_list(nodes: usize, list: Vec<(GraphNodeId, OrderingEdge)>) -> OrderingConstraints {
        let mut starts = vec![0; nodes + 1];
        list.iter().for_each(|(to, _)| starts[*to as usize] += 1);
        (0..nodes).for_each(|id| starts[id + 1] += starts[id]);
        let mut edges = vec![
            OrderingEdge {
                from: 0,
                is_hard: false
            };
            list.len()
        ];
        for (to, edge) in list.into_iter().rev() {
            starts[to as usize] -= 1;
            edges[starts[to as usize] as usize] = edge;
        }
        OrderingConstraints { starts, edges }
    }

    /// The ordering constraints between the threads of a graph. Program order is not included, since the topological sort keeps it.
    pub fn from_graph(index: &ExecutionGraphIndex<'_>, model: MemoryModel) -> OrderingConstraints {
        let (graph, mut list) = (index.graph, Vec::with_capacity(2 * index.positions.len()));
        let mut add = |from: GraphNodeId, to: GraphNodeId, is_hard: bool| {
            if graph[from].thread != graph[to].thread || from > to {
                let to = if graph[from].thread == graph[to].thread {
                    to
                } else {
                    index.first_node_of_step(to)
                };
                list.push((to, OrderingEdge { from, is_hard }));
            }
        };
        // Under x86-TSO, a locked instruction can always be executed on the newest value.
        let is_tso = model == MemoryModel::Tso;
        let is_strict = |id: GraphNodeId| match &graph[id].kind {
            _ if model == MemoryModel::Sc => true,
            GraphNodeKind::Read(read) => read.is_strict || is_tso && read.operation != SyncAccessKind::Load,
            GraphNodeKind::Write(write) => write.is_strict || is_tso && write.is_update,
            _ => false,
        };
        for id in graph.node_ids() {
            index.for_each_direct_cause(id, |cause| add(cause, id, true));
        }
        // The strict accesses before the previous write, back to a strict write, which has the edges from those before it.
        let mut strict: Vec<GraphNodeId> = Vec::new();
        for (location, writes) in (0..).zip(index.writes.iter()) {
            strict.clear();
            let sources = [None].into_iter().chain(writes.iter().copied().map(Some));
            for (source, &write) in sources.zip(writes) {
                if source.is_some_and(is_strict) {
                    strict.clear();
                }
                let accesses = source.iter().chain(index.readers_of_write(location, source)).copied();
                for access in accesses.clone().chain(strict.iter().rev().copied()) {
                    add(access, write, is_strict(access));
                }
                strict.extend(accesses.rev().filter(|access| is_strict(*access)));
            }
        }
        OrderingConstraints::from_list(graph.nodes.len(), list)
    }

    pub fn incoming_edges(&self, id: GraphNodeId) -> &[OrderingEdge] {
        &self.edges[self.starts[id as usize] as usize..self.starts[id as usize + 1] as usize]
    }

    /// Whether all edges into node `id` come from executed nodes. `done` has the number of executed nodes of each thread. With `only_hard`,
    /// edges that weak memory may break are ignored.
    pub fn are_predecessors_done(
        &self,
        index: &ExecutionGraphIndex<'_>,
        done: &[u32],
        id: GraphNodeId,
        only_hard: bool,
    ) -> bool {
        let is_met = |edge: &OrderingEdge| only_hard && !edge.is_hard || index.is_in_prefix(done, edge.from);
        self.incoming_edges(id).iter().all(is_met)
    }

    /// A topological order of all nodes, and whether that order needs weak memory because it breaks soft edges (from an access to a write
    /// that is later in modification order). `None` if the other, hard edges have a cycle.
    pub fn topological_order(&self, index: &ExecutionGraphIndex<'_>) -> Option<(Vec<GraphNodeId>, bool)> {
        let len = index.positions.len();
        let (mut done, mut order, mut is_weak) = (vec![0; index.threads.list_count()], Vec::with_capacity(len), false);
        while order.len() < len {
            let before = order.len();
            for (thread, nodes) in index.threads.iter().enumerate() {
                while let Some(&id) = nodes.get(done[thread] as usize)
                    && self.are_predecessors_done(index, &done, id, false)
                {
                    order.push(id);
                    done[thread] += 1;
                }
            }
            if order.len() == before {
                let id = self.pick_node_to_break_cycle(index, &done)?;
                order.push(id);
                done[index.graph[id].thread as usize] += 1;
                is_weak = true;
            }
        }
        Some((order, is_weak))
    }

    /// When no node is ready, picks one to execute next although soft edges into it (those that weak memory may break) are unmet. It
    /// prefers a node on a cycle to others, and a stale read to a store that overtakes another.
    fn pick_node_to_break_cycle(&self, index: &ExecutionGraphIndex<'_>, done: &[u32]) -> Option<GraphNodeId> {
        let next = |thread: usize| index.threads[thread].get(done[thread] as usize).copied();
        let missing = |id: GraphNodeId| {
            self.incoming_edges(id)
                .iter()
                .filter(|edge| !index.is_in_prefix(done, edge.from))
        };
        let awaited = |id: GraphNodeId| next(index.graph[missing(id).next()?.from].thread as usize);
        let is_on_cycle = |id: GraphNodeId| {
            let chain = std::iter::successors(awaited(id), |other| awaited(*other));
            chain.take(done.len()).any(|other| other == id)
        };
        let overtakes = |id: GraphNodeId| missing(id).any(|edge| index.graph[edge.from].as_write().is_some());
        let heads = (0..done.len()).filter_map(next);
        let possible = heads.filter(|id| self.are_predecessors_done(index, done, *id, true));
        possible.min_by_key(|id| (!is_on_cycle(*id), overtakes(*id), *id))
    }
}
