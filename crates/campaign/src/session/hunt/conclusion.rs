//! The end of a hunt, whatever ended it: joins what its searches and proofs have found into the findings of its report.

use super::always::AlwaysBad;
use super::findings::Findings;
use super::results::{Judged, SearchOutcome, proven_ends};
use super::subject::Subject;
use crate::findings::describe;
use crate::options::{Extent, Hunt, HuntError, ends_at_first_proof};
use crate::predict::phase_one::PhaseOne;
use crate::prove::allocation;
use deadheat_confirm::BadEnd;
use deadheat_confirm::candidate::Settled;
use deadheat_model::Verdict;
use deadheat_planner::{Allowance, Progress};
use deadheat_report::notice::{BaselineNotice, Limit};
use deadheat_report::{Notice, Trouble};
use std::collections::BTreeSet;

impl Findings {
    /// The report, and what detection has seen.
    pub(super) fn conclude(
        mut self,
        subject: &mut Subject<'_>,
        search: &SearchOutcome,
    ) -> Result<(Hunt, PhaseOne), HuntError> {
        let (progress, allowance) = (&search.progress, search.allowance);
        subject.note_missing_detection(&self.phase);
        self.races
            .rank(subject, &mut self.phase, Some(Allowance::Limited(1)), true, allowance);
        self.failures.judge_baseline(subject, &self.phase);
        if subject.directs() {
            subject.or_note(self.prove_dropped_failure(subject));
            self.conclude_stalls(subject, allowance);
            let has_failure = !self.failures.proven.is_empty() || self.weak.bad.is_some();
            if has_failure && !ends_at_first_proof()
                || !(subject.has_enough() && subject.options.is_enough(Verdict::Real))
            {
                self.minimise(subject, allowance, true);
            }
        }
        if progress.has_tested_all {
            allocation::resolve_hand_offs(&self.races.trials.candidates, &mut self.races.trials.cases);
        }
        subject.note_limits(&mut self, progress);
        let misuses = subject.judge_misuses();
        self.failures.judge_ordinary_uses(subject);
        let ordinary = (self.failures.ordinary_crash.take(), self.failures.passing.take());
        let (mut judged, mut phase) = self.join(subject);
        judged.misuses = misuses;
        match subject.fails_always(progress.random_runs, &judged.cases, ordinary, &phase) {
            Some(AlwaysBad::Schedule(always)) => judged.bad.push(always),
            Some(AlwaysBad::Crash(always)) => judged.crash = Some(always),
            None => {}
        }
        subject.progress.finish();
        subject.settle_errors(&judged, &mut phase)?;
        Ok((subject.report(judged, &phase, search), phase))
    }

    /// See [`proven_ends`].
    pub(super) fn proven_ends(&self) -> Vec<BadEnd> {
        proven_ends(
            &self.failures.proven,
            &self.races.trials.cases,
            &self.races.trials.rings,
        )
    }

    /// Joins the results of all kinds of run.
    fn join(mut self, subject: &Subject<'_>) -> (Judged, PhaseOne) {
        let (mut trials, mut bad) = (std::mem::take(&mut self.races.trials), self.failures.proven);
        let shared = trials.own..trials.candidates.len();
        trials
            .suspects
            .add_to(&mut trials.candidates, &mut trials.cases, &mut bad, &self.phase);
        self.weak.add_to(&mut trials, &mut bad);
        // What shows no more here stays the other input's.
        for index in shared.rev() {
            if describe::verdict(&trials.cases[index]) <= subject.options.earlier.verdict(&trials.candidates[index]) {
                trials.left_out.push(trials.candidates.remove(index).fingerprint());
                bad.append(&mut trials.cases.remove(index).bad);
            }
        }
        let own = trials.candidates.iter().filter(|c| !subject.is_known(c));
        let judged = Judged {
            own: own.cloned().collect(),
            candidates: trials.candidates,
            cases: trials.cases,
            cycles: trials.cycles,
            rings: trials.rings,
            bad,
            crash: None,
            misuses: Vec::new(),
            ordinary_uses: self.failures.ordinary_uses,
            suspects: trials.suspects,
            causes: trials.causes,
            left_out: trials.left_out,
        };
        (judged, self.phase)
    }
}

impl Subject<'_> {
    fn note_missing_detection(&self, phase: &PhaseOne) {
        if phase.whole == 0 && !matches!(self.options.extent, Extent::Confirm(_)) && !self.interrupted() {
            self.note_trouble(match phase.schedules {
                0 => Trouble::BudgetBeforeDetection,
                _ if phase.unseen_ends > 0 => Trouble::RawExit,
                _ => Trouble::NoDetectionRunEnded { longest: phase.longest },
            });
        }
    }

    /// Adds the notices about what the hunt could not see or left out.
    fn note_limits(&self, findings: &mut Findings, progress: &Progress) {
        let has_failure = !findings.proven_ends().is_empty();
        let (phase, trials) = (&mut findings.phase, &findings.races.trials);
        phase.limits.add_uncontrolled(&self.baseline.run);
        let mut notices = super::ordinary::notices(&self.baseline, self.has_baseline(), &phase.limits);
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
            cases.filter(|(candidate, case)| case.settled == Some(Settled::Proven) && !self.is_known(candidate));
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
        if has_failure {
            notices.retain(|notice| !matches!(notice, Notice::Baseline(BaselineNotice::NativeRunFails(_))));
        }
        self.note_all(notices);
    }

    /// Runs that did not end are an error only if they showed nothing.
    fn settle_errors(&mut self, judged: &Judged, phase: &mut PhaseOne) -> Result<(), HuntError> {
        let others = judged.bad.len() + judged.ordinary_uses.iter().flatten().count() + judged.misuses.len();
        let is_proven = judged.cases.iter().any(|case| case.shown.is_some()) || others > 0;
        match self.endless.take() {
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
                self.trouble(),
                Some(Trouble::RawExit | Trouble::NoDetectionRunEnded { .. })
            )
        {
            self.log.trouble.take();
            phase.inconclusive += phase.unseen_ends;
        }
        Ok(())
    }
}
