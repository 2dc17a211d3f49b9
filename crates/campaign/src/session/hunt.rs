//! One hunt: the planner chooses runs, the ledger keeps what they show, proofs decide its claims, and the verdict follows from those.
//!
//! The planner reads no clock, so the same program and seed give the same findings at any number of jobs. Whatever stops the
//! hunt (budget, interrupt, a full disk), what was found is reported.
//!
//! A file imports only those that come after it in this list. A test in `xtask` reads it.
//!
//! - [`start`]: prepares a hunt, and hands its results to the session;
//! - [`recipes`]: one function for each kind of hunt;
//! - [`verdict`]: the figures, and whether the hunt is complete;
//! - [`report`]: turns claims into findings;
//! - [`conclusion`]: decides the claims that are still open at the end;
//! - [`notices`], [`other_callers`], [`suppressed_races`], [`baseline_failure`]: parts of the conclusion and the report;
//! - [`search`]: gives the planner its turns;
//! - [`least_schedules`]: the schedules that a test gets whatever its share;
//! - [`stalls`]: tells timing assumptions from bugs;
//! - [`first_run`]: the first detection run;
//! - [`batch`], [`directed`], [`plans`]: make the runs that the planner has chosen;
//! - [`intake`]: takes in the results of a search's runs;
//! - [`same_end`]: looks for another bug behind an accepted failure;
//! - [`explain`], [`remedies`]: minimise proofs, and test advice;
//! - [`prove`]: proves the claims that are due;
//! - [`races`], [`failures`]: the proofs of each kind of claim;
//! - [`long_timeouts`]: finds the lost wake-ups that a timeout hides;
//! - [`publish`]: hands a proof to the session and the store;
//! - [`predictions`]: makes claims of the detector's predictions and of static warnings;
//! - [`baseline_runs`]: the runs under the default schedule;
//! - [`searchable`], [`side_effects`]: which searches the program allows;
//! - [`hunter`]: the state of a hunt;
//! - [`ranking`]: the order of directed runs;
//! - [`archive`]: the store, as one hunt uses it;
//! - [`ledger`], [`claim`]: all that the runs have shown, and what has become of it;
//! - [`runner`], [`notes`]: how runs are made and limited, and what the report says beside its findings.

mod archive;
mod baseline_failure;
mod baseline_runs;
mod batch;
mod claim;
mod conclusion;
mod directed;
mod explain;
mod failures;
mod first_run;
mod hunter;
mod intake;
mod least_schedules;
mod ledger;
mod long_timeouts;
mod notes;
mod notices;
mod other_callers;
mod plans;
mod predictions;
mod prove;
mod publish;
mod races;
mod ranking;
mod recipes;
mod remedies;
mod report;
mod runner;
mod same_end;
mod search;
mod searchable;
mod side_effects;
mod stalls;
mod start;
mod suppressed_races;
mod verdict;

pub use crate::options::{Extent, Hunt, HuntError, Options};
pub use crate::predict::earlier::{Earlier, HandedOn};
pub(super) use first_run::{first_detection, is_usable, require_sites};
pub(super) use runner::{MIN_LIMIT, TEST_TIMEOUT, test_timeout};
pub(super) use start::{Given, InSuite, Searched, hunt_one};
pub(super) use verdict::reported;
