//! A fast path for relaxed atomic writes whose effect on the detector is known from an earlier write, with no clock change in between.
//!
//! Within a period ([`repeated_loads`]) a statement's effect depends only on the state that it finds: the shadow cell with its
//! history set, and the location's release sequences. The ordinary path notes that state before and after a write. A later write
//! by the statement that finds the same state, at any address, gets the same next state and joins the period's batch.
//!
//! A write that conflicts with anything is not noted, so each of those is examined. Loads are treated in the same way once the
//! period has more of them than can be remembered by address.

use crate::base::held::Held;
use crate::detect::check::{self, Use};
use crate::detect::repeated_loads::{self, BatchedWrite, Key};
use crate::detect::{clocks, granules, shadow};
use crate::direct::thread_states;
use crate::site::Site;
use alloc::vec::Vec;
use deadheat_detect::AtomicState;
use deadheat_model::{MemoryOrder, SiteKind, ThreadId};

/// The number of slots in the cache of the effects that atomic writes have on the detector's state. A loop over bytes has a few hundred
/// such transitions, and two that share a slot both take the ordinary path.
const WRITE_EFFECT_CACHE_SLOTS: usize = 4096;

/// The detector's state for one address: its shadow cell, its history set and its release sequences.
#[derive(Clone, Copy, PartialEq, Eq)]
struct AddressDetectorState {
    cell: u64,
    set: u32,
    releases: AtomicState,
}

impl AddressDetectorState {
    #[inline(always)]
    fn of_address(address: u64) -> Option<AddressDetectorState> {
        let (cell, set) = shadow::state(address)?;
        let releases = clocks::clocks()?.atomic_state_at(address);
        Some(AddressDetectorState { cell, set, releases })
    }
}

/// The cached effect of one statement on the detector's state for an address.
#[derive(Clone, Copy)]
struct CachedWriteEffect {
    /// The statement, the stack pointer, and the table's generation plus the address modulo 8.
    key: (u64, u64, u64),
    before: AddressDetectorState,
    after: AddressDetectorState,
    schedule_hash_input: u64,
    size: u32,
    kind: SiteKind,
}

struct WriteEffectCache {
    transitions: Vec<CachedWriteEffect>,
    /// The current generation of the table, a multiple of 8. Entries of earlier generations are invalid.
    generation: u64,
    /// A filter with one bit, chosen by hash, for each statement that has a transition.
    statements: u64,
    /// The value of [`deadheat_detect::HappensBefore::state_index_reuse_count`] in this generation of the table.
    reuses: u64,
}

static WRITE_EFFECT_CACHE: Held<WriteEffectCache> = Held::new(WriteEffectCache {
    transitions: Vec::new(),
    generation: 8,
    statements: 0,
    reuses: 0,
});

const HASH_MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

#[inline(always)]
fn statement_bloom_filter_bit(key: Key) -> u64 {
    1 << (key.statement.wrapping_mul(HASH_MULTIPLIER) >> 58)
}

#[inline(always)]
fn cache_slot_index(key: Key, found: AddressDetectorState) -> usize {
    let numbers = u64::from(found.set) << 44 ^ u64::from(found.releases.state_table_index()) << 22;
    let mixed = ((key.statement << 3) + key.address % 8).wrapping_mul(HASH_MULTIPLIER) ^ found.cell ^ numbers;
    (mixed.wrapping_mul(HASH_MULTIPLIER) >> (64 - WRITE_EFFECT_CACHE_SLOTS.ilog2())) as usize
}

impl WriteEffectCache {
    #[inline(always)]
    fn key_in_current_generation(&self, key: Key) -> (u64, u64, u64) {
        (key.statement, key.stack, self.generation + key.address % 8)
    }
}

