//! Extends a graph by the events that a run added to it.
//!
//! Addresses and thread numbers differ between runs, so a node is matched with the event at the same position of its thread. The new
//! graph has the run's numbers and values, and keeps the order of the old nodes.

use crate::graph::{ExecutionGraph, ExecutionGraphNode, GraphNodeId, GraphNodeKind, ReadNode, ReadOutcome, WriteNode};
use crate::index::ExecutionGraphIndex;
use deadheat_model::execution::{
    DporLogEvent, Log, LoggedEventAction, LoggedSyncAccess, RepeatedLoopRead, SyncAccessKind,
};

/// Maps each node of a graph to its event in a run's log, if there is one, and each thread to the number that the run gave it.
pub struct GraphToLogMapping {
    pub events: Vec<Option<u32>>,
    threads: Vec<Option<u32>>,
}

impl GraphToLogMapping {
    pub fn match_graph_to_log(graph: &ExecutionGraph, log: &Log) -> GraphToLogMapping {
        let mut logged: Vec<Vec<u32>> = Vec::new();
        for (at, event) in (0..).zip(&log.events) {
            logged.resize(logged.len().max(event.thread.index() + 1), Vec::new());
            logged[event.thread.index()].push(at);
        }
        let (mut threads, mut taken) = (vec![Some(0)], vec![0; logged.len()]);
        let mut event_of = |node: &ExecutionGraphNode| {
            let thread = (*threads.get(node.thread as usize)?)? as usize;
            let taken = taken
                .get_mut(thread)
                .filter(|_| node.has_own_log_event() || node.as_write().is_some())?;
            *taken += usize::from(node.has_own_log_event());
            let at = *logged[thread].get(*taken - 1)?;
            if let (GraphNodeKind::Create(child), LoggedEventAction::Create(number)) =
                (&node.kind, &log.events[at as usize].action)
            {
                threads.resize(threads.len().max(*child as usize + 1), None);
                threads[*child as usize] = Some(number.0);
            }
            Some(at)
        };
        let events = graph.nodes.iter().map(&mut event_of).collect();
        GraphToLogMapping { events, threads }
    }

    /// The access in the run's log that corresponds to graph node `id`, if there is one.
    pub fn logged_access_of_node<'a>(&self, id: GraphNodeId, log: &'a Log) -> Option<&'a LoggedSyncAccess> {
        access_of_event(&log.events[self.events[id as usize]? as usize])
    }
}

fn access_of_event(event: &DporLogEvent) -> Option<&LoggedSyncAccess> {
    match &event.action {
        LoggedEventAction::Access(access) => Some(access),
        _ => None,
    }
}

/// For each event of a log, the ids of its first graph node and of its write node.
struct EventNodeIds(Vec<[Option<GraphNodeId>; 2]>);

impl EventNodeIds {
    fn first_node_of_event(&self, event: u32) -> Option<GraphNodeId> {
        self.0.get(event as usize)?[0]
    }

    fn write_node_of_event(&self, event: u32) -> Option<GraphNodeId> {
        self.0.get(event as usize)?[1]
    }

    /// Converts a logged event to a graph node; with `is_write`, converts the write part of the access. Returns `None` if the event refers
    /// to an event that the log lacks.
    fn node_for_event(&self, event: &DporLogEvent, is_write: bool) -> Option<ExecutionGraphNode> {
        let kind = match &event.action {
            LoggedEventAction::Access(access) if is_write => GraphNodeKind::Write(WriteNode {
                location: access.location,
                order: access.orders[0],
                is_strict: access.is_strict,
                is_update: access.operation != SyncAccessKind::Store,
                value: Some(access.written?),
                rank: 0,
            }),
            LoggedEventAction::Access(access) => GraphNodeKind::Read(ReadNode {
                location: access.location,
                operation: access.operation,
                orders: access.orders,
                is_strict: access.is_strict,
                source: access
                    .source
                    .map_or(Some(None), |source| self.write_node_of_event(source).map(Some))?,
                outcome: if access.written.is_some() {
                    ReadOutcome::Writes
                } else {
                    ReadOutcome::Reads
                },
                found: Some(access.found),
                repeat: access.repeat.and_then(|repeat| {
                    Some(RepeatedLoopRead {
                        previous: self.first_node_of_event(repeat.previous)?,
                        ..repeat
                    })
                }),
            }),
            LoggedEventAction::Fence(order) => GraphNodeKind::Fence(*order),
            LoggedEventAction::Create(child) => GraphNodeKind::Create(child.0),
            LoggedEventAction::After(others) => {
                let last = |other: &u32| self.write_node_of_event(*other).or(self.first_node_of_event(*other));
                GraphNodeKind::After(others.iter().map(last).collect::<Option<_>>()?)
            }
            &LoggedEventAction::Choice { kind, taken, count } => GraphNodeKind::Choice { kind, taken, count },
            LoggedEventAction::Count(location, change) => GraphNodeKind::Count(*location, *change),
            LoggedEventAction::Local => GraphNodeKind::Local,
        };
        Some(ExecutionGraphNode {
            thread: event.thread.0,
            key: event.key,
            timing: event.timing,
            is_fixed: false,
            kind,
        })
    }
}

