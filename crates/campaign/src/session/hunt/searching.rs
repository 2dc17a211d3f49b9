//! Takes in what detection has seen, and proves its races at once.

use super::schedules::Edges;
use super::work::Work;
use crate::findings::bad_end;
use crate::findings::describe::Names;
use crate::options::Extent;
use crate::predict::candidate::Candidate;
use crate::predict::detection::Detection;
use crate::predict::phase_one::PhaseOne;
use crate::prove::allocation;
use crate::search::summary;
use deadheat_confirm::candidate::{BadRun, Rules};
use deadheat_confirm::judge::Judge;
use deadheat_confirm::{Case, RunError};
use deadheat_planner::{Observation, Scope};
use deadheat_report::Finding;
use std::borrow::Borrow;

/// Candidates that get a directed run at once, when the first proof ends the hunt or nothing else can prove them.
const DIRECTED_PER_BATCH: usize = 4;

/// A directed run for a proof alone.
type Prove = fn(Judge<'_>, &mut Case) -> Result<(), RunError>;

impl Work<'_> {
    /// Whether what was found ends the hunt.
    pub(super) fn has_enough(&self) -> bool {
        self.collector.has_enough()
    }

    /// Hands newly proven findings to the session.
    pub(super) fn found<F: Borrow<Finding>>(&self, findings: impl IntoIterator<Item = F>) {
        let is_reported =
            |f: &Finding| !self.state.suppressed.may_explain(f) && self.options.suppressions.suppresses(f).is_none();
        let findings = findings.into_iter().filter(|finding| is_reported(finding.borrow()));
        self.collector.proven(findings, self.progress);
    }

    /// The same for failures.
    pub(super) fn found_ends(&self, ends: &[BadRun], phase: &PhaseOne) {
        let mut names = Names::new(&phase.sites);
        self.found(ends.iter().map(|end| bad_end::finding(&mut names, end)));
    }

    /// Takes in the runs under one schedule, which may be the `default` one.
    pub(super) fn take_detection(
        &mut self,
        detection: Detection,
        default: bool,
        phase: &mut PhaseOne,
        edges: &mut Edges<'_>,
    ) -> Result<Observation, RunError> {
        let mut run = summary::of(&detection.first);
        let cost = detection
            .runs()
            .map(|run| summary::counts(&run.records).detection_cost())
            .sum();
        if !detection.first.records.misuses.is_empty() && !std::mem::replace(&mut self.state.has_seen_misuse, true) {
            self.state.has_unjudged_runs = true;
        }
        phase.know(&detection.first);
        run.classes = self.classes(&detection.first.records, phase, edges);
        let news = match detection.was_stopped() {
            true => self.examine_stopped(detection, default, phase)?,
            false => phase.take_in(self.stage, detection, default)?,
        };
        self.progress.candidates(phase.candidates.len());
        Ok(Observation {
            run,
            cost,
            news: news as u32,
            expansion: None,
        })
    }

    /// Tries to prove the candidates of a run that was stopped.
    pub(super) fn prove_stopped(&mut self, phase: &PhaseOne) -> Result<(), RunError> {
        match self.options.extent {
            Extent::Detect => Ok(()),
            _ => self.prove_with(self.judge, phase, (true, true), |judge, case| {
                judge.prove_by_meeting(case)
            }),
        }
    }

    /// Tries to prove the candidates that are new or have become precise.
    pub(super) fn prove_new(&mut self, phase: &PhaseOne, scope: Scope, directs: bool, ends_early: bool) {
        let rules = Rules {
            plan: scope.apply(self.judge.rules.plan.clone()),
            ..self.judge.rules.clone()
        };
        let judge = Judge {
            rules: &rules,
            ..self.judge
        };
        if let Err(error) = self.prove_with(judge, phase, (directs, ends_early), |judge, case| judge.prove(case)) {
            self.note_error(error);
        }
    }

    /// With `directs`, a few candidates also get a directed run, which `prove` makes.
    fn prove_with(
        &mut self,
        judge: Judge<'_>,
        phase: &PhaseOne,
        (directs, ends_early): (bool, bool),
        prove: Prove,
    ) -> Result<(), RunError> {
        self.state.proven_revision = phase.candidates.revision();
        let unordered = phase
            .candidates
            .iter()
            .filter(|c| !c.is_ordered && (c.precise || directs));
        let mut new: Vec<Candidate> = unordered
            .filter(|c| !self.options.earlier.has(c) && self.state.proof_attempts.insert((c.fingerprint(), c.precise)))
            .cloned()
            .collect();
        self.suppress(&mut new, &mut Vec::new(), phase);
        new.sort_by_key(|c| !c.precise);
        let mut cases: Vec<Case> = new.iter().map(|c| self.case(c, phase)).collect();
        let stop = self.stopper();
        if ends_early {
            allocation::prove_unordered(judge, &mut cases, true, &stop)?;
        }
        allocation::prove_unordered(judge, &mut cases, false, &stop)?;
        self.report_proofs(&new, &cases, phase);
        let open = |(_, case): &(&Candidate, &mut Case)| case.shown.is_none() && case.settled.is_none();
        // Beside code that the runtime cannot follow, only a directed run can prove a race.
        let needs_meeting = cases.iter().any(|case| !case.targets.unordered);
        let tried = if directs || needs_meeting {
            DIRECTED_PER_BATCH
        } else {
            0
        };
        for (candidate, case) in new.iter().zip(&mut cases).filter(open).take(tried) {
            if !stop() {
                prove(judge, case)?;
                self.report_proofs(std::slice::from_ref(candidate), std::slice::from_ref(case), phase);
            }
        }
        let proven = self.shown_races(new.iter().zip(&cases), phase);
        if !proven.is_empty()
            && let Err(error) = self.store.together(|| self.save_shown(proven))
        {
            self.note_error(error);
        }
        for (candidate, case) in new.iter().zip(cases).filter(|(_, case)| case.shown.is_some()) {
            self.state
                .cases
                .insert(candidate.fingerprint(), (case, candidate.precise));
        }
        Ok(())
    }

    /// Hands the proven ones of these races to the session.
    pub(super) fn report_proofs(&self, candidates: &[Candidate], cases: &[Case], phase: &PhaseOne) {
        let mut names = Names::new(&phase.sites);
        let real = candidates.iter().zip(cases).filter(|(_, case)| case.shown.is_some());
        self.found(real.map(|(candidate, case)| names.race(candidate, case)));
    }
}
