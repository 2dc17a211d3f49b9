//! Detects races in a single run, for a run that cannot be repeated, by keeping the last few accesses to every granule (8-byte block).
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

const ACCESSES_PER_GRANULE: usize = 4;
const PAGE_BYTES: u64 = 4096;
const GRANULES_PER_PAGE: usize = PAGE_BYTES as usize / 8;
/// The maximum number of the program's memory pages that have an access history. Each history takes eight times the size of its page.
const MAX_TRACKED_PAGES: usize = 1 << 16;
/// The size of the cache of recently used pages, which are found without hashing.
const PAGE_CACHE_SLOTS: usize = 256;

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

const EMPTY_ACCESS_SLOT: RecentAccess = RecentAccess {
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
    /// Whether every access that conflicts with `other` also conflicts with `self`, so that `other` is redundant.
    #[inline(always)]
    fn subsumes_access(&self, other: &RecentAccess) -> bool {
        let (own, its) = (self.flags, other.flags);
        other.mask & !self.mask == 0 && own.write >= its.write && own.atomic <= its.atomic && own.inexact <= its.inexact
    }
}

/// The last few accesses of every granule (8-byte block), used to detect races in a single run as ThreadSanitizer does.
pub struct RecentAccesses {
    pages: Vec<Box<[[RecentAccess; ACCESSES_PER_GRANULE]]>>,
    /// Indices of `pages`, by the number of the page.
    index: HashMap<u64, u32, FxBuildHasher>,
    cache: [(u64, u32); PAGE_CACHE_SLOTS],
    next_victim: usize,
    /// The number of times that all recorded accesses were discarded because the limit on tracked pages was reached.
    pub overflow_resets: u64,
}

impl Default for RecentAccesses {
    fn default() -> RecentAccesses {
        RecentAccesses {
            pages: Vec::new(),
            index: HashMap::default(),
            cache: [(u64::MAX, 0); PAGE_CACHE_SLOTS],
            next_victim: 0,
            overflow_resets: 0,
        }
    }
}

impl RecentAccesses {
    /// Whether any access to the page of this address is known.
    #[inline]
    pub fn has_accesses_in_page(&mut self, address: u64) -> bool {
        self.find_page_index(address / PAGE_BYTES).is_some()
    }

    #[inline(always)]
    fn find_page_index(&mut self, page: u64) -> Option<usize> {
        let cached = &mut self.cache[page as usize % PAGE_CACHE_SLOTS];
        if cached.0 != page {
            *cached = (page, *self.index.get(&page)?);
        }
        Some(cached.1 as usize)
    }

    #[cold]
    fn allocate_page_history(&mut self, page: u64) -> usize {
        if self.pages.len() == MAX_TRACKED_PAGES {
            *self = RecentAccesses {
                overflow_resets: self.overflow_resets + 1,
                ..RecentAccesses::default()
            };
        }
        self.index.insert(page, self.pages.len() as u32);
        self.pages
            .push(alloc::vec![[EMPTY_ACCESS_SLOT; ACCESSES_PER_GRANULE]; GRANULES_PER_PAGE].into());
        self.pages.len() - 1
    }

    /// Checks an access to a granule for races, and records it. `witness` is called for the access's identifier only if that is needed.
    /// `race` is called with each earlier access that races with the new one, and with the new one.
    #[inline(always)]
    pub fn check_and_record_access(
        &mut self,
        hb: &HappensBefore,
        granule: u64,
        mut new: RecentAccess,
        witness: impl FnOnce() -> u32,
        mut race: impl FnMut(&RecentAccess, &RecentAccess),
    ) {
        let page = self
            .find_page_index(granule / PAGE_BYTES)
            .unwrap_or_else(|| self.allocate_page_history(granule / PAGE_BYTES));
        let slots = &mut self.pages[page][(granule % PAGE_BYTES / 8) as usize];
        // Whoever came since the same access of this epoch has compared itself with that.
        if (slots.iter()).any(|old| old.thread == new.thread && old.epoch == new.epoch && old.subsumes_access(&new)) {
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
            } else if new.subsumes_access(old) {
                (*old, free) = (EMPTY_ACCESS_SLOT, free.or(Some(at)));
            } else if !old.flags.write {
                ordered = Some(at);
            }
        }
        let at = free.or(ordered).unwrap_or_else(|| {
            self.next_victim = (self.next_victim + 1) % ACCESSES_PER_GRANULE;
            self.next_victim
        });
        slots[at] = new;
    }

    /// Forgets the accesses to these bytes, because they now belong to another object.
    pub fn clear_address_range(&mut self, start: u64, len: u64) {
        let end = start.saturating_add(len);
        let pages = start / PAGE_BYTES..end.div_ceil(PAGE_BYTES);
        if pages.end - pages.start > self.index.len() as u64 {
            let known: Vec<u64> = self.index.keys().copied().filter(|page| pages.contains(page)).collect();
            known
                .into_iter()
                .for_each(|page| self.clear_range_in_page(page, start, end));
        } else {
            pages.for_each(|page| self.clear_range_in_page(page, start, end));
        }
    }

    fn clear_range_in_page(&mut self, page: u64, start: u64, end: u64) {
        let Some(at) = self.find_page_index(page) else { return };
        let (start, end) = (start.max(page * PAGE_BYTES), end.min((page + 1) * PAGE_BYTES));
        for (granule, mask) in crate::atomics::parts(start, end.saturating_sub(start)) {
            let slots = &mut self.pages[at][(granule % PAGE_BYTES / 8) as usize];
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
            flags: AccessFlags {
                write,
                ..EMPTY_ACCESS_SLOT.flags
            },
            ..EMPTY_ACCESS_SLOT
        };
        let mut found = Vec::new();
        all.check_and_record_access(hb, DATA, new, || mask.into(), |old, _| found.push(old.witness));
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
        all.clear_address_range(DATA, 4);
        assert_eq!(races(&mut all, &hb, OTHER, 0x0f, true), []);
        assert_eq!(races(&mut all, &hb, OTHER, 0x10, false), [0xff]);
    }
}
