//! The address space of a run in place. Its mappings get the addresses that they would get in a forked run.
//!
//! Anonymous memory that a run has mapped stays mapped for the next run, which would otherwise fault on each of its pages. So there
//! are two maps: what the run has *wanted*, and what the kernel has. Whatever a run unmaps or protects itself faults as it should.
//!
//! Only the kernel knows where it would put a mapping. It is asked once for each request in each layout, after the leftovers of earlier
//! runs were removed.

mod restoring;

pub use restoring::Memory;

use super::control::{OWN, PAGE, abandon};
use super::pages::Pages;
use super::ranges::{CAPACITY, Piece, Ranges};
use crate::base::fixed_addresses::{RELOADED, STACK_END};
use crate::base::sys::sys;
use core::ops::Range;
use libc::{
    MAP_ANONYMOUS, MAP_FIXED, MAP_FIXED_NOREPLACE, MAP_NORESERVE, MAP_PRIVATE, PROT_NONE, PROT_READ, PROT_WRITE,
};

const ALL: Range<u64> = 0..1 << 47;
const WRITABLE: i32 = PROT_READ | PROT_WRITE;
const PLACEMENTS: usize = 1 << 10;

/// Where the contents of a mapping come from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Private anonymous memory that a run has mapped.
    Anonymous,
    /// A run has mapped a file or shared memory. It is unmapped when the run ends.
    File,
    /// Anonymous memory that the worker already had when it started.
    OriginalAnonymous,
    OriginalFile,
    /// Memory that the worker had when it started, but that is not restored: it is shared, unused, or the emulation layer's own.
    Kept,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Area {
    kind: Kind,
    protection: i32,
}

const RESERVED: Area = Area {
    kind: Kind::Anonymous,
    protection: PROT_NONE,
};

impl Area {
    fn is_original(&self) -> bool {
        !matches!(self.kind, Kind::Anonymous | Kind::File)
    }
}

/// The mappings of a snapshot.
#[derive(Clone, Copy, Default)]
struct Layout {
    pieces: &'static [Piece<Area>],
    heap_end: u64,
}

#[repr(C)]
pub struct AddressSpace {
    /// Whether the worker can no longer be restored. From then on the kernel's mappings are the run's, and calls go to the kernel.
    is_spent: bool,
    has_wide_vectors: bool,
    /// The current program break. The field `first_heap_end` is its value when the worker started.
    heap_end: u64,
    first_heap_end: u64,
    /// A cache of where the kernel puts mappings: a hash of an `mmap` request and the layout at the time, and the chosen address.
    placements: [(u64, u64); PLACEMENTS],
    wanted: Ranges<Area>,
    actual: Ranges<Area>,
    /// The ranges of the worker's initial memory whose contents are saved, so that they can be restored.
    tracked: Ranges<()>,
    /// The memory that was accessible to this run, and that the run has then made inaccessible.
    revoked: Ranges<()>,
    pub pages: Pages,
}

fn mix(value: u64) -> u64 {
    let product = u128::from(value ^ 0x2545_f491_4f6c_dd1d) * 0x9e37_79b9_7f4a_7c15;
    (product as u64 ^ (product >> 64) as u64).wrapping_mul(0xbf58_476d_1ce4_e5b9)
}

fn set<T: Copy + Eq>(ranges: &mut Ranges<T>, range: Range<u64>, value: Option<T>) {
    if !ranges.set(range, value) {
        abandon();
    }
}

/// The page-aligned range of a system call's address and length. `None` if the kernel would reject them.
fn pages_of(address: usize, len: usize) -> Option<Range<u64>> {
    let end = (address as u64).checked_add((len as u64).checked_next_multiple_of(PAGE)?)?;
    ((address as u64).is_multiple_of(PAGE) && len > 0 && end <= ALL.end).then_some(address as u64..end)
}

fn common<T>(piece: &Piece<T>, range: &Range<u64>) -> Range<u64> {
    piece.start.max(range.start)..piece.end.min(range.end)
}

