//! Proves the failures and races that a run with stale reads has shown, with the fewest stale reads.

use crate::predict::candidate::{Candidate, Candidates};
use crate::predict::detection::Detection;
use crate::predict::phase_one::PhaseOne;
use deadheat_confirm::candidate::{BadRun, Settled, Shown, meetings};
use deadheat_confirm::ends::stalled::is_stalled_failure;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::weak::choices;
use deadheat_confirm::{BadEnd, Case, Outcome, Run, RunError};
use deadheat_model::Evidence;
use deadheat_planner::BATCH;
use deadheat_wire::plan::{Mode, Plan, Targets};

/// See the module.
pub struct WeakProofs<'a> {
    /// Makes the runs.
    pub judge: Judge<'a>,
    /// What detection has found without stale reads.
    pub phase: &'a PhaseOne,
}

impl WeakProofs<'_> {
    /// The same schedule in a run that watches these statements.
    fn watching(&self, detection: &Detection, targets: Targets) -> Plan {
        Plan {
            functions: None,
            poison: self.judge.rules.plan.poison,
            ..detection.plan_in(Mode::Confirm(targets))
        }
    }

    /// The failure of the run, if it has one that the baseline lacks and that repeats.
    pub fn failure(&self, detection: &Detection) -> Result<Option<BadRun>, RunError> {
        let (judge, first) = (self.judge, &detection.first);
        let outcome = Outcome::of(first);
        let is_ordinary = self
            .phase
            .ordinary
            .as_ref()
            .is_some_and(|fifo| fifo.outcome.alike(&outcome) && !is_stalled_failure(&fifo.run));
        if is_ordinary || judge.baseline.harm(&outcome).is_none() {
            return Ok(None);
        }
        if is_stalled_failure(first) {
            return match judge.set_aside(&detection.plan, first) {
                Some(limited) => self.failure(&Detection::first_run(judge.executor, limited, true)?),
                None => Ok(None),
            };
        }
        let atomics = Targets {
            atomics: true,
            ..Targets::default()
        };
        // With the quarantine the same bug may end in another way.
        let end = BadEnd::of(first);
        let fails = |run: &Run| judge.baseline.harm(&Outcome::of(run)).is_some() && !is_stalled_failure(run);
        let fails_alike = |run: &Run| BadEnd::of(run).same(&end) && !is_stalled_failure(run);
        let fewest = match judge.with_fewest(&self.watching(detection, atomics), choices(first), &fails)? {
            None => judge.with_fewest(&detection.plan, choices(first), &fails_alike)?,
            fewest => fewest,
        };
        fewest.map_or(Ok(None), |(plan, run)| judge.failure(&plan, &run))
    }

    /// The races that the run left unordered.
    pub fn races(&self, detection: &Detection) -> Vec<Candidate> {
        let mut candidates = Candidates::default();
        for listing in &detection.listings {
            candidates.add(listing, &detection.schedule, &self.phase.sites, &Default::default());
        }
        let precise = candidates.in_order().into_iter().filter(|candidate| candidate.precise);
        precise.collect()
    }

    /// Tries to prove one of those races.
    pub fn prove(&self, candidate: &Candidate, detection: &Detection) -> Result<Case, RunError> {
        let mut case = Case::new(candidate.targets.clone());
        case.shown = match self.phase.sites.unordered_proves() {
            true => self.unordered(&case, detection)?,
            false => self.meeting(&case, detection)?,
        };
        if case.shown.is_none() {
            let plan = self.watching(detection, case.targets.clone());
            case.note_unseen(&self.judge.executor.run(&plan)?);
        }
        (case.tries, case.hits) = (1, case.shown.is_some().into());
        (case.reached, case.settled) = (true, Some(Settled::Tried));
        Ok(case)
    }

    /// The detection run again, with the fewest stale reads that leave the accesses unordered.
    fn unordered(&self, case: &Case, detection: &Detection) -> Result<Option<Shown>, RunError> {
        let plan = self.watching(detection, case.targets.clone());
        let races = |run: &Run| case.unordered(run).is_some() && !Outcome::of(run).inconclusive();
        let Some((plan, run)) = self.judge.with_fewest(&plan, choices(&detection.first), &races)? else {
            return Ok(None);
        };
        Ok(self.judge.happened(&plan, &run)?.map(|shown| Shown {
            evidence: Evidence::Unordered,
            ..shown
        }))
    }

    /// A directed run in which stale reads let both threads stand at their accesses.
    fn meeting(&self, case: &Case, detection: &Detection) -> Result<Option<Shown>, RunError> {
        let targets = Targets {
            unordered: false,
            ..case.targets.clone()
        };
        let met = |run: &Run| meetings(&targets, run).next().map(|meeting| meeting.number);
        let races = |run: &Run| met(run).is_some() && !Outcome::of(run).inconclusive();
        for number in 0..BATCH {
            let mut plan = self.judge.rules.directed(&targets, number);
            plan.extension.weak.clone_from(&detection.plan.extension.weak);
            plan.extension.second.varies_wake_ups = detection.plan.extension.second.varies_wake_ups;
            plan.extension.second.max_steps = detection.plan.extension.second.max_steps;
            let run = self.judge.executor.run(&plan)?;
            if races(&run)
                && let Some((plan, run)) = self.judge.with_fewest(&plan, choices(&run), &races)?
            {
                return Ok(self.judge.happened(&plan, &run)?.map(|shown| Shown {
                    evidence: Evidence::Created,
                    meeting: met(&run),
                    ..shown
                }));
            }
        }
        Ok(None)
    }
}

/// Whether x86-64 can show this run.
pub fn is_on_x86(run: &Run) -> bool {
    run.records.weak.as_ref().is_none_or(|weak| weak.on_x86)
}
