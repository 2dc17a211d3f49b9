//! The part of a hunt that looks at weak memory.

use super::proving::Trials;
use super::{Extent, Work};
use crate::findings::describe::Names;
use crate::predict::phase_one::PhaseOne;
use crate::program::context::Context;
use crate::program::site_index::unordered_proves;
use crate::search::exploration::USUAL_BUDGET;
use crate::search::weak::WeakSearch;
use deadheat_confirm::Case;
use deadheat_confirm::candidate::BadRun;
use deadheat_model::weak::MemoryModel;
use deadheat_report::Trouble;
use deadheat_report::finding::Frame;
use deadheat_report::notice::Limit;
use deadheat_wire::weak::AtomicOperation;

/// Runs with stale reads, as a share of the hunt's other runs. They detect, so each costs more than most of those.
const PERCENT: u64 = 30;
/// Their number at least, if runs are cheap, and at most.
const LEAST_RUNS: u32 = 40;
const MOST_RUNS: u64 = 240;
/// A budget that is longer than usual gives this many times as many.
const LONG_BUDGET_FACTOR: u32 = 8;

impl Work<'_> {
    /// Adds the failure and the races that stale reads lead to. Where the program fails without any, most of these runs would
    /// too, so none is made.
    pub(super) fn search_weak(&mut self, trials: &mut Trials, bad: &mut Vec<BadRun>, phase: &PhaseOne) {
        let model = self.options.memory_model;
        let is_wanted = model != MemoryModel::Sc && self.options.extent == Extent::Hunt;
        let fails = !bad.is_empty() || self.is_harmed(&trials.cases) || self.baseline.always_fails().is_some();
        if !is_wanted || fails || self.baseline.has_one_schedule() || !phase.sites.has_weak_atomics() {
            return;
        }
        let has_children = self
            .baseline
            .run
            .records
            .ended
            .as_ref()
            .is_some_and(|ended| ended.others);
        let libraries = &self.baseline.opaque_libraries;
        if has_children || self.stage.has_client() || !libraries.is_empty() || phase.sites.hides_barriers() {
            return self.notices.push(Limit::NoStaleReads.into());
        }
        let share = (self.stage.runs() * PERCENT / 100).min(MOST_RUNS) as u32;
        let mut runs = share.max(self.effort_beside(&trials.cases).at_most(LEAST_RUNS).min(2 * share));
        if self.options.budget.is_some_and(|budget| budget > USUAL_BUDGET) {
            runs *= LONG_BUDGET_FACTOR;
        }
        let all = trials.candidates.iter().zip(&trials.cases);
        let proven = all.filter(|(_, case)| case.shown.is_some());
        let known = proven.map(|(candidate, _)| candidate.fingerprint());
        let search = WeakSearch {
            judge: self.judge,
            phase,
            model,
            known: known.chain(self.options.earlier.shown.keys().cloned()).collect(),
            proves_races: unordered_proves(libraries, &phase.sites),
        };
        self.progress.phase("reading stale values", self.stage.runs());
        match search.run(self.walks(runs), self.jobs(), &self.until(self.after_share(3, 4))) {
            Ok(found) => self.weak = found,
            Err(error) => self.trouble = self.trouble.take().or(Some(Trouble::of(error))),
        }
        bad.extend(self.weak.bad.take());
        self.found_ends(bad, phase);
        let (mut candidates, cases): (Vec<_>, Vec<_>) = std::mem::take(&mut self.weak.races).into_iter().unzip();
        self.report_proofs(&candidates, &cases, phase);
        for (candidate, case) in candidates.drain(..).zip(cases) {
            let print = candidate.fingerprint();
            match trials.candidates.iter().position(|known| known.fingerprint() == print) {
                Some(index) => trials.cases[index] = case,
                None => {
                    trials.candidates.push(candidate);
                    trials.cases.push(case);
                }
            }
        }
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
