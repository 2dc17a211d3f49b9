//! Makes uninstrumented code fault when it is executed, so that the runtime learns when a thread enters it.
//!
//! Whole pages lose the permission to execute. Code that shares a page with other code is overwritten with `hlt`. Either way
//! a call, a return or an unwinder that reaches the code raises SIGSEGV, whose handler lifts the trap of that region.
//!
//! Entries into such code are trapped, and not instrumented, because a fault also catches calls through pointers, returns from callbacks
//! and unwinding, and costs nothing in a program without such code. Otherwise it costs a signal and two to four `mprotect` calls each time
//! a trap is hit and set again.

use crate::base::held::Held;
use crate::base::near;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;
use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::{Relaxed, *};
use libc::{PROT_EXEC, PROT_READ, PROT_WRITE};

const PAGE_BYTES: u64 = 4096;
const HLT_OPCODE: u8 = 0xf4;

/// The uninstrumented code of one library, archive or object file, which can be made to fault when it is entered.
pub struct UninstrumentedRegion {
    /// The name of the file that the code comes from.
    pub name: String,
    pages: Vec<Range<u64>>,
    /// The ranges of code that share their pages with other code, in ascending order. They are trapped by overwriting them with `hlt`.
    partial_page_ranges: Vec<Range<u64>>,
    /// The original bytes of `partial_page_ranges`, for restoring them when the trap is lifted.
    original_bytes: Vec<u8>,
    is_trap_set: bool,
}

static UNINSTRUMENTED_REGIONS: Held<Vec<UninstrumentedRegion>> = Held::new(Vec::new());
/// A spin lock for `UNINSTRUMENTED_REGIONS`. A thread that has ended, or that deadheat does not control, can hit a trap while the token holder runs.
static REGIONS_SPIN_LOCK: AtomicBool = AtomicBool::new(false);
static HAS_UNINSTRUMENTED_REGIONS: AtomicBool = AtomicBool::new(false);

fn with_regions_locked<R>(work: impl FnOnce(&mut Vec<UninstrumentedRegion>) -> R) -> R {
    while REGIONS_SPIN_LOCK.swap(true, Acquire) {
        core::hint::spin_loop();
    }
    let result = work(&mut UNINSTRUMENTED_REGIONS.borrow_mut());
    HAS_UNINSTRUMENTED_REGIONS.store(!UNINSTRUMENTED_REGIONS.borrow().is_empty(), Relaxed);
    crate::os::signals::never_block(if has_trappable_regions() { TRAP_SIGNAL_MASK } else { 0 });
    REGIONS_SPIN_LOCK.store(false, Release);
    result
}

impl UninstrumentedRegion {
    /// Creates a region for the executable segments of a shared library, which have their pages to themselves.
    pub fn from_library_segments(name: String, segments: &[Range<u64>]) -> UninstrumentedRegion {
        let whole =
            |segment: &Range<u64>| segment.start / PAGE_BYTES * PAGE_BYTES..segment.end.next_multiple_of(PAGE_BYTES);
        UninstrumentedRegion::new(name, segments.iter().map(whole))
    }

    /// Creates a region for the code in these ascending address ranges. Its trap is not set yet.
    pub fn new(name: String, ranges: impl Iterator<Item = Range<u64>>) -> UninstrumentedRegion {
        let (mut pages, mut pieces) = (Vec::new(), Vec::new());
        for range in ranges {
            let inner = range.start.next_multiple_of(PAGE_BYTES)..range.end / PAGE_BYTES * PAGE_BYTES;
            if inner.is_empty() {
                pieces.push(range);
            } else {
                pieces.extend([range.start..inner.start, inner.end..range.end]);
                pages.push(inner);
            }
        }
        pieces.retain(|piece| !piece.is_empty());
        UninstrumentedRegion {
            name,
            pages,
            partial_page_ranges: pieces,
            original_bytes: Vec::new(),
            is_trap_set: false,
        }
    }

