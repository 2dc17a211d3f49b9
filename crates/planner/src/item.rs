//! The work that a search hands out, and its results.

use crate::edge_class::EdgePriorityTraits;
use crate::effort::{DirectedLimits, RunBudget, SAMPLE_RUNS};
use crate::schedules::PauseSchedule;
use deadheat_model::cost::{Cost, RunCostCounters};
use deadheat_model::search::Observed;
use deadheat_wire::plan::{Mode, Plan, Policy, ProcessName};
use deadheat_wire::record::Busy;
use deadheat_wire::weak::WeakMemorySettings;
use serde::{Deserialize, Serialize};

/// How much of a program a run executes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub enum Scope {
    /// The run executes the whole program.
    #[default]
    Whole,
    /// The run executes the whole program, but stops at a high step limit if the program runs very long.
    Probe,
    /// The run executes only the start of a long program, with time slices short enough for all threads to take part.
    Beginning,
}

impl Scope {
    /// The number of scheduling points that a run limited to the program's beginning executes.
    pub const BEGINNING_STEPS: u64 = 1 << 12;
    /// The number of scheduling points from which a run counts as long.
    pub const LONG_RUN_STEPS: u64 = 1 << 15;
    /// The longest time slice in a run that is limited to the program's beginning.
    pub const MAX_BEGINNING_SLICE: u32 = 128;
    const MAX_PROBE_STEPS: u64 = 1 << 18;
    /// Multiplies the step limit of a run with instrumented accesses. They are scheduling points too, so it needs more to get as far.
    const INSTRUMENTED_STEP_FACTOR: u64 = 4;

    /// Sets the step limit and time slice of a run's plan, so that the run executes only this part of the program.
    pub fn apply_step_limit(self, mut plan: Plan) -> Plan {
        let steps = match self {
            Scope::Whole => return plan,
            Scope::Probe => Scope::MAX_PROBE_STEPS,
            Scope::Beginning => {
                plan.quantum = plan.quantum.min(Scope::MAX_BEGINNING_SLICE);
                Scope::BEGINNING_STEPS
            }
        };
        let may_watch = match &plan.mode {
            Mode::Confirm(targets) => !targets.first.is_empty(),
            mode => *mode == Mode::Schedule,
        };
        plan.extension.second.max_steps = steps * if may_watch { Scope::INSTRUMENTED_STEP_FACTOR } else { 1 };
        plan
    }
}

/// The race detection passes that are run under a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Passes {
    /// Only the hybrid pass, which combines happens-before and lockset detection.
    Hybrid,
    /// The hybrid (happens-before and lockset) pass, and also the reads-from pass if there are race candidates for it to rank.
    Ranked,
    /// Only the detection pass that orders a read in a critical section after the write whose value it returns.
    ReadsFrom,
}

/// Selects the thread schedule of a run without race detection.
#[derive(Clone, Debug, Serialize)]
pub enum RunSchedule {
    /// The default schedule, in which the oldest thread runs first and no pauses are injected.
    Baseline,
    /// The schedule that this scheduling policy chooses.
    Policy(Policy),
    /// A schedule from the edge search, which tries to reverse conflicting operations of different threads.
    Search(PauseSchedule),
}

/// The statements that are scheduling points in a random run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum WatchedStatements {
    /// Only the statements of the race candidates are scheduling points.
    Candidates,
    /// All statements are scheduling points. Only small programs get such runs.
    All,
}

/// The settings of a run that has no race detection and only looks for a failure, usually under a random schedule.
#[derive(Clone, Debug, Serialize)]
pub struct RandomRun {
    /// How much of the program the run executes.
    pub scope: Scope,
    /// The schedule of the run.
    pub schedule: RunSchedule,
    /// The statements that are scheduling points in addition to synchronisation operations.
    pub watch: WatchedStatements,
    /// The run lists the objects that threads use most often.
    pub lists_busy_objects: bool,
    /// Freed blocks are reused at once.
    pub reuses_blocks: bool,
    /// No thread stalls for long.
    pub limits_stalls: bool,
    /// Timers expire early, and signals arrive inside critical sections.
    pub has_early_signals: bool,
}

impl RandomRun {
    /// Creates a run in which the race candidates' statements are scheduling points, and all other options are off.
    pub(crate) fn new(scope: Scope, schedule: RunSchedule) -> RandomRun {
        RandomRun {
            scope,
            schedule,
            watch: WatchedStatements::Candidates,
            lists_busy_objects: false,
            reuses_blocks: false,
            limits_stalls: false,
            has_early_signals: false,
        }
    }
}

