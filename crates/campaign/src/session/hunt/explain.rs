//! Minimises the schedule of each proven bug as soon as its confirmation runs end, so that the end of the budget leaves no long trace.

use super::claim::{BugProofState, FailureClass, PossibleBugId};
use super::hunter::HuntState;
use super::ledger::PossibleBugLedger;
use super::publish;
use super::remedies::find_suggested_fix;
use crate::prove::minimisation::{self, Task};
use crate::search::edge_codes::is_harness_internal_step;
use deadheat_confirm::candidate::Settled;
use deadheat_confirm::minimise::{Minimiser, Showing};
use deadheat_confirm::{BadEnd, Case, Proof};
use deadheat_model::Evidence;
use deadheat_planner::RunBudget;
use deadheat_report::Notice;
use std::collections::HashSet;

/// A proof whose schedule is ready to be minimised, the id of its bug, and the field that records its minimisation.
struct ProofToMinimise<'l> {
    id: PossibleBugId,
    task: Task<'l>,
    explained: &'l mut Option<(u64, bool)>,
}

fn minimisation_task(case: &mut Case, is_ending: bool) -> Option<Task<'_>> {
    let is_due = case.settled.map_or(is_ending, |settled| settled != Settled::Proven);
    let (pair, proof) = (case.targets.clone(), case.shown.as_mut().filter(|_| is_due)?);
    let showing = match (&case.harm, proof.evidence) {
        (Some(_), Evidence::Created) => Showing::MeetsAndEnds(pair, BadEnd::of(&proof.run)),
        (_, Evidence::Created) => Showing::Meets(pair),
        _ => Showing::Unordered(pair),
    };
    Some(Task { proof, showing })
}

/// The proofs that are ready to be minimised, those with a failure first. Until the hunt `is_ending`, unresolved candidates wait, since
/// they may still get a better execution. If `leading` is given, the other predicted races are skipped.
fn proofs_to_minimise<'l>(
    ledger: &'l mut PossibleBugLedger<'_>,
    order: &[usize],
    leading: Option<HashSet<usize>>,
    is_ending: bool,
) -> Vec<ProofToMinimise<'l>> {
    let mut all = Vec::new();
    let mut add = |id, task: Option<Task<'l>>, explained: &'l mut Option<(u64, bool)>| {
        let is_new = |task: &Task<'_>| *explained != Some((task.proof.schedule_hash(), task.has_failure()));
        let can_shrink = |proof: &Proof| proof.story.is_none() && !proof.varies;
        let task = task.filter(|task| can_shrink(task.proof) && is_new(task));
        all.extend(task.map(|task| ProofToMinimise { id, task, explained }));
    };
    for (index, claim) in ledger.cycles.iter_mut().enumerate() {
        let case = &mut claim.about.case;
        let showing = Showing::Cycle(case.places.clone());
        let proof = case.shown.as_mut().filter(|_| is_ending || case.settled.is_some());
        add(
            PossibleBugId::Cycle(index),
            proof.map(|proof| Task { proof, showing }),
            &mut claim.explained,
        );
    }
    for (index, claim) in ledger.signs.iter_mut().enumerate() {
        let is_due = claim.decided == Some(BugProofState::Proven) && claim.about.reported == FailureClass::Failure;
        let task = claim.about.failure.as_mut().filter(|_| is_due).map(|failure| Task {
            showing: Showing::Ends(failure.end()),
            proof: &mut failure.proof,
        });
        add(PossibleBugId::Sign(index), task, &mut claim.explained);
    }
    let mut races = Vec::from_iter(ledger.races.iter_mut().enumerate().map(Some));
    let unranked = Vec::from_iter(
        (0..races.len()).filter(|index| races[*index].iter().any(|(_, claim)| !claim.about.is_predicted)),
    );
    for (index, claim) in order.iter().chain(&unranked).filter_map(|index| races[*index].take()) {
        let stands_alone = !claim.about.is_predicted || leading.as_ref().is_none_or(|leading| leading.contains(&index));
        let task =
            minimisation_task(&mut claim.about.case, is_ending).filter(|_| stands_alone && claim.decided.is_none());
        add(PossibleBugId::Race(index), task, &mut claim.explained);
    }
    for (index, claim) in ledger.warnings.iter_mut().enumerate() {
        let task = minimisation_task(&mut claim.about.case, is_ending).filter(|_| claim.decided.is_none());
        add(PossibleBugId::Warning(index), task, &mut claim.explained);
    }
    all.sort_by_key(|due| !due.task.has_failure());
    all
}

