//! A bump allocator for the data of snapshots. Sealed memory is read-only, so a wild write in one run cannot affect later runs.

use super::control::{EMULATION_MEMORY_RANGE, PAGE_BYTES};
use crate::base::sys::sys;

const POOL_CAPACITY_BYTES: u64 = 3 << 30;

/// A bump allocator for snapshot data. Four such pools lie at the end of the address range reserved for in-place runs.
pub struct SnapshotArena {
    start: u64,
    used: u64,
    sealed: u64,
}

impl SnapshotArena {
    /// Creates an empty pool. `number` selects which of the four address ranges it uses.
    pub fn new(number: u64) -> SnapshotArena {
        SnapshotArena {
            start: EMULATION_MEMORY_RANGE.end - (number + 1) * POOL_CAPACITY_BYTES,
            used: 0,
            sealed: 0,
        }
    }

    /// The number of bytes that are allocated in the pool.
    pub fn allocated_bytes(&self) -> u64 {
        self.used
    }

    /// Allocates uninitialised space for `count` values, which the caller must write.
    pub fn allocate_uninit<T>(&mut self, count: usize) -> *mut T {
        let at = self.used.next_multiple_of(align_of::<T>() as u64);
        self.used = at + (count * size_of::<T>()) as u64;
        if self.used > POOL_CAPACITY_BYTES {
            super::control::abandon_run();
        }
        (self.start + at) as *mut T
    }

    /// Copies the values into the pool. The copy lives until the pool is cleared.
    pub fn store_copy<T: Copy>(&mut self, values: &[T]) -> &'static [T] {
        let copy = self.allocate_uninit(values.len());
        // SAFETY: the room that was just taken.
        unsafe {
            core::ptr::copy_nonoverlapping(values.as_ptr(), copy, values.len());
            core::slice::from_raw_parts(copy, values.len())
        }
    }

    /// Makes everything that has been allocated in the pool so far read-only.
    pub fn make_read_only(&mut self) {
        self.used = self.used.next_multiple_of(PAGE_BYTES);
        let from = core::mem::replace(&mut self.sealed, self.used);
        // SAFETY: the pool's own pages.
        unsafe { sys!(libc::SYS_mprotect, self.start + from, self.used - from, libc::PROT_READ) };
    }

    /// Discards all copies, and makes the pool's memory writable again.
    ///
    /// # Safety
    /// No copy that the pool has returned is used again.
    pub unsafe fn clear(&mut self) {
        // SAFETY: the pool's own pages.
        unsafe {
            sys!(
                libc::SYS_mprotect,
                self.start,
                self.sealed,
                libc::PROT_READ | libc::PROT_WRITE
            )
        };
        (self.used, self.sealed) = (0, 0);
    }
}
