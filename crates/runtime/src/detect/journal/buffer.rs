//! The journal itself, which assembly and a signal handler use too.

use crate::base::held::{Held, Shared};
use core::cell::Cell;
use core::mem::offset_of;
use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::{Relaxed, SeqCst};

/// Words noted at once: two of a lock taken (its address and [`super::Passed::Taken`]'s place), one of a lock given back
/// (the complement of its address).
pub const CAPACITY: usize = 512;
/// No thread's record.
pub const NOBODY: u64 = 1;

/// What an event means to the checks of this run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Checks {
    /// There are none.
    None,
    /// Run 1: they compare with the context.
    Context,
    /// Run 2: repetitions are told by the moment's number.
    Moment,
}

/// See the module.
#[repr(C)]
pub struct Journal {
    /// Record of the thread that may pass points: the running one, or [`NOBODY`].
    pub thread: Cell<u64>,
    /// Where the next word goes.
    pub next: Cell<*mut u64>,
    /// Locks may be passed while `next` is below this; null since a signal came.
    pub(super) limit: AtomicU64,
    /// The same where a lock needs nothing but its words.
    pub(super) plain_limit: AtomicU64,
    /// Whether the policy counts these points (there are other threads).
    pub(super) counted: Cell<bool>,
    /// Whether the order of locks is noted.
    pub ordered: Cell<bool>,
    pub(super) checks: Cell<Checks>,
    /// Lock and count of a mutex of the default kind that the thread holds.
    pub(super) held: Cell<u64>,
    /// The owner's number, as in a mutex, with its users.
    pub(super) owner: Cell<u64>,
    pub(super) epoch: Cell<u32>,
    pub(super) version: Cell<u32>,
    pub(super) words: Held<[u64; CAPACITY]>,
}

/// Offsets for stubs and entries.
pub const THREAD_AT: usize = offset_of!(Journal, thread);

/// See [`THREAD_AT`].
pub const NEXT_AT: usize = offset_of!(Journal, next);

/// See [`THREAD_AT`].
pub const PLAIN_LIMIT_AT: usize = offset_of!(Journal, plain_limit);

/// See [`THREAD_AT`].
pub const HELD_AT: usize = offset_of!(Journal, held);

/// See [`THREAD_AT`].
pub const OWNER_AT: usize = offset_of!(Journal, owner);

/// The journal.
pub static JOURNAL: Shared<Journal> = Shared(Journal {
    thread: Cell::new(NOBODY),
    next: Cell::new(core::ptr::null_mut()),
    limit: AtomicU64::new(0),
    plain_limit: AtomicU64::new(0),
    counted: Cell::new(false),
    ordered: Cell::new(false),
    checks: Cell::new(Checks::None),
    held: Cell::new(0),
    owner: Cell::new(0),
    epoch: Cell::new(0),
    version: Cell::new(0),
    words: Held::new([0; CAPACITY]),
});

/// A signal came: no lock is passed until it was looked at. Called by whichever thread the signal hits.
pub fn signal_came() {
    let journal = &*JOURNAL;
    journal.limit.store(0, Relaxed);
    journal.plain_limit.store(0, SeqCst);
}

/// Locks are passed by the entry code no more until the journal is opened again.
pub fn no_plain() {
    JOURNAL.plain_limit.store(0, SeqCst);
}