/// Tries the fast path for the calling thread's next atomic operation. Returns true if its effect was cached and it is fully handled.
#[inline(always)]
pub fn passes(key: Key) -> bool {
    let (table, address) = (&mut *WRITE_EFFECT_CACHE.borrow_mut(), key.address);
    if !repeated_loads::is_open() || table.statements & statement_bloom_filter_bit(key) == 0 {
        return false;
    }
    let (Some(found), Some(clocks)) = (AddressDetectorState::of_address(address), &mut clocks::clocks()) else {
        return false;
    };
    let known = &table.transitions[cache_slot_index(key, found)];
    if known.key != table.key_in_current_generation(key) || known.before != found {
        return false;
    }
    let after = known.after;
    let passed = BatchedWrite {
        kind: known.kind,
        address,
        value: thread_states::value(address, known.size.into()),
        schedule_hash_input: known.schedule_hash_input,
    };
    if !repeated_loads::try_batch_write(passed) {
        return false;
    }
    if (after.cell, after.set) != (found.cell, found.set) {
        // SAFETY: the address has a valid cell, with this set.
        unsafe { granules::put(address, after.cell, found.set, after.set) };
    }
    if after.releases != found.releases {
        clocks.set_atomic_state(address, after.releases);
    }
    true
}

/// The detector's state just before an atomic write takes the ordinary path, kept so that the write's effect can be cached.
#[derive(Clone, Copy)]
pub struct Write {
    found: AddressDetectorState,
    conflicts: u64,
}

impl Write {
    /// Captures the detector's state before an atomic operation. `None` if the operation cannot use the fast path.
    #[inline]
    pub fn before(site: &Site, address: u64) -> Option<Write> {
        let may_repeat = match site.kind {
            SiteKind::AtomicLoad => repeated_loads::is_load_cache_full(),
            SiteKind::AtomicCompareExchange => false,
            _ => site.order == MemoryOrder::Relaxed,
        };
        if !may_repeat || check::purpose() == Use::Nothing || !repeated_loads::is_caching_operations() {
            return None;
        }
        // In run 2, a cell marks a granule whose accesses are all recorded.
        let found = AddressDetectorState::of_address(address)
            .filter(|found| check::purpose() == Use::Granules || found.cell == 0)?;
        let conflicts = granules::atomic_conflicts();
        Some(Write { found, conflicts })
    }

    /// Caches the effect of the finished write, which has changed no clock. Returns false if the write cannot be repeated on the fast path.
    pub fn cache_write_effect(self, thread: ThreadId, site: &Site, key: Key, detail: u64) -> bool {
        let (Some(after), Some(clocks)) = (AddressDetectorState::of_address(key.address), &mut clocks::clocks()) else {
            return false;
        };
        let can_repeat = clocks.can_reuse_atomic_transition(thread, key.address, self.found.releases);
        if !can_repeat || self.conflicts != granules::atomic_conflicts() {
            return false;
        }
        let table = &mut *WRITE_EFFECT_CACHE.borrow_mut();
        let transition = CachedWriteEffect {
            key: table.key_in_current_generation(key),
            before: self.found,
            after,
            schedule_hash_input: detail,
            size: site.size,
            kind: site.kind,
        };
        // Any valid transition will do for the other slots.
        table.transitions.resize(WRITE_EFFECT_CACHE_SLOTS, transition);
        table.transitions[cache_slot_index(key, self.found)] = transition;
        table.statements |= statement_bloom_filter_bit(key);
        true
    }
}

/// Invalidates all cached transitions, as is needed when a stretch of atomic operations without a clock change ends.
#[inline(always)]
pub fn invalidate_cached_effects() {
    let table = &mut *WRITE_EFFECT_CACHE.borrow_mut();
    (table.generation, table.statements) = (table.generation + 8, 0);
}

/// Invalidates the cached effects of writes if an operation on the ordinary path may have reused one of their state IDs for another state.
#[inline]
pub fn clear_cache_if_state_ids_reused() {
    let reuses = clocks::clocks().map_or(0, |clocks| clocks.state_index_reuse_count());
    if core::mem::replace(&mut WRITE_EFFECT_CACHE.borrow_mut().reuses, reuses) != reuses {
        invalidate_cached_effects();
    }
}
