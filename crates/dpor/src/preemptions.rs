//! A lower bound on the preemptions of all executions that the search derives from a graph.
//!
//! No revisit deletes a fixed node or its causes, and deleting nodes from a schedule adds no preemption. So the cheapest schedule of
//! that core is a bound. A store that is executed before an access that misses it counts as one preemption.

use crate::graph::{Graph, Id, Kind, Outcome};
use crate::index::Index;
use crate::order::Edges;
use deadheat_model::execution::{EXCLUSIVE, Effect, Operation, Timing};
use deadheat_model::weak::MemoryModel;
use rustc_hash::FxHashSet;

/// The limit on states in the NP-hard search for the schedule with the fewest preemptions. The count reached by then is the lower bound.
const MAX_STATES: usize = 512;

pub fn lower_bound(graph: &Graph, model: MemoryModel) -> u32 {
    let index = Index::of(graph);
    let core = index.prefix(graph.ids().filter(|id| graph[*id].is_fixed));
    let Some((core, _)) = graph.clone().restrict(|id| index.contains(&core, id)) else {
        return 0;
    };
    let index = Index::of(&core);
    cheapest(&index, &Edges::of(&index, model))
}

/// Whether a thread may have to wait at this node, so that a switch is no preemption.
fn may_block(index: &Index<'_>, id: Id) -> bool {
    let node = &index.graph[id];
    let blocks = match &node.kind {
        Kind::Read(read) => match read.operation {
            Operation::Primitive(primitive) => [0, 1, EXCLUSIVE]
                .iter()
                .any(|state| primitive.effect(*state) == Effect::Blocks),
            _ => read.repeat.is_some_and(|repeat| repeat.is_wait),
        },
        kind => matches!(kind, Kind::After(_)),
    };
    blocks || node.read().is_some_and(|read| read.outcome == Outcome::Blocked) || index.positions[id as usize] == 0
}

/// A lower bound on the preemptions that are needed to execute a graph, from a breadth-first search over the progress of all threads.
/// Letting a thread run as far as it can never costs more.
fn cheapest(index: &Index<'_>, edges: &Edges) -> u32 {
    let threads = index.threads.len();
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
            let can_run = |other: &usize| next(done, *other).is_some_and(|id| edges.is_ready(index, done, id, true));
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
        while let Some(id) = next(&done, thread).filter(|id| edges.is_ready(index, &done, *id, false)) {
            // A thread that sleeps lets the others run.
            if index.graph[id].timing == Timing::Late {
                switches(&done, &mut now);
            }
            done[thread] += 1;
        }
        if seen.len() > MAX_STATES || (0..threads).all(|thread| next(&done, thread).is_none()) {
            return cost;
        }
        let stuck = next(&done, thread);
        let is_free = stuck.is_none_or(|id| may_block(index, id) || index.graph[id].timing == Timing::Late);
        switches(&done, if is_free { &mut now } else { &mut later });
        if stuck.is_some_and(|id| edges.is_ready(index, &done, id, true)) {
            done[thread] += 1;
            later.push((done, thread));
        }
    }
}
