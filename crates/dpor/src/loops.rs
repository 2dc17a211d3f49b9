//! Handles loops whose iterations (rounds) change nothing, which would give infinitely many executions.
//!
//! A loop is unrolled like any other code until a run shows that it does not end by itself. Then it is a *wait*, and a round that
//! would repeat the last one is left out. Likewise a spurious event is tried once at each place, and everywhere only if the code does
//! more than try again.

use crate::graph::{Graph, Id, Kind, Read};
use crate::index::Index;
use deadheat_model::execution::{ChoiceKind, Operation, Primitive};
use std::collections::BTreeSet;

/// The maximum number of consecutive loop iterations that may read a stale value although a newer store precedes them.
const MAX_STALE_ROUNDS: usize = 3;

/// The reads in earlier iterations of the loop that found the same value as `read`, newest first.
fn equal_rounds<'a>(graph: &'a Graph, read: &'a Read) -> impl Iterator<Item = Id> + 'a {
    let previous = |read: &Read| read.repeat.map(|repeat| repeat.previous);
    let all = std::iter::successors(previous(read), move |id| previous(graph[*id].read()?));
    all.take_while(|id| read.found.is_some() && graph[*id].read().is_some_and(|other| other.found == read.found))
}

/// The reads of the thread of node `first`, from that node on.
fn reads_from<'a>(index: &'a Index<'_>, first: Id) -> impl Iterator<Item = &'a Read> {
    let nodes = &index.threads[index.graph[first].thread as usize][index.positions[first as usize] as usize..];
    nodes.iter().filter_map(|id| index.graph[*id].read())
}

/// Whether the newest write to the read's location that satisfies `is_there` has another value than the read found.
fn is_outdated(index: &Index<'_>, read: &Read, is_there: impl Fn(Id) -> bool) -> bool {
    let later = index.writes_after(read.location, index.graph.rank(read.source));
    let newest = later.iter().copied().rfind(|write| is_there(*write));
    newest.is_some() && index.graph.value(read.location, newest) != read.found
}

/// Whether replacing node `id` by `read` would only repeat an iteration of its loop, so that the search can leave it out.
pub fn is_idle(index: &Index<'_>, id: Id, read: &Read) -> bool {
    let rounds = equal_rounds(index.graph, read).count();
    let Some(repeat) = read.repeat.filter(|_| rounds > 0) else {
        return false;
    };
    if repeat.is_wait {
        let mut rest = reads_from(index, repeat.previous)
            .skip(1)
            .take(repeat.remaining as usize);
        return !rest.any(|later| is_outdated(index, later, |write| write < id));
    }
    rounds >= MAX_STALE_ROUNDS && {
        let prefix = index.prefix(index.previous[id as usize]);
        is_outdated(index, read, |write| index.contains(&prefix, write))
    }
}

/// Finds a loop that has repeated an iteration, to test whether it ends by itself. Returns its key and iteration count, and the graph after
/// which its thread can run on alone. Each loop is tested after 1, 2, 4 and so on iterations; `probed` has the earlier tests.
pub fn probe(index: &Index<'_>, probed: &BTreeSet<(u32, u32)>) -> Option<((u32, u32), Graph)> {
    let graph = index.graph;
    graph.ids().find_map(|id| {
        let read = graph[id].read()?;
        let repeat = read.repeat.filter(|repeat| repeat.remaining == 0 && !repeat.is_wait)?;
        let name = (graph[id].key, equal_rounds(graph, read).count() as u32);
        if !name.1.is_power_of_two() || probed.contains(&name) {
            return None;
        }
        let prefix = index.prefix([id]);
        let round = index.threads[graph[id].thread as usize]
            .iter()
            .filter(|other| (repeat.previous + 1..=id).contains(other));
        let mut round = round.filter_map(|other| graph[*other].read());
        if round.any(|read| is_outdated(index, read, |write| index.contains(&prefix, write))) {
            return None;
        }
        Some((name, graph.clone().restrict(|other| index.contains(&prefix, other))?.0))
    })
}

/// The keys (call stack hashes) of the spurious events after which the thread came back to the same place without changing anything.
pub fn retried(index: &Index<'_>) -> Vec<u32> {
    let graph = index.graph;
    let is_spurious = |id: &Id| {
        matches!(
            graph[*id].kind,
            Kind::Choice {
                kind: ChoiceKind::Spurious,
                taken: 1,
                ..
            }
        )
    };
    let returns = |id: &Id| {
        // A wait for a condition variable unlocks its mutex and locks it again.
        let mut allowed = [Primitive::Unlock, Primitive::Lock]
            .map(Operation::Primitive)
            .into_iter();
        let later = &index.threads[graph[*id].thread as usize][index.positions[*id as usize] as usize + 1..];
        let next = later.iter().find(|other| match &graph[**other].kind {
            Kind::Choice { kind, .. } => *kind == ChoiceKind::Spurious,
            Kind::Write(_) => {
                let read = index.previous[**other as usize].and_then(|read| graph[read].read());
                read.is_none_or(|read| Some(read.operation) != allowed.next())
            }
            kind => !matches!(kind, Kind::Read(_) | Kind::Fence(_) | Kind::Local),
        });
        next.is_some_and(|next| matches!(graph[*next].kind, Kind::Choice { .. }) && graph[*next].key == graph[*id].key)
    };
    graph
        .ids()
        .filter(is_spurious)
        .filter(returns)
        .map(|id| graph[id].key)
        .collect()
}
