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
pub(crate) type ScOperationSet = u64;

/// A bit set of sequentially consistent operations, tagged with its window (a batch of up to 64 operations whose order is still open). It
/// reads as empty once that window has closed.
#[derive(Clone, Copy, Default)]
pub(crate) struct ExpiringSeqCstOperationSet {
    window: u64,
    nodes: ScOperationSet,
}

struct ScOperation {
    thread: ThreadId,
    epoch: Epoch,
    /// The address that the operation accesses, or `None` for a fence.
    address: Option<u64>,
    /// The first epoch in which the operation's thread can have made a release at another location.
    first_epoch_elsewhere: Epoch,
    /// The operations that must precede this one in the total order.
    predecessors: ScOperationSet,
}

/// A thread's latest series of consecutive atomic accesses that all go to one location.
#[derive(Clone, Copy)]
struct SameLocationAccessSeries {
    address: u64,
    /// The sequentially consistent operations that precede every sequentially consistent access in this series of accesses to one location.
    earlier: ExpiringSeqCstOperationSet,
    members: ExpiringSeqCstOperationSet,
}

#[derive(Default)]
pub(crate) struct SeqCstOrder {
    /// The number of sequentially consistent operations in closed windows (earlier batches, whose order is final). It also identifies the
    /// current window.
    finalised_operation_count: u64,
    nodes: Vec<ScOperation>,
    /// For each thread, its latest series of accesses to a single location.
    streaks: Vec<Option<SameLocationAccessSeries>>,
    /// The sequentially consistent fences of the current window (the operations whose order is still open), each as its bit and its vector
    /// clock.
    fences: Vec<(ScOperationSet, VectorClock)>,
    /// Constraints on future fences: if an access of this thread and epoch happens before a fence, the fence must follow these operations.
    future_fence_constraints: Vec<(ThreadId, Epoch, ScOperationSet)>,
    /// Whether an operation of the current window (the operations whose order is still open) must precede one that was executed earlier.
    is_inverted: bool,
    /// The position, in order of execution, of the last operation of the latest closed window (batch of operations) whose total order
    /// differed from the order of execution.
    inverted_until: u64,
}

impl SeqCstOrder {
    /// The number of sequentially consistent operations in closed windows (earlier batches, whose order is final). Their positions in the
    /// order of execution range from 1 to this number.
    pub fn finalised_operation_count(&self) -> u64 {
        self.finalised_operation_count
    }

    /// The last position, in order of execution, of an operation that may precede the operation at position `place` in the total order.
    /// That operation must be in a closed window (a batch whose order is final).
    pub fn last_possible_predecessor(&self, place: u64) -> u64 {
        if place == 0 { 0 } else { place.max(self.inverted_until) }
    }

    /// Closes the current window (the batch of operations whose order is still open), so that all sequentially consistent operations so far
    /// precede all later ones.
    pub fn finalise_pending_operations(&mut self) {
        self.finalised_operation_count += self.nodes.len() as u64;
        if core::mem::take(&mut self.is_inverted) {
            self.inverted_until = self.finalised_operation_count;
        }
        self.nodes.clear();
        self.fences.clear();
        self.future_fence_constraints.clear();
    }

    /// Closes the current window (a batch of up to 64 sequentially consistent operations) unless two more fit into it, so that the two
    /// parts of a read-modify-write stay together.
    pub fn reserve_slots_for_read_modify_write(&mut self) {
        if self.nodes.len() + 2 > ScOperationSet::BITS as usize {
            self.finalise_pending_operations();
        }
    }

    /// Whether there is any sequentially consistent operation in the current window, the batch whose order is still open.
    pub fn has_operations_with_undecided_order(&self) -> bool {
        !self.nodes.is_empty()
    }

    pub fn unexpired_operations_in_set(&self, kept: ExpiringSeqCstOperationSet) -> ScOperationSet {
        if kept.window == self.finalised_operation_count {
            kept.nodes
        } else {
            0
        }
    }

