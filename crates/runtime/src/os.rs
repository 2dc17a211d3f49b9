//! Time, descriptors, signals, other processes and the end of a run.

pub mod clock;
pub mod descriptors;
pub mod ending;
pub mod endpoints;
pub mod family;
pub mod file_changes;
pub mod inside;
pub mod invocation;
pub mod launches;
pub mod observations;
pub mod own_ids;
pub mod peer;
pub mod residue;
pub mod rest;
pub mod signals;
pub mod timers;
pub mod unmodelled;
pub mod usage;
pub mod written_files;
