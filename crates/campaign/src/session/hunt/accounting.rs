//! Accounts for all that the runs of a hunt have shown, whichever step made them.
//!
//! Each step proves what it looks for, and may drop the rest. So at the end, each failure that no finding covers gets an attempt
//! at a proof, and is listed with a replay token if that fails.

use super::findings::Findings;
use super::results::Judged;
use super::subject::Subject;
use crate::options::Extent;
use crate::predict::phase_one::PhaseOne;
use crate::store::token::Token;
use deadheat_confirm::candidate::Settled;
use deadheat_confirm::deadlock::CycleCase;
use deadheat_confirm::ends::{Failure, Seen};
use deadheat_confirm::limits::BAD_RUNS;
use deadheat_confirm::{BadEnd, Case, End, Outcome, RunError, oracle};
use deadheat_report::notice::{OddRun, Oddity};
use deadheat_report::{Notice, Remaining, RunRecord};

/// What a hunt's verdict needs to know of its runs.
pub(super) struct Account {
    pub record: RunRecord,
    pub remaining: Option<Remaining>,
}

impl Findings {
    /// Tries to prove a failure, if runs have failed and no finding explains that.
    pub(super) fn prove_dropped_failure(&mut self, subject: &Subject<'_>) -> Result<(), RunError> {
        let (failures, ends) = (subject.new_failures(), self.proven_ends());
        let (trials, phase) = (&self.races.trials, &self.phase);
        let has_others = self.weak.bad.is_some() || !trials.left_out.is_empty();
        let cases = trials.cases.iter().chain(&trials.suspects.cases);
        if failures.is_empty()
            || !subject.has_baseline()
            || has_others
            || subject.has_explanation(&ends, cases, &trials.rings)
        {
            return Ok(());
        }
        // Detecting bodies have frames of their own, so a failure of their default schedule may be deadheat's doing.
        let is_of_detection = |outcome| {
            phase
                .ordinary
                .as_ref()
                .is_some_and(|ending| ending.outcome.alike(outcome))
        };
        for failure in failures
            .iter()
            .filter(|failure| !failure.is_candidate && !is_of_detection(&failure.outcome))
        {
            if subject.stop() {
                break;
            }
            let plan = &failure.seen.plan;
            if let Some(bad) = subject.judge().failure(plan, &subject.executor().run(plan)?)? {
                self.failures.add(subject, bad, phase);
                break;
            }
        }
        Ok(())
    }
}

