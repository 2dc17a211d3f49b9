//! Extends a graph by the events that a run added to it.
//!
//! Addresses and thread numbers differ between runs, so a node is matched with the event at the same position of its thread. The new
//! graph has the run's numbers and values, and keeps the order of the old nodes.

use crate::graph::{Graph, Id, Kind, Node, Outcome, Read, Write};
use crate::index::Index;
use deadheat_model::execution::{Access, Action, Event, Log, Operation, Repeat};

/// Maps each node of a graph to its event in a run's log, if there is one, and each thread to the number that the run gave it.
pub struct Matching {
    pub events: Vec<Option<u32>>,
    threads: Vec<Option<u32>>,
}

impl Matching {
    pub fn of(graph: &Graph, log: &Log) -> Matching {
        let mut logged: Vec<Vec<u32>> = Vec::new();
        for (at, event) in (0..).zip(&log.events) {
            logged.resize(logged.len().max(event.thread.index() + 1), Vec::new());
            logged[event.thread.index()].push(at);
        }
        let (mut threads, mut taken) = (vec![Some(0)], vec![0; logged.len()]);
        let mut event_of = |node: &Node| {
            let thread = (*threads.get(node.thread as usize)?)? as usize;
            let taken = taken
                .get_mut(thread)
                .filter(|_| node.is_event() || node.write().is_some())?;
            *taken += usize::from(node.is_event());
            let at = *logged[thread].get(*taken - 1)?;
            if let (Kind::Create(child), Action::Create(number)) = (&node.kind, &log.events[at as usize].action) {
                threads.resize(threads.len().max(*child as usize + 1), None);
                threads[*child as usize] = Some(number.0);
            }
            Some(at)
        };
        let events = graph.nodes.iter().map(&mut event_of).collect();
        Matching { events, threads }
    }

    /// The access that the run made for a node.
    pub fn access<'a>(&self, id: Id, log: &'a Log) -> Option<&'a Access> {
        access(&log.events[self.events[id as usize]? as usize])
    }
}

fn access(event: &Event) -> Option<&Access> {
    match &event.action {
        Action::Access(access) => Some(access),
        _ => None,
    }
}

/// For each event of a log, the ids of its first graph node and of its write node.
struct Ids(Vec<[Option<Id>; 2]>);

impl Ids {
    fn first(&self, event: u32) -> Option<Id> {
        self.0.get(event as usize)?[0]
    }

    fn write(&self, event: u32) -> Option<Id> {
        self.0.get(event as usize)?[1]
    }

    /// The node of an event, or of its write part. None if the event refers to one that the log lacks.
    fn node(&self, event: &Event, is_write: bool) -> Option<Node> {
        let kind = match &event.action {
            Action::Access(access) if is_write => Kind::Write(Write {
                location: access.location,
                order: access.orders[0],
                is_strict: access.is_strict,
                is_update: access.operation != Operation::Store,
                value: Some(access.written?),
                rank: 0,
            }),
            Action::Access(access) => Kind::Read(Read {
                location: access.location,
                operation: access.operation,
                orders: access.orders,
                is_strict: access.is_strict,
                source: access
                    .source
                    .map_or(Some(None), |source| self.write(source).map(Some))?,
                outcome: if access.written.is_some() {
                    Outcome::Writes
                } else {
                    Outcome::Reads
                },
                found: Some(access.found),
                repeat: access.repeat.and_then(|repeat| {
                    Some(Repeat {
                        previous: self.first(repeat.previous)?,
                        ..repeat
                    })
                }),
            }),
            Action::Fence(order) => Kind::Fence(*order),
            Action::Create(child) => Kind::Create(child.0),
            Action::After(others) => {
                let last = |other: &u32| self.write(*other).or(self.first(*other));
                Kind::After(others.iter().map(last).collect::<Option<_>>()?)
            }
            &Action::Choice { kind, taken, count } => Kind::Choice { kind, taken, count },
            Action::Count(location, change) => Kind::Count(*location, *change),
            Action::Local => Kind::Local,
        };
        Some(Node {
            thread: event.thread.0,
            key: event.key,
            timing: event.timing,
            is_fixed: false,
            kind,
        })
    }
}

/// A graph with all events of a run.
pub struct Merged {
    pub graph: Graph,
    /// For each event of the run's log, the id of its first node in the graph.
    pub ids: Vec<Option<Id>>,
}

