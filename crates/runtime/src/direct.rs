//! Runs that are directed at a candidate bug: they watch target statements, pause threads at them, and check order and freed blocks.

mod added_lock;
mod atomic_region;
pub mod event_trace;
pub mod freed_accesses;
pub mod meeting;
pub mod quarantine;
pub mod reuse;
pub mod step_details;
pub mod targets;
pub mod thread_states;
pub mod unordered;
