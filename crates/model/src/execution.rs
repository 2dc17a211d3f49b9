//! The data of the exhaustive search: the schedule that a run must follow, and the events that it logs.
//!
//! An *event* is an operation whose order or outcome can matter to another thread. A *key* is a hash of an event's call stack.
//! A *location* is the number of an atomic variable or a synchronisation object within one run.

use crate::{MemoryOrder, SiteKind, ThreadId};
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The state of a lock that a writer holds. Smaller states count its readers.
pub const WRITE_LOCKED_STATE: u64 = (1 << 30) - 1;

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

/// What a [`Primitive`] operation does when its synchronisation object is in a given state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncPrimitiveEffect {
    /// The thread waits.
    Blocks,
    /// The operation only reads the object's state.
    Reads,
    /// The operation sets the object's state to this value.
    Writes(u64),
}

impl Primitive {
    /// The effect of this operation on an object in `state`. A once control is 0 at first, 1 while its initialiser runs, and 2 afterwards.
    pub fn effect_in_state(self, state: u64) -> SyncPrimitiveEffect {
        use Primitive::*;
        match (self, state) {
            (Lock | TryLock, 0) => SyncPrimitiveEffect::Writes(WRITE_LOCKED_STATE),
            (ReadLock | TryReadLock, ..WRITE_LOCKED_STATE) | (Increment, _) => SyncPrimitiveEffect::Writes(state + 1),
            (Decrement | TryDecrement, 1..) => SyncPrimitiveEffect::Writes(state - 1),
            (Unlock, _) | (Broadcast, 1..) | (Park, 1) => SyncPrimitiveEffect::Writes(0),
            (Downgrade | Unpark, _) | (OnceBegin, 0) => SyncPrimitiveEffect::Writes(1),
            (OnceEnd, _) => SyncPrimitiveEffect::Writes(2),
            (Lock | ReadLock | Decrement | Park, _) | (OnceBegin, 1) => SyncPrimitiveEffect::Blocks,
            (TryLock | TryReadLock | TryDecrement | Broadcast | OnceBegin, _) => SyncPrimitiveEffect::Reads,
        }
    }
}

/// The kind of an access to an atomic variable or a synchronisation object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SyncAccessKind {
    /// An atomic load.
    Load,
    /// An atomic store.
    Store,
    /// A read-modify-write that always writes.
    Update,
    /// A compare-exchange.
    Exchange,
    /// An access that may write, where only a run shows whether it does. Futex calls are such accesses to their word.
    Conditional,
    /// An operation on a lock or a similar synchronisation object.
    Primitive(Primitive),
}

/// Marks a read in a loop whose iterations change nothing. All earlier reads of this iteration found the same values as in the last one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepeatedLoopRead {
    /// The index of the corresponding read in the previous iteration of the loop.
    pub previous: u32,
    /// The number of reads that followed the corresponding read in the previous iteration.
    pub remaining: u32,
    /// The loop is known to spin until another thread writes ([`DporCallStackTreatment::Spin`]).
    pub is_wait: bool,
}

/// An access to an atomic variable or a synchronisation object, as logged for the exhaustive search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoggedSyncAccess {
    /// The number of the accessed atomic variable or synchronisation object within the run.
    pub location: u32,
    /// The kind of the access.
    pub operation: SyncAccessKind,
    /// The memory ordering of the access if it writes (index 0), and if it does not (index 1).
    pub orders: [MemoryOrder; 2],
    /// The runtime can perform this access only on the newest value of its location.
    pub is_strict: bool,
    /// The event index of the write that the access reads from. For a store, the write that it directly follows in modification order.
    pub source: Option<u32>,
    /// The value of the write `source`, or the location's initial value if there is none.
    pub found: u64,
    /// The value that the access writes, if it writes.
    pub written: Option<u64>,
    /// Set if the access repeats a read from the previous iteration of a loop that has changed nothing.
    pub repeat: Option<RepeatedLoopRead>,
}