/// Extends the graph `old` by the other events of a run's log. Returns `None` if the run did not follow the graph.
pub fn merge(old: &Graph, log: &Log, matching: &Matching) -> Option<Merged> {
    let mut ids = Ids(vec![[None; 2]; log.events.len()]);
    // The event of each node, and whether the node is a write. A blocked read has none.
    let mut parts: Vec<Option<(u32, bool)>> = Vec::with_capacity(2 * log.events.len());
    let mut add = |ids: &mut Ids, part: Option<(u32, bool)>| {
        if let Some((event, is_write)) = part {
            let id = Some(parts.len() as Id);
            let [first, write] = &mut ids.0[event as usize];
            (*first, *write) = (first.or(id), id.filter(|_| is_write));
        }
        parts.push(part);
    };
    for (node, event) in old.nodes.iter().zip(&matching.events) {
        let is_blocked = node.read().is_some() && !node.is_event();
        add(
            &mut ids,
            if is_blocked {
                None
            } else {
                Some(((*event)?, node.write().is_some()))
            },
        );
    }
    for is_old in [true, false] {
        for (at, event) in (0..).zip(&log.events) {
            let is_store = access(event).is_some_and(|access| access.operation == Operation::Store);
            if ids.first(at).is_none() && !is_old {
                add(&mut ids, Some((at, is_store)));
            }
            if ids.first(at).is_some() && ids.write(at).is_none() && access(event).is_some_and(|a| a.written.is_some())
            {
                add(&mut ids, Some((at, true)));
            }
        }
    }
    let mut graph = Graph::default();
    graph.nodes.reserve(parts.len() + log.blocked.len());
    for (id, part) in (0..).zip(parts) {
        graph.nodes.push(match part {
            Some((event, is_write)) => ids.node(&log.events[event as usize], is_write)?,
            None => Node {
                thread: (*matching.threads.get(old[id].thread as usize)?)?,
                ..old[id].clone()
            },
        });
    }
    for event in &log.blocked {
        let mut node = ids.node(event, false)?;
        let Kind::Read(read) = &mut node.kind else { return None };
        read.outcome = Outcome::Blocked;
        graph.nodes.push(node);
    }
    set_ranks_and_values(&mut graph, log, &ids)?;
    adopt(old, &mut graph)?;
    let ids = ids.0.iter().map(|ids| ids[0]).collect();
    Some(Merged { graph, ids })
}

fn set_ranks_and_values(graph: &mut Graph, log: &Log, ids: &Ids) -> Option<()> {
    let location = |event: &Event| match &event.action {
        Action::Access(Access { location, .. }) | Action::Count(location, _) => *location as usize + 1,
        _ => 0,
    };
    let events = || log.events.iter().chain(&log.blocked);
    // Each event names at most one new location.
    let locations = events()
        .map(location)
        .max()
        .filter(|count| *count <= events().count())
        .unwrap_or(0);
    graph.initial = vec![None; locations];
    let mut orders = vec![Vec::new(); locations];
    for (at, access) in (0..).zip(events()).filter_map(|(at, event)| Some((at, access(event)?))) {
        let order: &mut Vec<Id> = orders.get_mut(access.location as usize)?;
        let source = access.source.and_then(|source| ids.write(source));
        // A plain write may have changed the value since.
        match source.map(|id| &mut graph[id].kind) {
            Some(Kind::Write(write)) => write.value = Some(access.found),
            _ => graph.initial[access.location as usize] = Some(access.found),
        }
        if let Some(write) = ids.write(at) {
            order.insert(
                order.iter().rposition(|id| Some(*id) == source).map_or(0, |at| at + 1),
                write,
            );
        }
    }
    for (rank, id) in orders.into_iter().flat_map(|order| (1..).zip(order)) {
        if let Kind::Write(write) = &mut graph[id].kind {
            write.rank = 2 * rank;
        }
    }
    Some(())
}

/// Checks that the nodes of `old` are unchanged in `graph`, and copies over what only `old` records. Returns `None` if they differ.
fn adopt(old: &Graph, graph: &mut Graph) -> Option<()> {
    let (mut locations, mut is_taken) = (vec![None; old.initial.len()], vec![false; graph.initial.len()]);
    let mut is_same_location = |old: u32, new: u32| match &mut locations[old as usize] {
        Some(known) => *known == new,
        unknown => unknown.replace(new).is_none() && !std::mem::replace(&mut is_taken[new as usize], true),
    };
    for (before, now) in old.nodes.iter().zip(&mut graph.nodes) {
        now.is_fixed = before.is_fixed;
        let is_same = match (&before.kind, &mut now.kind) {
            (Kind::Read(a), Kind::Read(_)) if a.outcome == Outcome::Blocked => true,
            (Kind::Read(a), Kind::Read(b)) => {
                // A predicted outcome may be wrong where the run has other addresses.
                (before.key, a.source) == (now.key, b.source) && is_same_location(a.location, b.location)
            }
            (Kind::Write(a), Kind::Write(b)) => before.key == now.key && is_same_location(a.location, b.location),
            (Kind::Count(a, was), Kind::Count(b, is)) => was == is && is_same_location(*a, *b),
            (Kind::Choice { taken, .. }, Kind::Choice { taken: new, .. }) => taken == new,
            (Kind::After(others), Kind::After(new)) => {
                new.clone_from(others);
                true
            }
            // A wait that had expired is now woken by the write that it reads.
            (Kind::Read(read), Kind::After(new)) => {
                *new = Vec::from_iter(read.source);
                read.outcome == Outcome::Unknown
            }
            (Kind::Fence(_), Kind::Fence(_)) | (Kind::Create(_), Kind::Create(_)) | (Kind::Local, Kind::Local) => true,
            _ => false,
        };
        is_same.then_some(())?;
    }
    for id in old.ids() {
        if let Kind::Read(read) = &mut graph.nodes[id as usize].kind
            && read.outcome == Outcome::Blocked
        {
            read.location = locations[read.location as usize].unwrap_or_else(|| {
                graph.initial.push(None);
                graph.initial.len() as u32 - 1
            });
        }
    }
    let is_ascending = |writes: &[Id]| writes.is_sorted_by_key(|id| graph.rank(Some(*id)));
    Index::of(old).writes.iter().all(is_ascending).then_some(())
}
