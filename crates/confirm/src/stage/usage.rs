//! What the controlled runs of a stage have used so far.

use crate::run::Run;

/// The union over all runs.
#[derive(Clone, Debug, Default)]
pub struct Usage {
    /// The number of runs.
    pub runs: u64,
}

impl super::Stage {
    /// Adds what a controlled run used.
    pub(super) fn note_usage(&self, _run: &Run) {
        if let Ok(mut usage) = self.usage.lock() {
            usage.runs += 1;
        }
    }
}
