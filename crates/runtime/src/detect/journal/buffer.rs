//! The buffer of the journal, which logs uncontended lock operations for later accounting. Assembly and a signal handler use it too.

use crate::base::held::{Held, Shared};
use core::cell::Cell;
use core::mem::offset_of;
use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::{Relaxed, SeqCst};

/// The capacity of the journal in words. An acquisition takes two (the lock's address and the location in [`super::Passed::Taken`]), and a
/// release takes one (the complement of the address).
pub const CAPACITY: usize = 512;
/// The value of `Journal::thread` when no thread may use the journal. It is not the address of any thread's record.
pub const NOBODY: u64 = 1;

/// The state of this run's race checks that must be updated at once when a lock operation is logged for later accounting.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Checks {
    /// The run makes no race checks.
    None,
    /// The first detection run, whose checks compare shadow cells with the running thread's context (its current clock and lockset).
    Context,
    /// The second detection run, whose checks recognise repeated accesses by the number of the thread's current clock and lockset state.
    Moment,
}

/// A log of the lock operations that the running thread made without a scheduling decision. They are accounted for later, in order.
#[repr(C)]
pub struct Journal {
    /// The address of the record of the thread that may use the journal: the running thread, or [`NOBODY`].
    pub thread: Cell<u64>,
    /// The position at which the next word is written.
    pub next: Cell<*mut u64>,
    /// Lock operations may be logged while `next` is below this address. The arrival of a signal sets it to 0.
    pub(super) limit: AtomicU64,
    /// Like `limit`, for the fastest path, which only appends words. It is 0 if a lock operation needs any other work.
    pub(super) plain_limit: AtomicU64,
    /// Whether the scheduling policy counts the logged operations as scheduling points. It does if there are other threads.
    pub(super) counted: Cell<bool>,
    /// Whether the run records the order in which locks are acquired.
    pub ordered: Cell<bool>,
    pub(super) checks: Cell<Checks>,
    /// The lock and count fields of a default glibc mutex while the thread holds it.
    pub(super) held: Cell<u64>,
    /// The owner and user-count fields of a glibc mutex while the thread holds it.
    pub(super) owner: Cell<u64>,
    pub(super) epoch: Cell<u32>,
    pub(super) version: Cell<u32>,
    pub(super) words: Held<[u64; CAPACITY]>,
}

/// The offset of `Journal::thread`, for assembly stubs and entry code.
pub const THREAD_AT: usize = offset_of!(Journal, thread);

/// The offset of `Journal::next`, for assembly stubs and entry code.
pub const NEXT_AT: usize = offset_of!(Journal, next);

/// The offset of `Journal::plain_limit`, for assembly stubs and entry code.
pub const PLAIN_LIMIT_AT: usize = offset_of!(Journal, plain_limit);

/// The offset of `Journal::held`, for assembly stubs and entry code.
pub const HELD_AT: usize = offset_of!(Journal, held);

/// The offset of `Journal::owner`, for assembly stubs and entry code.
pub const OWNER_AT: usize = offset_of!(Journal, owner);

/// The process's log of lock operations that were made without a scheduling decision.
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

/// Disables the fast paths that only log lock operations, until a signal that has arrived is examined. Called by whichever thread receives
/// the signal.
pub fn signal_came() {
    let journal = &*JOURNAL;
    journal.limit.store(0, Relaxed);
    journal.plain_limit.store(0, SeqCst);
}

/// Disables the assembly fast path that logs lock operations, until the journal (the log of these operations) is opened again.
pub fn no_plain() {
    JOURNAL.plain_limit.store(0, SeqCst);
}
