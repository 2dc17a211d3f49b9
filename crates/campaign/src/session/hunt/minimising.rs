//! Minimises each finding as soon as its directed runs are finished, so that the end of the budget leaves no long trace.

use super::proving::Trials;
use super::work::Work;
use crate::predict::phase_one::PhaseOne;
use crate::prove::minimisation::{self, Task, TaskKey};
use crate::prove::workers::Workers;
use deadheat_confirm::candidate::BadRun;
use deadheat_confirm::minimise::Minimiser;
use deadheat_planner::Allowance;
use deadheat_report::Notice;
use std::collections::HashSet;

/// The findings that are due. Until the hunt `is_ending`, a case may still get a better execution.
fn tasks<'a>(
    trials: &'a mut Trials,
    failures: &'a mut [BadRun],
    weak: &'a mut super::weak::WeakFindings,
    done: &HashSet<TaskKey>,
    is_ending: bool,
) -> Vec<Task<'a>> {
    let cases = trials
        .cases
        .iter_mut()
        .chain(&mut trials.suspects.cases)
        .chain(weak.races.iter_mut().map(|(_, case)| case));
    let mut tasks = minimisation::tasks(
        cases.filter(|case| is_ending || case.settled.is_some()),
        trials
            .rings
            .iter_mut()
            .filter(|case| is_ending || case.settled.is_some()),
        failures.iter_mut().chain(&mut weak.bad),
    );
    tasks.retain(|task| !done.contains(&task.key()));
    tasks
}

impl Work<'_> {
    pub(super) fn needs_minimising(&mut self, trials: &mut Trials) -> bool {
        let state = &mut *self.state;
        !tasks(trials, &mut state.failures, &mut state.weak, &state.minimised, false).is_empty()
    }

    pub(super) fn note_cut_minimisation(&mut self) {
        if !self.state.notices.contains(&Notice::MinimisationCut) {
            self.state.notices.push(Notice::MinimisationCut);
        }
    }

    /// Shrinks the schedules of the findings that are due, and finds the orderings that would forbid their stale reads.
    pub(super) fn minimise(&mut self, trials: &mut Trials, allowance: Allowance, is_ending: bool, phase: &PhaseOne) {
        let (mut failures, mut weak) = (
            std::mem::take(&mut self.state.failures),
            std::mem::take(&mut self.state.weak),
        );
        let mut tasks = tasks(trials, &mut failures, &mut weak, &self.state.minimised, is_ending);
        let (stage, baseline) = (self.stage, self.baseline);
        let minimiser = Minimiser {
            stage,
            runs: 0,
            stop: &|| stage.stopped(),
            harm: &|outcome| baseline.harm(outcome),
        };
        let workers = Workers {
            stage,
            count: self.jobs(),
            stop: minimiser.stop,
        };
        match minimisation::minimise(minimiser, &mut tasks, allowance.runs_per_object(), workers) {
            Ok(true) => {}
            Ok(false) => self.note_cut_minimisation(),
            Err(error) => self.note_error(error),
        }
        // Those with a story are no tasks any more. Their keys would hide another run with the same schedule.
        let failed = tasks.iter().filter(|task| task.shown.story.is_none());
        self.state.minimised.extend(failed.map(Task::key));
        self.strengthen(tasks.into_iter().map(|task| task.shown), phase);
        (self.state.failures, self.state.weak) = (failures, weak);
    }
}
