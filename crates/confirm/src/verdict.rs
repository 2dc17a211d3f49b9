//! Decides, by further runs, whether suspected data races, deadlocks, hangs, misuses of synchronisation and uses of freed memory are real.

mod attribution;
pub mod candidate;
pub(crate) mod cause;
pub mod deadlock;
mod drift;
mod every_meeting;
pub mod failure;
pub mod hang;
pub mod judge;
pub mod limits;
mod lock_remedy;
pub(crate) mod moved;
mod orderings;
pub(crate) mod orders;
pub mod proof;
mod recorded;
pub mod replay;
mod timing;
pub mod together;
pub mod weak;
