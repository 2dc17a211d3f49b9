//! Processes the runs of the searches: adds their predicted races to the candidates, and their symptoms, such as failures, to the hunt.

use super::hunter::{HuntState, StepResult};
use super::prove::prove_pending_bugs;
use super::{races, same_end};
use crate::predict::detection::{Detection, Examined, Passes};
use crate::search::summary;
use deadheat_confirm::failure::happened;
use deadheat_confirm::sign::signs;
use deadheat_confirm::weak::choices;
use deadheat_confirm::{Outcome, Records, Run, RunError};
use deadheat_model::execution::{LogTruncationReason, Obstacle};
use deadheat_model::weak::MemoryModel;
use deadheat_planner::{EdgeCodeKind, EdgePriorityTraits, EdgeStartCodeInfo, Effort, ItemResult, RunEnd};
use deadheat_report::Notice;
use deadheat_report::notice::Limit;
use deadheat_wire::plan::Plan;

/// Outside a suite, synchronisation edges (operations whose order may matter) are classified by their code only if a run has more than this
/// many, or has locks made of atomics. Reading debug information takes time, and few edges are cheap to test wherever they are.
const MAX_UNCLASSIFIED_EDGES: usize = 32;

/// Processes the detection runs under one schedule, and returns the observation for the planner.
pub(super) fn on_detection(hunter: &mut HuntState<'_>, mut detection: Detection) -> Result<ItemResult, RunError> {
    let (mut run, records) = (summary::summarise_run(&detection.first), &detection.first.records);
    hunter.searches.flagged.extend(records.suspicions.iter().flatten());
    hunter.proofs.ends_early |= run.is_costly();
    hunter.phase.know(&detection.first);
    if hunter.depth.varies_schedules {
        run.classes = classify_edges(hunter, records);
        let is_try_lock = |(code, _): &(EdgeStartCodeInfo, _)| code.is_try_lock && code.origin != EdgeCodeKind::Runtime;
        run.tries_locks |= hunter.searches.journal.edges.values().any(is_try_lock);
    }
    let runner = &hunter.runner;
    let limit = detection
        .was_first_run_stopped()
        .then(|| runner.limit_after_timeout(&detection.first));
    let lowered = limit.map(|limit| runner.lower_time_limit(limit));
    if detection.was_first_run_stopped() && detection.list_racing_pairs_of_stopped_run(runner.executor())? {
        let has_pairs = detection.runs().any(|run| !run.records.pairs.is_empty());
        if !has_pairs && hunter.phase.whole == 0 && runner.stage.stopped() && !runner.stage.interrupted() {
            hunter.phase.limits.say(Limit::ConflictsNotExamined);
        }
    }
    let predicted = hunter.phase.take_in(runner.executor(), &detection)?;
    drop(lowered);
    runner.judge().submit(&detection.plan, &detection.first)?;
    if limit.is_some() && hunter.proofs.revision != hunter.phase.candidates.revision() {
        hunter.proofs.limit_after_stop = limit;
    }
    same_end::keep_failing_run(hunter, &detection.plan, &detection.first);
    Ok(ItemResult {
        run,
        news: (predicted + hunter.record_symptoms()) as u32,
        ..ItemResult::default()
    })
}

/// Classifies by their code the synchronisation edges (operations whose order may matter) of a run that recorded their full stacks.
fn classify_edges(hunter: &mut HuntState<'_>, records: &Records) -> Vec<(u64, EdgePriorityTraits)> {
    let (searches, stacks) = (&mut hunter.searches, || {
        records.edge_stacks.iter().flat_map(|of| &of.record)
    });
    searches.names_edges |= stacks().count() > MAX_UNCLASSIFIED_EDGES || !records.lock_words.is_empty();
    let (known, earlier) = (&mut searches.journal.edges, &searches.earlier_functions);
    if searches.names_edges && stacks().any(|(location, _)| !known.contains_key(location)) {
        for (location, code) in searches.codes.describe_edge_locations(records, &hunter.phase.sites) {
            let class = EdgePriorityTraits {
                origin: code.origin,
                is_release: code.is_release,
                has_changed: !earlier.is_empty() && !earlier.contains(&code.functions),
            };
            known.entry(location).or_insert((code, class));
        }
    }
    let class = |location: &u64| known.get(location).map(|(_, class)| *class).unwrap_or_default();
    stacks().map(|(location, _)| (*location, class(location))).collect()
}

