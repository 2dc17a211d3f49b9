//! Saves the memory of a paused run, and restores it.

use super::{
    EmulatedAddressSpace, MappingAttributes, MappingOrigin, PROT_READ_WRITE, SavedMappingLayout, USER_ADDRESS_RANGE,
    intersect_ranges, set_range_or_abandon,
};
use crate::base::region;
use crate::base::sys::sys;
use crate::in_place::control::{PAGE_BYTES, abandon_run};
use crate::in_place::pages::{self, PageContents, SavedPage};
use crate::in_place::pool::SnapshotArena;
use crate::in_place::ranges::RangeMapEntry;
use core::arch::x86_64::{__m256i, _mm256_or_si256, _mm256_testz_si256, _mm256_xor_si256};
use core::ops::Range;
use libc::{PROT_READ, PROT_WRITE};

/// The memory part of a snapshot: the layout of the mappings, and the contents of the changed pages.
#[derive(Clone, Copy, Default)]
pub struct MemorySnapshot {
    layout: SavedMappingLayout,
    /// The pages that differ from the worker's initial contents, in ascending order of address.
    pages: &'static [SavedPage],
}

/// Compares two pages, and returns a mask with a bit for each 64-byte line that differs.
fn differing_cache_lines(a: &PageContents, b: &PageContents, has_wide_vectors: bool) -> u64 {
    #[target_feature(enable = "avx2")]
    fn compare_pages_with_avx2(a: &PageContents, b: &PageContents) -> u64 {
        // SAFETY: plain bytes of the same size and a larger alignment.
        let [a, b] = [a, b].map(|page| unsafe { &*core::ptr::from_ref(page).cast::<[[__m256i; 2]; 64]>() });
        let mut lines = 0;
        for (a, b) in a.iter().zip(b).rev() {
            let bits = _mm256_or_si256(_mm256_xor_si256(a[0], b[0]), _mm256_xor_si256(a[1], b[1]));
            lines = lines << 1 | u64::from(_mm256_testz_si256(bits, bits) == 0);
        }
        lines
    }
    if has_wide_vectors {
        // SAFETY: the processor has them.
        return unsafe { compare_pages_with_avx2(a, b) };
    }
    let differs = |(a, b): (&[u64; 8], &[u64; 8])| a.iter().zip(b).fold(0, |bits, (a, b)| bits | a ^ b) != 0;
    a.0.iter()
        .zip(&b.0)
        .rfold(0, |lines, pair| lines << 1 | u64::from(differs(pair)))
}

/// The anonymous ranges that runs have mapped and may have written.
fn run_mapped_anonymous_ranges(actual: &[RangeMapEntry<MappingAttributes>]) -> impl Iterator<Item = Range<u64>> {
    let anonymous = actual
        .iter()
        .filter(|piece| piece.value.kind == MappingOrigin::Anonymous);
    anonymous.map(|piece| piece.start..piece.end)
}

/// The ranges of the worker's initial memory that runs may have written.
fn tracked_initial_ranges(tracked: &[RangeMapEntry<()>]) -> impl Iterator<Item = Range<u64>> {
    tracked.iter().map(|piece| piece.start..piece.end)
}

impl EmulatedAddressSpace {
    /// Saves the contents of the worker's initial memory in a range that is writable from now on, so that they can be restored.
    pub(super) fn save_initial_contents(&mut self, range: Range<u64>) {
        let mut has_kept = false;
        for piece in self.wanted.overlapping(&range) {
            let MappingAttributes { kind, protection } = piece.value;
            let mut rest = intersect_ranges(piece, &range);
            while matches!(kind, MappingOrigin::OriginalAnonymous | MappingOrigin::OriginalFile)
                && protection & PROT_WRITE != 0
                && !rest.is_empty()
            {
                let (tracked, end) = self.tracked.value_and_end_at(rest.start);
                let part = rest.start..end.min(rest.end);
                rest.start = part.end;
                if tracked.is_none() {
                    self.pages.save_original_pages(
                        part.clone(),
                        kind == MappingOrigin::OriginalFile,
                        protection & libc::PROT_EXEC != 0,
                    );
                    set_range_or_abandon(&mut self.tracked, part, Some(()));
                    has_kept = true;
                }
            }
        }
        if has_kept {
            self.pages.seal_and_sort_original_pages();
        }
    }

