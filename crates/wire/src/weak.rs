//! The weak-memory part of a run's plan (its settings), which says which atomic loads read stale values, and what the run records of them.

use crate::record::Stack;
use alloc::vec::Vec;
use deadheat_model::weak::{AtomicAction, MemoryModel, WeakBehaviourChoice};
use deadheat_model::{MemoryOrder, ThreadId};
use serde::{Deserialize, Serialize};

/// The weak-memory settings of a run: the memory model, and which loads read stale values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WeakMemorySettings {
    /// The memory model, which says what weak behaviour is allowed.
    pub model: MemoryModel,
    /// Which of the allowed weak behaviours the run takes.
    pub choices: Choices,
    /// Overrides of memory orderings: an atomic operation whose call stack has one of these [hashes](AtomicOperation::stack_prefix_hashes) uses the
    /// ordering beside it instead of its own.
    pub strengthened: Vec<(u64, MemoryOrder)>,
}

/// How a run chooses the atomic loads that read a stale value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Choices {
    /// Each load that may read a stale value does so with a given probability.
    Random {
        /// The seed of the random choices.
        seed: u64,
        /// The probability of a stale read, in units of 1/1024.
        chance: u32,
    },
    /// The run makes exactly these stale reads and other weak-memory choices, as far as the memory model allows them. Such a run records
    /// call stacks.
    Listed(Vec<WeakBehaviourChoice>),
    /// Of a thread's loads that may be stale, the n-th reads the oldest allowed store if bit `n % 8` is set, and otherwise the newest.
    Pattern(u8),
    /// Loads are stale where the plan's script for the exhaustive search requires it.
    Scripted,
}

impl AtomicOperation {
    /// The hashes that identify an operation with this stack: one of the innermost frame, one of the two innermost frames, and so on.
    pub fn stack_prefix_hashes(stack: &[u64]) -> impl Iterator<Item = u64> {
        stack.iter().scan(0u64, |hash, frame| {
            *hash = (hash.rotate_left(29) ^ frame).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            Some(*hash)
        })
    }
}

/// One executed atomic operation or fence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AtomicOperation {
    /// The thread that executed the operation.
    pub thread: ThreadId,
    /// The kind of the operation.
    pub action: AtomicAction,
    /// The memory ordering of the operation.
    pub order: MemoryOrder,
    /// The accessed address; 0 for a fence.
    pub address: u64,
    /// The call stack of the operation.
    pub stack: Stack,
    /// A hash of the operation's call stack.
    pub key: u64,
}

/// One weak-memory effect: a stale read, a store that is ordered before the newest one, or a spurious failure of a compare-exchange.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WeakMemoryEffect {
    /// The load, store or compare-exchange that had the weak behaviour.
    pub load: AtomicOperation,
    /// The first store that the operation did not see. `None` for a spurious failure.
    pub missed: Option<AtomicOperation>,
    /// The value that the operation read or stored.
    pub value: u64,
    /// The value of the newest store.
    pub newest: u64,
}

/// The record of the weak-memory behaviour in one run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WeakRun {
    /// The number of loads that could have been stale, plus that of weak compare-exchanges.
    pub opportunities: u64,
    /// The weak-memory choices that the run made.
    pub choices: Vec<WeakBehaviourChoice>,
    /// Whether all weak behaviour of the run can happen on x86-64.
    pub on_x86: bool,
    /// The details of each weak-memory effect, such as a stale read. They are recorded only if the run's plan listed the effects to
    /// produce.
    pub reads: Vec<WeakMemoryEffect>,
    /// The atomic operations up to the last entry of `reads`, oldest first, as far as they were kept.
    pub operations: Vec<AtomicOperation>,
}
