//! Dynamic partial order reduction: enumerates the executions of a program, each of them once.
//!
//! The algorithm is TruSt (Kokologiannakis, Marmanis, Gladstein and Vafeiadis, POPL 2022), for a program that can only be run
//! from its start. The [`DporExplorer`] hands out [`DporJob`]s. A run follows a job's script and logs its events, and the log gives the
//! next jobs. The crate does no I/O and reads no clock. `DESIGN.md` has the differences from the paper.
#![forbid(unsafe_code)]

mod aims;
mod consistency;
mod estimate;
mod explorer;
mod frontier;
mod graph;
mod index;
mod job;
mod lists;
mod loops;
mod merge;
mod order;
mod preemptions;
mod revisit;
mod script;

pub use explorer::{DporExplorer, Progress, Shard};
pub use job::{DporJob, DporJobResult, EnumerationBounds, ReusableDporKnowledge, SearchLimitsReached};
