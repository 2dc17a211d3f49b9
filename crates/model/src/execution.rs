//! The data of the exhaustive search: the schedule that a run must follow, and the events that it logs.
//!
//! An *event* is an operation whose order or outcome can matter to another thread. A *key* is a hash of an event's call stack.
//! A *location* is the number of an atomic variable or a synchronisation object within one run.

use crate::{MemoryOrder, SiteKind, ThreadId};
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The state of a lock that a writer holds. Smaller states count its readers.
pub const EXCLUSIVE: u64 = (1 << 30) - 1;

/// An operation on a lock or a similar object, whose effect follows from the object's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum Primitive {
    Lock,
    TryLock,
    Unlock,
    ReadLock,
    TryReadLock,
    Downgrade,
    /// Posts a semaphore, or adds a waiter to a condition variable.
    Increment,
    /// Waits for a semaphore, or unlocks for a reader.
    Decrement,
    /// Tries a semaphore, or signals a condition variable.
    TryDecrement,
    Broadcast,
    Park,
    Unpark,
    OnceBegin,
    OnceEnd,
}

/// What a [`Primitive`] does in one state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The thread waits.
    Blocks,
    /// The state stays as it is.
    Reads,
    /// The state becomes this.
    Writes(u64),
}

impl Primitive {
    /// The effect in this state. A once control is 0 at first, 1 while its initialiser runs, and 2 afterwards.
    pub fn effect(self, state: u64) -> Effect {
        use Primitive::*;
        match (self, state) {
            (Lock | TryLock, 0) => Effect::Writes(EXCLUSIVE),
            (ReadLock | TryReadLock, ..EXCLUSIVE) | (Increment, _) => Effect::Writes(state + 1),
            (Decrement | TryDecrement, 1..) => Effect::Writes(state - 1),
            (Unlock, _) | (Broadcast, 1..) | (Park, 1) => Effect::Writes(0),
            (Downgrade | Unpark, _) | (OnceBegin, 0) => Effect::Writes(1),
            (OnceEnd, _) => Effect::Writes(2),
            (Lock | ReadLock | Decrement | Park, _) | (OnceBegin, 1) => Effect::Blocks,
            (TryLock | TryReadLock | TryDecrement | Broadcast | OnceBegin, _) => Effect::Reads,
        }
    }
}

/// The kind of an access.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// An atomic load.
    Load,
    /// An atomic store.
    Store,
    /// A read-modify-write that always writes.
    Update,
    /// A compare-exchange.
    Exchange,
    /// It may write, and only a run shows whether it does. Futex calls are such accesses to their word.
    Conditional,
    /// See [`Primitive`].
    Primitive(Primitive),
}

/// A read in a loop whose rounds have changed nothing. All earlier reads of this round found the same as in the last one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repeat {
    /// The same read in the last round.
    pub previous: u32,
    /// The reads that followed it in that round.
    pub remaining: u32,
    /// The loop is known to wait: see [`Role::Spin`].
    pub is_wait: bool,
}

/// An access to a location.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// The location.
    pub location: u32,
    /// Its kind.
    pub operation: Operation,
    /// Its ordering if it writes, and if it does not.
    pub orders: [MemoryOrder; 2],
    /// The runtime can make it only on the newest value.
    pub is_strict: bool,
    /// The index of the write that it reads, or that a store directly follows in modification order.
    pub source: Option<u32>,
    /// The value of that write, or the initial one.
    pub found: u64,
    /// The value that it writes, if it writes.
    pub written: Option<u64>,
    /// See [`Repeat`].
    pub repeat: Option<Repeat>,
}

/// A choice that is not the choice of a thread or a store. Alternative 0 is the usual one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChoiceKind {
    /// Whether a wait returns, or a weak compare-exchange fails, without a reason.
    Spurious,
    /// Whether a timed wait expires at once.
    Timeout,
    /// Which waiter a signal wakes.
    Waiter,
}

/// A change of a reference count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CountChange {
    /// An increment.
    Up,
    /// A decrement that leaves other references.
    Down,
    /// The last decrement.
    Last,
}

/// What an event does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// See [`Access`].
    Access(Access),
    /// A fence.
    Fence(MemoryOrder),
    /// Creates this thread.
    Create(ThreadId),
    /// Waits for the events with these indices, and synchronises with them: a join, or the end of a wait.
    After(Vec<u32>),
    /// Takes one of `count` alternatives.
    #[allow(missing_docs)]
    Choice { kind: ChoiceKind, taken: u8, count: u8 },
    /// Changes the reference count at this location.
    Count(u32, CountChange),
    /// Affects no other thread: a sleep, or the end of a thread.
    Local,
}

/// When an event is executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timing {
    /// When the schedule says so.
    Scheduled,
    /// The same, but as late as possible.
    Late,
    /// As soon as its thread reaches it.
    Eager,
    /// In one step with the last scheduled event of its thread, whose effect it completes.
    Follower,
}

