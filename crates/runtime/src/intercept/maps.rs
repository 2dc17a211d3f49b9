//! `mmap` and kin: the detector is told what memory comes and goes.
//!
//! Memory may lie where detection cannot tell its cells from something else. If the program leaves the place to
//! the kernel, it gets another, or `ENOMEM` if none is left; if it insists, the run is refused.

use super::interpose;
use crate::base::{fixed_addresses, report};
use crate::base::held::Held;
use crate::base::sys::{c_result, sys};
use crate::concolic::files;
use crate::detect::{clocks, kernel_edges, observe, outside, shadow};
use crate::direct::unordered;
use crate::os::ending;
use alloc::vec::Vec;
use core::ffi::c_void;
use deadheat_wire::record::{Notice, Record};
use libc::c_int;

/// Allocators such as mimalloc suggest unusual addresses for their arenas. An anonymous mapping of this size is put where
/// it has shadow memory instead.
const SMALLEST_ARENA: usize = 1 << 20;

/// Files and segments that were mapped to be shared.
static SHARED: Held<Vec<u64>> = Held::new(Vec::new());

/// A file or segment is mapped: if it was before, its memory has two addresses now. Locks and atomics are known by their
/// addresses, so what is ordered by way of the other one is not seen.
fn shares(what: u64) {
    let shared = &mut *SHARED.borrow_mut();
    if shared.contains(&what) {
        unordered::stop("a second shared mapping of the same memory");
    } else {
        shared.push(what);
    }
}

fn mapped(address: *mut c_void, len: usize) {
    if address != libc::MAP_FAILED {
        observe::mapped(address as u64, len as u64);
        crate::memory::note_mapping(address as u64..address as u64 + len as u64);
    }
}

/// Another place for a mapping that has taken all the remaining addresses with a shadow, which later stacks need.
fn place_below_shadowed(address: *mut c_void, len: usize) -> Option<*mut c_void> {
    let (start, lowest) = (address as u64, fixed_addresses::RANGES[1].start);
    let takes_all = address != libc::MAP_FAILED && start < lowest && start + len as u64 > lowest;
    let lower = lowest.checked_sub((len as u64).next_multiple_of(SMALLEST_ARENA as u64))?;
    takes_all.then_some(lower as *mut c_void)
}

/// # Safety
/// As `mmap`.
unsafe fn map(hint: *mut c_void, len: usize, prot: c_int, flags: c_int, fd: c_int, offset: i64) -> *mut c_void {
    let call = |hint: *mut c_void| {
        // SAFETY: the caller's arguments.
        c_result(unsafe { sys!(libc::SYS_mmap, hint, len, prot, flags, fd, offset) }) as *mut c_void
    };
    let insists = flags & (libc::MAP_FIXED | libc::MAP_FIXED_NOREPLACE) != 0;
    let is_arena = flags & libc::MAP_ANONYMOUS != 0 && len >= SMALLEST_ARENA;
    let ignores_hint = is_arena && !insists && shadow::covered(hint as u64, 1).is_empty();
    let hint = if ignores_hint { core::ptr::null_mut() } else { hint };
    let mut address = call(hint);
    if !insists && let Some(lower) = place_below_shadowed(address, len) {
        // SAFETY: what was mapped just now.
        unsafe { sys!(libc::SYS_munmap, address, len) };
        address = call(lower);
    }
    let is_given_back = |address: *mut c_void| {
        let clashes = address != libc::MAP_FAILED && outside::clashes(address as u64, len as u64);
        if clashes {
            // SAFETY: what was mapped just now.
            unsafe { sys!(libc::SYS_munmap, address, len) };
        }
        clashes
    };
    if is_given_back(address) {
        if insists {
            ending::refuse("the program maps memory where detection needs the addresses for itself");
        }
        address = call(core::ptr::null_mut());
        if is_given_back(address) {
            let what = "calls of mmap that failed because detection needs the remaining addresses".into();
            report::write(&Record::Notice(Notice::Cut { what, count: 1 }));
            address = c_result(-(libc::ENOMEM as isize)) as *mut c_void;
        }
    }
    if address != libc::MAP_FAILED && flags & libc::MAP_SHARED != 0 && fd >= 0 && clocks::looks_for_unordered() {
        shares(kernel_edges::file(fd));
    }
    mapped(address, len);
    if address != libc::MAP_FAILED && flags & libc::MAP_ANONYMOUS == 0 {
        files::mapped(fd, address as u64, len, offset);
    }
    address
}

interpose! {
    fn shmat(_t; id: c_int, hint: *const c_void, flags: c_int) -> *mut c_void {
        shares(id as u64);
        crate::base::real::real!(shmat: fn(c_int, *const c_void, c_int) -> *mut c_void)(id, hint, flags)
    }
    fn mmap(_t; hint: *mut c_void, len: usize, prot: c_int, flags: c_int, fd: c_int, offset: i64) -> *mut c_void {
        map(hint, len, prot, flags, fd, offset)
    }
    fn mmap64(_t; hint: *mut c_void, len: usize, prot: c_int, flags: c_int, fd: c_int, offset: i64) -> *mut c_void {
        map(hint, len, prot, flags, fd, offset)
    }
    fn munmap(_t; address: *mut c_void, len: usize) -> c_int {
        observe::unmapped(address as u64, len as u64);
        files::unmapped(address as u64, len);
        c_result(sys!(libc::SYS_munmap, address, len)) as c_int
    }
    fn mremap(_t; old: *mut c_void, old_len: usize, len: usize, flags: c_int, fixed: *mut c_void) -> *mut c_void {
        if old_len == 0 {
            unordered::stop("mremap with an old size of 0");
        }
        observe::unmapped(old as u64, old_len as u64);
        let address = c_result(sys!(libc::SYS_mremap, old, old_len, len, flags, fixed)) as *mut c_void;
        mapped(address, len);
        address
    }
}
