//! Reads-from edges in the first detection run, and the memory granules that the second run must watch to find the same edges.
//!
//! In this mode a critical section that writes has its own context, so the shadow cell identifies the section of the last write. The first
//! read of that value by another thread fails the inline check.

use crate::base::hash::FixedState;
use crate::base::held::{Held, Shared};
use crate::detect::clocks;
use crate::site;
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_detect::{HappensBefore, ReadEdge};
use deadheat_model::{SiteKind, ThreadId};
use hashbrown::HashSet;

/// The number of granules up to which those of already known edges are kept too. The second detection run may need them, because it knows
/// the hand-made locks from the start and so has fewer other edges.
const MAX_KNOWN: usize = 4096;

static ENABLED: Shared<Cell<bool>> = Shared::cell(false);
static CARRIERS: Held<HashSet<u64, FixedState>> = Held::new(HashSet::with_hasher(FixedState));

/// Switches reads-from edges on.
pub fn start() {
    ENABLED.set(true);
    if let Some(clocks) = &mut clocks::clocks() {
        clocks.follow_reads();
    }
}

/// Whether this run takes reads-from edges.
#[inline(always)]
pub fn enabled() -> bool {
    ENABLED.get()
}

/// Whether a statement of this kind uses the value that it finds.
pub fn reads(kind: SiteKind) -> bool {
    !matches!(kind, SiteKind::Write | SiteKind::AtomicStore | SiteKind::Free)
}

/// Adds a reads-from edge if an access reads a value that was written in context `writer`. `store` is the descriptor of a write check,
/// which may stand for a read too. Returns whether the thread's clock has advanced.
pub fn accessed(clocks: &mut HappensBefore, granule: u64, thread: ThreadId, writer: u32, store: Option<u64>) -> bool {
    if store.and_then(site::of_desc).is_some_and(|site| !reads(site.kind)) {
        return false;
    }
    let (edge, carriers) = (clocks.read_from(thread, writer), &mut *CARRIERS.borrow_mut());
    if edge == ReadEdge::New || edge == ReadEdge::Known && carriers.len() < MAX_KNOWN {
        carriers.insert(granule);
    }
    edge == ReadEdge::New
}

/// The memory granules through which reads-from edges were found.
pub fn carriers() -> Vec<u64> {
    CARRIERS.borrow().iter().copied().collect()
}
