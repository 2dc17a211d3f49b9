//! Derives the next branches of the search: the alternatives to the graph nodes that a run has added.
//!
//! A read may read an earlier write, and a store may come earlier in modification order (*forward* alternatives). A write may be read by
//! an earlier read, whose successors are then deleted (a *backward revisit*). That is allowed only if every deleted node is *maximal*: it
//! is what a run would add by default. So each execution is reached in exactly one way.
//!
//! A graph can have quadratically many alternatives, and each is a copy of it. So the analysis of one run stops after an amount of work
//! that is linear in the size of the graph, and a later run of the same script adds the remaining alternatives.

use crate::consistency::{NodeVectorClocks, is_allowed_by_memory_model};
use crate::graph::{ExecutionGraph, GraphNodeId, GraphNodeKind, ReadNode, ReadOutcome};
use crate::index::ExecutionGraphIndex;
use crate::job::EnumerationBounds;
use crate::loops;
use crate::order::OrderingConstraints;
use deadheat_model::execution::{NondeterministicChoiceKind, RefCountChange};
use std::collections::BTreeSet;

/// The work limit for analysing one run, in node visits for each node of its graph. The limit is at least `MIN_NODE_VISIT_BUDGET`.
const MAX_VISITS_PER_GRAPH_NODE: u64 = 256;
const MIN_NODE_VISIT_BUDGET: u64 = 1 << 18;
/// For work accounting: turning a graph into a branch of the search counts as this many passes over it.
const PASSES_CHARGED_PER_BRANCH: u64 = 16;

/// A position in the enumeration of a graph's alternatives: a node, and the number of one of its alternatives, such as another write to
/// read from.
pub type NodeAndAlternativeIndex = (GraphNodeId, u32);

/// Collects the new branches of the search: the execution graphs that differ from a run's graph in one choice, and so need runs of their
/// own.
pub struct BranchCollector<'a> {
    pub bounds: EnumerationBounds,
    /// The keys (call stack hashes) of the spurious events after which the thread only tries again, so that they need no further branches.
    pub retried: &'a BTreeSet<u32>,
    pub found: Vec<ExecutionGraph>,
    /// A branch was left out because a loop in it would have read a stale value too many times in a row.
    pub hit_stale_iteration_limit: bool,
    /// The number of node visits that the analysis has made so far.
    pub work: u64,
    /// The first alternative to add. Those before it are skipped, because an earlier run has added them.
    pub resume_at: NodeAndAlternativeIndex,
    /// The first alternative that was not added because the work limit was reached. A later run of the same graph continues there.
    pub first_deferred: Option<NodeAndAlternativeIndex>,
    /// The position of the next alternative to add, and the count of node visits at which the analysis stops.
    pub cursor: Option<(NodeAndAlternativeIndex, u64)>,
}

