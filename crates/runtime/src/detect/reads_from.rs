//! Reads-from edges in the first detection run, and the memory granules that the second run must watch to find the same edges.
//!
//! In this mode a critical section that writes has its own context (the ID of a clock and lockset), so the shadow cell identifies the
//! section of the last write. The first read of that value by another thread fails the inline check.

use crate::base::hash::FixedState;
use crate::base::held::{Held, Shared};
use crate::detect::clocks;
use crate::site;
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_detect::{HappensBefore, ReadEdge};
use deadheat_model::{SiteKind, ThreadId};
use hashbrown::HashSet;

/// Memory granules that carry an already known reads-from edge are recorded only while fewer than this many granules are recorded. The
/// second detection run may need them, because it knows the hand-made locks from the start and so has fewer other edges.
const MAX_GRANULES_KEPT_FOR_OLD_EDGES: usize = 4096;

static IS_TRACKING_READS_FROM: Shared<Cell<bool>> = Shared::cell(false);
static READS_FROM_GRANULES: Held<HashSet<u64, FixedState>> = Held::new(HashSet::with_hasher(FixedState));

/// Switches reads-from edges on.
pub fn start() {
    IS_TRACKING_READS_FROM.set(true);
    if let Some(clocks) = &mut clocks::clocks() {
        clocks.follow_reads();
    }
}

/// Whether this run adds reads-from edges, which order a read after the write whose value it reads.
#[inline(always)]
pub fn enabled() -> bool {
    IS_TRACKING_READS_FROM.get()
}

/// Whether a statement of this kind uses the value that it finds.
pub fn reads(kind: SiteKind) -> bool {
    !matches!(kind, SiteKind::Write | SiteKind::AtomicStore | SiteKind::Free)
}

/// Adds a reads-from edge if an access reads a value whose write has the context (clock and lockset ID) `writer`. `store` is the descriptor
/// of a write check, which may stand for a read too. Returns whether the thread's clock has advanced.
pub fn accessed(clocks: &mut HappensBefore, granule: u64, thread: ThreadId, writer: u32, store: Option<u64>) -> bool {
    if store.and_then(site::of_desc).is_some_and(|site| !reads(site.kind)) {
        return false;
    }
    let (edge, carriers) = (clocks.read_from(thread, writer), &mut *READS_FROM_GRANULES.borrow_mut());
    if edge == ReadEdge::New || edge == ReadEdge::Known && carriers.len() < MAX_GRANULES_KEPT_FOR_OLD_EDGES {
        carriers.insert(granule);
    }
    edge == ReadEdge::New
}

/// The memory granules through which reads-from edges were found.
pub fn carriers() -> Vec<u64> {
    READS_FROM_GRANULES.borrow().iter().copied().collect()
}
