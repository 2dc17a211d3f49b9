//! Judges the runs without detection: a failure that the baseline lacks is repeated and kept.

use super::failures::Failures;
use super::subject::Subject;
use crate::predict::phase_one::PhaseOne;
use deadheat_confirm::ends::stalled::is_stalled_failure;
use deadheat_confirm::limits::BAD_RUNS;
use deadheat_confirm::{BadEnd, Outcome, Run, RunError};
use deadheat_planner::{Observation, RunEnd};
use deadheat_wire::plan::Plan;

impl Failures {
    /// Makes and judges the run of [`Options::first_schedule`](crate::options::Options::first_schedule), if there is one.
    pub(super) fn run_first_schedule(&mut self, subject: &Subject<'_>, phase: &PhaseOne) -> Result<(), RunError> {
        let Some(old) = &subject.options.first_schedule else {
            return Ok(());
        };
        // Statements and addresses do not carry over to another build.
        let mut plan = Plan {
            mode: subject.baseline.fifo_plan.mode.clone(),
            policy: old.policy.clone(),
            quantum: old.quantum,
            back_edges: old.back_edges,
            ..subject.rules.plan.clone()
        };
        plan.extension.weak.clone_from(&old.extension.weak);
        plan.extension.third = old.extension.third;
        let run = subject.executor().run(&plan)?;
        if Outcome::of(&run).inconclusive() {
            subject.note_stopped_run();
        }
        self.take_random(subject, &plan, &run, &mut Observation::default(), phase)
    }

    /// Completes the `observation` of a run. It has failed only if its failure is proven.
    pub(super) fn take_random(
        &mut self,
        subject: &Subject<'_>,
        plan: &Plan,
        run: &Run,
        observation: &mut Observation,
        phase: &PhaseOne,
    ) -> Result<(), RunError> {
        let outcome = Outcome::of(run);
        let is_passing = outcome == Outcome::Exit(0) && !run.records.ended_early;
        if is_passing && subject.baseline.always_fails().is_some() && self.passing.is_none() {
            self.passing = subject.judge().happened(plan, run)?;
        }
        let known = self.proven.len();
        if subject.baseline.harm(&outcome).is_some() && self.keep_failure(subject, plan, run)? {
            observation.run.end = RunEnd::Failed;
            observation.news = (self.proven.len() - known) as u32;
            subject.found_ends(&self.proven[known..], phase);
        }
        Ok(())
    }

    /// Repeats a run that failed in a new way, and keeps it. Returns whether its failure is proven.
    fn keep_failure(&mut self, subject: &Subject<'_>, plan: &Plan, run: &Run) -> Result<bool, RunError> {
        let judge = subject.judge();
        if is_stalled_failure(run) {
            return match judge.failure(plan, run)? {
                Some(bad) => self.keep_failure(subject, &bad.shown.plan, &bad.shown.run),
                None => Ok(false),
            };
        }
        let (is_deadlock, end) = (Outcome::of(run) == Outcome::Deadlock, BadEnd::of(run));
        let is_same = |known: BadEnd| {
            if is_deadlock {
                known.same(&end)
            } else {
                known.same_cause(&end)
            }
        };
        if self.proven.iter().any(|known| is_same(known.end())) {
            return Ok(true);
        }
        if self.by_random >= BAD_RUNS {
            return Ok(true);
        }
        // With the quarantine, a use of a freed block is reported as that.
        if plan.extension.reuses_blocks
            && let Some(bad) = judge.failure_with_reuse(plan, false)?
        {
            return self.keep_failure(subject, &bad.shown.plan, &bad.shown.run);
        }
        let Some(bad) = judge.failure(plan, run)? else {
            return Ok(false);
        };
        self.by_random += 1;
        self.proven.push(bad);
        Ok(true)
    }
}
