//! Proves the symptoms that runs have shown: failures, uses of freed blocks, and misuses of synchronisation.
//!
//! The plan of a run says how the run differs from one under the default schedule, and thus what its proof has to try first.

use crate::outcome::Outcome;
use crate::outcome::bad_end::BadEnd;
use crate::outcome::freed_use;
use crate::outcome::log::Example;
use crate::outcome::sign::Sign;
use crate::outcome::stall::is_stalled_failure;
use crate::run::plans::{self, recorded_schedule};
use crate::run::{Run, RunError};
use crate::stage::Executor;
use crate::verdict::hang;
use crate::verdict::judge::Judge;
use crate::verdict::proof::{Proof, repeat};
use crate::verdict::weak::choices;
use deadheat_model::{Evidence, Harm, HarmKind};
use deadheat_wire::extension::Ending;
use deadheat_wire::plan::{Mode, Plan, Targets};
use deadheat_wire::record::EndKind;

/// A proven failure that is attributed to no race.
#[derive(Clone, Debug)]
pub struct ProvenFailure {
    /// How the run ended.
    pub outcome: Outcome,
    /// The outcome as a report describes it.
    pub harm: Harm,
    /// The reproduced execution that shows the failure.
    pub proof: Proof,
}

impl ProvenFailure {
    /// Builds a proven failure from a reproduced run. `None` if that run did not fail.
    pub fn of(proof: Proof) -> Option<ProvenFailure> {
        let outcome = Outcome::of(&proof.run);
        Some(ProvenFailure {
            harm: outcome.as_harm()?,
            outcome,
            proof,
        })
    }

    /// How and where the run ended.
    pub fn end(&self) -> BadEnd {
        BadEnd::of(&self.proof.run)
    }
}

/// Proves the outcome of a run by repeating the run. A hang must also persist under a larger bound. `None` if the outcome is not
/// reproduced.
pub fn happened(executor: Executor<'_>, plan: &Plan, run: &Run) -> Result<Option<Proof>, RunError> {
    // The threads of a parent go on in real time while its child works, so only the schedule of the child that fails must repeat.
    let failed_child = |run: &Run| {
        let children = run.records.children.iter();
        let failed = children.filter(|child| matches!(child.how, EndKind::Deadlock | EndKind::Signal(_)));
        failed.map(|child| child.schedule_hash).min()
    };
    let is_hang = Outcome::of(run) == Outcome::Hang;
    let child_fails_again = |again: &Run| {
        let has_same_child = failed_child(run).is_some_and(|hash| failed_child(again) == Some(hash));
        has_same_child && !is_hang && BadEnd::of(again).same(&BadEnd::of(run))
    };
    let proof = repeat(executor, plan, run)?.and_then(|repeated| repeated.proof(Evidence::Happened, child_fails_again));
    match proof {
        Some(_) if is_hang && hang::lasts(executor, plan, run)? != Some(true) => Ok(None),
        proof => Ok(proof),
    }
}

/// The mode of a run without race detection that catches every double `free` and every fault in a freed block.
fn mode_without_race_detection() -> Mode {
    plans::baseline().mode
}