/// Under the default budget, the races that are minimised: one for each object. Otherwise `None`, which means all.
fn races_to_minimise(hunter: &HuntState<'_>) -> Option<HashSet<usize>> {
    hunter
        .runner
        .share
        .map(|_| hunter.ranking.harmful_or_first_races(&hunter.ledger))
}

/// Whether any proof's schedule is ready for [`minimise_proofs`] before the end of the hunt.
pub(super) fn has_proof_to_minimise(hunter: &mut HuntState<'_>) -> bool {
    let leading = races_to_minimise(hunter);
    hunter.ledger.has_proof()
        && !proofs_to_minimise(&mut hunter.ledger, &hunter.ranking.races, leading, false).is_empty()
}

/// Shrinks the schedules of the proofs that are ready, and tests the fixes that are suggested for them.
pub(super) fn minimise_proofs(hunter: &mut HuntState<'_>, allowance: RunBudget, is_ending: bool) {
    let (leading, runner, sites) = (races_to_minimise(hunter), &hunter.runner, &*hunter.phase.sites);
    let mut all = proofs_to_minimise(&mut hunter.ledger, &hunter.ranking.races, leading, is_ending);
    // Most findings of one test have one cause. With a price, each gets half the runs of the one before, which bounds their sum.
    // A run that fails can also be far longer than those that pass.
    let runs_of = |(due, earlier): (&ProofToMinimise<'_>, u32)| match runner.share {
        None => allowance.runs_per_object(),
        Some(_) => {
            let own = RunBudget::normal_for(due.task.proof.run.records.counts().cost_no_detector());
            (own.runs_per_object().min(allowance.runs_per_object())).unbounded_shr(earlier)
        }
    };
    let runs = Vec::from_iter(all.iter().zip(hunter.proofs.minimised..).map(runs_of));
    hunter.proofs.minimised += all.len() as u32;
    let (executor, baseline) = (runner.executor(), &runner.baseline);
    hunter.progress.phase("minimising", executor.runs());
    let minimiser = Minimiser {
        executor,
        runs: 0,
        stop: &|| executor.stopped(),
        averts: false,
        is_harness: &|run, process, step| is_harness_internal_step(sites, run, process, step),
        harm: &|outcome| baseline.harm(outcome),
    };
    let tasks = all.iter_mut().map(|due| &mut due.task).zip(runs.iter().copied());
    let is_cut = minimisation::minimise(minimiser, tasks, hunter.options.jobs).map(|is_finished| !is_finished);
    if hunter.notes.ok_or_record(is_cut) {
        hunter.notes.add_if_new(Notice::MinimisationCut);
    }
    let mut failures = Vec::new();
    for (
        ProofToMinimise {
            id,
            mut task,
            explained,
        },
        runs,
    ) in all.into_iter().zip(runs)
    {
        *explained = Some((task.proof.schedule_hash(), task.has_failure()));
        let remedy = find_suggested_fix(runner, (sites, hunter.options.memory_model), &mut task, runs);
        hunter.notes.ok_or_record(remedy);
        failures.extend(matches!(id, PossibleBugId::Sign(_)).then_some(id));
    }
    // A rule may match only the explained failure.
    if !hunter.options.suppressions.is_empty() {
        publish::report_proven(hunter, failures);
    }
}
