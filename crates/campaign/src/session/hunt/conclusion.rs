//! The end of a hunt, whatever ended it: joins what the work items have found into the findings of its report.

use super::always::AlwaysBad;
use super::proving::Trials;
use super::results::Judged;
use super::work::Work;
use crate::findings::describe;
use crate::options::{Extent, Hunt, HuntError};
use crate::predict::phase_one::PhaseOne;
use crate::prove::allocation;
use deadheat_confirm::candidate::Settled;
use deadheat_model::Verdict;
use deadheat_planner::{Allowance, Progress};
use deadheat_report::notice::{BaselineNotice, Limit};
use deadheat_report::{Notice, Trouble};
use std::collections::BTreeSet;

impl Work<'_> {
    pub(super) fn conclude(
        mut self,
        mut trials: Trials,
        phase: &mut PhaseOne,
        progress: &Progress,
        allowance: Allowance,
    ) -> Result<Hunt, HuntError> {
        self.note_missing_detection(phase);
        if !trials.is_final {
            self.rank(&mut trials, phase, Some(Allowance::Limited(1)), allowance);
        }
        self.judge_baseline();
        if self.directs() {
            self.prove_dropped_failure(&trials, phase)
                .unwrap_or_else(|error| self.note_error(error));
            self.conclude_stalls(&trials, allowance, phase);
            let has_failure = !self.state.failures.is_empty() || self.state.weak.bad.is_some();
            if has_failure || !(self.has_enough() && self.options.is_enough(Verdict::Real)) {
                self.minimise(&mut trials, allowance, true, phase);
            }
        }
        if progress.has_tested_all {
            allocation::resolve_hand_offs(&trials.candidates, &mut trials.cases);
        }
        self.note_limits(&trials, phase, progress);
        let misuses = self.judge_misuses();
        self.judge_ordinary_uses();
        let mut judged = self.join(trials, phase);
        judged.misuses = misuses;
        match self.fails_always(progress.random_runs, &judged.cases, phase) {
            Some(AlwaysBad::Schedule(always)) => judged.bad.push(always),
            Some(AlwaysBad::Crash(always)) => judged.crash = Some(always),
            None => {}
        }
        self.progress.finish();
        self.settle_errors(&judged, phase)?;
        Ok(self.report(judged, phase, progress, allowance))
    }

    fn note_missing_detection(&mut self, phase: &PhaseOne) {
        if phase.whole == 0 && !matches!(self.options.extent, Extent::Confirm(_)) && !self.interrupted() {
            self.state.trouble.get_or_insert(match phase.schedules {
                0 => Trouble::BudgetBeforeDetection,
                _ if phase.unseen_ends > 0 => Trouble::RawExit,
                _ => Trouble::NoDetectionRunEnded { longest: phase.longest },
            });
        }
    }

    /// Adds the notices about what the hunt could not see or left out.
    fn note_limits(&mut self, trials: &Trials, phase: &mut PhaseOne, progress: &Progress) {
        phase.limits.add_uncontrolled(&self.baseline.run);
        let mut notices = super::ordinary::notices(self.baseline, self.state.has_baseline);
        notices.extend(phase.limits.told());
        notices.extend(self.suspected_helper().map(Notice::HelperChangesFiles));
        let foreign: BTreeSet<&str> = phase.sites.foreign().collect();
        if !foreign.is_empty() {
            notices.push(Limit::UninstrumentedFiles(foreign.into_iter().map(String::from).collect()).into());
        }
        if phase.sites.has_calls() {
            notices.push(Limit::SanitizerCode.into());
        } else if let Some(file) = phase.sites.unlisted().next() {
            notices.push(Limit::LinkedFilesUnknown(file.into()).into());
        }
        let has_made_all = progress.executions.is_some_and(|executions| executions.is_exhaustive());
        notices.extend(
            (progress.groups_left_out > 0 && !has_made_all)
                .then(|| Limit::GroupsNotTried(progress.groups_left_out).into()),
        );
        notices.extend(phase.sampled.then_some(Notice::HandOffsSampled));
        let cases = trials.candidates.iter().zip(&trials.cases);
        let proven_only =
            cases.filter(|(candidate, case)| case.settled == Some(Settled::Proven) && !self.is_known_race(candidate));
        notices.extend(
            Some(proven_only.count())
                .filter(|count| *count > 0)
                .map(Notice::FailuresNotSought),
        );
        if self.stage.program.is_python() {
            notices.retain(|notice| {
                !matches!(
                    notice,
                    Notice::FixedRandomness
                        | Notice::Limit(
                            Limit::UninstrumentedLibraries(_)
                                | Limit::UninstrumentedFiles(_)
                                | Limit::LinkedFilesUnknown(_)
                        )
                )
            });
            let names = self
                .baseline
                .run
                .records
                .modules
                .iter()
                .skip(1)
                .filter_map(|module| module.path.rsplit('/').next());
            notices.push(Notice::PythonExtensions(names.map(String::from).collect()));
        }
        // Whether the native run fails is luck, and says nothing new beside a proven failure.
        if !super::results::proven_ends(&self.state.failures, &trials.cases, &trials.rings).is_empty() {
            notices.retain(|notice| !matches!(notice, Notice::Baseline(BaselineNotice::NativeRunFails(_))));
        }
        self.state.notices.append(&mut notices);
    }

    /// Joins the results of all kinds of run.
    fn join(&mut self, mut trials: Trials, phase: &PhaseOne) -> Judged {
        let shared = trials.own..trials.candidates.len();
        let mut bad = std::mem::take(&mut self.state.failures);
        Work::adopt_suspects(
            &mut trials.suspects,
            &mut trials.candidates,
            &mut trials.cases,
            &mut bad,
            phase,
        );
        self.adopt_weak(&mut trials, &mut bad);
        let Trials {
            mut candidates,
            mut cases,
            cycles,
            rings,
            suspects,
            ..
        } = trials;
        // What shows no more here stays the other input's.
        for index in shared.rev() {
            if describe::verdict(&cases[index]) <= self.options.earlier.verdict(&candidates[index]) {
                self.state.left_out.push(candidates.remove(index).fingerprint());
                bad.append(&mut cases.remove(index).bad);
            }
        }
        let ordinary_uses = std::mem::take(&mut self.state.ordinary_uses);
        Judged {
            candidates,
            cases,
            cycles,
            rings,
            bad,
            crash: None,
            misuses: Vec::new(),
            ordinary_uses,
            suspects,
        }
    }

    /// Runs that did not end are an error only if they showed nothing.
    fn settle_errors(&mut self, judged: &Judged, phase: &mut PhaseOne) -> Result<(), HuntError> {
        let others = judged.bad.len() + judged.ordinary_uses.iter().flatten().count() + judged.misuses.len();
        let is_proven = judged.cases.iter().any(|case| case.shown.is_some()) || others > 0;
        match self.state.endless.take() {
            Some(_) if self.interrupted() && !is_proven => return Err(HuntError::Interrupted),
            Some(error) if !is_proven && judged.candidates.is_empty() && self.stage.freed_uses.told().is_empty() => {
                return Err(error);
            }
            // The baseline runs were stopped, even if later ones were not.
            Some(_) => phase.inconclusive += 1,
            None => {}
        }
        if is_proven
            && matches!(
                self.state.trouble,
                Some(Trouble::RawExit | Trouble::NoDetectionRunEnded { .. })
            )
        {
            self.state.trouble = None;
            phase.inconclusive += phase.unseen_ends;
        }
        Ok(())
    }
}
