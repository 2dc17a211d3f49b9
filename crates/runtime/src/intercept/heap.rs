//! The malloc family: passed through, with the detector told of blocks. `operator new` and `delete` of the
//! C++ library come through here. They are also called from within libc on behalf of another interposer,
//! so the place where that one left the program is kept.
//!
//! These are called by the loader before anything is set up, and by `dlsym` while it looks for the real
//! `malloc`: such early calls are served from a small static buffer, which is never freed.

use crate::base::frames::frame;
use crate::base::real::{find, real, resolving};
use crate::base::sys::sys;
use crate::detect::{hazards, observe};
use crate::direct::quarantine;
use crate::intercept::library_frees;
use crate::sched::{running, state, token};
use crate::thread::{Thread, table, tls};
use core::ffi::c_void;
use core::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use deadheat_wire::record::FreedUseKind;
use libc::c_int;

const EARLY: usize = 64 << 10;

#[repr(align(16))]
struct Early(core::cell::UnsafeCell<[u8; EARLY]>);
// SAFETY: handed out in disjoint pieces.
unsafe impl Sync for Early {}
static MEMORY: Early = Early(core::cell::UnsafeCell::new([0; EARLY]));
static USED: AtomicUsize = AtomicUsize::new(0);

/// A piece of the static buffer, zeroed; null when it is used up.
fn early(size: usize) -> *mut c_void {
    let size = (size + 31) & !15;
    let at = USED.fetch_add(size, Relaxed);
    if at + size > EARLY {
        return core::ptr::null_mut();
    }
    // SAFETY: within the buffer and ours alone; the size is kept in front for `realloc`.
    unsafe {
        let piece = MEMORY.0.get().cast::<u8>().add(at);
        *piece.cast::<usize>() = size - 16;
        piece.add(16).cast()
    }
}

fn is_early(block: *mut c_void) -> bool {
    (block as usize).wrapping_sub(MEMORY.0.get() as usize) < EARLY
}

static KNOWN: AtomicBool = AtomicBool::new(false);

/// Whether a call must be served from the static buffer: `dlsym` is at work and `malloc` not yet found.
#[inline(always)]
fn too_early() -> bool {
    !KNOWN.load(Relaxed) && look_up()
}

#[cold]
fn look_up() -> bool {
    if resolving() {
        return true;
    }
    // The first look-up may set up the loader's own state; later ones do not allocate.
    find(c"malloc");
    KNOWN.store(true, Relaxed);
    false
}

/// Calls the real allocator. One that locks mutexes is not preempted, since the records of blocks may be half updated.
macro_rules! allocator {
    ($name:ident: fn($($t:ty),*) -> $r:ty; $($argument:expr),*) => {
        inside_allocator(|| real!($name: fn($($t),*) -> $r)($($argument),*))
    };
}

#[inline(always)]
fn inside_allocator<R>(call: impl FnOnce() -> R) -> R {
    let Some(t) = table::me_unsettled() else { return call() };
    let outer = t.allocates.replace(true);
    let result = token::without_preemption(call);
    t.allocates.set(outer);
    result
}

/// Whether the allocator has crashed and the program's handler runs, as those of test frameworks do. A further call of the allocator would
/// wait for the lock that this thread holds, so the handler gets its blocks from the static buffer.
#[inline(always)]
fn is_reentered() -> bool {
    table::me_unsettled().map_or_else(has_aborted_after_end, |t| t.allocates.get())
}

/// The C library frees a thread's caches after its end, without these functions. A handler of an abort there has the signal blocked.
#[inline(always)]
fn has_aborted_after_end() -> bool {
    // SAFETY: the word is null or our own record.
    table::active() && unsafe { tls::thread().as_ref() }.is_some() && blocks_abort()
}

#[cold]
fn blocks_abort() -> bool {
    let mut mask = 0_u64;
    // SAFETY: only reads the mask, into a word of the size that is given.
    unsafe { sys!(libc::SYS_rt_sigprocmask, libc::SIG_BLOCK, 0usize, &raw mut mask, 8usize) };
    mask >> (libc::SIGABRT - 1) & 1 != 0
}

/// The block, if the real allocator is not to be called. When the buffer is used up, a handler calls it after all.
#[inline(always)]
fn from_static_buffer(size: usize) -> Option<*mut c_void> {
    let is_early = too_early();
    let block = (is_early || is_reentered()).then(|| early(size.min(EARLY)))?;
    (is_early || !block.is_null()).then_some(block)
}

