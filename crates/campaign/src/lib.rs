//! The hunt: phases in turn within a budget, many runs at once, and a store that remembers.
//!
//! The layers, top to bottom. A layer imports only those below it; a test in `xtask` reads this list.
//!
//! - [`shard`]: parts of a job for several machines, and the merge of their stores;
//! - [`verify`]: a hunt in a rebuilt program, aimed at a stored finding;
//! - [`session`]: the budget, the collected findings, and the pipeline for one program and input;
//! - [`suite`]: lists of inputs and test suites, measured and selected;
//! - [`concolic`]: inputs found by concolic execution;
//! - [`scan`]: the static stage and its warnings;
//! - [`source`]: what a source of programs and inputs is to a session;
//! - [`budget`]: the time that a session has;
//! - [`options`]: what a hunt may do, and what it returns;
//! - [`search`]: what the planner learns from runs, and the cache of searches;
//! - [`prove`]: proofs and minimisation;
//! - [`progress`]: the progress line;
//! - [`bundle`]: a finding with its program and input in one file;
//! - [`store`]: the database, replay tokens, replay;
//! - [`predict`]: candidates and their order;
//! - [`findings`]: from the records of a run to typed findings;
//! - [`program`]: sites, linked files, inputs;
//! - [`atomic_file`]: files that are written whole or not at all.
//!
//! Architecture invariant: verdicts come from `deadheat-confirm` alone; what a user reads is formatted by
//! `deadheat-report` alone.
#![forbid(unsafe_code)]

pub mod atomic_file;
pub mod budget;
pub mod bundle;
pub mod concolic;
pub mod findings;
pub mod options;
pub mod predict;
pub mod program;
pub mod progress;
pub mod prove;
pub mod scan;
pub mod search;
pub mod session;
pub mod shard;
pub mod source;
pub mod store;
pub mod suite;
pub mod verify;

pub use concolic::{coverage, explore, export};
pub use deadheat_confirm as confirm;
pub use deadheat_dpor::Shard as SearchShard;
pub use deadheat_model::weak::MemoryModel;
pub use deadheat_planner::{Effort, price};
pub use deadheat_report as report;
pub use findings::{bad_end, describe, misuse, story};
pub use options::{Extent, Hunt, HuntError, Options};
pub use predict::{candidate, cause, earlier, limits, phase_one, waiting_cycle};
pub use program::{call_sites, context, explored_input, hash, input, linked_files, site_index, statement};
pub use prove::minimisation;
pub use scan::{baseline, scan_memory, static_findings};
pub use session::{Session, hunt};
pub use store::Store;
pub use store::{replay, token};
pub use suite::guided;
pub use suite::{inputs, left_out, linked_code, measuring, selecting};
