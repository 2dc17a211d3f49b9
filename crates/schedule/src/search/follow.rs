//! Replays a prefix of a recorded schedule, one time slice after the other.
//!
//! The replaying run may instrument other accesses than the recorded one, and its loops may yield at other moments. So a slice ends as soon
//! as its thread has passed the recorded operation, and a slice whose thread cannot run is skipped. After [`MAX_UNRUNNABLE_SLICES_IN_ROW`] such slices in a
//! row the run has diverged, and the base policy takes over.

use crate::{Cause, Question};
use alloc::vec::Vec;
use deadheat_model::ThreadId;
use deadheat_model::search::{Prefix, ScheduleTimeSlice, SyncConflictEdge, SyncOperationInstance, TimeSliceEndReason};

const MAX_UNRUNNABLE_SLICES_IN_ROW: u32 = 8;

#[derive(Clone, Debug)]
pub(super) struct SchedulePrefixReplayer {
    prefix: Prefix,
    /// The index of the time slice that is being replayed.
    at: usize,
}

impl SchedulePrefixReplayer {
    pub fn new(prefix: Prefix) -> SchedulePrefixReplayer {
        SchedulePrefixReplayer { prefix, at: 0 }
    }

    pub fn has_schedule_prefix(&self) -> bool {
        !self.prefix.slices.is_empty()
    }

    #[inline]
    pub fn is_replaying_prefix(&self) -> bool {
        self.at < self.prefix.slices.len()
    }

    /// The operation before which the replayed prefix ends, if any: the first of the two conflicting operations whose order the run
    /// reverses.
    #[inline]
    pub fn operation_ending_prefix(&self) -> Option<SyncOperationInstance> {
        self.prefix.reverse.map(|edge| edge.source)
    }

    /// The threads of the current time slice of the replayed prefix, and of the slices that may come next.
    pub fn threads_of_upcoming_slices(&self) -> Vec<ThreadId> {
        let slices = self
            .prefix
            .slices
            .iter()
            .skip(self.at)
            .take(1 + MAX_UNRUNNABLE_SLICES_IN_ROW as usize);
        slices.map(|slice| slice.thread).collect()
    }

    /// Stops replaying the schedule prefix. Returns the edge (pair of conflicting operations) whose order the run is to reverse, if any.
    pub fn finish_replay(&mut self) -> Option<SyncConflictEdge> {
        self.at = self.prefix.slices.len();
        self.prefix.reverse
    }

    /// Whether the time slice being replayed lets this thread execute its operation number `point`.
    #[inline]
    pub fn current_slice_allows(&self, thread: ThreadId, point: u64) -> bool {
        let slice = self.prefix.slices.get(self.at);
        slice.is_some_and(|slice| slice.thread == thread && slice_includes_operation(slice, point))
    }

    /// The number of operations that the thread can execute after its operation number `point` before its time slice or the prefix may end.
    #[inline]
    pub fn operations_left_in_slice(&self, thread: ThreadId, point: u64) -> u64 {
        let slice = self.prefix.slices.get(self.at).filter(|slice| slice.thread == thread);
        let source = self
            .operation_ending_prefix()
            .filter(|source| source.thread == thread && source.point > point);
        let until = slice.map_or(0, |slice| slice.until);
        let until = until.min(source.map_or(u64::MAX, |source| source.point));
        until.saturating_sub(point + 1)
    }

    /// The next thread to run, or `None` when the prefix is over. `progress` returns a thread's counts of operations and yields.
    pub fn choose_next_thread(
        &mut self,
        q: &Question<'_>,
        progress: impl Fn(ThreadId) -> (u64, u32),
    ) -> Option<ThreadId> {
        let slice = *self.prefix.slices.get(self.at)?;
        let (points, yields) = progress(q.running);
        let continues = match (q.cause, slice.end) {
            (Cause::Blocked | Cause::Ended, _) => false,
            (Cause::Point, _) => slice_includes_operation(&slice, points),
            (_, TimeSliceEndReason::Yielded(recorded)) => (points, yields) < (slice.until, recorded),
            _ => slice_includes_operation(&slice, points),
        };
        if continues && slice.thread == q.running && q.can_go_on() {
            return Some(q.running);
        }
        let mut misses = 0;
        while misses < MAX_UNRUNNABLE_SLICES_IN_ROW {
            self.at += 1;
            let next = self.prefix.slices.get(self.at)?;
            if progress(next.thread).0 > next.until {
                continue;
            }
            if q.entry(next.thread).is_some() {
                return Some(next.thread);
            }
            misses += 1;
        }
        self.finish_replay();
        None
    }
}

/// Whether the recorded time slice extends far enough to include its thread's operation number `point`.
#[inline]
fn slice_includes_operation(slice: &ScheduleTimeSlice, point: u64) -> bool {
    point < slice.until || point == slice.until && slice.end != TimeSliceEndReason::Preempted
}
