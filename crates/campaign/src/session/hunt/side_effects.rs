//! Whether earlier runs have changed what the program does, so that the hunt has not seen its usual behaviour.

use super::Work;

impl Work<'_> {
    /// A file that runs change for each other, and that no command resets.
    pub(super) fn unreset_file(&self) -> Option<&str> {
        let previous = || self.options.previous_run.as_ref()?.shared_file.as_deref();
        self.stage
            .shared_file()
            .or_else(previous)
            .filter(|_| self.options.setup.is_none())
    }

    pub(super) fn is_disturbed(&self) -> bool {
        let shares = self.unreset_file().is_some();
        let threads = self.baseline.run.records.started_threads();
        let differs_from_previous = self.options.previous_run.as_ref().is_some_and(|previous| {
            // A test that has lost all its threads counts even if no shared file is known.
            let lost_threads = threads < previous.threads && (shares || threads <= previous.harness_threads);
            // Such as a test that fills a cache.
            let changed_once = previous.shared_file.is_some() && self.baseline.run.records.shared_file.is_none();
            let fails_now = previous.passed && self.baseline.status() != Some(0);
            lost_threads || shares && (changed_once || fails_now)
        });
        differs_from_previous || shares && !self.baseline.is_steady()
    }
}