    /// Takes the first snapshot, of all writable memory. `on_stack` is an address in the main thread's stack, which grows without a system
    /// call.
    pub fn take_initial_snapshot(&mut self, on_stack: u64, pool: &mut SnapshotArena) -> MemorySnapshot {
        let mut bytes = 0;
        for piece in self.wanted.entries().iter().filter(|_| !self.is_unrestorable) {
            if piece.value.kind != MappingOrigin::Kept && piece.value.protection & PROT_WRITE != 0 {
                self.pages
                    .tables
                    .for_each_private_range(piece.start..piece.end, |found| bytes += found.end - found.start);
            }
        }
        if bytes / PAGE_BYTES > pages::MAX_INITIAL_PAGES {
            self.give_up_restoring();
        }
        if self.is_unrestorable {
            return MemorySnapshot::default();
        }
        self.save_initial_contents(USER_ADDRESS_RANGE);
        let mut limit = [0u64; 2];
        // SAFETY: the kernel fills the buffer.
        unsafe { sys!(libc::SYS_prlimit64, 0i32, libc::RLIMIT_STACK, 0usize, &raw mut limit) };
        let pieces = self.wanted.entries();
        let at = pieces.partition_point(|piece| piece.end <= on_stack);
        let lowest = pieces[at].end.saturating_sub(limit[0]) / PAGE_BYTES * PAGE_BYTES;
        let below = pieces[..at].last().map_or(0, |piece| piece.end);
        set_range_or_abandon(&mut self.tracked, lowest.max(below)..pieces[at].start, Some(()));
        self.snapshot_memory(pool, &MemorySnapshot::default())
            .unwrap_or_else(|| abandon_run())
    }

    fn refresh_written_pages(&mut self) {
        self.pages.refresh_written_pages(
            run_mapped_anonymous_ranges(self.actual.entries()),
            tracked_initial_ranges(self.tracked.entries()),
        );
    }

    /// Unmaps the files of the run that has ended, and finds the pages that it has written.
    pub fn clean_up_run(&mut self) {
        while let Some(piece) = self
            .actual
            .entries()
            .iter()
            .find(|piece| piece.value.kind == MappingOrigin::File)
            && !self.is_unrestorable
        {
            self.change_kernel_mapping(piece.start..piece.end, true, None);
        }
        if !self.is_unrestorable {
            self.refresh_written_pages();
        }
    }

    /// Adds the permissions `more` to the kernel's mapping at an address, if it lacks them.
    fn add_page_permissions(&mut self, address: u64, more: i32) {
        if let Some(piece) = self.actual.overlapping(&(address..address + 1)).first()
            && piece.value.protection & more != more
        {
            let protection = piece.value.protection | more;
            self.change_kernel_mapping(
                piece.start..piece.end,
                true,
                Some(MappingAttributes {
                    protection,
                    ..piece.value
                }),
            );
        }
    }

    /// Makes all written pages readable.
    fn make_written_pages_readable(&mut self) {
        let mut at = 0;
        while let Some(piece) = self
            .actual
            .overlapping(&(at..USER_ADDRESS_RANGE.end))
            .iter()
            .find(|piece| piece.value.protection & PROT_READ == 0)
        {
            at = piece.end;
            if self.pages.has_written_page_in(&(piece.start..piece.end)) {
                self.add_page_permissions(piece.start, PROT_READ);
            }
        }
    }

    /// Saves the memory that the paused run has changed, if it can be restored. Pages that equal those of the `parent` snapshot are shared.
    pub fn snapshot_memory(&mut self, pool: &mut SnapshotArena, parent: &MemorySnapshot) -> Option<MemorySnapshot> {
        if self.is_unrestorable
            || self
                .wanted
                .entries()
                .iter()
                .any(|piece| piece.value.kind == MappingOrigin::File)
        {
            return None;
        }
        self.refresh_written_pages();
        if self.is_unrestorable() {
            return None;
        }
        self.make_written_pages_readable();
        let unused = region::unused();
        let (list, mut count) = (pool.allocate_uninit::<SavedPage>(self.pages.written_pages().len()), 0);
        for page in self.pages.written_pages() {
            // SAFETY: a readable page, and room for all of them.
            unsafe {
                let is_like = |known: &SavedPage| {
                    differing_cache_lines(page.current_contents(), known.contents, self.has_avx2) == 0
                };
                let contents = match pages::find_page_by_address(parent.pages, page.address).filter(is_like) {
                    Some(same) => same.contents,
                    None if unused.contains(&page.address) || is_like(page) => continue,
                    None => &pool.store_copy(core::slice::from_ref(page.current_contents()))[0],
                };
                list.add(count).write(SavedPage { contents, ..*page });
                count += 1;
            }
        }
        self.sync_kernel_mappings(USER_ADDRESS_RANGE, false);
        let memory = MemorySnapshot {
            layout: SavedMappingLayout {
                pieces: pool.store_copy(self.wanted.entries()),
                heap_end: self.heap_end,
            },
            // SAFETY: the pages that were just listed.
            pages: unsafe { core::slice::from_raw_parts(list, count) },
        };
        (!self.is_unrestorable() && self.revoked.entries().is_empty()).then_some(memory)
    }

