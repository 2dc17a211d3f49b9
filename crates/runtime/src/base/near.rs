//! Executable memory for stubs within reach of a module's text.
//!
//! A jump reaches ±2 GiB. The place is tried at fixed distances from the module, below a position
//! independent executable (its heap grows above) and above a library (the program's own mappings grow
//! below), with `MAP_FIXED_NOREPLACE`: so it is the same in every run, and the kernel's choice for the
//! program's own mappings stays what it would have been. There are few such places above the libraries, so further stubs follow
//! the last ones.

use crate::base::held::Shared;
use crate::base::sys::sys;
use core::cell::Cell;

/// Distance between two tries.
const STEP: u64 = 32 << 20;
/// How far a stub may be from the text.
const REACH: u64 = (2 << 30) - (64 << 20);
/// Above this address libraries live; below it the executable and its heap.
const LIBRARIES: u64 = 0x7000_0000_0000;
const PAGE: u64 = 4096;

/// The ends of the last pages for the executable and for libraries.
static ENDS: Shared<[Cell<u64>; 2]> = Shared([Cell::new(0), Cell::new(0)]);

/// Pages for code: writable until [`Pages::seal`].
pub struct Pages {
    start: u64,
    len: u64,
    used: u64,
}

impl Pages {
    /// At least `size` bytes within reach of all of `low..high`.
    pub fn reserve(low: u64, high: u64, size: u64) -> Option<Pages> {
        let len = size.div_ceil(PAGE) * PAGE;
        let is_near = |at: u64| high.saturating_sub(at) < REACH && (at + len).saturating_sub(low) < REACH;
        if let Some(start) = crate::base::fixed_addresses::map_stubs(len, is_near) {
            return Some(Pages { start, len, used: 0 });
        }
        let below = |n: u64| (low & !(PAGE - 1)).checked_sub(n * STEP + len);
        let above = |n: u64| (high.div_ceil(PAGE) * PAGE).checked_add(n * STEP);
        let sides = |n| if low < LIBRARIES { [below(n), above(n)] } else { [above(n), below(n)] };
        let end = &ENDS[usize::from(low >= LIBRARIES)];
        let places = [end.get()].into_iter().chain((1..REACH / STEP).flat_map(sides).flatten());
        let pages = places.filter(|&at| at >= PAGE && is_near(at)).find_map(|at| Pages::map(at, len))?;
        end.set(pages.start + len);
        Some(pages)
    }

    fn map(at: u64, len: u64) -> Option<Pages> {
        // SAFETY: a new private mapping that replaces nothing.
        let got = unsafe {
            let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE;
            sys!(
                libc::SYS_mmap,
                at,
                len,
                libc::PROT_READ | libc::PROT_WRITE,
                flags,
                -1i32,
                0usize
            )
        };
        let got = got as u64;
        if got == at {
            return Some(Pages {
                start: at,
                len,
                used: 0,
            });
        }
        if got < u64::MAX - 4095 {
            // An old kernel took the address for a hint.
            // SAFETY: the mapping was just made and nobody knows of it.
            unsafe { sys!(libc::SYS_munmap, got, len) };
        }
        None
    }

    /// Address of the next byte written.
    pub fn next(&self) -> u64 {
        self.start + self.used
    }

    /// Appends code or data and gives its address; `None` when full.
    pub fn put(&mut self, bytes: &[u8]) -> Option<u64> {
        let at = self.next();
        if bytes.len() as u64 > self.len - self.used {
            return None;
        }
        // SAFETY: `at..at + bytes.len()` lies in our own writable mapping.
        unsafe { core::ptr::copy_nonoverlapping(bytes.as_ptr(), at as *mut u8, bytes.len()) };
        self.used += bytes.len() as u64;
        Some(at)
    }

    /// Makes the pages executable and no longer writable.
    pub fn seal(self) -> bool {
        protect(self.start, self.len, libc::PROT_READ | libc::PROT_EXEC)
    }
}

/// Changes the protection of the pages that hold `start..start + len`.
pub fn protect(start: u64, len: u64, protection: i32) -> bool {
    let first = start & !(PAGE - 1);
    let bytes = (start + len).div_ceil(PAGE) * PAGE - first;
    // SAFETY: changes no contents; callers name pages of a module's text or of their own.
    unsafe { sys!(libc::SYS_mprotect, first, bytes, protection) == 0 }
}

/// Whether a security policy refuses memory that is writable and executable.
pub fn forbids_writable_code() -> bool {
    let protection = libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC;
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    // SAFETY: a new page, which is unmapped again.
    unsafe {
        let page = sys!(libc::SYS_mmap, 0usize, 4096usize, protection, flags, -1i32, 0usize);
        if page >= 0 {
            sys!(libc::SYS_munmap, page, 4096usize);
        }
        matches!(-page as i32, libc::EACCES | libc::EPERM) && page < 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn further_stubs_follow_the_last_ones() {
        let code = further_stubs_follow_the_last_ones as *const () as u64;
        let starts = [(); 8].map(|()| Pages::reserve(code, code + 1, 100).unwrap().start);
        assert!(starts.windows(2).all(|pair| pair[1] == pair[0] + PAGE), "{starts:x?}");
    }
}