/// Records the symptoms of a run, such as a failure, as possible bugs, and tries to prove them.
fn prove_run_symptoms(hunter: &mut HuntState<'_>, plan: &Plan, run: &Run) -> StepResult {
    if Outcome::of(run).inconclusive() && !hunter.runner.stage.stopped() {
        hunter.ledger.stopped_runs += 1;
    }
    if signs(plan, run).is_empty() {
        return Ok(());
    }
    hunter.runner.judge().submit(plan, run)?;
    same_end::keep_failing_run(hunter, plan, run);
    prove_pending_bugs(hunter)
}

/// Processes a run without detection. The run counts as failed for the planner only if some failure fails the test.
pub(super) fn on_run_without_detection(hunter: &mut HuntState<'_>, plan: &Plan, run: &Run) -> StepResult<ItemResult> {
    let (outcome, runner) = (Outcome::of(run), &hunter.runner);
    let is_passing = outcome == Outcome::Exit(0) && !run.records.ended_early && !plan.mode.detects();
    if is_passing && runner.baseline.always_fails().is_some() && hunter.ledger.passing_proof.is_none() {
        hunter.ledger.passing_proof = happened(runner.executor(), plan, run)?;
    }
    let (before, mut observation) = (hunter.ledger.proven_symptom_count(), ItemResult::default());
    prove_run_symptoms(hunter, plan, run)?;
    observation.run = summary::summarise_run(run);
    if hunter.runner.baseline.harm(&outcome).is_some() && hunter.ledger.fails_test_by_failure() {
        observation.run.end = RunEnd::Failed;
        observation.news = hunter.ledger.proven_symptom_count().saturating_sub(before) as u32;
    }
    Ok(observation)
}

/// Processes a weak-memory run with stale reads. Returns the possible races that it flagged, and whether it has shown a new race.
pub(super) fn on_stale_read_run(hunter: &mut HuntState<'_>, detection: &Detection) -> StepResult<(Vec<u64>, bool)> {
    prove_run_symptoms(hunter, &detection.plan, &detection.first)?;
    // A conflict without stale reads says nothing about the same conflict with them.
    if hunter.summary_for_planner().stale_failure_on_x86.is_some() || choices(&detection.first).is_empty() {
        return Ok((Vec::new(), false));
    }
    let has_new_race = races::prove_stale_read_races(hunter, detection)?;
    Ok((detection.first.records.suspicions.concat(), has_new_race))
}

/// Processes a run of the exhaustive search. A run that shows a possible bug is judged like any other schedule. Returns whether it has
/// shown something that neither a suppression nor the user's baseline accepts.
pub(super) fn on_exhaustive_run(hunter: &mut HuntState<'_>, mut made: Detection) -> StepResult<bool> {
    let (first, options, outcome) = (&made.first, hunter.options, Outcome::of(&made.first));
    let cut = first.records.log.as_ref().and_then(|log| log.cut.as_ref());
    if let Some(LogTruncationReason::Obstacle(Obstacle::UnlistedCall(name))) = cut
        && (options.effort == Effort::Exhaustive || options.requires_exhaustive)
    {
        hunter.notes.add_if_new(Notice::UnlistedCall(name.as_str().into()));
    }
    let has_race = |run: &Run| run.records.pairs.iter().any(|pair| pair.precise);
    let has_sign = made.listings.iter().any(|listing| has_race(&listing.run))
        || first.records.misuses.iter().any(|misuse| !misuse.kind.is_hazard())
        || first.records.freed_twice
        || !first.records.ended_early && hunter.runner.baseline.harm(&outcome).is_some();
    if !has_sign && !outcome.inconclusive() {
        made.runs().for_each(|run| hunter.phase.limits.add(run));
        return Ok(false);
    }
    if made.plan.extension.weak.is_none() {
        on_detection(hunter, made)?;
        prove_pending_bugs(hunter)?;
    } else {
        if options.memory_model == MemoryModel::Tso {
            made = rerun_under_tso(hunter, made)?;
        }
        on_stale_read_run(hunter, &made)?;
    }
    Ok(outcome.inconclusive() || !hunter.ledger.are_all_bugs_accepted())
}

/// Repeats a run under the TSO memory model and returns that if it makes the same stale reads, so that minimisation stays within TSO.
fn rerun_under_tso(hunter: &HuntState<'_>, detection: Detection) -> Result<Detection, RunError> {
    let mut plan = detection.plan.clone();
    (plan.extension.weak.iter_mut()).for_each(|weak| weak.model = MemoryModel::Tso);
    let again = Detection::run(hunter.runner.executor(), plan, Passes::ReadsFrom, &Examined::default())?;
    Ok(match choices(&again.first) == choices(&detection.first) {
        true => again,
        false => detection,
    })
}
