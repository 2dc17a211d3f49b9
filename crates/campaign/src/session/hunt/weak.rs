//! The part of a hunt that looks at weak memory.

use super::proving::Trials;
use super::{Extent, Work};
use crate::findings::describe::Names;
use crate::predict::candidate::Candidate;
use crate::predict::phase_one::PhaseOne;
use crate::program::context::Context;
use crate::search::exploration::USUAL_BUDGET;
use crate::search::weak::WeakSearch;
use deadheat_confirm::Case;
use deadheat_confirm::candidate::BadRun;
use deadheat_model::weak::MemoryModel;
use deadheat_report::Trouble;
use deadheat_report::finding::Frame;
use deadheat_wire::weak::AtomicOperation;
use std::collections::HashSet;
use std::time::Instant;

/// Runs with stale reads, as a share of the hunt's other runs. They detect, so each costs more than most of those.
const PERCENT: u64 = 30;
/// Their number at least, if runs are cheap, and at most.
const LEAST_RUNS: u32 = 40;
const MOST_RUNS: u64 = 240;
/// A budget that is longer than usual gives this many times as many.
const LONG_BUDGET_FACTOR: u32 = 8;

impl Work<'_> {
    /// Makes the first of these runs as soon as the search is quiet, since its remaining tests can take much longer.
    pub(super) fn search_weak_early(&mut self, phase: &PhaseOne) {
        let is_due = !self.weak_begun && self.search.is_quiet(phase) && !self.has_searched(phase);
        if is_due && self.first_failure().is_none() && !self.is_harmed(&[]) {
            self.weak_begun = true;
            let known = phase.candidates.iter().map(Candidate::fingerprint).collect();
            self.run_weak(phase, known, &[], self.after_share(1, 4));
        }
    }

    /// Adds the failure and the races that stale reads lead to. Where the program fails without any, most of these runs would
    /// too, so no further one is made.
    pub(super) fn search_weak(&mut self, trials: &mut Trials, bad: &mut Vec<BadRun>, phase: &PhaseOne) {
        let is_harmed = self.is_harmed(&trials.cases);
        if bad.is_empty() && !is_harmed && self.weak.bad.is_none() && self.wants_weak(phase) {
            let all = trials.candidates.iter().zip(&trials.cases);
            let proven = all.filter(|(_, case)| case.shown.is_some());
            let known = proven.map(|(candidate, _)| candidate.fingerprint()).collect();
            self.run_weak(phase, known, &trials.cases, self.after_share(3, 4));
        }
        // A failure is better explained by a run without stale reads.
        let failure = self.weak.bad.take().filter(|end| !is_harmed && !end.is_among(bad));
        bad.extend(failure);
        for (candidate, case) in std::mem::take(&mut self.weak.races) {
            let print = candidate.fingerprint();
            match trials.candidates.iter().position(|known| known.fingerprint() == print) {
                Some(index) if trials.cases[index].shown.is_some() => {}
                Some(index) if case.shown.is_some() => trials.cases[index] = case,
                Some(index) if trials.candidates[index].precise => {}
                Some(index) => (trials.candidates[index], trials.cases[index]) = (candidate, case),
                None => {
                    trials.candidates.push(candidate);
                    trials.cases.push(case);
                }
            }
        }
    }

    pub(super) fn wants_weak(&self, phase: &PhaseOne) -> bool {
        let is_asked = self.options.memory_model != MemoryModel::Sc && self.options.extent == Extent::Hunt;
        let can_differ = self.baseline.always_fails().is_none() && !self.baseline.has_one_schedule();
        is_asked && can_differ && phase.sites.has_weak_atomics()
    }

    /// Makes as many runs as the hunt's other runs allow by now. The races that are `known` need no proof.
    fn run_weak(&mut self, phase: &PhaseOne, mut known: HashSet<String>, cases: &[Case], until: Option<Instant>) {
        if !self.wants_weak(phase) || !self.without_stale_reads(phase).is_empty() {
            return;
        }
        let others = self.stage.runs().saturating_sub(self.weak.runs.into());
        let share = (others * PERCENT / 100).min(MOST_RUNS) as u32;
        let mut runs = share.max(self.effort_beside(cases).at_most(LEAST_RUNS).min(2 * share));
        if self.options.budget.is_some_and(|budget| budget > USUAL_BUDGET) {
            runs *= LONG_BUDGET_FACTOR;
        }
        known.extend(self.options.earlier.shown.keys().cloned());
        known.extend(self.weak.races.iter().map(|(candidate, _)| candidate.fingerprint()));
        let search = WeakSearch {
            judge: self.judge,
            phase,
            edge_tests: &self.search.edge_tests,
            model: self.options.memory_model,
            known,
            proves_races: phase.sites.unordered_proves(),
        };
        self.progress.phase("reading stale values", self.stage.runs());
        let (runs, jobs, stop, before) = (self.walks(runs), self.jobs(), self.until(until), self.weak.races.len());
        if let Err(error) = search.run(&mut self.weak, runs, jobs, &stop) {
            self.trouble = self.trouble.take().or(Some(Trouble::of(error)));
        }
        self.found_ends(self.weak.bad.as_slice(), phase);
        let (candidates, cases): (Vec<_>, Vec<_>) = self.weak.races[before..].iter().cloned().unzip();
        self.report_proofs(&candidates, &cases, phase);
    }

    /// Finds the orderings that would forbid the stale reads of these findings: in the user's code, else in a
    /// dependency. A standard library is not theirs to change.
    pub(super) fn strengthen(&mut self, cases: &mut [Case], bad: &mut [BadRun], phase: &PhaseOne) {
        let of_cases = cases.iter_mut().filter_map(|case| case.shown.as_mut());
        let all = of_cases.chain(bad.iter_mut().map(|bad| &mut bad.shown));
        for shown in all.filter(|shown| shown.plan.extension.weak.is_some()) {
            let (context, mut names) = (Context::of(&shown.run.records, 0), Names::new(&phase.sites));
            let mut described = names.of(&context);
            for is_in_reach in [Frame::of_user, |frame: &Frame| !frame.of_system()] {
                let mut may_change = |operation: &AtomicOperation| {
                    let stack = described.stack(&operation.stack, true);
                    deadheat_report::weak::statement(&stack).is_some_and(is_in_reach)
                };
                match self
                    .judge
                    .strengthening((shown, self.options.memory_model), &mut may_change)
                {
                    Ok(changes) if changes.is_empty() => continue,
                    Ok(changes) => shown.run.records.strengthening = changes,
                    Err(error) => self.trouble = self.trouble.take().or(Some(Trouble::of(error))),
                }
                break;
            }
        }
    }
}
