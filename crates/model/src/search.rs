//! The data of the edge search: schedules that can be followed in any mode, and the edges between threads.
//!
//! An *edge* joins two conflicting operations of different threads on one object (a lock, an atomic
//! variable, a condition variable): the first is its *source*, the second its *target*. A *location* is a hash of an
//! operation's call stack.

use crate::ThreadId;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The maximum number of stack frames that are hashed into a location. Unoptimised code reaches a lock through up to five wrappers.
pub const FULL_STACK: u8 = 8;

/// Why a time slice ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TimeSliceEndReason {
    /// The thread was preempted before an operation.
    Preempted,
    /// The thread blocked or ended.
    Blocked,
    /// The thread yielded, for the n-th time since its last operation.
    Yielded(u32),
}

/// A time slice of a schedule. Its end is identified by the thread's own count of synchronisation operations, which does not depend on
/// which accesses a run instruments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleTimeSlice {
    /// The thread that ran.
    pub thread: ThreadId,
    /// The number of synchronisation operations that the thread had reached when the slice ended.
    pub until: u64,
    /// Why the slice ended.
    pub end: TimeSliceEndReason,
}

/// One execution of a synchronisation operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyncOperationInstance {
    /// The thread that executed the operation.
    pub thread: ThreadId,
    /// The number of synchronisation operations that the thread had reached, this one included.
    pub point: u64,
    /// The operation's location: a hash of its call stack.
    pub location: u64,
    /// The index, in the run's schedule, of the time slice in which the operation was executed.
    pub slice: u32,
}

/// The first occurrence in a run of an edge: two conflicting operations of different threads on one synchronisation object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyncConflictEdge {
    /// The earlier operation.
    pub source: SyncOperationInstance,
    /// The thread of the later operation.
    pub reader: ThreadId,
    /// The call stack hash of the later operation, or one of the special values [`SyncConflictEdge::TARGET_AFTER_MORE_SOURCE_OPS`] and [`SyncConflictEdge::TARGET_FREES_OBJECT`].
    pub target: u64,
}

impl SyncConflictEdge {
    /// A special value for an edge's `target` (the call stack hash of its later operation): the earlier operation's own thread made further
    /// operations on the object before another thread did.
    pub const TARGET_AFTER_MORE_SOURCE_OPS: u64 = 0;
    /// A special value for an edge's `target` (the call stack hash of its later operation): the later operation frees the object. The
    /// earlier operation is then the first of its thread's last series of operations on that object.
    pub const TARGET_FREES_OBJECT: u64 = 2;
}

/// The beginning of a recorded schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prefix {
    /// The time slices to follow.
    pub slices: Vec<ScheduleTimeSlice>,
    /// The edge (pair of conflicting operations of two threads) whose order is to be reversed, if any. The prefix ends at the earlier
    /// operation, where its thread is paused.
    pub reverse: Option<SyncConflictEdge>,
}

/// How long a paused thread waits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ThreadPauseLength {
    /// Until no other thread can run.
    #[default]
    Longest,
    /// Until another thread has operated on the object and reaches its next operation.
    Shortest,
    /// An obsolete pause length that occurs only in stored plans.
    Overlapping,
    /// An obsolete pause length that occurs only in stored plans.
    Mixed,
    /// Several threads are paused at once, at random operations and most often at the locations where edges begin. They resume in the order
    /// of random ranks.
    Ranked,
}

/// Where and how a run pauses threads after its schedule prefix, to reverse the order of conflicting operations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reversals {
    /// The random seed that chooses at which executions of the locations in `sources` threads are paused.
    pub seed: u64,
    /// The locations (call stack hashes) at which threads are paused, in ascending order.
    pub sources: Vec<u64>,
    /// How long a paused thread waits.
    pub length: ThreadPauseLength,
    /// The number of stack frames that are hashed into a location. With 0, no edges between threads are observed.
    pub frames: u8,
    /// Read only by the runtimes of earlier releases, which then count instrumented non-atomic accesses as operations.
    pub accesses: bool,
    /// The numbers of operations and of yields in a run under the default schedule. All pauses together last for about that many.
    pub patience: (u64, u64),
}

/// A run's statistics for the edges (conflicting operations of two threads) whose earlier operation is at one location.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConflictEdgeSourceStats {
    /// The hash of the call stack of the earlier operation.
    pub location: u64,
    /// The number of executions at this location that were the earlier of two conflicting operations (an edge), or before which another
    /// thread operated on the object during a pause.
    pub occurrences: u64,
    /// The number of pauses during which another thread operated on the object first.
    pub reversed: u64,
    /// The number of pauses after which the two conflicting operations still ran in their original order, because no other thread could run
    /// first.
    pub forced: u64,
}

/// What the edge search observed in one process: its schedule, and the conflicting operations of different threads (edges).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observed {
    /// The schedule, or its beginning if `truncated`.
    pub slices: Vec<ScheduleTimeSlice>,
    /// Whether the schedule had more slices than are kept.
    pub truncated: bool,
    /// The observed edges (pairs of conflicting operations of different threads), one for each pair of call stacks, in the order of their
    /// earlier operations.
    pub edges: Vec<SyncConflictEdge>,
    /// The statistics for each call stack that was the earlier of two conflicting operations, sorted by its hash.
    pub sources: Vec<ConflictEdgeSourceStats>,
    /// Whether the run reached the operation whose order it was to reverse ([`Prefix::reverse`]), and paused its thread there.
    pub reached: bool,
    /// The number of synchronisation operations whose conflicts with other threads (edges) are unknown, because they were not sampled or
    /// did not fit in the tables.
    pub dropped: u64,
    /// The number of yields of all threads, including those in long loops.
    pub yields: u64,
}
