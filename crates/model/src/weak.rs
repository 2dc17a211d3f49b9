//! Weak memory: the models, and the choices that a run makes under them.

use crate::{MemoryOrder, ThreadId};
use serde::{Deserialize, Serialize};

/// Which stores an atomic load may read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemoryModel {
    /// Sequential consistency: a load always reads the newest store.
    Sc,
    /// What x86-64 allows: a store may wait in its thread's store buffer.
    Tso,
    /// What C11, C++20 and Rust allow.
    #[default]
    C11,
}

/// One non-default outcome that a run gives to an operation: a stale read, a store that is placed before newer ones in modification order,
/// a spurious failure or wake-up, or the choice of which waiter a signal wakes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WeakBehaviourChoice {
    /// The thread whose operation the choice applies to.
    pub thread: ThreadId,
    /// Identifies the operation: the number of atomic loads, stores, weak compare-exchanges, waits and signals that its thread has made
    /// before it.
    pub ordinal: u64,
    /// How many of the newest stores the load misses or the store precedes in modification order, or how many waiters the signal skips. 0
    /// for a spurious event.
    pub age: u8,
}

/// What an atomic operation does, as far as its ordering is concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AtomicAction {
    /// A load.
    Load,
    /// A store.
    Store,
    /// A read-modify-write.
    Update,
    /// A fence.
    Fence,
    /// A wait that returns spuriously.
    Wait,
    /// A signal that wakes another thread than the one that has waited longest.
    Signal,
}

impl AtomicAction {
    /// The strongest memory ordering below sequential consistency that this kind of operation can have.
    pub fn strongest_non_seq_cst_order(self) -> MemoryOrder {
        match self {
            AtomicAction::Load => MemoryOrder::Acquire,
            AtomicAction::Store => MemoryOrder::Release,
            AtomicAction::Update | AtomicAction::Fence => MemoryOrder::AcquireRelease,
            AtomicAction::Wait | AtomicAction::Signal => MemoryOrder::Relaxed,
        }
    }
}
