//! Decides which runs a hunt makes, and when it is finished.
//!
//! The [`Planner`] is a state machine. It hands out batches of typed work [`Item`]s and takes their results in the same
//! order. It does no I/O, starts no thread and reads no clock: the cost of a run is computed from what the run counted.
//! So its decisions do not depend on the number of workers or on the machine's load, and a hunt that a budget stops is a
//! prefix of the whole hunt. [`suite`] orders the tests of a suite, which share their [`Coverage`].
#![forbid(unsafe_code)]

mod cost;
mod coverage;
mod directed;
mod edge_search;
mod effort;
mod exhaustive;
mod freed_uses;
pub mod frontier;
mod item;
mod own_code;
mod pass;
mod planner;
pub mod policies;
mod random_search;
pub mod scenarios;
mod schedules;
mod stale_reads;
pub mod suite;

pub use cost::{Cost, Counts};
pub use coverage::{Coverage, EdgeClass, EdgeCode, Novelty, Origin};
pub use edge_search::EdgeCounts;
pub use effort::{Allowance, Effort, Goal, Settings, Tries};
pub use item::{Choice, Facts, Item, Observation, OpenGroup, Passes, RandomRun, RunEnd, RunSummary, Scope, Watch};
pub use planner::{Planner, Progress};
pub use schedules::Schedule;