/// A graph with all events of a run.
pub struct GraphMergedWithLog {
    pub graph: ExecutionGraph,
    /// For each event of the run's log, the id of its first node in the graph.
    pub ids: Vec<Option<GraphNodeId>>,
}

/// Extends the graph `old` by the other events of a run's log. Returns `None` if the run did not follow the graph.
pub fn extend_graph_with_log(
    old: &ExecutionGraph,
    log: &Log,
    matching: &GraphToLogMapping,
) -> Option<GraphMergedWithLog> {
    let mut ids = EventNodeIds(vec![[None; 2]; log.events.len()]);
    // The event of each node, and whether the node is a write. A blocked read has none.
    let mut parts: Vec<Option<(u32, bool)>> = Vec::with_capacity(2 * log.events.len());
    let mut add = |ids: &mut EventNodeIds, part: Option<(u32, bool)>| {
        if let Some((event, is_write)) = part {
            let id = Some(parts.len() as GraphNodeId);
            let [first, write] = &mut ids.0[event as usize];
            (*first, *write) = (first.or(id), id.filter(|_| is_write));
        }
        parts.push(part);
    };
    for (node, event) in old.nodes.iter().zip(&matching.events) {
        let is_blocked = node.as_read().is_some() && !node.has_own_log_event();
        add(
            &mut ids,
            if is_blocked {
                None
            } else {
                Some(((*event)?, node.as_write().is_some()))
            },
        );
    }
    for is_old in [true, false] {
        for (at, event) in (0..).zip(&log.events) {
            let is_store = access_of_event(event).is_some_and(|access| access.operation == SyncAccessKind::Store);
            if ids.first_node_of_event(at).is_none() && !is_old {
                add(&mut ids, Some((at, is_store)));
            }
            if ids.first_node_of_event(at).is_some()
                && ids.write_node_of_event(at).is_none()
                && access_of_event(event).is_some_and(|a| a.written.is_some())
            {
                add(&mut ids, Some((at, true)));
            }
        }
    }
    let mut graph = ExecutionGraph::default();
    graph.nodes.reserve(parts.len() + log.blocked.len());
    for (id, part) in (0..).zip(parts) {
        graph.nodes.push(match part {
            Some((event, is_write)) => ids.node_for_event(&log.events[event as usize], is_write)?,
            None => ExecutionGraphNode {
                thread: (*matching.threads.get(old[id].thread as usize)?)?,
                ..old[id].clone()
            },
        });
    }
    for event in &log.blocked {
        let mut node = ids.node_for_event(event, false)?;
        let GraphNodeKind::Read(read) = &mut node.kind else {
            return None;
        };
        read.outcome = ReadOutcome::Blocked;
        graph.nodes.push(node);
    }
    set_write_order_and_values(&mut graph, log, &ids)?;
    reconcile_with_old_graph(old, &mut graph)?;
    let ids = ids.0.iter().map(|ids| ids[0]).collect();
    Some(GraphMergedWithLog { graph, ids })
}

