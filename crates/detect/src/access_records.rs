//! The accesses that run 2 keeps of a granule: chains of records, one chain per thread, newest first.
//!
//! A chain knows its latest epoch, so that it can be passed over as a whole, and has a bit per kind of record
//! that may be in it: most accesses to new memory learn from one word that they have no record yet.
//! Invariants: a record is in one chain or vacant; a clear bit means no such record. Cost: linear in the chain
//! where a bit is set.

use crate::lockset::{Lockset, Locksets};
use crate::vector_clock::Epoch;
use alloc::vec::Vec;
use deadheat_model::ThreadId;

/// No record.
pub(crate) const NONE: u32 = u32::MAX;

/// Records of one statement and thread at a granule whose locksets are kept apart.
const MAX_LOCKSETS: usize = 64;

/// What is compared of an access.
#[derive(Clone, Copy)]
pub(crate) struct Record {
    /// Number of the statement: its site and kind.
    pub statement: u32,
    pub lockset: Lockset,
    pub hybrid_epoch: Epoch,
    pub full_epoch: Epoch,
    /// The next older record of the granule and thread.
    pub next: u32,
    /// The bytes of the granule.
    pub mask: u8,
}

impl Record {
    fn same(&self, other: &Record) -> bool {
        self.statement == other.statement && self.lockset == other.lockset && self.mask == other.mask
    }

    /// Word and bit of the record's kind.
    fn kind(&self) -> (usize, u64) {
        let mixed = (self.statement ^ self.lockset.0 << 16 ^ (self.mask as u32) << 24).wrapping_mul(0x9E37_79B1) >> 24;
        ((mixed >> 6) as usize, 1 << (mixed & 63))
    }
}

/// The records of a granule by one thread.
pub(crate) struct Chain {
    pub thread: ThreadId,
    /// The newest.
    pub head: u32,
    /// The latest hybrid epoch among them: who is ordered after it is ordered after all.
    pub latest: Epoch,
    /// When the thread last accessed the granule.
    pub time: u64,
    /// All chains with an earlier time than this were ordered before that access.
    pub ordered_until: u64,
    /// The lockset of all records, or the empty one if they differ.
    pub lockset: Lockset,
    kinds: [u64; 4],
    /// Whether it may have [`MAX_LOCKSETS`] records with locks: how many were added.
    locked: usize,
}

impl Chain {
    /// Empty.
    pub fn new(thread: ThreadId) -> Chain {
        Chain {
            thread,
            head: NONE,
            latest: 0,
            time: 0,
            ordered_until: 0,
            lockset: Lockset::EMPTY,
            kinds: [0; 4],
            locked: 0,
        }
    }

    fn note(&mut self, record: &Record) {
        let (word, bit) = record.kind();
        self.kinds[word] |= bit;
        self.latest = self.latest.max(record.hybrid_epoch);
        let is_shared = self.head == NONE || self.lockset == record.lockset;
        self.lockset = if is_shared { record.lockset } else { Lockset::EMPTY };
    }
}

/// The records of all chains, each with what the caller knows of its moment.
pub(crate) struct Records<W> {
    list: Vec<Record>,
    witnesses: Vec<W>,
    vacant: Vec<u32>,
}

impl<W> Records<W> {
    /// None yet.
    pub fn new() -> Records<W> {
        Records {
            list: Vec::new(),
            witnesses: Vec::new(),
            vacant: Vec::new(),
        }
    }

    /// How many are kept.
    pub fn len(&self) -> usize {
        self.list.len() - self.vacant.len()
    }

    /// The record with this number.
    #[inline]
    pub fn get(&self, at: u32) -> Option<&Record> {
        self.list.get(at as usize)
    }

    /// What the caller knows of a record's moment.
    pub fn witness(&self, at: u32) -> Option<&W> {
        self.witnesses.get(at as usize)
    }

    /// The chain's record of the same statement, locks and bytes.
    #[inline]
    pub fn find(&self, chain: &Chain, new: &Record) -> u32 {
        let (word, bit) = new.kind();
        let mut at = if chain.kinds[word] & bit == 0 { NONE } else { chain.head };
        while let Some(old) = self.get(at) {
            if old.same(new) {
                return at;
            }
            at = old.next;
        }
        NONE
    }

    /// The record stands for a later access from now on.
    #[inline]
    pub fn renew(&mut self, chain: &mut Chain, at: u32, new: &Record) {
        if let Some(record) = self.list.get_mut(at as usize) {
            record.hybrid_epoch = new.hybrid_epoch;
            record.full_epoch = new.full_epoch;
            chain.note(new);
        }
    }

    /// If the chain has too many records that differ from `new` in their locks alone, makes the newest stand for it
    /// too, with the locks that they have in common, and returns true. Pairs may be added by that, none is lost.
    pub fn widen(&mut self, chain: &mut Chain, new: &Record, locksets: &mut Locksets) -> bool {
        if chain.locked < MAX_LOCKSETS || new.lockset == Lockset::EMPTY {
            return false;
        }
        let all = core::iter::successors(Some(chain.head), |at| self.get(*at).map(|record| record.next));
        let is_alike = |old: &Record| (old.statement, old.mask) == (new.statement, new.mask);
        let mut alike = all.filter(|at| self.get(*at).is_some_and(is_alike));
        let (Some(newest), Some(_)) = (alike.next(), alike.nth(MAX_LOCKSETS - 2)) else {
            return false;
        };
        let record = &mut self.list[newest as usize];
        *record = Record {
            lockset: locksets.intersection(record.lockset, new.lockset),
            next: record.next,
            ..*new
        };
        chain.note(record);
        true
    }

    /// A new record, the chain's newest.
    #[inline]
    pub fn add(&mut self, chain: &mut Chain, new: &Record, witness: W) {
        let record = Record {
            next: chain.head,
            ..*new
        };
        chain.note(new);
        chain.locked += usize::from(new.lockset != Lockset::EMPTY);
        chain.head = match self.vacant.pop() {
            Some(at) => {
                self.list[at as usize] = record;
                self.witnesses[at as usize] = witness;
                at
            }
            None => {
                self.list.push(record);
                self.witnesses.push(witness);
                self.list.len() as u32 - 1
            }
        };
    }

    /// Drops what touches these bytes; tells whether the chain keeps any record.
    pub fn forget(&mut self, chain: &mut Chain, mask: u8) -> bool {
        let (mut at, mut last) = (chain.head, NONE);
        (chain.head, chain.kinds) = (NONE, [0; 4]);
        while let Some(&record) = self.get(at) {
            if record.mask & mask != 0 {
                self.vacant.push(at);
            } else {
                chain.note(&record);
                match self.list.get_mut(last as usize) {
                    Some(newer) => newer.next = at,
                    None => chain.head = at,
                }
                last = at;
            }
            at = record.next;
        }
        if let Some(oldest) = self.list.get_mut(last as usize) {
            oldest.next = NONE;
        }
        last != NONE
    }
}
