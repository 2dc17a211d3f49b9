//! Saves the memory of a paused run, and restores it.

use super::{ALL, AddressSpace, Area, Kind, Layout, WRITABLE, common, set};
use crate::base::region;
use crate::base::sys::sys;
use crate::in_place::control::{PAGE, abandon};
use crate::in_place::pages::{self, Contents, Page};
use crate::in_place::pool::Pool;
use crate::in_place::ranges::Piece;
use core::arch::x86_64::{__m256i, _mm256_or_si256, _mm256_testz_si256, _mm256_xor_si256};
use core::ops::Range;
use libc::{PROT_READ, PROT_WRITE};

/// The memory of a snapshot.
#[derive(Clone, Copy, Default)]
pub struct Memory {
    layout: Layout,
    /// The pages that differ from the worker's initial contents, in ascending order of address.
    pages: &'static [Page],
}

/// Compares two pages, and returns a mask with a bit for each 64-byte line that differs.
fn changed_lines(a: &Contents, b: &Contents, has_wide_vectors: bool) -> u64 {
    #[target_feature(enable = "avx2")]
    fn with_wide_vectors(a: &Contents, b: &Contents) -> u64 {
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
        return unsafe { with_wide_vectors(a, b) };
    }
    let differs = |(a, b): (&[u64; 8], &[u64; 8])| a.iter().zip(b).fold(0, |bits, (a, b)| bits | a ^ b) != 0;
    a.0.iter()
        .zip(&b.0)
        .rfold(0, |lines, pair| lines << 1 | u64::from(differs(pair)))
}

/// The anonymous ranges that runs have mapped and may have written.
fn mapped(actual: &[Piece<Area>]) -> impl Iterator<Item = Range<u64>> {
    let anonymous = actual.iter().filter(|piece| piece.value.kind == Kind::Anonymous);
    anonymous.map(|piece| piece.start..piece.end)
}

/// The ranges of the worker's initial memory that runs may have written.
fn original(tracked: &[Piece<()>]) -> impl Iterator<Item = Range<u64>> {
    tracked.iter().map(|piece| piece.start..piece.end)
}

impl AddressSpace {
    /// Saves the contents of the worker's initial memory in a range that is writable from now on, so that they can be restored.
    pub(super) fn track(&mut self, range: Range<u64>) {
        let mut has_kept = false;
        for piece in self.wanted.overlapping(&range) {
            let Area { kind, protection } = piece.value;
            let mut rest = common(piece, &range);
            while matches!(kind, Kind::OriginalAnonymous | Kind::OriginalFile)
                && protection & PROT_WRITE != 0
                && !rest.is_empty()
            {
                let (tracked, end) = self.tracked.at(rest.start);
                let part = rest.start..end.min(rest.end);
                rest.start = part.end;
                if tracked.is_none() {
                    self.pages.keep_originals(
                        part.clone(),
                        kind == Kind::OriginalFile,
                        protection & libc::PROT_EXEC != 0,
                    );
                    set(&mut self.tracked, part, Some(()));
                    has_kept = true;
                }
            }
        }
        if has_kept {
            self.pages.seal_originals();
        }
    }

    /// Takes the first snapshot, of all writable memory. `on_stack` is an address in the main thread's stack, which grows without a system
    /// call.
    pub fn save_original(&mut self, on_stack: u64, pool: &mut Pool) -> Memory {
        let mut bytes = 0;
        for piece in self.wanted.pieces().iter().filter(|_| !self.is_spent) {
            if piece.value.kind != Kind::Kept && piece.value.protection & PROT_WRITE != 0 {
                self.pages
                    .tables
                    .each_private(piece.start..piece.end, |found| bytes += found.end - found.start);
            }
        }
        if bytes / PAGE > pages::MAX_FIRST_PAGES {
            self.spend();
        }
        if self.is_spent {
            return Memory::default();
        }
        self.track(ALL);
        let mut limit = [0u64; 2];
        // SAFETY: the kernel fills the buffer.
        unsafe { sys!(libc::SYS_prlimit64, 0i32, libc::RLIMIT_STACK, 0usize, &raw mut limit) };
        let pieces = self.wanted.pieces();
        let at = pieces.partition_point(|piece| piece.end <= on_stack);
        let lowest = pieces[at].end.saturating_sub(limit[0]) / PAGE * PAGE;
        let below = pieces[..at].last().map_or(0, |piece| piece.end);
        set(&mut self.tracked, lowest.max(below)..pieces[at].start, Some(()));
        self.save(pool, &Memory::default()).unwrap_or_else(|| abandon())
    }

    fn refresh(&mut self) {
        self.pages
            .refresh(mapped(self.actual.pieces()), original(self.tracked.pieces()));
    }

    /// Unmaps the files of the run that has ended, and finds the pages that it has written.
    pub fn conclude(&mut self) {
        while let Some(piece) = self.actual.pieces().iter().find(|piece| piece.value.kind == Kind::File)
            && !self.is_spent
        {
            self.change(piece.start..piece.end, true, None);
        }
        if !self.is_spent {
            self.refresh();
        }
    }