impl BranchCollector<'_> {
    /// Adds the alternatives to the nodes from `first` on. Returns false if one of these nodes is not maximal (what a run adds by default).
    pub fn add_alternatives_of_run(&mut self, index: &ExecutionGraphIndex<'_>, first: GraphNodeId) -> bool {
        let graph = index.graph;
        let Some((order, _)) = OrderingConstraints::from_graph(index, self.bounds.model).topological_order(index)
        else {
            return false;
        };
        let (clocks, nothing) = (
            NodeVectorClocks::compute_happens_before(index, &order),
            vec![0; index.threads.list_count()],
        );
        let max_work = MIN_NODE_VISIT_BUDGET.max(MAX_VISITS_PER_GRAPH_NODE * graph.nodes.len() as u64);
        let last_split = last_non_adjacent_rmw_write(index);
        for id in graph.node_ids().skip(first.max(self.resume_at.0) as usize) {
            if self.work >= max_work && id > self.resume_at.0 {
                self.first_deferred.get_or_insert((id, 0));
                break;
            }
            self.cursor = Some(((id, 0), max_work));
            self.work += graph
                .location_and_coherence_rank(id)
                .map_or(0, |(location, _)| index.access_count(location));
            let is_update = graph[id].as_write().is_some_and(|write| write.is_update);
            if !is_update && !is_added_maximally(index, id, &nothing, id) {
                return false;
            }
            match &graph[id].kind {
                GraphNodeKind::Read(read) => {
                    let oldest = oldest_readable_write_rank(index, &clocks, id, read.location);
                    self.add_reads_from_alternatives(index, id, read, oldest, id > last_split)
                }
                GraphNodeKind::Write(_) if is_update => self.add_backward_revisits(index, id, 0),
                GraphNodeKind::Write(write) => {
                    let oldest = oldest_readable_write_rank(index, &clocks, id, write.location);
                    if index.writes_after_rank(write.location, oldest).first() != Some(&id) {
                        self.add_store_order_alternatives(graph.truncated_after(id), oldest, write.rank);
                    }
                    self.add_backward_revisits(index, id, oldest);
                }
                GraphNodeKind::Choice { kind, count, .. } if self.can_take_non_default_choice(graph, id, *kind) => {
                    self.add_choice_alternatives(graph, id, *count)
                }
                GraphNodeKind::Count(location, RefCountChange::Last) => {
                    self.add_last_decrement_alternatives(index, id, *location)
                }
                _ => {}
            }
        }
        true
    }

    /// Calls `add_branch_if_consistent` for the next alternative, unless an earlier run has added it or the work limit leaves it to a later run. Alternatives
    /// that `add_branch_if_consistent` leads to count as part of this one.
    fn add_within_work_limit(&mut self, add: impl FnOnce(&mut Self)) {
        let Some((position, max_work)) = self.cursor.take() else {
            return add(self);
        };
        if position > self.resume_at && self.work >= max_work {
            self.first_deferred.get_or_insert(position);
        } else if position >= self.resume_at {
            add(self);
        }
        self.cursor = Some(((position.0, position.1 + 1), max_work));
    }

    fn check_consistency_and_charge(&mut self, graph: &ExecutionGraph) -> bool {
        self.work += PASSES_CHARGED_PER_BRANCH * graph.nodes.len() as u64;
        is_allowed_by_memory_model(graph, self.bounds.model, &mut self.work)
    }

    /// Adds a graph as a new branch if the memory model allows it. If a read-modify-write in it conflicts with another, the graphs in which
    /// an earlier read reads from it (backward revisits) are added instead.
    fn add_branch_if_consistent(&mut self, graph: ExecutionGraph) {
        let writes = |id: &GraphNodeId| {
            graph[*id]
                .as_read()
                .is_some_and(|read| read.outcome == ReadOutcome::Writes)
        };
        let open: Vec<GraphNodeId> = graph.reads_missing_rmw_write().into_iter().filter(writes).collect();
        if let [read, ..] = open[..] {
            let mut completed = graph.clone();
            let write = completed.append_rmw_write(read);
            let has_rival = graph.has_conflicting_rmw(read);
            self.work += u64::from(has_rival) * PASSES_CHARGED_PER_BRANCH * completed.nodes.len() as u64;
            if has_rival || !self.check_consistency_and_charge(&completed) {
                if self.check_consistency_and_charge(&graph) {
                    self.add_revisits_of_rmw_write(&completed, write);
                }
                return;
            }
            // A run adds several missing writes in no certain order.
            if open.len() > 1 {
                self.add_revisits_of_rmw_write(&completed, write);
                return self.add_branch_if_consistent(completed);
            }
        } else if !self.check_consistency_and_charge(&graph) {
            return;
        }
        self.found.push(graph);
    }

    /// Adds the graphs in which an earlier read reads from `write`, the last node of the graph and the write part of a read-modify-write.
    pub fn add_revisits_of_rmw_write(&mut self, graph: &ExecutionGraph, write: GraphNodeId) {
        self.add_backward_revisits(&ExecutionGraphIndex::from_graph(graph), write, 0);
    }

    /// Adds the graphs in which the read `id` reads from another earlier write, whose rank is at least `oldest`. `is_settled` says that all
    /// earlier read-modify-writes have their write parts before this node.
    fn add_reads_from_alternatives(
        &mut self,
        index: &ExecutionGraphIndex<'_>,
        id: GraphNodeId,
        read: &ReadNode,
        oldest: u32,
        is_settled: bool,
    ) {
        let graph = index.graph;
        let blocked = index.previous[id as usize].and_then(|previous| graph[previous].as_read());
        let blocked = blocked.filter(|blocked| blocked.outcome == ReadOutcome::Blocked);
        let oldest = oldest.max(blocked.map_or(0, |blocked| graph.modification_order_rank(blocked.source) + 1));
        let writes = index.writes[read.location as usize].iter().filter(|write| **write < id);
        for source in [None].into_iter().chain(writes.copied().map(Some)) {
            if source == read.source || graph.modification_order_rank(source) < oldest {
                continue;
            }
            let other = read.with_source(source, graph.written_or_initial_value(read.location, source));
            if other.outcome == ReadOutcome::Blocked {
                continue;
            }
            if loops::is_redundant_loop_iteration(index, id, &other) {
                self.hit_stale_iteration_limit |= other.repeat.is_some_and(|repeat| !repeat.is_wait);
            } else {
                self.add_within_work_limit(|branches| {
                    branches.work += u64::from(id);
                    if is_settled && is_dead_end_rmw_conflict(index, id, &other) {
                        return;
                    }
                    let mut child = graph.truncated_after(id);
                    (child[id].kind, child[id].is_fixed) = (GraphNodeKind::Read(other), true);
                    branches.add_branch_if_consistent(child);
                });
            }
        }
    }

    /// Adds a graph for each other position of its last node, a store, in modification order: directly after each write whose rank is at
    /// least `oldest` and whose successor's rank is below `end`.
    fn add_store_order_alternatives(&mut self, mut graph: ExecutionGraph, oldest: u32, end: u32) {
        let id = graph.node_ids().end - 1;
        let location = graph[id].as_write().map(|write| write.location);
        let others = graph.nodes[..id as usize].iter().filter_map(|node| node.as_write());
        let mut ranks = vec![(0, false)];
        ranks.extend(
            others
                .filter(|write| Some(write.location) == location)
                .map(|write| (write.rank, write.is_update)),
        );
        ranks.sort_unstable();
        ranks.push((u32::MAX - 1, false));
        graph[id].is_fixed = true;
        for pair in ranks.windows(2) {
            let [(after, _), (next, splits_update)] = [pair[0], pair[1]];
            if after >= oldest && next < end && !splits_update {
                self.add_within_work_limit(|branches| {
                    let mut child = graph.clone();
                    child.move_write_after_rank(id, after);
                    branches.add_branch_if_consistent(child);
                });
            }
        }
    }

    fn add_backward_revisits(&mut self, index: &ExecutionGraphIndex<'_>, id: GraphNodeId, oldest: u32) {
        let graph = index.graph;
        let Some(write) = graph[id].as_write() else { return };
        let reads = index.reads[write.location as usize].iter().copied();
        let mut reads: Vec<GraphNodeId> = reads
            .filter(|read| *read < id && graph[*read].thread != graph[id].thread)
            .collect();
        if reads.is_empty() {
            return;
        }
        self.work += u64::from(id);
        let prefix = index.causal_prefix(index.previous[id as usize]);
        reads.retain(|read| !index.is_in_prefix(&prefix, *read));
        let first = first_node_revisit_may_delete(index, &prefix, reads.iter().copied().min().unwrap_or(id), id);
        reads.sort_unstable();
        // Another read-modify-write that has the same source must be deleted.
        let next = index.writes_after_rank(write.location, write.rank).first();
        let rival =
            next.filter(|next| write.is_update && write_read_by_rmw(index, **next) == write_read_by_rmw(index, id));
        for revisited in reads.into_iter().filter(|read| *read >= first) {
            self.add_within_work_limit(|branches| {
                if rival.is_some_and(|rival| *rival < revisited || index.is_in_prefix(&prefix, *rival)) {
                    return;
                }
                let mut child = graph.truncated_after(id);
                if let GraphNodeKind::Read(read) = &mut child[revisited].kind {
                    *read = read.with_source(Some(id), write.value);
                }
                child[id].is_fixed = true;
                let kept = |other: GraphNodeId| other <= revisited || other == id || index.is_in_prefix(&prefix, other);
                match dependency_closed_subgraph(index, child, kept, revisited) {
                    Some(child) if write.is_update => branches.add_branch_if_consistent(child),
                    Some(child) => branches.add_store_order_alternatives(child, oldest, u32::MAX),
                    None => {}
                }
            });
        }
    }

    fn can_take_non_default_choice(
        &mut self,
        graph: &ExecutionGraph,
        id: GraphNodeId,
        kind: NondeterministicChoiceKind,
    ) -> bool {
        self.work += u64::from(id);
        let taken = graph.nodes[..id as usize]
            .iter()
            .filter(|node| matches!(node.kind, GraphNodeKind::Choice { kind, taken: 1.., .. } if kind != NondeterministicChoiceKind::Waiter));
        let is_retried = kind == NondeterministicChoiceKind::Spurious && self.retried.contains(&graph[id].key);
        kind == NondeterministicChoiceKind::Waiter || !is_retried && taken.count() < self.bounds.spurious as usize
    }

    fn add_choice_alternatives(&mut self, graph: &ExecutionGraph, id: GraphNodeId, count: u8) {
        for alternative in 1..count {
            let mut child = graph.truncated_after(id);
            if let GraphNodeKind::Choice { taken, .. } = &mut child[id].kind {
                *taken = alternative;
            }
            child[id].is_fixed = true;
            self.add_within_work_limit(|branches| branches.add_branch_if_consistent(child));
        }
    }

    /// Adds a graph for each earlier decrement of a reference count that could be the last one instead of node `id`, because the other
    /// decrements do not depend on it.
    fn add_last_decrement_alternatives(&mut self, index: &ExecutionGraphIndex<'_>, id: GraphNodeId, location: u32) {
        let graph = index.graph;
        for earlier in index
            .non_final_decrements(location)
            .filter(|earlier| graph[*earlier].thread != graph[id].thread)
        {
            self.work += u64::from(id);
            let others = index.non_final_decrements(location).filter(|other| *other != earlier);
            let prefix = index.causal_prefix(others.chain(index.previous[id as usize]));
            if index.is_in_prefix(&prefix, earlier)
                || first_node_revisit_may_delete(index, &prefix, earlier, id) > earlier
            {
                continue;
            }
            let mut child = graph.truncated_after(id);
            child[earlier].kind = GraphNodeKind::Count(location, RefCountChange::Last);
            (child[id].kind, child[id].is_fixed) = (GraphNodeKind::Count(location, RefCountChange::Down), true);
            let kept = |other: GraphNodeId| other <= earlier || other == id || index.is_in_prefix(&prefix, other);
            if let Some(child) = dependency_closed_subgraph(index, child, kept, id) {
                self.add_within_work_limit(|branches| branches.add_branch_if_consistent(child));
            }
        }
    }
}

