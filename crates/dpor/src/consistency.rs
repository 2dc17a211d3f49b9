//! Checks whether a memory model allows an execution graph.
//!
//! `c11` is RC11 (Lahav and others, PLDI 2017). `tso` also
//! demands the axiom of x86-TSO. A sequentially consistent graph needs neither check, and most graphs are.

use crate::graph::{ExecutionGraph, GraphNodeId, GraphNodeKind, ReadOutcome};
use crate::index::ExecutionGraphIndex;
use crate::order::OrderingConstraints;
use deadheat_model::MemoryOrder::SequentiallyConsistent;
use deadheat_model::execution::SyncAccessKind;
use deadheat_model::weak::MemoryModel;
use rustc_hash::FxHashMap;

/// A vector clock for each node of an execution graph: how many nodes of each thread happen before the node, counting the node itself.
pub struct NodeVectorClocks {
    thread_count: usize,
    entries: Vec<u32>,
}

fn join_vector_clocks(into: &mut [u32], from: &[u32]) {
    into.iter_mut()
        .zip(from)
        .for_each(|(own, other)| *own = (*own).max(*other));
}

impl NodeVectorClocks {
    fn new(rows: usize, width: usize) -> NodeVectorClocks {
        NodeVectorClocks {
            thread_count: width,
            entries: vec![0; rows * width],
        }
    }

    pub fn clock_of(&self, row: GraphNodeId) -> &[u32] {
        &self.entries[row as usize * self.thread_count..][..self.thread_count]
    }

    fn clock_of_mut(&mut self, row: GraphNodeId) -> &mut [u32] {
        &mut self.entries[row as usize * self.thread_count..][..self.thread_count]
    }

    /// Computes the happens-before clocks of all nodes. `order` must list each node after the nodes that it depends on.
    pub fn compute_happens_before(index: &ExecutionGraphIndex<'_>, order: &[GraphNodeId]) -> NodeVectorClocks {
        let (graph, width) = (index.graph, index.threads.list_count());
        let (mut clocks, mut released) = (
            NodeVectorClocks::new(order.len(), width),
            NodeVectorClocks::new(order.len(), width),
        );
        // By thread: what its last release fence gives, and what its next acquire fence gets.
        let (mut fenced, mut unfenced) = (NodeVectorClocks::new(width, width), NodeVectorClocks::new(width, width));
        let mut last_releases = FxHashMap::default();
        let (mut clock, mut gives) = (vec![0; width], vec![0; width]);
        for &id in order {
            let (node, previous) = (&graph[id], index.previous[id as usize]);
            clock.fill(0);
            previous
                .into_iter()
                .for_each(|previous| join_vector_clocks(&mut clock, clocks.clock_of(previous)));
            clock[node.thread as usize] = index.positions[id as usize] + 1;
            match &node.kind {
                GraphNodeKind::Read(read) if read.outcome == ReadOutcome::Blocked => {}
                GraphNodeKind::Read(read) => {
                    let into = if read.effective_memory_order().acquires() {
                        &mut clock[..]
                    } else {
                        unfenced.clock_of_mut(node.thread)
                    };
                    read.source
                        .into_iter()
                        .for_each(|source| join_vector_clocks(into, released.clock_of(source)));
                }
                GraphNodeKind::Write(write) => {
                    gives.copy_from_slice(if write.order.releases() {
                        &clock
                    } else {
                        fenced.clock_of(node.thread)
                    });
                    let read = previous.and_then(|id| graph[id].as_read()).filter(|_| write.is_update);
                    if let Some(source) = read.and_then(|read| read.source) {
                        join_vector_clocks(&mut gives, released.clock_of(source));
                    }
                    // A write continues the release sequence that its own thread has begun at the location.
                    if write.order.releases() {
                        last_releases.insert((node.thread, write.location), id);
                    } else if let Some(head) = last_releases.get(&(node.thread, write.location)) {
                        join_vector_clocks(&mut gives, clocks.clock_of(*head));
                    }
                    released.clock_of_mut(id).copy_from_slice(&gives);
                }
                GraphNodeKind::Fence(order) => {
                    if order.acquires() {
                        join_vector_clocks(&mut clock, unfenced.clock_of(node.thread));
                    }
                    if order.releases() {
                        fenced.clock_of_mut(node.thread).copy_from_slice(&clock);
                    }
                }
                _ => index.for_each_dependency(id, |input| join_vector_clocks(&mut clock, clocks.clock_of(input))),
            }
            clocks.clock_of_mut(id).copy_from_slice(&clock);
        }
        clocks
    }
}

