//! The constraints on the order in which a run executes the nodes of a graph, and topological sorting.
//!
//! A *hard* edge must be respected. A *soft* edge leads from an access to a write that is later in modification order. A run that
//! breaks it makes a stale read or lets a store overtake another. A graph is sequentially consistent if no edge needs to be broken.

use crate::graph::{Id, Kind};
use crate::index::Index;
use deadheat_model::execution::Operation;
use deadheat_model::weak::MemoryModel;

#[derive(Clone, Copy)]
pub struct Edge {
    pub from: Id,
    pub is_hard: bool,
}

/// The ordering constraints between the nodes of an execution graph, grouped by target node.
pub struct Edges {
    starts: Vec<u32>,
    edges: Vec<Edge>,
}

impl Edges {
    /// Builds the table from a list of pairs, each a target node and an edge into it.
    fn from_list(nodes: usize, list: Vec<(Id, Edge)>) -> Edges {
        let mut starts = vec![0; nodes + 1];
        list.iter().for_each(|(to, _)| starts[*to as usize] += 1);
        (0..nodes).for_each(|id| starts[id + 1] += starts[id]);
        let mut edges = vec![
            Edge {
                from: 0,
                is_hard: false
            };
            list.len()
        ];
        for (to, edge) in list.into_iter().rev() {
            starts[to as usize] -= 1;
            edges[starts[to as usize] as usize] = edge;
        }
        Edges { starts, edges }
    }

    /// The ordering constraints between the threads of a graph. Program order is not included, since the topological sort keeps it.
    pub fn of(index: &Index<'_>, model: MemoryModel) -> Edges {
        let (graph, mut list) = (index.graph, Vec::with_capacity(2 * index.positions.len()));
        let mut add = |from: Id, to: Id, is_hard: bool| {
            if graph[from].thread != graph[to].thread || from > to {
                let to = if graph[from].thread == graph[to].thread {
                    to
                } else {
                    index.leader(to)
                };
                list.push((to, Edge { from, is_hard }));
            }
        };
        // Under x86-TSO, a locked instruction can always be executed on the newest value.
        let is_tso = model == MemoryModel::Tso;
        let is_strict = |id: Id| match &graph[id].kind {
            _ if model == MemoryModel::Sc => true,
            Kind::Read(read) => read.is_strict || is_tso && read.operation != Operation::Load,
            Kind::Write(write) => write.is_strict || is_tso && write.is_update,
            _ => false,
        };
        for id in graph.ids() {
            index.causes(id, |cause| add(cause, id, true));
        }
        // The strict accesses before the previous write, back to a strict write, which has the edges from those before it.
        let mut strict: Vec<Id> = Vec::new();
        for (location, writes) in (0..).zip(index.writes.iter()) {
            strict.clear();
            let sources = [None].into_iter().chain(writes.iter().copied().map(Some));
            for (source, &write) in sources.zip(writes) {
                if source.is_some_and(is_strict) {
                    strict.clear();
                }
                let accesses = source.iter().chain(index.readers(location, source)).copied();
                for access in accesses.clone().chain(strict.iter().rev().copied()) {
                    add(access, write, is_strict(access));
                }
                strict.extend(accesses.rev().filter(|access| is_strict(*access)));
            }
        }
        Edges::from_list(graph.nodes.len(), list)
    }

    pub fn to(&self, id: Id) -> &[Edge] {
        &self.edges[self.starts[id as usize] as usize..self.starts[id as usize + 1] as usize]
    }

    /// Whether all edges into a node, or all hard ones, come from the nodes that are `done`.
    pub fn is_ready(&self, index: &Index<'_>, done: &[u32], id: Id, only_hard: bool) -> bool {
        let is_met = |edge: &Edge| only_hard && !edge.is_hard || index.contains(done, edge.from);
        self.to(id).iter().all(is_met)
    }

    /// A topological order of all nodes, and whether it breaks soft edges, which needs weak memory. `None` if the hard edges have a cycle.
    pub fn sort(&self, index: &Index<'_>) -> Option<(Vec<Id>, bool)> {
        let len = index.positions.len();
        let (mut done, mut order, mut is_weak) = (vec![0; index.threads.len()], Vec::with_capacity(len), false);
        while order.len() < len {
            let before = order.len();
            for (thread, nodes) in index.threads.iter().enumerate() {
                while let Some(&id) = nodes.get(done[thread] as usize)
                    && self.is_ready(index, &done, id, false)
                {
                    order.push(id);
                    done[thread] += 1;
                }
            }
            if order.len() == before {
                let id = self.breaks_cycle(index, &done)?;
                order.push(id);
                done[index.graph[id].thread as usize] += 1;
                is_weak = true;
            }
        }
        Some((order, is_weak))
    }

    /// Picks a node to execute next although soft edges into it are unmet, when no node is ready. It prefers a node on a cycle to others,
    /// and a stale read to a store that overtakes another.
    fn breaks_cycle(&self, index: &Index<'_>, done: &[u32]) -> Option<Id> {
        let next = |thread: usize| index.threads[thread].get(done[thread] as usize).copied();
        let missing = |id: Id| self.to(id).iter().filter(|edge| !index.contains(done, edge.from));
        let awaited = |id: Id| next(index.graph[missing(id).next()?.from].thread as usize);
        let is_on_cycle = |id: Id| {
            let chain = std::iter::successors(awaited(id), |other| awaited(*other));
            chain.take(done.len()).any(|other| other == id)
        };
        let overtakes = |id: Id| missing(id).any(|edge| index.graph[edge.from].write().is_some());
        let heads = (0..done.len()).filter_map(next);
        let possible = heads.filter(|id| self.is_ready(index, done, *id, true));
        possible.min_by_key(|id| (!is_on_cycle(*id), overtakes(*id), *id))
    }
}