    /// Adds the permissions `more` to the kernel's mapping at an address, if it lacks them.
    fn permit(&mut self, address: u64, more: i32) {
        if let Some(piece) = self.actual.overlapping(&(address..address + 1)).first()
            && piece.value.protection & more != more
        {
            let protection = piece.value.protection | more;
            self.change(
                piece.start..piece.end,
                true,
                Some(Area {
                    protection,
                    ..piece.value
                }),
            );
        }
    }

    /// Makes all written pages readable.
    fn permit_reading(&mut self) {
        let mut at = 0;
        while let Some(piece) = self
            .actual
            .overlapping(&(at..ALL.end))
            .iter()
            .find(|piece| piece.value.protection & PROT_READ == 0)
        {
            at = piece.end;
            if self.pages.has_written(&(piece.start..piece.end)) {
                self.permit(piece.start, PROT_READ);
            }
        }
    }

    /// Saves the memory that the paused run has changed, if it can be restored. Pages that equal those of the `parent` snapshot are shared.
    pub fn save(&mut self, pool: &mut Pool, parent: &Memory) -> Option<Memory> {
        if self.is_spent || self.wanted.pieces().iter().any(|piece| piece.value.kind == Kind::File) {
            return None;
        }
        self.refresh();
        if self.is_spent() {
            return None;
        }
        self.permit_reading();
        let unused = region::unused();
        let (list, mut count) = (pool.room::<Page>(self.pages.written().len()), 0);
        for page in self.pages.written() {
            // SAFETY: a readable page, and room for all of them.
            unsafe {
                let is_like = |known: &Page| changed_lines(page.present(), known.contents, self.has_wide_vectors) == 0;
                let contents = match pages::find(parent.pages, page.address).filter(is_like) {
                    Some(same) => same.contents,
                    None if unused.contains(&page.address) || is_like(page) => continue,
                    None => &pool.keep(core::slice::from_ref(page.present()))[0],
                };
                list.add(count).write(Page { contents, ..*page });
                count += 1;
            }
        }
        self.apply(ALL, false);
        let memory = Memory {
            layout: Layout {
                pieces: pool.keep(self.wanted.pieces()),
                heap_end: self.heap_end,
            },
            // SAFETY: the pages that were just listed.
            pages: unsafe { core::slice::from_raw_parts(list, count) },
        };
        (!self.is_spent() && self.revoked.pieces().is_empty()).then_some(memory)
    }

    /// Restores the memory of a snapshot. `conclude` must have been called for the previous run.
    pub fn restore(&mut self, memory: &Memory) {
        if self.is_spent {
            return;
        }
        self.wanted.replace(memory.layout.pieces);
        self.revoked.replace(&[]);
        self.heap_end = memory.layout.heap_end;
        self.apply(ALL, false);
        self.pages.add(memory.pages);
        if self.is_spent() {
            abandon();
        }
        self.permit_reading();
        let (mut own, mut unchanged) = (memory.pages.iter().peekable(), 0);
        // Other kinds of run may need far more of the runtime's memory than the last one did.
        let unused = region::unused();
        for index in 0..self.pages.written().len() {
            let original = self.pages.written()[index];
            let own = own.next_if(|own| own.address == original.address);
            if own.is_none() && unused.contains(&original.address) {
                continue;
            }
            let page = own.unwrap_or(&original);
            // SAFETY: a readable page, which is made writable. Lines that are equal stay clean in the cache.
            unsafe {
                let mut lines = changed_lines(page.present(), page.contents, self.has_wide_vectors);
                match lines {
                    0 => unchanged += usize::from(own.is_none()),
                    _ => self.permit(page.address, WRITABLE),
                }
                while lines != 0 {
                    let line = lines.trailing_zeros() as usize;
                    (*(page.address as *mut Contents)).0[line] = page.contents.0[line];
                    lines &= lines - 1;
                }
            }
        }
        self.pages.note_unchanged(unchanged);
        self.apply(ALL, false);
    }

    /// Finds an address at which the memory or the kernel's mappings differ from a snapshot. It examines every page that exists, whether or
    /// not the page is known to be written.
    pub fn difference(&mut self, memory: &Memory) -> Option<u64> {
        if self.is_spent {
            return None;
        }
        let mut found = None;
        let mut compare = |page: Page| {
            let is_readable = self
                .actual
                .at(page.address)
                .0
                .is_none_or(|area| area.protection & PROT_READ != 0);
            let page = pages::find(memory.pages, page.address).unwrap_or(page);
            // SAFETY: a readable page.
            let lines = is_readable.then(|| changed_lines(unsafe { page.present() }, page.contents, false));
            let line = lines.filter(|lines| *lines != 0).map(u64::trailing_zeros);
            found = found.or(line.map(|line| page.address + u64::from(line) * 64));
        };
        for range in original(self.tracked.pieces()).chain(mapped(self.actual.pieces())) {
            let (tables, known) = (self.pages.tables, &mut self.pages);
            tables.each_private(range, |found| {
                pages::addresses(found).for_each(|address| compare(known.original(address)))
            });
        }
        self.pages
            .originals()
            .iter()
            .chain(memory.pages)
            .for_each(|page| compare(*page));
        crate::base::maps::each(|mapping| {
            let differs =
                |piece: &&Piece<Area>| piece.value.kind != Kind::Kept && piece.value.protection != mapping.protection;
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