/// The write that a read-modify-write reads from, given its write part. The outer `None` means that `write` is no such part.
fn write_read_by_rmw(index: &ExecutionGraphIndex<'_>, write: GraphNodeId) -> Option<Option<GraphNodeId>> {
    index.graph[write].as_write().filter(|write| write.is_update)?;
    Some(index.graph[index.previous[write as usize]?].as_read()?.source)
}

/// The last write part of a read-modify-write that does not directly follow its read in the graph. `GraphNodeId::MAX` if a write part is missing.
fn last_non_adjacent_rmw_write(index: &ExecutionGraphIndex<'_>) -> GraphNodeId {
    let graph = index.graph;
    let is_split = |id: &GraphNodeId| {
        graph[*id].as_write().is_some_and(|write| write.is_update) && index.previous[*id as usize] != id.checked_sub(1)
    };
    match graph.reads_missing_rmw_write().is_empty() {
        true => graph.node_ids().rfind(is_split).unwrap_or(0),
        false => GraphNodeId::MAX,
    }
}

/// Whether replacing node `id` by `read` would conflict with another read-modify-write and allow no backward revisit. That holds for most
/// alternative sources of a lock operation, and can be seen without copying the graph.
fn is_dead_end_rmw_conflict(index: &ExecutionGraphIndex<'_>, id: GraphNodeId, read: &ReadNode) -> bool {
    let graph = index.graph;
    let next = index
        .writes_after_rank(read.location, graph.modification_order_rank(read.source))
        .first();
    let is_rival = |next: &&GraphNodeId| **next < id && write_read_by_rmw(index, **next) == Some(read.source);
    let Some(&rival) = next.filter(is_rival).filter(|_| read.outcome == ReadOutcome::Writes) else {
        return false;
    };
    let source = read.source.map(|source| index.last_node_of_step(source));
    let prefix = index.causal_prefix(index.previous[id as usize].into_iter().chain(source));
    let is_earlier = |(nodes, len): (&[GraphNodeId], &u32)| nodes[..*len as usize].last().is_none_or(|last| *last < id);
    let reads = index.reads[read.location as usize].iter().copied();
    let last = reads
        .filter(|other| *other < rival && !index.is_in_prefix(&prefix, *other))
        .max();
    index.threads.iter().zip(prefix.iter()).all(is_earlier)
        && last.is_none_or(|last| first_node_revisit_may_delete(index, &prefix, last, id) > last)
}

