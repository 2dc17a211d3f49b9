//! A summary of the records of a granule that many threads have accessed.
//!
//! Detached threads are never ordered before later ones, so each access would be compared with the records of all of them. The summary
//! shows in a few steps that none of those can make a new pair.

use crate::access_records::{Chain, Record, Records};
use crate::lockset::{Lockset, Locksets};
use alloc::vec::Vec;

/// A granule with fewer chains is cheaper to search than to summarise.
pub(crate) const MIN_CHAINS: usize = 64;

/// All records of one statement.
pub(crate) struct Kind {
    pub statement: u32,
    /// The bytes that any of them touches.
    pub mask: u8,
    /// The locks that all of them hold.
    pub lockset: Lockset,
}

/// It may also cover records that were forgotten.
#[derive(Default)]
pub(crate) struct Crowd {
    pub kinds: Vec<Kind>,
}

impl Crowd {
    pub fn of<W: Clone>(chains: &[Chain], records: &Records<W>, locksets: &mut Locksets) -> Crowd {
        let mut crowd = Crowd::default();
        for chain in chains {
            let all = core::iter::successors(records.get(chain.head), |record| records.get(record.next));
            all.for_each(|record| crowd.add(record, locksets));
        }
        crowd
    }

    pub fn add(&mut self, record: &Record, locksets: &mut Locksets) {
        match self.kinds.iter_mut().find(|kind| kind.statement == record.statement) {
            Some(kind) => {
                kind.mask |= record.mask;
                kind.lockset = locksets.intersection(kind.lockset, record.lockset);
            }
            None => self.kinds.push(Kind {
                statement: record.statement,
                mask: record.mask,
                lockset: record.lockset,
            }),
        }
    }
}