fn set_write_order_and_values(graph: &mut ExecutionGraph, log: &Log, ids: &EventNodeIds) -> Option<()> {
    let location = |event: &DporLogEvent| match &event.action {
        LoggedEventAction::Access(LoggedSyncAccess { location, .. }) | LoggedEventAction::Count(location, _) => {
            *location as usize + 1
        }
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
    for (at, access) in (0..)
        .zip(events())
        .filter_map(|(at, event)| Some((at, access_of_event(event)?)))
    {
        let order: &mut Vec<GraphNodeId> = orders.get_mut(access.location as usize)?;
        let source = access.source.and_then(|source| ids.write_node_of_event(source));
        // A plain write may have changed the value since.
        match source.map(|id| &mut graph[id].kind) {
            Some(GraphNodeKind::Write(write)) => write.value = Some(access.found),
            _ => graph.initial[access.location as usize] = Some(access.found),
        }
        if let Some(write) = ids.write_node_of_event(at) {
            order.insert(
                order.iter().rposition(|id| Some(*id) == source).map_or(0, |at| at + 1),
                write,
            );
        }
    }
    for (rank, id) in orders.into_iter().flat_map(|order| (1..).zip(order)) {
        if let GraphNodeKind::Write(write) = &mut graph[id].kind {
            write.rank = 2 * rank;
        }
    }
    Some(())
}

/// Checks that the nodes of `old` are unchanged in `graph`, and copies over what only `old` records. Returns `None` if they differ.
fn reconcile_with_old_graph(old: &ExecutionGraph, graph: &mut ExecutionGraph) -> Option<()> {
    let (mut locations, mut is_taken) = (vec![None; old.initial.len()], vec![false; graph.initial.len()]);
    let mut is_same_location = |old: u32, new: u32| match &mut locations[old as usize] {
        Some(known) => *known == new,
        unknown => unknown.replace(new).is_none() && !std::mem::replace(&mut is_taken[new as usize], true),
    };
    for (before, now) in old.nodes.iter().zip(&mut graph.nodes) {
        now.is_fixed = before.is_fixed;
        let is_same = match (&before.kind, &mut now.kind) {
            (GraphNodeKind::Read(a), GraphNodeKind::Read(_)) if a.outcome == ReadOutcome::Blocked => true,
            (GraphNodeKind::Read(a), GraphNodeKind::Read(b)) => {
                // A predicted outcome may be wrong where the run has other addresses.
                (before.key, a.source) == (now.key, b.source) && is_same_location(a.location, b.location)
            }
            (GraphNodeKind::Write(a), GraphNodeKind::Write(b)) => {
                before.key == now.key && is_same_location(a.location, b.location)
            }
            (GraphNodeKind::Count(a, was), GraphNodeKind::Count(b, is)) => was == is && is_same_location(*a, *b),
            (GraphNodeKind::Choice { taken, .. }, GraphNodeKind::Choice { taken: new, .. }) => taken == new,
            (GraphNodeKind::After(others), GraphNodeKind::After(new)) => {
                new.clone_from(others);
                true
            }
            // A wait that had expired is now woken by the write that it reads.
            (GraphNodeKind::Read(read), GraphNodeKind::After(new)) => {
                *new = Vec::from_iter(read.source);
                read.outcome == ReadOutcome::Unknown
            }
            (GraphNodeKind::Fence(_), GraphNodeKind::Fence(_))
            | (GraphNodeKind::Create(_), GraphNodeKind::Create(_))
            | (GraphNodeKind::Local, GraphNodeKind::Local) => true,
            _ => false,
        };
        is_same.then_some(())?;
    }
    for id in old.node_ids() {
        if let GraphNodeKind::Read(read) = &mut graph.nodes[id as usize].kind
            && read.outcome == ReadOutcome::Blocked
        {
            read.location = locations[read.location as usize].unwrap_or_else(|| {
                graph.initial.push(None);
                graph.initial.len() as u32 - 1
            });
        }
    }
    let is_ascending = |writes: &[GraphNodeId]| writes.is_sorted_by_key(|id| graph.modification_order_rank(Some(*id)));
    ExecutionGraphIndex::from_graph(old)
        .writes
        .iter()
        .all(is_ascending)
        .then_some(())
}