/// Whether the memory model allows the execution graph. Adds the cost of the check to `work`, counted in node visits, apart from the few
/// passes over the graph that every check makes.
pub fn is_allowed_by_memory_model(graph: &ExecutionGraph, model: MemoryModel, work: &mut u64) -> bool {
    let index = ExecutionGraphIndex::from_graph(graph);
    if !satisfies_rmw_atomicity(&index) {
        return false;
    }
    let Some((order, is_weak)) = OrderingConstraints::from_graph(&index, model).topological_order(&index) else {
        return false;
    };
    if !is_weak {
        return true;
    }
    let clocks = NodeVectorClocks::compute_happens_before(&index, &order);
    satisfies_coherence(&index, &clocks)
        && has_seq_cst_total_order(&index, &clocks, work)
        && (model != MemoryModel::Tso || is_allowed_by_tso(&index))
}

/// Checks atomicity: no write comes between a read-modify-write and the write that it reads from.
fn satisfies_rmw_atomicity(index: &ExecutionGraphIndex<'_>) -> bool {
    let follows = |id: GraphNodeId, before: Option<GraphNodeId>| {
        let read = index.previous[id as usize].and_then(|read| index.graph[read].as_read());
        index.graph[id].as_write().is_some_and(|write| !write.is_update)
            || read.is_some_and(|read| read.source == before)
    };
    let before = |writes: &[GraphNodeId], at: usize| at.checked_sub(1).map(|at| writes[at]);
    (index.writes.iter()).all(|writes| (0..writes.len()).all(|at| follows(writes[at], before(writes, at))))
}

/// Checks coherence: no access happens before one that is earlier in coherence order.
fn satisfies_coherence(index: &ExecutionGraphIndex<'_>, clocks: &NodeVectorClocks) -> bool {
    index.writes.iter().zip(index.reads.iter()).all(|(writes, reads)| {
        let mut accesses: Vec<GraphNodeId> = writes.iter().chain(reads).copied().collect();
        accesses.sort_by_key(|id| index.graph.location_and_coherence_rank(*id));
        let mut known = vec![0; index.threads.list_count()];
        accesses
            .chunk_by(|a, b| index.graph.location_and_coherence_rank(*a) == index.graph.location_and_coherence_rank(*b))
            .all(|same| {
                let is_new = same.iter().all(|id| !index.is_in_prefix(&known, *id));
                same.iter()
                    .for_each(|id| join_vector_clocks(&mut known, clocks.clock_of(*id)));
                is_new
            })
    })
}

