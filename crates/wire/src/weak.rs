//! What a plan says about stale reads, and what a run records of them.

use crate::record::Stack;
use alloc::vec::Vec;
use deadheat_model::weak::{AtomicAction, Choice, MemoryModel};
use deadheat_model::{MemoryOrder, ThreadId};
use serde::{Deserialize, Serialize};

/// The weak behaviour of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Weak {
    /// What is allowed.
    pub model: MemoryModel,
    /// What of that is done.
    pub choices: Choices,
    /// The operations with one of these [keys](AtomicOperation::keys) have these orderings instead of their own.
    pub strengthened: Vec<(u64, MemoryOrder)>,
}

/// Which loads are stale.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Choices {
    /// Each one that may be, with a probability.
    Random {
        /// The seed.
        seed: u64,
        /// The probability in 1/1024.
        chance: u32,
    },
    /// These, as far as the model allows them. Such a run records stacks.
    Listed(Vec<Choice>),
    /// A thread's n-th load that may be stale reads the oldest store that it can if bit n modulo 8 is set, else the newest.
    Pattern(u8),
    /// Those that the plan's script needs.
    Scripted,
}

impl AtomicOperation {
    /// The keys of an operation with this stack: one of the innermost frame, one of the two innermost, and so on.
    pub fn keys(stack: &[u64]) -> impl Iterator<Item = u64> {
        stack.iter().scan(0u64, |hash, frame| {
            *hash = (hash.rotate_left(29) ^ frame).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            Some(*hash)
        })
    }
}

/// One executed atomic operation or fence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AtomicOperation {
    /// Its thread.
    pub thread: ThreadId,
    /// What it does.
    pub action: AtomicAction,
    /// Its ordering.
    pub order: MemoryOrder,
    /// Its address; 0 for a fence.
    pub address: u64,
    /// Its stack.
    pub stack: Stack,
    /// A hash of that stack.
    pub key: u64,
}

/// A stale read, a store that overtakes the newest one, or a spurious failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StaleRead {
    /// The load, store or compare-exchange.
    pub load: AtomicOperation,
    /// The first store that it missed. None for a spurious failure.
    pub missed: Option<AtomicOperation>,
    /// The value that it read or stored.
    pub value: u64,
    /// The value of the newest store.
    pub newest: u64,
}

/// The weak behaviour that a run had.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WeakRun {
    /// Loads that could have been stale, and weak compare-exchanges.
    pub opportunities: u64,
    /// What was chosen.
    pub choices: Vec<Choice>,
    /// Whether all of it can happen on x86-64.
    pub on_x86: bool,
    /// The choices in detail, if they were listed.
    pub reads: Vec<StaleRead>,
    /// The operations up to the last of those, oldest first, as far as they were kept.
    pub operations: Vec<AtomicOperation>,
}
