//! Judges the runs without detection: a failure that the baseline lacks is repeated and kept.

use super::work::Work;
use crate::predict::phase_one::PhaseOne;
use deadheat_confirm::ends::stalled::is_stalled_failure;
use deadheat_confirm::{BadEnd, Outcome, Run, RunError};
use deadheat_planner::{Observation, RunEnd};
use deadheat_wire::plan::Plan;

/// The most different failures that these runs add.
const MAX_FAILURES: usize = 4;

impl Work<'_> {
    /// Makes and judges the run of [`Options::first_schedule`](crate::options::Options::first_schedule), if there is one.
    pub(super) fn run_first_schedule(&mut self, phase: &PhaseOne) -> Result<(), RunError> {
        let Some(old) = &self.options.first_schedule else {
            return Ok(());
        };
        // Statements and addresses do not carry over to another build.
        let mut plan = Plan {
            mode: self.baseline.fifo_plan.mode.clone(),
            policy: old.policy.clone(),
            quantum: old.quantum,
            back_edges: old.back_edges,
            ..self.judge.rules.plan.clone()
        };
        plan.extension.weak.clone_from(&old.extension.weak);
        plan.extension.third = old.extension.third;
        let run = self.stage.run(&plan)?;
        self.state.stopped_runs += u32::from(Outcome::of(&run).inconclusive());
        self.take_random(&plan, &run, &mut Observation::default(), phase)
    }

    /// Completes the `observation` of a run. It has failed only if its failure is proven.
    pub(super) fn take_random(
        &mut self,
        plan: &Plan,
        run: &Run,
        observation: &mut Observation,
        phase: &PhaseOne,
    ) -> Result<(), RunError> {
        let outcome = Outcome::of(run);
        let is_passing = outcome == Outcome::Exit(0) && !run.records.ended_early;
        if is_passing && self.baseline.always_fails().is_some() && self.state.passing.is_none() {
            self.state.passing = self.judge.happened(plan, run)?;
        }
        let known = self.state.failures.len();
        if self.baseline.harm(&outcome).is_some() && self.keep_failure(plan, run)? {
            observation.run.end = RunEnd::Failed;
            observation.news = (self.state.failures.len() - known) as u32;
            self.found_ends(&self.state.failures[known..], phase);
        }
        Ok(())
    }

    /// Repeats a run that failed in a new way, and keeps it. Returns whether its failure is proven.
    fn keep_failure(&mut self, plan: &Plan, run: &Run) -> Result<bool, RunError> {
        let judge = self.judge;
        if is_stalled_failure(run) {
            return match judge.failure(plan, run)? {
                Some(bad) => self.keep_failure(&bad.shown.plan, &bad.shown.run),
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
        if self.state.failures.iter().any(|known| is_same(known.end())) {
            return Ok(true);
        }
        if self.state.random_failures >= MAX_FAILURES {
            return Ok(true);
        }
        // With the quarantine, a use of a freed block is reported as that.
        if plan.extension.reuses_blocks
            && let Some(bad) = judge.failure_with_reuse(plan, false)?
        {
            return self.keep_failure(&bad.shown.plan, &bad.shown.run);
        }
        let Some(bad) = judge.failure(plan, run)? else {
            return Ok(false);
        };
        self.state.random_failures += 1;
        self.state.failures.push(bad);
        Ok(true)
    }
}
