//! Decides which runs a hunt makes, when it is finished, and what a suite may cost.
//!
//! Each [`Search`] is a state machine that hands out [`Item`]s and takes their results in the same order. The [`Planner`] gives the
//! searches turns while its budget ([`Purse`]) lasts. The crate does no I/O, starts no thread and reads no clock: a run's cost is computed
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

pub use deadheat_model::cost::{Cost, Counts};
pub use edge_class::{EdgeClass, EdgeCode, Origin};
pub use edge_search::EdgeCounts;
pub use effort::{Allowance, BATCH, Effort, SAMPLE, Settings, Tries};
pub use item::{Choice, Item, Observation, Passes, RandomRun, RunEnd, RunSummary, Scope, Watch};
pub use planner::{Batch, Planner, Reach};
pub use price::Purse;
pub use random_search::RandomSearch;
pub use schedules::Schedule;
pub use search::{Allowances, Context, OpenGroup, Others, Progress, Search, Traits, View};
