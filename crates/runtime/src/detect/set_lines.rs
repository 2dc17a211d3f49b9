//! The lines of memory whose granules may have history sets, so that all other sets can be collected.

use crate::base::held::Held;
use crate::detect::shadow::{GRANULE, HAS_SETS, set, side};
use alloc::vec::Vec;
use deadheat_detect::HistorySets;

/// The fewest lines that are listed before those without sets are removed.
const MIN_LINES: usize = 1 << 12;
/// Bytes of a line.
const LINE: u64 = 64;

/// A line is listed again whenever it gets a set after its memory was freed.
static LINES: Held<Vec<u64>> = Held::new(Vec::new());

/// The line of this granule gets its first set.
///
/// # Safety
/// The granule has a shadow.
#[inline(never)]
pub unsafe fn add(granule: u64) {
    let (lines, line) = (&mut *LINES.borrow_mut(), granule & !(LINE - 1));
    if lines.len() == lines.capacity() && lines.len() >= MIN_LINES {
        prune(lines);
        lines.reserve(lines.len());
    }
    lines.push(line);
    // SAFETY: as our caller. The line's numbers may be left from other memory.
    unsafe {
        set(line)
            .cast::<[u32; (LINE / GRANULE) as usize]>()
            .write(Default::default());
        *side(line) |= HAS_SETS;
    }
}

fn prune(lines: &mut Vec<u64>) {
    // SAFETY: every line in the list has a shadow.
    lines.retain(|line| unsafe { *side(*line) } & HAS_SETS != 0);
    lines.sort_unstable();
    lines.dedup();
}

/// Collects the sets that no granule has.
pub fn collect(sets: &mut HistorySets) {
    let lines = &mut *LINES.borrow_mut();
    // SAFETY: as in `prune`.
    unsafe {
        lines.retain(|line| *side(*line) & HAS_SETS != 0);
        sets.collect(
            lines
                .iter()
                .flat_map(|line| set(*line).cast::<[u32; (LINE / GRANULE) as usize]>().read()),
        );
    }
}
