//! The threads of the program as the scheduler sees them, and the table of them.
//!
//! A record is made by the creating thread, lives as long as the process (threads that were joined
//! leave a few hundred bytes) and is touched by the token holder only, except for the word that its
//! own thread waits on. Records are numbered in order of creation.

pub mod lock_words;
pub mod registers;
pub mod table;
pub mod tls;
pub mod wait;

use crate::base::frames::Frame;
use crate::base::held::Held;
use crate::thread::wait::{Outcome, Wait};
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::cell::Cell;
use core::ffi::c_void;
use core::sync::atomic::AtomicU32;
use deadheat_model::{LockMode, ObjectId, ObjectKind, Operation, ThreadId};
use deadheat_wire::plan::Spot;

/// No deadline.
pub const NEVER: u64 = u64::MAX;

/// Start routine of a thread.
pub type StartRoutine = extern "C" fn(*mut c_void) -> *mut c_void;

/// Where a thread is, relative to an atomic region.
#[derive(Clone, Copy)]
pub enum InRegion {
    /// It is outside.
    Outside,
    /// It has come to the first operation, before which it may still be preempted.
    Entering,
    /// It is inside, for this many more operations.
    Inside(u32),
}

/// What the scheduler knows of a thread. Other threads change it while this one waits, so it consists of cells.
pub struct Thread {
    /// Number.
    pub id: ThreadId,
    turn: AtomicU32,
    /// Its fiber, in a run in place.
    pub fiber: Cell<u32>,
    /// Kernel id; 0 until the thread has begun.
    pub kernel_id: Cell<i32>,
    /// `pthread_t`; 0 once joined.
    pub pthread: Cell<u64>,
    /// What it waits for.
    pub wait: Cell<Wait>,
    /// Whether it has ended.
    pub ended: Cell<bool>,
    /// Why its last wait was over.
    pub outcome: Cell<Outcome>,
    /// What it does when it goes on.
    pub next: Cell<Operation>,
    /// Place in the queue.
    pub stamp: Cell<u64>,
    /// Deadline of its wait on the virtual clock.
    pub deadline: Cell<u64>,
    /// Whether a signal, post or wake reached it in its present wait.
    pub woken: Cell<bool>,
    /// Whether a descriptor it waits for is ready.
    pub ready: Cell<bool>,
    /// Whether the object it waits for is shared with other processes.
    pub shared: Cell<bool>,
    /// Descriptors it waits for.
    pub descriptors: Held<Vec<libc::pollfd>>,
    /// Futex words that it waits for, if for several.
    pub futexes: Held<Vec<u64>>,
    /// The futex word by which it was woken last.
    pub woken_by: Cell<Option<u64>>,
    /// The mutex of its last wait for a condition variable.
    pub with_mutex: Cell<u64>,
    /// Blocked signals (bit `n - 1`).
    pub mask: Cell<u64>,
    /// Pending signals directed at it.
    pub pending: Cell<u64>,
    /// Flags of the handler that ran last, for restarting calls.
    pub handler_flags: Cell<i32>,
    /// Handlers of signals that it runs, one within another, in the midst of whatever it was at.
    pub handlers: Cell<u32>,
    /// It runs the handler of a signal that could as well have come inside the C library.
    pub interrupted: Cell<bool>,
    /// The signal that it is sending to itself, as a bit.
    pub raised: Cell<u64>,
    /// The stack apart on which the innermost of them runs, from where to where; 0, 0 if it runs on the thread's own.
    pub alternate_stack: Cell<(u64, u64)>,
    /// Cancellation was asked for.
    pub cancelled: Cell<bool>,
    /// Cancellation is switched off.
    pub uncancellable: Cell<bool>,
    /// How often it gave the processor up with a lock that another thread waited for, since one was let in.
    pub kept_waiting: Cell<u32>,
    /// It may be cancelled anywhere.
    pub asynchronous: Cell<bool>,
    /// It was cancelled so, and the C library is told when it has its turn.
    pub cancel_due: Cell<bool>,
    /// The key whose destructor ends it, where that is not the usual one.
    pub last_key: Cell<Option<libc::pthread_key_t>>,
    /// Nobody will join it.
    pub detached: Cell<bool>,
    /// Somebody is joining it.
    pub joining: Cell<bool>,
    /// Round of key destructors.
    pub rounds: Cell<u32>,
    /// Above zero: keeps the token at mere scheduling points (inside the loader, inside handlers of ours).
    pub keep: Cell<u32>,
    /// Its place in the atomic region of the plan.
    pub region: Cell<InRegion>,
    /// Its accesses are ignored, since the lock that protects them is not watched.
    pub is_hidden: Cell<bool>,
    /// The stream of its latest stdio call that accesses a buffer.
    pub stream: Cell<u64>,
    /// It is inside the real allocator.
    pub allocates: Cell<bool>,
    /// Above zero: its reads, its writes are not to be looked at.
    pub ignores: Cell<[u32; 2]>,
    /// How long it idled, in yields, and since which progress of the program.
    pub idled: Cell<u64>,
    /// See `idled`.
    pub idle_since: Cell<u64>,
    /// Scheduling points of its own before this turn. How often it waits depends on the others, so waits are none.
    pub points: Cell<u64>,
    /// The run's scheduling point at which it got the turn, and one for each wait since.
    pub since: Cell<u64>,
    /// Back edges of the turns that it has had, less those for which it idled.
    pub spent: Cell<i64>,
    /// It gives way in a loop that polls and computes ([`crate::detect::spin`]).
    pub computes: Cell<bool>,
    /// Its atomic operations have advanced since the scheduler last looked ([`crate::sched::advance`]).
    pub has_advanced: Cell<bool>,
    /// How long it has polled in prebuilt libraries since it last gave way there.
    pub polls: Cell<u32>,
    /// Its latest call of such a library.
    pub library_call: Cell<Frame>,
    /// The [locks of such libraries](crate::detect::library_locks) that it holds, and in a directed run where it took them.
    pub library_locks: Held<Vec<(ObjectId, Option<Spot>)>>,
    /// Clock reads, or failed tries, in a row.
    pub idle_calls: Cell<u32>,
    /// Sleeps in a row that were shorter than the kernel's timer slack.
    pub short_sleeps: Cell<u32>,
    /// Where it left the program's code last.
    pub frame: Cell<Frame>,
    /// Start routine.
    pub start: Cell<Option<StartRoutine>>,
    /// Its argument.
    pub argument: Cell<*mut c_void>,
    /// Bounds of its stack (0..0: unknown).
    pub stack: Cell<(u64, u64)>,
    /// Stack for its crash handlers.
    pub alternate: Cell<*mut u8>,
    /// Address of the kernel id that the kernel clears when the thread is gone.
    pub gone_word: Cell<*const AtomicU32>,
    /// Initialisers that it is about to run: control and routine.
    pub once: Held<Vec<(u64, extern "C" fn())>>,
    /// Robust mutexes that it holds, and whether each is consistent.
    pub robust: Held<Vec<(u64, bool)>>,
    /// What a shared condition variable's count was when it began to wait ([`crate::thread::lock_words::signals`]).
    pub signals_seen: Cell<i32>,
    /// Locks that it holds, in order of acquisition, and where it took them.
    pub locks: Held<VecDeque<(ObjectKind, u64, LockMode, Spot)>>,
}

