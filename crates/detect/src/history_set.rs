//! History sets: the older accesses of a granule that its cell's last ones do not stand for.
//!
//! A set is the number of a list that never changes, so granules share sets and a transition between sets can be remembered.
//! 0 is the empty set. Equal lists that are made close in time get the same number. The caller knows which sets its granules
//! have, and lets the others be [collected](HistorySets::collect).

use crate::context::Context;
use crate::peers::Peers;
use alloc::{vec, vec::Vec};
use deadheat_model::ThreadId;

/// Lists that are found by their contents.
const RECENT: usize = 1024;
/// The fewest lists that are made between two collections.
const MIN_COLLECTED: usize = 1 << 14;

/// An old access.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its moment.
    pub context: Context,
    /// Whether it wrote.
    pub write: bool,
}

/// The entry of a list that is not in use.
const VACANT: Entry = Entry {
    context: Context {
        thread: ThreadId(u32::MAX),
        epoch: 0,
        lockset: crate::Lockset::UNKNOWN,
        atomic: false,
    },
    write: false,
};

/// All history sets of a run.
pub struct HistorySets {
    lists: Vec<(Entry, u32)>,
    /// By list, as far as any is marked.
    marks: Vec<Option<Peers>>,
    vacant: Vec<u32>,
    recent: Vec<u32>,
    /// The lists that may still be made before a collection is due.
    allowance: usize,
}

impl Default for HistorySets {
    fn default() -> Self {
        HistorySets::new()
    }
}

impl HistorySets {
    /// The empty set only.
    pub fn new() -> HistorySets {
        HistorySets {
            lists: vec![(VACANT, 0)],
            marks: Vec::new(),
            vacant: Vec::new(),
            recent: vec![0; RECENT],
            allowance: MIN_COLLECTED,
        }
    }

    /// How many sets there is room for.
    pub fn count(&self) -> usize {
        self.lists.len()
    }

    /// The set with one entry more.
    #[inline(always)]
    pub fn push(&mut self, entry: Entry, rest: u32) -> u32 {
        let Context { thread, epoch, lockset, .. } = entry.context;
        let mixed = (u64::from(epoch ^ thread.0 << 20) << 32 | u64::from(rest ^ lockset.0 << 16 ^ u32::from(entry.write) << 31))
            .wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let recent = &mut self.recent[(mixed >> (64 - RECENT.ilog2())) as usize];
        if self.lists[*recent as usize] != (entry, rest) {
            self.allowance = self.allowance.saturating_sub(1);
            *recent = self.vacant.pop().unwrap_or_else(|| {
                self.lists.push((VACANT, 0));
                self.lists.len() as u32 - 1
            });
            self.lists[*recent as usize] = (entry, rest);
        }
        *recent
    }

    /// The newest entry and the set of the others.
    #[inline(always)]
    pub fn split(&self, set: u32) -> Option<(Entry, u32)> {
        (set != 0).then(|| self.lists[set as usize])
    }

    /// The mark of a set that has only peers.
    #[inline(always)]
    pub(crate) fn peers(&self, set: u32) -> Option<Peers> {
        *self.marks.get(set as usize)?
    }

    /// Marks a set that is not empty.
    pub(crate) fn mark(&mut self, set: u32, peers: Peers) {
        self.marks.resize(self.lists.len(), None);
        self.marks[set as usize] = Some(peers);
    }

    /// The entries, newest first.
    #[inline(always)]
    pub fn entries(&self, mut set: u32) -> impl Iterator<Item = Entry> + '_ {
        core::iter::from_fn(move || {
            let (entry, rest) = self.split(set)?;
            set = rest;
            Some(entry)
        })
    }

    /// Whether enough sets were made since the last collection to pay for another.
    #[inline(always)]
    pub fn is_collection_due(&self) -> bool {
        self.allowance == 0
    }

    /// Forgets all sets but these. Their numbers may stand for other sets afterwards.
    pub fn collect(&mut self, used: impl Iterator<Item = u32>) {
        let (mut is_used, mut roots) = (vec![false; self.lists.len()], 0);
        is_used[0] = true;
        for mut set in used {
            roots += 1;
            while !core::mem::replace(&mut is_used[set as usize], true) {
                set = self.lists[set as usize].1;
            }
        }
        self.vacant.clear();
        for set in (0..self.lists.len()).rev().filter(|set| !is_used[*set]) {
            self.lists[set].0 = VACANT;
            self.marks.get_mut(set).into_iter().for_each(|mark| *mark = None);
            self.vacant.push(set as u32);
        }
        self.allowance = MIN_COLLECTED.max(self.lists.len() / 2 + roots / 4);
    }
}
