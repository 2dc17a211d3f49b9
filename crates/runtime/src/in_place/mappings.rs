//! The address space of a run in place. Its mappings get the addresses that they would get in a forked run.
//!
//! Anonymous memory that a run has mapped stays mapped for the next run, which would otherwise fault on each of its pages. So there
//! are two maps: what the run has *wanted*, and what the kernel has. Whatever a run unmaps or protects itself faults as it should.
//!
//! Only the kernel knows where it would put a mapping. It is asked once for each request in each layout, after the leftovers of earlier
//! runs were removed.

mod restoring;

pub use restoring::MemorySnapshot;

use super::control::{EMULATION_MEMORY_RANGE, PAGE_BYTES, abandon_run};
use super::pages::WrittenPageTracker;
use super::ranges::{AddressRangeMap, MAX_RANGE_MAP_ENTRIES, RangeMapEntry};
use crate::base::fixed_addresses::{RELOADED_AT_FIXED_ADDRESSES, STACK_END};
use crate::base::sys::sys;
use core::ops::Range;
use libc::{
    MAP_ANONYMOUS, MAP_FIXED, MAP_FIXED_NOREPLACE, MAP_NORESERVE, MAP_PRIVATE, PROT_NONE, PROT_READ, PROT_WRITE,
};

const USER_ADDRESS_RANGE: Range<u64> = 0..1 << 47;
const PROT_READ_WRITE: i32 = PROT_READ | PROT_WRITE;
const MMAP_ADDRESS_CACHE_SLOTS: usize = 1 << 10;

/// Where the contents of a mapping come from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MappingOrigin {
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
pub struct MappingAttributes {
    kind: MappingOrigin,
    protection: i32,
}

const RESERVED_MAPPING: MappingAttributes = MappingAttributes {
    kind: MappingOrigin::Anonymous,
    protection: PROT_NONE,
};

impl MappingAttributes {
    fn is_from_worker_start(&self) -> bool {
        !matches!(self.kind, MappingOrigin::Anonymous | MappingOrigin::File)
    }
}

/// The memory mappings and the program break at the time of a snapshot.
#[derive(Clone, Copy, Default)]
struct SavedMappingLayout {
    pieces: &'static [RangeMapEntry<MappingAttributes>],
    heap_end: u64,
}

#[repr(C)]
pub struct EmulatedAddressSpace {
    /// Whether the worker can no longer be restored. From then on the kernel's mappings are the run's, and calls go to the kernel.
    is_unrestorable: bool,
    has_avx2: bool,
    /// The current program break. The next field holds its value when the worker started.
    heap_end: u64,
    first_heap_end: u64,
    /// A cache of where the kernel puts mappings: a hash of an `mmap` request and the layout at the time, and the chosen address.
    mmap_address_cache: [(u64, u64); MMAP_ADDRESS_CACHE_SLOTS],
    wanted: AddressRangeMap<MappingAttributes>,
    actual: AddressRangeMap<MappingAttributes>,
    /// The ranges of the worker's initial memory whose contents are saved, so that they can be restored.
    tracked: AddressRangeMap<()>,
    /// The memory that was accessible to this run, and that the run has then made inaccessible.
    revoked: AddressRangeMap<()>,
    pub pages: WrittenPageTracker,
}

fn mix_hash_bits(value: u64) -> u64 {
    let product = u128::from(value ^ 0x2545_f491_4f6c_dd1d) * 0x9e37_79b9_7f4a_7c15;
    (product as u64 ^ (product >> 64) as u64).wrapping_mul(0xbf58_476d_1ce4_e5b9)
}

fn set_range_or_abandon<T: Copy + Eq>(ranges: &mut AddressRangeMap<T>, range: Range<u64>, value: Option<T>) {
    if !ranges.set(range, value) {
        abandon_run();
    }
}

