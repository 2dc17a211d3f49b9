//! Which schedule to run next, and when to stop.

pub mod exploration;
pub mod policies;