/// One event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Its thread.
    pub thread: ThreadId,
    /// Its key.
    pub key: u32,
    /// When it is executed.
    pub timing: Timing,
    /// What it does.
    pub action: Action,
}

/// What the atomic operations and futex calls with one key mean. Most roles make a part of a standard library one event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// It is an event as it stands.
    Plain,
    /// The same, in a loop that repeats itself until another thread writes. After one such round the thread waits.
    Spin,
    /// The same as `Plain`, for a `seq_cst` update of a variable that other threads use. It does not count as a fence.
    Shared,
    /// It is a load that never misses a store.
    Strict,
    /// It is no event.
    Hidden,
    /// It ends a thread, and may synchronise with other threads by accident. So it is delayed, and otherwise no event.
    Teardown,
    /// It stands for this operation on a mutex, whose word is 0 if it is free.
    Mutex(Primitive),
    /// It stands for this operation on a word that holds the state.
    Word(Primitive),
    /// It begins a wait for a condition variable, with or without a timeout.
    Wait(bool),
    /// It unlocks the mutex of such a wait.
    WaitUnlock,
    /// It stands for this notification of a condition variable.
    Notify(Primitive),
    /// It increments a reference count.
    Retain,
    /// It decrements one, and is the last to do so if it finds this value.
    Release(u8),
    /// It loads both counts of a `shared_ptr`, and stands for the decrement that may follow.
    ReleaseCheck,
    /// It counts the next thread into a scope.
    ScopeSpawn,
    /// It waits for the threads of a scope.
    ScopeWait,
    /// It reads what hidden operations write.
    Unmodelled,
}

/// One event of a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The thread.
    pub thread: ThreadId,
    /// The alternative of a choice. For an access it is a rank in modification order, and the access comes directly after
    /// the writes with a lower rank.
    pub choice: u32,
}

/// A write and an access of another thread that is to follow it directly, by their keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Aim {
    /// It runs first, and is paused before the write.
    pub writer: ThreadId,
    /// The write.
    pub write: u32,
    /// The access.
    pub read: u32,
}

/// The order of the other threads in a run with an [`Aim`]. The default is ascending.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AimOrder {
    /// This thread runs before the writer, as far as it can.
    pub before: Option<ThreadId>,
    /// This thread is the first to run while the writer is paused.
    pub during: Option<ThreadId>,
}

/// What a run is to do. After the steps, each access is made on the newest value and each choice is the usual one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Script {
    /// The first events.
    pub steps: Vec<Step>,
    /// The roles of the known keys, ascending.
    pub roles: Vec<(u32, Role)>,
    /// After the steps, only the last thread runs, and the run ends when that changes anything or must wait.
    pub is_probe: bool,
    /// See [`Aim`].
    pub aim: Option<Aim>,
    /// A weak compare-exchange is a choice.
    pub fails_exchanges: bool,
}

/// Why the executions of a program cannot be enumerated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Obstacle {
    /// A run has too many events.
    TooLong,
    /// Threads use descriptors, signals or other processes.
    External,
    /// Code without instrumentation ran.
    UnseenCode,
    /// A kind of synchronisation has no model.
    Unmodelled,
    /// Threads access one atomic variable with different sizes.
    MixedSizes,
    /// A loop that seemed to wait ended by itself, or a thread waits in a loop without atomics.
    Loop,
    /// A thread calls a function of the C library whose effect on other threads is not known.
    UnlistedCall(CallName),
}

/// The first bytes of a function's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallName([u8; 32]);

impl CallName {
    /// Keeps as much of the name as fits.
    pub fn new(name: &str) -> CallName {
        CallName(core::array::from_fn(|at| name.as_bytes().get(at).copied().unwrap_or(0)))
    }

    /// The name.
    pub fn as_str(&self) -> &str {
        core::str::from_utf8(&self.0).unwrap_or_default().trim_end_matches('\0')
    }
}

/// Why a log ends before the run did.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cut {
    /// The run could not follow its script.
    Diverged,
    /// The operations with these keys repeat themselves.
    Spins(Vec<u32>),
    /// See [`Obstacle`].
    Obstacle(Obstacle),
}

/// A key that the script did not know. The run took it as [`Role::Plain`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewKey {
    /// The key.
    pub key: u32,
    /// The kind of the atomic operation; none for a futex call.
    pub kind: Option<SiteKind>,
    /// The size of that operation.
    pub size: u8,
    /// Its call stack.
    pub stack: Vec<u64>,
}

/// The log of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Log {
    /// The events in the order of execution.
    pub events: Vec<Event>,
    /// The accesses at which threads were blocked when the process ended.
    pub blocked: Vec<Event>,
    /// An event whose location took the place of one with another size, and that older location.
    pub overlaps: Vec<(u32, u32)>,
    /// See [`NewKey`].
    pub new_keys: Vec<NewKey>,
    /// A timeout was too long to expire while other threads could run.
    pub has_long_timeout: bool,
    /// See [`Cut`].
    pub cut: Option<Cut>,
}
