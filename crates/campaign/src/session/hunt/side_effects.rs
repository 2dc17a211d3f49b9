//! Detects whether side effects of earlier runs have changed what the program does, so that the hunt has not seen its usual behaviour.

use super::hunter::HuntState;
use deadheat_confirm::Isolation;
use deadheat_confirm::records::Helpers;

/// The path of a file through which one run affects later runs, if there is one and no setup command resets it.
pub(super) fn file_leaking_state<'h>(hunter: &'h HuntState<'_>) -> Option<&'h str> {
    let previous = || hunter.options.previous_run.as_ref()?.shared_file.as_deref();
    hunter
        .runner
        .stage
        .shared_file()
        .or_else(previous)
        .filter(|_| hunter.options.setup.is_none())
}

/// Whether runs change files that later runs see, so that a run which is cut short would leave files behind.
pub(super) fn do_runs_share_files(hunter: &HuntState<'_>) -> bool {
    hunter.runner.stage.shared_file().is_some()
        || hunter.runner.baseline.run.records.shared_file.is_some()
        || hunter.runner.stage.has_client()
}

pub(super) fn is_altered_by_past_runs(hunter: &HuntState<'_>) -> bool {
    let shares = file_leaking_state(hunter).is_some();
    let threads = hunter.runner.baseline.run.records.started_threads();
    let previous = hunter.options.previous_run.as_ref().or(hunter.first.detection.as_ref());
    let differs_from_previous = previous.is_some_and(|previous| {
        // A test that has lost all its threads counts even if no shared file is known.
        let lost_threads = threads < previous.threads && (shares || threads <= previous.harness_threads);
        // Such as a test that fills a cache.
        let changed_once = previous.shared_file.is_some() && hunter.runner.baseline.run.records.shared_file.is_none();
        let fails_now = previous.passed && hunter.runner.baseline.status() != Some(0);
        lost_threads || shares && (changed_once || fails_now)
    });
    differs_from_previous || shares && !hunter.runner.baseline.is_steady() || child_leaking_state(hunter).is_some()
}

/// The name of the first uninstrumented child process, if its run may have changed the files that later runs start from.
pub(super) fn child_leaking_state(hunter: &HuntState<'_>) -> Option<String> {
    let last = &hunter.runner.baseline.run.records;
    // Overlays hide nearly all that a child writes, so there its timing is the likelier cause of other schedules.
    let is_exposed = !matches!(hunter.runner.stage.isolation, Isolation::Overlay { .. });
    let is_unsteady =
        is_exposed && !hunter.runner.baseline.is_steady() && hunter.runner.baseline.always_fails().is_none();
    let has_left_traces = |first: &Helpers| {
        let is_repeated = first.programs.len() == last.helpers.len() && first.threads <= last.started_threads();
        first.created || !is_repeated || is_unsteady && !hunter.runner.stage.has_client()
    };
    let previous = hunter.options.previous_run.as_ref().map(|run| run.helpers.clone());
    let earlier = [previous, Some(hunter.runner.stage.first_helpers())];
    let mut suspected = earlier.into_iter().flatten().filter(has_left_traces);
    let program = suspected.find_map(|first| first.programs.into_iter().next());
    program.filter(|_| hunter.options.setup.is_none())
}
