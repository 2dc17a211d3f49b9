//! Turns a graph into the steps of a run.

use crate::graph::{Graph, Id, Kind};
use crate::index::Index;
use crate::order::Edges;
use deadheat_model::ThreadId;
use deadheat_model::execution::{Step, Timing};
use deadheat_model::weak::MemoryModel;

/// The steps that execute a consistent graph, with few thread switches and few stale reads.
pub fn steps(graph: &Graph, model: MemoryModel) -> Option<Vec<Step>> {
    let index = Index::of(graph);
    // A run numbers its threads in the order of their creation.
    let (mut numbers, mut created, mut steps) = (vec![0; index.threads.len()], 0, Vec::new());
    for id in order(&index, &Edges::of(&index, model))?
        .into_iter()
        .filter(|id| graph[*id].is_event())
    {
        let choice = match &graph[id].kind {
            Kind::Read(read) => graph.rank(read.source) + 1,
            Kind::Write(write) => write.rank,
            Kind::Choice { taken, .. } => u32::from(*taken),
            Kind::Create(child) => {
                created += 1;
                numbers[*child as usize] = created;
                0
            }
            _ => 0,
        };
        let thread = ThreadId(numbers[graph[id].thread as usize]);
        steps.push(Step { thread, choice });
    }
    Some(steps)
}

/// The order in which a run executes the nodes. A first sort decides which soft edges (those that weak memory may break) are broken. A
/// second keeps the same thread running as long as possible, and delays the nodes that are marked late.
fn order(index: &Index<'_>, edges: &Edges) -> Option<Vec<Id>> {
    let (graph, (first, _)) = (index.graph, edges.sort(index)?);
    let mut places = vec![0; first.len()];
    (0..).zip(&first).for_each(|(place, id)| places[*id as usize] = place);
    let before = |id: Id| {
        let kept = edges.to(id).iter().map(|edge| edge.from);
        let places: &[u32] = &places;
        kept.filter(move |from| places[*from as usize] < places[id as usize])
    };
    // For each node, the first scheduled node that must wait for it.
    let mut needed_by = vec![Id::MAX; first.len()];
    for &id in first.iter().rev() {
        let own = if graph[id].timing == Timing::Scheduled {
            id
        } else {
            Id::MAX
        };
        let need = needed_by[id as usize].min(own);
        for from in before(id).chain(index.previous[id as usize]) {
            needed_by[from as usize] = needed_by[from as usize].min(need);
        }
    }
    let (mut done, mut order, mut running) = (vec![0; index.threads.len()], Vec::with_capacity(first.len()), 0);
    while order.len() < first.len() {
        // The two parts of a read-modify-write are executed together.
        let next = |thread: usize| {
            let rest = &index.threads[thread][done[thread] as usize..];
            let has_write = rest
                .get(1)
                .and_then(|id| graph[*id].write())
                .is_some_and(|write| write.is_update);
            let parts = rest.get(..1 + usize::from(has_write))?;
            let is_met = |from: Id| index.contains(&done, from) || from == parts[0];
            parts.iter().all(|id| before(*id).all(is_met)).then_some(parts)
        };
        let is_late = |parts: &[Id]| graph[parts[0]].timing == Timing::Late;
        let delay = |parts: &&[Id]| (is_late(parts).then(|| needed_by[parts[0] as usize]), parts[0]);
        let parts = next(running).filter(|parts| !is_late(parts));
        let parts = parts.or_else(|| (0..done.len()).filter_map(next).min_by_key(delay))?;
        running = graph[parts[0]].thread as usize;
        done[running] += parts.len() as u32;
        order.extend(parts);
    }
    Some(order)
}
