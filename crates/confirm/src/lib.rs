//! The judge, and what it judges by: one run of a program under a plan, isolated, and its outcome.
//!
//! The layers, top to bottom. A layer imports only those below it; a test in `xtask` reads this list.
//!
//! - [`minimise`]: the fewest switches that still show a finding;
//! - [`verdict`]: the verdict on a candidate, a cycle of waiting or a misuse, and whether an execution repeats;
//! - [`baseline`]: the baseline runs, against which failures are measured;
//! - [`stage`]: a series of runs under the same conditions, and the executor that starts them;
//! - [`outcome`]: how a run ended, its signs, and the log of those;
//! - [`run`]: programs, processes, isolation, the fork server, records; it holds no verdict state.
//!
//! Architecture invariant: only this crate judges. It names no source line: sites are numbers here.
#![deny(unsafe_code)]

pub mod baseline;
pub mod minimise;
pub mod outcome;
pub mod run;
pub mod stage;
pub mod verdict;

pub use bad_end::BadEnd;
pub use baseline::Baseline;
pub use candidate::Case;
pub use client::{Client, ClientEnd, Ready};
pub use harness::Harness;
pub use isolation::Isolation;
pub use oracle::Oracle;
pub use outcome::Outcome;
pub use outcome::{bad_end, failed_checks, freed_use, log, long_timeout, sign, stall, story};
pub use program::{Chosen, Program, ProgramError};
pub use records::Records;
pub use run::TraceBytes;
pub use run::output::Output;
pub use run::per_file::PerFile;
pub use run::working_copy::Copied;
pub use run::{client, harness, isolation, oracle, program, records, user_cache};
pub use stage::{Account, End, Executed, Executor, GeneratedTest, Variation, Host, Run, RunError, Stage, StageError, note_concurrent_crash};
pub use stage::{StageOptions, StopReason, workers};
pub use verdict::failure::ProvenFailure;
pub use verdict::proof::Proof;
pub use verdict::{candidate, deadlock, failure, hang, judge, limits, proof, replay, together, weak};
pub use deadheat_wire::python::{LAUNCHER as PYTHON_LAUNCHER, TEST_OPTION as PYTEST_OPTION};
