//! Keeps an access cheap when many threads have accessed its granule.
//!
//! A granule's access history has an entry for each unordered thread. Most entries are *peers*, which cannot race with each other: all
//! read, all are atomic, or all hold one lock. Peers are put at the end of the list, and an access that would be one of them is not
//! compared with them. New peers are appended without any comparison. When their number has doubled, the dominated ones are dropped.

use crate::history_set::Entry;
use crate::lockset::{Lockset, Locksets};
use alloc::vec::Vec;

/// The maximum number of entries in an access history that a new access is compared with one by one. Beyond it, entries that cannot race
/// with each other (peers) are grouped, so that they can be skipped together.
pub(crate) const MAX_SINGLE: usize = 8;

/// The property that a group of history entries (peers) shares, and that rules out a race between any two of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    Reads,
    Atomics,
    /// Every access in the group holds all of these locks.
    Holders(Lockset),
}

/// Marks a list of history entries that are all peers: they belong to one class, so no two of them can race.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Peers {
    pub class: Class,
    /// The number of entries that can be appended before dominated ones are removed.
    pub room: u16,
}

impl Class {
    /// Whether the history entry has the property of this class.
    #[inline(always)]
    pub fn admits(self, entry: &Entry, locksets: &mut Locksets) -> bool {
        match self {
            Class::Reads => !entry.write,
            Class::Atomics => entry.context.atomic,
            Class::Holders(locks) => entry.context.lockset.has_locks() && locksets.weaker(locks, entry.context.lockset),
        }
    }

    /// Of the classes to which `access` belongs, the one with the most members among `entries`. `None` if it belongs to no class.
    pub fn largest(access: &Entry, entries: &[Entry], locksets: &mut Locksets) -> Option<Class> {
        let mut common = access.context.lockset;
        for entry in entries {
            if !locksets.disjoint(common, entry.context.lockset) && !locksets.weaker(common, entry.context.lockset) {
                common = locksets.intersection(common, entry.context.lockset);
            }
        }
        let classes = [
            (!locksets.disjoint(common, common)).then_some(Class::Holders(common)),
            (!access.write).then_some(Class::Reads),
            access.context.atomic.then_some(Class::Atomics),
        ];
        let members = |class: &Class| entries.iter().filter(|entry| class.admits(entry, locksets)).count();
        classes.into_iter().flatten().max_by_key(members)
    }
}

/// Removes each access history entry that is made redundant by the latest entry of the same thread and access kind, which held no
/// additional locks.
pub(crate) fn drop_repeated(entries: &mut Vec<Entry>, locksets: &mut Locksets) {
    let kind = |entry: &Entry| (entry.context.thread, entry.write, entry.context.atomic);
    entries.sort_unstable_by_key(|entry| {
        (
            kind(entry),
            core::cmp::Reverse(entry.context.epoch),
            entry.context.lockset,
        )
    });
    entries.dedup_by(|old, new| kind(old) == kind(new) && locksets.weaker(new.context.lockset, old.context.lockset));
}
