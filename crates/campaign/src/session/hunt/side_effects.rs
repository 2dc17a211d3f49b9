//! Whether earlier runs have changed what the program does, so that the hunt has not seen its usual behaviour.

use super::subject::Subject;
use deadheat_confirm::Isolation;
use deadheat_confirm::records::Helpers;

impl Subject<'_> {
    /// A file that runs change for each other, and that no command resets.
    pub(super) fn unreset_file(&self) -> Option<&str> {
        let previous = || self.options.previous_run.as_ref()?.shared_file.as_deref();
        self.stage
            .shared_file()
            .or_else(previous)
            .filter(|_| self.options.setup.is_none())
    }

    /// Whether runs change files for each other, so that one which is cut short would leave some behind.
    pub(super) fn shares_files(&self) -> bool {
        self.stage.shared_file().is_some() || self.baseline.run.records.shared_file.is_some() || self.stage.has_client()
    }

    pub(super) fn is_disturbed(&self) -> bool {
        let shares = self.unreset_file().is_some();
        let threads = self.baseline.run.records.started_threads();
        let previous = self
            .options
            .previous_run
            .as_ref()
            .or(self.first_runs.detection.as_ref());
        let differs_from_previous = previous.is_some_and(|previous| {
            // A test that has lost all its threads counts even if no shared file is known.
            let lost_threads = threads < previous.threads && (shares || threads <= previous.harness_threads);
            // Such as a test that fills a cache.
            let changed_once = previous.shared_file.is_some() && self.baseline.run.records.shared_file.is_none();
            let fails_now = previous.passed && self.baseline.status() != Some(0);
            lost_threads || shares && (changed_once || fails_now)
        });
        differs_from_previous || shares && !self.baseline.is_steady() || self.suspected_helper().is_some()
    }

    /// The first child process without control, if its run may have changed the files that later runs start from.
    pub(super) fn suspected_helper(&self) -> Option<String> {
        let last = &self.baseline.run.records;
        // Overlays hide nearly all that a child writes, so there its timing is the likelier cause of other schedules.
        let is_exposed = !matches!(self.stage.isolation, Isolation::Overlay { .. });
        let is_unsteady = is_exposed && !self.baseline.is_steady() && self.baseline.always_fails().is_none();
        let has_left_traces = |first: &Helpers| {
            let is_repeated = first.programs.len() == last.helpers.len() && first.threads <= last.started_threads();
            first.created || !is_repeated || is_unsteady && !self.stage.has_client()
        };
        let previous = self.options.previous_run.as_ref().map(|run| run.helpers.clone());
        let earlier = [previous, Some(self.stage.first_helpers())];
        let mut suspected = earlier.into_iter().flatten().filter(has_left_traces);
        let program = suspected.find_map(|first| first.programs.into_iter().next());
        program.filter(|_| self.options.setup.is_none())
    }
}
