//! Detection in a single run, for a run that cannot be repeated: the last few accesses of every granule.
//!
//! This works as ThreadSanitizer does. A race is a conflicting pair that happens-before leaves unordered, and an access is forgotten when
//! its granule (8-byte block) has no slot left for it. That costs more time and memory than the first of the usual two detection runs, but
//! names both accesses at once.

use crate::happens_before::HappensBefore;
use crate::statements::AccessFlags;
use crate::vector_clock::Epoch;
use alloc::boxed::Box;
use alloc::vec::Vec;
use deadheat_model::ThreadId;
use hashbrown::HashMap;
use rustc_hash::FxBuildHasher;

const SLOTS: usize = 4;
const PAGE: u64 = 4096;
const GRANULES: usize = PAGE as usize / 8;
/// The maximum number of the program's memory pages that have an access history. Each history takes eight times the size of its page.
const MAX_PAGES: usize = 1 << 16;
/// The size of the cache of recently used pages, which are found without hashing.
const CACHED_PAGES: usize = 256;

/// One access to some bytes of a granule.
#[derive(Clone, Copy, Debug)]
pub struct RecentAccess {
    /// The thread that made the access.
    pub thread: ThreadId,
    /// The thread's epoch at the access, in the full happens-before clock.
    pub epoch: Epoch,
    /// The caller's identifier for the statement and call stack of the access.
    pub witness: u32,
    /// A bit mask of the accessed bytes of the granule; 0 in an empty slot.
    pub mask: u8,
    /// The kind of the access, such as whether it writes and whether it is atomic.
    pub flags: AccessFlags,
}

const EMPTY: RecentAccess = RecentAccess {
    thread: ThreadId::MAIN,
    epoch: 0,
    witness: 0,
    mask: 0,
    flags: AccessFlags {
        write: false,
        atomic: false,
        inexact: false,
    },
};

impl RecentAccess {
    /// Whether everything that conflicts with `other` conflicts with this one too.
    #[inline(always)]
    fn covers(&self, other: &RecentAccess) -> bool {
        let (own, its) = (self.flags, other.flags);
        other.mask & !self.mask == 0 && own.write >= its.write && own.atomic <= its.atomic && own.inexact <= its.inexact
    }
}

/// The last few accesses of every granule (8-byte block), used to detect races in a single run as ThreadSanitizer does.
pub struct RecentAccesses {
    pages: Vec<Box<[[RecentAccess; SLOTS]]>>,
    /// Indices of `pages`, by the number of the page.
    index: HashMap<u64, u32, FxBuildHasher>,
    cache: [(u64, u32); CACHED_PAGES],
    next_victim: usize,
    /// How often all accesses were forgotten, because there were too many pages.
    pub restarts: u64,
}

impl Default for RecentAccesses {
    fn default() -> RecentAccesses {
        RecentAccesses {
            pages: Vec::new(),
            index: HashMap::default(),
            cache: [(u64::MAX, 0); CACHED_PAGES],
            next_victim: 0,
            restarts: 0,
        }
    }
}

impl RecentAccesses {
    /// Whether any access to the page of this address is known.
    #[inline]
    pub fn has_page(&mut self, address: u64) -> bool {
        self.find(address / PAGE).is_some()
    }

    #[inline(always)]
    fn find(&mut self, page: u64) -> Option<usize> {
        let cached = &mut self.cache[page as usize % CACHED_PAGES];
        if cached.0 != page {
            *cached = (page, *self.index.get(&page)?);
        }
        Some(cached.1 as usize)
    }

    #[cold]
    fn add_page(&mut self, page: u64) -> usize {
        if self.pages.len() == MAX_PAGES {
            *self = RecentAccesses {
                restarts: self.restarts + 1,
                ..RecentAccesses::default()
            };
        }
        self.index.insert(page, self.pages.len() as u32);
        self.pages.push(alloc::vec![[EMPTY; SLOTS]; GRANULES].into());
        self.pages.len() - 1
    }