/// Restricts the graph `child` to the nodes that are `kept`. Returns `None` if a kept node other than `changed` reads from or waits for a
/// deleted node.
fn dependency_closed_subgraph(
    index: &ExecutionGraphIndex<'_>,
    child: ExecutionGraph,
    kept: impl Fn(GraphNodeId) -> bool,
    changed: GraphNodeId,
) -> Option<ExecutionGraph> {
    let mut is_closed = true;
    for id in child.node_ids().filter(|id| *id != changed && kept(*id)) {
        index.for_each_dependency(id, |input| is_closed &= kept(input));
    }
    Some(is_closed.then(|| child.into_subgraph(kept))??.0)
}

/// The rank of the newest write to a location that happens before a node, or that a read before it has read.
fn oldest_readable_write_rank(
    index: &ExecutionGraphIndex<'_>,
    clocks: &NodeVectorClocks,
    id: GraphNodeId,
    location: u32,
) -> u32 {
    let Some(previous) = index.previous[id as usize] else {
        return 0;
    };
    let newest = |accesses: &[GraphNodeId]| {
        accesses
            .iter()
            .rfind(|id| index.is_in_prefix(clocks.clock_of(previous), **id))
            .copied()
    };
    let seen = [&index.writes, &index.reads].map(|all| newest(&all[location as usize]));
    let places = seen
        .into_iter()
        .flatten()
        .filter_map(|id| index.graph.location_and_coherence_rank(id));
    places.map(|(_, place)| place & !1).max().unwrap_or(0)
}

