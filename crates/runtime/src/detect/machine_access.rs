//! Volatile accesses, and plain ones beside a compiler barrier, which release and acquire on x86-64.
//!
//! Such accesses do not synchronise with each other, as the language says. They do synchronise with assembly and uninstrumented code, for
//! which the language has no rules.

use crate::detect::atomics::INLINE_ASSEMBLY_GRANULES;
use crate::detect::{atomics, clocks, unseen};
use crate::site::{self, Site};
use deadheat_model::ThreadId;

/// Updates the clocks after the thread has made a volatile access, or a plain access beside a compiler barrier.
pub fn made(thread: ThreadId, site: &Site, address: u64) {
    unseen::before_access(thread);
    if site.order.acquires() && INLINE_ASSEMBLY_GRANULES.borrow().contains(&(address / 8)) {
        atomics::library_load(thread, address, site.size);
    } else if let Some(clocks) = &mut clocks::clocks().filter(|_| site.order.acquires()) {
        clocks.acquire_unseen(thread);
    }
    // Assembly may read the word only later.
    if site.order.releases() && site::has_assembly_accesses() {
        atomics::library_store(thread, address, site.size);
    }
}
