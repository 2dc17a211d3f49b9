//! Which explored inputs wait for a hunt.

use deadheat_report::Finding;

/// How far the explorer's lists of inputs and failures have been handed to the session.
#[derive(Default)]
pub(super) struct Queue {
    /// Whether the exploration itself has ended.
    pub(super) is_explored: bool,
    /// Whether it has ended because nothing was left.
    pub(super) is_exhausted: bool,
    /// Entries of `Explorer::hunted` that were yielded.
    pub yielded: usize,
    /// Inputs with new candidates beyond [`MAX_INPUTS`].
    pub(super) dropped: usize,
    /// Entries of `Explorer::bad` that were run again.
    pub examined: usize,
    /// Those that did not fail again.
    pub unrepeated: u64,
    /// Those that did, until they are yielded.
    pub findings: Vec<Finding>,
}

/// Maximum inputs with new candidates that one session hunts with.
pub(super) const MAX_INPUTS: usize = 64;
