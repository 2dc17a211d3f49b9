//! What a run records only for its report: details of trace steps, suspended tasks, and concurrency coverage.

use crate::record::{Held, Memory, Stack};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The most steps of a trace.
pub const MAX_STEPS: u64 = 20_000;

/// A fact about one step of a trace. A later one of the same kind replaces it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StepDetail {
    /// The accessed scalar when the thread went on to access it.
    Before(u64),
    /// The written scalar at the next event of the run.
    After(u64),
    /// The locks that the thread holds.
    Holds(Vec<Held>),
    /// The address of the heap block of the async task or coroutine that the thread runs.
    Task(u64),
    /// A signal has ended the wait, and its call has failed with `EINTR`.
    Interrupted,
}

/// An async function or coroutine that is suspended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspendedTask {
    /// Where it is suspended.
    pub stack: Stack,
    /// What holds its state.
    pub memory: Memory,
}

/// The locking or atomic operations that were made from one stack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SynchronisingCall {
    /// The stack.
    pub stack: Stack,
    /// Whether they are atomic operations, so that the first address of the stack is a site's own.
    pub is_atomic: bool,
    /// Whether one of them was made while there was another thread.
    pub is_concurrent: bool,
    /// Whether another thread that existed at the time used one of their objects too.
    pub is_contended: bool,
}

/// The sampled uses of memory and locks in one process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sharing {
    /// One for each stack.
    pub uses: Vec<SampledUse>,
    /// One for each address, without repetitions.
    pub states: Vec<SharedState>,
    /// The samples whose addresses found no room.
    pub dropped: u64,
}

/// The accesses or locking operations that were made from one stack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SampledUse {
    /// The stack.
    pub stack: Stack,
    /// Whether the first address of the stack is a site's own.
    pub at_site: bool,
    /// Whether they write or lock.
    pub writes: bool,
    /// Whether they lock or are atomic.
    pub synchronises: bool,
    /// Each thread that made one, with a bit for each thread beside it. Numbers are taken modulo 64.
    pub threads: Vec<(u8, u64)>,
}

/// What has used one variable or lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SharedState {
    /// Positions in [`Sharing::uses`].
    pub uses: BTreeSet<u32>,
    /// Whether more than one thread has used it.
    pub has_two_threads: bool,
}
