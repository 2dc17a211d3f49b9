//! Derives the next branches of the search: the alternatives to the graph nodes that a run has added.
//!
//! A read may read an earlier write, and a store may come earlier in modification order (*forward* alternatives). A write may be read by
//! an earlier read, whose successors are then deleted (a *backward revisit*). That is allowed only if every deleted node is *maximal*: it
//! is what a run would add by default. So each execution is reached in exactly one way.
//!
//! A graph can have quadratically many alternatives, and each is a copy of it. So the analysis of one run stops after an amount of work
//! that is linear in the graph, and a later run of the same script goes on from there.

use crate::consistency::{Clocks, is_consistent};
use crate::graph::{Graph, Id, Kind, Outcome, Read};
use crate::index::Index;
use crate::job::Bounds;
use crate::loops;
use crate::order::Edges;
use deadheat_model::execution::{ChoiceKind, CountChange};
use std::collections::BTreeSet;

/// The work limit for analysing one run, in node visits for each node of its graph. The limit is at least `MIN_WORK`.
const WORK_PER_NODE: u64 = 256;
const MIN_WORK: u64 = 1 << 18;
/// For work accounting: turning a graph into a branch of the search counts as this many passes over it.
const PASSES_PER_BRANCH: u64 = 16;

/// A node, and the number of one of its alternatives.
pub type Position = (Id, u32);

/// Collects the graphs that need a run.
pub struct Branches<'a> {
    pub bounds: Bounds,
    /// The keys (call stack hashes) of the spurious events after which the thread only tries again, so that they need no further branches.
    pub retried: &'a BTreeSet<u32>,
    pub found: Vec<Graph>,
    /// A branch was left out because a loop in it would have read a stale value too many times in a row.
    pub limits_stale_rounds: bool,
    /// The number of node visits that the analysis has made so far.
    pub work: u64,
    /// The first alternative to add. Those before it are skipped, because an earlier run has added them.
    pub begin: Position,
    /// The first alternative that is left for a later run.
    pub end: Option<Position>,
    /// The next alternative, and the work at which the analysis stops.
    pub cursor: Option<(Position, u64)>,
}

