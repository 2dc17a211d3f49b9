//! Queries the kernel about the worker's pages: which have private memory, and how many page faults there were.

use super::control::{PAGE, abandon};
use crate::base::sys::sys;
use core::ops::Range;

/// `struct pm_scan_arg` of the `PAGEMAP_SCAN` request (Linux 6.7).
#[repr(C)]
#[derive(Default)]
struct Scan {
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
fn scan(pagemap: i32, mut range: Range<u64>, mut each: impl FnMut(Range<u64>)) -> bool {
    const REQUEST: usize = 3 << 30 | size_of::<Scan>() << 16 | 0x66 << 8 | 16;
    const FILE_OR_ZERO: u64 = 4 | 32;
    const PRESENT_OR_SWAPPED: u64 = 8 | 16;
    let mut regions = [[0u64; 3]; 64];
    while !range.is_empty() {
        let mut scan = Scan {
            size: size_of::<Scan>() as u64,
            start: range.start,
            end: range.end,
            regions: regions.as_mut_ptr() as u64,
            capacity: regions.len() as u64,
            inverted: FILE_OR_ZERO,
            required: FILE_OR_ZERO,
            any_of: PRESENT_OR_SWAPPED,
            ..Scan::default()
        };
        // SAFETY: a structure that states its size and that of its buffer.
        let Ok(count) = usize::try_from(unsafe { sys!(libc::SYS_ioctl, pagemap, REQUEST, &raw mut scan) }) else {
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
pub fn faults() -> i64 {
    // SAFETY: the kernel fills a structure for which zeroes are valid.
    unsafe {
        let mut usage: libc::rusage = core::mem::zeroed();
        sys!(libc::SYS_getrusage, libc::RUSAGE_THREAD, &raw mut usage);
        usage.ru_minflt + usage.ru_majflt
    }
}

/// The descriptor of `/proc/self/pagemap`.
#[derive(Clone, Copy)]
pub struct PageTables(pub i32);

impl PageTables {
    pub fn open() -> PageTables {
        // SAFETY: a terminated path.
        let file = unsafe {
            sys!(
                libc::SYS_open,
                c"/proc/self/pagemap".as_ptr(),
                libc::O_RDONLY | libc::O_CLOEXEC
            )
        };
        PageTables(super::descriptors::move_aside(file as i32))
    }

    /// Tests that page table scans work: whether they report private memory for the page of this address, which has been written.
    pub fn show(self, address: u64) -> bool {
        let (page, mut is_found) = (address & !(PAGE - 1), false);
        scan(self.0, page..page + PAGE, |_| is_found = true) && is_found
    }

    /// Calls `each` with the ranges of pages that have private memory.
    pub fn each_private(self, range: Range<u64>, each: impl FnMut(Range<u64>)) {
        if !scan(self.0, range, each) {
            abandon();
        }
    }

    /// Calls `each` with the address of every page in a private range that is not shared with the fork server.
    pub fn each_exclusive(self, range: Range<u64>, mut each: impl FnMut(u64)) {
        const CHUNK: usize = 256;
        const EXCLUSIVE_OR_SWAPPED: u64 = 1 << 56 | 1 << 62;
        for start in range.clone().step_by(CHUNK * PAGE as usize) {
            let count = CHUNK.min(((range.end - start) / PAGE) as usize);
            let mut entries = [EXCLUSIVE_OR_SWAPPED; CHUNK];
            // SAFETY: a buffer of that size.
            unsafe {
                sys!(
                    libc::SYS_pread64,
                    self.0,
                    entries.as_mut_ptr(),
                    count * 8,
                    start / PAGE * 8
                )
            };
            let pages = (start..range.end).step_by(PAGE as usize).zip(entries);
            pages
                .filter(|(_, entry)| entry & EXCLUSIVE_OR_SWAPPED != 0)
                .for_each(|(address, _)| each(address));
        }
    }
}
