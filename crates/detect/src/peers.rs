//! Keeps an access cheap when many threads have accessed its granule.
//!
//! A history set has an entry for each thread that is not ordered. Most of them are *peers*: all read, all are atomic, or all hold
//! one lock. They are put at the end of the list, and an access that would be one of them is not compared with them. New peers are
//! added without a look at the old ones, and when their number has doubled, those that others dominate are dropped.

use crate::history_set::Entry;
use crate::lockset::{Lockset, Locksets};
use alloc::vec::Vec;

/// The entries before the peers, above which more of them become peers.
pub(crate) const MAX_SINGLE: usize = 8;

/// What peers have in common, so that no two of them are suspicious.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    Reads,
    Atomics,
    /// Each one holds all these locks.
    Holders(Lockset),
}

/// The mark of a list that has only peers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Peers {
    pub class: Class,
    /// How many may be added before the list is compared again.
    pub room: u16,
}

impl Class {
    /// Whether the entry can be a member.
    #[inline(always)]
    pub fn admits(self, entry: &Entry, locksets: &mut Locksets) -> bool {
        match self {
            Class::Reads => !entry.write,
            Class::Atomics => entry.context.atomic,
            Class::Holders(locks) => entry.context.lockset.has_locks() && locksets.weaker(locks, entry.context.lockset),
        }
    }

    /// The class of an access that has the most members among the entries, if it has any.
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

/// Drops the entries that the latest one of the same thread and kind dominates.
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