impl Branches<'_> {
    /// Adds the alternatives to the nodes from `first` on. Returns false if one of these nodes is not maximal (what a run adds by default).
    pub fn of_run(&mut self, index: &Index<'_>, first: Id) -> bool {
        let graph = index.graph;
        let Some((order, _)) = Edges::of(index, self.bounds.model).sort(index) else {
            return false;
        };
        let (clocks, nothing) = (Clocks::of(index, &order), vec![0; index.threads.len()]);
        let max_work = MIN_WORK.max(WORK_PER_NODE * graph.nodes.len() as u64);
        let last_split = last_split_update(index);
        for id in graph.ids().skip(first.max(self.begin.0) as usize) {
            if self.work >= max_work && id > self.begin.0 {
                self.end.get_or_insert((id, 0));
                break;
            }
            self.cursor = Some(((id, 0), max_work));
            self.work += graph.place(id).map_or(0, |(location, _)| index.accesses(location));
            let is_update = graph[id].write().is_some_and(|write| write.is_update);
            if !is_update && !is_maximal(index, id, &nothing, id) {
                return false;
            }
            match &graph[id].kind {
                Kind::Read(read) => {
                    let oldest = oldest_visible(index, &clocks, id, read.location);
                    self.other_sources(index, id, read, oldest, id > last_split)
                }
                Kind::Write(_) if is_update => self.revisits(index, id, 0),
                Kind::Write(write) => {
                    let oldest = oldest_visible(index, &clocks, id, write.location);
                    if index.writes_after(write.location, oldest).first() != Some(&id) {
                        self.place_store(graph.until(id), oldest, write.rank);
                    }
                    self.revisits(index, id, oldest);
                }
                Kind::Choice { kind, count, .. } if self.may_choose(graph, id, *kind) => {
                    self.other_choices(graph, id, *count)
                }
                Kind::Count(location, CountChange::Last) => self.other_last(index, id, *location),
                _ => {}
            }
        }
        true
    }

    /// Calls `add` for the next alternative, unless an earlier run has added it or the work limit leaves it to a later run. Alternatives
    /// that `add` leads to count as part of this one.
    fn alternative(&mut self, add: impl FnOnce(&mut Self)) {
        let Some((position, max_work)) = self.cursor.take() else {
            return add(self);
        };
        if position > self.begin && self.work >= max_work {
            self.end.get_or_insert(position);
        } else if position >= self.begin {
            add(self);
        }
        self.cursor = Some(((position.0, position.1 + 1), max_work));
    }

    fn is_consistent(&mut self, graph: &Graph) -> bool {
        self.work += PASSES_PER_BRANCH * graph.nodes.len() as u64;
        is_consistent(graph, self.bounds.model, &mut self.work)
    }

    /// Adds a graph if it is consistent. If a read-modify-write in it conflicts with another, its revisits are added instead.
    fn add(&mut self, graph: Graph) {
        let writes = |id: &Id| graph[*id].read().is_some_and(|read| read.outcome == Outcome::Writes);
        let open: Vec<Id> = graph.incomplete().into_iter().filter(writes).collect();
        if let [read, ..] = open[..] {
            let mut completed = graph.clone();
            let write = completed.complete(read);
            let has_rival = graph.has_rival(read);
            self.work += u64::from(has_rival) * PASSES_PER_BRANCH * completed.nodes.len() as u64;
            if has_rival || !self.is_consistent(&completed) {
                if self.is_consistent(&graph) {
                    self.of_conflict(&completed, write);
                }
                return;
            }
            // A run adds several missing writes in no certain order.
            if open.len() > 1 {
                self.of_conflict(&completed, write);
                return self.add(completed);
            }
        } else if !self.is_consistent(&graph) {
            return;
        }
        self.found.push(graph);
    }

    /// Adds the graphs in which an earlier read reads from `write`, the last node of the graph and the write part of a read-modify-write.
    pub fn of_conflict(&mut self, graph: &Graph, write: Id) {
        self.revisits(&Index::of(graph), write, 0);
    }

    /// Adds the graphs in which the read `id` reads from another earlier write, whose rank is at least `oldest`. `is_settled` says that all
    /// earlier read-modify-writes have their write parts before this node.
    fn other_sources(&mut self, index: &Index<'_>, id: Id, read: &Read, oldest: u32, is_settled: bool) {
        let graph = index.graph;
        let blocked = index.previous[id as usize].and_then(|previous| graph[previous].read());
        let blocked = blocked.filter(|blocked| blocked.outcome == Outcome::Blocked);
        let oldest = oldest.max(blocked.map_or(0, |blocked| graph.rank(blocked.source) + 1));
        let writes = index.writes[read.location as usize].iter().filter(|write| **write < id);
        for source in [None].into_iter().chain(writes.copied().map(Some)) {
            if source == read.source || graph.rank(source) < oldest {
                continue;
            }
            let other = read.reading(source, graph.value(read.location, source));
            if other.outcome == Outcome::Blocked {
                continue;
            }
            if loops::is_idle(index, id, &other) {
                self.limits_stale_rounds |= other.repeat.is_some_and(|repeat| !repeat.is_wait);
            } else {
                self.alternative(|branches| {
                    branches.work += u64::from(id);
                    if is_settled && is_futile(index, id, &other) {
                        return;
                    }
                    let mut child = graph.until(id);
                    (child[id].kind, child[id].is_fixed) = (Kind::Read(other), true);
                    branches.add(child);
                });
            }
        }
    }

    /// Adds a graph for each other position of its last node, a store, in modification order: directly after each write whose rank is at
    /// least `oldest` and whose successor's rank is below `end`.
    fn place_store(&mut self, mut graph: Graph, oldest: u32, end: u32) {
        let id = graph.ids().end - 1;
        let location = graph[id].write().map(|write| write.location);
        let others = graph.nodes[..id as usize].iter().filter_map(|node| node.write());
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
                self.alternative(|branches| {
                    let mut child = graph.clone();
                    child.move_write(id, after);
                    branches.add(child);
                });
            }
        }
    }

    fn revisits(&mut self, index: &Index<'_>, id: Id, oldest: u32) {
        let graph = index.graph;
        let Some(write) = graph[id].write() else { return };
        let reads = index.reads[write.location as usize].iter().copied();
        let mut reads: Vec<Id> = reads
            .filter(|read| *read < id && graph[*read].thread != graph[id].thread)
            .collect();
        if reads.is_empty() {
            return;
        }
        self.work += u64::from(id);
        let prefix = index.prefix(index.previous[id as usize]);
        reads.retain(|read| !index.contains(&prefix, *read));
        let first = first_deletable(index, &prefix, reads.iter().copied().min().unwrap_or(id), id);
        reads.sort_unstable();
        // Another read-modify-write that has the same source must be deleted.
        let next = index.writes_after(write.location, write.rank).first();
        let rival = next.filter(|next| write.is_update && source_of(index, **next) == source_of(index, id));
        for revisited in reads.into_iter().filter(|read| *read >= first) {
            self.alternative(|branches| {
                if rival.is_some_and(|rival| *rival < revisited || index.contains(&prefix, *rival)) {
                    return;
                }
                let mut child = graph.until(id);
                if let Kind::Read(read) = &mut child[revisited].kind {
                    *read = read.reading(Some(id), write.value);
                }
                child[id].is_fixed = true;
                let kept = |other: Id| other <= revisited || other == id || index.contains(&prefix, other);
                match restrict(index, child, kept, revisited) {
                    Some(child) if write.is_update => branches.add(child),
                    Some(child) => branches.place_store(child, oldest, u32::MAX),
                    None => {}
                }
            });
        }
    }

    fn may_choose(&mut self, graph: &Graph, id: Id, kind: ChoiceKind) -> bool {
        self.work += u64::from(id);
        let taken = graph.nodes[..id as usize]
            .iter()
            .filter(|node| matches!(node.kind, Kind::Choice { kind, taken: 1.., .. } if kind != ChoiceKind::Waiter));
        let is_retried = kind == ChoiceKind::Spurious && self.retried.contains(&graph[id].key);
        kind == ChoiceKind::Waiter || !is_retried && taken.count() < self.bounds.spurious as usize
    }

    fn other_choices(&mut self, graph: &Graph, id: Id, count: u8) {
        for alternative in 1..count {
            let mut child = graph.until(id);
            if let Kind::Choice { taken, .. } = &mut child[id].kind {
                *taken = alternative;
            }
            child[id].is_fixed = true;
            self.alternative(|branches| branches.add(child));
        }
    }

    /// Makes each earlier decrement of a reference count the last one, if the others do not depend on it.
    fn other_last(&mut self, index: &Index<'_>, id: Id, location: u32) {
        let graph = index.graph;
        for earlier in index
            .decrements(location)
            .filter(|earlier| graph[*earlier].thread != graph[id].thread)
        {
            self.work += u64::from(id);
            let others = index.decrements(location).filter(|other| *other != earlier);
            let prefix = index.prefix(others.chain(index.previous[id as usize]));
            if index.contains(&prefix, earlier) || first_deletable(index, &prefix, earlier, id) > earlier {
                continue;
            }
            let mut child = graph.until(id);
            child[earlier].kind = Kind::Count(location, CountChange::Last);
            (child[id].kind, child[id].is_fixed) = (Kind::Count(location, CountChange::Down), true);
            let kept = |other: Id| other <= earlier || other == id || index.contains(&prefix, other);
            if let Some(child) = restrict(index, child, kept, id) {
                self.alternative(|branches| branches.add(child));
            }
        }
    }
}

