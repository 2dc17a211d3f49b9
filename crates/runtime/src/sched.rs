//! The scheduler: threads, waits, switches and runs that are stuck.

pub mod advance;
pub mod cancel;
pub mod early_signals;
pub mod long_timeouts;
pub mod policy;
pub mod readiness;
pub mod runaway;
pub mod running;
pub mod search;
pub mod stall;
pub mod stall_time;
pub mod state;
pub mod stuck;
pub mod switching;
pub mod tasks;
pub mod token;
pub mod trail;
