//! Replays a prefix of a recorded schedule, one time slice after the other.
//!
//! The replaying run may instrument other accesses than the recorded one, and its loops may yield at other moments. So a slice ends as soon
//! as its thread has passed the recorded operation, and a slice whose thread cannot run is skipped. After [`MAX_MISSES`] such slices in a
//! row the run has diverged, and the base policy takes over.

use crate::{Cause, Question};
use alloc::vec::Vec;
use deadheat_model::ThreadId;
use deadheat_model::search::{Edge, Occurrence, Prefix, Slice, SliceEnd};

const MAX_MISSES: u32 = 8;

#[derive(Clone, Debug)]
pub(super) struct Follower {
    prefix: Prefix,
    /// Index of the current slice.
    at: usize,
}

impl Follower {
    pub fn new(prefix: Prefix) -> Follower {
        Follower { prefix, at: 0 }
    }

    pub fn has_prefix(&self) -> bool {
        !self.prefix.slices.is_empty()
    }

    #[inline]
    pub fn is_active(&self) -> bool {
        self.at < self.prefix.slices.len()
    }

    /// The operation at which the prefix ends, if it ends at one.
    #[inline]
    pub fn source(&self) -> Option<Occurrence> {
        self.prefix.reverse.map(|edge| edge.source)
    }

    /// The threads of the current slice and of those that may come next.
    pub fn next_threads(&self) -> Vec<ThreadId> {
        let slices = self.prefix.slices.iter().skip(self.at).take(1 + MAX_MISSES as usize);
        slices.map(|slice| slice.thread).collect()
    }

    /// Ends the prefix; returns the edge to reverse.
    pub fn finish(&mut self) -> Option<Edge> {
        self.at = self.prefix.slices.len();
        self.prefix.reverse
    }

    /// Whether the current slice lets this thread execute its operation number `point`.
    #[inline]
    pub fn continues(&self, thread: ThreadId, point: u64) -> bool {
        let slice = self.prefix.slices.get(self.at);
        slice.is_some_and(|slice| slice.thread == thread && covers(slice, point))
    }

    /// The number of operations that the thread can execute after its operation number `point` before its time slice or the prefix may end.
    #[inline]
    pub fn spare(&self, thread: ThreadId, point: u64) -> u64 {
        let slice = self.prefix.slices.get(self.at).filter(|slice| slice.thread == thread);
        let source = self
            .source()
            .filter(|source| source.thread == thread && source.point > point);
        let until = slice.map_or(0, |slice| slice.until);
        let until = until.min(source.map_or(u64::MAX, |source| source.point));
        until.saturating_sub(point + 1)
    }

    /// The next thread to run, or `None` when the prefix is over. `progress` returns a thread's counts of operations and yields.
    pub fn choose(&mut self, q: &Question<'_>, progress: impl Fn(ThreadId) -> (u64, u32)) -> Option<ThreadId> {
        let slice = *self.prefix.slices.get(self.at)?;
        let (points, yields) = progress(q.running);
        let continues = match (q.cause, slice.end) {
            (Cause::Blocked | Cause::Ended, _) => false,
            (Cause::Point, _) => covers(&slice, points),
            (_, SliceEnd::Yielded(recorded)) => (points, yields) < (slice.until, recorded),
            _ => covers(&slice, points),
        };
        if continues && slice.thread == q.running && q.can_go_on() {
            return Some(q.running);
        }
        let mut misses = 0;
        while misses < MAX_MISSES {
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
        self.finish();
        None
    }
}

/// Whether the thread executed its operation number `point` within the slice.
#[inline]
fn covers(slice: &Slice, point: u64) -> bool {
    point < slice.until || point == slice.until && slice.end != SliceEnd::Preempted
}