    pub fn add_operations_to_expiring_set(&self, kept: &mut ExpiringSeqCstOperationSet, more: ScOperationSet) {
        *kept = ExpiringSeqCstOperationSet {
            window: self.finalised_operation_count,
            nodes: self.unexpired_operations_in_set(*kept) | more,
        };
    }

    fn operations_matching(&self, holds: impl Fn(&ScOperation) -> bool) -> ScOperationSet {
        let newest_first = self.nodes.iter().rev();
        newest_first.fold(0, |nodes, node| nodes << 1 | ScOperationSet::from(holds(node)))
    }

    /// The fences in this set of sequentially consistent operations.
    pub fn fences_among(&self, nodes: ScOperationSet) -> ScOperationSet {
        self.fences.iter().fold(0, |all, (bit, _)| all | bit) & nodes
    }

    fn latest_access_series_at_address(&self, thread: ThreadId, address: u64) -> Option<SameLocationAccessSeries> {
        (*self.streaks.get(thread.index())?).filter(|streak| streak.address == address)
    }

    /// The operations that happens-before orders before the thread's next access, if that is sequentially consistent. `clock` is the
    /// thread's clock before the access acquires.
    pub fn predecessors_of_next_access(&self, thread: ThreadId, clock: &VectorClock, address: u64) -> ScOperationSet {
        let of_others = match self.latest_access_series_at_address(thread, address) {
            Some(streak) => self.unexpired_operations_in_set(streak.earlier),
            None => self.operations_matching(|node| clock.get(node.thread) >= node.first_epoch_elsewhere),
        };
        of_others | self.operations_matching(|node| node.thread == thread) | self.fences_happening_before(clock)
    }

    /// Notes that the thread begins an access to `address`. `clock` is the thread's clock before the access acquires.
    pub fn begin_access(&mut self, thread: ThreadId, clock: &VectorClock, address: u64) {
        if self.latest_access_series_at_address(thread, address).is_none() {
            let (mut earlier, members) = (
                ExpiringSeqCstOperationSet::default(),
                ExpiringSeqCstOperationSet::default(),
            );
            self.add_operations_to_expiring_set(&mut earlier, self.predecessors_of_next_access(thread, clock, address));
            self.streaks.resize(self.streaks.len().max(thread.index() + 1), None);
            self.streaks[thread.index()] = Some(SameLocationAccessSeries {
                address,
                earlier,
                members,
            });
        }
    }

    /// Notes that the thread's current access, to `address`, is a release in this epoch. The thread's preceding sequentially consistent
    /// accesses to that address are thereby not released at another location before the next epoch.
    pub fn note_release_at_address(&mut self, (thread, epoch): (ThreadId, Epoch), address: u64) {
        let members = self
            .latest_access_series_at_address(thread, address)
            .map_or(0, |streak| self.unexpired_operations_in_set(streak.members));
        for (_, node) in self
            .nodes
            .iter_mut()
            .enumerate()
            .filter(|(at, _)| members >> at & 1 == 1)
        {
            node.first_epoch_elsewhere = epoch + 1;
        }
    }

    /// Ends the thread's series of accesses to one location, because it makes a fence, or uses a lock or a similar object.
    pub fn end_streak(&mut self, thread: ThreadId) {
        if let Some(streak) = self.streaks.get_mut(thread.index()) {
            *streak = None;
        }
    }

    /// The sequentially consistent fences that happen before the event with this vector clock. Only the current window (the operations
    /// whose order is still open) is searched.
    pub fn fences_happening_before(&self, clock: &VectorClock) -> ScOperationSet {
        self.fences_matching(|fence, _| clock.get(fence.thread) >= fence.epoch)
    }

    /// The sequentially consistent fences that at least one of these accesses, each given as thread and epoch, happens before.
    pub fn fences_happening_after(&self, accesses: &[(ThreadId, Epoch)]) -> ScOperationSet {
        self.fences_matching(|_, clock| accesses.iter().any(|(thread, epoch)| clock.get(*thread) >= *epoch))
    }

