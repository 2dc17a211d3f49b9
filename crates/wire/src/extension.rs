//! The settings that plans gained after layout 23.
//!
//! They follow the plan's own bytes, and are left out if they have their default values, so the encoding of an old plan
//! is unchanged. Those of layout 25 follow in the same way, as [`Second`], and then those of layouts 26 and 27.

use crate::plan::Plan;
use crate::weak::Weak;
use deadheat_model::execution::{AimOrder, Script};
use serde::{Deserialize, Serialize};

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extension {
    /// What is known about how the program ends.
    pub ending: Ending,
    /// A freed block is the next one of its size to be allocated, by any thread. There is no quarantine.
    pub reuses_blocks: bool,
    /// Atomic loads may be stale.
    pub weak: Option<Weak>,
    /// The settings of layout 25.
    #[serde(skip)]
    pub second: Second,
    /// The settings of layout 26.
    #[serde(skip)]
    pub third: Third,
    /// The settings of layout 27.
    #[serde(skip)]
    pub fourth: Fourth,
}

/// The settings that plans gained after layout 26.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fourth {
    /// The run ends as a deadlock at a [long timeout](crate::record::LongTimeout) that follows a missed signal.
    pub ends_at_missed_signal: bool,
    /// Timers expire early, and asynchronous signals arrive inside critical sections.
    pub has_early_signals: bool,
}

/// The settings that plans gained after layout 25. They are released, so further ones belong in [`Fourth`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Third {
    /// A call of the C library that uses shared state is a scheduling point.
    pub schedules_calls: bool,
    /// A sleep or timed wait expires after this many nanoseconds at the earliest. The delay counts as a stall.
    pub min_wait_ns: u64,
    /// A process records the hashes of the files that it has written.
    pub hashes_written_files: bool,
    /// A process with threads ends soon after its [cost](deadheat_model::cost) has reached this; 0 if it does not.
    pub max_cost: u64,
    /// A `fork` has edges with the unlocks of other threads.
    pub has_fork_edges: bool,
    /// So has a try-lock, with those of its lock.
    pub has_try_lock_edges: bool,
    /// After about this many scheduling points, near deadlines no longer wait for the threads that run. That is a stall. 0 for never.
    pub hurries_after: u64,
    /// A run that is directed at a race postpones threads only before accesses to this address.
    pub postpones_at: Option<u64>,
    /// In a run that lasts longer than this, work is a stall even under a [`StallLimit`] without fast steps.
    pub overdue_ns: Option<u64>,
    /// A run that is directed at a cycle ends about this many scheduling points after threads have come to all its places; 0 if it does not.
    pub steps_at_cycle: u64,
    /// The first time that all threads are blocked, this one wakes up spuriously.
    pub wakes_when_stuck: Option<deadheat_model::ThreadId>,
    /// Each access at a target behaves as if it were made under this lock.
    pub added_lock: Option<AddedLock>,
    /// No thread is preempted in this region. The run must be traced.
    pub atomic_region: Option<AtomicRegion>,
    /// A run that is directed at a race may postpone a thread for this many scheduling points, until that was in vain once.
    pub first_patience: u64,
    /// It applies if the script has an aim.
    pub aim_order: AimOrder,
    /// The first thread runs a test, and the main thread only waits for it. Run 1 checks no access while there is no further thread.
    pub has_harness_thread: bool,
}

/// What a thread does from one operation to another. Each is named by a [key](crate::weak::AtomicOperation::keys) of its stack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AtomicRegion {
    /// The first operation.
    pub from: u64,
    /// The last operation.
    pub to: u64,
    /// A thread that takes another path leaves the region after this many operations.
    pub max_steps: u32,
}

/// Where a lock is that the program does not take by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AddedLock {
    /// At this address.
    At(u64),
    /// At this distance from the accessed address, in the same object.
    Beside(i64),
}

/// The settings that plans gained after layout 24. They are released.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Second {
    /// Freed blocks stay in quarantine until allocations of their size need them. A run of `Mode::Statements` then records
    /// the accesses to them.
    pub keeps_freed_blocks: bool,
    /// The run ends right after this many observations; 0 if it does not.
    pub ends_after: u32,
    /// A debugger steps through the run, so no code is made to fault.
    pub is_debugged: bool,
    /// Restricts the virtual time that passes while a thread could run.
    pub stall_limit: Option<StallLimit>,
    /// The run ends about this many scheduling points after its first thread was created; 0 if it does not.
    pub max_steps: u64,
    /// It is a test command's real run, which cannot be repeated. Time is real, and a run of `Mode::Statements` checks all memory.
    pub is_observed: bool,
    /// Random weak choices include spurious wake-ups, and the choice of the waiter that a signal wakes.
    pub varies_wake_ups: bool,
    /// It is a run of the exhaustive search. Its weak choices must be `Choices::Scripted`.
    pub script: Option<Script>,
    /// The run records which locks and atomics are contended, and which statements share state. It needs `Mode::Schedule`.
    pub records_contention: bool,
}

/// A bound on stalls. It restricts when sleeps and timed waits expire, and not the order of the threads that can run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StallLimit {
    /// The time that the policy may skip in all to end sleeps and timed waits.
    pub ns: u64,
    /// This many operations take almost no time, so that no deadline passes while threads work. With 0, work takes its usual
    /// time, and that time is no stall.
    pub fast_steps: u64,
}

/// What the baseline runs showed about the end of a program.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ending {
    /// Nothing: a run that does not end is stopped by the time limit.
    #[default]
    Unknown,
    /// It ends by itself, so a run that idles or only repeats itself is stuck.
    Expected {
        /// The virtual time of a baseline run.
        virtual_ns: u64,
        /// A run may repeat itself this many times longer than usual.
        patience: u64,
    },
    /// It may never end. A run with threads is ended when they all idle, or at a bound.
    Bounded {
        /// Scheduling points after the first thread was created.
        steps: u64,
    },
    /// As [`Ending::Expected`], and a baseline run has ended under control.
    Measured {
        /// The virtual time of that run.
        virtual_ns: u64,
        /// A run may repeat itself this many times longer than usual.
        patience: u64,
        /// The scheduling points of all processes of that run.
        steps: u64,
    },
}

impl Ending {
    /// The virtual time of a baseline run and the patience, if the program ends by itself.
    pub fn expected(self) -> Option<(u64, u64)> {
        match self {
            Ending::Expected { virtual_ns, patience }
            | Ending::Measured {
                virtual_ns, patience, ..
            } => Some((virtual_ns, patience)),
            Ending::Unknown | Ending::Bounded { .. } => None,
        }
    }

    /// The program ends after this much virtual time.
    pub fn after(virtual_ns: u64) -> Ending {
        Ending::Expected {
            virtual_ns,
            patience: 1,
        }
    }
}

impl Plan {
    /// The same plan for a program with this ending.
    pub fn with_ending(mut self, ending: Ending) -> Plan {
        self.extension.ending = ending;
        self
    }

    /// The same plan with a bound on stalls.
    pub fn with_stall_limit(mut self, limit: StallLimit) -> Plan {
        self.extension.second.stall_limit = Some(limit);
        self
    }
}
