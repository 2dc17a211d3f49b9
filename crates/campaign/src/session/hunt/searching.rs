//! The search within a hunt. Races are proven as soon as detection has seen them, between its batches.

use super::{Extent, Work};
use crate::findings::bad_end;
use crate::findings::describe::Names;
use crate::predict::candidate::Candidate;
use crate::predict::phase_one::PhaseOne;
use crate::prove::allocation;
use crate::search::detecting::{Bounds, Detecting};
use crate::search::exploration::USUAL_BUDGET;
use crate::search::schedules::FIXED;
use deadheat_confirm::candidate::BadRun;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::{Case, RunError};
use deadheat_model::Verdict;
use deadheat_report::completeness::QUIET_SCHEDULES;
use deadheat_report::{Finding, Trouble};
use std::borrow::Borrow;
use std::time::Instant;

/// Quiet schedules after which the search ends if the budget is longer than usual.
const QUIET_WITH_LONG_BUDGET: u32 = 100;
/// Candidates that get a directed run after a batch, when the first proof ends the hunt or nothing else can prove them.
const DIRECTED_PER_BATCH: usize = 4;

/// The search of a hunt with these options.
pub(super) fn new(judge: Judge<'_>, options: &super::Options) -> Detecting {
    let long_budget = options.runs.is_none() && options.budget.is_some_and(|budget| budget > USUAL_BUDGET);
    let optional_runs = [options.runs, options.walks].into_iter().flatten().min();
    let bounds = Bounds {
        full_effort: long_budget || options.runs.is_some() || options.tries.is_some(),
        optional_runs: optional_runs.unwrap_or(u32::MAX),
        quiet: match (long_budget, optional_runs) {
            (true, None) => QUIET_WITH_LONG_BUDGET,
            _ => QUIET_SCHEDULES,
        },
    };
    Detecting::new(judge, bounds, options.earlier.places.clone())
}

type Prove<'a> = fn(&Judge<'a>, &mut Case) -> Result<(), RunError>;

impl<'a> Work<'a> {
    /// Whether what was found ends the hunt.
    pub(super) fn has_enough(&self) -> bool {
        self.collector.has_enough()
    }

    /// Hands newly proven findings to the session.
    pub(super) fn found<F: Borrow<Finding>>(&self, findings: impl IntoIterator<Item = F>) {
        let is_reported =
            |f: &Finding| !self.suppressed.may_explain(f) && self.options.suppressions.suppresses(f).is_none();
        let findings = findings.into_iter().filter(|finding| is_reported(finding.borrow()));
        self.collector.proven(findings, &self.progress);
    }

    /// The same for failures.
    pub(super) fn found_ends(&self, ends: &[BadRun], phase: &PhaseOne) {
        let mut names = Names::new(&phase.sites);
        self.found(ends.iter().map(|end| bad_end::finding(&mut names, end)));
    }

    /// Whether the search has nothing left to do.
    pub(super) fn has_searched(&self, phase: &PhaseOne) -> bool {
        let one_is_enough = self.options.extent == Extent::Detect || self.baseline.has_one_schedule();
        matches!(self.options.extent, Extent::Confirm(_))
            || one_is_enough && phase.schedules > 0
            || self.search.is_finished(phase)
    }

    /// Searches until that is finished, or `until` has come and a schedule has run.
    pub(super) fn search(&mut self, phase: &mut PhaseOne, until: Option<Instant>) {
        let is_late = |phase: &PhaseOne| phase.schedules > 0 && until.is_some_and(|at| Instant::now() >= at);
        while !self.has_searched(phase) && !is_late(phase) && !self.stop() && self.trouble.is_none() {
            self.progress.phase("detecting", self.stage.runs());
            if let Err(error) = self.search_batch(phase) {
                self.trouble = Some(Trouble::of(error));
            }
            self.progress.candidates(phase.candidates.len());
        }
    }

    fn search_batch(&mut self, phase: &mut PhaseOne) -> Result<(), RunError> {
        let (judge, jobs, started) = (self.judge, self.jobs(), Instant::now());
        let limit = self.leave_reserve();
        let result = match self.options.extent {
            Extent::Detect => self.search.detect_once(judge, phase),
            _ => self.search.advance(judge, phase, jobs),
        };
        drop(limit);
        self.detecting += started.elapsed();
        result?;
        for detection in std::mem::take(&mut self.search.stopped) {
            self.examine_stopped(detection, phase)?;
        }
        if !self.directs() || self.baseline.has_one_schedule() {
            return Ok(());
        }
        // A short program's failure mostly shows in its first directed runs, so those come before the proofs.
        let fails_fast = self.options.is_enough(Verdict::Real);
        let proves_first = fails_fast || self.search.early_effort(false).is_none() || phase.schedules > FIXED / 2;
        if proves_first {
            self.prove_new(phase, fails_fast, Judge::prove)?;
        }
        if !self.has_enough() {
            self.try_early(phase);
        }
        self.found_ends(&self.early.explored.bad, phase);
        self.judge_failures(phase);
        if !self.has_enough() {
            self.search_weak_early(phase);
        }
        Ok(())
    }

    /// Tries to prove the candidates of a run that was stopped.
    pub(super) fn prove_stopped(&mut self, phase: &PhaseOne) -> Result<(), RunError> {
        match self.options.extent {
            Extent::Detect => Ok(()),
            _ => self.prove_new(phase, true, Judge::prove_by_meeting),
        }
    }

    /// Tries to prove the candidates that are new or have become precise; with `directed`, by directed runs too, which
    /// `prove` makes.
    fn prove_new(&mut self, phase: &PhaseOne, directed: bool, prove: Prove<'a>) -> Result<(), RunError> {
        let unordered = phase
            .candidates
            .iter()
            .filter(|c| !c.is_ordered && (c.precise || directed));
        let mut new: Vec<Candidate> = unordered
            .filter(|c| !self.options.earlier.has(c) && self.proof_attempts.insert((c.fingerprint(), c.precise)))
            .cloned()
            .collect();
        self.suppress(&mut new, &mut Vec::new(), phase);
        new.sort_by_key(|c| !c.precise);
        let mut cases: Vec<Case> = new.iter().map(|c| self.case(c, phase)).collect();
        let (judge, stop) = (self.judge, self.until(None));
        allocation::prove_unordered(judge, &mut cases, &stop)?;
        self.report_proofs(&new, &cases, phase);
        let open = |(_, case): &(&Candidate, &mut Case)| case.shown.is_none() && case.settled.is_none();
        // Beside opaque code, only a directed run can prove a race.
        let needs_meeting = cases.iter().any(|case| !case.targets.unordered);
        let tried = if directed || needs_meeting {
            DIRECTED_PER_BATCH
        } else {
            0
        };
        for (candidate, case) in new.iter().zip(&mut cases).filter(open).take(tried) {
            if !stop() {
                prove(&judge, case)?;
                self.report_proofs(std::slice::from_ref(candidate), std::slice::from_ref(case), phase);
            }
        }
        let proven = self.newly_shown(&new, &cases, phase, &mut Default::default());
        if !proven.is_empty() {
            let saved = self.store.together(|| self.save_shown(proven));
            self.trouble = self.trouble.take().or(saved.err().map(Trouble::of));
        }
        for (candidate, case) in new.iter().zip(cases).filter(|(_, case)| case.shown.is_some()) {
            self.cases.insert(candidate.fingerprint(), case);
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
