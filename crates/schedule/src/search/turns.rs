//! Which operations of other threads came before an object was freed.
//!
//! A *turn* is a series of operations of one thread on an object, without another thread's in between. If the object is freed later, only
//! what the thread did before the turn can have kept it alive: the turn's first operation may be the increment of a reference count through a stale
//! pointer. So that operation gets an edge to the `free`.

use alloc::collections::BTreeMap;
use core::ops::Range;
use deadheat_model::search::Occurrence;

/// The threads whose last turn at an object is kept.
const THREADS: usize = 4;

/// The first operation of each thread's last turn, newest first, at the objects that several threads have used.
#[derive(Clone, Debug, Default)]
pub(super) struct Turns(BTreeMap<u64, [Option<Occurrence>; THREADS]>);

impl Turns {
    /// A turn at this object has begun with the operation `first`.
    #[inline(never)]
    pub fn add(&mut self, object: u64, first: Occurrence) {
        let turns = self.0.entry(object).or_default();
        let own = turns
            .iter()
            .position(|turn| turn.is_none_or(|turn| turn.thread == first.thread));
        turns[..=own.unwrap_or(THREADS - 1)].rotate_right(1);
        turns[0] = Some(first);
    }

    /// Removes one of the objects in these bytes, and returns its turns.
    pub fn take(&mut self, bytes: Range<u64>) -> Option<[Option<Occurrence>; THREADS]> {
        let object = *self.0.range(bytes).next()?.0;
        self.0.remove(&object)
    }
}
