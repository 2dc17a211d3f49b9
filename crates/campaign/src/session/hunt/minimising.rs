//! Minimises each finding as soon as its directed runs are finished, so that the end of the budget leaves no long trace.

use super::findings::Findings;
use super::subject::Subject;
use crate::predict::phase_one::PhaseOne;
use crate::prove::minimisation::{self, Task, TaskKey};
use crate::search::edge_codes::is_harness;
use deadheat_confirm::minimise::Minimiser;
use deadheat_confirm::{Case, Run};
use deadheat_planner::Allowance;
use deadheat_report::Notice;
use std::collections::HashSet;

impl Findings {
    /// The findings that are due. Until the hunt `is_ending`, a case may still get a better execution. With a price, one race on each object stands for the others.
    fn tasks(&mut self, is_ending: bool) -> (Vec<Task<'_>>, &mut HashSet<TaskKey>, &PhaseOne) {
        let (trials, weak) = (&mut self.races.trials, &mut self.weak);
        let is_due = |(leads, case): &(bool, &mut Case)| !self.has_price || *leads || !case.bad.is_empty();
        let cases = trials.leading().into_iter().zip(&mut trials.cases);
        let cases = cases
            .filter(is_due)
            .map(|(_, case)| case)
            .chain(&mut trials.suspects.cases);
        let cases = cases.chain(weak.races.iter_mut().map(|(_, case)| case));
        let mut tasks = minimisation::tasks(
            cases.filter(|case| is_ending || case.settled.is_some()),
            trials
                .rings
                .iter_mut()
                .filter(|case| is_ending || case.settled.is_some()),
            self.failures.proven.iter_mut().chain(&mut weak.bad),
        );
        tasks.retain(|task| !self.not_minimised.contains(&task.key()));
        (tasks, &mut self.not_minimised, &self.phase)
    }

    pub(super) fn needs_minimising(&mut self) -> bool {
        !self.tasks(false).0.is_empty()
    }

    /// Shrinks the schedules of the findings that are due, and tests their remedies.
    pub(super) fn minimise(&mut self, subject: &Subject<'_>, allowance: Allowance, is_ending: bool) {
        // Most findings of one test have one cause. With a price, each gets half the runs of the one before, which bounds their sum.
        let (earlier, has_price) = (self.minimised, self.has_price);
        self.minimised += self.tasks(is_ending).0.len() as u32;
        let (mut tasks, not_minimised, phase) = self.tasks(is_ending);
        let halved = |(task, count): (&Task<'_>, u32)| {
            let runs = subject.allowance_like(&task.shown.run, allowance).runs_per_object();
            runs.unbounded_shr(if has_price { count } else { 0 })
        };
        let runs = Vec::from_iter(tasks.iter().zip(earlier..).map(halved));
        let (executor, baseline) = (subject.executor(), &subject.baseline);
        subject.progress.phase("minimising", executor.runs());
        let minimiser = Minimiser {
            executor,
            runs: 0,
            stop: &|| executor.stopped(),
            averts: false,
            is_harness: &|run, process, step| is_harness(&phase.sites, run, process, step),
            harm: &|outcome| baseline.harm(outcome),
        };
        match minimisation::minimise(
            minimiser,
            tasks.iter_mut().zip(runs.iter().copied()),
            subject.options.jobs,
        ) {
            Ok(true) => {}
            Ok(false) => subject.note_once(Notice::MinimisationCut),
            Err(error) => subject.note_error(error),
        }
        // Those with a story are no tasks any more. Their keys would hide another run with the same schedule.
        not_minimised.extend(tasks.iter().filter(|task| task.shown.story.is_none()).map(Task::key));
        tasks
            .iter_mut()
            .zip(runs)
            .for_each(|(task, runs)| subject.find_remedy(task, runs, phase));
    }
}

impl Subject<'_> {
    /// The allowance of runs like this one, if the usual one is `most`. A run that fails can be far longer than those that pass.
    pub(super) fn allowance_like(&self, run: &Run, most: Allowance) -> Allowance {
        let own = Allowance::usual(run.records.counts().plain_cost());
        if self.share.is_some() && own.runs() < most.runs() {
            own
        } else {
            most
        }
    }
}