    fn fences_matching(&self, holds: impl Fn(&ScOperation, &VectorClock) -> bool) -> ScOperationSet {
        let found = self
            .fences
            .iter()
            .filter(|(bit, clock)| holds(&self.nodes[bit.ilog2() as usize], clock));
        found.fold(0, |nodes, (bit, _)| nodes | bit)
    }

    /// These sequentially consistent operations, together with all operations that must precede one of them in the total order.
    pub fn with_all_predecessors(&self, nodes: ScOperationSet) -> ScOperationSet {
        let (mut all, mut left) = (nodes, nodes);
        while let Some(last) = left.checked_ilog2() {
            let after = self.nodes[last as usize].predecessors;
            (all, left) = (all | after, left & !after & !(1 << last));
        }
        all
    }

    /// Adds a sequentially consistent access that must follow the operations `earlier`. `clock` must already include the access's acquire.
    /// Returns the set that holds only this access, and its position in the order of execution.
    pub fn add_access(
        &mut self,
        thread: ThreadId,
        clock: &VectorClock,
        address: u64,
        earlier: ScOperationSet,
    ) -> (ScOperationSet, u64) {
        let here =
            self.operations_matching(|node| node.address == Some(address) && clock.get(node.thread) >= node.epoch);
        let earlier = earlier | here | self.predecessors_of_next_access(thread, clock, address);
        let (bit, place) = self.add_operation(thread, clock, Some(address), earlier);
        if let Some(mut streak) = self.latest_access_series_at_address(thread, address) {
            self.add_operations_to_expiring_set(&mut streak.members, bit);
            self.streaks[thread.index()] = Some(streak);
        }
        (bit, place)
    }

    fn add_operation(
        &mut self,
        thread: ThreadId,
        clock: &VectorClock,
        address: Option<u64>,
        earlier: ScOperationSet,
    ) -> (ScOperationSet, u64) {
        let (bit, epoch) = (1 << self.nodes.len(), clock.get(thread));
        self.nodes.push(ScOperation {
            thread,
            epoch,
            address,
            first_epoch_elsewhere: epoch,
            predecessors: self.with_all_predecessors(earlier),
        });
        (bit, self.finalised_operation_count + self.nodes.len() as u64)
    }

    /// Adds a sequentially consistent fence, and returns its position in the order of execution.
    pub fn add_fence(&mut self, thread: ThreadId, clock: &VectorClock) -> u64 {
        self.reserve_slots_for_read_modify_write();
        let owed = self
            .future_fence_constraints
            .iter()
            .filter(|(of, epoch, _)| clock.get(*of) >= *epoch);
        let before = self.operations_matching(|node| clock.get(node.thread) >= node.epoch);
        let (bit, place) = self.add_operation(thread, clock, None, owed.fold(before, |all, owed| all | owed.2));
        self.fences.push((bit, clock.clone()));
        place
    }

    /// Records that every future fence which the access of this thread and epoch happens before must follow `nodes`.
    pub fn constrain_future_fences(&mut self, (thread, epoch): (ThreadId, Epoch), nodes: ScOperationSet) {
        let known = self
            .future_fence_constraints
            .iter()
            .filter(|owed| owed.0 == thread && owed.1 <= epoch);
        let new = nodes & !known.fold(0, |all, owed| all | owed.2);
        if new != 0 {
            self.future_fence_constraints.push((thread, epoch, new));
        }
    }

    /// Adds the constraint that the operations `first` precede the operations `then`.
    pub fn add_order_constraint(&mut self, first: ScOperationSet, then: ScOperationSet) {
        let first = self.with_all_predecessors(first);
        for (at, node) in self.nodes.iter_mut().enumerate() {
            if (node.predecessors | 1 << at) & then != 0 {
                node.predecessors |= first;
                self.is_inverted |= first >> at != 0;
            }
        }
    }
}
