//! Bounds the history set of a granule in run 1 by merging its entries.
//!
//! No entry dominates another when one thread accesses a granule under ever new locks, or when thousands of threads
//! access it unordered, so each access would cost as much as all before. A merged entry has the common locks and the
//! latest epoch of its parts. One that stands for several threads is ordered before nothing. Whatever is suspicious
//! with a part is suspicious with the merged entry: more granules may be flagged, never fewer, and run 2 decides.

use crate::happens_before::HappensBefore;
use crate::history_set::Entry;
use alloc::vec::Vec;
use deadheat_model::ThreadId;

/// Entries of the accessing thread that are kept apart.
pub(crate) const MAX_OWN: usize = 16;
/// Entries of all threads that are kept apart.
const MAX_ALL: usize = 256;
/// The thread of an entry that stands for several.
const SEVERAL: ThreadId = ThreadId(u32::MAX - 1);

/// Merges entries if there are too many; returns whether it did. `thread` makes the access.
pub(crate) fn widen(hb: &mut HappensBefore, entries: &mut Vec<Entry>, thread: ThreadId) -> bool {
    let is_own = |hb: &HappensBefore, entry: &Entry| hb.contexts.get(entry.context()).thread == thread;
    let all = entries.len() > MAX_ALL;
    if !all && entries.iter().filter(|entry| is_own(hb, entry)).count() <= MAX_OWN {
        return false;
    }
    let parts: Vec<Entry> = entries.extract_if(.., |entry| all || is_own(hb, entry)).collect();
    for (write, atomic) in [(false, false), (false, true), (true, false), (true, true)] {
        let contexts = parts.iter().filter(|entry| entry.write() == write);
        let contexts = contexts.map(|entry| hb.contexts.get(entry.context()));
        let merged = contexts.filter(|c| c.atomic == atomic).reduce(|mut merged, other| {
            merged.thread = if merged.thread == other.thread {
                other.thread
            } else {
                SEVERAL
            };
            merged.epoch = merged.epoch.max(other.epoch);
            merged.lockset = hb.locksets.intersection(merged.lockset, other.lockset);
            merged
        });
        entries.extend(merged.map(|merged| Entry::new(hb.contexts.add(merged), write)));
    }
    true
}
