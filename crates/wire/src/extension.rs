//! The settings that were added to plans after layout 23. A plan tells the runtime how to make one run; a layout is a version of its
//! encoding.
//!
//! They follow the plan's own bytes, and are left out if they have their default values, so the encoding of an old plan
//! is unchanged. Those of layout 25 follow in the same way, as [`PlanSettingsV25`], and then those of layouts 26 and 27.

use crate::plan::Plan;
use crate::weak::WeakMemorySettings;
use deadheat_model::execution::{DporRunScript, TargetedRunThreadOrder};
use serde::{Deserialize, Serialize};

/// The settings of a run's plan that were added after version 23 of the encoding. They are appended, and omitted at their default values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extension {
    /// Whether and when the program is expected to end by itself.
    pub ending: Ending,
    /// Whether a freed heap block is reused at once, by any thread's next allocation of its size, instead of being held back in a
    /// quarantine.
    pub reuses_blocks: bool,
    /// The weak-memory settings, if atomic loads may read stale values.
    pub weak: Option<WeakMemorySettings>,
    /// The settings that were added in version 25 of the plan's encoding.
    #[serde(skip)]
    pub second: PlanSettingsV25,
    /// The settings that were added in version 26 of the plan's encoding.
    #[serde(skip)]
    pub third: Third,
    /// The settings that were added in version 27 of the plan's encoding.
    #[serde(skip)]
    pub fourth: PlanSettingsV27,
}

/// The settings of a run's plan that were added after version 26 of its encoding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanSettingsV27 {
    /// Whether the run ends as a deadlock when a thread that has missed a signal waits with a [long timeout](crate::record::LongTimeout).
    pub ends_at_missed_signal: bool,
    /// Whether the run lets timers expire early, and delivers asynchronous signals inside critical sections.
    pub has_early_signals: bool,
}

/// The settings of a run's plan that were added in version 26 of its encoding. That version is released, so new ones belong in [`PlanSettingsV27`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Third {
    /// Whether each call of the C library that uses shared state is a scheduling point.
    pub schedules_calls: bool,
    /// The minimum nanoseconds after which a sleep or timed wait expires. The added delay counts as a stall (time that passes while a
    /// thread could run).
    pub min_wait_ns: u64,
    /// Whether each process records the hashes of the files that it has written.
    pub hashes_written_files: bool,
    /// A process with threads is ended soon after its [cost](deadheat_model::cost), a deterministic measure of the work that it has done,
    /// reaches this value. 0 means no limit.
    pub max_cost: u64,
    /// Whether the search that reorders conflicting operations treats a `fork` as conflicting with the unlocks of other threads, and so
    /// tries both orders.
    pub has_fork_edges: bool,
    /// Whether the search that reorders conflicting operations treats a try-lock as conflicting with the unlocks of its lock, and so tries
    /// both orders.
    pub has_try_lock_edges: bool,
    /// After about this many scheduling points, timed waits with a near deadline expire although other threads can still run. The skipped
    /// time counts as a stall (virtual time that passes while a thread could run). 0 means never.
    pub hurries_after: u64,
    /// If set, a run that tries to provoke a race pauses threads only before accesses to this address.
    pub postpones_at: Option<u64>,
    /// Once a run has lasted this many virtual nanoseconds, the virtual time that its threads' operations take counts as a stall (time that
    /// passes while a thread could run), even under a [`StallLimit`] whose `fast_steps` is 0.
    pub overdue_ns: Option<u64>,
    /// A run that tries to provoke a lock cycle ends about this many scheduling points after threads have reached all places of the cycle.
    /// 0 means no limit.
    pub steps_at_cycle: u64,
    /// The thread that wakes up spuriously the first time that all threads are blocked.
    pub wakes_when_stuck: Option<deadheat_model::ThreadId>,
    /// If set, the runtime takes this extra lock around each access by one of the statements that the run targets, as if the program had
    /// done so.
    pub added_lock: Option<InjectedLockLocation>,
    /// If set, no thread is preempted inside this region of code. The run must record a trace.
    pub atomic_region: Option<NonPreemptibleRegion>,
    /// The number of scheduling points for which a run that tries to provoke a race may at first pause a thread. This higher limit applies
    /// until one pause has lasted that long without the race happening.
    pub first_patience: u64,
    /// The order in which the other threads run when the script of an exhaustive-search run has an aim: to put one thread's access directly
    /// after another thread's write. Unused if the script has no aim.
    pub aim_order: TargetedRunThreadOrder,
    /// Whether the first created thread runs a test while the main thread only waits for it, as under Rust's test harness. The first
    /// race-detection run then checks no access while there is no further thread.
    pub has_harness_thread: bool,
}

