//! Candidates for races and deadlocks, and the order in which they are tried.

pub mod candidate;
pub mod cause;
pub mod detection;
pub mod earlier;
pub mod limits;
pub mod phase_one;
pub(crate) mod race;
pub mod waiting_cycle;
