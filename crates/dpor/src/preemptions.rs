//! A lower bound on the preemptions of all executions that the search derives from a graph.
//!
//! A node is *fixed* if the search chose a non-default alternative there. No backward revisit deletes a fixed node or its causes, and
//! deleting nodes from a schedule adds no preemption. So the schedule of those nodes with the fewest preemptions gives a lower bound. A
//! store that is executed before an access that misses it counts as one preemption.

use crate::graph::{ExecutionGraph, GraphNodeId, GraphNodeKind, ReadOutcome};
use crate::index::ExecutionGraphIndex;
use crate::order::OrderingConstraints;
use deadheat_model::execution::{EventExecutionTiming, SyncAccessKind, SyncPrimitiveEffect, WRITE_LOCKED_STATE};
use deadheat_model::weak::MemoryModel;
use rustc_hash::FxHashSet;

/// The limit on states in the NP-hard search for the schedule with the fewest preemptions. The count reached by then is the lower bound.
const MAX_SCHEDULE_SEARCH_STATES: usize = 512;

pub fn lower_bound(graph: &ExecutionGraph, model: MemoryModel) -> u32 {
    let index = ExecutionGraphIndex::from_graph(graph);
    let core = index.causal_prefix(graph.node_ids().filter(|id| graph[*id].is_fixed));
    let Some((core, _)) = graph.clone().into_subgraph(|id| index.is_in_prefix(&core, id)) else {
        return 0;
    };
    let index = ExecutionGraphIndex::from_graph(&core);
    min_preemptions_to_execute(&index, &OrderingConstraints::from_graph(&index, model))
}

/// Whether a thread may have to wait at this node, so that a switch is no preemption.
fn may_block(index: &ExecutionGraphIndex<'_>, id: GraphNodeId) -> bool {
    let node = &index.graph[id];
    let blocks = match &node.kind {
        GraphNodeKind::Read(read) => match read.operation {
            SyncAccessKind::Primitive(primitive) => [0, 1, WRITE_LOCKED_STATE]
                .iter()
                .any(|state| primitive.effect_in_state(*state) == SyncPrimitiveEffect::Blocks),
            _ => read.repeat.is_some_and(|repeat| repeat.is_wait),
        },
        kind => matches!(kind, GraphNodeKind::After(_)),
    };
    blocks
        || node.as_read().is_some_and(|read| read.outcome == ReadOutcome::Blocked)
        || index.positions[id as usize] == 0
}

/// A lower bound on the preemptions that are needed to execute a graph, from a breadth-first search over the progress of all threads.
/// Letting a thread run as far as it can never costs more.
fn min_preemptions_to_execute(index: &ExecutionGraphIndex<'_>, edges: &OrderingConstraints) -> u32 {
    let threads = index.threads.list_count();
    let next = |done: &[u32], thread: usize| index.threads[thread].get(done[thread] as usize).copied();
    let (mut seen, mut cost) = (FxHashSet::default(), 0);
    let (mut now, mut later) = (vec![(vec![0; threads], 0)], Vec::new());
    loop {
        let Some((mut done, thread)) = now.pop() else {
            if later.is_empty() {
                return cost;
            }
            (now, cost) = (std::mem::take(&mut later), cost + 1);
            continue;
        };
        let switches = |done: &[u32], to: &mut Vec<(Vec<u32>, usize)>| {
            let can_run =
                |other: &usize| next(done, *other).is_some_and(|id| edges.are_predecessors_done(index, done, id, true));
            to.extend(
                (0..threads)
                    .filter(|other| *other != thread)
                    .filter(can_run)
                    .map(|other| (done.to_vec(), other)),
            );
        };
        if !seen.insert((done.clone(), thread)) {
            continue;
        }
        while let Some(id) = next(&done, thread).filter(|id| edges.are_predecessors_done(index, &done, *id, false)) {
            // A thread that sleeps lets the others run.
            if index.graph[id].timing == EventExecutionTiming::Late {
                switches(&done, &mut now);
            }
            done[thread] += 1;
        }
        if seen.len() > MAX_SCHEDULE_SEARCH_STATES || (0..threads).all(|thread| next(&done, thread).is_none()) {
            return cost;
        }
        let stuck = next(&done, thread);
        let is_free =
            stuck.is_none_or(|id| may_block(index, id) || index.graph[id].timing == EventExecutionTiming::Late);
        switches(&done, if is_free { &mut now } else { &mut later });
        if stuck.is_some_and(|id| edges.are_predecessors_done(index, &done, id, true)) {
            done[thread] += 1;
            later.push((done, thread));
        }
    }
}