impl AddressSpace {
    /// Reads the mappings of the process. If this system cannot report written pages, the worker cannot be restored: it makes one run,
    /// which benefits only from running threads as fibers.
    pub fn start(&mut self, server: i32) -> bool {
        // SAFETY: asks for the end of the heap.
        self.heap_end = unsafe { sys!(libc::SYS_brk, 0usize) } as u64;
        self.first_heap_end = self.heap_end;
        self.has_wide_vectors = crate::base::processor::has_avx2();
        let mut fits = true;
        crate::base::maps::each(|mapping| {
            let kind = match () {
                () if mapping.is_shared || OWN.contains(&mapping.range.start) => Kind::Kept,
                // The kernel still writes to the first copy of a program that has loaded itself again, which never reads it.
                () if RELOADED.get() && mapping.range.start >= STACK_END => Kind::Kept,
                () if mapping.name.starts_with(b"/") => Kind::OriginalFile,
                () => Kind::OriginalAnonymous,
            };
            let protection = mapping.protection;
            fits &= mapping.range.end > ALL.end || self.actual.set(mapping.range, Some(Area { kind, protection }));
            fits
        });
        self.wanted.replace(self.actual.pieces());
        if !self.pages.start(server) {
            self.spend();
        }
        fits && !self.wanted.pieces().is_empty()
    }

    pub fn is_spent(&self) -> bool {
        self.is_spent || self.pages.has_overflowed
    }

    /// Whether restoring a snapshot could change a part of this range of the worker's initial memory.
    pub fn is_restored(&self, range: &Range<u64>) -> bool {
        !self.tracked.overlapping(range).is_empty()
    }

    /// Gives up restoring this worker, so that it ends after the current run.
    pub fn spend(&mut self) {
        if !self.is_spent {
            self.remove_leftovers();
            self.is_spent = true;
            // SAFETY: allows huge pages again.
            unsafe { sys!(libc::SYS_prctl, libc::PR_SET_THP_DISABLE, 0i32) };
        }
    }

    /// The mapping that holds an address.
    pub fn mapping(&self, address: u64) -> Option<Range<u64>> {
        let piece = self.wanted.overlapping(&(address..address + 1)).first();
        piece.filter(|_| !self.is_spent).map(|piece| piece.start..piece.end)
    }

    /// Emulates a system call that changes mappings. If the call cannot be undone, gives up restoring the worker and returns `None`.
    pub fn emulate(&mut self, number: i64, arguments: [usize; 6], is_from_library: bool) -> Option<isize> {
        let [address, len, third, ..] = arguments;
        if self.wanted.pieces().len().max(self.actual.pieces().len()) > CAPACITY / 2 {
            self.spend();
        }
        let result = match number {
            libc::SYS_brk => return Some(self.move_break(address as u64) as isize),
            _ if self.is_spent => None,
            libc::SYS_mmap => self.map(arguments, is_from_library),
            libc::SYS_munmap => pages_of(address, len).and_then(|range| self.unmap(range)),
            libc::SYS_mprotect => pages_of(address, len).and_then(|range| self.protect(range, third as i32)),
            libc::SYS_madvise if len == 0 => Some(0),
            libc::SYS_madvise => pages_of(address, len).and_then(|range| self.advise(range, third as i32)),
            _ => self.remap(arguments),
        };
        if result.is_none() {
            self.spend();
        }
        result
    }

    fn has_original(&self, range: &Range<u64>) -> bool {
        self.wanted
            .overlapping(range)
            .iter()
            .any(|piece| piece.value.is_original())
    }

    /// Makes the kernel's mappings in a range match those that the run has requested. Unless `is_exact` is set, mappings left from earlier
    /// runs stay, and inaccessible memory need not be mapped.
    fn apply(&mut self, mut range: Range<u64>, is_exact: bool) {
        while !range.is_empty() {
            let ((wanted, wanted_end), (actual, actual_end)) =
                (self.wanted.at(range.start), self.actual.at(range.start));
            let part = range.start..range.end.min(wanted_end).min(actual_end);
            range.start = part.end;
            let is_inaccessible = |area: Area| area.protection == PROT_NONE;
            if wanted != actual
                && (is_exact || wanted.is_some_and(|wanted| actual.is_some() || !is_inaccessible(wanted)))
            {
                self.change(part, actual.is_some(), wanted);
            }
        }
    }

