//! The symbolic trace that a run has left.

use crate::run::{TraceBytes, scratch::RunDirectory};
use deadheat_wire::trace::{
    CONSTRAINT_COUNT_AT, CONSTRAINT_SIZE, CONSTRAINTS_AT, HIT_BYTES_AT, HIT_ROOM, HITS_AT, MOST_CONSTRAINTS,
    MOST_NODES, MOST_TOUCHES, NAME_BYTES_AT, NAME_ROOM, NAMES_AT, NODE_COUNT_AT, NODE_SIZE, NODES_AT, TOUCH_COUNT_AT,
    TOUCH_SIZE, TOUCHES_AT, Trace,
};
use memmap2::MmapMut;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

/// The used parts of a run's trace: those of the head at their places, nodes and touches one behind the other. The pages of
/// the others are not asked for.
pub(super) fn read(directory: &RunDirectory) -> io::Result<TraceBytes> {
    let file = File::open(directory.join("trace"))?;
    let mut head = vec![0; NAMES_AT];
    file.read_exact_at(&mut head, 0)?;
    let words = [
        NAME_BYTES_AT,
        HIT_BYTES_AT,
        CONSTRAINT_COUNT_AT,
        NODE_COUNT_AT,
        TOUCH_COUNT_AT,
    ];
    let [names, hits, constraints, nodes, touches] =
        words.map(|at| Trace::new(&head).map_or(0, |t| t.word(at)) as usize);
    let nodes = nodes.min(MOST_NODES as usize) * NODE_SIZE;
    let constraints = constraints.min(MOST_CONSTRAINTS as usize) * CONSTRAINT_SIZE;
    // Of each part: its offset in the file, its offset in the result, and its length.
    let parts = [
        (0, 0, NAMES_AT + names.min(NAME_ROOM)),
        (HITS_AT, HITS_AT, hits.min(HIT_ROOM)),
        (CONSTRAINTS_AT, CONSTRAINTS_AT, constraints),
        (NODES_AT, NODES_AT, nodes),
        (TOUCHES_AT, NODES_AT + nodes, touches.min(MOST_TOUCHES as usize) * TOUCH_SIZE),
    ];
    let used = || parts.into_iter().filter(|(.., length)| *length > 0);
    // The gaps of a new mapping cost nothing, whereas the allocator would clear megabytes for each run.
    let mut bytes = MmapMut::map_anon(used().map(|(_, to, length)| to + length).max().unwrap_or(0))?;
    for (from, to, length) in used() {
        file.read_exact_at(&mut bytes[to..to + length], from as u64)?;
    }
    Ok(TraceBytes(Some(Arc::new(bytes))))
}