impl Subject<'_> {
    /// The failures of runs that the baseline does not have.
    fn new_failures(&self) -> Vec<Failure> {
        if self.options.extent == Extent::Detect || self.options.scenario.is_some() {
            return Vec::new();
        }
        let mut failures = self.stage.ends.failures();
        failures.retain(|failure| match &failure.outcome {
            // Until it is shown to last, a hang may be a long computation.
            Outcome::Hang if !self.stage.hangs_for_good() => false,
            outcome => !self.baseline.shows(outcome),
        });
        failures
    }

    /// Whether a finding has a failure, or may have one that was not sought.
    fn has_explanation<'c>(
        &self,
        ends: &[BadEnd],
        mut cases: impl Iterator<Item = &'c Case>,
        rings: &[CycleCase],
    ) -> bool {
        !ends.is_empty()
            || !self.stage.freed_uses.told().is_empty()
            || rings.iter().any(|ring| ring.shown.is_some())
            || cases.any(|case| case.harm.is_some() || !case.bad.is_empty() || case.settled == Some(Settled::Proven))
            || self.has_stored_harmful_race()
    }

    /// Lists what runs have shown beside the findings, and returns what that means for the verdict.
    pub(super) fn account(&self, judged: &Judged, phase: &PhaseOne, has_had_share: bool) -> Account {
        let (ends, cases) = (judged.ends(), judged.cases.iter().chain(&judged.suspects.cases));
        let is_explained = !judged.left_out.is_empty() || self.has_explanation(&ends, cases, &judged.rings);
        let rings = judged.rings.iter().filter_map(|ring| ring.shown.as_ref());
        let uses = judged.ordinary_uses.iter().flatten().map(|bad| bad.end());
        let ends = Vec::from_iter(
            ends.into_iter()
                .chain(rings.map(|shown| BadEnd::of(&shown.run)))
                .chain(uses),
        );
        let mut failures = self.new_failures();
        failures.retain(|failure| {
            let is_reported = ends.iter().any(|end| end.same_cause(&failure.end));
            !(is_reported || is_explained && failure.is_candidate)
        });
        let oddity = if is_explained {
            Oddity::FurtherFailure
        } else {
            Oddity::UnprovenFailure
        };
        for failure in failures.iter().take(BAD_RUNS) {
            let notice = failure
                .outcome
                .as_harm()
                .map(|harm| self.odd_run(oddity(harm), &failure.seen));
            self.note_all(notice);
        }
        let has_passing_baseline = self.baseline.fifo.contains(&Outcome::Exit(0));
        let wavers = has_passing_baseline && self.baseline.fifo.iter().any(|outcome| outcome.as_harm().is_some());
        let fails_natively = self.baseline.fails_natively().is_some() && !self.baseline.is_bounded();
        let count = failures.len() as u32 + u32::from(wavers || fails_natively);
        // An oracle has accepted the exit status of a run that ends with one.
        let is_accepted = |outcome: &Outcome| matches!(outcome, Outcome::Exit(_)) && !self.options.oracle.is_empty();
        let has_passed =
            has_passing_baseline || self.stage.ends.has_passed() || self.baseline.fifo.iter().all(is_accepted);
        Account {
            record: RunRecord {
                has_ended: phase.whole > 0,
                has_passed: has_passed || self.options.may_fail,
                // A suite adds what it knows of these two.
                has_all_threads: true,
                has_same_libraries: true,
                has_checked_output: self.check_output(),
                has_had_share,
            },
            remaining: (count > 0 && !is_explained).then_some(Remaining::UnprovenFailures { count }),
        }
    }

    /// Whether a script that judges the program would see the same in every passing run.
    fn check_output(&self) -> bool {
        let run = &self.baseline.run;
        let Some(usual) = self
            .stage
            .visible(run)
            .filter(|_| Outcome::of(run) == Outcome::Exit(0) && !run.records.ended_early)
        else {
            return true;
        };
        let accepted = self.stage.harness.as_ref().and_then(|harness| harness.pass_status);
        let (difference, seen) = match (self.stage.ends.other_than(&usual), accepted) {
            (Some((other, seen)), _) => {
                let mut outputs = usual.outputs.iter().zip(&other.outputs);
                let differs = |(old, new): (&deadheat_confirm::Output, _)| {
                    oracle::difference(&(usual.end, old.clone()), other.end, new)
                };
                let mut paths = usual.files.keys().chain(other.files.keys());
                let file = paths.find(|path| usual.files.get(*path) != other.files.get(*path));
                let of_file = file.map(|path| format!("the file {path:?} has other contents"));
                (outputs.find_map(differs).or(of_file).unwrap_or_default(), seen)
            }
            (None, Some(status)) if usual.end != End::Exit(status) => {
                let (plan, hash) = (
                    self.baseline.fifo_plan.clone(),
                    run.records.schedule_hash().unwrap_or(0),
                );
                (
                    format!("the exit status is not {status}, as it was under the script"),
                    Seen { plan, hash },
                )
            }
            _ => return true,
        };
        let notice = self.odd_run(Oddity::Output(difference), &seen);
        self.note(notice);
        false
    }

    fn odd_run(&self, oddity: Oddity, seen: &Seen) -> Notice {
        Notice::Run(Box::new(OddRun {
            oddity,
            token: Token::new(self.input.program, self.input.hash(), &seen.plan, seen.hash).encode(),
            command: self.input.command(),
        }))
    }
}
