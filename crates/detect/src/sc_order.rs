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

/// A bit set of sequentially consistent (SC) operations in the current window: the latest operations, whose order is still open.
pub(crate) type Nodes = u64;

/// A stored set of sequentially consistent operations. It reads as empty once the window that contains them has closed.
#[derive(Clone, Copy, Default)]
pub(crate) struct Kept {
    window: u64,
    nodes: Nodes,
}

struct Node {
    thread: ThreadId,
    epoch: Epoch,
    /// The address that the operation accesses, or `None` for a fence.
    address: Option<u64>,
    /// The first epoch in which the operation's thread can have made a release at another location.
    left_in: Epoch,
    /// The operations that must precede this one in the total order.
    after: Nodes,
}

/// A thread's latest accesses, which are all to one location.
#[derive(Clone, Copy)]
struct Streak {
    address: u64,
    /// The operations that precede every sequentially consistent access of this streak.
    earlier: Kept,
    members: Kept,
}

#[derive(Default)]
pub(crate) struct ScOrder {
    /// The number of sequentially consistent operations in closed windows. It also identifies the current window.
    closed: u64,
    nodes: Vec<Node>,
    /// For each thread, its latest series of accesses to a single location.
    streaks: Vec<Option<Streak>>,
    /// The fences among the operations of the current window, with their vector clocks.
    fences: Vec<(Nodes, VectorClock)>,
    /// Constraints on future fences: if an access of this thread and epoch happens before a fence, the fence must follow these operations.
    owed: Vec<(ThreadId, Epoch, Nodes)>,
    /// An operation of this window precedes one that was executed earlier.
    is_inverted: bool,
    /// The position of the last operation of the latest closed window whose order differed from the order of execution.
    inverted_until: u64,
}

impl ScOrder {
    /// The number of operations in closed windows. Their positions in the order of execution range from 1 to this number.
    pub fn closed(&self) -> u64 {
        self.closed
    }

    /// The last position in execution order whose operation may precede the operation at `place`, which is in a closed window.
    pub fn latest_before(&self, place: u64) -> u64 {
        if place == 0 { 0 } else { place.max(self.inverted_until) }
    }

    /// Closes the current window, so that all sequentially consistent operations so far precede all later ones.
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

    /// The operations that happens-before orders before the thread's next access, if that is sequentially consistent. `clock` is the
    /// thread's clock before the access acquires.
    pub fn before_access(&self, thread: ThreadId, clock: &VectorClock, address: u64) -> Nodes {
        let of_others = match self.streak(thread, address) {
            Some(streak) => self.get(streak.earlier),
            None => self.nodes_where(|node| clock.get(node.thread) >= node.left_in),
        };
        of_others | self.nodes_where(|node| node.thread == thread) | self.fences_before(clock)
    }

    /// Notes that the thread begins an access to `address`. `clock` is the thread's clock before the access acquires.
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

    /// Notes that the thread's current access, to `address`, releases this epoch.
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

    /// Ends the thread's series of accesses to one location, because it makes a fence, or uses a lock or a similar object.
    pub fn end_streak(&mut self, thread: ThreadId) {
        if let Some(streak) = self.streaks.get_mut(thread.index()) {
            *streak = None;
        }
    }

    /// The fences of the current window that happen before the event with this vector clock.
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

    /// Adds a sequentially consistent access that must follow `earlier` and has already acquired. Returns its bit and its position.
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

    /// Adds a sequentially consistent fence, and returns its position in the order of execution.
    pub fn add_fence(&mut self, thread: ThreadId, clock: &VectorClock) -> u64 {
        self.reserve();
        let owed = self.owed.iter().filter(|(of, epoch, _)| clock.get(*of) >= *epoch);
        let before = self.nodes_where(|node| clock.get(node.thread) >= node.epoch);
        let (bit, place) = self.add(thread, clock, None, owed.fold(before, |all, owed| all | owed.2));
        self.fences.push((bit, clock.clone()));
        place
    }

    /// Records that every future fence which the access of this thread and epoch happens before must follow `nodes`.
    pub fn owe(&mut self, (thread, epoch): (ThreadId, Epoch), nodes: Nodes) {
        let known = self.owed.iter().filter(|owed| owed.0 == thread && owed.1 <= epoch);
        let new = nodes & !known.fold(0, |all, owed| all | owed.2);
        if new != 0 {
            self.owed.push((thread, epoch, new));
        }
    }

    /// Adds the constraint that the operations `first` precede the operations `then`.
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
