//! Run 1: which granules have a suspicious pair.
//!
//! A granule (8 bytes) has a cell {W, R}, the contexts of its last write and of its last access of any
//! kind since, and a history set for older accesses that these do not stand for. The inlined check
//! compares one word of the cell with the present context and calls [`Granules::transition`] on a
//! difference. A pair is suspicious when the threads differ, one writes, not both are atomic, the hybrid
//! clock leaves them unordered, and the locksets are disjoint.
//!
//! An old entry `c` is dropped only when the new access `n` dominates it: `c` is the same thread's or
//! ordered before `n` by the hybrid clock, `n` writes or `c` does not, `n` is plain or `c` is atomic, and
//! `n`'s lockset is weaker. Then whatever would be suspicious with `c` later is so with `n`: unordered
//! after `c` means unordered after `n`, for order is transitive. So by induction no granule with a
//! suspicious pair goes unflagged. (Bytes are run 2's concern.)
//!
//! An access under a lock that an entry of the same context stands for may leave the state as it is (*stay*):
//! what two threads read under one lock keeps a state without a history set, however often they take turns,
//! and its memory stays clean. Its context is then not in the cell, so the next access asks again; a caller that
//! sees many of them in a row asks to *move*, which puts the context into the cell.
//!
//! A transition is a pure function of cell, set and context while the thread's clock version stands, so the caller may remember it.
//! It is linear in the history set, unless the access [repeats](Granules::repeats) an earlier one. [Peers](peers) do not count.

use crate::context::Context;
use crate::happens_before::HappensBefore;
use crate::history_set::{Entry, HistorySets};
use crate::lockset::Lockset;
use crate::peers::{self, Class, Peers};
use crate::signature::Flags;
use crate::widening;
use alloc::vec::Vec;

/// A granule's next state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transition {
    /// Context of the last write.
    pub w: u32,
    /// Context of the last access.
    pub r: u32,
    /// History set.
    pub set: u32,
    /// Whether the access makes a suspicious pair with an earlier one.
    pub suspicious: bool,
}

/// Whether an access that the state stands for already may leave it as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Covered {
    /// It may.
    Stay,
    /// The context goes into the cell.
    Move,
}

/// The state of run 1 besides the cells, which are the caller's.
pub struct Granules {
    sets: HistorySets,
    flags: Flags,
    /// Entries seen while a set is rebuilt; empty in between.
    seen: Vec<Entry>,
}

impl Granules {
    /// Flags at most `per_signature` granules per signature (0: all of them).
    pub fn new(per_signature: u32) -> Granules {
        Granules {
            sets: HistorySets::new(),
            flags: Flags::new(per_signature),
            seen: Vec::new(),
        }
    }

    /// Whether the running thread has made the same kind of access with the same locks before, and no other thread can have come
    /// between. The earlier one was compared with all that this one conflicts with, so this one only takes its place in the cell.
    /// The runtime's assembly has the same rule.
    #[inline(always)]
    pub fn repeats(hb: &HappensBefore, current: u32, w: u32, r: u32, set: u32, write: bool) -> bool {
        let now = hb.contexts.get(current);
        let is_alike = |old: u32| old == current || (old ^ current) & 1 == 0 && hb.contexts.has(old, now.thread, now.lockset);
        now.lockset != Lockset::UNKNOWN
            && is_alike(r)
            && (!write || (w == r || is_alike(w)) && (set == 0 || w > hb.contexts.before_turn()))
    }

    /// The granule's next state when the thread of context `current` (which must be that thread's present
    /// context) accesses it; `covered` says what becomes of a state that stands for this access already.
    #[inline(always)]
    #[allow(clippy::too_many_arguments)]
    pub fn transition(
        &mut self,
        hb: &mut HappensBefore,
        current: u32,
        w: u32,
        r: u32,
        set: u32,
        write: bool,
        covered: Covered,
    ) -> Transition {
        if write {
            hb.wrote(current);
        }
        let mut next = Transition {
            w: if write { current } else { w },
            r: current,
            set,
            suspicious: false,
        };
        if r != 0 && !Granules::repeats(hb, current, w, r, set, write) {
            self.compare(hb, (w, r), write, covered, &mut next);
        }
        next
    }

    /// Flags a granule whose access was suspicious (the state before it, as given to
    /// [`transition`](Self::transition)); `site` is any number that tells statements apart. False when the
    /// signature has had its share, or when the granule is flagged already.
    #[allow(clippy::too_many_arguments)]
    pub fn flag(
        &mut self,
        hb: &mut HappensBefore,
        granule: u64,
        current: u32,
        w: u32,
        r: u32,
        set: u32,
        write: bool,
        site: u64,
    ) -> bool {
        if self.flags.contains(granule) {
            return false;
        }
        let me = entry(hb, current, write);
        let key = |e: Entry| (e.context.thread.0 as u64) << 33 | (e.context.lockset.0 as u64) << 1 | e.write as u64;
        let mut others = 0_u64;
        for old in present(hb, w, r).into_iter().flatten().chain(self.sets.entries(set)) {
            if relate(hb, me, old).is_suspicious {
                others ^= key(old).wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(17);
            }
        }
        let alike = others ^ key(me).wrapping_mul(0xC2B2_AE3D_27D4_EB4F);
        let signature = alike.wrapping_add(site.wrapping_mul(0xFF51_AFD7_ED55_8CCD));
        self.flags.flag(granule, alike, signature)
    }