    /// Checks an access to a granule for races, and records it. `witness` is called for the access's identifier only if that is needed.
    /// `race` is called with each earlier access that races with the new one, and with the new one.
    #[inline(always)]
    pub fn access(
        &mut self,
        hb: &HappensBefore,
        granule: u64,
        mut new: RecentAccess,
        witness: impl FnOnce() -> u32,
        mut race: impl FnMut(&RecentAccess, &RecentAccess),
    ) {
        let page = self
            .find(granule / PAGE)
            .unwrap_or_else(|| self.add_page(granule / PAGE));
        let slots = &mut self.pages[page][(granule % PAGE / 8) as usize];
        // Whoever came since the same access of this epoch has compared itself with that.
        if (slots.iter()).any(|old| old.thread == new.thread && old.epoch == new.epoch && old.covers(&new)) {
            return;
        }
        new.witness = witness();
        let (mut free, mut ordered) = (None, None);
        for (at, old) in slots.iter_mut().enumerate() {
            if old.mask == 0 {
                free = free.or(Some(at));
            } else if old.thread != new.thread && !hb.fully_ordered(new.thread, old.thread, old.epoch) {
                if old.mask & new.mask != 0 && old.flags.conflicts(new.flags) {
                    race(old, &new);
                }
            } else if new.covers(old) {
                (*old, free) = (EMPTY, free.or(Some(at)));
            } else if !old.flags.write {
                ordered = Some(at);
            }
        }
        let at = free.or(ordered).unwrap_or_else(|| {
            self.next_victim = (self.next_victim + 1) % SLOTS;
            self.next_victim
        });
        slots[at] = new;
    }

    /// Forgets the accesses to these bytes, because they now belong to another object.
    pub fn forget(&mut self, start: u64, len: u64) {
        let end = start.saturating_add(len);
        let pages = start / PAGE..end.div_ceil(PAGE);
        if pages.end - pages.start > self.index.len() as u64 {
            let known: Vec<u64> = self.index.keys().copied().filter(|page| pages.contains(page)).collect();
            known.into_iter().for_each(|page| self.forget_in(page, start, end));
        } else {
            pages.for_each(|page| self.forget_in(page, start, end));
        }
    }

    fn forget_in(&mut self, page: u64, start: u64, end: u64) {
        let Some(at) = self.find(page) else { return };
        let (start, end) = (start.max(page * PAGE), end.min((page + 1) * PAGE));
        for (granule, mask) in crate::atomics::parts(start, end.saturating_sub(start)) {
            let slots = &mut self.pages[at][(granule % PAGE / 8) as usize];
            slots.iter_mut().for_each(|slot| slot.mask &= !mask);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Keep;

    const DATA: u64 = 0x5000;
    const OTHER: ThreadId = ThreadId(1);

    /// The witnesses of the earlier accesses that this one races with. Its own is its mask.
    fn races(all: &mut RecentAccesses, hb: &HappensBefore, thread: ThreadId, mask: u8, write: bool) -> Vec<u32> {
        let new = RecentAccess {
            thread,
            epoch: hb.full_epoch(thread),
            mask,
            flags: AccessFlags { write, ..EMPTY.flags },
            ..EMPTY
        };
        let mut found = Vec::new();
        all.access(hb, DATA, new, || mask.into(), |old, _| found.push(old.witness));
        found
    }

    #[test]
    fn only_unordered_conflicts_on_common_bytes_race() {
        let (mut all, mut hb) = (RecentAccesses::default(), HappensBefore::new(Keep::Both));
        hb.created(ThreadId::MAIN, OTHER);
        assert_eq!(races(&mut all, &hb, ThreadId::MAIN, 0x0f, true), []);
        assert_eq!(races(&mut all, &hb, OTHER, 0xf0, true), []);
        assert_eq!(races(&mut all, &hb, OTHER, 0x01, false), [0x0f]);
        hb.release_edge(OTHER, 9);
        hb.acquire_edge(ThreadId::MAIN, 9);
        assert_eq!(races(&mut all, &hb, ThreadId::MAIN, 0xff, true), []);
        all.forget(DATA, 4);
        assert_eq!(races(&mut all, &hb, OTHER, 0x0f, true), []);
        assert_eq!(races(&mut all, &hb, OTHER, 0x10, false), [0xff]);
    }
}
