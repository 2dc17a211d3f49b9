//! Judges a failure of all default-schedule runs. It is attributed to the schedule if another one passes, or else may be a plain crash.

use super::claim::{BugProofState, DismissalReason, FailureClass};
use super::failures::with_minimiser;
use super::hunter::HuntState;
use crate::findings::bad_end;
use crate::findings::describe::Names;
use crate::prove::minimisation;
use deadheat_confirm::failure::happened;
use deadheat_confirm::log::{Example, StaleReadUse};
use deadheat_confirm::sign::{Sign, signs};
use deadheat_confirm::{Outcome, ProvenFailure, RunError, freed_use};
use deadheat_report::notice::DefaultScheduleNotice;
use deadheat_report::{Notice, Trouble};

/// Judges the failure of all default-schedule runs, after the search has tried `other_runs` random schedules. It counts as the program's
/// own crash only if the native run has it too. An exit status that no schedule avoids is reported in a notice.
pub(super) fn judge_failure(hunter: &mut HuntState<'_>, other_runs: u32) -> Result<(), RunError> {
    let (runner, baseline) = (&hunter.runner, &hunter.runner.baseline);
    let (plan, run) = (&baseline.fifo_plan, &baseline.run);
    let sign = signs(plan, run).into_iter().find(|sign| sign.failure().is_some());
    let index = sign.and_then(|sign: Sign| hunter.ledger.symptom_index(&sign));
    let Some((outcome, index)) = baseline.always_fails().zip(index) else {
        return Ok(());
    };
    let example = Example {
        plan: plan.clone(),
        run: run.clone(),
    };
    let cause = hunter
        .ledger
        .bug_explaining_failure(index, &example, StaleReadUse::None);
    let (ledger, is_status) = (&mut hunter.ledger, matches!(outcome, Outcome::Exit(_)));
    let claim = &mut ledger.signs[index];
    claim.decided = Some(cause.map_or(
        BugProofState::Excused(DismissalReason::InBaselineRuns),
        BugProofState::CausedBy,
    ));
    let repeated = claim.about.failure.take();
    // A program that serves is asked to end when its client has.
    let was_asked_for = runner.stage.has_client() && outcome.was_asked_for();
    let is_plain_status = is_status && ledger.passing_proof.is_none();
    if cause.is_some() || was_asked_for || is_plain_status || freed_use::waits_in_freed_block(&run.records) {
        return Ok(());
    }
    let failure = match repeated {
        None => happened(runner.executor(), plan, run)?.and_then(ProvenFailure::of),
        repeated => repeated,
    };
    let Some(mut failure) = failure else {
        let harm = outcome.as_harm().filter(|_| runner.must_stop() && !is_status);
        let trouble = harm.map(|harm| Trouble::BaselineFailureNotExamined { detail: harm.detail });
        trouble
            .into_iter()
            .for_each(|trouble| hunter.notes.record_error(trouble));
        return Ok(());
    };
    let crash = bad_end::crash(&mut Names::new(&hunter.phase.sites), &failure);
    if bad_end::is_laid(&crash, &hunter.archive.stored_findings()) {
        return Ok(());
    }
    let harm = failure.harm.clone();
    let reported = match hunter.ledger.passing_proof.as_ref() {
        None => {
            let natively = baseline.native.alike(&failure.outcome);
            hunter.notes.add_notice(DefaultScheduleNotice::AllFail {
                harm,
                other_runs,
                natively,
            });
            natively.then_some(FailureClass::Crash)
        }
        Some(passing) => {
            let averted = match failure.proof.story {
                Some(_) => None,
                None => with_minimiser(hunter, |minimiser| {
                    minimisation::averted(minimiser, &mut failure, passing)
                })?,
            };
            if runner.stage.stopped() {
                hunter.notes.add_if_new(Notice::MinimisationCut);
            }
            let passing = hunter.archive.execution_of_proof(averted.as_ref().unwrap_or(passing));
            let token = hunter.archive.replay_token(&passing.plan, passing.schedule_hash);
            let command = hunter.archive.input.command();
            hunter
                .notes
                .add_notice(DefaultScheduleNotice::OtherSchedulePasses { harm, token, command });
            Some(FailureClass::Failure)
        }
    };
    if let Some(reported) = reported {
        let claim = &mut hunter.ledger.signs[index];
        claim.explained = Some((failure.proof.schedule_hash(), true));
        (claim.decided, claim.about.failure, claim.about.reported) =
            (Some(BugProofState::Proven), Some(failure), reported);
    }
    Ok(())
}