    /// Has the kernel map, protect or unmap a range.
    fn change(&mut self, range: Range<u64>, is_mapped: bool, area: Option<Area>) {
        const FLAGS: i32 = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_FIXED_NOREPLACE;
        let (start, len) = (range.start, range.end - range.start);
        if area.is_none() && !self.is_spent {
            self.pages.explain_faults(&range);
        }
        // SAFETY: the run has asked for it, or knows nothing of this memory.
        let result = unsafe {
            match area {
                Some(area) if is_mapped => sys!(libc::SYS_mprotect, start, len, area.protection),
                Some(area) => sys!(libc::SYS_mmap, start, len, area.protection, FLAGS, -1i32, 0usize),
                None => sys!(libc::SYS_munmap, start, len),
            }
        };
        if result < 0 {
            abandon();
        }
        if area.is_none() {
            self.pages.forget(&range);
        }
        set(&mut self.actual, range, area);
    }

    /// Unmaps what earlier runs have left, so that the kernel has exactly the mappings of this run.
    pub fn remove_leftovers(&mut self) {
        if !self.is_spent {
            self.apply(ALL, true);
        }
    }

    /// Records that the kernel has replaced everything in a range by the mapping `area`, or with `None` has unmapped it.
    fn note(&mut self, range: Range<u64>, area: Option<Area>) {
        self.pages.forget(&range);
        set(&mut self.actual, range.clone(), area);
        set(&mut self.wanted, range, area);
    }

    /// Emulates `mmap`. The C library reserves inaccessible memory only to `mprotect` a part of it at once, so the mapping waits for that
    /// call.
    fn map(&mut self, arguments: [usize; 6], is_from_library: bool) -> Option<isize> {
        const USUAL: i32 =
            MAP_FIXED | MAP_FIXED_NOREPLACE | MAP_NORESERVE | libc::MAP_STACK | libc::MAP_POPULATE | libc::MAP_32BIT;
        let [hint, len, protection, flags, fd, offset] = arguments;
        let (protection, flags) = (protection as i32, flags as i32);
        let is_fixed = flags & (MAP_FIXED | MAP_FIXED_NOREPLACE) != 0;
        let range = pages_of(if is_fixed { hint } else { 0 }, len)?;
        if is_fixed && !self.wanted.overlapping(&range).is_empty() {
            if flags & MAP_FIXED_NOREPLACE != 0 {
                return Some(-(libc::EEXIST as isize));
            }
            self.unmap(range.clone())?;
        }
        let kind = if flags & !USUAL == MAP_PRIVATE | MAP_ANONYMOUS {
            Kind::Anonymous
        } else {
            Kind::File
        };
        let area = Some(Area { kind, protection });
        let layout = self
            .wanted
            .pieces()
            .iter()
            .map(|piece| mix(piece.end).wrapping_sub(mix(piece.start)));
        let layout = if is_fixed { 0 } else { layout.fold(0, u64::wrapping_add) };
        let key = arguments[..4]
            .iter()
            .fold(layout, |key, argument| mix(key) ^ *argument as u64);
        let slot = mix(key) as usize % PLACEMENTS;
        let size = range.end - range.start;
        if let (Kind::Anonymous, (known, address)) = (kind, self.placements[slot])
            && known == key
        {
            set(&mut self.wanted, address..address + size, area);
            if protection != PROT_NONE || !is_from_library {
                self.apply(address..address + size, false);
            }
            return Some(address as isize);
        }
        self.apply(if is_fixed { range } else { ALL }, true);
        // SAFETY: the run's own call.
        let result = unsafe { sys!(libc::SYS_mmap, hint, len, protection, flags, fd, offset) };
        if let Ok(address) = u64::try_from(result) {
            self.placements[slot] = (key, address);
            self.note(address..address + size, area);
        }
        Some(result)
    }

    fn unmap(&mut self, range: Range<u64>) -> Option<isize> {
        if self.has_original(&range) {
            return None;
        }
        // Memory that the run has only reserved keeps the pages of earlier runs.
        let is_reserved = |piece: &Piece<Area>| piece.value == RESERVED;
        let is_in_use =
            !self.wanted.overlapping(&range).iter().all(is_reserved) || !self.revoked.overlapping(&range).is_empty();
        set(&mut self.wanted, range.clone(), None);
        if is_in_use {
            self.apply(range, true);
        }
        Some(0)
    }

