//! What each atomic location gives to those who read it: C11/C++11 synchronises-with, with the release
//! sequences of C11 and C++11, which are longer than those of C++20 ([intro.races], P0982).
//!
//! A location carries the clock of the release sequence that its value heads or continues:
//! - a release store puts the storer's clock; a relaxed store puts the clock of the storer's last
//!   release fence, if any, and ends any sequence that its own thread heads no part of. (C11: later stores
//!   of the thread that heads a sequence belong to it. C++20 took that back; where a program relies on it
//!   nothing is called unordered in either language. What other threads added to the sequence stays too:
//!   more order than there is, never less);
//! - a read-modify-write adds to what is there (it continues the sequence and may head another);
//! - an acquire load learns it; a relaxed load keeps it for the thread's next acquire fence.
//!
//! `seq_cst` counts as acquire and release. The total order of seq_cst operations and fences makes no
//! happens-before in the standard, so none is made here.
//!
//! Sizes may be mixed: an 8-byte granule has up to eight slots, each for the bytes that one operation
//! wrote; a read learns from every slot that it overlaps. Beyond a limit of different states nothing is evicted:
//! all new ones share one location that is only ever added to, which orders too much (counted), never
//! too little. Cost: one hash probe and a join of clocks; the join is skipped when the reader already
//! knows the writer's epoch.

use crate::lock_word::Word;
use crate::vector_clock::{Clocks, Epoch, VectorClock};
use alloc::vec::Vec;
use deadheat_model::{MemoryOrder, ThreadId};

/// What an atomic operation does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AtomicKind {
    /// Loads.
    Load,
    /// Stores.
    Store,
    /// Reads, modifies and writes: an exchange, a bit operation, or one that the caller cannot tell.
    Update,
    /// Adds, subtracts, or takes minimum or maximum: never the taking of a hand-made lock.
    Arithmetic,
    /// Compare-exchange, once it is known whether it wrote. If not, it is a load with the failure order.
    CompareExchange {
        /// Whether it wrote.
        success: bool,
        /// Order of the load if it did not.
        failure: MemoryOrder,
    },
}

/// One atomic operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AtomicEvent {
    /// First byte.
    pub address: u64,
    /// Number of bytes.
    pub size: u32,
    /// What it does.
    pub kind: AtomicKind,
    /// Its order (if it succeeds).
    pub order: MemoryOrder,
    /// The value before it, zero-extended, if known and at most eight bytes: hand-made locks are
    /// learned from it.
    pub before: Option<u64>,
}

impl AtomicEvent {
    /// Whether it reads.
    #[inline]
    pub fn reads(&self) -> bool {
        self.kind != AtomicKind::Store
    }

    /// Whether it writes.
    #[inline]
    pub fn writes(&self) -> bool {
        !matches!(
            self.kind,
            AtomicKind::Load | AtomicKind::CompareExchange { success: false, .. }
        )
    }

    /// The order that it has in effect.
    #[inline]
    pub fn effective_order(&self) -> MemoryOrder {
        match self.kind {
            AtomicKind::CompareExchange {
                success: false,
                failure,
            } => failure,
            _ => self.order,
        }
    }

    /// The granule that it touches and the mask of its bytes, unless it touches several.
    #[inline(always)]
    pub fn only_part(&self) -> Option<(u64, u8)> {
        let offset = self.address as u32 & 7;
        (1..=8 - offset).contains(&self.size).then(|| (self.address & !7, (((1_u32 << self.size) - 1) << offset) as u8))
    }

    /// The granules that it touches, each with the mask of its bytes.
    #[inline]
    pub fn parts(&self) -> impl Iterator<Item = (u64, u8)> + use<> {
        parts(self.address, self.size as u64)
    }
}

/// The 8-byte granules of a range, each with the mask of the bytes that lie in the range.
#[inline]
pub fn parts(address: u64, len: u64) -> impl Iterator<Item = (u64, u8)> {
    let end = address.saturating_add(len);
    let mut at = address;
    core::iter::from_fn(move || {
        if at >= end {
            return None;
        }
        let granule = at & !7;
        let stop = end.min(granule.saturating_add(8));
        let mask = ((1_u32 << (stop - granule)) - (1 << (at - granule))) as u8;
        at = stop;
        Some((granule, mask))
    })
}

/// The clock of a release sequence, and of which thread's epochs it is the clock, if of one only.
#[derive(Clone, Default)]
pub(crate) struct Release {
    pub clocks: Clocks,
    pub owner: Option<(ThreadId, Epoch, Epoch)>,
    /// Threads that head a part of the sequence, as bits of their numbers modulo 64.
    pub heads: u64,
    /// What was added last. A thread that adds the same again changes only its own components.
    pub source: Source,
}

/// Stands for what one thread knows of others. The default stands for nothing.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Source(pub u64);

