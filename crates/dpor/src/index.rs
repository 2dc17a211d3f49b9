//! Look-up tables for one graph.

use crate::graph::{Graph, Id, Kind, Outcome};
use crate::lists::{Lists, NO_LIST};
use deadheat_model::execution::{CountChange, Timing};

pub struct Index<'a> {
    pub graph: &'a Graph,
    /// The nodes of each thread.
    pub threads: Lists,
    /// The position of each node in its thread.
    pub positions: Vec<u32>,
    /// For each node, its predecessor in its thread. For a thread's first node, the node that created the thread.
    pub previous: Vec<Option<Id>>,
    /// The writes of each location, in modification order.
    pub writes: Lists,
    /// The reads of each location that are executed, by the rank of their source.
    pub reads: Lists,
    /// For each node, its position in coherence order as [`Graph::place`] gives it; 0 for a node that is no access.
    pub places: Vec<u32>,
    /// The changes of reference counts, by location.
    counts: Vec<(u32, Id)>,
    /// Links the nodes that are executed in one step: a scheduled node and its *followers*. For a follower, the entry is the scheduled
    /// node. For that node, it is its last follower. Otherwise it is the node itself.
    partners: Vec<Id>,
}

impl<'a> Index<'a> {
    pub fn of(graph: &'a Graph) -> Index<'a> {
        let (locations, len) = (graph.initial.len(), graph.nodes.len());
        let (mut positions, mut previous, mut places) = (vec![0; len], vec![None; len], vec![0; len]);
        let (mut partners, mut counts) = (Vec::from_iter(graph.ids()), Vec::new());
        // Each node's thread, and the location that it reads and writes.
        let mut lists = vec![[NO_LIST; 3]; len];
        // Each thread's count of nodes, its last node and its last scheduled one.
        let mut threads: Vec<(u32, Option<Id>, Option<Id>)> = Vec::with_capacity(8);
        threads.push(Default::default());
        for (id, node) in (0..).zip(&graph.nodes) {
            let (at, thread) = (id as usize, node.thread as usize);
            let child = if let Kind::Create(child) = node.kind {
                child as usize
            } else {
                0
            };
            if thread.max(child) >= threads.len() {
                threads.resize(thread.max(child) + 1, Default::default());
            }
            let (count, last, leader) = &mut threads[thread];
            (positions[at], previous[at], lists[at][0]) = (*count, last.replace(id), node.thread);
            *count += 1;
            match (node.timing, *leader) {
                (Timing::Scheduled | Timing::Late, _) => *leader = Some(id),
                (Timing::Follower, Some(leader)) => (partners[at], partners[leader as usize]) = (leader, id),
                _ => {}
            }
            match &node.kind {
                Kind::Read(read) if read.outcome != Outcome::Blocked => {
                    (lists[at][1], places[at]) = (read.location, graph.rank(read.source) + 1)
                }
                Kind::Write(write) => (lists[at][2], places[at]) = (write.location, write.rank),
                Kind::Create(_) => threads[child].1 = Some(id),
                Kind::Count(location, _) => counts.push((*location, id)),
                _ => {}
            }
        }
        counts.sort_unstable();
        let group = |count: usize, by: usize| Lists::new(count, lists.iter().map(move |lists| lists[by]));
        Index {
            graph,
            threads: group(threads.len(), 0),
            reads: group(locations, 1).sorted(&places),
            writes: group(locations, 2).sorted(&places),
            positions,
            previous,
            places,
            counts,
            partners,
        }
    }

    /// The scheduled node that begins the step in which node `id` is executed. That is `id` itself unless it is a follower.
    pub fn leader(&self, id: Id) -> Id {
        self.partners[id as usize].min(id)
    }

    /// The last node that is executed in one step with this one.
    pub fn last_follower(&self, id: Id) -> Id {
        self.partners[id as usize].max(id)
    }

    /// The number of reads and writes of a location.
    pub fn accesses(&self, location: u32) -> u64 {
        (self.reads[location as usize].len() + self.writes[location as usize].len()) as u64
    }

    /// The changes of the reference count at a location.
    pub fn counts(&self, location: u32) -> impl Iterator<Item = Id> {
        let first = self.counts.partition_point(|count| count.0 < location);
        let counts = self.counts[first..].iter();
        counts.take_while(move |count| count.0 == location).map(|count| count.1)
    }

    /// The decrements of the reference count at a location, except the last one, which releases the object.
    pub fn decrements(&self, location: u32) -> impl Iterator<Item = Id> {
        let is_down = |id: &Id| matches!(self.graph[*id].kind, Kind::Count(_, CountChange::Down));
        self.counts(location).filter(is_down)
    }

    /// The executed reads of a write, or of the initial value.
    pub fn readers(&self, location: u32, write: Option<Id>) -> &[Id] {
        let (reads, place) = (
            &self.reads[location as usize],
            write.map_or(0, |id| self.places[id as usize]) + 1,
        );
        let later = &reads[reads.partition_point(|id| self.places[*id as usize] < place)..];
        &later[..later
            .iter()
            .take_while(|id| self.places[**id as usize] == place)
            .count()]
    }

    /// The writes that are later in modification order than this rank.
    pub fn writes_after(&self, location: u32, rank: u32) -> &[Id] {
        let writes = &self.writes[location as usize];
        &writes[writes.partition_point(|id| self.places[*id as usize] <= rank)..]
    }

    /// Calls `visit` with the nodes that this one reads from or waits for.
    pub fn inputs(&self, id: Id, visit: impl FnMut(Id)) {
        match &self.graph[id].kind {
            Kind::Read(read) => read.source.into_iter().for_each(visit),
            Kind::After(others) => others.iter().copied().for_each(visit),
            Kind::Count(location, CountChange::Last) => self.decrements(*location).for_each(visit),
            _ => {}
        }
    }

    /// Calls `visit` with the direct causes of a node: the previous one, and its inputs with their followers.
    pub fn causes(&self, id: Id, mut visit: impl FnMut(Id)) {
        self.previous[id as usize].into_iter().for_each(&mut visit);
        let thread = self.graph[id].thread;
        self.inputs(id, |input| {
            visit(if self.graph[input].thread == thread {
                input
            } else {
                self.last_follower(input)
            });
        });
    }

    /// For each thread, how many of its nodes are among these or their causes, directly or not.
    pub fn prefix(&self, of: impl IntoIterator<Item = Id>) -> Prefix {
        let (mut lengths, mut open) = (vec![0; self.threads.len()], Vec::from_iter(of));
        while let Some(id) = open.pop() {
            let (thread, end) = (self.graph[id].thread as usize, self.positions[id as usize] + 1);
            for position in lengths[thread]..end {
                let cross = |cause: Id| open.extend((self.graph[cause].thread as usize != thread).then_some(cause));
                self.causes(self.threads[thread][position as usize], cross);
            }
            lengths[thread] = lengths[thread].max(end);
        }
        Prefix(lengths)
    }

    pub fn contains(&self, prefix: &[u32], id: Id) -> bool {
        self.positions[id as usize] < prefix[self.graph[id].thread as usize]
    }
}

/// A causally closed set of graph nodes, represented by the number of nodes that it has of each thread.
pub struct Prefix(pub Vec<u32>);

impl std::ops::Deref for Prefix {
    type Target = [u32];

    fn deref(&self) -> &[u32] {
        &self.0
    }
}
