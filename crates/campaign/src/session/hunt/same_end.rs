//! Looks for further bugs that fail in the same way as a failure which the user may have accepted.
//!
//! Each kind of failure gets one proof, which is enough while it fails the test. Otherwise more runs that fail alike are minimised too. One
//! becomes a separate claim if a thread ran between two accesses of another (a gap) that no known failure involves.

use super::claim::{BugProofState, FailureClass, PossibleBugId, SeenSymptom, TrackedBug};
use super::failures::with_minimiser;
use super::hunter::{HuntState, StepResult};
use super::{explain, publish};
use crate::prove::minimisation::{self, Task};
use deadheat_confirm::limits::MAX_EXAMINED_ITEMS_PER_KIND;
use deadheat_confirm::log::{Example, StaleReadUse};
use deadheat_confirm::minimise::{Minimiser, Showing};
use deadheat_confirm::{ProvenFailure, Run};
use deadheat_planner::{RunBudget, SAMPLE_RUNS};
use deadheat_wire::plan::Plan;
use deadheat_wire::record::Step;

/// The minimum number of failing runs that are examined, even if runs are expensive.
const MIN_RUNS_EXAMINED: usize = 4;

/// Keeps a failing run of a search for later minimisation, as long as no finding fails the test.
pub(super) fn keep_failing_run(hunter: &mut HuntState<'_>, plan: &Plan, run: &Run) {
    let kept = &hunter.proofs.same_ends;
    let is_new = |other: &Example| other.run.records.schedule_hash() != run.records.schedule_hash();
    let affordable = (RunBudget::normal_for(run.records.counts().cost_no_detector()).max_runs() / SAMPLE_RUNS) as usize;
    let is_wanted = hunter.ledger.may_accept_all_bugs()
        && kept.len() < affordable.clamp(MIN_RUNS_EXAMINED, MAX_EXAMINED_ITEMS_PER_KIND)
        && kept.iter().all(is_new);
    if is_wanted
        && hunter.runner.judge().failure_of_run(run).is_some()
        && StaleReadUse::of_run(plan, run) == StaleReadUse::None
    {
        let (plan, run) = (plan.clone(), run.clone());
        hunter.proofs.same_ends.push(Example { plan, run });
    }
}

/// The steps of a failure's trace whose order decides whether the program fails.
fn order_sensitive_steps(failure: &ProvenFailure) -> impl Iterator<Item = &Step> {
    let stories = failure.proof.story.iter();
    stories.flat_map(|story| (story.swap.iter()).flat_map(|swap| [&story.steps[swap.first], &story.steps[swap.second]]))
}

/// Minimises the kept failing runs, and adds a finding for each that shows an atomicity violation which no known failure involves.
pub(super) fn seek_new_bugs_in_kept_runs(hunter: &mut HuntState<'_>) -> StepResult {
    for example in std::mem::take(&mut hunter.proofs.same_ends) {
        let allowance = RunBudget::normal_for(example.run.records.counts().cost_no_detector());
        explain::minimise_proofs(hunter, allowance, false);
        if !hunter.ledger.may_accept_all_bugs() {
            break;
        }
        hunter.begin_step(true, "confirming")?;
        let Some(mut failure) = hunter.runner.judge().prove_failure(&example)? else {
            continue;
        };
        let mut task = Task {
            showing: Showing::Ends(failure.end()),
            proof: &mut failure.proof,
        };
        let tasks = [(&mut task, allowance.runs_per_object())].into_iter();
        let harm = &|outcome: &_| hunter.runner.baseline.harm(outcome);
        with_minimiser(hunter, |minimiser| {
            minimisation::minimise(Minimiser { harm, ..minimiser }, tasks, 1)
        })?;
        let signs = &hunter.ledger.signs;
        let is_known = signs
            .iter()
            .flat_map(|claim| &claim.about.failure)
            .flat_map(order_sensitive_steps)
            .any(|step| order_sensitive_steps(&failure).any(|own| own.stack == step.stack));
        // A second preemption could be the known cause, with the gap as a bystander.
        let has_gap = (failure.proof.story.iter()).any(|story| story.is_unserialisable() && story.preemptions() == 1);
        let has_end = |claim: &&TrackedBug<SeenSymptom>| {
            let end = claim.about.sighting.sign.failure();
            claim.about.reported == FailureClass::Failure && end.is_some_and(|end| end.same_cause(&failure.end()))
        };
        let Some(like) = signs.iter().find(has_end).filter(|_| has_gap && !is_known) else {
            continue;
        };
        let mut claim = TrackedBug::new(SeenSymptom::new(like.about.sighting.clone()));
        claim.about.take_example_runs();
        (claim.decided, claim.explained) = (Some(BugProofState::Proven), Some((failure.proof.schedule_hash(), true)));
        (claim.about.failure, claim.about.has_own_cause) = (Some(failure), true);
        hunter.ledger.signs.push(claim);
        publish::report_proven(hunter, [PossibleBugId::Sign(hunter.ledger.signs.len() - 1)]);
    }
    Ok(())
}