macro_rules! told {
    ($block:expr, $size:expr) => {{
        let block = $block;
        quarantine::allocated(block as u64);
        // A fresh block is no lock's yet, so the journal may stay open.
        if let Some(t) = table::me_unsettled()
            && !block.is_null()
        {
            hazards::allocates(t, frame!());
            observe::allocated(t.id, frame!(), block as u64, $size as u64);
            make_room(block);
            state::progress();
        }
        block
    }};
}

/// Allocates.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn malloc(size: usize) -> *mut c_void {
    if let Some(block) = from_static_buffer(size) {
        return block;
    }
    let reused = crate::direct::reuse::take(size as u64).map(|block| block as *mut c_void);
    // SAFETY: the real function.
    let fresh = || unsafe { allocator!(malloc: fn(usize) -> *mut c_void; size) };
    told!(reused.unwrap_or_else(fresh), size)
}

/// Allocates zeroed memory.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn calloc(count: usize, size: usize) -> *mut c_void {
    if let Some(block) = from_static_buffer(count.saturating_mul(size)) {
        return block;
    }
    told!(
        // SAFETY: the real function.
        unsafe { allocator!(calloc: fn(usize, usize) -> *mut c_void; count, size) },
        count * size
    )
}

/// Gives a block back.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn free(block: *mut c_void) {
    // A look-up first frees what an earlier, failed one had to say: answering with a look-up would not end.
    if block.is_null() || is_early(block) || resolving() || is_reentered() {
        return;
    }
    let Some(t) = running::me() else {
        // SAFETY: the caller's block.
        return unsafe { give_back(block as u64) };
    };
    hazards::allocates(t, frame!());
    let outer = t.frame.replace(frame!());
    library_frees::before(t, block as u64);
    if quarantine::is_kept(block as u64) {
        quarantine::freed_again(FreedUseKind::Free, t.id, t.frame.get(), block as u64);
    } else if quarantine::is_free(block as u64) {
        // SAFETY: as the program would by itself.
        quarantine::doubting(FreedUseKind::Free, t, block as u64, || unsafe {
            give_back(block as u64)
        });
    } else {
        // SAFETY: the caller's block, which is not free.
        unsafe { release(observe::before_free(t.id, t.frame.get(), block as u64), block) };
    }
    t.frame.set(outer);
}

/// Hands a block to the C library.
unsafe fn give_back(block: u64) {
    // SAFETY: a block of the program's that it has freed.
    unsafe { allocator!(free: fn(*mut c_void) -> (); block as *mut c_void) }
}

/// Hands the C library a kept block in exchange for one that the program got.
#[inline(always)]
fn make_room(allocated: *mut c_void) {
    if let Some(oldest) = quarantine::exchange(allocated as u64) {
        // SAFETY: the quarantine releases each block once.
        unsafe { give_back(oldest) };
    }
}

/// A block of so many usable bytes is the program's no more.
unsafe fn release(len: u64, block: *mut c_void) {
    // SAFETY: blocks whose time is over are handed back once; this one by us only if it is not kept.
    unsafe {
        if !quarantine::keep(block as u64, len, |old| give_back(old))
            && let Some(unwanted) = crate::direct::reuse::keep(block as u64, len)
        {
            give_back(unwanted);
        }
    }
}

/// Changes a block's size. In runs that confirm, a block that grows moves: where the C library would extend it in
/// place depends on what else is allocated, and pointers to the old one are as wrong there.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn realloc(block: *mut c_void, size: usize) -> *mut c_void {
    // SAFETY: the caller's block; early blocks hold their size in front.
    unsafe {
        if block.is_null() {
            return malloc(size);
        }
        if is_early(block) {
            let fresh = malloc(size);
            if !fresh.is_null() {
                let old = *block.cast::<usize>().sub(2);
                core::ptr::copy_nonoverlapping(block.cast::<u8>(), fresh.cast::<u8>(), old.min(size));
            }
            return fresh;
        }
        let Some(t) = running::me() else {
            let moved = allocator!(realloc: fn(*mut c_void, usize) -> *mut c_void; block, size);
            quarantine::allocated(moved as u64);
            return moved;
        };
        let outer = t.frame.replace(frame!());
        library_frees::before(t, block as u64);
        let moved = if quarantine::on() {
            resized(t, block, size)
        } else {
            resized_by_library(t, block, size)
        };
        t.frame.set(outer);
        moved
    }
}

