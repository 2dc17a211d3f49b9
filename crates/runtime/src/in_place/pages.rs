//! Finds the pages that in-place runs have written, and keeps their initial contents.
//!
//! A worker is a fork, so its first write to any page is a fault that the kernel counts. The page tables are searched only if that
//! count has risen. A page that was ever written stays in the list of *written* pages, and is compared at every reset.

use super::control::{PAGE, abandon};
use super::page_tables::{PageTables, faults};
use super::pool::Pool;
use super::ranges::Ranges;
use crate::base::sys::sys;
use arrayvec::{ArrayString, ArrayVec};
use core::fmt::Write;
use core::ops::Range;

/// The maximum number of written pages. If runs write more, the worker is not restored and ends after the run.
const MAX_WRITTEN: usize = 1 << 14;
/// A worker that starts with more pages than this makes only one run, since it would need a second copy of them.
pub const MAX_FIRST_PAGES: u64 = 1 << 15;
const MAX_ORIGINALS: usize = 1 << 17;
/// Comparing this many unchanged pages costs about as much as a new worker.
const MAX_WASTE: usize = 1 << 16;
/// The number of unchanged pages per restore that does not count as waste, since a new worker would soon have as many.
const USUAL_WASTE: usize = 512;
/// A range with more written pages than this is zeroed by the kernel instead of directly. An allocator may discard it again and again, and
/// only the kernel knows which pages were used in between.
const MAX_ZEROED: usize = 256;

#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(C, align(4096))]
pub struct Contents(pub [[u64; 8]; 64]);

/// The address of a page, and the contents to which it is restored.
#[derive(Clone, Copy)]
pub struct Page {
    pub address: u64,
    pub contents: &'static Contents,
}

impl Page {
    /// The current contents of the page in memory.
    ///
    /// # Safety
    /// The page is readable.
    pub unsafe fn present(&self) -> &'static Contents {
        // SAFETY: the caller's promise.
        unsafe { &*(self.address as *const Contents) }
    }
}

/// The index range of the pages in a sorted list that lie in an address range.
fn within(pages: &[Page], range: &Range<u64>) -> Range<usize> {
    let index = |address: u64| pages.partition_point(|page| page.address < address);
    index(range.start)..index(range.end)
}

/// The page at an address in an ascending list.
pub fn find(pages: &[Page], address: u64) -> Option<Page> {
    pages
        .binary_search_by_key(&address, |page| page.address)
        .ok()
        .map(|at| pages[at])
}

#[repr(C)]
pub struct Pages {
    zeroes: Contents,
    pub tables: PageTables,
    server: i32,
    /// The page fault count at the last search of the page tables, plus the faults that have been accounted for since.
    faults: i64,
    waste: usize,
    /// Whether the list of written pages is known to be complete for the ranges being zeroed, so that `zero` need not check for faults.
    pub is_current: bool,
    /// Whether a written page did not fit into the list of written pages.
    pub has_overflowed: bool,
    pool: Pool,
    /// The code ranges whose original pages are not copied in advance, but read from the fork server once they are written.
    code: Ranges<()>,
    /// The written pages with their original contents, ascending.
    written: ArrayVec<Page, MAX_WRITTEN>,
    /// The pages that were not zeroes when the worker began, ascending.
    originals: ArrayVec<Page, MAX_ORIGINALS>,
}

pub fn addresses(range: Range<u64>) -> impl Iterator<Item = u64> {
    range.step_by(PAGE as usize)
}

impl Pages {
    /// Prepares to track written pages. Returns whether they can be found on this system.
    pub fn start(&mut self, server: i32) -> bool {
        (self.tables, self.server, self.pool) = (PageTables::open(), server, Pool::new(0));
        // SAFETY: no pointers. A huge page could replace small ones without a fault.
        let has_small_pages = unsafe { sys!(libc::SYS_prctl, libc::PR_SET_THP_DISABLE, 1i32) } == 0;
        has_small_pages && self.tables.show(&raw const self.tables as u64) && faults() > 0
    }

    pub fn written(&self) -> &[Page] {
        &self.written
    }

    pub fn originals(&self) -> &[Page] {
        &self.originals
    }

    pub fn has_written(&self, range: &Range<u64>) -> bool {
        !within(&self.written, range).is_empty()
    }

    /// Reads a page from the fork server's memory. Returns whether that succeeded.
    fn fetch(&self, address: u64, into: *mut Contents) -> bool {
        let mut path = ArrayString::<32>::new();
        let _ = write!(path, "/proc/{}/mem\0", self.server);
        // SAFETY: a terminated path, and room for a page.
        unsafe {
            let memory = sys!(libc::SYS_open, path.as_ptr(), libc::O_RDONLY | libc::O_CLOEXEC);
            let len = sys!(libc::SYS_pread64, memory, into, PAGE, address);
            sys!(libc::SYS_close, memory);
            len == PAGE as isize
        }
    }

    /// The original contents of a page.
    pub fn original(&mut self, address: u64) -> Page {
        // SAFETY: the layer's state lives as long as the process, and nothing writes this field.
        let contents = unsafe { &*core::ptr::from_ref(&self.zeroes) };
        match self.originals.binary_search_by_key(&address, |page| page.address) {
            Ok(at) => self.originals[at],
            Err(_) if self.code.at(address).0.is_none() => Page { address, contents },
            Err(at) => {
                let room = self.pool.room(1);
                // SAFETY: the room that has been filled.
                let contents = self.fetch(address, room).then(|| unsafe { &*room });
                let page = Page {
                    address,
                    contents: contents.unwrap_or_else(|| abandon()),
                };
                self.pool.seal();
                self.originals
                    .try_insert(at, page)
                    .map_or_else(|_| abandon(), |()| page)
            }
        }
    }