/// The write that a read-modify-write reads from, given its write part. The outer `None` means that `write` is no such part.
fn source_of(index: &Index<'_>, write: Id) -> Option<Option<Id>> {
    index.graph[write].write().filter(|write| write.is_update)?;
    Some(index.graph[index.previous[write as usize]?].read()?.source)
}

/// The last write part of a read-modify-write that does not directly follow its read in the graph. `Id::MAX` if a write part is missing.
fn last_split_update(index: &Index<'_>) -> Id {
    let graph = index.graph;
    let is_split = |id: &Id| {
        graph[*id].write().is_some_and(|write| write.is_update) && index.previous[*id as usize] != id.checked_sub(1)
    };
    match graph.incomplete().is_empty() {
        true => graph.ids().rfind(is_split).unwrap_or(0),
        false => Id::MAX,
    }
}

/// Whether replacing node `id` by `read` would conflict with another read-modify-write and allow no backward revisit. That holds for most
/// alternative sources of a lock operation, and can be seen without copying the graph.
fn is_futile(index: &Index<'_>, id: Id, read: &Read) -> bool {
    let graph = index.graph;
    let next = index.writes_after(read.location, graph.rank(read.source)).first();
    let is_rival = |next: &&Id| **next < id && source_of(index, **next) == Some(read.source);
    let Some(&rival) = next.filter(is_rival).filter(|_| read.outcome == Outcome::Writes) else {
        return false;
    };
    let source = read.source.map(|source| index.last_follower(source));
    let prefix = index.prefix(index.previous[id as usize].into_iter().chain(source));
    let is_earlier = |(nodes, len): (&[Id], &u32)| nodes[..*len as usize].last().is_none_or(|last| *last < id);
    let reads = index.reads[read.location as usize].iter().copied();
    let last = reads
        .filter(|other| *other < rival && !index.contains(&prefix, *other))
        .max();
    index.threads.iter().zip(prefix.iter()).all(is_earlier)
        && last.is_none_or(|last| first_deletable(index, &prefix, last, id) > last)
}

