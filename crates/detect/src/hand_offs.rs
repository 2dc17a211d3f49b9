//! The release and the acquire through which happens-before orders two accesses.
//!
//! The caller reports every synchronisation of a thread with a number for its location. For an access by one thread
//! that is ordered before the present of another, [`HandOffs::find_release_and_acquire`] then names the first acquire by which the
//! second thread learned of it, and the first thread's release that it learned from.
//!
//! Cost: an acquire that learns something is linear in the number of threads, like the join itself. Only the first
//! [`MAX_LOGGED_THREADS`] threads and [`MAX_LOGGED_SYNC_EVENTS`] events are kept; hand-offs beyond those have no name.

use crate::happens_before::HappensBefore;
use crate::vector_clock::Epoch;
use alloc::vec::Vec;
use deadheat_model::ThreadId;

const MAX_LOGGED_THREADS: usize = 256;
const MAX_LOGGED_SYNC_EVENTS: usize = 1 << 21;

#[derive(Default)]
struct ThreadSyncLog {
    /// The thread's epoch in the full happens-before clock and its count of acquires, as of the last time that this log was updated.
    last_epoch_and_acquires: (Epoch, u32),
    /// The thread's releases in ascending order, each as the epoch that it ended and the identifier of its location.
    releases: Vec<(Epoch, u32)>,
    /// For each other thread, the acquires that advanced this thread's clock for it: the new epoch and the location, in ascending order.
    acquires: Vec<Vec<(Epoch, u32)>>,
}

/// A log of the program locations at which each thread released and acquired, used to name the synchronisation that orders two accesses.
#[derive(Default)]
pub struct HandOffs {
    threads: Vec<ThreadSyncLog>,
    entry_count: usize,
}

impl HandOffs {
    /// Logs any release or acquire that the thread has made since the last call. `location` is only called if the thread synchronised.
    pub fn log_synchronisation(&mut self, hb: &HappensBefore, thread: ThreadId, location: impl FnOnce() -> u32) {
        let Some(t) = hb.threads.get(thread.index()) else {
            return;
        };
        if thread.index() >= MAX_LOGGED_THREADS || self.entry_count >= MAX_LOGGED_SYNC_EVENTS {
            return;
        }
        let threads = hb.threads.len().min(MAX_LOGGED_THREADS);
        self.threads.resize_with(threads, ThreadSyncLog::default);
        let log = &mut self.threads[thread.index()];
        let now = (t.clocks.full.get(thread), t.learned);
        let (epoch, learned) = core::mem::replace(&mut log.last_epoch_and_acquires, now);
        if (epoch, learned) == now {
            return;
        }
        let location = location();
        if now.0 > epoch.max(1) {
            log.releases.push((now.0 - 1, location));
            self.entry_count += 1;
        }
        if now.1 != learned {
            log.acquires.resize_with(threads, Vec::new);
            for (other, acquires) in (0..).map(ThreadId).zip(&mut log.acquires) {
                let known = t.clocks.full.get(other);
                if other != thread && known > acquires.last().map_or(0, |last| last.0) {
                    acquires.push((known, location));
                    self.entry_count += 1;
                }
            }
        }
    }

    /// The program locations of the release and the acquire that order what thread `first` did in `epoch` (of the full happens-before
    /// clock) before the current point of thread `second`.
    pub fn find_release_and_acquire(&self, first: ThreadId, epoch: Epoch, second: ThreadId) -> Option<(u32, u32)> {
        let from = |log: &[(Epoch, u32)], epoch| log.get(log.partition_point(|entry| entry.0 < epoch)).copied();
        let (learned, acquire) = from(self.threads.get(second.index())?.acquires.get(first.index())?, epoch)?;
        let (_, release) = from(&self.threads.get(first.index())?.releases, learned)?;
        Some((release, acquire))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Keep;
    use deadheat_model::{LockMode, ObjectId, ObjectKind};

    #[test]
    fn the_hand_off_is_the_lock_that_the_second_thread_took() {
        let (a, b) = (ThreadId(1), ThreadId(2));
        let (mut hb, mut log) = (HappensBefore::new(Keep::Both), HandOffs::default());
        hb.created(ThreadId::MAIN, a);
        hb.created(ThreadId::MAIN, b);
        let accessed = hb.full_epoch(a);
        for (thread, address, location) in [(a, 8, 10), (a, 16, 20), (b, 24, 30), (b, 16, 40), (b, 16, 50)] {
            let lock = hb.lock(ObjectKind::Mutex, ObjectId { address, generation: 0 });
            hb.acquired(thread, lock, LockMode::Write);
            log.log_synchronisation(&hb, thread, || location);
            hb.released(thread, lock, LockMode::Write);
            log.log_synchronisation(&hb, thread, || location + 1);
        }
        assert_eq!(log.find_release_and_acquire(a, accessed, b), Some((21, 40)));
        assert_eq!(log.find_release_and_acquire(a, hb.full_epoch(a), b), None);
    }
}