/// The page-aligned range of a system call's address and length. `None` if the kernel would reject them.
fn page_aligned_range(address: usize, len: usize) -> Option<Range<u64>> {
    let end = (address as u64).checked_add((len as u64).checked_next_multiple_of(PAGE_BYTES)?)?;
    ((address as u64).is_multiple_of(PAGE_BYTES) && len > 0 && end <= USER_ADDRESS_RANGE.end)
        .then_some(address as u64..end)
}

fn intersect_ranges<T>(piece: &RangeMapEntry<T>, range: &Range<u64>) -> Range<u64> {
    piece.start.max(range.start)..piece.end.min(range.end)
}

impl EmulatedAddressSpace {
    /// Reads the mappings of the process, and returns whether that succeeded. If this system cannot report written pages, the worker cannot
    /// be restored: it makes one run, which benefits only from running threads as fibers.
    pub fn read_initial_mappings(&mut self, server: i32) -> bool {
        // SAFETY: asks for the end of the heap.
        self.heap_end = unsafe { sys!(libc::SYS_brk, 0usize) } as u64;
        self.first_heap_end = self.heap_end;
        self.has_avx2 = crate::base::processor::has_avx2();
        let mut fits = true;
        crate::base::maps::each(|mapping| {
            let kind = match () {
                () if mapping.is_shared || EMULATION_MEMORY_RANGE.contains(&mapping.range.start) => MappingOrigin::Kept,
                // The kernel still writes to the first copy of a program that has loaded itself again, which never reads it.
                () if RELOADED_AT_FIXED_ADDRESSES.get() && mapping.range.start >= STACK_END => MappingOrigin::Kept,
                () if mapping.name.starts_with(b"/") => MappingOrigin::OriginalFile,
                () => MappingOrigin::OriginalAnonymous,
            };
            let protection = mapping.protection;
            fits &= mapping.range.end > USER_ADDRESS_RANGE.end
                || self
                    .actual
                    .set(mapping.range, Some(MappingAttributes { kind, protection }));
            fits
        });
        self.wanted.replace_entries(self.actual.entries());
        if !self.pages.start_tracking(server) {
            self.give_up_restoring();
        }
        fits && !self.wanted.entries().is_empty()
    }

    pub fn is_unrestorable(&self) -> bool {
        self.is_unrestorable || self.pages.has_overflowed
    }

    /// Whether restoring a snapshot could change a part of this range of the worker's initial memory.
    pub fn may_restore_range(&self, range: &Range<u64>) -> bool {
        !self.tracked.overlapping(range).is_empty()
    }

    /// Gives up restoring this worker, so that it ends after the current run.
    pub fn give_up_restoring(&mut self) {
        if !self.is_unrestorable {
            self.unmap_earlier_runs_memory();
            self.is_unrestorable = true;
            // SAFETY: allows huge pages again.
            unsafe { sys!(libc::SYS_prctl, libc::PR_SET_THP_DISABLE, 0i32) };
        }
    }

    /// The address range of the run's mapping that contains an address. `None` if there is none, or the worker can no longer be restored.
    pub fn mapping_containing(&self, address: u64) -> Option<Range<u64>> {
        let piece = self.wanted.overlapping(&(address..address + 1)).first();
        piece
            .filter(|_| !self.is_unrestorable)
            .map(|piece| piece.start..piece.end)
    }

