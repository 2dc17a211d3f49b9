//! One hunt: the planner decides, the executor makes the runs, and the results become a report.
//!
//! The planner reads no clock, so the same program and seed give the same findings at any number of jobs. Whatever stops the
//! hunt (budget, interrupt, a full disk), what was found is reported.

mod accounting;
mod always;
mod conclusion;
mod executions;
mod failures;
mod findings;
mod first_runs;
mod freed_blocks;
mod hunter;
mod lead;
mod minimising;
mod ordinary;
mod other_callers;
mod proving;
mod races;
mod random;
mod remedies;
mod results;
mod search_runs;
mod side_effects;
mod start;
mod stopped;
mod stored;
mod subject;
mod suppressed;
mod suspects;
mod unproven;
mod verdict;
mod weak;

pub use crate::options::{Extent, Hunt, HuntError, Options};
pub use crate::predict::earlier::{Earlier, HandedOn};
pub(super) use first_runs::{MIN_LIMIT, TEST_TIMEOUT, first_detection, is_usable, require_sites, test_timeout};
pub(super) use start::{Given, InSuite, Searched, hunt_one};
pub(super) use verdict::reported;