impl Judge<'_> {
    /// Adds the signs (symptoms) of a search's run to the log. A check that failed after a long stall may hide the same failure without a
    /// stall, so such a plan is run again with its stalls limited.
    pub fn submit(&self, plan: &Plan, run: &Run) -> Result<(), RunError> {
        self.executor.submit(plan, run);
        let may_stall = plan.extension.second.stall_limit.is_none() && plan.extension.third.min_wait_ns == 0;
        if may_stall && is_stalled_failure(run) && self.baseline.harm(&Outcome::of(run)).is_some() {
            let limited = self.plan_with_stall_limit(plan, self.stall_limit_for_run(run));
            if let Some(again) = self.executor.try_run(&limited)? {
                self.executor.submit(&limited, &again);
            }
        }
        Ok(())
    }

    /// The failure that a run's outcome counts as, if any. A deadlock or a hang counts even if runs under the default schedule show it too.
    pub fn failure_of_run(&self, run: &Run) -> Option<Harm> {
        match Outcome::of(run) {
            _ if freed_use::waits_in_freed_block(&run.records) => None,
            outcome @ Outcome::Deadlock => outcome.as_harm(),
            outcome @ Outcome::Hang if run.records.has_stalled() || self.baseline.must_end => outcome.as_harm(),
            outcome => self.baseline.harm(&outcome),
        }
    }

    /// Proves the failure of this run, if it has one that can be reproduced and that does not depend on a runnable thread being delayed for
    /// a long time.
    fn reproduce_failure(&self, plan: &Plan, run: &Run) -> Result<Option<ProvenFailure>, RunError> {
        let Some(harm) = self.failure_of_run(run).filter(|_| !is_stalled_failure(run)) else {
            return Ok(None);
        };
        let failure = happened(self.executor, plan, run)?.and_then(ProvenFailure::of);
        Ok(failure.map(|failure| ProvenFailure { harm, ..failure }))
    }

    fn run_and_reproduce_failure(&self, plan: &Plan) -> Result<Option<ProvenFailure>, RunError> {
        let run = self.executor.try_run(plan)?;
        run.map_or(Ok(None), |run| self.reproduce_failure(plan, &run))
    }

    /// Proves a [`Sign::Failure`]. The proven run may fail in another way, because a failure after a use of a freed block is reported as
    /// that use.
    pub fn prove_failure(&self, Example { plan, run }: &Example) -> Result<Option<ProvenFailure>, RunError> {
        if !choices(run).is_empty() {
            return self.prove_with_fewest_stale_reads(plan, run);
        }
        let may_follow_free = self.failure_of_run(run).is_some_and(|harm| {
            use HarmKind::{Abort, Deadlock, Hang, Signal};
            matches!(harm.kind, Signal | Abort | Deadlock | Hang)
        });
        let better = if plan.extension.reuses_blocks {
            self.run_and_reproduce_failure(&with_freed_block_reuse(plan, false))?
        } else if plan.mode.detects() && may_follow_free {
            self.prove_use_after_free(plan, run)?
        } else {
            None
        };
        better.map_or_else(|| self.reproduce_failure(plan, run), |failure| Ok(Some(failure)))
    }

    /// Proves the failure of a detection run in a run that does not use the function bodies with race checks. Those bodies have larger
    /// stack frames, and freed blocks are not quarantined.
    pub fn prove_without_detection(&self, Example { plan, run }: &Example) -> Result<Option<ProvenFailure>, RunError> {
        let (plain, default) = (self.plan_without_race_detection(plan, run), &self.baseline.fifo_plan);
        for plan in [
            with_freed_block_reuse(default, true),
            plain.clone(),
            with_freed_block_reuse(&plain, true),
        ] {
            if let Some(failure) = self.run_and_reproduce_failure(&plan)? {
                return Ok(Some(failure));
            }
        }
        Ok(None)
    }

    /// The plan for a run without race detection that has the same schedule as `run`.
    fn plan_without_race_detection(&self, plan: &Plan, run: &Run) -> Plan {
        let schedule = recorded_schedule(plan, &run.records);
        let plain = self.rules.plan.scheduled(mode_without_race_detection(), schedule);
        // The bound of a test that polls is lower than the usual one.
        match plan.extension.ending {
            ending @ Ending::Measured { .. } => plain.with_ending(ending),
            _ => plain,
        }
    }

    /// Proves a use after free by replaying the schedule of a run with race detection, in a run that quarantines freed heap blocks.
    pub fn prove_use_after_free(&self, plan: &Plan, run: &Run) -> Result<Option<ProvenFailure>, RunError> {
        let plan = self.plan_without_race_detection(plan, run);
        self.reproduce_use_after_free(&plan, &self.executor.run(&plan)?)
    }

    /// Proves the use of a freed block that this run ended with, if there is one and it can be reproduced.
    pub(super) fn reproduce_use_after_free(&self, plan: &Plan, run: &Run) -> Result<Option<ProvenFailure>, RunError> {
        match Outcome::of(run) {
            Outcome::FreedUse { .. } => self.reproduce_failure(plan, run),
            _ => Ok(None),
        }
    }

    /// The plan for a run that monitors the statements in `targets`, with the same schedule and stale reads as `run`.
    pub fn replay_plan_monitoring_targets(&self, plan: &Plan, run: &Run, targets: Targets) -> Plan {
        Plan {
            mode: Mode::Confirm(targets),
            policy: recorded_schedule(plan, &run.records).policy,
            functions: None,
            poison: self.rules.plan.poison,
            ..plan.clone()
        }
    }

    fn prove_with_fewest_stale_reads(&self, plan: &Plan, run: &Run) -> Result<Option<ProvenFailure>, RunError> {
        let atomics = Targets {
            atomics: true,
            ..Targets::default()
        };
        // With the quarantine, the same bug may end in another way.
        let fails = |run: &Run| self.failure_of_run(run).is_some() && !is_stalled_failure(run);
        let end = BadEnd::of(run);
        let fails_alike = |run: &Run| BadEnd::of(run).same(&end) && !is_stalled_failure(run);
        let fewest = match self.minimise_stale_reads(
            &self.replay_plan_monitoring_targets(plan, run, atomics),
            choices(run),
            &fails,
        )? {
            None => self.minimise_stale_reads(plan, choices(run), &fails_alike)?,
            fewest => fewest,
        };
        fewest.map_or(Ok(None), |(plan, run)| self.reproduce_failure(&plan, &run))
    }

    /// Proves a [`Sign::BaselineUse`]: a use of a freed block under the default schedule. The run in the result lists only that use.
    pub fn prove_default_schedule_freed_use(
        &self,
        sign: &Sign,
        example: &Example,
    ) -> Result<Option<ProvenFailure>, RunError> {
        let (plan, run) = self.with_end(example.plan.clone(), example.run.clone())?;
        let uses = |run: &Run| {
            let mut uses = run.records.baseline_uses.clone();
            uses.retain(|used| {
                let (kind, place) = freed_use::key(used, &run.records);
                sign.is_same_symptom(&Sign::BaselineUse(kind, place))
            });
            uses
        };
        let repeated = repeat(self.executor, &plan, &run)?.filter(|repeated| !uses(&repeated.again).is_empty());
        let proof = repeated.and_then(|repeated| repeated.proof(Evidence::Happened, |_| true));
        Ok(proof.and_then(|mut proof| {
            proof.run.records.freed_uses = uses(&proof.run);
            ProvenFailure::of(proof)
        }))
    }

    /// Proves a misuse of synchronisation, [`Sign::Misuse`], by repeating the run that showed it.
    pub fn prove_synchronisation_misuse(&self, sign: &Sign, example: &Example) -> Result<Option<Proof>, RunError> {
        let (plan, run) = self.with_end(example.plan.clone(), example.run.clone())?;
        let shows =
            |run: &Run| (run.records.misuses.iter()).any(|misuse| sign.is_same_symptom(&Sign::of_misuse(misuse)));
        let repeated = repeat(self.executor, &plan, &run)?.filter(|repeated| shows(&run) && shows(&repeated.again));
        Ok(repeated.and_then(|repeated| repeated.proof(Evidence::Happened, shows)))
    }

    /// Replays a run that was killed or stopped ([`Sign::Overdue`]) as far as it got, and continues under a fair schedule. The symptoms
    /// that the new run shows go to the executor's log.
    pub fn continue_stopped_run_fairly(&self, Example { plan, run }: &Example) -> Result<Run, RunError> {
        let mut plan = plans::replay_then_default_schedule(plan, run);
        plan.extension.second.max_steps = 0;
        let run = self.executor.run(&plan)?;
        self.submit(&plan, &run)?;
        Ok(run)
    }
}

fn with_freed_block_reuse(plan: &Plan, reuses_blocks: bool) -> Plan {
    let mut plan = plan.clone();
    plan.extension.reuses_blocks = reuses_blocks;
    plan
}
