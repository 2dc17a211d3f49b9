//! What passes between the planner and the executor.

use crate::cost::{Cost, Counts};
use crate::coverage::EdgeClass;
use crate::effort::{Allowance, Tries};
use crate::schedules::Schedule;
use deadheat_model::search::Observed;
use deadheat_wire::plan::{Mode, Plan, Policy, ProcessName};
use deadheat_wire::record::{Busy, Visited};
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
    pub(crate) const BEGINNING_STEPS: u64 = 1 << 12;
    const BEGINNING_SLICE: u32 = 128;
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
    /// The same, with each access checked against the freed blocks.
    EachAccess,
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
    /// It records where threads use objects.
    pub records_places: bool,
    /// Freed blocks are reused at once.
    pub reuses_blocks: bool,
    /// No thread stalls for long.
    pub limits_stalls: bool,
}

/// A piece of work. The items of one batch do not depend on each other.
#[derive(Clone, Debug, Serialize)]
pub enum Item {
    /// The first detection run of a scope, under the default schedule.
    Check(Scope),
    /// Runs without detection under the default schedule, against which failures are measured.
    Baseline {
        /// Whether one more run, and a native one, cost little.
        is_cheap: bool,
    },
    /// The run in which the search of a scenario has seen something.
    Lead,
    /// Proves the candidates that are new or have become unordered.
    Prove {
        /// The scope of the runs that showed them.
        scope: Scope,
        /// Whether a few of them get a directed run at once.
        directs: bool,
        /// Whether a proof may end at its last observation, because whole runs are costly.
        ends_early: bool,
    },
    /// Repeats the new failures, misuses and uses of freed blocks that runs have shown.
    JudgeFailures,
    /// Reduces the new failures that needed a long stall to their shortest stall.
    ShortenStalls(Allowance),
    /// The random schedules that looked for those failures without a stall are finished.
    EndStallSearch,
    /// Sorts the candidates into the groups that get directed runs.
    Rank {
        /// Limits the directed runs at hand-offs. None until the edge search is finished.
        hand_offs: Option<Allowance>,
        /// Limits the proven races of one object whose failures are sought.
        proven: Allowance,
    },
    /// Directed runs at one group of candidates.
    Try {
        /// Its index in [`Facts::open`].
        group: usize,
        /// The tries that it has afterwards.
        until: u32,
        /// When it is resolved.
        tries: Tries,
    },
    /// Minimises the schedules of the findings whose directed runs are finished.
    Minimise(Allowance),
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
    /// A hash of the order of its events.
    pub order: u64,
    /// The schedule and the edges of each process.
    pub processes: Vec<(ProcessName, Observed)>,
    /// The classes of the edges' locations. One that is missing is new.
    pub classes: Vec<(u64, EdgeClass)>,
    /// Where threads used objects.
    pub places: Vec<Visited>,
    /// The objects that they used most often.
    pub busy: Vec<Busy>,
    /// The loads that could have been stale.
    pub stale_opportunities: u64,
    /// Those that were.
    pub stale_reads: u64,
}

impl RunSummary {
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
    /// The cost of all runs under that schedule.
    pub cost: Cost,
    /// The candidates, lock cycles and failures that were new.
    pub news: u32,
    /// What an [`Item::Execute`] has led to.
    pub expansion: Option<deadheat_dpor::Expansion>,
}

/// Candidates that share their directed runs, and need more of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenGroup {
    /// Its tries so far.
    pub tries: u32,
    /// It is proven, so that further tries look for failures.
    pub is_proven: bool,
    /// Other tests have tried it.
    pub is_shared: bool,
}

/// What the executor knows about the program and its findings so far.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// The program has one thread and repeats.
    pub has_one_schedule: bool,
    /// No baseline run ended, not even at a bound.
    pub is_endless: bool,
    /// The program does not end, so all its runs end at a bound.
    pub is_bounded: bool,
    /// Runs change files for each other, so one that is cut short would leave some behind.
    pub shares_files: bool,
    /// Every baseline run fails, and no passing schedule is known.
    pub needs_passing_run: bool,
    /// Every baseline run fails, and a passing schedule is known.
    pub has_passing_run: bool,
    /// The program frees memory.
    pub frees: bool,
    /// It is small enough for all its statements to be scheduling points.
    pub has_few_statements: bool,
    /// It has atomics that can read stale values, and nothing prevents such runs.
    pub can_read_stale: bool,
    /// Nothing prevents runs with spurious wake-ups, and whether it has atomics with which threads may wait.
    pub can_vary_wake_ups: Option<bool>,
    /// Nothing is known to prevent the exhaustive search.
    pub can_enumerate: bool,
    /// A run has had a race, a misuse or a failure.
    pub has_finding: bool,
    /// Some candidate waits for [`Item::Prove`].
    pub has_new_candidates: bool,
    /// Some run waits for [`Item::JudgeFailures`].
    pub has_new_failures: bool,
    /// Some failure waits for [`Item::ShortenStalls`].
    pub has_new_stalls: bool,
    /// Some failure waits for random schedules without stalls.
    pub needs_stall_search: bool,
    /// The candidates have changed since [`Item::Rank`].
    pub needs_ranking: bool,
    /// Some finding waits for [`Item::Minimise`].
    pub needs_minimising: bool,
    /// Detection has listed pairs that locks order.
    pub has_hand_offs: bool,
    /// Random runs have statements of candidates to watch.
    pub has_watched_statements: bool,
    /// The groups that need directed runs, most promising first.
    pub open: Vec<OpenGroup>,
    /// The unordered candidates that are not proven.
    pub unproven: usize,
    /// The proven races whose failures no other test has sought.
    pub races: u32,
    /// The cost of the cheapest proof. A racing statement in a hot loop makes runs much longer.
    pub proof_cost: Cost,
    /// A race is known to cause a failure.
    pub has_harmful_race: bool,
    /// A failure without stale reads is proven.
    pub has_failure: bool,
    /// A failure with stale reads is proven, and whether x86-64 can show it.
    pub stale_failure_on_x86: Option<bool>,
}
