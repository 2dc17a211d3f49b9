//! What a user should know of the ordinary runs before trusting what a hunt says.

use crate::predict::limits::Limits;
use deadheat_confirm::Baseline;
use deadheat_report::notice::{BaselineNotice, Limit, Notice};

/// Notices about the ordinary runs. One that is only assumed from a probe says nothing about the program's end.
pub(super) fn notices(baseline: &Baseline, was_made: bool, limits: &Limits) -> Vec<Notice> {
    let mut told = Vec::new();
    let stopped = baseline.stopped();
    if baseline.is_bounded() && was_made {
        let steps = baseline.run.records.ended.as_ref().map_or(0, |ended| ended.steps);
        told.push(BaselineNotice::Bounded { steps }.into());
    } else if stopped > 0 {
        let (all, longest) = (baseline.endless().1, baseline.elapsed);
        told.push(BaselineNotice::Stopped { stopped, all, longest }.into());
    }
    let ended = baseline.run.records.ended.is_some() && baseline.run.records.deadlock.is_none();
    if ended
        && baseline
            .run
            .records
            .processes
            .iter()
            .all(|p| p.threads.iter().all(|t| t.thread.0 == 0))
    {
        told.push(BaselineNotice::SingleThreaded.into());
    }
    if let Some(status) = baseline.status().filter(|status| *status != 0) {
        let stderr = baseline.run.stderr.text();
        let last = stderr.lines().map(str::trim).rfind(|line| !line.is_empty());
        let last_line = last.map(String::from);
        told.push(BaselineNotice::ExitStatus { status, last_line }.into());
    }
    // What all of them show is told when it is known whether another schedule avoids it.
    let bad = baseline.fifo.iter().find_map(|o| match o {
        // A deadlock is a finding though the ordinary runs show it.
        deadheat_confirm::Outcome::Exit(_) | deadheat_confirm::Outcome::Deadlock => None,
        deadheat_confirm::Outcome::Hang if baseline.run.records.has_stalled() => None,
        other => other.as_harm(),
    });
    if let (Some(harm), None) = (bad, baseline.always_fails()) {
        told.push(BaselineNotice::SomeFail(harm).into());
    }
    if let Some(outcome) = baseline.fails_natively().filter(|_| !baseline.is_bounded()) {
        told.push(BaselineNotice::NativeRunFails(outcome.as_harm()).into());
    }
    if !baseline.repeatable {
        told.push(BaselineNotice::NotRepeatable.into());
    }
    let entered = baseline.entered_libraries().chain(limits.entered_libraries());
    let entered = std::collections::BTreeSet::from_iter(baseline.opaque_libraries.iter().chain(entered));
    if !entered.is_empty() {
        told.push(Limit::UninstrumentedLibraries(entered.into_iter().cloned().collect()).into());
    }
    if baseline.dying_children > 0 {
        told.push(BaselineNotice::ChildrenDie(baseline.dying_children).into());
    }
    if !baseline.poison {
        told.push(BaselineNotice::DependsOnFreedMemory.into());
    }
    told
}
