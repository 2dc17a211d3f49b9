//! Scheduling among very many live threads: the policy chooses from a window of them.
//!
//! A pass over all threads at each decision makes a run quadratic in its threads. Above [`MAX_THREADS_WITHOUT_SUBSET`] live threads the
//! policy is shown only those that ran or were created lately, those that are paused at a target, and one more at each
//! decision, which a cursor finds on its way round all threads. So every thread that can run is shown again and again.
//! The cursor goes the whole way only when nobody in the window has work to do.
//!
//! Every choice from the window is a valid schedule. A policy that follows a recording names the threads that it needs.

use crate::base::held::{Held, Shared};
use crate::os::clock;
use crate::thread::table::ThreadTable;
use crate::thread::{Thread, table};
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_model::{Operation, ThreadId};
use deadheat_schedule::Cause;

/// The maximum number of live threads for which the policy is shown all threads, and not just a subset of them.
const MAX_THREADS_WITHOUT_SUBSET: usize = 256;
/// The number of threads in the subset that the policy chooses from, not counting those that are paused at a statement that the run is
/// directed at.
const THREAD_SUBSET_SIZE: usize = 32;
/// The maximum number of threads that the round-robin scan for further runnable threads examines in one decision, if some thread that the
/// policy can already choose has work to do.
const MAX_THREADS_SCANNED_PER_PICK: usize = 16;

struct ThreadSubsetSelector {
    /// The threads that the policy chooses from, the least recently admitted first. Empty while the policy is shown all threads.
    window: Vec<ThreadId>,
    /// The thread that the round-robin scan for runnable threads examined last.
    cursor: ThreadId,
    /// The number of threads that had been created at the last decision.
    created: u32,
}

static THREAD_SUBSET_SELECTOR: Held<ThreadSubsetSelector> = Held::new(ThreadSubsetSelector {
    window: Vec::new(),
    cursor: ThreadId::MAIN,
    created: 0,
});

/// The number of threads in a wait that a descriptor or another process may end. If it is 0, no thread needs to be checked for that.
pub static WAITING_OUTSIDE: Shared<Cell<u32>> = Shared::cell(0);

fn is_paused_before_memory_access(t: &Thread) -> bool {
    matches!(t.next.get(), Operation::Access(_) | Operation::Part(_))
}

/// The threads that the policy may choose from, sorted by id, or `None` for all. They include a runnable thread if there is one, and those
/// that `needed` returns. `needed` returns `None` if the policy needs all threads.
#[inline]
pub fn window(
    threads: &ThreadTable,
    running: ThreadId,
    cause: Cause,
    needed: impl FnOnce() -> Option<Vec<ThreadId>>,
) -> Option<Vec<&'static Thread>> {
    let crowd = &mut *THREAD_SUBSET_SELECTOR.borrow_mut();
    let Some(needed) = (table::live() > MAX_THREADS_WITHOUT_SUBSET).then(needed).flatten() else {
        crowd.window.clear();
        return None;
    };
    Some(crowd.select_candidate_threads(threads, running, cause, needed))
}

impl ThreadSubsetSelector {
    fn select_candidate_threads(
        &mut self,
        threads: &ThreadTable,
        running: ThreadId,
        cause: Cause,
        needed: Vec<ThreadId>,
    ) -> Vec<&'static Thread> {
        if self.window.is_empty() {
            self.window.extend(
                threads
                    .iter()
                    .filter(|t| is_paused_before_memory_access(t))
                    .map(|t| t.id),
            );
        }
        let count = threads.count();
        let newest = core::mem::replace(&mut self.created, count).max(count - THREAD_SUBSET_SIZE as u32 / 2)..count;
        for thread in newest.map(ThreadId).chain(needed).chain([running]) {
            self.add_to_subset(thread);
        }
        self.evict_ended_and_oldest(threads);
        let now = clock::now();
        // A directed policy holds back a paused thread, and one that ends the process, as long as others have work.
        let has_work = |t: &Thread| {
            !is_paused_before_memory_access(t)
                && t.next.get() != Operation::End
                && (t.id != running || cause == Cause::Point)
        };
        let mut members = self.window.iter().filter_map(|id| threads.get(*id));
        let mut work = members.any(|t| t.enabled(now) && has_work(t));
        for (passed, t) in threads.round_robin_after(self.cursor).enumerate() {
            if work && passed >= MAX_THREADS_SCANNED_PER_PICK {
                break;
            }
            self.cursor = t.id;
            if t.enabled(now) && !self.window.contains(&t.id) {
                self.window.push(t.id);
                work |= has_work(t);
                if work {
                    break;
                }
            }
        }
        let mut ids = self.window.clone();
        ids.sort_unstable();
        ids.iter().filter_map(|id| threads.get(*id)).collect()
    }

    fn add_to_subset(&mut self, thread: ThreadId) {
        self.window.retain(|known| *known != thread);
        self.window.push(thread);
    }

    /// Removes threads from the subset that the policy chooses from: those that have ended, and the oldest excess ones that are not paused
    /// at a target statement.
    fn evict_ended_and_oldest(&mut self, threads: &ThreadTable) {
        self.window
            .retain(|id| threads.get(*id).is_some_and(|t| !t.ended.get()));
        let stays = |id: &ThreadId| threads.get(*id).is_some_and(is_paused_before_memory_access);
        let mut excess = self
            .window
            .iter()
            .filter(|id| !stays(id))
            .count()
            .saturating_sub(THREAD_SUBSET_SIZE);
        self.window.retain(|id| {
            let goes = excess > 0 && !stays(id);
            excess -= usize::from(goes);
            !goes
        });
    }
}
