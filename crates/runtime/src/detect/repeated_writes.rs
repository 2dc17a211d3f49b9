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
use crate::detect::repeated_loads::{self, Key, Passed};
use crate::detect::{clocks, granules, shadow};
use crate::direct::thread_states;
use crate::site::Site;
use alloc::vec::Vec;
use deadheat_detect::AtomicState;
use deadheat_model::{MemoryOrder, SiteKind, ThreadId};

/// The slots of the transition table. A loop over bytes has a few hundred transitions, and two that share a slot both take the ordinary
/// path.
const TRANSITIONS: usize = 4096;

/// The detector's state for one address: its shadow cell, its history set and its release sequences.
#[derive(Clone, Copy, PartialEq, Eq)]
struct State {
    cell: u64,
    set: u32,
    releases: AtomicState,
}

impl State {
    #[inline(always)]
    fn at(address: u64) -> Option<State> {
        let (cell, set) = shadow::state(address)?;
        let releases = clocks::clocks()?.atomic_state(address);
        Some(State { cell, set, releases })
    }
}

/// The cached effect of one statement on the detector's state for an address.
#[derive(Clone, Copy)]
struct Transition {
    /// The statement, the stack pointer, and the table's generation plus the address modulo 8.
    key: (u64, u64, u64),
    before: State,
    after: State,
    detail: u64,
    size: u32,
    kind: SiteKind,
}

struct Table {
    transitions: Vec<Transition>,
    /// The current generation of the table, a multiple of 8. Entries of earlier generations are invalid.
    generation: u64,
    /// A filter with one bit, chosen by hash, for each statement that has a transition.
    statements: u64,
    /// The value of [`deadheat_detect::HappensBefore::state_reuses`] in this generation of the table.
    reuses: u64,
}

static TABLE: Held<Table> = Held::new(Table {
    transitions: Vec::new(),
    generation: 8,
    statements: 0,
    reuses: 0,
});

const MIX: u64 = 0x9e37_79b9_7f4a_7c15;

#[inline(always)]
fn bit(key: Key) -> u64 {
    1 << (key.statement.wrapping_mul(MIX) >> 58)
}

#[inline(always)]
fn slot(key: Key, found: State) -> usize {
    let numbers = u64::from(found.set) << 44 ^ u64::from(found.releases.number()) << 22;
    let mixed = ((key.statement << 3) + key.address % 8).wrapping_mul(MIX) ^ found.cell ^ numbers;
    (mixed.wrapping_mul(MIX) >> (64 - TRANSITIONS.ilog2())) as usize
}

impl Table {
    #[inline(always)]
    fn key(&self, key: Key) -> (u64, u64, u64) {
        (key.statement, key.stack, self.generation + key.address % 8)
    }
}

/// Tries the fast path for the calling thread's next atomic operation. Returns true if its effect was cached and it is fully handled.
#[inline(always)]
pub fn passes(key: Key) -> bool {
    let (table, address) = (&mut *TABLE.borrow_mut(), key.address);
    if !repeated_loads::is_open() || table.statements & bit(key) == 0 {
        return false;
    }
    let (Some(found), Some(clocks)) = (State::at(address), &mut clocks::clocks()) else {
        return false;
    };
    let known = &table.transitions[slot(key, found)];
    if known.key != table.key(key) || known.before != found {
        return false;
    }
    let after = known.after;
    let passed = Passed {
        kind: known.kind,
        address,
        value: thread_states::value(address, known.size.into()),
        detail: known.detail,
    };
    if !repeated_loads::pass_write(passed) {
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
    found: State,
    conflicts: u64,
}

impl Write {
    /// Captures the detector's state before an atomic operation. `None` if the operation cannot use the fast path.
    #[inline]
    pub fn before(site: &Site, address: u64) -> Option<Write> {
        let may_repeat = match site.kind {
            SiteKind::AtomicLoad => repeated_loads::is_full(),
            SiteKind::AtomicCompareExchange => false,
            _ => site.order == MemoryOrder::Relaxed,
        };
        if !may_repeat || check::purpose() == Use::Nothing || !repeated_loads::is_long() {
            return None;
        }
        // In run 2, a cell marks a granule whose accesses are all recorded.
        let found = State::at(address).filter(|found| check::purpose() == Use::Granules || found.cell == 0)?;
        let conflicts = granules::atomic_conflicts();
        Some(Write { found, conflicts })
    }

    /// Caches the effect of the finished write, which has changed no clock. Returns false if the write cannot be repeated on the fast path.
    pub fn note(self, thread: ThreadId, site: &Site, key: Key, detail: u64) -> bool {
        let (Some(after), Some(clocks)) = (State::at(key.address), &mut clocks::clocks()) else {
            return false;
        };
        let can_repeat = clocks.can_repeat(thread, key.address, self.found.releases);
        if !can_repeat || self.conflicts != granules::atomic_conflicts() {
            return false;
        }
        let table = &mut *TABLE.borrow_mut();
        let transition = Transition {
            key: table.key(key),
            before: self.found,
            after,
            detail,
            size: site.size,
            kind: site.kind,
        };
        // Any valid transition will do for the other slots.
        table.transitions.resize(TRANSITIONS, transition);
        table.transitions[slot(key, self.found)] = transition;
        table.statements |= bit(key);
        true
    }
}

/// Invalidates all cached transitions, as is needed when a stretch of atomic operations without a clock change ends.
#[inline(always)]
pub fn forget() {
    let table = &mut *TABLE.borrow_mut();
    (table.generation, table.statements) = (table.generation + 8, 0);
}

/// Forgets the transitions if an operation on the ordinary path may have given one of their states another meaning.
#[inline]
pub fn check_states() {
    let reuses = clocks::clocks().map_or(0, |clocks| clocks.state_reuses());
    if core::mem::replace(&mut TABLE.borrow_mut().reuses, reuses) != reuses {
        forget();
    }
}
