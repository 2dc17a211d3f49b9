//! Checks whether a memory model allows an execution graph.
//!
//! `c11` is RC11 (Lahav and others, PLDI 2017). `tso` also
//! demands the axiom of x86-TSO. A sequentially consistent graph needs neither check, and most graphs are.

use crate::graph::{Graph, Id, Kind, Outcome};
use crate::index::Index;
use crate::order::Edges;
use deadheat_model::MemoryOrder::SequentiallyConsistent;
use deadheat_model::execution::Operation;
use deadheat_model::weak::MemoryModel;
use rustc_hash::FxHashMap;

/// A vector clock for each node of an execution graph: how many nodes of each thread happen before the node, counting the node itself.
pub struct Clocks {
    width: usize,
    entries: Vec<u32>,
}

fn join(into: &mut [u32], from: &[u32]) {
    into.iter_mut()
        .zip(from)
        .for_each(|(own, other)| *own = (*own).max(*other));
}

impl Clocks {
    fn new(rows: usize, width: usize) -> Clocks {
        Clocks {
            width,
            entries: vec![0; rows * width],
        }
    }

    pub fn at(&self, row: Id) -> &[u32] {
        &self.entries[row as usize * self.width..][..self.width]
    }

    fn at_mut(&mut self, row: Id) -> &mut [u32] {
        &mut self.entries[row as usize * self.width..][..self.width]
    }

    /// Computes the happens-before clocks of all nodes. `order` must list each node after the nodes that it depends on.
    pub fn of(index: &Index<'_>, order: &[Id]) -> Clocks {
        let (graph, width) = (index.graph, index.threads.len());
        let (mut clocks, mut released) = (Clocks::new(order.len(), width), Clocks::new(order.len(), width));
        // By thread: what its last release fence gives, and what its next acquire fence gets.
        let (mut fenced, mut unfenced) = (Clocks::new(width, width), Clocks::new(width, width));
        let mut last_releases = FxHashMap::default();
        let (mut clock, mut gives) = (vec![0; width], vec![0; width]);
        for &id in order {
            let (node, previous) = (&graph[id], index.previous[id as usize]);
            clock.fill(0);
            previous
                .into_iter()
                .for_each(|previous| join(&mut clock, clocks.at(previous)));
            clock[node.thread as usize] = index.positions[id as usize] + 1;
            match &node.kind {
                Kind::Read(read) if read.outcome == Outcome::Blocked => {}
                Kind::Read(read) => {
                    let into = if read.order().acquires() {
                        &mut clock[..]
                    } else {
                        unfenced.at_mut(node.thread)
                    };
                    read.source
                        .into_iter()
                        .for_each(|source| join(into, released.at(source)));
                }
                Kind::Write(write) => {
                    gives.copy_from_slice(if write.order.releases() {
                        &clock
                    } else {
                        fenced.at(node.thread)
                    });
                    let read = previous.and_then(|id| graph[id].read()).filter(|_| write.is_update);
                    if let Some(source) = read.and_then(|read| read.source) {
                        join(&mut gives, released.at(source));
                    }
                    // A write continues the release sequence that its own thread has begun at the location.
                    if write.order.releases() {
                        last_releases.insert((node.thread, write.location), id);
                    } else if let Some(head) = last_releases.get(&(node.thread, write.location)) {
                        join(&mut gives, clocks.at(*head));
                    }
                    released.at_mut(id).copy_from_slice(&gives);
                }
                Kind::Fence(order) => {
                    if order.acquires() {
                        join(&mut clock, unfenced.at(node.thread));
                    }
                    if order.releases() {
                        fenced.at_mut(node.thread).copy_from_slice(&clock);
                    }
                }
                _ => index.inputs(id, |input| join(&mut clock, clocks.at(input))),
            }
            clocks.at_mut(id).copy_from_slice(&clock);
        }
        clocks
    }
}

/// Whether the memory model allows the graph. Adds to `work` the node visits that exceed a few passes over the graph.
pub fn is_consistent(graph: &Graph, model: MemoryModel, work: &mut u64) -> bool {
    let index = Index::of(graph);
    if !is_atomic(&index) {
        return false;
    }
    let Some((order, is_weak)) = Edges::of(&index, model).sort(&index) else {
        return false;
    };
    if !is_weak {
        return true;
    }
    let clocks = Clocks::of(&index, &order);
    is_coherent(&index, &clocks)
        && has_total_order(&index, &clocks, work)
        && (model != MemoryModel::Tso || is_tso(&index))
}