/// A nondeterministic choice other than which thread runs or which store is read. Alternative 0 is the default.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NondeterministicChoiceKind {
    /// Whether a wait returns, or a weak compare-exchange fails, without a reason.
    Spurious,
    /// Whether a timed wait expires at once.
    Timeout,
    /// Which waiter a signal wakes.
    Waiter,
}

/// A change of a reference count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RefCountChange {
    /// An increment.
    Up,
    /// A decrement that leaves other references.
    Down,
    /// The last decrement.
    Last,
}

/// What an event in the log of the exhaustive search does, such as an access, a fence or the creation of a thread.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoggedEventAction {
    /// Accesses an atomic variable or a synchronisation object.
    Access(LoggedSyncAccess),
    /// A fence.
    Fence(MemoryOrder),
    /// Creates this thread.
    Create(ThreadId),
    /// Waits for the events with these indices, and synchronises with them: a join, or the end of a wait.
    After(Vec<u32>),
    /// Takes one of `count` alternatives.
    #[allow(missing_docs)]
    Choice {
        kind: NondeterministicChoiceKind,
        taken: u8,
        count: u8,
    },
    /// Changes the reference count at this location.
    Count(u32, RefCountChange),
    /// Affects no other thread: a sleep, or the end of a thread.
    Local,
}

/// When a logged event is executed, relative to the schedule that the run follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventExecutionTiming {
    /// The event is executed when the schedule selects it.
    Scheduled,
    /// The event is scheduled like any other, but as late as possible.
    Late,
    /// The event is executed as soon as its thread reaches it.
    Eager,
    /// The event is executed in one step with the last scheduled event of its thread, whose effect it completes.
    Follower,
}

/// One entry in a run's log: an operation whose order or outcome can matter to another thread.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DporLogEvent {
    /// The thread that executes the event.
    pub thread: ThreadId,
    /// A hash of the event's call stack.
    pub key: u32,
    /// When the event is executed, relative to the schedule.
    pub timing: EventExecutionTiming,
    /// What the event does.
    pub action: LoggedEventAction,
}

/// How the exhaustive search treats the atomic operations and futex calls with one call stack. Most roles turn a part of a standard library
/// into a single event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DporCallStackTreatment {
    /// The operation is an ordinary event.
    Plain,
    /// An ordinary event in a loop that repeats itself until another thread writes. After one such iteration the thread waits.
    Spin,
    /// An ordinary event that is a `seq_cst` update of a variable that other threads use. It does not count as a fence.
    Shared,
    /// The operation is a load that always reads the newest store.
    Strict,
    /// The operation is not an event of the search.
    Hidden,
    /// The operation is part of a thread's exit, and may synchronise with other threads by accident. So it is delayed, but is no event.
    Teardown,
    /// The operation stands for this primitive on a mutex, whose word is 0 if the mutex is free.
    Mutex(Primitive),
    /// The operation stands for this primitive on a word that holds the object's state directly.
    Word(Primitive),
    /// The operation begins a wait on a condition variable. The flag says whether the wait has a timeout.
    Wait(bool),
    /// The operation unlocks the mutex as part of a wait on a condition variable.
    WaitUnlock,
    /// The operation stands for this notification of a condition variable.
    Notify(Primitive),
    /// The operation increments a reference count.
    Retain,
    /// The operation decrements a reference count, and is the last decrement if it finds this value.
    Release(u8),
    /// The operation loads both counts of a `shared_ptr`, and stands for the decrement that may follow.
    ReleaseCheck,
    /// The operation adds the next spawned thread to the count of a thread scope.
    ScopeSpawn,
    /// The operation waits for the threads of a scope.
    ScopeWait,
    /// The operation reads what `Hidden` operations write, which the search cannot model.
    Unmodelled,
}

