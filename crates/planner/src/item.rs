//! The work that a search hands out, and its results.

use crate::edge_class::EdgeClass;
use crate::effort::{Allowance, SAMPLE, Tries};
use crate::schedules::Schedule;
use deadheat_model::cost::{Cost, Counts};
use deadheat_model::search::Observed;
use deadheat_wire::plan::{Mode, Plan, Policy, ProcessName};
use deadheat_wire::record::Busy;
use deadheat_wire::weak::Weak;
use serde::{Deserialize, Serialize};

/// How much of a program a run executes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub enum Scope {
    /// The run executes the whole program.
    #[default]
    Whole,
    /// The run executes the whole program, but stops at a high step limit if the program runs very long.
    Probe,
    /// The first rounds of a long run, with time slices short enough for all threads to take part.
    Beginning,
}

impl Scope {
    /// The number of scheduling points that a run limited to the program's beginning executes.
    pub const BEGINNING_STEPS: u64 = 1 << 12;
    /// The number of scheduling points from which a run counts as long.
    pub const LONG_STEPS: u64 = 1 << 15;
    /// The longest time slice in a run that is limited to the program's beginning.
    pub const BEGINNING_SLICE: u32 = 128;
    const PROBE_STEPS: u64 = 1 << 18;
    /// Multiplies the step limit of a run with instrumented accesses. They are scheduling points too, so it needs more to get as far.
    const WATCHING_FACTOR: u64 = 4;

    /// Restricts a plan to this scope.
    pub fn apply(self, mut plan: Plan) -> Plan {
        let steps = match self {
            Scope::Whole => return plan,
            Scope::Probe => Scope::PROBE_STEPS,
            Scope::Beginning => {
                plan.quantum = plan.quantum.min(Scope::BEGINNING_SLICE);
                Scope::BEGINNING_STEPS
            }
        };
        let may_watch = match &plan.mode {
            Mode::Confirm(targets) => !targets.first.is_empty(),
            mode => *mode == Mode::Schedule,
        };
        plan.extension.second.max_steps = steps * if may_watch { Scope::WATCHING_FACTOR } else { 1 };
        plan
    }
}

/// The race detection passes that are run under a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Passes {
    /// Only the hybrid pass, which combines happens-before and lockset detection.
    Hybrid,
    /// The hybrid pass, and the reads-from pass if there are pairs for it to rank.
    Ranked,
    /// The reads-from pass alone.
    ReadsFrom,
}

/// The schedule of a run without detection.
#[derive(Clone, Debug, Serialize)]
pub enum Choice {
    /// The default schedule, which the baseline runs use.
    Baseline,
    /// The schedule that this scheduling policy chooses.
    Policy(Policy),
    /// A schedule from the edge search, which tries to reverse conflicting operations of different threads.
    Search(Schedule),
}

/// The statements that are scheduling points in a random run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Watch {
    /// Only the statements of the race candidates are scheduling points.
    Candidates,
    /// All statements of a small program.
    All,
}

/// A run without detection that looks for a failure.
#[derive(Clone, Debug, Serialize)]
pub struct RandomRun {
    /// How much of the program the run executes.
    pub scope: Scope,
    /// The schedule of the run.
    pub schedule: Choice,
    /// The statements that are scheduling points in addition to synchronisation operations.
    pub watch: Watch,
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
    pub(crate) fn new(scope: Scope, schedule: Choice) -> RandomRun {
        RandomRun {
            scope,
            schedule,
            watch: Watch::Candidates,
            lists_busy_objects: false,
            reuses_blocks: false,
            limits_stalls: false,
            has_early_signals: false,
        }
    }
}

/// A piece of work. The items of one batch do not depend on each other.
#[derive(Clone, Debug, Serialize)]
pub enum Item {
    /// Runs whose schedule is directed at one group of race candidates.
    Try {
        /// The index of the candidate group in [`View::open`](crate::View::open).
        group: usize,
        /// The total number of tries (directed runs) that the group has had when this item is done.
        until: u32,
        /// The limits on directed runs, which decide when the group is resolved.
        tries: Tries,
    },
    /// A race detection run under one schedule.
    Detect {
        /// How much of the program the run executes.
        scope: Scope,
        /// The schedule of the detection run.
        schedule: Schedule,
        /// The detection passes to run.
        passes: Passes,
        /// Conflicts that every schedule flags are examined only now and then.
        samples: bool,
    },
    /// A run that lists the accesses to freed blocks.
    FreedUses(Scope, Choice),
    /// A run that looks for a failure, without race detection.
    Random(RandomRun),
    /// A race detection run in which atomic loads may return stale values.
    StaleReads {
        /// How much of the program the run executes.
        scope: Scope,
        /// The schedule of the run with stale reads.
        schedule: Schedule,
        /// The memory model, and the choice of the loads that return stale values.
        weak: Weak,
        /// Waits may return spuriously, and a signal may wake any waiter.
        varies_wake_ups: bool,
    },
    /// Detection in one execution of the exhaustive search.
    Execute(deadheat_dpor::Job),
}

/// How a run ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunEnd {
    /// The run ended in the same way as the runs under the default schedule.
    #[default]
    Passed,
    /// The run was ended at the step limit of its scope.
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
    pub counts: Counts,
    /// The scheduling points of each thread of the first process.
    pub thread_steps: Vec<u64>,
    /// Whether the run signalled a condition variable.
    pub wakes: bool,
    /// Whether the run made a try-lock call, which can fail where a lock call would wait.
    pub tries_locks: bool,
    /// Whether a signal's handler ran, or a timer could have made one run.
    pub handles_signals: bool,
    /// A hash of the order of the run's events.
    pub order: u64,
    /// The schedule and the edges of each process.
    pub processes: Vec<(ProcessName, Observed)>,
    /// The class of each edge location. A location that is not listed has the default class.
    pub classes: Vec<(u64, EdgeClass)>,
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
        Allowance::usual(self.counts.detection_cost()).runs() < SAMPLE / 2
    }

    /// Whether the run has many times more scheduling points than a run that is limited to the program's beginning.
    pub fn is_long(&self) -> bool {
        self.counts.threaded_steps() >= Scope::LONG_STEPS
    }

    /// The scheduling points of the first process, at least 1.
    pub(crate) fn steps(&self) -> u64 {
        self.thread_steps.iter().sum::<u64>().max(1)
    }
}

/// The result of one work item that a search handed out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observation {
    /// The summary of the item's first run, if the item runs a schedule.
    pub run: RunSummary,
    /// The cost of the item's runs and of their analysis, excluding proofs.
    pub cost: Cost,
    /// The number of new race candidates, lock cycles and failures that the item found.
    pub news: u32,
    /// For an [`Item::Execute`], what the exhaustive search learns from that execution.
    pub expansion: Option<deadheat_dpor::Expansion>,
}
