//! Which schedule to run next, and when to stop.

pub mod detecting;
pub mod effort;
pub mod exploration;
pub mod frontier;
mod own_code;
pub mod policies;
pub mod schedules;
pub mod weak;
