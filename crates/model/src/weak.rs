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

/// One stale read, overtaking store, spurious failure, spurious wake-up or choice of a waiter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Choice {
    /// The thread whose operation the choice applies to.
    pub thread: ThreadId,
    /// How many atomic loads, stores, weak compare-exchanges, waits and signals that thread has made before.
    pub ordinal: u64,
    /// How many stores the load misses or the store overtakes, or how many waiters the signal skips. 0 for a spurious event.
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
    pub fn synchronising_order(self) -> MemoryOrder {
        match self {
            AtomicAction::Load => MemoryOrder::Acquire,
            AtomicAction::Store => MemoryOrder::Release,
            AtomicAction::Update | AtomicAction::Fence => MemoryOrder::AcquireRelease,
            AtomicAction::Wait | AtomicAction::Signal => MemoryOrder::Relaxed,
        }
    }
}