    /// Emulates a system call that changes mappings. If the call cannot be undone, gives up restoring the worker and returns `None`.
    pub fn emulate_mapping_syscall(
        &mut self,
        number: i64,
        arguments: [usize; 6],
        is_from_library: bool,
    ) -> Option<isize> {
        let [address, len, third, ..] = arguments;
        if self.wanted.entries().len().max(self.actual.entries().len()) > MAX_RANGE_MAP_ENTRIES / 2 {
            self.give_up_restoring();
        }
        let result = match number {
            libc::SYS_brk => return Some(self.emulate_brk(address as u64) as isize),
            _ if self.is_unrestorable => None,
            libc::SYS_mmap => self.emulate_mmap(arguments, is_from_library),
            libc::SYS_munmap => page_aligned_range(address, len).and_then(|range| self.emulate_munmap(range)),
            libc::SYS_mprotect => {
                page_aligned_range(address, len).and_then(|range| self.emulate_mprotect(range, third as i32))
            }
            libc::SYS_madvise if len == 0 => Some(0),
            libc::SYS_madvise => {
                page_aligned_range(address, len).and_then(|range| self.emulate_madvise(range, third as i32))
            }
            _ => self.emulate_mremap(arguments),
        };
        if result.is_none() {
            self.give_up_restoring();
        }
        result
    }

    fn overlaps_initial_memory(&self, range: &Range<u64>) -> bool {
        self.wanted
            .overlapping(range)
            .iter()
            .any(|piece| piece.value.is_from_worker_start())
    }

    /// Makes the kernel's mappings in a range match those that the run has requested. Unless `is_exact` is set, mappings left from earlier
    /// runs stay, and inaccessible memory need not be mapped.
    fn sync_kernel_mappings(&mut self, mut range: Range<u64>, is_exact: bool) {
        while !range.is_empty() {
            let ((wanted, wanted_end), (actual, actual_end)) = (
                self.wanted.value_and_end_at(range.start),
                self.actual.value_and_end_at(range.start),
            );
            let part = range.start..range.end.min(wanted_end).min(actual_end);
            range.start = part.end;
            let is_inaccessible = |area: MappingAttributes| area.protection == PROT_NONE;
            if wanted != actual
                && (is_exact || wanted.is_some_and(|wanted| actual.is_some() || !is_inaccessible(wanted)))
            {
                self.change_kernel_mapping(part, actual.is_some(), wanted);
            }
        }
    }

    /// Has the kernel map, protect or unmap a range.
    fn change_kernel_mapping(&mut self, range: Range<u64>, is_mapped: bool, area: Option<MappingAttributes>) {
        const FIXED_ANONYMOUS_MMAP_FLAGS: i32 = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_FIXED_NOREPLACE;
        let (start, len) = (range.start, range.end - range.start);
        if area.is_none() && !self.is_unrestorable {
            self.pages.account_faults_before_unmap(&range);
        }
        // SAFETY: the run has asked for it, or knows nothing of this memory.
        let result = unsafe {
            match area {
                Some(area) if is_mapped => sys!(libc::SYS_mprotect, start, len, area.protection),
                Some(area) => sys!(
                    libc::SYS_mmap,
                    start,
                    len,
                    area.protection,
                    FIXED_ANONYMOUS_MMAP_FLAGS,
                    -1i32,
                    0usize
                ),
                None => sys!(libc::SYS_munmap, start, len),
            }
        };
        if result < 0 {
            abandon_run();
        }
        if area.is_none() {
            self.pages.forget_written_pages(&range);
        }
        set_range_or_abandon(&mut self.actual, range, area);
    }

    /// Unmaps what earlier runs have left, so that the kernel has exactly the mappings of this run.
    pub fn unmap_earlier_runs_memory(&mut self) {
        if !self.is_unrestorable {
            self.sync_kernel_mappings(USER_ADDRESS_RANGE, true);
        }
    }

    /// Records that the kernel has replaced everything in a range by the mapping `area`, or with `None` has unmapped it.
    fn note_mapping_replaced(&mut self, range: Range<u64>, area: Option<MappingAttributes>) {
        self.pages.forget_written_pages(&range);
        set_range_or_abandon(&mut self.actual, range.clone(), area);
        set_range_or_abandon(&mut self.wanted, range, area);
    }

