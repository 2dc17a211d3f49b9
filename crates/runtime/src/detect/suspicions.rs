//! Collects the race candidates of the first detection run, by statement and granule. The tool skips the second run if it knows them all.

use crate::base::hash::FixedState;
use crate::base::held::Held;
use alloc::vec::Vec;
use deadheat_wire::record::Record;
use hashbrown::HashSet;

/// If a run has more race candidates than this, none of them are listed.
const MAX_RACE_CANDIDATES: usize = 4096;

static RACE_CANDIDATE_HASHES: Held<HashSet<u64, FixedState>> = Held::new(HashSet::with_hasher(FixedState));

/// Notes that the access of statement `site` to `granule` is a race candidate.
#[inline]
pub fn note(granule: u64, site: u64) {
    let seen = &mut *RACE_CANDIDATE_HASHES.borrow_mut();
    if seen.len() <= MAX_RACE_CANDIDATES {
        seen.insert(granule.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ site);
    }
}

/// Writes the hashes of the run's race candidates at its end, unless there are too many.
pub fn finish() {
    if RACE_CANDIDATE_HASHES.borrow().len() <= MAX_RACE_CANDIDATES {
        let mut all: Vec<u64> = RACE_CANDIDATE_HASHES.borrow().iter().copied().collect();
        all.sort_unstable();
        crate::base::report::write(&Record::Suspicions(all));
    }
}
