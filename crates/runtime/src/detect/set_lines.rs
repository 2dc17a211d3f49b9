//! Lists the 64-byte lines of memory whose granules may refer to access history sets, so that unreferenced sets can be garbage-collected.

use crate::base::held::Held;
use crate::detect::shadow::{GRANULE, HAS_SETS, set, side};
use alloc::vec::Vec;
use deadheat_detect::HistorySets;

/// The minimum length of the list of lines before those without history sets are pruned from it.
const MIN_LINES_BEFORE_PRUNING: usize = 1 << 12;
/// The size of a line of memory in bytes.
const LINE_BYTES: u64 = 64;

/// The lines that may have history sets. A line is listed again whenever it gets a set after its memory was freed.
static MEMORY_LINES_WITH_HISTORY_SETS: Held<Vec<u64>> = Held::new(Vec::new());

/// Lists and initialises the 64-byte line of this granule when the line gets its first history set.
///
/// # Safety
/// The granule has shadow memory.
#[inline(never)]
pub unsafe fn add(granule: u64) {
    let (lines, line) = (
        &mut *MEMORY_LINES_WITH_HISTORY_SETS.borrow_mut(),
        granule & !(LINE_BYTES - 1),
    );
    if lines.len() == lines.capacity() && lines.len() >= MIN_LINES_BEFORE_PRUNING {
        prune_lines_without_access_history(lines);
        lines.reserve(lines.len());
    }
    lines.push(line);
    // SAFETY: as our caller. The line's numbers may be left from other memory.
    unsafe {
        set(line)
            .cast::<[u32; (LINE_BYTES / GRANULE) as usize]>()
            .write(Default::default());
        *side(line) |= HAS_SETS;
    }
}

fn prune_lines_without_access_history(lines: &mut Vec<u64>) {
    // SAFETY: every line in the list has a shadow.
    lines.retain(|line| unsafe { *side(*line) } & HAS_SETS != 0);
    lines.sort_unstable();
    lines.dedup();
}

/// Garbage-collects the history sets that no granule refers to.
pub fn collect(sets: &mut HistorySets) {
    let lines = &mut *MEMORY_LINES_WITH_HISTORY_SETS.borrow_mut();
    // SAFETY: as in `prune_lines_without_access_history`.
    unsafe {
        lines.retain(|line| *side(*line) & HAS_SETS != 0);
        sets.collect(
            lines
                .iter()
                .flat_map(|line| set(*line).cast::<[u32; (LINE_BYTES / GRANULE) as usize]>().read()),
        );
    }
}