/// Restricts `child` to the nodes that are `kept`. Returns `None` if a kept node other than `changed` has a deleted input.
fn restrict(index: &Index<'_>, child: Graph, kept: impl Fn(Id) -> bool, changed: Id) -> Option<Graph> {
    let mut is_closed = true;
    for id in child.ids().filter(|id| *id != changed && kept(*id)) {
        index.inputs(id, |input| is_closed &= kept(input));
    }
    Some(is_closed.then(|| child.restrict(kept))??.0)
}

/// The rank of the newest write to a location that happens before a node, or that a read before it has read.
fn oldest_visible(index: &Index<'_>, clocks: &Clocks, id: Id, location: u32) -> u32 {
    let Some(previous) = index.previous[id as usize] else {
        return 0;
    };
    let newest = |accesses: &[Id]| {
        accesses
            .iter()
            .rfind(|id| index.contains(clocks.at(previous), **id))
            .copied()
    };
    let seen = [&index.writes, &index.reads].map(|all| newest(&all[location as usize]));
    let places = seen.into_iter().flatten().filter_map(|id| index.graph.place(id));
    places.map(|(_, place)| place & !1).max().unwrap_or(0)
}

/// The first node from `lowest` on such that it and all later nodes before `end` are in `prefix` or maximal (what a run adds by default).
fn first_deletable(index: &Index<'_>, prefix: &[u32], lowest: Id, end: Id) -> Id {
    let stays = |id: &Id| !index.contains(prefix, *id) && !is_maximal(index, *id, prefix, end);
    (lowest..end).rev().find(stays).map_or(lowest, |id| id + 1)
}

/// Whether node `id` is what a run would add by default, given the earlier nodes and `prefix`. Nodes from `end` on do not exist yet.
fn is_maximal(index: &Index<'_>, id: Id, prefix: &[u32], end: Id) -> bool {
    let is_there = |other: Id| other < id || other < end && index.contains(prefix, other);
    let mut has_inputs = true;
    index.inputs(id, |input| has_inputs &= is_there(input));
    let is_newest = |(location, place)| !index.writes_after(location, place).iter().any(|write| is_there(*write));
    let is_usual = !matches!(index.graph[id].kind, Kind::Choice { taken: 1.., .. });
    has_inputs && is_usual && index.graph.place(id).is_none_or(is_newest)
}