    fn code_ranges(&self) -> impl Iterator<Item = &Range<u64>> {
        self.pages.iter().chain(&self.partial_page_ranges)
    }

    /// With `set`, makes the region's code fault when it is executed; otherwise makes it executable again. Returns whether the system
    /// allowed it.
    fn set_trap_enabled(&mut self, set: bool) -> bool {
        if core::mem::replace(&mut self.is_trap_set, set) == set {
            return true;
        }
        let protect = |range: &Range<u64>, protection| near::protect(range.start, range.end - range.start, protection);
        let mut writable = 0;
        let mut at = 0;
        for piece in &self.partial_page_ranges {
            // The runtime itself may lie in these pages, so they stay executable.
            if piece.end > writable && !protect(piece, PROT_READ | PROT_WRITE | PROT_EXEC) {
                return false;
            }
            writable = piece.end.next_multiple_of(PAGE_BYTES);
            let len = (piece.end - piece.start) as usize;
            // SAFETY: code of a loaded file in pages that were just made writable.
            let code = unsafe { core::slice::from_raw_parts_mut(piece.start as *mut u8, len) };
            if self.original_bytes.len() == at {
                self.original_bytes.extend_from_slice(code);
            }
            match set {
                true => code.fill(HLT_OPCODE),
                false => code.copy_from_slice(&self.original_bytes[at..at + len]),
            }
            at += len;
        }
        let protection = if set { PROT_READ } else { PROT_READ | PROT_EXEC };
        self.pages.iter().all(|pages| protect(pages, protection))
    }
}

/// Adds a region of uninstrumented code whose trap is not set yet. Returns false if the region is already known.
pub fn register_region(region: UninstrumentedRegion) -> bool {
    with_regions_locked(|regions| {
        let is_new = !regions.iter().any(|known| known.code_ranges().eq(region.code_ranges()));
        regions.extend(is_new.then_some(region));
        is_new
    })
}

/// Whether any region of uninstrumented code is registered for trapping.
pub fn has_trappable_regions() -> bool {
    HAS_UNINSTRUMENTED_REGIONS.load(Relaxed)
}

/// Forgets the regions of uninstrumented code that lie in these address ranges, whose files were unloaded.
pub fn forget_unloaded_regions(gone: &[Range<u64>]) {
    let is_gone = |range: &Range<u64>| gone.iter().any(|file| file.start < range.end && range.start < file.end);
    with_regions_locked(|regions| regions.retain(|region| !region.code_ranges().any(is_gone)));
}

/// Makes all registered uninstrumented code fault when it is executed. Returns the name of a region for which the system refused that.
pub fn arm_all_traps() -> Option<String> {
    with_regions_locked(|regions| {
        regions
            .iter_mut()
            .find_map(|r| (!r.set_trap_enabled(true)).then(|| r.name.clone()))
    })
}

/// Makes all registered uninstrumented code executable again, without a fault.
pub fn disarm_all_traps() {
    with_regions_locked(|regions| regions.iter_mut().for_each(|region| _ = region.set_trap_enabled(false)));
}

/// If the code at this address was made to fault, passes its region's name to `entered` and makes the region executable again. Returns
/// whether that happened.
pub fn try_handle_trap_fault(address: u64, entered: impl FnOnce(&str)) -> bool {
    with_regions_locked(|regions| {
        let is_hit =
            |r: &&mut UninstrumentedRegion| r.is_trap_set && r.code_ranges().any(|range| range.contains(&address));
        let Some(region) = regions.iter_mut().find(is_hit) else {
            return false;
        };
        entered(&region.name);
        region.set_trap_enabled(false)
    })
}

/// SIGSEGV, which a thread gets when it enters trapped uninstrumented code, as a bit of a signal mask.
pub const TRAP_SIGNAL_MASK: u64 = 1 << (libc::SIGSEGV - 1);
