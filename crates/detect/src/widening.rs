//! Bounds the access history of a granule (8-byte block) in the first detection run by merging its entries.
//!
//! No entry dominates another when a granule is accessed under ever new locks, or when thousands of threads access it unordered, so each
//! access would cost as much as all before. A merged entry has the common locks and the latest epoch of its parts. One that stands for
//! several threads is ordered before nothing. An access that may race with a part may also race with the merged entry: more granules may be
//! flagged, never fewer, and the second detection run decides.

use crate::context::Context;
use crate::happens_before::HappensBefore;
use crate::history_set::Entry;
use alloc::vec::Vec;
use deadheat_model::ThreadId;

/// The number of access history entries above which a group of them is merged into one. It applies to the entries of the accessing thread,
/// and to other threads' entries of one kind that are ordered before the access.
pub(crate) const MAX_OWN: usize = 16;
/// The maximum number of history entries of all threads in a granule. Above it, they are merged.
const MAX_HISTORY_ENTRIES: usize = 256;
/// The placeholder thread id of a merged history entry that stands for several threads.
const MERGED_THREADS_ID: ThreadId = ThreadId(u32::MAX - 1);

/// The kinds of accesses, as (writes, is atomic). History entries of different kinds are not merged.
const ACCESS_KINDS: [(bool, bool); 4] = [(false, false), (false, true), (true, false), (true, true)];

/// Merges the entries of a granule's access history if there are too many, and returns whether it did. `me` is the thread, epoch and
/// lockset of the current access.
pub(crate) fn widen(hb: &mut HappensBefore, entries: &mut Vec<Entry>, me: Context) -> bool {
    let has_merged_earlier = merge_entries_ordered_before(hb, entries, me);
    let is_own = |entry: &Entry| entry.context.thread == me.thread;
    let all = entries.len() > MAX_HISTORY_ENTRIES;
    if !all && entries.iter().filter(|entry| is_own(entry)).count() <= MAX_OWN {
        return has_merged_earlier;
    }
    let parts: Vec<Entry> = entries.extract_if(.., |entry| all || is_own(entry)).collect();
    for (write, atomic) in ACCESS_KINDS {
        let contexts = parts.iter().filter(|entry| entry.write == write);
        let contexts = contexts.map(|entry| entry.context);
        let merged = contexts.filter(|c| c.atomic == atomic).reduce(|mut merged, other| {
            merged.thread = if merged.thread == other.thread {
                other.thread
            } else {
                MERGED_THREADS_ID
            };
            merged.epoch = merged.epoch.max(other.epoch);
            merged.lockset = hb.locksets.intersection(merged.lockset, other.lockset);
            merged
        });
        entries.extend(merged.map(|context| Entry { context, write }));
    }
    true
}

/// If many history entries of one kind are ordered before the current access, merges them into one with that access's thread and epoch.
fn merge_entries_ordered_before(hb: &mut HappensBefore, entries: &mut Vec<Entry>, me: Context) -> bool {
    let count = entries.len();
    for (write, atomic) in ACCESS_KINDS {
        let is_part = |entry: &Entry| {
            let old = entry.context;
            (entry.write, old.atomic) == (write, atomic)
                && old.thread != me.thread
                && hb.ordered(me.thread, old.thread, old.epoch)
        };
        if entries.iter().filter(|entry| is_part(entry)).count() <= MAX_OWN {
            continue;
        }
        let parts: Vec<Entry> = entries.extract_if(.., |entry| is_part(entry)).collect();
        let mut merged = me;
        (merged.atomic, merged.lockset) = (atomic, parts[0].context.lockset);
        for part in parts {
            merged.lockset = hb.locksets.intersection(merged.lockset, part.context.lockset);
        }
        entries.push(Entry { context: merged, write });
    }
    entries.len() < count
}
