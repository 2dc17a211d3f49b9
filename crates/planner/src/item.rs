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
    /// All of it.
    #[default]
    Whole,
    /// All of it, unless it is very long.
    Probe,
    /// The first rounds of a long run, with time slices short enough for all threads to take part.
    Beginning,
}

impl Scope {
    /// The scheduling points of a beginning.
    pub const BEGINNING_STEPS: u64 = 1 << 12;
    /// Those from which a run is long.
    pub const LONG_STEPS: u64 = 1 << 15;
    /// The longest time slice of a beginning.
    pub const BEGINNING_SLICE: u32 = 128;
    const PROBE_STEPS: u64 = 1 << 18;
    /// Watched accesses are scheduling points too, so a run with some needs a larger bound to get as far.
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

/// Which passes of detection a schedule gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Passes {
    /// The hybrid pass alone.
    Hybrid,
    /// The hybrid pass, and the reads-from pass if there are pairs for it to rank.
    Ranked,
    /// The reads-from pass alone.
    ReadsFrom,
}

/// The schedule of a run without detection.
#[derive(Clone, Debug, Serialize)]
pub enum Choice {
    /// That of the baseline runs.
    Baseline,
    /// A policy.
    Policy(Policy),
    /// A schedule of the edge search.
    Search(Schedule),
}

/// The statements that are scheduling points in a random run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Watch {
    /// Those of the candidates.
    Candidates,
    /// All statements of a small program.
    All,
}

/// A run without detection that looks for a failure.
#[derive(Clone, Debug, Serialize)]
pub struct RandomRun {
    /// How much it executes.
    pub scope: Scope,
    /// Its schedule.
    pub schedule: Choice,
    /// Its scheduling points beside synchronisation.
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
    /// A run that watches the statements of the candidates, and has nothing else unusual.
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
    /// Directed runs at one group of candidates.
    Try {
        /// Its index in [`View::open`](crate::View::open).
        group: usize,
        /// The tries that it has afterwards.
        until: u32,
        /// When it is resolved.
        tries: Tries,
    },
    /// Detection under one schedule.
    Detect {
        /// How much it executes.
        scope: Scope,
        /// The schedule.
        schedule: Schedule,
        /// The passes.
        passes: Passes,
        /// Conflicts that every schedule flags are examined only now and then.
        samples: bool,
    },
    /// A run that lists the accesses to freed blocks.
    FreedUses(Scope, Choice),
    /// A run without detection.
    Random(RandomRun),
    /// Detection with stale reads.
    StaleReads {
        /// How much it executes.
        scope: Scope,
        /// The schedule.
        schedule: Schedule,
        /// The loads that are stale.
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
    /// As the baseline runs do.
    #[default]
    Passed,
    /// At the bound of its scope.
    Bounded,
    /// With a failure.
    Failed,
    /// A time limit stopped it.
    Stopped,
    /// It reached the limit of its cost, and has no result.
    Cut,
}

/// What the planner learns from one run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunSummary {
    /// How it ended.
    pub end: RunEnd,
    /// What it did.
    pub counts: Counts,
    /// The scheduling points of each thread of the first process.
    pub thread_steps: Vec<u64>,
    /// Whether it signalled a condition variable.
    pub wakes: bool,
    /// Whether it tried a lock, which can fail where a lock would wait.
    pub tries_locks: bool,
    /// Whether a signal's handler ran, or a timer could have made one run.
    pub handles_signals: bool,
    /// A hash of the order of its events.
    pub order: u64,
    /// The schedule and the edges of each process.
    pub processes: Vec<(ProcessName, Observed)>,
    /// The classes of the edges' locations. One that is missing has the default.
    pub classes: Vec<(u64, EdgeClass)>,
    /// The objects that its threads used most often.
    pub busy: Vec<Busy>,
    /// The loads that could have been stale.
    pub stale_opportunities: u64,
    /// Those that were.
    pub stale_reads: u64,
}

impl RunSummary {
    /// Whether an optional step can afford only a few runs like this one.
    pub fn is_costly(&self) -> bool {
        Allowance::usual(self.counts.detection_cost()).runs() < SAMPLE / 2
    }

    /// Whether it has many times the scheduling points of a beginning.
    pub fn is_long(&self) -> bool {
        self.counts.threaded_steps() >= Scope::LONG_STEPS
    }

    /// The scheduling points of the first process, at least 1.
    pub(crate) fn steps(&self) -> u64 {
        self.thread_steps.iter().sum::<u64>().max(1)
    }
}

/// The result of an item.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observation {
    /// Its first run, if it runs a schedule.
    pub run: RunSummary,
    /// The cost of its runs and of their analysis, without proofs.
    pub cost: Cost,
    /// The candidates, lock cycles and failures that were new.
    pub news: u32,
    /// What an [`Item::Execute`] has led to.
    pub expansion: Option<deadheat_dpor::Expansion>,
}
