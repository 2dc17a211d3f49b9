//! Queries the kernel about the worker's pages: which have private memory, and how many page faults there were.

use super::control::{PAGE_BYTES, abandon_run};
use crate::base::sys::sys;
use core::ops::Range;

/// `struct pm_scan_arg` of the `PAGEMAP_SCAN` request (Linux 6.7).
#[repr(C)]
#[derive(Default)]
struct PagemapScanArgs {
    size: u64,
    flags: u64,
    start: u64,
    end: u64,
    walk_end: u64,
    regions: u64,
    capacity: u64,
    max_pages: u64,
    inverted: u64,
    required: u64,
    any_of: u64,
    returned: u64,
}

/// Calls `each` with the ranges of pages that have private memory. Returns whether the kernel supports that.
fn scan_private_pages(pagemap: i32, mut range: Range<u64>, mut each: impl FnMut(Range<u64>)) -> bool {
    const PAGEMAP_SCAN_IOCTL: usize = 3 << 30 | size_of::<PagemapScanArgs>() << 16 | 0x66 << 8 | 16;
    const PAGE_IS_FILE_OR_ZERO: u64 = 4 | 32;
    const PRESENT_OR_SWAPPED: u64 = 8 | 16;
    let mut regions = [[0u64; 3]; 64];
    while !range.is_empty() {
        let mut scan = PagemapScanArgs {
            size: size_of::<PagemapScanArgs>() as u64,
            start: range.start,
            end: range.end,
            regions: regions.as_mut_ptr() as u64,
            capacity: regions.len() as u64,
            inverted: PAGE_IS_FILE_OR_ZERO,
            required: PAGE_IS_FILE_OR_ZERO,
            any_of: PRESENT_OR_SWAPPED,
            ..PagemapScanArgs::default()
        };
        // SAFETY: a structure that states its size and that of its buffer.
        let Ok(count) = usize::try_from(unsafe { sys!(libc::SYS_ioctl, pagemap, PAGEMAP_SCAN_IOCTL, &raw mut scan) })
        else {
            return false;
        };
        regions[..count].iter().for_each(|[start, end, _]| each(*start..*end));
        range.start = if count < regions.len() {
            range.end
        } else {
            regions[count - 1][1]
        };
    }
    true
}

/// The number of page faults of the worker so far.
pub fn page_fault_count() -> i64 {
    // SAFETY: the kernel fills a structure for which zeroes are valid.
    unsafe {
        let mut usage: libc::rusage = core::mem::zeroed();
        sys!(libc::SYS_getrusage, libc::RUSAGE_THREAD, &raw mut usage);
        usage.ru_minflt + usage.ru_majflt
    }
}

/// The descriptor of `/proc/self/pagemap`.
#[derive(Clone, Copy)]
pub struct PagemapFile(pub i32);

impl PagemapFile {
    pub fn open() -> PagemapFile {
        // SAFETY: a terminated path.
        let file = unsafe {
            sys!(
                libc::SYS_open,
                c"/proc/self/pagemap".as_ptr(),
                libc::O_RDONLY | libc::O_CLOEXEC
            )
        };
        PagemapFile(super::descriptors::move_to_high_fd(file as i32))
    }

    /// Tests that page table scans work. Returns whether a scan reports private memory for the page at `address`, which must have been
    /// written.
    pub fn can_detect_written_page(self, address: u64) -> bool {
        let (page, mut is_found) = (address & !(PAGE_BYTES - 1), false);
        scan_private_pages(self.0, page..page + PAGE_BYTES, |_| is_found = true) && is_found
    }

    /// Calls `each` with the ranges of pages that have private memory.
    pub fn for_each_private_range(self, range: Range<u64>, each: impl FnMut(Range<u64>)) {
        if !scan_private_pages(self.0, range, each) {
            abandon_run();
        }
    }

    /// Calls `each` with the address of every page in a private range that is not shared with the fork server.
    pub fn for_each_unshared_page(self, range: Range<u64>, mut each: impl FnMut(u64)) {
        const ENTRIES_PER_READ: usize = 256;
        const EXCLUSIVE_OR_SWAPPED: u64 = 1 << 56 | 1 << 62;
        for start in range.clone().step_by(ENTRIES_PER_READ * PAGE_BYTES as usize) {
            let count = ENTRIES_PER_READ.min(((range.end - start) / PAGE_BYTES) as usize);
            let mut entries = [EXCLUSIVE_OR_SWAPPED; ENTRIES_PER_READ];
            // SAFETY: a buffer of that size.
            unsafe {
                sys!(
                    libc::SYS_pread64,
                    self.0,
                    entries.as_mut_ptr(),
                    count * 8,
                    start / PAGE_BYTES * 8
                )
            };
            let pages = (start..range.end).step_by(PAGE_BYTES as usize).zip(entries);
            pages
                .filter(|(_, entry)| entry & EXCLUSIVE_OR_SWAPPED != 0)
                .for_each(|(address, _)| each(address));
        }
    }
}
