//! A summary of the access records of a granule (8-byte block) that many threads have accessed.
//!
//! Detached threads are never ordered before later ones, so each access would be compared with the records of all of them. The summary
//! shows in a few steps that none of those records can give a new pair of racing statements.

use crate::access_records::{Chain, Record, Records};
use crate::lockset::{Lockset, Locksets};
use alloc::vec::Vec;

/// The minimum number of linked lists of access records at which a granule (8-byte block) gets a summary. With fewer, searching the lists
/// is cheaper than summarising them.
pub(crate) const MIN_CHAINS: usize = 64;

/// A summary of all access records that one statement has in a granule.
pub(crate) struct Kind {
    pub statement: u32,
    /// A bit mask of the bytes that any of the statement's accesses touches.
    pub mask: u8,
    /// The locks that were held at all of the statement's accesses.
    pub lockset: Lockset,
}

/// A summary by statement of the access records of a granule that many threads have accessed. It may also cover forgotten records.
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