/// One step of the schedule that a run of the exhaustive search must follow: the thread that executes the next event, and that event's
/// outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DporScheduleStep {
    /// The thread that executes the event.
    pub thread: ThreadId,
    /// The alternative of a choice. For an access it is a rank in modification order, and the access comes directly after
    /// the writes with a lower rank.
    pub choice: u32,
}

/// The goal of a targeted run: an access of another thread is to follow a write directly. Both are named by their call stack hashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteThenAccessGoal {
    /// The writing thread. It runs first, and is paused before the write.
    pub writer: ThreadId,
    /// The key (call stack hash) of the write.
    pub write: u32,
    /// The key (call stack hash) of the access that is to follow the write.
    pub read: u32,
}

/// The order in which the threads other than the writer run, in a targeted run that makes an access directly follow a write ([`WriteThenAccessGoal`]). The
/// default is by ascending thread number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TargetedRunThreadOrder {
    /// This thread runs before the writer, as far as it can.
    pub before: Option<ThreadId>,
    /// This thread is the first to run while the writer is paused.
    pub during: Option<ThreadId>,
}

/// The instructions for one run of the exhaustive search. After the steps, each access uses the newest value and each choice is the
/// default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DporRunScript {
    /// The schedule of the run's first events.
    pub steps: Vec<DporScheduleStep>,
    /// How the run must treat the operations of each known call stack, as (call stack hash, role) pairs sorted by hash.
    pub roles: Vec<(u32, DporCallStackTreatment)>,
    /// The run tests whether a loop ends by itself: after the steps only the last thread runs, until it changes anything or must wait.
    pub is_probe: bool,
    /// For a targeted run, the write and the access of another thread that is to follow it directly.
    pub aim: Option<WriteThenAccessGoal>,
    /// Each weak compare-exchange is a choice point, at which it may fail spuriously.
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
    UnlistedCall(TruncatedFunctionName),
}

/// The name of a function, truncated to 32 bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TruncatedFunctionName([u8; 32]);

impl TruncatedFunctionName {
    /// Stores a function name, truncated to 32 bytes.
    pub fn new(name: &str) -> TruncatedFunctionName {
        TruncatedFunctionName(core::array::from_fn(|at| name.as_bytes().get(at).copied().unwrap_or(0)))
    }

    /// The stored function name, which may be truncated.
    pub fn as_str(&self) -> &str {
        core::str::from_utf8(&self.0).unwrap_or_default().trim_end_matches('\0')
    }
}

/// Why the event log of a run of the exhaustive search ends before the run did.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogTruncationReason {
    /// The run could not follow its script.
    Diverged,
    /// The operations with these keys (call stack hashes) repeat in a spin loop.
    Spins(Vec<u32>),
    /// The run did something that prevents the enumeration of the program's executions.
    Obstacle(Obstacle),
}

/// A call stack that the exhaustive search has not classified yet, so the run's script had no role for it. The run treated its operations
/// as ordinary events ([`DporCallStackTreatment::Plain`]).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnclassifiedCallStack {
    /// The hash of the call stack.
    pub key: u32,
    /// The kind of the atomic operation; none for a futex call.
    pub kind: Option<SiteKind>,
    /// The size of the atomic operation in bytes.
    pub size: u8,
    /// The call stack of the operation.
    pub stack: Vec<u64>,
}

/// The events of one run of the exhaustive search, and what else the search needs to know about that run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Log {
    /// The events in the order of execution.
    pub events: Vec<DporLogEvent>,
    /// The accesses at which threads were blocked when the process ended.
    pub blocked: Vec<DporLogEvent>,
    /// The accesses that overlap an older location of another size, each as the index of the event and the number of that older location.
    pub overlaps: Vec<(u32, u32)>,
    /// The call stacks that occurred in the run and that the search has not classified yet, so its script had no role for them.
    pub new_keys: Vec<UnclassifiedCallStack>,
    /// A timeout was too long to expire while other threads could run.
    pub has_long_timeout: bool,
    /// The reason why the log ends before the run did, if it does.
    pub cut: Option<LogTruncationReason>,
}
