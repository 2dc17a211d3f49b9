//! Finds the pages that in-place runs have written, and keeps their initial contents.
//!
//! A worker is a fork, so its first write to any page is a fault that the kernel counts. The page tables are searched, with `PAGEMAP_SCAN`,
//! only if that count has risen. A page that was ever written stays in the list of *written* pages, and is compared at every reset.
//!
//! Finding written pages by write protection takes a hundred times as long, and containers refuse userfaultfd.

use super::control::{PAGE_BYTES, abandon_run};
use super::page_tables::{PagemapFile, page_fault_count};
use super::pool::SnapshotArena;
use super::ranges::AddressRangeMap;
use crate::base::sys::sys;
use arrayvec::{ArrayString, ArrayVec};
use core::fmt::Write;
use core::ops::Range;

/// The maximum number of written pages. If runs write more, the worker is not restored and ends after the run.
const MAX_WRITTEN_PAGES: usize = 1 << 14;
/// A worker that starts with more pages than this makes only one run, since it would need a second copy of them.
pub const MAX_INITIAL_PAGES: u64 = 1 << 15;
const MAX_SAVED_ORIGINAL_PAGES: usize = 1 << 17;
/// The worker is replaced once its restores have compared this many pages that were unchanged, which costs about as much as a new worker.
const MAX_WASTED_PAGE_COMPARISONS: usize = 1 << 16;
/// The number of unchanged pages that each restore may compare without counting towards replacing the worker, since a new worker would soon
/// have as many.
const ALLOWED_CLEAN_PAGES_PER_RESTORE: usize = 512;
/// A range with more written pages than this is zeroed by the kernel instead of directly. An allocator may discard it again and again, and
/// only the kernel knows which pages were used in between.
const MAX_DIRECTLY_ZEROED_PAGES: usize = 256;

#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(C, align(4096))]
pub struct PageContents(pub [[u64; 8]; 64]);

/// The address of a page, and the contents to which it is restored.
#[derive(Clone, Copy)]
pub struct SavedPage {
    pub address: u64,
    pub contents: &'static PageContents,
}

impl SavedPage {
    /// The current contents of the page in memory.
    ///
    /// # Safety
    /// The page is readable.
    pub unsafe fn current_contents(&self) -> &'static PageContents {
        // SAFETY: the caller's promise.
        unsafe { &*(self.address as *const PageContents) }
    }
}

/// The index range of the pages in a sorted list that lie in an address range.
fn page_indices_in_range(pages: &[SavedPage], range: &Range<u64>) -> Range<usize> {
    let index = |address: u64| pages.partition_point(|page| page.address < address);
    index(range.start)..index(range.end)
}

/// The page at an address in an ascending list.
pub fn find_page_by_address(pages: &[SavedPage], address: u64) -> Option<SavedPage> {
    pages
        .binary_search_by_key(&address, |page| page.address)
        .ok()
        .map(|at| pages[at])
}

#[repr(C)]
pub struct WrittenPageTracker {
    zeroes: PageContents,
    pub tables: PagemapFile,
    server_pid: i32,
    /// The page fault count at the last search of the page tables, plus the faults that have been accounted for since.
    accounted_faults: i64,
    wasted_comparisons: usize,
    /// Whether the list of written pages is known to be complete for the ranges being zeroed, so that `zero_range` need not check for faults.
    pub is_list_up_to_date: bool,
    /// Whether a written page did not fit into the list of written pages.
    pub has_overflowed: bool,
    pool: SnapshotArena,
    /// The code ranges whose original pages are not copied in advance, but read from the fork server once they are written.
    code: AddressRangeMap<()>,
    /// The pages that runs have written, each with its original contents, in ascending order of address.
    written_pages: ArrayVec<SavedPage, MAX_WRITTEN_PAGES>,
    /// The pages that held something other than zeroes when the worker started, in ascending order of address.
    original_pages: ArrayVec<SavedPage, MAX_SAVED_ORIGINAL_PAGES>,
}

pub fn page_addresses(range: Range<u64>) -> impl Iterator<Item = u64> {
    range.step_by(PAGE_BYTES as usize)
}

impl WrittenPageTracker {
    /// Prepares to track written pages. Returns whether they can be found on this system.
    pub fn start_tracking(&mut self, server: i32) -> bool {
        (self.tables, self.server_pid, self.pool) = (PagemapFile::open(), server, SnapshotArena::new(0));
        // SAFETY: no pointers. A huge page could replace small ones without a fault.
        let has_small_pages = unsafe { sys!(libc::SYS_prctl, libc::PR_SET_THP_DISABLE, 1i32) } == 0;
        has_small_pages && self.tables.can_detect_written_page(&raw const self.tables as u64) && page_fault_count() > 0
    }

