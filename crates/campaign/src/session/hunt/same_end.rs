//! Looks for further bugs that fail in the same way as a failure which the user may have accepted.
//!
//! Each kind of failure gets one proof, which is enough while it fails the test. Otherwise more runs that fail alike are minimised too. One
//! becomes a separate claim if a thread ran between two accesses of another (a gap) that no known failure involves.

use super::claim::{Claim, ClaimId, Reported, Seen, State};
use super::failures::with_minimiser;
use super::hunter::{Flow, Hunter};
use super::{explain, publish};
use crate::prove::minimisation::{self, Task};
use deadheat_confirm::limits::MAX_EXAMINED;
use deadheat_confirm::log::{Example, Staleness};
use deadheat_confirm::minimise::{Minimiser, Showing};
use deadheat_confirm::{ProvenFailure, Run};
use deadheat_planner::{Allowance, SAMPLE};
use deadheat_wire::plan::Plan;
use deadheat_wire::record::Step;

/// The minimum number of failing runs that are examined, even if runs are expensive.
const MIN_EXAMINED: usize = 4;

/// Keeps a failing run of a search for later minimisation, as long as no finding fails the test.
pub(super) fn keep(hunter: &mut Hunter<'_>, plan: &Plan, run: &Run) {
    let kept = &hunter.proofs.same_ends;
    let is_new = |other: &Example| other.run.records.schedule_hash() != run.records.schedule_hash();
    let affordable = (Allowance::usual(run.records.counts().plain_cost()).runs() / SAMPLE) as usize;
    let is_wanted = hunter.ledger.may_accept_all()
        && kept.len() < affordable.clamp(MIN_EXAMINED, MAX_EXAMINED)
        && kept.iter().all(is_new);
    if is_wanted && hunter.runner.judge().harm(run).is_some() && Staleness::of(plan, run) == Staleness::None {
        let (plan, run) = (plan.clone(), run.clone());
        hunter.proofs.same_ends.push(Example { plan, run });
    }
}

/// The steps of a failure's trace whose order decides whether the program fails.
fn deciding_steps(failure: &ProvenFailure) -> impl Iterator<Item = &Step> {
    let stories = failure.proof.story.iter();
    stories.flat_map(|story| (story.swap.iter()).flat_map(|swap| [&story.steps[swap.first], &story.steps[swap.second]]))
}

/// Minimises the kept failing runs, and adds a claim for each that shows an atomicity violation which no known failure involves.
pub(super) fn examine(hunter: &mut Hunter<'_>) -> Flow {
    for example in std::mem::take(&mut hunter.proofs.same_ends) {
        let allowance = Allowance::usual(example.run.records.counts().plain_cost());
        explain::minimise(hunter, allowance, false);
        if !hunter.ledger.may_accept_all() {
            break;
        }
        hunter.go_on(true, "confirming")?;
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
            .flat_map(deciding_steps)
            .any(|step| deciding_steps(&failure).any(|own| own.stack == step.stack));
        // A second preemption could be the known cause, with the gap as a bystander.
        let has_gap = (failure.proof.story.iter()).any(|story| story.is_unserialisable() && story.preemptions() == 1);
        let has_end = |claim: &&Claim<Seen>| {
            let end = claim.about.sighting.sign.end();
            claim.about.reported == Reported::Failure && end.is_some_and(|end| end.same_cause(&failure.end()))
        };
        let Some(like) = signs.iter().find(has_end).filter(|_| has_gap && !is_known) else {
            continue;
        };
        let mut claim = Claim::new(Seen::new(like.about.sighting.clone()));
        claim.about.take_examples();
        (claim.decided, claim.explained) = (Some(State::Proven), Some((failure.proof.hash(), true)));
        (claim.about.failure, claim.about.has_own_gap) = (Some(failure), true);
        hunter.ledger.signs.push(claim);
        publish::announce(hunter, [ClaimId::Sign(hunter.ledger.signs.len() - 1)]);
    }
    Ok(())
}
