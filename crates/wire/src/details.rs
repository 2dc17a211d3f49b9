//! What a run records only for its report: details of trace steps, suspended tasks, and concurrency coverage.

use crate::record::{Held, Memory, Stack};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The maximum number of steps in a trace.
pub const MAX_STEPS: u64 = 20_000;

/// An additional fact about one step of a trace. A later detail of the same kind for that step replaces the earlier one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StepDetail {
    /// The value of the accessed scalar when the thread resumed to make the access.
    Before(u64),
    /// The value of the written scalar at the next event of the run.
    After(u64),
    /// The locks that the thread holds.
    Holds(Vec<Held>),
    /// The address of the heap block of the async task or coroutine that the thread runs.
    Task(u64),
    /// A signal interrupted the thread's wait, and the waiting call failed with `EINTR`.
    Interrupted,
}

/// An async function or coroutine that is suspended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspendedTask {
    /// The stack at which the task is suspended.
    pub stack: Stack,
    /// The memory that holds the task's state.
    pub memory: Memory,
}

/// The locking or atomic operations that were made from one stack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SynchronisingCall {
    /// The call stack from which the operations were made.
    pub stack: Stack,
    /// Whether the operations are atomic. The stack then begins with the address of an instrumented access, not with a return address.
    pub is_atomic: bool,
    /// Whether any of the operations was made while another thread existed.
    pub is_concurrent: bool,
    /// Whether another thread that existed at the time also used one of the locks or atomics that these operations used.
    pub is_contended: bool,
}

/// A sample of one process's memory accesses and lock operations. It shows which code shares data between threads, for the report of
/// concurrency coverage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sharing {
    /// The sampled accesses and locking operations, with one entry for each stack.
    pub uses: Vec<SampledAccessesFromStack>,
    /// For each sampled address, which entries of `uses` touched it. Addresses with equal sets are listed once.
    pub states: Vec<SampledAddressUsage>,
    /// The number of samples that were dropped because the table of addresses was full.
    pub dropped: u64,
}

/// The sampled memory accesses or locking operations that were made from one call stack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SampledAccessesFromStack {
    /// The call stack from which the operations were made.
    pub stack: Stack,
    /// Whether the stack begins with the address of an instrumented access, and not with a return address.
    pub at_site: bool,
    /// Whether the operations are writes or take a lock.
    pub writes: bool,
    /// Whether the operations are atomic or take a lock.
    pub synchronises: bool,
    /// Each thread that made such an operation, with a bit set of the threads that existed concurrently. Thread numbers are modulo 64.
    pub threads: Vec<(u8, u64)>,
}

/// The call stacks that have used one variable or lock, and whether several threads did.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SampledAddressUsage {
    /// The stacks that used the variable or lock, as indices into [`Sharing::uses`].
    pub uses: BTreeSet<u32>,
    /// Whether more than one thread has used the variable or lock.
    pub has_two_threads: bool,
}
