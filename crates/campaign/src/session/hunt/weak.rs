//! The part of a hunt that looks at weak memory.

use super::proving::Trials;
use super::races::Races;
use super::subject::Subject;
use crate::predict::candidate::Candidate;
use crate::predict::detection::{Detection, Examined};
use crate::predict::phase_one::PhaseOne;
use crate::search::weak::{WeakProofs, is_on_x86};
use deadheat_confirm::candidate::BadRun;
use deadheat_confirm::weak::choices;
use deadheat_confirm::{Case, RunError};
use deadheat_model::weak::MemoryModel;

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

impl WeakFindings {
    /// Proves what a run with stale reads has shown. Returns the conflicts that it flagged.
    pub(super) fn take_in(
        &mut self,
        subject: &Subject<'_>,
        detection: &Detection,
        races: &Races,
        phase: &PhaseOne,
    ) -> Result<Vec<u64>, RunError> {
        let proofs = WeakProofs {
            judge: subject.judge(),
            phase,
        };
        if detection.was_stopped() && !subject.stage.stopped() {
            subject.note_stopped_run();
        }
        let is_tso = detection
            .plan
            .extension
            .weak
            .as_ref()
            .is_some_and(|weak| weak.model == MemoryModel::Tso);
        // The same failure under `tso` replaces one that x86-64 cannot show.
        let known = self.bad.as_ref();
        if known.is_none_or(|known| is_tso && !is_on_x86(&known.shown.run))
            && let Some(bad) = proofs.failure(detection)?
            && known.is_none_or(|known| known.end().same_cause(&bad.end()))
        {
            subject.found_ends(std::slice::from_ref(&bad), phase);
            self.bad = Some(bad);
        }
        let mut suspicions = Vec::new();
        // A suspicion without stale reads says nothing about the same suspicion with them.
        if self.bad.is_none() && !choices(&detection.first).is_empty() {
            suspicions = detection.first.records.suspicions.concat();
            for candidate in proofs.races(detection) {
                if self.needs_proof(subject, &candidate, races) {
                    let case = match self.races.len() < MAX_RACES {
                        true => proofs.prove(&candidate, detection)?,
                        false => Case::new(candidate.targets.clone()),
                    };
                    subject.report_proofs(std::slice::from_ref(&candidate), std::slice::from_ref(&case), phase);
                    self.races.push((candidate, case));
                }
            }
        }
        Ok(suspicions)
    }

    fn needs_proof(&self, subject: &Subject<'_>, candidate: &Candidate, races: &Races) -> bool {
        let is_same = |other: &Candidate| (&other.first, &other.second) == (&candidate.first, &candidate.second);
        !subject.options.earlier.shown.contains_key(&candidate.fingerprint())
            && !self.races.iter().any(|(other, _)| is_same(other))
            && !races.is_proven(candidate)
    }

    /// Adds the failure and the races that stale reads led to.
    pub(super) fn add_to(&mut self, trials: &mut Trials, bad: &mut Vec<BadRun>) {
        // A failure is better explained by a run without stale reads.
        let is_harmed = trials.cases.iter().any(|case| case.harm.is_some());
        let failure = self.bad.take().filter(|end| !is_harmed && !end.is_among(bad));
        bad.extend(failure);
        for (candidate, case) in std::mem::take(&mut self.races) {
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
}

impl Subject<'_> {
    pub(super) fn wants_weak(&self, phase: &PhaseOne) -> bool {
        self.options.memory_model != MemoryModel::Sc && self.can_differ() && phase.sites.has_weak_atomics()
    }

    /// Whether the hunt looks for runs that end otherwise than the baseline runs, which pass.
    pub(super) fn can_differ(&self) -> bool {
        self.searches() && self.baseline.always_fails().is_none() && !self.baseline.has_one_schedule()
    }
}
