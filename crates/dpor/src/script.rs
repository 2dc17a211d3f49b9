//! Turns an execution graph into the steps (which thread runs, and what it reads or chooses) that a run must follow to reproduce it.

use crate::graph::{ExecutionGraph, GraphNodeId, GraphNodeKind};
use crate::index::ExecutionGraphIndex;
use crate::order::OrderingConstraints;
use deadheat_model::ThreadId;
use deadheat_model::execution::{DporScheduleStep, EventExecutionTiming};
use deadheat_model::weak::MemoryModel;

/// The steps that execute a consistent graph, with few thread switches and few stale reads.
pub fn schedule_steps_for_graph(graph: &ExecutionGraph, model: MemoryModel) -> Option<Vec<DporScheduleStep>> {
    let index = ExecutionGraphIndex::from_graph(graph);
    // A run numbers its threads in the order of their creation.
    let (mut numbers, mut created, mut steps) = (vec![0; index.threads.list_count()], 0, Vec::new());
    for id in node_execution_order(&index, &OrderingConstraints::from_graph(&index, model))?
        .into_iter()
        .filter(|id| graph[*id].has_own_log_event())
    {
        let choice = match &graph[id].kind {
            GraphNodeKind::Read(read) => graph.modification_order_rank(read.source) + 1,
            GraphNodeKind::Write(write) => write.rank,
            GraphNodeKind::Choice { taken, .. } => u32::from(*taken),
            GraphNodeKind::Create(child) => {
                created += 1;
                numbers[*child as usize] = created;
                0
            }
            _ => 0,
        };
        let thread = ThreadId(numbers[graph[id].thread as usize]);
        steps.push(DporScheduleStep { thread, choice });
    }
    Some(steps)
}

/// The order in which a run executes the nodes. A first sort decides which soft edges (those that weak memory may break) are broken. A
/// second keeps the same thread running as long as possible, and delays the nodes that are marked late.
fn node_execution_order(index: &ExecutionGraphIndex<'_>, edges: &OrderingConstraints) -> Option<Vec<GraphNodeId>> {
    let (graph, (first, _)) = (index.graph, edges.topological_order(index)?);
    let mut places = vec![0; first.len()];
    (0..).zip(&first).for_each(|(place, id)| places[*id as usize] = place);
    let before = |id: GraphNodeId| {
        let kept = edges.incoming_edges(id).iter().map(|edge| edge.from);
        let places: &[u32] = &places;
        kept.filter(move |from| places[*from as usize] < places[id as usize])
    };
    // For each node, the first scheduled node that must wait for it.
    let mut needed_by = vec![GraphNodeId::MAX; first.len()];
    for &id in first.iter().rev() {
        let own = if graph[id].timing == EventExecutionTiming::Scheduled {
            id
        } else {
            GraphNodeId::MAX
        };
        let need = needed_by[id as usize].min(own);
        for from in before(id).chain(index.previous[id as usize]) {
            needed_by[from as usize] = needed_by[from as usize].min(need);
        }
    }
    let (mut done, mut order, mut running) = (vec![0; index.threads.list_count()], Vec::with_capacity(first.len()), 0);
    while order.len() < first.len() {
        // The two parts of a read-modify-write are executed together.
        let next = |thread: usize| {
            let rest = &index.threads[thread][done[thread] as usize..];
            let has_write = rest
                .get(1)
                .and_then(|id| graph[*id].as_write())
                .is_some_and(|write| write.is_update);
            let parts = rest.get(..1 + usize::from(has_write))?;
            let is_met = |from: GraphNodeId| index.is_in_prefix(&done, from) || from == parts[0];
            parts.iter().all(|id| before(*id).all(is_met)).then_some(parts)
        };
        let is_late = |parts: &[GraphNodeId]| graph[parts[0]].timing == EventExecutionTiming::Late;
        let delay = |parts: &&[GraphNodeId]| (is_late(parts).then(|| needed_by[parts[0] as usize]), parts[0]);
        let parts = next(running).filter(|parts| !is_late(parts));
        let parts = parts.or_else(|| (0..done.len()).filter_map(next).min_by_key(delay))?;
        running = graph[parts[0]].thread as usize;
        done[running] += parts.len() as u32;
        order.extend(parts);
    }
    Some(order)
}