    /// Restores the memory of a snapshot. `clean_up_run` must have been called for the previous run.
    pub fn restore_memory(&mut self, memory: &MemorySnapshot) {
        if self.is_unrestorable {
            return;
        }
        self.wanted.replace_entries(memory.layout.pieces);
        self.revoked.replace_entries(&[]);
        self.heap_end = memory.layout.heap_end;
        self.sync_kernel_mappings(USER_ADDRESS_RANGE, false);
        self.pages.mark_pages_written(memory.pages);
        if self.is_unrestorable() {
            abandon_run();
        }
        self.make_written_pages_readable();
        let (mut own, mut unchanged) = (memory.pages.iter().peekable(), 0);
        // Other kinds of run may need far more of the runtime's memory than the last one did.
        let unused = region::unused();
        for index in 0..self.pages.written_pages().len() {
            let original = self.pages.written_pages()[index];
            let own = own.next_if(|own| own.address == original.address);
            if own.is_none() && unused.contains(&original.address) {
                continue;
            }
            let page = own.unwrap_or(&original);
            // SAFETY: a readable page, which is made writable. Lines that are equal stay clean in the cache.
            unsafe {
                let mut lines = differing_cache_lines(page.current_contents(), page.contents, self.has_avx2);
                match lines {
                    0 => unchanged += usize::from(own.is_none()),
                    _ => self.add_page_permissions(page.address, PROT_READ_WRITE),
                }
                while lines != 0 {
                    let line = lines.trailing_zeros() as usize;
                    (*(page.address as *mut PageContents)).0[line] = page.contents.0[line];
                    lines &= lines - 1;
                }
            }
        }
        self.pages.note_unchanged_pages(unchanged);
        self.sync_kernel_mappings(USER_ADDRESS_RANGE, false);
    }

    /// Finds an address at which the memory or the kernel's mappings differ from a snapshot. It examines every page that exists, whether or
    /// not the page is known to be written.
    pub fn find_unrestored_byte(&mut self, memory: &MemorySnapshot) -> Option<u64> {
        if self.is_unrestorable {
            return None;
        }
        let mut found = None;
        let mut compare = |page: SavedPage| {
            let is_readable = self
                .actual
                .value_and_end_at(page.address)
                .0
                .is_none_or(|area| area.protection & PROT_READ != 0);
            let page = pages::find_page_by_address(memory.pages, page.address).unwrap_or(page);
            // SAFETY: a readable page.
            let lines =
                is_readable.then(|| differing_cache_lines(unsafe { page.current_contents() }, page.contents, false));
            let line = lines.filter(|lines| *lines != 0).map(u64::trailing_zeros);
            found = found.or(line.map(|line| page.address + u64::from(line) * 64));
        };
        for range in
            tracked_initial_ranges(self.tracked.entries()).chain(run_mapped_anonymous_ranges(self.actual.entries()))
        {
            let (tables, known) = (self.pages.tables, &mut self.pages);
            tables.for_each_private_range(range, |found| {
                pages::page_addresses(found).for_each(|address| compare(known.original_page(address)))
            });
        }
        self.pages
            .original_pages()
            .iter()
            .chain(memory.pages)
            .for_each(|page| compare(*page));
        crate::base::maps::each(|mapping| {
            let differs = |piece: &&RangeMapEntry<MappingAttributes>| {
                piece.value.kind != MappingOrigin::Kept && piece.value.protection != mapping.protection
            };
            found = found.or(self
                .wanted
                .overlapping(&mapping.range)
                .iter()
                .find(differs)
                .map(|piece| piece.start));
            true
        });
        found
    }
}
