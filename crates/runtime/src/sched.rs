//! The scheduler: threads, waits, switches and runs that are stuck.

pub mod search;
pub mod stall;
pub mod stuck;
pub mod switching;
pub mod tasks;
pub mod thread;
pub mod tls;
pub mod token;
pub mod trail;
pub mod wait;