/// Whether the relation `psc` of RC11 has no cycle, so that the `seq_cst` operations have a total order.
fn has_seq_cst_total_order(index: &ExecutionGraphIndex<'_>, clocks: &NodeVectorClocks, work: &mut u64) -> bool {
    let graph = index.graph;
    let nodes = Vec::from_iter(
        graph
            .node_ids()
            .filter(|id| graph[*id].memory_order() == SequentiallyConsistent),
    );
    *work += (nodes.len() * graph.nodes.len()) as u64;
    let precedes = |a: GraphNodeId, b: GraphNodeId| a != b && index.is_in_prefix(clocks.clock_of(b), a);
    let location = |id: GraphNodeId| graph.location_and_coherence_rank(id).map(|(location, _)| location);
    // The places that stand for a node, by location: the first of those after a fence, or the last of those before it.
    let places = |node: GraphNodeId, is_after: bool, only_writes: bool| {
        let stands_for = |id: &GraphNodeId| match location(node) {
            Some(_) => *id == node,
            None if is_after => precedes(node, *id),
            None => precedes(*id, node),
        };
        let accesses = graph
            .node_ids()
            .filter(|id| !only_writes || graph[*id].as_write().is_some());
        let mut places = Vec::from_iter(
            accesses
                .filter(stands_for)
                .filter_map(|id| graph.location_and_coherence_rank(id)),
        );
        places.sort_unstable_by_key(|(location, rank)| (*location, if is_after { *rank } else { !*rank }));
        places.dedup_by_key(|place| place.0);
        places
    };
    let [firsts, lasts, last_writes] = [(true, false), (false, false), (false, true)]
        .map(|(is_after, only_writes)| Vec::from_iter(nodes.iter().map(|id| places(*id, is_after, only_writes))));
    // The nearest events at another location, after and before a node in program order.
    let neighbours = |node: GraphNodeId| {
        let is_elsewhere = |id: &GraphNodeId| {
            location(*id) != location(node) && !matches!(graph[*id].kind, GraphNodeKind::Choice { .. })
        };
        let mut later = index.threads[graph[node].thread as usize][index.positions[node as usize] as usize..].iter();
        let mut earlier = std::iter::successors(Some(node), |id| index.previous[*id as usize]);
        (later.find(|id| is_elsewhere(id)).copied(), earlier.find(is_elsewhere))
    };
    let neighbours = Vec::from_iter(nodes.iter().map(|id| neighbours(*id)));
    let is_ordered = |&(a, b): &(usize, usize)| {
        let (first, second) = (nodes[a], nodes[b]);
        let (is_first_fence, is_second_fence) = (location(first).is_none(), location(second).is_none());
        let ends = if is_first_fence && is_second_fence {
            &lasts[b]
        } else {
            &last_writes[b]
        };
        let is_by_coherence = firsts[a].iter().any(|(location, rank)| {
            let found = ends.binary_search_by_key(location, |place| place.0);
            found.is_ok_and(|at| *rank < ends[at].1)
        });
        // Happens-before with a fence at one end is more than `psc` has, but closes no further cycle.
        let is_direct = is_first_fence
            || is_second_fence
            || graph[first].thread == graph[second].thread
            || location(first) == location(second);
        let between = neighbours[a].0.zip(neighbours[b].1);
        is_by_coherence
            || is_direct && precedes(first, second)
            || between.is_some_and(|(after, before)| after == before || precedes(after, before))
    };
    let pairs = (0..nodes.len()).flat_map(|a| (0..nodes.len()).map(move |b| (a, b)));
    is_acyclic(
        nodes.len(),
        pairs
            .filter(is_ordered)
            .map(|(a, b)| (a as GraphNodeId, b as GraphNodeId))
            .collect(),
    )
}

/// Whether x86-TSO allows the graph: only a load may pass a store of its thread, and all threads see the same order of stores.
fn is_allowed_by_tso(index: &ExecutionGraphIndex<'_>) -> bool {
    let (graph, mut edges) = (index.graph, Vec::new());
    for nodes in index.threads.iter() {
        let (mut last_store, mut last_other) = (None, nodes.first().and_then(|id| index.previous[*id as usize]));
        for &id in nodes {
            let may_pass = match &graph[id].kind {
                GraphNodeKind::Read(read) => {
                    read.operation == SyncAccessKind::Load || read.outcome == ReadOutcome::Blocked
                }
                GraphNodeKind::Fence(order) => *order != SequentiallyConsistent,
                kind => matches!(kind, GraphNodeKind::Choice { .. }),
            };
            let earlier = last_other.into_iter().chain(last_store.filter(|_| !may_pass));
            edges.extend(earlier.map(|from| (from, id)));
            match graph[id].as_write() {
                Some(write) if !write.is_update && write.order != SequentiallyConsistent => last_store = Some(id),
                _ => last_other = Some(id),
            }
            index.for_each_dependency(id, |from| {
                edges.extend((graph[from].thread != graph[id].thread).then_some((from, id)))
            });
        }
    }
    for (location, writes) in (0..).zip(index.writes.iter()) {
        let sources = [None].into_iter().chain(writes.iter().copied().map(Some));
        for (source, &next) in sources.zip(writes) {
            edges.extend(
                source
                    .iter()
                    .chain(index.readers_of_write(location, source))
                    .map(|from| (*from, next)),
            );
        }
    }
    is_acyclic(graph.nodes.len(), edges)
}

fn is_acyclic(nodes: usize, mut edges: Vec<(GraphNodeId, GraphNodeId)>) -> bool {
    edges.sort_unstable();
    let mut missing = vec![0_u32; nodes];
    edges.iter().for_each(|(_, to)| missing[*to as usize] += 1);
    let mut ready: Vec<GraphNodeId> = (0..nodes as GraphNodeId)
        .filter(|id| missing[*id as usize] == 0)
        .collect();
    let mut sorted = 0;
    while let Some(id) = ready.pop() {
        sorted += 1;
        let first = edges.partition_point(|edge| edge.0 < id);
        for &(_, to) in edges[first..].iter().take_while(|edge| edge.0 == id) {
            missing[to as usize] -= 1;
            ready.extend((missing[to as usize] == 0).then_some(to));
        }
    }
    sorted == nodes
}
