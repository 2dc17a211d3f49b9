//! The total order of sequentially consistent (SC) operations, as far as the execution so far has decided it.
//!
//! The constraints are the relation `psc` of RC11 (Lahav and others, PLDI 2017):
//!
//! - Happens-before orders two SC accesses of different threads if they have one location, or if it leads from an event at another
//!   location behind the first to an event at another location before the second. With a fence at one end it always does.
//! - If access A is before write B by coherence, then A (if it is SC) and the SC fences before A precede B (if it is SC) and the SC
//!   fences after B. If B is a read, only the fences are ordered.
//!
//! A stale read is allowed as long as these constraints have no cycle, even if they then differ from the order of execution.
//!
//! The constraints are kept, transitively closed, for one *window* of operations. All operations of a window precede those of later ones.

use crate::vector_clock::{Epoch, VectorClock};
use alloc::vec::Vec;
use deadheat_model::ThreadId;

/// A set of operations of the current window.
pub(crate) type Nodes = u64;

/// A set of operations, which is empty once its window has closed.
#[derive(Clone, Copy, Default)]
pub(crate) struct Kept {
    window: u64,
    nodes: Nodes,
}

struct Node {
    thread: ThreadId,
    epoch: Epoch,
    /// None for a fence.
    address: Option<u64>,
    /// The first epoch in which its thread can have released at another location.
    left_in: Epoch,
    /// The operations that must precede it.
    after: Nodes,
}

/// A thread's latest accesses, which are all to one location.
#[derive(Clone, Copy)]
struct Streak {
    address: u64,
    /// The operations that precede each SC access among them.
    earlier: Kept,
    members: Kept,
}

#[derive(Default)]
pub(crate) struct ScOrder {
    /// The number of operations in closed windows. It names the current one.
    closed: u64,
    nodes: Vec<Node>,
    /// By thread.
    streaks: Vec<Option<Streak>>,
    /// The fences among them, with their clocks.
    fences: Vec<(Nodes, VectorClock)>,
    /// A later fence that an access of this thread and epoch happens before must follow these operations.
    owed: Vec<(ThreadId, Epoch, Nodes)>,
    /// An operation of this window precedes one that was executed earlier.
    is_inverted: bool,
    /// The end of the last closed window that was so.
    inverted_until: u64,
}

impl ScOrder {
    /// The number of operations in closed windows. Their places are those up to it.
    pub fn closed(&self) -> u64 {
        self.closed
    }

    /// The last place that may precede the operation at this place, which is in a closed window.
    pub fn latest_before(&self, place: u64) -> u64 {
        if place == 0 { 0 } else { place.max(self.inverted_until) }
    }

    /// All operations so far precede all later ones.
    pub fn close(&mut self) {
        self.closed += self.nodes.len() as u64;
        if core::mem::take(&mut self.is_inverted) {
            self.inverted_until = self.closed;
        }
        self.nodes.clear();
        self.fences.clear();
        self.owed.clear();
    }

    /// Makes sure that the next two operations, the parts of one read-modify-write, fit into the window.
    pub fn reserve(&mut self) {
        if self.nodes.len() + 2 > Nodes::BITS as usize {
            self.close();
        }
    }

    /// Whether the current window has any operation.
    pub fn has_operations(&self) -> bool {
        !self.nodes.is_empty()
    }

    pub fn get(&self, kept: Kept) -> Nodes {
        if kept.window == self.closed { kept.nodes } else { 0 }
    }

    pub fn keep(&self, kept: &mut Kept, more: Nodes) {
        *kept = Kept {
            window: self.closed,
            nodes: self.get(*kept) | more,
        };
    }

    fn nodes_where(&self, holds: impl Fn(&Node) -> bool) -> Nodes {
        let newest_first = self.nodes.iter().rev();
        newest_first.fold(0, |nodes, node| nodes << 1 | Nodes::from(holds(node)))
    }

    /// The fences among these operations.
    pub fn only_fences(&self, nodes: Nodes) -> Nodes {
        self.fences.iter().fold(0, |all, (bit, _)| all | bit) & nodes
    }

    fn streak(&self, thread: ThreadId, address: u64) -> Option<Streak> {
        (*self.streaks.get(thread.index())?).filter(|streak| streak.address == address)
    }

    /// The operations that happens-before puts before the thread's next access, if that is SC. It has not acquired yet.
    pub fn before_access(&self, thread: ThreadId, clock: &VectorClock, address: u64) -> Nodes {
        let of_others = match self.streak(thread, address) {
            Some(streak) => self.get(streak.earlier),
            None => self.nodes_where(|node| clock.get(node.thread) >= node.left_in),
        };
        of_others | self.nodes_where(|node| node.thread == thread) | self.fences_before(clock)
    }