    /// The flagged granules and how many were cut.
    pub fn flags(&self) -> &Flags {
        &self.flags
    }

    /// All history sets.
    #[inline(always)]
    pub fn sets(&mut self) -> &mut HistorySets {
        &mut self.sets
    }

    /// Compares the access with the cell and the set. `next` comes with the cell that the access leaves, and the old set.
    #[inline(never)]
    fn compare(&mut self, hb: &mut HappensBefore, (w, r): (u32, u32), write: bool, covered: Covered, next: &mut Transition) {
        let me = entry(hb, next.r, write);
        let [old_w, old_r] = present(hb, w, r);
        let mut found = Found::default();
        // What the cell stood for and will no longer.
        let old_w = old_w.filter(|old| found.keeps(hb, me, *old) && write);
        let old_r = old_r.filter(|old| found.keeps(hb, me, *old));
        // The set's tail below the deepest entry that is dropped stays as it is.
        let (mut kept, mut tail, mut at) = (0, next.set, next.set);
        let mut has_met_peers = false;
        while let Some((old, rest)) = self.sets.split(at) {
            // Only the first mark counts; those behind it are from the time when there were fewer peers.
            if let Some(peers) = self.sets.peers(at)
                && !core::mem::replace(&mut has_met_peers, true)
                && peers.room > 0
                && peers.class.admits(&me, &mut hb.locksets)
            {
                break;
            }
            match found.keeps(hb, me, old) {
                true => self.seen.push(old),
                false => (kept, tail) = (self.seen.len(), rest),
            }
            at = rest;
        }
        let Found { suspicious, stands } = found;
        next.suspicious = suspicious;
        if covered == Covered::Stay && me.context.lockset != Lockset::EMPTY && stands && !suspicious {
            (next.w, next.r) = (w, r);
            return self.seen.clear();
        }
        if self.seen.len() > peers::MAX_SINGLE {
            tail = self.gather_peers(hb, me, at);
            kept = self.seen.len();
        }
        for old in self.seen[..kept].iter().rev() {
            tail = self.sets.push(*old, tail);
        }
        if let Some(old) = old_w.filter(|old| !self.seen.contains(old)) {
            tail = self.sets.push(old, tail);
        }
        if let Some(old) = old_r.filter(|old| !self.seen.contains(old)) {
            tail = self.sets.push(old, tail);
        }
        self.seen.clear();
        next.set = tail;
    }

    /// Moves the peers of the access from `seen` to `tail`, which is empty or has its peers. Returns the new tail.
    fn gather_peers(&mut self, hb: &mut HappensBefore, me: Entry, mut tail: u32) -> u32 {
        if tail == 0 {
            peers::drop_repeated(&mut self.seen, &mut hb.locksets);
        }
        if self.seen.len() > widening::MAX_OWN {
            widening::widen(hb, &mut self.seen, me.context);
        }
        let known = self.sets.peers(tail);
        let class = known.map(|peers| peers.class);
        let Some(class) = class.or_else(|| Class::largest(&me, &self.seen, &mut hb.locksets)) else {
            return tail;
        };
        let mut added = 0_u16;
        for entry in self.seen.extract_if(.., |entry| class.admits(entry, &mut hb.locksets)) {
            (tail, added) = (self.sets.push(entry, tail), added.saturating_add(1));
        }
        if added > 0 {
            let room = known.map_or(added, |peers| peers.room.saturating_sub(added));
            self.sets.mark(tail, Peers { class, room });
        }
        tail
    }
}

#[inline(always)]
fn entry(hb: &HappensBefore, context: u32, write: bool) -> Entry {
    Entry {
        context: hb.contexts.get(context),
        write,
    }
}

/// The write and the read that a cell stands for.
#[inline(always)]
fn present(hb: &HappensBefore, w: u32, r: u32) -> [Option<Entry>; 2] {
    [(w != 0).then(|| entry(hb, w, true)), (r != 0 && r != w).then(|| entry(hb, r, false))]
}

/// What the comparisons of a new access have found so far.
#[derive(Default)]
struct Found {
    suspicious: bool,
    /// An old entry stands for it.
    stands: bool,
}

impl Found {
    /// Compares it with an old entry. Returns whether that must be kept.
    #[inline(always)]
    fn keeps(&mut self, hb: &mut HappensBefore, new: Entry, old: Entry) -> bool {
        let relation = relate(hb, new, old);
        self.suspicious |= relation.is_suspicious;
        self.stands |= old.context == new.context && (old.write || !new.write);
        !relation.is_dominated
    }
}

/// What a new access is to an old one.
struct Relation {
    is_suspicious: bool,
    is_dominated: bool,
}

#[inline(always)]
fn relate(hb: &mut HappensBefore, new: Entry, old: Entry) -> Relation {
    let (me, Context { thread, epoch, lockset, atomic }) = (new.context, old.context);
    let is_ordered = thread == me.thread || hb.ordered(me.thread, thread, epoch);
    Relation {
        is_suspicious: !is_ordered
            && (new.write || old.write)
            && !(atomic && me.atomic)
            && hb.locksets.disjoint(lockset, me.lockset),
        is_dominated: is_ordered
            && (new.write || !old.write)
            && (atomic || !me.atomic)
            && hb.locksets.weaker(me.lockset, lockset),
    }
}
