//! The data of the edge search: schedules that can be followed in any mode, and the edges between threads.
//!
//! An *edge* joins two conflicting operations of different threads on one object (a lock, an atomic
//! variable, a condition variable): the first is its *source*, the second its *target*. A *location* is a hash of an
//! operation's call stack.

use crate::ThreadId;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The most stack frames that make a location. Unoptimised code reaches a lock through up to five frames of wrappers.
pub const FULL_STACK: u8 = 8;

/// Why a time slice ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SliceEnd {
    /// The thread was preempted before an operation.
    Preempted,
    /// It blocked or ended.
    Blocked,
    /// It yielded, for the n-th time since its last operation.
    Yielded(u32),
}

/// A time slice. Its end is named by the thread's own count of synchronisation operations, which does not depend on
/// the accesses that a run watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Slice {
    /// The thread that ran.
    pub thread: ThreadId,
    /// The operations that it had reached when the slice ended.
    pub until: u64,
    /// Why the slice ended.
    pub end: SliceEnd,
}

/// One execution of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Occurrence {
    /// The thread.
    pub thread: ThreadId,
    /// The operations that the thread had reached, this one included.
    pub point: u64,
    /// The operation's location.
    pub location: u64,
    /// Index of the time slice in which it was executed.
    pub slice: u32,
}

/// The first occurrence of an edge in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edge {
    /// The earlier operation.
    pub source: Occurrence,
    /// The thread of the later operation.
    pub reader: ThreadId,
    /// The location of the later operation, [`Edge::DISTANT`] or [`Edge::FREE`].
    pub target: u64,
}

impl Edge {
    /// The target of an edge whose source was followed by further operations of its own thread first.
    pub const DISTANT: u64 = 0;
    /// The target of an edge whose later operation frees the object. The source began its thread's last series of operations on it.
    pub const FREE: u64 = 2;
}

/// The beginning of a recorded schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prefix {
    /// The time slices to follow.
    pub slices: Vec<Slice>,
    /// The prefix ends at this edge's source, where the thread is paused.
    pub reverse: Option<Edge>,
}

/// How long a paused thread waits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PauseLength {
    /// Until no other thread can run.
    #[default]
    Longest,
    /// Until another thread has operated on the object and reaches its next operation.
    Shortest,
    /// Only stored plans have this length.
    Overlapping,
    /// Only stored plans have this length.
    Mixed,
    /// Several threads are paused at once, at random operations and most often at the sources. They resume in the order of random ranks.
    Ranked,
}

/// What a run does after its prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reversals {
    /// Seed of the choice of occurrences.
    pub seed: u64,
    /// Threads are paused at these locations, ascending.
    pub sources: Vec<u64>,
    /// For how long.
    pub length: PauseLength,
    /// Stack frames that make a location; with 0, no edges are observed.
    pub frames: u8,
    /// Only released runtimes read this. They then count watched plain accesses as operations.
    pub accesses: bool,
    /// Operations and yields of a baseline run: all pauses together wait for about that many.
    pub patience: (u64, u64),
}

/// What a run showed of the edges from one location.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    /// The location.
    pub location: u64,
    /// Executions that were the source of an edge, or were overtaken during a pause.
    pub occurrences: u64,
    /// Pauses during which another thread operated on the object first.
    pub reversed: u64,
    /// Pauses after which the edge appeared although no other thread could run before.
    pub forced: u64,
}

/// What the search observed in one process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observed {
    /// The schedule, or its beginning if `truncated`.
    pub slices: Vec<Slice>,
    /// Whether the schedule had more slices than are kept.
    pub truncated: bool,
    /// Each pair of locations once, in order of their sources.
    pub edges: Vec<Edge>,
    /// By location, ascending.
    pub sources: Vec<Source>,
    /// Whether the run reached [`Prefix::reverse`] and paused there.
    pub reached: bool,
    /// Operations whose edges are unknown: they were not sampled, or did not fit.
    pub dropped: u64,
    /// Yields of all threads, those of long loops included.
    pub yields: u64,
}