    pub fn written_pages(&self) -> &[SavedPage] {
        &self.written_pages
    }

    pub fn original_pages(&self) -> &[SavedPage] {
        &self.original_pages
    }

    pub fn has_written_page_in(&self, range: &Range<u64>) -> bool {
        !page_indices_in_range(&self.written_pages, range).is_empty()
    }

    /// Reads a page from the fork server's memory. Returns whether that succeeded.
    fn read_page_from_server(&self, address: u64, into: *mut PageContents) -> bool {
        let mut path = ArrayString::<32>::new();
        let _ = write!(path, "/proc/{}/mem\0", self.server_pid);
        // SAFETY: a terminated path, and room for a page.
        unsafe {
            let memory = sys!(libc::SYS_open, path.as_ptr(), libc::O_RDONLY | libc::O_CLOEXEC);
            let len = sys!(libc::SYS_pread64, memory, into, PAGE_BYTES, address);
            sys!(libc::SYS_close, memory);
            len == PAGE_BYTES as isize
        }
    }

    /// The page at this address with the contents that it had when the worker started.
    pub fn original_page(&mut self, address: u64) -> SavedPage {
        // SAFETY: the layer's state lives as long as the process, and nothing writes this field.
        let contents = unsafe { &*core::ptr::from_ref(&self.zeroes) };
        match self.original_pages.binary_search_by_key(&address, |page| page.address) {
            Ok(at) => self.original_pages[at],
            Err(_) if self.code.value_and_end_at(address).0.is_none() => SavedPage { address, contents },
            Err(at) => {
                let room = self.pool.allocate_uninit(1);
                // SAFETY: the room that has been filled.
                let contents = self.read_page_from_server(address, room).then(|| unsafe { &*room });
                let page = SavedPage {
                    address,
                    contents: contents.unwrap_or_else(|| abandon_run()),
                };
                self.pool.make_read_only();
                self.original_pages
                    .try_insert(at, page)
                    .map_or_else(|_| abandon_run(), |()| page)
            }
        }
    }

    fn save_original_page(&mut self, address: u64) {
        // SAFETY: a readable page.
        let contents = &self
            .pool
            .store_copy(unsafe { core::slice::from_raw_parts(address as *const PageContents, 1) })[0];
        self.original_pages
            .try_push(SavedPage { address, contents })
            .unwrap_or_else(|_| abandon_run());
    }

    /// Saves the contents of a readable range that no run has written yet. Code is saved lazily: it can be very large, and runs patch few
    /// pages.
    pub fn save_original_pages(&mut self, range: Range<u64>, is_file: bool, is_code: bool) {
        let (tables, mut sample) = (self.tables, self.zeroes);
        if is_file
            && is_code
            && self.read_page_from_server(range.start, &mut sample)
            && self.code.set(range.clone(), Some(()))
        {
            tables.for_each_private_range(range, |found| {
                tables.for_each_unshared_page(found, |address| self.save_original_page(address))
            });
        } else if is_file {
            page_addresses(range).for_each(|address| self.save_original_page(address));
        } else {
            tables.for_each_private_range(range, |found| {
                page_addresses(found).for_each(|address| self.save_original_page(address))
            });
        }
    }

    /// Makes the saved original pages read-only, and sorts them. Must be called after a series of `save_original_pages` calls.
    pub fn seal_and_sort_original_pages(&mut self) {
        self.pool.make_read_only();
        self.original_pages.sort_unstable_by_key(|page| page.address);
    }

    /// Whether there were page faults since the last search, so that a written page may be missing from the list.
    pub fn has_new_page_faults(&self) -> bool {
        page_fault_count() != self.accounted_faults
    }

    /// Updates the list of written pages from the ranges that runs have `mapped`, and from the worker's `original` ones. Each newly written
    /// page has cost a fault, so the search ends once all faults are explained. That does not hold for a page that the fork server had too.
    pub fn refresh_written_pages(
        &mut self,
        mapped: impl Iterator<Item = Range<u64>>,
        original: impl Iterator<Item = Range<u64>>,
    ) {
        let (count, known) = (page_fault_count(), self.written_pages.len());
        if count == self.accounted_faults {
            return;
        }
        mapped.for_each(|range| self.scan_for_written_pages(range));
        if count != self.accounted_faults + (self.written_pages.len() - known) as i64 {
            original.for_each(|range| self.scan_for_written_pages(range));
        }
        self.accounted_faults = page_fault_count();
    }

