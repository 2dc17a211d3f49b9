//! Volatile accesses, and plain ones beside a compiler barrier, which release and acquire on x86-64.
//!
//! Between themselves they order nothing, as the language says. They do order with assembly and with unseen code, for which
//! the language has no rules.

use crate::base::hash::FixedState;
use crate::base::held::Held;
use crate::detect::{observe, unseen};
use crate::site::{self, Site};
use deadheat_model::ThreadId;
use hashbrown::HashSet;

/// The 8-byte granules that assembly has accessed.
static GRANULES: Held<HashSet<u64, FixedState>> = Held::new(HashSet::with_hasher(FixedState));

/// Assembly accesses these bytes.
pub fn by_assembly(address: u64, len: u64) {
    GRANULES.get().extend(address / 8..(address + len).div_ceil(8));
}

/// The thread has just made such an access.
pub fn made(thread: ThreadId, site: &Site, address: u64) {
    unseen::before_access(thread);
    if site.order.acquires() && GRANULES.get().contains(&(address / 8)) {
        observe::library_load(thread, address, site.size);
    } else if let Some(clocks) = observe::clocks().filter(|_| site.order.acquires()) {
        clocks.acquire_unseen(thread);
    }
    // Assembly may read the word only later.
    if site.order.releases() && site::has_assembly_accesses() {
        observe::library_store(thread, address, site.size);
    }
}