    /// Emulates `mmap`. The C library reserves inaccessible memory only to `mprotect` a part of it at once, so the mapping waits for that
    /// call.
    fn emulate_mmap(&mut self, arguments: [usize; 6], is_from_library: bool) -> Option<isize> {
        const FLAGS_IRRELEVANT_TO_MAPPING_KIND: i32 =
            MAP_FIXED | MAP_FIXED_NOREPLACE | MAP_NORESERVE | libc::MAP_STACK | libc::MAP_POPULATE | libc::MAP_32BIT;
        let [hint, len, protection, flags, fd, offset] = arguments;
        let (protection, flags) = (protection as i32, flags as i32);
        let is_fixed = flags & (MAP_FIXED | MAP_FIXED_NOREPLACE) != 0;
        let range = page_aligned_range(if is_fixed { hint } else { 0 }, len)?;
        if is_fixed && !self.wanted.overlapping(&range).is_empty() {
            if flags & MAP_FIXED_NOREPLACE != 0 {
                return Some(-(libc::EEXIST as isize));
            }
            self.emulate_munmap(range.clone())?;
        }
        let kind = if flags & !FLAGS_IRRELEVANT_TO_MAPPING_KIND == MAP_PRIVATE | MAP_ANONYMOUS {
            MappingOrigin::Anonymous
        } else {
            MappingOrigin::File
        };
        let area = Some(MappingAttributes { kind, protection });
        let layout = self
            .wanted
            .entries()
            .iter()
            .map(|piece| mix_hash_bits(piece.end).wrapping_sub(mix_hash_bits(piece.start)));
        let layout = if is_fixed { 0 } else { layout.fold(0, u64::wrapping_add) };
        let key = arguments[..4]
            .iter()
            .fold(layout, |key, argument| mix_hash_bits(key) ^ *argument as u64);
        let slot = mix_hash_bits(key) as usize % MMAP_ADDRESS_CACHE_SLOTS;
        let size = range.end - range.start;
        if let (MappingOrigin::Anonymous, (known, address)) = (kind, self.mmap_address_cache[slot])
            && known == key
        {
            set_range_or_abandon(&mut self.wanted, address..address + size, area);
            if protection != PROT_NONE || !is_from_library {
                self.sync_kernel_mappings(address..address + size, false);
            }
            return Some(address as isize);
        }
        self.sync_kernel_mappings(if is_fixed { range } else { USER_ADDRESS_RANGE }, true);
        // SAFETY: the run's own call.
        let result = unsafe { sys!(libc::SYS_mmap, hint, len, protection, flags, fd, offset) };
        if let Ok(address) = u64::try_from(result) {
            self.mmap_address_cache[slot] = (key, address);
            self.note_mapping_replaced(address..address + size, area);
        }
        Some(result)
    }

    fn emulate_munmap(&mut self, range: Range<u64>) -> Option<isize> {
        if self.overlaps_initial_memory(&range) {
            return None;
        }
        // Memory that the run has only reserved keeps the pages of earlier runs.
        let is_reserved = |piece: &RangeMapEntry<MappingAttributes>| piece.value == RESERVED_MAPPING;
        let is_in_use =
            !self.wanted.overlapping(&range).iter().all(is_reserved) || !self.revoked.overlapping(&range).is_empty();
        set_range_or_abandon(&mut self.wanted, range.clone(), None);
        if is_in_use {
            self.sync_kernel_mappings(range, true);
        }
        Some(0)
    }

    fn emulate_mprotect(&mut self, range: Range<u64>, protection: i32) -> Option<isize> {
        if protection & !(PROT_READ_WRITE | libc::PROT_EXEC) != 0 || !self.wanted.covers(&range) {
            return None;
        }
        let pieces = self.wanted.overlapping(&range);
        if pieces.iter().any(|piece| piece.value.kind == MappingOrigin::Kept) {
            return None;
        }
        let whole = pieces.first()?.start..pieces.last()?.end;
        let mut at = range.start;
        while let (Some(area), end) = self.wanted.value_and_end_at(at)
            && at < range.end
        {
            let part = at..end.min(range.end);
            at = part.end;
            if protection == PROT_NONE && area.protection != PROT_NONE {
                set_range_or_abandon(&mut self.revoked, part.clone(), Some(()));
            }
            set_range_or_abandon(&mut self.wanted, part, Some(MappingAttributes { protection, ..area }));
        }
        self.sync_kernel_mappings(whole, false);
        if protection & PROT_WRITE != 0 {
            self.save_initial_contents(range);
        }
        Some(0)
    }