    /// The thread begins an access, and has not acquired yet.
    pub fn begin_access(&mut self, thread: ThreadId, clock: &VectorClock, address: u64) {
        if self.streak(thread, address).is_none() {
            let (mut earlier, members) = (Kept::default(), Kept::default());
            self.keep(&mut earlier, self.before_access(thread, clock, address));
            self.streaks.resize(self.streaks.len().max(thread.index() + 1), None);
            self.streaks[thread.index()] = Some(Streak {
                address,
                earlier,
                members,
            });
        }
    }

    /// The thread's current access releases this epoch.
    pub fn releases(&mut self, (thread, epoch): (ThreadId, Epoch), address: u64) {
        let members = self
            .streak(thread, address)
            .map_or(0, |streak| self.get(streak.members));
        for (_, node) in self
            .nodes
            .iter_mut()
            .enumerate()
            .filter(|(at, _)| members >> at & 1 == 1)
        {
            node.left_in = epoch + 1;
        }
    }

    /// The thread makes a fence, or uses a lock or a similar object.
    pub fn end_streak(&mut self, thread: ThreadId) {
        if let Some(streak) = self.streaks.get_mut(thread.index()) {
            *streak = None;
        }
    }

    /// The fences that happen before a clock.
    pub fn fences_before(&self, clock: &VectorClock) -> Nodes {
        self.fences_where(|fence, _| clock.get(fence.thread) >= fence.epoch)
    }

    /// The fences that one of these accesses happens before.
    pub fn fences_after(&self, accesses: &[(ThreadId, Epoch)]) -> Nodes {
        self.fences_where(|_, clock| accesses.iter().any(|(thread, epoch)| clock.get(*thread) >= *epoch))
    }

    fn fences_where(&self, holds: impl Fn(&Node, &VectorClock) -> bool) -> Nodes {
        let found = self
            .fences
            .iter()
            .filter(|(bit, clock)| holds(&self.nodes[bit.ilog2() as usize], clock));
        found.fold(0, |nodes, (bit, _)| nodes | bit)
    }

    /// These operations and all that must precede one of them.
    pub fn closure(&self, nodes: Nodes) -> Nodes {
        let (mut all, mut left) = (nodes, nodes);
        while let Some(last) = left.checked_ilog2() {
            let after = self.nodes[last as usize].after;
            (all, left) = (all | after, left & !after & !(1 << last));
        }
        all
    }

    /// Adds an access that follows `earlier`, and has acquired. Returns it, and its place.
    pub fn add_access(&mut self, thread: ThreadId, clock: &VectorClock, address: u64, earlier: Nodes) -> (Nodes, u64) {
        let here = self.nodes_where(|node| node.address == Some(address) && clock.get(node.thread) >= node.epoch);
        let earlier = earlier | here | self.before_access(thread, clock, address);
        let (bit, place) = self.add(thread, clock, Some(address), earlier);
        if let Some(mut streak) = self.streak(thread, address) {
            self.keep(&mut streak.members, bit);
            self.streaks[thread.index()] = Some(streak);
        }
        (bit, place)
    }

    fn add(&mut self, thread: ThreadId, clock: &VectorClock, address: Option<u64>, earlier: Nodes) -> (Nodes, u64) {
        let (bit, epoch) = (1 << self.nodes.len(), clock.get(thread));
        self.nodes.push(Node {
            thread,
            epoch,
            address,
            left_in: epoch,
            after: self.closure(earlier),
        });
        (bit, self.closed + self.nodes.len() as u64)
    }

    /// Adds a fence, and returns its place.
    pub fn add_fence(&mut self, thread: ThreadId, clock: &VectorClock) -> u64 {
        self.reserve();
        let owed = self.owed.iter().filter(|(of, epoch, _)| clock.get(*of) >= *epoch);
        let before = self.nodes_where(|node| clock.get(node.thread) >= node.epoch);
        let (bit, place) = self.add(thread, clock, None, owed.fold(before, |all, owed| all | owed.2));
        self.fences.push((bit, clock.clone()));
        place
    }

    /// The future fences that this access happens before must follow these operations.
    pub fn owe(&mut self, (thread, epoch): (ThreadId, Epoch), nodes: Nodes) {
        let known = self.owed.iter().filter(|owed| owed.0 == thread && owed.1 <= epoch);
        let new = nodes & !known.fold(0, |all, owed| all | owed.2);
        if new != 0 {
            self.owed.push((thread, epoch, new));
        }
    }

    /// The operations `first` must precede the operations `then`.
    pub fn order(&mut self, first: Nodes, then: Nodes) {
        let first = self.closure(first);
        for (at, node) in self.nodes.iter_mut().enumerate() {
            if (node.after | 1 << at) & then != 0 {
                node.after |= first;
                self.is_inverted |= first >> at != 0;
            }
        }
    }
}