/// The first node from `lowest` on such that it and all later nodes before `end` are in `prefix` or maximal (what a run adds by default).
fn first_node_revisit_may_delete(
    index: &ExecutionGraphIndex<'_>,
    prefix: &[u32],
    lowest: GraphNodeId,
    end: GraphNodeId,
) -> GraphNodeId {
    let stays = |id: &GraphNodeId| !index.is_in_prefix(prefix, *id) && !is_added_maximally(index, *id, prefix, end);
    (lowest..end).rev().find(stays).map_or(lowest, |id| id + 1)
}

/// Whether node `id` is what a run would add by default, given the earlier nodes and `prefix`. Nodes from `end` on do not exist yet.
fn is_added_maximally(index: &ExecutionGraphIndex<'_>, id: GraphNodeId, prefix: &[u32], end: GraphNodeId) -> bool {
    let is_there = |other: GraphNodeId| other < id || other < end && index.is_in_prefix(prefix, other);
    let mut has_inputs = true;
    index.for_each_dependency(id, |input| has_inputs &= is_there(input));
    let is_newest = |(location, place)| {
        !index
            .writes_after_rank(location, place)
            .iter()
            .any(|write| is_there(*write))
    };
    let is_usual = !matches!(index.graph[id].kind, GraphNodeKind::Choice { taken: 1.., .. });
    has_inputs && is_usual && index.graph.location_and_coherence_rank(id).is_none_or(is_newest)
}
