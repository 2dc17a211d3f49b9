//! What the last steps were: granule states with what became of them.
//!
//! A step of a granule's state is a function of (cell, set) and the running context as long as its thread
//! learns nothing of others. A table has the steps that flagged nothing, for reads and for writes; thunks and
//! ranges look a state up there before they ask the detector.
//!
//! Suspicious steps depend on the statement too. Those that were refused a flag often are known in one
//! table by statement; they are made and counted without asking the detector.

use crate::base::held::{Held, Shared};
use core::cell::Cell;
use deadheat_detect::Covered;

/// Steps per kind; a power of two.
const STEPS: usize = 512;
/// log2 of the bytes of a step.
pub const STEP_SHIFT: u8 = 5;
/// Bytes of the steps of one kind.
pub const KIND_SIZE: usize = STEPS << STEP_SHIFT;
/// A slot's number is a product with [`MIX`] modulo 2^32, shifted by this.
pub const SLOT_SHIFT: u32 = 32 - STEPS.trailing_zeros();

/// A step.
#[repr(C, align(32))]
#[derive(Clone, Copy)]
pub struct Step {
    /// The cell before.
    pub cell: u64,
    /// The cell after.
    pub next: u64,
    /// The history set before.
    pub set: u32,
    /// The history set after.
    pub next_set: u32,
    /// The [`MOMENT`] that it is good for; [`learn`] fills it in.
    pub moment: u64,
}

impl Step {
    /// Whether the access left the state as it was.
    #[inline(always)]
    pub fn stays(&self) -> bool {
        self.cell == self.next && self.set == self.next_set
    }
}

/// It is good for no moment.
const NEVER: Step = Step {
    cell: 0,
    next: 0,
    set: 0,
    next_set: 0,
    moment: 0,
};

/// Reads, then writes.
pub static TABLE: Shared<[Cell<Step>; 2 * STEPS]> = Shared([const { Cell::new(NEVER) }; 2 * STEPS]);

/// Accesses in a row of one context that may leave a state as it is; after that the context goes into the
/// cells, for it is one that stays long.
const STAY: i32 = 48;

/// How many of them are left, negative when none; counted by the thunks.
pub static STAYS: Shared<Cell<i32>> = Shared::cell(STAY);

/// What the running context asks of the detector.
#[inline(always)]
pub fn covered() -> Covered {
    if STAYS.get() < 0 { Covered::Move } else { Covered::Stay }
}

/// The running thread has this context and version of its clock from now on.
#[inline(always)]
pub fn enter(context: u32, version: u32) {
    STAYS.set(STAY);
    MOMENT.set(u64::from(context) << 32 | u64::from(version));
}

#[inline(always)]
fn slot(cell: u64, set: u32, write: bool) -> &'static Cell<Step> {
    let (w, r, context) = (cell as u32, (cell >> 32) as u32, (MOMENT.get() >> 32) as u32);
    let sum = r.wrapping_mul(5).wrapping_add(w).wrapping_add(set).wrapping_add(context << 3);
    &TABLE[(sum.wrapping_mul(MIX) >> SLOT_SHIFT) as usize + if write { STEPS } else { 0 }]
}

/// The known step from a state.
#[inline(always)]
pub fn find(cell: u64, set: u32, write: bool) -> Option<Step> {
    Some(slot(cell, set, write).get()).filter(|step| (step.moment, step.cell, step.set) == (MOMENT.get(), cell, set))
}

/// Remembers a step of the running context.
#[inline(always)]
pub fn learn(write: bool, step: Step) {
    let moment = MOMENT.get();
    slot(step.cell, step.set, write).set(Step { moment, ..step });
}

/// The numbers of history sets may have got other meanings.
pub fn forget() {
    TABLE.iter().for_each(|step| step.set(NEVER));
    if HAS_KNOWN.replace(false) {
        KNOWN.borrow_mut().iter_mut().for_each(|refused| refused.moment = 0);
    }
}

/// A suspicious step that is made without asking.
#[repr(C, align(64))]
#[derive(Clone, Copy)]
pub struct Refused {
    /// The cell before.
    pub cell: u64,
    /// The statement, and whether the access writes, as [`statement`] says.
    pub statement: u64,
    /// Context and version.
    pub moment: u64,
    /// The cell after.
    pub next: u64,
    /// The history set before.
    pub set: u32,
    /// The history set after.
    pub next_set: u32,
}

/// Such steps known at once; a power of two.
const REFUSED: usize = 1024;
/// What a slot's number is made with: the high bits of a product mod 2^32.
pub const REFUSED_SHIFT: u32 = 32 - REFUSED.trailing_zeros();
/// Odd number that spreads them.
pub const MIX: u32 = 0x9e37_79b1;
/// log2 of the bytes of one.
pub const REFUSED_SIZE_SHIFT: u8 = 6;

/// The running moment, as in [`Refused`].
pub static MOMENT: Shared<Cell<u64>> = Shared::cell(0);
/// The steps, by cell and statement.
pub static KNOWN: Held<[Refused; REFUSED]> = Held::new(
    [Refused {
        cell: 0,
        statement: 0,
        moment: 0,
        next: 0,
        set: 0,
        next_set: 0,
    }; REFUSED],
);
/// Whether there are any. Most runs have none, and need not touch the table.
pub static HAS_KNOWN: Shared<Cell<bool>> = Shared::cell(false);
/// How many were made.
pub static CUT: Shared<Cell<u64>> = Shared::cell(0);

/// A statement with its kind of access; descriptors are aligned.
#[inline(always)]
pub fn statement(site: u64, write: bool) -> u64 {
    site ^ u64::from(write)
}

/// Makes a step of the running moment known as refused.
pub fn refuse(site: u64, write: bool, step: &Step) {
    let statement = statement(site, write);
    let at = (step.cell as u32 ^ statement as u32).wrapping_mul(MIX) >> REFUSED_SHIFT;
    HAS_KNOWN.set(true);
    KNOWN.borrow_mut()[at as usize] = Refused {
        cell: step.cell,
        statement,
        moment: MOMENT.get(),
        next: step.next,
        set: step.set,
        next_set: step.next_set,
    };
}
