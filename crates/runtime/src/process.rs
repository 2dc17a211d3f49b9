//! Takes control at the start of a process, and forks further runs from it.

pub mod arguments;
pub mod finish;
pub mod main_function;
pub mod reload;
pub mod self_check;
pub mod serve;
pub mod start;
pub mod start_up;
