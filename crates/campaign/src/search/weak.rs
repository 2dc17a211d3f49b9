//! Proves the races that a run with stale reads has shown, with the fewest stale reads.

use crate::predict::candidate::{Candidate, Candidates};
use crate::predict::detection::Detection;
use crate::predict::phase_one::PhaseOne;
use deadheat_confirm::candidate::{Settled, meetings};
use deadheat_confirm::failure::happened;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::weak::choices;
use deadheat_confirm::{Case, Outcome, Proof, Run, RunError};
use deadheat_model::Evidence;
use deadheat_planner::BATCH_SIZE;
use deadheat_wire::plan::{Plan, Targets};

/// Proves the races that a weak-memory run has shown, using as few stale reads as possible.
pub struct WeakMemoryRaceProver<'a> {
    /// The judge that makes and evaluates the runs of the proofs.
    pub judge: Judge<'a>,
    /// The results of race detection without stale reads.
    pub detection_results: &'a PhaseOne,
}

impl WeakMemoryRaceProver<'_> {
    /// The race candidates whose accesses were unordered in this weak-memory run.
    pub fn unordered_race_candidates(&self, detection: &Detection) -> Vec<Candidate> {
        let mut candidates = Candidates::default();
        for listing in &detection.listings {
            candidates.add(
                listing,
                &detection.schedule,
                &self.detection_results.sites,
                &Default::default(),
            );
        }
        let precise = candidates.in_order().into_iter().filter(|candidate| candidate.precise);
        precise.collect()
    }

    /// Tries to prove a race candidate that the weak-memory run of `detection` has shown.
    pub fn prove_race(&self, candidate: &Candidate, detection: &Detection) -> Result<Case, RunError> {
        let mut case = Case::new(candidate.targets.clone());
        case.shown = match self.detection_results.sites.unordered_proves() {
            true => self.prove_by_unordered_accesses(&case, detection)?,
            false => self.prove_by_pausing_both_threads(&case, detection)?,
        };
        if case.shown.is_none() {
            let plan =
                self.judge
                    .replay_plan_monitoring_targets(&detection.plan, &detection.first, case.targets.clone());
            case.note_unseen(&self.judge.executor.run(&plan)?);
        }
        (case.tries, case.hits) = (1, case.shown.is_some().into());
        (case.reached, case.settled) = (true, Some(Settled::Tried));
        Ok(case)
    }

    /// Proves a race by repeating the detection run with the fewest stale reads that leave the accesses unordered.
    fn prove_by_unordered_accesses(&self, case: &Case, detection: &Detection) -> Result<Option<Proof>, RunError> {
        let plan = self
            .judge
            .replay_plan_monitoring_targets(&detection.plan, &detection.first, case.targets.clone());
        let races = |run: &Run| case.unordered(run).is_some() && !Outcome::of(run).inconclusive();
        let Some((plan, run)) = self
            .judge
            .minimise_stale_reads(&plan, choices(&detection.first), &races)?
        else {
            return Ok(None);
        };
        self.repeat_run_as_proof(Evidence::Unordered, &plan, &run, None)
    }

    fn repeat_run_as_proof(
        &self,
        evidence: Evidence,
        plan: &Plan,
        run: &Run,
        meeting: Option<u32>,
    ) -> Result<Option<Proof>, RunError> {
        let mut proof = happened(self.judge.executor, plan, run)?;
        proof
            .iter_mut()
            .for_each(|proof| (proof.evidence, proof.meeting) = (evidence, meeting));
        Ok(proof)
    }

    /// Proves a race by a directed run in which stale reads let both threads be paused at their accesses at the same time.
    fn prove_by_pausing_both_threads(&self, case: &Case, detection: &Detection) -> Result<Option<Proof>, RunError> {
        let targets = Targets {
            unordered: false,
            ..case.targets.clone()
        };
        let met = |run: &Run| meetings(&targets, run).next().map(|meeting| meeting.number);
        let races = |run: &Run| met(run).is_some() && !Outcome::of(run).inconclusive();
        for number in 0..BATCH_SIZE {
            let mut plan = self.judge.rules.directed(&targets, number);
            plan.extension.weak.clone_from(&detection.plan.extension.weak);
            plan.extension.second.varies_wake_ups = detection.plan.extension.second.varies_wake_ups;
            plan.extension.second.max_steps = detection.plan.extension.second.max_steps;
            let run = self.judge.executor.run(&plan)?;
            if races(&run)
                && let Some((plan, run)) = self.judge.minimise_stale_reads(&plan, choices(&run), &races)?
            {
                return self.repeat_run_as_proof(Evidence::Created, &plan, &run, met(&run));
            }
        }
        Ok(None)
    }
}

/// Whether the memory behaviour of this run is possible on x86-64.
pub fn is_possible_on_x86(run: &Run) -> bool {
    run.records.weak.as_ref().is_none_or(|weak| weak.on_x86)
}