/// A piece of work that a search hands out: one or a few runs of the program. The items of one batch do not depend on each other.
#[derive(Clone, Debug, Serialize)]
pub enum WorkItem {
    /// Runs whose schedule is directed at one group of race candidates.
    Try {
        /// The index of the candidate group in [`View::open`](crate::View::open).
        group: usize,
        /// The total number of tries (directed runs) that the group has had when this item is done.
        until: u32,
        /// The limits on directed runs, which decide when the group is resolved.
        tries: DirectedLimits,
    },
    /// A race detection run under one schedule.
    Detect {
        /// How much of the program the run executes.
        scope: Scope,
        /// The schedule of the detection run.
        schedule: PauseSchedule,
        /// The detection passes to run.
        passes: Passes,
        /// Whether the detector only samples the conflicting accesses that it reports under every schedule, instead of checking each.
        samples: bool,
    },
    /// A run that lists the accesses to freed blocks.
    FreedUses(Scope, RunSchedule),
    /// A run that looks for a failure, without race detection.
    Random(RandomRun),
    /// A race detection run in which atomic loads may return stale values.
    StaleReads {
        /// How much of the program the run executes.
        scope: Scope,
        /// The schedule of the run with stale reads.
        schedule: PauseSchedule,
        /// The memory model, and the choice of the loads that return stale values.
        weak: WeakMemorySettings,
        /// Waits may return spuriously, and a signal may wake any waiter.
        varies_wake_ups: bool,
    },
    /// A race detection run of one execution that the exhaustive search (partial order reduction) has scripted.
    Execute(deadheat_dpor::DporJob),
}

/// How a run ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunEnd {
    /// The run ended in the same way as the runs under the default schedule.
    #[default]
    Passed,
    /// The run was ended at the step limit that applies when only a part of the program is to be executed.
    Bounded,
    /// The run ended with a failure.
    Failed,
    /// A time limit stopped the run.
    Stopped,
    /// The run reached its cost limit, and has no result.
    Cut,
}

/// What the planner learns from one run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunSummary {
    /// How the run ended.
    pub end: RunEnd,
    /// The run's event counters, from which its cost is computed.
    pub counts: RunCostCounters,
    /// The scheduling points of each thread of the first process.
    pub thread_steps: Vec<u64>,
    /// Whether the run signalled a condition variable.
    pub wakes: bool,
    /// Whether the run made a try-lock call, which can fail where a lock call would wait.
    pub tries_locks: bool,
    /// Whether a signal's handler ran, or a timer could have made one run.
    pub handles_signals: bool,
    /// A hash of the order of the run's events, used to tell whether two runs had the same interleaving.
    pub order: u64,
    /// For each process, its recorded schedule and the edges (conflicting operations of different threads) that it showed.
    pub processes: Vec<(ProcessName, Observed)>,
    /// For each location of a conflicting operation, what kind of code is there. A location that is not listed has the default class.
    pub classes: Vec<(u64, EdgePriorityTraits)>,
    /// The objects that the run's threads used most often.
    pub busy: Vec<Busy>,
    /// The number of loads that could have returned a stale value.
    pub stale_opportunities: u64,
    /// The number of loads that did return a stale value.
    pub stale_reads: u64,
}

impl RunSummary {
    /// Whether this run is so expensive that an optional step of the search can afford only a few like it.
    pub fn is_costly(&self) -> bool {
        RunBudget::normal_for(self.counts.cost_with_detector()).max_runs() < SAMPLE_RUNS / 2
    }

    /// Whether the run has many times more scheduling points than a run that is limited to the program's beginning.
    pub fn is_long(&self) -> bool {
        self.counts.steps_after_start_up() >= Scope::LONG_RUN_STEPS
    }

    /// The total number of scheduling points of all threads in the run's first process, at least 1.
    pub(crate) fn total_steps(&self) -> u64 {
        self.thread_steps.iter().sum::<u64>().max(1)
    }
}

/// The result of one work item that a search handed out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemResult {
    /// The summary of the item's first run, if the item runs a schedule.
    pub run: RunSummary,
    /// The cost of the item's runs and of their analysis, excluding proofs.
    pub cost: Cost,
    /// The number of new race candidates, lock cycles and failures that the item found.
    pub news: u32,
    /// For an [`WorkItem::Execute`], what the exhaustive search learns from that execution.
    pub expansion: Option<deadheat_dpor::DporJobResult>,
}
