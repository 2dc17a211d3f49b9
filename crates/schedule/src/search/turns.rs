//! Tracks the operations of other threads on an object before it is freed, so that the search can provoke a use after free.
//!
//! A *streak* (or turn) is a series of operations of one thread on an object, without another thread's in between. If the object is freed
//! later, only what the thread did before the streak can have kept it alive: the streak's first operation may be the increment of a
//! reference count through a stale pointer. So that operation is recorded as conflicting with the `free`, and a later run tries to reverse
//! the two.

use alloc::collections::BTreeMap;
use core::ops::Range;
use deadheat_model::search::SyncOperationInstance;

/// The number of threads whose last streak (an uninterrupted series of operations on one object) is kept for each object.
const MAX_THREADS_PER_OBJECT: usize = 4;

/// For each object that several threads have used, the first operation of each thread's last streak, newest first. A streak is a series of
/// operations of one thread on the object, without another thread's in between.
#[derive(Clone, Debug, Default)]
pub(super) struct FirstAccessesAfterThreadChange(
    BTreeMap<u64, [Option<SyncOperationInstance>; MAX_THREADS_PER_OBJECT]>,
);

impl FirstAccessesAfterThreadChange {
    /// Records that a thread has begun a streak, an uninterrupted series of operations on this object, with the operation `first`.
    #[inline(never)]
    pub fn record_access_after_thread_change(&mut self, object: u64, first: SyncOperationInstance) {
        let turns = self.0.entry(object).or_default();
        let own = turns
            .iter()
            .position(|turn| turn.is_none_or(|turn| turn.thread == first.thread));
        turns[..=own.unwrap_or(MAX_THREADS_PER_OBJECT - 1)].rotate_right(1);
        turns[0] = Some(first);
    }

    /// Removes one of the objects in this address range, and returns the first operation of each thread's last series of operations on it.
    pub fn remove_one_object_in_range(
        &mut self,
        bytes: Range<u64>,
    ) -> Option<[Option<SyncOperationInstance>; MAX_THREADS_PER_OBJECT]> {
        let object = *self.0.range(bytes).next()?.0;
        self.0.remove(&object)
    }
}