/// Checks atomicity: no write comes between a read-modify-write and the write that it reads from.
fn is_atomic(index: &Index<'_>) -> bool {
    let follows = |id: Id, before: Option<Id>| {
        let read = index.previous[id as usize].and_then(|read| index.graph[read].read());
        index.graph[id].write().is_some_and(|write| !write.is_update) || read.is_some_and(|read| read.source == before)
    };
    let before = |writes: &[Id], at: usize| at.checked_sub(1).map(|at| writes[at]);
    (index.writes.iter()).all(|writes| (0..writes.len()).all(|at| follows(writes[at], before(writes, at))))
}

/// Checks coherence: no access happens before one that is earlier in coherence order.
fn is_coherent(index: &Index<'_>, clocks: &Clocks) -> bool {
    index.writes.iter().zip(index.reads.iter()).all(|(writes, reads)| {
        let mut accesses: Vec<Id> = writes.iter().chain(reads).copied().collect();
        accesses.sort_by_key(|id| index.graph.place(*id));
        let mut known = vec![0; index.threads.len()];
        accesses
            .chunk_by(|a, b| index.graph.place(*a) == index.graph.place(*b))
            .all(|same| {
                let is_new = same.iter().all(|id| !index.contains(&known, *id));
                same.iter().for_each(|id| join(&mut known, clocks.at(*id)));
                is_new
            })
    })
}

/// Whether the relation `psc` of RC11 has no cycle, so that the `seq_cst` operations have a total order.
fn has_total_order(index: &Index<'_>, clocks: &Clocks, work: &mut u64) -> bool {
    let graph = index.graph;
    let nodes = Vec::from_iter(graph.ids().filter(|id| graph[*id].order() == SequentiallyConsistent));
    *work += (nodes.len() * graph.nodes.len()) as u64;
    let precedes = |a: Id, b: Id| a != b && index.contains(clocks.at(b), a);
    let location = |id: Id| graph.place(id).map(|(location, _)| location);
    // The places that stand for a node, by location: the first of those after a fence, or the last of those before it.
    let places = |node: Id, is_after: bool, only_writes: bool| {
        let stands_for = |id: &Id| match location(node) {
            Some(_) => *id == node,
            None if is_after => precedes(node, *id),
            None => precedes(*id, node),
        };
        let accesses = graph.ids().filter(|id| !only_writes || graph[*id].write().is_some());
        let mut places = Vec::from_iter(accesses.filter(stands_for).filter_map(|id| graph.place(id)));
        places.sort_unstable_by_key(|(location, rank)| (*location, if is_after { *rank } else { !*rank }));
        places.dedup_by_key(|place| place.0);
        places
    };
    let [firsts, lasts, last_writes] = [(true, false), (false, false), (false, true)]
        .map(|(is_after, only_writes)| Vec::from_iter(nodes.iter().map(|id| places(*id, is_after, only_writes))));
    // The nearest events at another location, after and before a node in program order.
    let neighbours = |node: Id| {
        let is_elsewhere = |id: &Id| location(*id) != location(node) && !matches!(graph[*id].kind, Kind::Choice { .. });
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
        pairs.filter(is_ordered).map(|(a, b)| (a as Id, b as Id)).collect(),
    )
}

/// Whether x86-TSO allows the graph: only a load may pass a store of its thread, and all threads see the same order of stores.
fn is_tso(index: &Index<'_>) -> bool {
    let (graph, mut edges) = (index.graph, Vec::new());
    for nodes in index.threads.iter() {
        let (mut last_store, mut last_other) = (None, nodes.first().and_then(|id| index.previous[*id as usize]));
        for &id in nodes {
            let may_pass = match &graph[id].kind {
                Kind::Read(read) => read.operation == Operation::Load || read.outcome == Outcome::Blocked,
                Kind::Fence(order) => *order != SequentiallyConsistent,
                kind => matches!(kind, Kind::Choice { .. }),
            };
            let earlier = last_other.into_iter().chain(last_store.filter(|_| !may_pass));
            edges.extend(earlier.map(|from| (from, id)));
            match graph[id].write() {
                Some(write) if !write.is_update && write.order != SequentiallyConsistent => last_store = Some(id),
                _ => last_other = Some(id),
            }
            index.inputs(id, |from| {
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
                    .chain(index.readers(location, source))
                    .map(|from| (*from, next)),
            );
        }
    }
    is_acyclic(graph.nodes.len(), edges)
}

fn is_acyclic(nodes: usize, mut edges: Vec<(Id, Id)>) -> bool {
    edges.sort_unstable();
    let mut missing = vec![0_u32; nodes];
    edges.iter().for_each(|(_, to)| missing[*to as usize] += 1);
    let mut ready: Vec<Id> = (0..nodes as Id).filter(|id| missing[*id as usize] == 0).collect();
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