impl Release {
    fn bit(thread: ThreadId) -> u64 {
        1 << (thread.0 & 63)
    }

    #[inline(always)]
    fn clear(&mut self) {
        self.clocks.hybrid.clear();
        self.clocks.full.clear();
        (self.owner, self.heads, self.source) = (None, 0, Source::default());
    }

    /// Whether the thread heads a part.
    #[inline]
    pub fn has_head(&self, thread: ThreadId) -> bool {
        self.heads & Self::bit(thread) != 0
    }

    /// The thread heads a part.
    #[inline]
    pub fn headed_by(&mut self, thread: ThreadId) {
        self.heads |= Self::bit(thread);
    }
}

#[derive(Clone)]
struct Slot {
    mask: u8,
    release: Release,
}

#[derive(Clone, Default)]
pub(crate) struct Granule {
    slots: Vec<Slot>,
    pub words: Vec<Word>,
}

impl Granule {
    /// What a read of these bytes may learn from.
    #[inline]
    pub fn releases(&self, mask: u8) -> impl Iterator<Item = &Release> {
        self.slots
            .iter()
            .filter(move |s| s.mask & mask != 0)
            .map(|s| &s.release)
    }

    /// Whether the thread heads a part of a sequence of these bytes: its own stores continue that.
    #[inline]
    pub fn is_headed_by(&self, mask: u8, thread: ThreadId) -> bool {
        self.releases(mask).any(|release| release.has_head(thread))
    }

    /// Makes a slot for exactly these bytes. It keeps what was there if the write continues it, or is about to add all of that
    /// again from `source`.
    #[inline(always)]
    pub fn write(&mut self, mask: u8, continues: bool, source: Option<Source>) -> &mut Release {
        let exact = self.slots.iter().position(|s| s.mask == mask);
        let at = exact.unwrap_or_else(|| self.add_slot(mask, continues));
        let release = &mut self.slots[at].release;
        if !continues {
            release.heads = 0;
            if release.owner.is_none() || source != Some(release.source) {
                release.clear();
            }
        }
        release
    }

    fn add_slot(&mut self, mask: u8, continues: bool) -> usize {
        // A slot without bytes has kept its memory.
        let vacant = self.slots.iter().position(|s| s.mask == 0);
        let mut release = vacant.map_or_else(Release::default, |at| self.slots.remove(at).release);
        release.clear();
        for slot in self.slots.iter_mut().filter(|s| s.mask & mask != 0) {
            if continues {
                release.clocks.join(&slot.release.clocks);
                release.heads |= slot.release.heads;
            }
            slot.mask &= !mask;
        }
        // Most granules have one slot for good.
        self.slots.reserve_exact(1);
        self.slots.push(Slot { mask, release });
        self.slots.len() - 1
    }

    /// Ends the release sequences of these bytes.
    pub fn clear(&mut self, mask: u8) {
        for slot in &mut self.slots {
            slot.mask &= !mask;
        }
    }

    /// The release sequence of exactly these bytes.
    #[inline]
    pub fn exact(&self, mask: u8) -> Option<&Release> {
        self.slots.iter().find(|s| s.mask == mask).map(|s| &s.release)
    }

    /// A hash that is the same for granules that are [alike](Self::is_like), in its high bits.
    pub fn hash(&self) -> u64 {
        let of_slot = |slot: &Slot| {
            let (thread, hybrid, full) = slot.release.owner.unwrap_or((ThreadId::MAIN, 0, 0));
            let mixed = u64::from(slot.mask) ^ u64::from(thread.0) << 8 ^ u64::from(hybrid.max(full)) << 24;
            let mixed = mixed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
            (mixed ^ mixed >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15)
        };
        self.used_slots().map(of_slot).fold(0, u64::wrapping_add)
    }

    /// Whether both give the same to every read, and neither has lock words.
    pub fn is_like(&self, other: &Granule) -> bool {
        let same = |a: &VectorClock, b: &VectorClock| a.covers(b) && b.covers(a);
        let has_slot = |slot: &Slot| {
            let own = &slot.release;
            other.exact(slot.mask).is_some_and(|release| {
                (release.owner, release.heads) == (own.owner, own.heads)
                    && same(&release.clocks.hybrid, &own.clocks.hybrid)
                    && same(&release.clocks.full, &own.clocks.full)
            })
        };
        let has_no_words = self.words.is_empty() && other.words.is_empty();
        has_no_words && self.used_slots().count() == other.used_slots().count() && self.used_slots().all(has_slot)
    }

    fn used_slots(&self) -> impl Iterator<Item = &Slot> {
        self.slots.iter().filter(|slot| slot.mask != 0)
    }

    /// Forgets everything, keeping its memory.
    pub fn reset(&mut self) {
        self.clear(0xff);
        self.words.clear();
    }
}