    fn protect(&mut self, range: Range<u64>, protection: i32) -> Option<isize> {
        if protection & !(WRITABLE | libc::PROT_EXEC) != 0 || !self.wanted.covers(&range) {
            return None;
        }
        let pieces = self.wanted.overlapping(&range);
        if pieces.iter().any(|piece| piece.value.kind == Kind::Kept) {
            return None;
        }
        let whole = pieces.first()?.start..pieces.last()?.end;
        let mut at = range.start;
        while let (Some(area), end) = self.wanted.at(at)
            && at < range.end
        {
            let part = at..end.min(range.end);
            at = part.end;
            if protection == PROT_NONE && area.protection != PROT_NONE {
                set(&mut self.revoked, part.clone(), Some(()));
            }
            set(&mut self.wanted, part, Some(Area { protection, ..area }));
        }
        self.apply(whole, false);
        if protection & PROT_WRITE != 0 {
            self.track(range);
        }
        Some(0)
    }

    fn advise(&mut self, range: Range<u64>, advice: i32) -> Option<isize> {
        use libc::{MADV_DODUMP, MADV_DONTDUMP, MADV_FREE, MADV_HUGEPAGE, MADV_NOHUGEPAGE, MADV_NORMAL, MADV_WILLNEED};
        const MADV_GUARD_INSTALL: i32 = 102;
        // SAFETY: the run's own call.
        let ask_kernel = || unsafe { sys!(libc::SYS_madvise, range.start, range.end - range.start, advice) };
        let pieces = self.wanted.overlapping(&range);
        let is_writable = |area: Area| {
            matches!(area.kind, Kind::Anonymous | Kind::OriginalAnonymous) && area.protection & PROT_WRITE != 0
        };
        // A thread that ends discards its stack together with the guard page, which holds nothing.
        let is_guard = |piece: &&Piece<Area>| piece.value == RESERVED && self.revoked.overlapping(&range).is_empty();
        let guard = pieces.first().filter(is_guard);
        let written = guard.map_or(range.start, |guard| guard.end.min(range.end))..range.end;
        let can_be_zeroed = pieces
            .iter()
            .skip(guard.iter().count())
            .all(|piece| is_writable(piece.value));
        match advice {
            MADV_NORMAL..=MADV_WILLNEED | MADV_FREE | MADV_HUGEPAGE | MADV_NOHUGEPAGE | MADV_DONTDUMP | MADV_DODUMP => {
                Some(0)
            }
            // The C library then protects its guard pages in the old way.
            MADV_GUARD_INSTALL => Some(-(libc::EINVAL as isize)),
            libc::MADV_POPULATE_READ | libc::MADV_POPULATE_WRITE => Some(ask_kernel()),
            // The main thread's stack may have grown, so its range need not be covered.
            libc::MADV_DONTNEED if can_be_zeroed => self.pages.zero(written).then_some(0),
            libc::MADV_DONTNEED if !self.has_original(&range) => {
                self.apply(range.clone(), true);
                self.pages.forget(&range);
                Some(ask_kernel())
            }
            _ => None,
        }
    }

    fn remap(&mut self, [address, len, new_len, flags, ..]: [usize; 6]) -> Option<isize> {
        let old = pages_of(address, len)?;
        let (area, end) = self.wanted.at(old.start);
        if area?.is_original() || end < old.end || flags & !(libc::MREMAP_MAYMOVE as usize) != 0 {
            return None;
        }
        self.apply(ALL, true);
        // SAFETY: the run's own call.
        let result = unsafe { sys!(libc::SYS_mremap, address, len, new_len, flags) };
        // The kernel may keep the range as several mappings, which it could not move.
        if result == -(libc::EFAULT as isize) {
            abandon();
        }
        if let Some(new) = pages_of(result as usize, new_len) {
            self.note(old, None);
            self.note(new, area);
            self.pages.doubt();
        }
        Some(result)
    }

    /// Emulates `brk`, even in a worker that is no longer restored, since the kernel's own break has stayed where it was.
    fn move_break(&mut self, to: u64) -> u64 {
        let (old, new) = (
            self.heap_end.next_multiple_of(PAGE),
            to.min(ALL.end).next_multiple_of(PAGE),
        );
        let area = Some(Area {
            kind: Kind::Anonymous,
            protection: WRITABLE,
        });
        if to == 0 || new > old && !self.wanted.overlapping(&(old..new + PAGE)).is_empty() {
            return self.heap_end;
        }
        if to < self.first_heap_end {
            abandon();
        }
        self.heap_end = to;
        set(&mut self.wanted, old.min(new)..old.max(new), area.filter(|_| new > old));
        self.apply(old.min(new)..old.max(new), new < old);
        to
    }
}
