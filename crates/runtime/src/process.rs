//! Takes control at the start of a process, and forks further runs from it.

pub mod reload;
pub mod serve;
pub mod start;
pub mod start_up;
