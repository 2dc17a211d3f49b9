//! Converts the records of a run to typed findings, with stacks, fingerprints and traces.

pub mod bad_end;
pub(crate) mod concurrency;
pub mod describe;
pub mod identity;
pub mod merge;
pub mod misuse;
pub(crate) mod output;
mod python;
pub mod scenario;
pub mod story;
pub(crate) mod stuck;
mod tasks;
mod weak;