    fn keep_original(&mut self, address: u64) {
        // SAFETY: a readable page.
        let contents = &self
            .pool
            .keep(unsafe { core::slice::from_raw_parts(address as *const Contents, 1) })[0];
        self.originals
            .try_push(Page { address, contents })
            .unwrap_or_else(|_| abandon());
    }

    /// Saves the contents of a readable range that no run has written yet. Code is saved lazily: it can be very large, and runs patch few
    /// pages.
    pub fn keep_originals(&mut self, range: Range<u64>, is_file: bool, is_code: bool) {
        let (tables, mut sample) = (self.tables, self.zeroes);
        if is_file && is_code && self.fetch(range.start, &mut sample) && self.code.set(range.clone(), Some(())) {
            tables.each_private(range, |found| {
                tables.each_exclusive(found, |address| self.keep_original(address))
            });
        } else if is_file {
            addresses(range).for_each(|address| self.keep_original(address));
        } else {
            tables.each_private(range, |found| {
                addresses(found).for_each(|address| self.keep_original(address))
            });
        }
    }

    /// Seals and sorts the saved original pages. Must be called after a series of `keep_originals` calls.
    pub fn seal_originals(&mut self) {
        self.pool.seal();
        self.originals.sort_unstable_by_key(|page| page.address);
    }

    /// Whether there were page faults since the last search, so that a written page may be missing from the list.
    pub fn has_faulted(&self) -> bool {
        faults() != self.faults
    }

    /// Updates the list of written pages from the ranges that runs have `mapped`, and from the worker's `original` ones. Each newly written
    /// page has cost a fault, so the search ends once all faults are explained. That does not hold for a page that the fork server had too.
    pub fn refresh(&mut self, mapped: impl Iterator<Item = Range<u64>>, original: impl Iterator<Item = Range<u64>>) {
        let (count, known) = (faults(), self.written.len());
        if count == self.faults {
            return;
        }
        mapped.for_each(|range| self.find_written(range));
        if count != self.faults + (self.written.len() - known) as i64 {
            original.for_each(|range| self.find_written(range));
        }
        self.faults = faults();
    }

    /// Accounts for the faults in a range that a run has mapped, before it is unmapped.
    pub fn explain_faults(&mut self, range: &Range<u64>) {
        if self.has_faulted() {
            let mut pages = 0;
            self.tables
                .each_private(range.clone(), |found| pages += (found.end - found.start) / PAGE);
            self.faults += pages as i64 - within(&self.written, range).len() as i64;
        }
    }

    /// Forces the next `refresh` to search the page tables, because pages have moved without a fault.
    pub fn doubt(&mut self) {
        self.faults = i64::MIN / 2;
    }

    /// Searches the page tables of a range, and adds its written pages to the list.
    pub fn find_written(&mut self, range: Range<u64>) {
        let (tables, known) = (self.tables, self.written.len());
        tables.each_private(range, |range| {
            let is_known = within(&self.written[..known], &range).len() as u64 * PAGE == range.end - range.start;
            let is_new = within(&self.originals, &range).is_empty() && self.code.overlapping(&range).is_empty();
            match () {
                () if self.has_overflowed || is_known => {}
                () if is_new => addresses(range).for_each(|address| self.push(address, known)),
                () => tables.each_exclusive(range, |address| self.push(address, known)),
            }
        });
        self.sort(known);
    }

    /// Appends a page to the list of written pages, unless it is among the first `known` entries, which are sorted.
    fn push(&mut self, address: u64, known: usize) {
        if find(&self.written[..known], address).is_none() {
            let page = self.original(address);
            self.has_overflowed |= self.written.try_push(page).is_err();
        }
    }

    fn sort(&mut self, known: usize) {
        if self.written.len() > known {
            self.written.sort_unstable_by_key(|page| page.address);
        }
    }

    /// Adds pages that are about to be written to the list of written pages.
    pub fn add(&mut self, pages: &[Page]) {
        let known = self.written.len();
        pages.iter().for_each(|page| self.push(page.address, known));
        self.sort(known);
    }

    /// Fills a writable range with zeroes. Returns false if its written pages are too many for the list.
    pub fn zero(&mut self, range: Range<u64>) -> bool {
        if !self.is_current && self.has_faulted() {
            self.find_written(range.clone());
        }
        let known = self.written.len();
        for index in within(&self.originals, &range) {
            self.push(self.originals[index].address, known);
        }
        self.sort(known);
        let pages = &self.written[within(&self.written, &range)];
        if let [first, .., last] = pages
            && pages.len() > MAX_ZEROED
        {
            let len = last.address + PAGE - first.address;
            // SAFETY: a part of the run's own call. The pages stay in the list, so their next faults only cause a search.
            unsafe { sys!(libc::SYS_madvise, first.address, len, libc::MADV_DONTNEED) };
        } else {
            // SAFETY: writable pages.
            pages
                .iter()
                .for_each(|page| unsafe { (page.address as *mut Contents).write_bytes(0, 1) });
        }
        !self.has_overflowed
    }

    /// Removes a range from the list of written pages after the kernel has dropped them. The range must have no saved original contents.
    pub fn forget(&mut self, range: &Range<u64>) {
        self.written.drain(within(&self.written, range));
    }

    /// Notes that a restore compared this many pages and found them unchanged, which counts towards replacing the worker.
    pub fn note_unchanged(&mut self, count: usize) {
        self.waste += count.saturating_sub(USUAL_WASTE);
    }

    /// Whether an earlier run has written so much that a new worker would be faster.
    pub fn is_wasteful(&self) -> bool {
        self.waste > MAX_WASTE
    }
}
