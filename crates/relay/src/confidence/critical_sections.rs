//! How many locks a function may hold at each instruction, whichever locks they are.
//!
//! Locksets say which locks are surely held. They lose a lock that has no name, that is taken conditionally, or that a
//! merge drops. A confident warning needs the opposite bound, so this counts acquisitions and releases on the control flow
//! graph. An instruction is in a critical section if it lies between an acquisition and a release on some path, or if a
//! release follows on every path.

use super::calls::{CallSyncEffects, site_of_instruction};
use deadheat_ir::{Function, FunctionId, Terminator};

/// The limit on the count of held locks. It also ends the analysis of loops that take many locks.
const MAX_LOCK_DEPTH: u8 = 3;

/// The number of locks that the function may hold at each of its instructions.
pub(super) fn max_locks_held(calls: &CallSyncEffects<'_>, function: FunctionId) -> Vec<u8> {
    let body = &calls.subject.module[function];
    let count = body.instructions.len();
    let changes: Vec<i8> = (0..count)
        .map(|at| calls.sync_effects_at(site_of_instruction(function, at)).locks)
        .collect();
    if changes.iter().all(|change| *change == 0) {
        return vec![0; count];
    }
    let order = &calls.subject.shapes[function.index()].order;
    if changes.iter().all(|change| *change >= 0) {
        // The caller releases the lock. A wrapper here may be a function that starts a subsystem, so it does not count.
        let direct = |at: usize| {
            calls
                .library_model_at(site_of_instruction(function, at))
                .map_or(0, |_| changes[at])
        };
        return locks_acquired_before(body, order, &(0..count).map(direct).collect::<Vec<_>>());
    }
    let before = locks_acquired_before(body, order, &changes);
    let (may, must) = (
        locks_released_after(body, order, &changes, u8::max),
        locks_released_after(body, order, &changes, u8::min),
    );
    (0..count).map(|at| must[at].max(before[at].min(may[at]))).collect()
}

fn apply_lock_change(depth: u8, change: i8) -> u8 {
    depth.saturating_add_signed(change).min(MAX_LOCK_DEPTH)
}

/// For each instruction, the maximum number of locks that a path to it acquires and keeps. Back edges are ignored, since a conditional
/// release would leave the whole loop in a critical section.
fn locks_acquired_before(body: &Function, order: &[usize], changes: &[i8]) -> Vec<u8> {
    let (mut entries, mut depths) = (vec![0; body.blocks.len()], vec![0; changes.len()]);
    for block in order {
        let mut depth = entries[*block];
        for at in body.blocks[*block].range() {
            depths[at] = depth;
            depth = apply_lock_change(depth, changes[at]);
        }
        for next in body.blocks[*block].terminator.successors() {
            entries[next.index()] = depth.max(entries[next.index()]);
        }
    }
    depths
}

/// For each instruction, the number of locks that paths from it release without having acquired them. `merge` combines the paths.
fn locks_released_after(body: &Function, order: &[usize], changes: &[i8], merge: fn(u8, u8) -> u8) -> Vec<u8> {
    // Paths that end the process or unwind say nothing. Blocks of an endless loop start from nothing held.
    let is_dead_end = |block: usize| {
        matches!(
            body.blocks[block].terminator,
            Terminator::Unreachable | Terminator::Resume
        )
    };
    let (mut entries, mut depths) = (vec![None; body.blocks.len()], vec![0; changes.len()]);
    for _ in 0..=MAX_LOCK_DEPTH {
        for block in order.iter().rev().filter(|block| !is_dead_end(**block)) {
            let successors = body.blocks[*block].terminator.successors();
            let mut depth = successors
                .filter_map(|next| entries[next.index()])
                .reduce(merge)
                .unwrap_or(0);
            for at in body.blocks[*block].range().rev() {
                depth = apply_lock_change(depth, -changes[at]);
                depths[at] = depth;
            }
            entries[*block] = Some(depth);
        }
    }
    depths
}