impl Thread {
    /// Removes a hold of a lock and returns the mode; `None` if it does not hold the lock. Locks that are
    /// released in the order of acquisition or in the reverse order cost constant time.
    pub fn release(&self, kind: ObjectKind, address: u64) -> Option<LockMode> {
        let len = self.locks.borrow().len();
        let mut from_both_ends = (0..len.div_ceil(2)).flat_map(|n| [len - 1 - n, n]);
        let at =
            from_both_ends.find(|at| (self.locks.borrow()[*at].0, self.locks.borrow()[*at].1) == (kind, address))?;
        self.locks.borrow_mut().remove(at).map(|lock| lock.2)
    }

    /// Where it called the runtime, as a number that differs between places of a page and is the same wherever the
    /// module lies.
    pub fn place(&self) -> u64 {
        self.frame.get().pc & 0xfff
    }
}

impl Thread {
    /// The word that the thread waits on ([`crate::sched::switching`]). It may be used without the token.
    pub fn turn(&self) -> &AtomicU32 {
        &self.turn
    }

    fn new(id: ThreadId, stamp: u64) -> Thread {
        Thread {
            id,
            turn: AtomicU32::new(0),
            fiber: Cell::new(0),
            kernel_id: Cell::new(0),
            pthread: Cell::new(0),
            wait: Cell::new(Wait::None),
            ended: Cell::new(false),
            outcome: Cell::new(Outcome::Ready),
            next: Cell::new(Operation::Start),
            stamp: Cell::new(stamp),
            deadline: Cell::new(NEVER),
            woken: Cell::new(false),
            ready: Cell::new(false),
            shared: Cell::new(false),
            descriptors: Held::new(Vec::new()),
            futexes: Held::new(Vec::new()),
            woken_by: Cell::new(None),
            with_mutex: Cell::new(0),
            mask: Cell::new(0),
            pending: Cell::new(0),
            handler_flags: Cell::new(libc::SA_RESTART),
            handlers: Cell::new(0),
            interrupted: Cell::new(false),
            raised: Cell::new(0),
            alternate_stack: Cell::new((0, 0)),
            cancelled: Cell::new(false),
            uncancellable: Cell::new(false),
            kept_waiting: Cell::new(0),
            asynchronous: Cell::new(false),
            cancel_due: Cell::new(false),
            last_key: Cell::new(None),
            detached: Cell::new(false),
            joining: Cell::new(false),
            rounds: Cell::new(0),
            keep: Cell::new(0),
            region: Cell::new(InRegion::Outside),
            is_hidden: Cell::new(false),
            stream: Cell::new(0),
            allocates: Cell::new(false),
            ignores: Cell::new([0; 2]),
            idled: Cell::new(0),
            idle_since: Cell::new(0),
            points: Cell::new(0),
            since: Cell::new(0),
            spent: Cell::new(0),
            computes: Cell::new(false),
            has_advanced: Cell::new(false),
            polls: Cell::new(0),
            library_call: Cell::default(),
            library_locks: Held::new(Vec::new()),
            idle_calls: Cell::new(0),
            short_sleeps: Cell::new(0),
            frame: Cell::new(Frame::default()),
            start: Cell::new(None),
            argument: Cell::new(core::ptr::null_mut()),
            stack: Cell::new((0, 0)),
            alternate: Cell::new(core::ptr::null_mut()),
            gone_word: Cell::new(core::ptr::null()),
            once: Held::new(Vec::new()),
            robust: Held::new(Vec::new()),
            signals_seen: Cell::new(0),
            locks: Held::new(VecDeque::new()),
        }
    }
}
