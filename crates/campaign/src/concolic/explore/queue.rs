//! Tracks which explored inputs still wait to be tested for concurrency bugs.

use deadheat_report::Finding;

/// The explorer's progress in handing its generated inputs and their failures to the session, which tests and reports them.
#[derive(Default)]
pub(super) struct Queue {
    /// Whether the exploration itself has ended.
    pub(super) has_exploration_ended: bool,
    /// Whether the exploration ended because it had nothing left to try.
    pub(super) is_exhausted: bool,
    /// The number of inputs chosen for bug hunting (`Explorer::hunted`) that were already handed to the session.
    pub yielded: usize,
    /// The number of inputs with new race candidates that were dropped because they exceeded [`MAX_INPUTS`].
    pub(super) dropped_inputs: usize,
    /// The number of failing inputs in `Explorer::bad` that were run again to reproduce the failure.
    pub examined: usize,
    /// The number of failing inputs that did not fail again when they were rerun.
    pub unrepeated: u64,
    /// The findings for reproduced failures that have not been handed to the session yet.
    pub findings: Vec<Finding>,
}

/// The maximum number of inputs with new race candidates that one session tests.
pub(super) const MAX_INPUTS: usize = 64;
