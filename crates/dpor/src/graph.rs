//! Execution graphs: events with program order, reads-from and modification order.

use deadheat_model::MemoryOrder;
use deadheat_model::execution::{ChoiceKind, CountChange, Effect, Operation, Repeat, Timing};
use serde::{Deserialize, Serialize};

/// The index of a node. Nodes stand in the order in which the search added them, which respects program order.
pub type Id = u32;

/// What follows the read part of an access: nothing, a write, or a wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Reads,
    /// A write part follows.
    Writes,
    /// Only a run can show whether a write part follows.
    Unknown,
    /// The thread waits. The node is never executed; it only makes the thread's next attempt read a later write.
    Blocked,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Read {
    pub location: u32,
    pub operation: Operation,
    /// The memory ordering of the access if it writes (index 0), and if it does not (index 1).
    pub orders: [MemoryOrder; 2],
    pub is_strict: bool,
    /// The write that this read reads from, or `None` for the initial value.
    pub source: Option<Id>,
    pub outcome: Outcome,
    pub found: Option<u64>,
    /// Set if the read repeats one from the last iteration of a loop that changed nothing. Here `previous` is a node's [`Id`].
    pub repeat: Option<Repeat>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Write {
    pub location: u32,
    pub order: MemoryOrder,
    pub is_strict: bool,
    /// This is the write part of a read-modify-write, whose read part precedes it in program order.
    pub is_update: bool,
    pub value: Option<u64>,
    /// The write's rank in the modification order of its location. It is even and positive, so that a new write fits between any two.
    pub rank: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Kind {
    Read(Read),
    Write(Write),
    Fence(MemoryOrder),
    Create(u32),
    After(Vec<Id>),
    Choice { kind: ChoiceKind, taken: u8, count: u8 },
    Count(u32, CountChange),
    Local,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Node {
    pub thread: u32,
    pub key: u32,
    pub timing: Timing,
    /// The search departed from the default here, so every execution below this graph contains the node.
    pub is_fixed: bool,
    pub kind: Kind,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Graph {
    pub nodes: Vec<Node>,
    /// The initial value of each location.
    pub initial: Vec<Option<u64>>,
}

impl Read {
    pub fn order(&self) -> MemoryOrder {
        match self.outcome {
            Outcome::Writes => self.orders[0],
            Outcome::Reads => self.orders[1],
            Outcome::Unknown => self.orders[0].min(self.orders[1]),
            Outcome::Blocked => MemoryOrder::Relaxed,
        }
    }

    /// A copy of this read that reads from `source` and finds the value `found`, if known. The outcome is predicted from that value.
    pub fn reading(&self, source: Option<Id>, found: Option<u64>) -> Read {
        let is_same = found.zip(self.found).map(|(new, old)| new == old);
        let outcome = match (self.operation, found) {
            (Operation::Load | Operation::Store, _) => Outcome::Reads,
            (Operation::Update, _) => Outcome::Writes,
            (Operation::Exchange, _) if is_same == Some(true) => self.outcome,
            (Operation::Exchange, _) if is_same == Some(false) && self.outcome == Outcome::Writes => Outcome::Reads,
            (Operation::Primitive(primitive), Some(state)) => match primitive.effect(state) {
                Effect::Blocks => Outcome::Blocked,
                Effect::Reads => Outcome::Reads,
                Effect::Writes(_) => Outcome::Writes,
            },
            _ => Outcome::Unknown,
        };
        Read {
            source,
            outcome,
            found,
            ..*self
        }
    }

    /// The value that the write part of this access stores, if it can be derived from the value that was read.
    fn written(&self) -> Option<u64> {
        match self.operation {
            Operation::Primitive(primitive) => match primitive.effect(self.found?) {
                Effect::Writes(value) => Some(value),
                _ => None,
            },
            _ => None,
        }
    }
}

impl Node {
    pub fn read(&self) -> Option<&Read> {
        match &self.kind {
            Kind::Read(read) => Some(read),
            _ => None,
        }
    }

    pub fn write(&self) -> Option<&Write> {
        match &self.kind {
            Kind::Write(write) => Some(write),
            _ => None,
        }
    }

    /// Whether a run logs a separate event for this node. The two parts of a read-modify-write are one event.
    pub fn is_event(&self) -> bool {
        match &self.kind {
            Kind::Read(read) => read.outcome != Outcome::Blocked,
            Kind::Write(write) => !write.is_update,
            _ => true,
        }
    }

    pub fn order(&self) -> MemoryOrder {
        match &self.kind {
            Kind::Read(read) => read.order(),
            Kind::Write(write) => write.order,
            Kind::Fence(order) => *order,
            _ => MemoryOrder::Relaxed,
        }
    }
}

impl std::ops::Index<Id> for Graph {
    type Output = Node;

    fn index(&self, id: Id) -> &Node {
        &self.nodes[id as usize]
    }
}

impl std::ops::IndexMut<Id> for Graph {
    fn index_mut(&mut self, id: Id) -> &mut Node {
        &mut self.nodes[id as usize]
    }
}

impl Graph {
    pub fn ids(&self) -> std::ops::Range<Id> {
        0..self.nodes.len() as Id
    }

    /// The rank of a write in the modification order of its location; 0 for the initial value.
    pub fn rank(&self, write: Option<Id>) -> u32 {
        write.and_then(|id| self[id].write()).map_or(0, |write| write.rank)
    }

    pub fn value(&self, location: u32, write: Option<Id>) -> Option<u64> {
        match write {
            Some(id) => self[id].write()?.value,
            None => self.initial[location as usize],
        }
    }

    /// The location of an access, and a number that orders it by coherence: a read comes right after its source.
    pub fn place(&self, id: Id) -> Option<(u32, u32)> {
        match &self[id].kind {
            Kind::Read(read) if read.outcome != Outcome::Blocked => Some((read.location, self.rank(read.source) + 1)),
            Kind::Write(write) => Some((write.location, write.rank)),
            _ => None,
        }
    }

    /// Moves a write in modification order, to directly after the write with this rank.
    pub fn move_write(&mut self, id: Id, after: u32) {
        let location = self[id].write().map(|write| write.location);
        for (at, node) in (0..).zip(&mut self.nodes) {
            match &mut node.kind {
                Kind::Write(write) if at == id => write.rank = after + 2,
                Kind::Write(write) if Some(write.location) == location && write.rank > after => write.rank += 2,
                _ => {}
            }
        }
    }

    /// Appends the write part of the read-modify-write whose read part is `id`, and returns the new node's id.
    pub fn complete(&mut self, id: Id) -> Id {
        let Kind::Read(read) = &mut self[id].kind else {
            return id;
        };
        read.outcome = Outcome::Writes;
        let (read, new) = (*read, self.nodes.len() as Id);
        let write = Write {
            location: read.location,
            order: read.orders[0],
            is_strict: read.is_strict,
            is_update: true,
            value: read.written(),
            rank: 0,
        };
        self.nodes.push(Node {
            kind: Kind::Write(write),
            is_fixed: false,
            ..self[id].clone()
        });
        self.move_write(new, self.rank(read.source));
        new
    }

    /// The reads that may write, and whose write part is missing.
    pub fn incomplete(&self) -> Vec<Id> {
        let mut last = Vec::with_capacity(8);
        for (id, node) in (0..).zip(&self.nodes) {
            if node.thread as usize >= last.len() {
                last.resize(node.thread as usize + 1, Id::MAX);
            }
            last[node.thread as usize] = id;
        }
        let is_open = |read: &Read| matches!(read.outcome, Outcome::Writes | Outcome::Unknown);
        last.retain(|id| self.nodes.get(*id as usize).and_then(Node::read).is_some_and(is_open));
        last
    }

    /// Whether the write after the source of this read belongs to a read-modify-write. The read can then have no write part.
    pub fn has_rival(&self, id: Id) -> bool {
        let Some(read) = self[id].read() else { return false };
        let rank = self.rank(read.source);
        let writes = self.nodes.iter().filter_map(Node::write);
        let later = writes.filter(|write| write.location == read.location && write.rank > rank);
        later
            .min_by_key(|write| write.rank)
            .is_some_and(|write| write.is_update)
    }

    /// The graph of the nodes up to and including this one.
    pub fn until(&self, last: Id) -> Graph {
        // There is room for the write part of a read.
        let mut nodes = Vec::with_capacity(last as usize + 2);
        nodes.extend_from_slice(&self.nodes[..=last as usize]);
        Graph {
            nodes,
            initial: self.initial.clone(),
        }
    }

    /// The graph of the nodes that are `kept`, and the new id of each node. None if a kept node refers to a deleted one.
    pub fn restrict(mut self, kept: impl Fn(Id) -> bool) -> Option<(Graph, Vec<Option<Id>>)> {
        let mut next = 0..;
        let ids: Vec<Option<Id>> = self.ids().map(|id| kept(id).then(|| next.next()).flatten()).collect();
        let mut is_kept = ids.iter();
        self.nodes.retain(|_| is_kept.next().is_some_and(Option::is_some));
        let rename = |id: &mut Id| (*ids.get(*id as usize)?).map(|new| *id = new);
        for node in &mut self.nodes {
            match &mut node.kind {
                Kind::Read(read) => {
                    let previous = read.repeat.as_mut().map(|repeat| &mut repeat.previous);
                    read.source.iter_mut().chain(previous).try_for_each(rename)?;
                }
                Kind::After(others) => others.iter_mut().try_for_each(rename)?,
                _ => {}
            }
        }
        Some((self, ids))
    }
}