/// A section of a thread's execution in which it is not preempted. Its first and last operation are each identified by a
/// [key](crate::weak::AtomicOperation::stack_prefix_hashes) of the call stack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NonPreemptibleRegion {
    /// The hash of the call stack of the region's first operation.
    pub from: u64,
    /// The hash of the call stack of the region's last operation.
    pub to: u64,
    /// The number of operations after which a thread leaves the region if it takes a path that does not reach `to`.
    pub max_steps: u32,
}

/// The location of a lock that the runtime takes around chosen accesses, although the program itself does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum InjectedLockLocation {
    /// The lock is at this address.
    At(u64),
    /// The lock is at this offset from the accessed address, in the same object.
    Beside(i64),
}

/// The settings of a run's plan that were added in version 25 of its encoding. That version is released, so they must not change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanSettingsV25 {
    /// Whether freed heap blocks stay in quarantine until allocations of their size need them. A run of `Mode::Statements` then records the
    /// accesses to them, to find uses after free.
    pub keeps_freed_blocks: bool,
    /// The run ends right after it has observed this many races, misuses or uses of freed blocks. 0 means no limit.
    pub ends_after: u32,
    /// Whether a debugger steps through the run. The runtime then makes no code fault on purpose.
    pub is_debugged: bool,
    /// Restricts the virtual time that passes while a thread could run.
    pub stall_limit: Option<StallLimit>,
    /// The run ends about this many scheduling points after its first thread was created. 0 means no limit.
    pub max_steps: u64,
    /// Whether this is a test command's own run, which deadheat only observes and cannot repeat. Time is then real, and a run of
    /// `Mode::Statements` checks all memory.
    pub is_observed: bool,
    /// Whether the random weak-memory choices also include spurious wake-ups, and which waiter a signal wakes.
    pub varies_wake_ups: bool,
    /// The steps to follow, if this run belongs to the exhaustive search of all executions (DPOR). The plan's weak-memory choices must then
    /// be `Choices::Scripted`.
    pub script: Option<DporRunScript>,
    /// Whether the run records which locks and atomics are contended, and which statements share data between threads. This needs
    /// `Mode::Schedule`.
    pub records_contention: bool,
}

/// A limit on stalls: virtual time that passes while a thread could run. It restricts when sleeps and timed waits expire, not the order of
/// runnable threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StallLimit {
    /// The total nanoseconds that the scheduling policy may skip in order to end sleeps and timed waits.
    pub ns: u64,
    /// The number of operations that take almost no virtual time, so that no deadline passes while threads work. With 0, operations take
    /// their usual time, which does not count toward the limit `ns`.
    pub fast_steps: u64,
}

/// Whether and when a program ends by itself, as its runs under the default schedule showed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ending {
    /// It is not known whether the program ends, so a run that does not end is stopped by the time limit.
    #[default]
    Unknown,
    /// The program ends by itself, so a run that idles or only repeats itself is stuck.
    Expected {
        /// The virtual nanoseconds that a run under the default schedule takes.
        virtual_ns: u64,
        /// The factor by which a run may keep repeating the same operations for longer than usual before it counts as stuck.
        patience: u64,
    },
    /// The program may never end. A run with threads is ended when all of them idle, or at a limit of scheduling points.
    Bounded {
        /// The limit of scheduling points, counted from the creation of the first thread.
        steps: u64,
    },
    /// Like [`Ending::Expected`], with measurements of a run that ended under deadheat's default schedule.
    Measured {
        /// The virtual nanoseconds of the measured run.
        virtual_ns: u64,
        /// The factor by which a run may keep repeating the same operations for longer than usual before it counts as stuck.
        patience: u64,
        /// The number of scheduling points in all processes of the measured run.
        steps: u64,
    },
}

impl Ending {
    /// For a program that ends by itself: its usual duration in virtual nanoseconds, and the factor by which a run may repeat itself for
    /// longer before it counts as stuck. `None` if the program is not known to end.
    pub fn expected_nanos_and_hang_factor(self) -> Option<(u64, u64)> {
        match self {
            Ending::Expected { virtual_ns, patience }
            | Ending::Measured {
                virtual_ns, patience, ..
            } => Some((virtual_ns, patience)),
            Ending::Unknown | Ending::Bounded { .. } => None,
        }
    }

    /// The ending of a program that is expected to end by itself after this many virtual nanoseconds.
    pub fn after(virtual_ns: u64) -> Ending {
        Ending::Expected {
            virtual_ns,
            patience: 1,
        }
    }
}

impl Plan {
    /// Returns the plan with this expectation of how the program ends.
    pub fn with_ending(mut self, ending: Ending) -> Plan {
        self.extension.ending = ending;
        self
    }

    /// Returns the plan with a limit on stalls, the virtual time that passes while a thread could run.
    pub fn with_stall_limit(mut self, limit: StallLimit) -> Plan {
        self.extension.second.stall_limit = Some(limit);
        self
    }
}