    fn emulate_madvise(&mut self, range: Range<u64>, advice: i32) -> Option<isize> {
        use libc::{MADV_DODUMP, MADV_DONTDUMP, MADV_FREE, MADV_HUGEPAGE, MADV_NOHUGEPAGE, MADV_NORMAL, MADV_WILLNEED};
        const MADV_GUARD_INSTALL: i32 = 102;
        // SAFETY: the run's own call.
        let ask_kernel = || unsafe { sys!(libc::SYS_madvise, range.start, range.end - range.start, advice) };
        let pieces = self.wanted.overlapping(&range);
        let is_writable = |area: MappingAttributes| {
            matches!(area.kind, MappingOrigin::Anonymous | MappingOrigin::OriginalAnonymous)
                && area.protection & PROT_WRITE != 0
        };
        // A thread that ends discards its stack together with the guard page, which holds nothing.
        let is_guard = |piece: &&RangeMapEntry<MappingAttributes>| {
            piece.value == RESERVED_MAPPING && self.revoked.overlapping(&range).is_empty()
        };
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
            libc::MADV_DONTNEED if can_be_zeroed => self.pages.zero_range(written).then_some(0),
            libc::MADV_DONTNEED if !self.overlaps_initial_memory(&range) => {
                self.sync_kernel_mappings(range.clone(), true);
                self.pages.forget_written_pages(&range);
                Some(ask_kernel())
            }
            _ => None,
        }
    }

    fn emulate_mremap(&mut self, [address, len, new_len, flags, ..]: [usize; 6]) -> Option<isize> {
        let old = page_aligned_range(address, len)?;
        let (area, end) = self.wanted.value_and_end_at(old.start);
        if area?.is_from_worker_start() || end < old.end || flags & !(libc::MREMAP_MAYMOVE as usize) != 0 {
            return None;
        }
        self.sync_kernel_mappings(USER_ADDRESS_RANGE, true);
        // SAFETY: the run's own call.
        let result = unsafe { sys!(libc::SYS_mremap, address, len, new_len, flags) };
        // The kernel may keep the range as several mappings, which it could not move.
        if result == -(libc::EFAULT as isize) {
            abandon_run();
        }
        if let Some(new) = page_aligned_range(result as usize, new_len) {
            self.note_mapping_replaced(old, None);
            self.note_mapping_replaced(new, area);
            self.pages.force_next_scan();
        }
        Some(result)
    }

    /// Emulates `brk`, even in a worker that is no longer restored, since the kernel's own break has stayed where it was.
    fn emulate_brk(&mut self, to: u64) -> u64 {
        let (old, new) = (
            self.heap_end.next_multiple_of(PAGE_BYTES),
            to.min(USER_ADDRESS_RANGE.end).next_multiple_of(PAGE_BYTES),
        );
        let area = Some(MappingAttributes {
            kind: MappingOrigin::Anonymous,
            protection: PROT_READ_WRITE,
        });
        if to == 0 || new > old && !self.wanted.overlapping(&(old..new + PAGE_BYTES)).is_empty() {
            return self.heap_end;
        }
        if to < self.first_heap_end {
            abandon_run();
        }
        self.heap_end = to;
        set_range_or_abandon(&mut self.wanted, old.min(new)..old.max(new), area.filter(|_| new > old));
        self.sync_kernel_mappings(old.min(new)..old.max(new), new < old);
        to
    }
}
