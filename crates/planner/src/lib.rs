//! Decides which runs a hunt makes, when it is finished, and what a suite may cost.
//!
//! Each [`SearchStrategy`] is a state machine that hands out [`WorkItem`]s and takes their results in the same order. The [`Planner`] gives the
//! searches turns while its budget ([`CostBudget`]) lasts. The crate does no I/O, starts no thread and reads no clock: a run's cost is computed
//! from its event counts. So decisions do not depend on the number of workers or on the machine's load, and a hunt that is stopped is a
//! prefix of the whole hunt.
#![forbid(unsafe_code)]

pub mod ablation;
mod calls;
mod directed;
mod early_signals;
mod edge_class;
mod edge_pairs;
mod edge_search;
mod effort;
mod exhaustive;
mod freed_uses;
pub mod frontier;
mod item;
mod planner;
pub mod policies;
pub mod price;
mod random_search;
pub mod scenarios;
mod schedules;
mod search;
mod stale_reads;

pub use deadheat_model::cost::{Cost, RunCostCounters};
pub use edge_class::{EdgeCodeKind, EdgePriorityTraits, EdgeStartCodeInfo};
pub use edge_search::EdgeCoverage;
pub use effort::{BATCH_SIZE, DirectedLimits, Effort, PlannerSettings, RunBudget, SAMPLE_RUNS};
pub use item::{ItemResult, Passes, RandomRun, RunEnd, RunSchedule, RunSummary, Scope, WatchedStatements, WorkItem};
pub use planner::{EnabledSearches, Planner, WorkBatch};
pub use price::CostBudget;
pub use random_search::RandomSearch;
pub use schedules::PauseSchedule;
pub use search::{
    FindingsView, HuntProgress, OpenRaceGroup, ProgramTraits, RunLimits, SearchContext, SearchStrategy, SharedProgress,
};
