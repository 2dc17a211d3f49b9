//! The run that lists the statements which access freed blocks.
//!
//! It is a run 2 ([`statements`](crate::detect::statements)) in which the flagged granules are those of the blocks in quarantine.
//! So it checks every access of the program, and only those to freed blocks leave the inlined check. Checks may claim
//! more bytes than their statements touch, so the proof is a directed run at the listed statements.

use crate::base::frames::Frame;
use crate::base::hash::FixedState;
use crate::base::held::Held;
use crate::detect::shadow::{self, GRANULE, HAS_SETS, cell, side};
use crate::direct::quarantine;
use crate::memory::stack;
use deadheat_model::{Access, SiteId, SiteKind};
use hashbrown::HashSet;

/// Flagging costs as much as writing the block, which the program may never have done. So after this many bytes of a
/// run, only the first [`HEAD`] bytes of each block are flagged.
const WHOLE_BLOCKS: u64 = 256 << 20;
const HEAD: u64 = 4096;

struct Listing {
    flagged_bytes: u64,
    listed: HashSet<SiteId, FixedState>,
}

static LISTING: Held<Option<Listing>> = Held::new(None);

/// Switches this on.
pub fn start() {
    *LISTING.borrow_mut() = Some(Listing {
        flagged_bytes: 0,
        listed: HashSet::with_hasher(FixedState),
    });
}

/// Whether this is such a run.
#[inline(always)]
pub fn on() -> bool {
    LISTING.borrow().is_some()
}

/// A block enters the quarantine. Returns how many of its bytes are flagged.
#[inline]
pub fn flag(start: u64, len: u64) -> u32 {
    let Some(listing) = &mut *LISTING.borrow_mut() else {
        return 0;
    };
    let len = if listing.flagged_bytes < WHOLE_BLOCKS {
        len
    } else {
        len.min(HEAD)
    } & !(GRANULE - 1);
    if len == 0 || shadow::covered(start, len) != (start..start + len) {
        return 0;
    }
    listing.flagged_bytes += len;
    // SAFETY: these bytes have a shadow.
    unsafe {
        core::slice::from_raw_parts_mut(cell(start), (len / GRANULE) as usize).fill(1 << 32 | 1);
        let lines = side(start + len - 1).offset_from_unsigned(side(start)) + 1;
        side(start).write_bytes(HAS_SETS, lines);
    }
    len as u32
}

/// A block with this many flagged bytes leaves the quarantine. The side bytes stay, since its neighbours may need them.
#[inline]
pub fn unflag(start: u64, flagged: u32) {
    if flagged > 0 {
        // SAFETY: the cells that `flag` wrote.
        unsafe { cell(start).write_bytes(0, flagged as usize / GRANULE as usize) };
    }
}

/// The running thread is about to access a flagged granule.
pub fn accessed(access: Access, frame: Frame) {
    // The quarantine sees a second free by itself.
    if let Some(listing) = LISTING.borrow_mut().as_mut().filter(|_| access.kind != SiteKind::Free)
        && listing.listed.insert(access.site)
    {
        quarantine::accessed(&access, frame, stack::bounds(frame.frame));
    }
}
