//! A bump allocator for the data of snapshots. Sealed memory is read-only, so a wild write in one run cannot affect later runs.

use super::control::{OWN, PAGE};
use crate::base::sys::sys;

const SIZE: u64 = 3 << 30;

/// A bump allocator for snapshot data. Four such pools lie at the end of the address range reserved for in-place runs.
pub struct Pool {
    start: u64,
    used: u64,
    sealed: u64,
}

impl Pool {
    /// Creates an empty pool. `number` selects which of the four address ranges it uses.
    pub fn new(number: u64) -> Pool {
        Pool {
            start: OWN.end - (number + 1) * SIZE,
            used: 0,
            sealed: 0,
        }
    }

    /// The number of bytes that are allocated in the pool.
    pub fn size(&self) -> u64 {
        self.used
    }

    /// Allocates uninitialised space for `count` values, which the caller must write.
    pub fn room<T>(&mut self, count: usize) -> *mut T {
        let at = self.used.next_multiple_of(align_of::<T>() as u64);
        self.used = at + (count * size_of::<T>()) as u64;
        if self.used > SIZE {
            super::control::abandon();
        }
        (self.start + at) as *mut T
    }

    /// Copies the values into the pool. The copy lives until the pool is cleared.
    pub fn keep<T: Copy>(&mut self, values: &[T]) -> &'static [T] {
        let copy = self.room(values.len());
        // SAFETY: the room that was just taken.
        unsafe {
            core::ptr::copy_nonoverlapping(values.as_ptr(), copy, values.len());
            core::slice::from_raw_parts(copy, values.len())
        }
    }

    /// Makes all copies so far read-only.
    pub fn seal(&mut self) {
        self.used = self.used.next_multiple_of(PAGE);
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
