//! Makes uninstrumented code fault when it is executed, so that the runtime learns when a thread enters it.
//!
//! Whole pages lose the permission to execute. Code that shares a page with other code is overwritten with `hlt`. Either way
//! a call, a return or an unwinder that reaches the code raises SIGSEGV, whose handler lifts the trap of that region.
//!
//! Cost: a signal and two to four `mprotect` calls each time a trap is hit and set again.

use crate::base::held::Held;
use crate::base::near;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;
use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::{Relaxed, *};
use libc::{PROT_EXEC, PROT_READ, PROT_WRITE};

const PAGE: u64 = 4096;
const HLT: u8 = 0xf4;

/// The uninstrumented code of one library, archive or object file, which can be made to fault when it is entered.
pub struct Region {
    /// The name of the file that the code comes from.
    pub name: String,
    pages: Vec<Range<u64>>,
    /// The ranges of code that share their pages with other code, in ascending order. They are trapped by overwriting them with `hlt`.
    pieces: Vec<Range<u64>>,
    /// The original bytes of `pieces`, for restoring them when the trap is lifted.
    saved: Vec<u8>,
    is_set: bool,
}

static REGIONS: Held<Vec<Region>> = Held::new(Vec::new());
/// A spin lock for `REGIONS`. A thread that has ended, or that deadheat does not control, can hit a trap while the token holder runs.
static LOCKED: AtomicBool = AtomicBool::new(false);
static HAS_REGIONS: AtomicBool = AtomicBool::new(false);

fn with_regions<R>(work: impl FnOnce(&mut Vec<Region>) -> R) -> R {
    while LOCKED.swap(true, Acquire) {
        core::hint::spin_loop();
    }
    let result = work(&mut REGIONS.borrow_mut());
    HAS_REGIONS.store(!REGIONS.borrow().is_empty(), Relaxed);
    crate::os::signals::never_block(if exist() { TRAP_SIGNAL } else { 0 });
    LOCKED.store(false, Release);
    result
}

impl Region {
    /// Creates a region for the executable segments of a shared library, which have their pages to themselves.
    pub fn of_library(name: String, segments: &[Range<u64>]) -> Region {
        let whole = |segment: &Range<u64>| segment.start / PAGE * PAGE..segment.end.next_multiple_of(PAGE);
        Region::new(name, segments.iter().map(whole))
    }

    /// Creates a region for the code in these ascending address ranges. Its trap is not set yet.
    pub fn new(name: String, ranges: impl Iterator<Item = Range<u64>>) -> Region {
        let (mut pages, mut pieces) = (Vec::new(), Vec::new());
        for range in ranges {
            let inner = range.start.next_multiple_of(PAGE)..range.end / PAGE * PAGE;
            if inner.is_empty() {
                pieces.push(range);
            } else {
                pieces.extend([range.start..inner.start, inner.end..range.end]);
                pages.push(inner);
            }
        }
        pieces.retain(|piece| !piece.is_empty());
        Region {
            name,
            pages,
            pieces,
            saved: Vec::new(),
            is_set: false,
        }
    }

    fn ranges(&self) -> impl Iterator<Item = &Range<u64>> {
        self.pages.iter().chain(&self.pieces)
    }

    /// Sets or lifts the trap. Returns whether the system allowed it.
    fn switch(&mut self, set: bool) -> bool {
        if core::mem::replace(&mut self.is_set, set) == set {
            return true;
        }
        let protect = |range: &Range<u64>, protection| near::protect(range.start, range.end - range.start, protection);
        let mut writable = 0;
        let mut at = 0;
        for piece in &self.pieces {
            // The runtime itself may lie in these pages, so they stay executable.
            if piece.end > writable && !protect(piece, PROT_READ | PROT_WRITE | PROT_EXEC) {
                return false;
            }
            writable = piece.end.next_multiple_of(PAGE);
            let len = (piece.end - piece.start) as usize;
            // SAFETY: code of a loaded file in pages that were just made writable.
            let code = unsafe { core::slice::from_raw_parts_mut(piece.start as *mut u8, len) };
            if self.saved.len() == at {
                self.saved.extend_from_slice(code);
            }
            match set {
                true => code.fill(HLT),
                false => code.copy_from_slice(&self.saved[at..at + len]),
            }
            at += len;
        }
        let protection = if set { PROT_READ } else { PROT_READ | PROT_EXEC };
        self.pages.iter().all(|pages| protect(pages, protection))
    }
}

/// Adds a region of uninstrumented code whose trap is not set yet. Returns false if the region is already known.
pub fn add(region: Region) -> bool {
    with_regions(|regions| {
        let is_new = !regions.iter().any(|known| known.ranges().eq(region.ranges()));
        regions.extend(is_new.then_some(region));
        is_new
    })
}

/// Whether any region of uninstrumented code is registered for trapping.
pub fn exist() -> bool {
    HAS_REGIONS.load(Relaxed)
}

/// Forgets the regions of unloaded files.
pub fn forget(gone: &[Range<u64>]) {
    let is_gone = |range: &Range<u64>| gone.iter().any(|file| file.start < range.end && range.start < file.end);
    with_regions(|regions| regions.retain(|region| !region.ranges().any(is_gone)));
}

/// Sets all traps. Returns the name of a region whose trap the system refused.
pub fn set() -> Option<String> {
    with_regions(|regions| {
        regions
            .iter_mut()
            .find_map(|r| (!r.switch(true)).then(|| r.name.clone()))
    })
}

/// Lifts all traps.
pub fn lift() {
    with_regions(|regions| regions.iter_mut().for_each(|region| _ = region.switch(false)));
}

/// If a trap is set at this address, lifts it and passes its region's name to `entered`.
pub fn hit(address: u64, entered: impl FnOnce(&str)) -> bool {
    with_regions(|regions| {
        let is_hit = |r: &&mut Region| r.is_set && r.ranges().any(|range| range.contains(&address));
        let Some(region) = regions.iter_mut().find(is_hit) else {
            return false;
        };
        entered(&region.name);
        region.switch(false)
    })
}

/// The signal of a trap, as a bit of a mask.
pub const TRAP_SIGNAL: u64 = 1 << (libc::SIGSEGV - 1);
