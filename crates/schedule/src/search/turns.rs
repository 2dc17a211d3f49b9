//! Tracks the operations of other threads on an object before it is freed, so that the search can provoke a use after free.
//!
//! A *turn* is a series of operations of one thread on an object, without another thread's in between. If the object is freed later, only
//! what the thread did before the turn can have kept it alive: the turn's first operation may be the increment of a reference count through a stale
//! pointer. So that operation gets an edge to the `free`.

use alloc::collections::BTreeMap;
use core::ops::Range;
use deadheat_model::search::Occurrence;

/// The number of threads whose last turn (an uninterrupted series of operations on one object) is kept for each object.
const THREADS: usize = 4;

/// For each object that several threads have used, the first operation of each thread's last turn, newest first. A turn is a series of
/// operations of one thread on the object, without another thread's in between.
#[derive(Clone, Debug, Default)]
pub(super) struct Turns(BTreeMap<u64, [Option<Occurrence>; THREADS]>);

impl Turns {
    /// Records that a thread has begun a turn, an uninterrupted series of operations on this object, with the operation `first`.
    #[inline(never)]
    pub fn add(&mut self, object: u64, first: Occurrence) {
        let turns = self.0.entry(object).or_default();
        let own = turns
            .iter()
            .position(|turn| turn.is_none_or(|turn| turn.thread == first.thread));
        turns[..=own.unwrap_or(THREADS - 1)].rotate_right(1);
        turns[0] = Some(first);
    }

    /// Removes one of the objects in this address range, and returns the first operation of each thread's last series of operations on it.
    pub fn take(&mut self, bytes: Range<u64>) -> Option<[Option<Occurrence>; THREADS]> {
        let object = *self.0.range(bytes).next()?.0;
        self.0.remove(&object)
    }
}
