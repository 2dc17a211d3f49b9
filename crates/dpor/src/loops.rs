//! Handles loops whose iterations (rounds) change nothing, which would give infinitely many executions.
//!
//! A loop is unrolled like any other code until a run shows that it does not end by itself. Then it is a *wait*, and an iteration that
//! would repeat the last one is left out. Treating a loop as a wait already at its second equal iteration would lose what follows a bounded
//! spin, such as the path that parks the thread.
//!
//! Likewise, a spurious wake-up or failure is tried once for each call stack, and at every occurrence only if the code does more than try
//! again.

use crate::graph::{ExecutionGraph, GraphNodeId, GraphNodeKind, ReadNode};
use crate::index::ExecutionGraphIndex;
use deadheat_model::execution::{NondeterministicChoiceKind, Primitive, SyncAccessKind};
use std::collections::BTreeSet;

/// The maximum number of consecutive loop iterations that may read a stale value although a newer store precedes them.
const MAX_STALE_LOOP_ITERATIONS: usize = 3;

/// The reads in earlier iterations of the loop that found the same value as `read`, newest first.
fn earlier_equal_loop_reads<'a>(
    graph: &'a ExecutionGraph,
    read: &'a ReadNode,
) -> impl Iterator<Item = GraphNodeId> + 'a {
    let previous = |read: &ReadNode| read.repeat.map(|repeat| repeat.previous);
    let all = std::iter::successors(previous(read), move |id| previous(graph[*id].as_read()?));
    all.take_while(|id| read.found.is_some() && graph[*id].as_read().is_some_and(|other| other.found == read.found))
}

/// The read nodes in the thread of node `first`, in program order, starting at that node.
fn thread_reads_starting_at<'a>(
    index: &'a ExecutionGraphIndex<'_>,
    first: GraphNodeId,
) -> impl Iterator<Item = &'a ReadNode> {
    let nodes = &index.threads[index.graph[first].thread as usize][index.positions[first as usize] as usize..];
    nodes.iter().filter_map(|id| index.graph[*id].as_read())
}

/// Whether the newest write to the read's location that satisfies `is_there` has another value than the read found.
fn has_read_stale_value(
    index: &ExecutionGraphIndex<'_>,
    read: &ReadNode,
    is_there: impl Fn(GraphNodeId) -> bool,
) -> bool {
    let later = index.writes_after_rank(read.location, index.graph.modification_order_rank(read.source));
    let newest = later.iter().copied().rfind(|write| is_there(*write));
    newest.is_some() && index.graph.written_or_initial_value(read.location, newest) != read.found
}

/// Whether replacing node `id` by `read` would only repeat an iteration of its loop, so that the search can leave it out.
pub fn is_redundant_loop_iteration(index: &ExecutionGraphIndex<'_>, id: GraphNodeId, read: &ReadNode) -> bool {
    let rounds = earlier_equal_loop_reads(index.graph, read).count();
    let Some(repeat) = read.repeat.filter(|_| rounds > 0) else {
        return false;
    };
    if repeat.is_wait {
        let mut rest = thread_reads_starting_at(index, repeat.previous)
            .skip(1)
            .take(repeat.remaining as usize);
        return !rest.any(|later| has_read_stale_value(index, later, |write| write < id));
    }
    rounds >= MAX_STALE_LOOP_ITERATIONS && {
        let prefix = index.causal_prefix(index.previous[id as usize]);
        has_read_stale_value(index, read, |write| index.is_in_prefix(&prefix, write))
    }
}

/// Finds a loop that has repeated an iteration, to test whether it ends by itself. Returns its key and iteration count, and the graph after
/// which its thread can run on alone. Each loop is tested after 1, 2, 4 and so on iterations; `probed` has the earlier tests.
pub fn find_loop_to_test_for_termination(
    index: &ExecutionGraphIndex<'_>,
    probed: &BTreeSet<(u32, u32)>,
) -> Option<((u32, u32), ExecutionGraph)> {
    let graph = index.graph;
    graph.node_ids().find_map(|id| {
        let read = graph[id].as_read()?;
        let repeat = read.repeat.filter(|repeat| repeat.remaining == 0 && !repeat.is_wait)?;
        let name = (graph[id].key, earlier_equal_loop_reads(graph, read).count() as u32);
        if !name.1.is_power_of_two() || probed.contains(&name) {
            return None;
        }
        let prefix = index.causal_prefix([id]);
        let round = index.threads[graph[id].thread as usize]
            .iter()
            .filter(|other| (repeat.previous + 1..=id).contains(other));
        let mut round = round.filter_map(|other| graph[*other].as_read());
        if round.any(|read| has_read_stale_value(index, read, |write| index.is_in_prefix(&prefix, write))) {
            return None;
        }
        Some((
            name,
            graph
                .clone()
                .into_subgraph(|other| index.is_in_prefix(&prefix, other))?
                .0,
        ))
    })
}

/// The keys (call stack hashes) of the spurious events after which the thread came back to the same place without changing anything.
pub fn retry_only_spurious_events(index: &ExecutionGraphIndex<'_>) -> Vec<u32> {
    let graph = index.graph;
    let is_spurious = |id: &GraphNodeId| {
        matches!(
            graph[*id].kind,
            GraphNodeKind::Choice {
                kind: NondeterministicChoiceKind::Spurious,
                taken: 1,
                ..
            }
        )
    };
    let returns = |id: &GraphNodeId| {
        // A wait for a condition variable unlocks its mutex and locks it again.
        let mut allowed = [Primitive::Unlock, Primitive::Lock]
            .map(SyncAccessKind::Primitive)
            .into_iter();
        let later = &index.threads[graph[*id].thread as usize][index.positions[*id as usize] as usize + 1..];
        let next = later.iter().find(|other| match &graph[**other].kind {
            GraphNodeKind::Choice { kind, .. } => *kind == NondeterministicChoiceKind::Spurious,
            GraphNodeKind::Write(_) => {
                let read = index.previous[**other as usize].and_then(|read| graph[read].as_read());
                read.is_none_or(|read| Some(read.operation) != allowed.next())
            }
            kind => !matches!(
                kind,
                GraphNodeKind::Read(_) | GraphNodeKind::Fence(_) | GraphNodeKind::Local
            ),
        });
        next.is_some_and(|next| {
            matches!(graph[*next].kind, GraphNodeKind::Choice { .. }) && graph[*next].key == graph[*id].key
        })
    };
    graph
        .node_ids()
        .filter(is_spurious)
        .filter(returns)
        .map(|id| graph[id].key)
        .collect()
}
