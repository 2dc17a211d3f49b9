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
    /// In a run that measures functions: the number of the function that this call enters or lies in.
    pub function: Cell<Option<u32>>,
    /// In a run that measures functions: a bit set of the threads that executed this call. See [`reached`].
    pub threads: Cell<u64>,
}

pub struct Image {
    pub addresses: Range<u64>,
    pub bias: u64,
    pub module: u16,
}

/// The number of slots in the cache of call site look-ups.
const CACHE: usize = 4096;

pub struct Calls {
    pub images: Vec<Image>,
    pub sites: HashMap<u64, &'static CallSite, FixedState>,
}

/// The address of a call, and its site.
type Slot = Cell<(u64, Option<&'static CallSite>)>;

/// A direct-mapped cache of the call sites that were looked up last, indexed by a hash of their address.
static LOOKED_UP: Shared<[Slot; CACHE]> = Shared([const { Cell::new((0, None)) }; CACHE]);

pub static CALLS: Held<Calls> = Held::new(Calls {
    images: Vec::new(),
    sites: HashMap::with_hasher(FixedState),
});

#[inline(always)]
pub fn slot(address: u64) -> &'static Slot {
    &LOOKED_UP[(address.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 52) as usize % CACHE]
}

/// Forgets the sites in these ranges, which were unloaded.
pub fn forget(gone: &[Range<u64>]) {
    let calls = &mut *CALLS.borrow_mut();
    let is_gone = |address: u64| gone.iter().any(|range| range.contains(&address));
    calls.images.retain(|image| !is_gone(image.addresses.start));
    calls.sites.retain(|&address, _| !is_gone(address));
    LOOKED_UP.iter().for_each(|slot| slot.set((0, None)));
}

/// The site at this address, if a call was made from there.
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
