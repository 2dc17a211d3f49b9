//! The run that lists the statements which access freed blocks.
//!
//! It works like the second detection run ([`statements`](crate::detect::statements)), with the granules (units of shadow memory) of
//! quarantined blocks flagged. So it checks every access of the program, and only those to freed blocks leave the inlined check. Checks may
//! cover more bytes than their statements touch, so the proof is a directed run at the listed statements.
//!
//! The first detection run cannot do this job. It has no quarantine, so a `malloc` after the `free` would hide the use. With a quarantine
//! it would lose the failures that need an address to be reused.

use crate::base::frames::Frame;
use crate::base::hash::FixedState;
use crate::base::held::Held;
use crate::detect::shadow::{self, GRANULE, HAS_SETS, cell, side};
use crate::direct::quarantine;
use crate::memory::stack;
use deadheat_model::{Access, SiteId, SiteKind};
use hashbrown::HashSet;

/// Once a run has flagged this many bytes of freed blocks in shadow memory, only the first [`POISONED_BLOCK_PREFIX_BYTES`] bytes of each further block are
/// flagged. Flagging costs as much as writing the block, which the program may never have done.
const MAX_FULLY_POISONED_FREED_BYTES: u64 = 256 << 20;
const POISONED_BLOCK_PREFIX_BYTES: u64 = 4096;

struct UseAfterFreeSiteCollector {
    flagged_bytes: u64,
    reported_sites: HashSet<SiteId, FixedState>,
}

static USE_AFTER_FREE_SITE_COLLECTOR: Held<Option<UseAfterFreeSiteCollector>> = Held::new(None);

/// Starts to list the statements that access freed blocks.
pub fn start() {
    *USE_AFTER_FREE_SITE_COLLECTOR.borrow_mut() = Some(UseAfterFreeSiteCollector {
        flagged_bytes: 0,
        reported_sites: HashSet::with_hasher(FixedState),
    });
}

/// Whether this run lists the statements that access freed blocks.
#[inline(always)]
pub fn on() -> bool {
    USE_AFTER_FREE_SITE_COLLECTOR.borrow().is_some()
}

/// Flags a freed block in shadow memory as it enters the quarantine, so that accesses to it are noticed. Returns the flagged bytes.
#[inline]
pub fn flag(start: u64, len: u64) -> u32 {
    let Some(listing) = &mut *USE_AFTER_FREE_SITE_COLLECTOR.borrow_mut() else {
        return 0;
    };
    let len = if listing.flagged_bytes < MAX_FULLY_POISONED_FREED_BYTES {
        len
    } else {
        len.min(POISONED_BLOCK_PREFIX_BYTES)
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

/// Clears the shadow cells of a block that leaves the quarantine. The per-line side bytes stay, since neighbouring blocks may need them.
#[inline]
pub fn unflag(start: u64, flagged: u32) {
    if flagged > 0 {
        // SAFETY: the cells that `flag` wrote.
        unsafe { cell(start).write_bytes(0, flagged as usize / GRANULE as usize) };
    }
}

/// Reports the running thread's imminent access to a freed block, once for each statement.
pub fn accessed(access: Access, frame: Frame) {
    // The quarantine sees a second free by itself.
    if let Some(listing) = USE_AFTER_FREE_SITE_COLLECTOR
        .borrow_mut()
        .as_mut()
        .filter(|_| access.kind != SiteKind::Free)
        && listing.reported_sites.insert(access.site)
    {
        quarantine::accessed(&access, frame, stack::bounds(frame.frame));
    }
}