/// The C library changes a block's size.
unsafe fn resized_by_library(t: &Thread, block: *mut c_void, size: usize) -> *mut c_void {
    // SAFETY: the caller's block.
    unsafe {
        observe::before_move(t.id, t.frame.get(), block as u64);
        quarantine::gone(block as u64);
        let moved = allocator!(realloc: fn(*mut c_void, usize) -> *mut c_void; block, size);
        if !moved.is_null() {
            quarantine::allocated(moved as u64);
            observe::allocated(t.id, t.frame.get(), moved as u64, size as u64);
        } else if size != 0 {
            quarantine::allocated(block as u64);
            let kept = libc::malloc_usable_size(block) as u64;
            observe::allocated(t.id, t.frame.get(), block as u64, kept);
        }
        moved
    }
}

/// A block's size is changed while freed blocks are kept.
unsafe fn resized(t: &Thread, block: *mut c_void, size: usize) -> *mut c_void {
    let free = quarantine::is_kept(block as u64);
    if !free && quarantine::is_free(block as u64) {
        // SAFETY: as the program would by itself.
        let call = || unsafe { allocator!(realloc: fn(*mut c_void, usize) -> *mut c_void; block, size) };
        let moved = quarantine::doubting(FreedUseKind::Resize, t, block as u64, call);
        quarantine::allocated(moved as u64);
        return moved;
    }
    if free {
        quarantine::freed_again(FreedUseKind::Resize, t.id, t.frame.get(), block as u64);
    }
    let old = if free {
        0
    } else {
        crate::memory::heap::usable(block as u64) as usize
    };
    // SAFETY: the caller's block, which holds `old` bytes if it is not free; the fresh one holds `size`.
    unsafe {
        if !free && !quarantine::moves(old as u64, size as u64) {
            return resized_by_library(t, block, size);
        }
        if size == 0 {
            if !free {
                release(observe::before_free(t.id, t.frame.get(), block as u64), block);
            }
            return core::ptr::null_mut();
        }
        let fresh = allocator!(malloc: fn(usize) -> *mut c_void; size);
        if fresh.is_null() {
            return fresh;
        }
        core::ptr::copy_nonoverlapping(block.cast::<u8>(), fresh.cast::<u8>(), old);
        if !free {
            release(observe::before_move(t.id, t.frame.get(), block as u64), block);
        }
        quarantine::allocated(fresh as u64);
        observe::allocated(t.id, t.frame.get(), fresh as u64, size as u64);
        make_room(fresh);
        fresh
    }
}

/// Changes an array's size.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn reallocarray(block: *mut c_void, count: usize, size: usize) -> *mut c_void {
    match count.checked_mul(size) {
        // SAFETY: the caller's block.
        Some(bytes) => unsafe { realloc(block, bytes) },
        None => {
            crate::base::sys::set_errno(libc::ENOMEM);
            core::ptr::null_mut()
        }
    }
}

/// Allocates aligned memory.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn posix_memalign(result: *mut *mut c_void, alignment: usize, size: usize) -> c_int {
    // SAFETY: the caller's arguments.
    unsafe {
        let status = allocator!(posix_memalign: fn(*mut *mut c_void, usize, usize) -> c_int; result, alignment, size);
        if status == 0 {
            told!(*result, size);
        }
        status
    }
}

/// Allocates aligned memory.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn aligned_alloc(alignment: usize, size: usize) -> *mut c_void {
    told!(
        // SAFETY: the real function.
        unsafe { allocator!(aligned_alloc: fn(usize, usize) -> *mut c_void; alignment, size) },
        size
    )
}

/// Allocates aligned memory.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn memalign(alignment: usize, size: usize) -> *mut c_void {
    told!(
        // SAFETY: the real function.
        unsafe { allocator!(memalign: fn(usize, usize) -> *mut c_void; alignment, size) },
        size
    )
}

/// Allocates page-aligned memory.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn valloc(size: usize) -> *mut c_void {
    // SAFETY: the real function.
    told!(unsafe { allocator!(valloc: fn(usize) -> *mut c_void; size) }, size)
}

/// Allocates whole pages.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn pvalloc(size: usize) -> *mut c_void {
    // SAFETY: the real function.
    told!(unsafe { allocator!(pvalloc: fn(usize) -> *mut c_void; size) }, size)
}
