//! Run 1: which statements were suspicious at which granules. The tool skips run 2 if it has examined them all before.

use crate::base::hash::FixedState;
use crate::base::held::Held;
use alloc::vec::Vec;
use deadheat_wire::record::Record;
use hashbrown::HashSet;

/// More suspicions than this are not reported.
const MAX_SUSPICIONS: usize = 4096;

static SEEN: Held<HashSet<u64, FixedState>> = Held::new(HashSet::with_hasher(FixedState));

/// The access of statement `site` to `granule` was suspicious.
#[inline]
pub fn note(granule: u64, site: u64) {
    let seen = &mut *SEEN.borrow_mut();
    if seen.len() <= MAX_SUSPICIONS {
        seen.insert(granule.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ site);
    }
}

/// The run ends.
pub fn finish() {
    if SEEN.borrow().len() <= MAX_SUSPICIONS {
        let mut all: Vec<u64> = SEEN.borrow().iter().copied().collect();
        all.sort_unstable();
        crate::base::report::write(&Record::Suspicions(all));
    }
}
