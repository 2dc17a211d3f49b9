//! Look-up tables for one graph.

use crate::graph::{Graph, Id, Kind, Outcome};
use deadheat_model::execution::{CountChange, Timing};

pub struct Index<'a> {
    pub graph: &'a Graph,
    /// The nodes of each thread.
    pub threads: Vec<Vec<Id>>,
    /// The position of each node in its thread.
    pub positions: Vec<u32>,
    /// The node before each one: in its thread, or the creation of its thread.
    pub previous: Vec<Option<Id>>,
    /// The writes of each location, in modification order.
    pub writes: Vec<Vec<Id>>,
    /// The reads of each location that are executed, by the rank of their source.
    pub reads: Vec<Vec<Id>>,
    /// The changes of reference counts, by location.
    counts: Vec<(u32, Id)>,
    /// For a follower, the scheduled node that it belongs to. For that node, its last follower. Otherwise the node itself.
    partners: Vec<Id>,
}

impl<'a> Index<'a> {
    pub fn of(graph: &'a Graph) -> Index<'a> {
        let (locations, len) = (graph.initial.len(), graph.nodes.len());
        let threads = graph.nodes.iter().map(|node| match node.kind {
            Kind::Create(child) => child.max(node.thread),
            _ => node.thread,
        });
        let threads = threads.max().unwrap_or(0) as usize + 1;
        let mut index = Index {
            graph,
            threads: vec![Vec::new(); threads],
            positions: Vec::with_capacity(len),
            previous: Vec::with_capacity(len),
            writes: vec![Vec::new(); locations],
            reads: vec![Vec::new(); locations],
            counts: Vec::new(),
            partners: graph.ids().collect(),
        };
        let (mut last, mut leaders) = (vec![None; threads], vec![None; threads]);
        let mut places = Vec::with_capacity(len);
        for (id, node) in (0..).zip(&graph.nodes) {
            let thread = node.thread as usize;
            index.positions.push(index.threads[thread].len() as u32);
            index.threads[thread].push(id);
            index.previous.push(last[thread].replace(id));
            places.push(graph.place(id).map_or(0, |(_, place)| place));
            match &node.kind {
                Kind::Read(read) if read.outcome != Outcome::Blocked => index.reads[read.location as usize].push(id),
                Kind::Write(write) => index.writes[write.location as usize].push(id),
                Kind::Create(child) => last[*child as usize] = Some(id),
                Kind::Count(location, _) => index.counts.push((*location, id)),
                _ => {}
            }
            match (node.timing, leaders[thread]) {
                (Timing::Scheduled | Timing::Late, _) => leaders[thread] = Some(id),
                (Timing::Follower, Some(leader)) => {
                    index.partners[id as usize] = leader;
                    index.partners[leader as usize] = id;
                }
                _ => {}
            }
        }
        // Most accesses are in order already, and a comparison is cheaper here than in the graph.
        for accesses in index.writes.iter_mut().chain(&mut index.reads) {
            accesses.sort_by_key(|id| places[*id as usize]);
        }
        index.counts.sort_unstable();
        index
    }

    /// The node with which this one is executed.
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

    /// Those that are decrements, other than the last.
    pub fn decrements(&self, location: u32) -> impl Iterator<Item = Id> {
        let is_down = |id: &Id| matches!(self.graph[*id].kind, Kind::Count(_, CountChange::Down));
        self.counts(location).filter(is_down)
    }

    /// The executed reads of a write, or of the initial value.
    pub fn readers(&self, location: u32, write: Option<Id>) -> &[Id] {
        let (reads, place) = (
            &self.reads[location as usize],
            Some((location, self.graph.rank(write) + 1)),
        );
        let first = reads.partition_point(|id| self.graph.place(*id) < place);
        &reads[first..reads.partition_point(|id| self.graph.place(*id) <= place)]
    }

    /// The writes that are later in modification order than this rank.
    pub fn writes_after(&self, location: u32, rank: u32) -> &[Id] {
        let writes = &self.writes[location as usize];
        &writes[writes.partition_point(|id| self.graph.rank(Some(*id)) <= rank)..]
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

/// A set of nodes that contains the causes of each: its length in each thread.
pub struct Prefix(pub Vec<u32>);

impl std::ops::Deref for Prefix {
    type Target = [u32];

    fn deref(&self) -> &[u32] {
        &self.0
    }
}