    /// Accounts for the page faults in a range that a run has mapped, before it is unmapped, so that they cause no search for written
    /// pages.
    pub fn account_faults_before_unmap(&mut self, range: &Range<u64>) {
        if self.has_new_page_faults() {
            let mut pages = 0;
            self.tables
                .for_each_private_range(range.clone(), |found| pages += (found.end - found.start) / PAGE_BYTES);
            self.accounted_faults += pages as i64 - page_indices_in_range(&self.written_pages, range).len() as i64;
        }
    }

    /// Forces the next `refresh_written_pages` to search the page tables, because pages have moved without a fault.
    pub fn force_next_scan(&mut self) {
        self.accounted_faults = i64::MIN / 2;
    }

    /// Searches the page tables of a range, and adds its written pages to the list.
    pub fn scan_for_written_pages(&mut self, range: Range<u64>) {
        let (tables, known) = (self.tables, self.written_pages.len());
        tables.for_each_private_range(range, |range| {
            let is_known = page_indices_in_range(&self.written_pages[..known], &range).len() as u64 * PAGE_BYTES
                == range.end - range.start;
            let is_new = page_indices_in_range(&self.original_pages, &range).is_empty()
                && self.code.overlapping(&range).is_empty();
            match () {
                () if self.has_overflowed || is_known => {}
                () if is_new => page_addresses(range).for_each(|address| self.push_written_page(address, known)),
                () => tables.for_each_unshared_page(range, |address| self.push_written_page(address, known)),
            }
        });
        self.sort_if_pages_added(known);
    }

    /// Appends a page to the list of written pages, unless it is among the first `known` entries, which are sorted.
    fn push_written_page(&mut self, address: u64, known: usize) {
        if find_page_by_address(&self.written_pages[..known], address).is_none() {
            let page = self.original_page(address);
            self.has_overflowed |= self.written_pages.try_push(page).is_err();
        }
    }

    fn sort_if_pages_added(&mut self, known: usize) {
        if self.written_pages.len() > known {
            self.written_pages.sort_unstable_by_key(|page| page.address);
        }
    }

    /// Adds pages that are about to be written to the list of written pages.
    pub fn mark_pages_written(&mut self, pages: &[SavedPage]) {
        let known = self.written_pages.len();
        pages
            .iter()
            .for_each(|page| self.push_written_page(page.address, known));
        self.sort_if_pages_added(known);
    }

    /// Fills a writable range with zeroes. Returns false if its written pages are too many for the list.
    pub fn zero_range(&mut self, range: Range<u64>) -> bool {
        if !self.is_list_up_to_date && self.has_new_page_faults() {
            self.scan_for_written_pages(range.clone());
        }
        let known = self.written_pages.len();
        for index in page_indices_in_range(&self.original_pages, &range) {
            self.push_written_page(self.original_pages[index].address, known);
        }
        self.sort_if_pages_added(known);
        let pages = &self.written_pages[page_indices_in_range(&self.written_pages, &range)];
        if let [first, .., last] = pages
            && pages.len() > MAX_DIRECTLY_ZEROED_PAGES
        {
            let len = last.address + PAGE_BYTES - first.address;
            // SAFETY: a part of the run's own call. The pages stay in the list, so their next faults only cause a search.
            unsafe { sys!(libc::SYS_madvise, first.address, len, libc::MADV_DONTNEED) };
        } else {
            // SAFETY: writable pages.
            pages
                .iter()
                .for_each(|page| unsafe { (page.address as *mut PageContents).write_bytes(0, 1) });
        }
        !self.has_overflowed
    }

    /// Removes a range from the list of written pages after the kernel has dropped them. The range must have no saved original contents.
    pub fn forget_written_pages(&mut self, range: &Range<u64>) {
        self.written_pages
            .drain(page_indices_in_range(&self.written_pages, range));
    }

    /// Notes that a restore compared this many pages and found them unchanged, which counts towards replacing the worker.
    pub fn note_unchanged_pages(&mut self, count: usize) {
        self.wasted_comparisons += count.saturating_sub(ALLOWED_CLEAN_PAGES_PER_RESTORE);
    }

    /// Whether an earlier run has written so much that a new worker would be faster.
    pub fn is_slower_than_new_worker(&self) -> bool {
        self.wasted_comparisons > MAX_WASTED_PAGE_COMPARISONS
    }
}
