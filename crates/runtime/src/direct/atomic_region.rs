//! Tests the advice to make two operations one atomic step, by not preempting a thread between them.

use crate::thread::{InRegion, Thread};
use deadheat_wire::extension::NonPreemptibleRegion;
use deadheat_wire::weak::AtomicOperation;

/// Called when a thread reaches an operation with this call stack. Updates whether the thread is inside the region in which it must not be
/// preempted.
pub fn comes(thread: &Thread, region: NonPreemptibleRegion, stack: &[u64]) {
    let is_at = |key: u64| AtomicOperation::stack_prefix_hashes(stack).any(|own| own == key);
    let left = match thread.region.get() {
        InRegion::Outside => 0,
        InRegion::Entering => region.max_steps,
        InRegion::Inside(left) => {
            thread.keep.update(|depth| depth - 1);
            left
        }
    };
    thread.keep.update(|depth| depth + u32::from(left > 0));
    thread.region.set(match left {
        0 if is_at(region.from) => InRegion::Entering,
        0 => InRegion::Outside,
        _ if is_at(region.to) => InRegion::Inside(0),
        _ => InRegion::Inside(left - 1),
    });
}
