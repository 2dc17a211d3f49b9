//! The table of call sites at which a run has called ThreadSanitizer's interface.

use crate::base::hash::FixedState;
use crate::base::held::{Held, Shared};
use crate::site::Site;
use alloc::vec::Vec;
use core::cell::Cell;
use core::ops::Range;
use deadheat_model::SiteId;
use hashbrown::HashMap;

/// The number of instrumented accesses that count as one loop back edge.
pub const PER_BACK_EDGE: i64 = 8;

pub struct CallSite {
    pub site: Site,
    pub on: bool,
    /// In a run that profiles which functions run concurrently: the number of the function that this call enters or lies in.
    pub function: Cell<Option<u32>>,
    /// In a run that profiles which functions run concurrently: a bit set of the threads that executed this call. [`reached`] reports it.
    pub threads: Cell<u64>,
}

pub struct Image {
    pub addresses: Range<u64>,
    pub bias: u64,
    pub module: u16,
}

/// The number of slots in the cache of call site look-ups.
const CALL_SITE_CACHE_SLOTS: usize = 4096;

pub struct TsanCallSiteTable {
    pub images: Vec<Image>,
    pub sites: HashMap<u64, &'static CallSite, FixedState>,
}

/// An entry in the cache of call site look-ups: the address of a call to ThreadSanitizer's interface, and the description of that call
/// site.
type CallSiteCacheEntry = Cell<(u64, Option<&'static CallSite>)>;

/// A direct-mapped cache of the call sites that were looked up last, indexed by a hash of their address.
static CALL_SITE_CACHE: Shared<[CallSiteCacheEntry; CALL_SITE_CACHE_SLOTS]> =
    Shared([const { Cell::new((0, None)) }; CALL_SITE_CACHE_SLOTS]);

pub static CALLS: Held<TsanCallSiteTable> = Held::new(TsanCallSiteTable {
    images: Vec::new(),
    sites: HashMap::with_hasher(FixedState),
});

#[inline(always)]
pub fn slot(address: u64) -> &'static CallSiteCacheEntry {
    &CALL_SITE_CACHE[(address.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 52) as usize % CALL_SITE_CACHE_SLOTS]
}

/// Forgets the call sites in these address ranges, whose code was unloaded.
pub fn forget_unloaded_call_sites(gone: &[Range<u64>]) {
    let calls = &mut *CALLS.borrow_mut();
    let is_gone = |address: u64| gone.iter().any(|range| range.contains(&address));
    calls.images.retain(|image| !is_gone(image.addresses.start));
    calls.sites.retain(|&address, _| !is_gone(address));
    CALL_SITE_CACHE.iter().for_each(|slot| slot.set((0, None)));
}

/// The instrumented site at this address, if ThreadSanitizer's interface was called from there.
pub fn known(address: u64) -> Option<Site> {
    CALLS.borrow().sites.get(&address).map(|known| known.site)
}

/// The call sites that ran while other threads existed, each with the number of its function and a bit set of the threads that ran it.
pub fn reached() -> Vec<(SiteId, u32, u64)> {
    let calls = CALLS.borrow();
    let ran = calls.sites.values().filter(|call| call.threads.get() != 0);
    ran.filter_map(|call| Some((call.site.id, call.function.get()?, call.threads.get())))
        .collect()
}
