//! The part of a hunt that looks at weak memory.

use super::proving::Trials;
use super::work::Work;
use crate::findings::describe::Names;
use crate::predict::candidate::Candidate;
use crate::predict::detection::{Detection, Examined};
use crate::predict::phase_one::PhaseOne;
use crate::program::context::Context;
use crate::search::journal::Uneventful;
use crate::search::summary;
use crate::search::weak::{WeakProofs, is_on_x86};
use deadheat_confirm::candidate::{BadRun, Shown};
use deadheat_confirm::{Case, RunError};
use deadheat_model::weak::MemoryModel;
use deadheat_planner::{Observation, RunEnd};
use deadheat_report::finding::Frame;
use deadheat_wire::weak::AtomicOperation;

/// The most races that are proven, or tried to be. Further ones are listed as unproven.
const MAX_RACES: usize = 8;

/// What the runs with stale reads have found.
#[derive(Debug, Default)]
pub(super) struct WeakFindings {
    pub bad: Option<BadRun>,
    /// The races that stale reads left unordered. Those that are not proven have no `shown`.
    pub races: Vec<(Candidate, Case)>,
    /// The conflicts that these runs have flagged.
    pub examined: Examined,
}

impl Work<'_> {
    /// Proves what a run with stale reads has shown.
    pub(super) fn take_stale_reads(
        &mut self,
        detection: &Detection,
        trials: &Trials,
        phase: &PhaseOne,
    ) -> Result<Uneventful, RunError> {
        let (proofs, run) = (
            WeakProofs {
                judge: self.judge,
                phase,
            },
            summary::of(&detection.first),
        );
        self.state.stopped_runs += u32::from(run.end == RunEnd::Stopped && !self.stage.stopped());
        let is_tso = detection
            .plan
            .extension
            .weak
            .as_ref()
            .is_some_and(|weak| weak.model == MemoryModel::Tso);
        // The same failure under `tso` replaces one that x86-64 cannot show.
        let known = self.state.weak.bad.as_ref();
        if known.is_none_or(|known| is_tso && !is_on_x86(&known.shown.run))
            && let Some(bad) = proofs.failure(detection)?
            && known.is_none_or(|known| known.end().same_cause(&bad.end()))
        {
            self.found_ends(std::slice::from_ref(&bad), phase);
            self.state.weak.bad = Some(bad);
        }
        let mut suspicions = Vec::new();
        // A suspicion without stale reads says nothing about the same suspicion with them.
        if self.state.weak.bad.is_none() && run.stale_reads > 0 {
            suspicions = detection.first.records.suspicions.concat();
            for candidate in proofs.races(detection) {
                if self.needs_weak_proof(&candidate, trials) {
                    let case = match self.state.weak.races.len() < MAX_RACES {
                        true => proofs.prove(&candidate, detection)?,
                        false => Case::new(candidate.targets.clone()),
                    };
                    self.report_proofs(std::slice::from_ref(&candidate), std::slice::from_ref(&case), phase);
                    self.state.weak.races.push((candidate, case));
                }
            }
        }
        let cost = detection
            .runs()
            .map(|run| summary::counts(&run.records).detection_cost())
            .sum();
        let run = deadheat_planner::RunSummary {
            processes: Vec::new(),
            ..run
        };
        Ok(Uneventful {
            observation: Observation {
                run,
                cost,
                ..Observation::default()
            },
            suspicions,
        })
    }

    fn needs_weak_proof(&self, candidate: &Candidate, trials: &Trials) -> bool {
        let is_same = |other: &Candidate| (&other.first, &other.second) == (&candidate.first, &candidate.second);
        let print = candidate.fingerprint();
        !self.options.earlier.shown.contains_key(&print)
            && !self.state.weak.races.iter().any(|(other, _)| is_same(other))
            && self
                .state
                .cases
                .get(&print)
                .is_none_or(|(case, _)| case.shown.is_none())
            && !trials
                .candidates
                .iter()
                .zip(&trials.cases)
                .any(|(other, case)| case.shown.is_some() && is_same(other))
    }

    /// Adds the failure and the races that stale reads led to.
    pub(super) fn adopt_weak(&mut self, trials: &mut Trials, bad: &mut Vec<BadRun>) {
        // A failure is better explained by a run without stale reads.
        let is_harmed = trials.cases.iter().any(|case| case.harm.is_some());
        let failure = self
            .state
            .weak
            .bad
            .take()
            .filter(|end| !is_harmed && !end.is_among(bad));
        bad.extend(failure);
        for (candidate, case) in std::mem::take(&mut self.state.weak.races) {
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
        self.options.memory_model != MemoryModel::Sc && self.can_differ() && phase.sites.has_weak_atomics()
    }

    /// Whether the hunt looks for runs that end otherwise than the baseline runs, which pass.
    pub(super) fn can_differ(&self) -> bool {
        self.searches() && self.baseline.always_fails().is_none() && !self.baseline.has_one_schedule()
    }

    /// Finds the orderings that would forbid the stale reads of these findings: in the user's code, else in a
    /// dependency. A standard library is not theirs to change.
    pub(super) fn strengthen<'s>(&mut self, all: impl Iterator<Item = &'s mut Shown>, phase: &PhaseOne) {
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
                    Err(error) => self.note_error(error),
                }
                break;
            }
        }
    }
}
