//! Makes the runs of a planner's batch in parallel, and processes their results in order.

use super::hunter::{EarlyExit, HuntState, StepResult};
use super::prove::prove_pending_bugs;
use super::{baseline_runs, directed, intake, plans};
use crate::predict::detection::{Detection, Examined, Passes};
use crate::program::hash::Fnv;
use crate::search::journal::ReusableRunResult;
use crate::search::{scripted, summary};
use deadheat_confirm::failed_checks::failure_lines;
use deadheat_confirm::weak::choices;
use deadheat_confirm::{Account, Executor, Outcome, Records, Run, RunError};
use deadheat_dpor::DporJobResult;
use deadheat_planner::{Cost, ItemResult, RunEnd, WorkBatch, WorkItem};
use deadheat_wire::plan::Plan;
use std::time::Instant;

/// The result of executing one item, such as a detection run or a random schedule, of a batch that the planner has chosen.
enum BatchItemResult {
    /// The result was not computed again, but taken from the saved results of an earlier search that made the same run.
    Recalled(Box<ReusableRunResult>),
    Detection(Box<Detection>),
    /// The first part of a detection run that was cut off at its cost limit after it had flagged a new possible race.
    BeforeCut(Box<Detection>),
    Execution(Box<(Detection, DporJobResult)>),
    Run(Box<Run>),
    /// The program ended before the runtime began.
    NoRuntime,
    Cut,
}

/// An executed item of the planner's batch, with its run plan, the key under which its result is cached, its result and its cost.
type ExecutedItem<'b> = (&'b WorkItem, Plan, Option<u64>, Result<BatchItemResult, RunError>, Cost);

/// Makes the runs of a batch that the planner has chosen. Returns the results of the completed items, which are a prefix of the batch.
pub(super) fn execute_batch(hunter: &mut HuntState<'_>, batch: &WorkBatch) -> StepResult<Vec<ItemResult>> {
    let activity = match batch.items[0] {
        WorkItem::Detect { .. } | WorkItem::FreedUses(..) | WorkItem::Execute(_) => "detecting",
        WorkItem::Try { .. } => "confirming",
        WorkItem::Random(_) => "random schedules",
        WorkItem::StaleReads { .. } => "reading stale values",
    };
    hunter.begin_step(false, activity)?;
    if let WorkItem::Try { .. } = batch.items[0] {
        let cost = baseline_runs::ensure_baseline(hunter, false)?;
        hunter.purse.charge(if batch.is_proof { 0 } else { cost });
        return Ok(directed::run_directed_batch(hunter, batch));
    }
    if let (WorkItem::Execute(_), Some(executions)) = (&batch.items[0], hunter.searches.planner.exhaustive_progress()) {
        hunter.progress.executions(&executions, hunter.runner.stage.runs());
    }
    let begun = Instant::now();
    let made = run_items_in_parallel(hunter, batch);
    let results = process_results(hunter, made)?;
    match batch.items[0] {
        WorkItem::Detect { scope, .. } => {
            hunter.searches.scope = scope;
            hunter.times.detecting += begun.elapsed();
        }
        WorkItem::Execute(_) => hunter.times.detecting += begun.elapsed(),
        WorkItem::Random(_) => hunter.times.random += begun.elapsed(),
        _ => {}
    }
    Ok(results)
}

/// Tries to prove the possible bugs that the runs of a batch have shown. If the batch was not finished, the hunt then ends.
pub(super) fn prove_after_batch(hunter: &mut HuntState<'_>, batch: &WorkBatch, results: &[ItemResult]) -> StepResult {
    prove_pending_bugs(hunter)?;
    (results.len() == batch.items.len())
        .then_some(())
        .ok_or(EarlyExit::Stopped)
}

fn has_misuse_or_uaf(records: &Records) -> bool {
    let has_uses = !records.freed_uses.is_empty() || records.freed_twice;
    has_uses || !records.misuses.is_empty()
}

fn run_item(
    executor: Executor<'_>,
    item: &WorkItem,
    plan: &Plan,
    examined: &Examined,
) -> Result<BatchItemResult, RunError> {
    let done = |made: Detection| BatchItemResult::Detection(made.into());
    match item {
        WorkItem::Detect { passes, .. } => Detection::run(executor, plan.clone(), *passes, examined).map(done),
        // This search is for the races that need a stale read, so a run without one gets no second run.
        WorkItem::StaleReads { .. } => match Detection::flag_racy_memory(executor, plan.clone(), true)? {
            made if choices(&made.first).is_empty() => Ok(done(made)),
            made => made
                .make_remaining_detection_runs(executor, Passes::ReadsFrom, examined)
                .map(done),
        },
        WorkItem::Execute(job) => scripted::run_exhaustive_job(executor, plan, job, &Examined::default())
            .map(|made| BatchItemResult::Execution(made.into())),
        WorkItem::FreedUses(..) | WorkItem::Random(_) | WorkItem::Try { .. } => {
            Ok((executor.try_run(plan)?).map_or(BatchItemResult::NoRuntime, |run| BatchItemResult::Run(run.into())))
        }
    }
}

fn run_items_in_parallel<'b>(hunter: &mut HuntState<'_>, batch: &'b WorkBatch) -> Vec<ExecutedItem<'b>> {
    let job = |item| {
        let plan = plans::plan_for_item(hunter, item);
        // The exhaustive search is stored as it stands.
        let key = (!matches!(item, WorkItem::Execute(_))).then(|| {
            let item = postcard::to_vec(item).unwrap_or_default();
            Fnv::default().bytes(&plan.encode()).bytes(&item).number()
        });
        (
            item,
            plan,
            key,
            key.and_then(|key| hunter.searches.journal.look_up_result(key)),
        )
    };
    let jobs = batch.items.iter().map(job).collect();
    let (runner, searches, none) = (&hunter.runner, &hunter.searches, Examined::default());
    // Runs with detection leave time for examining what they showed.
    let _limit = (!matches!(batch.items[0], WorkItem::Random(_))).then(|| runner.reserve_proof_time());
    let examined = match batch.items[0] {
        WorkItem::Detect { samples: true, .. } => &searches.examined,
        WorkItem::StaleReads { .. } => &searches.examined_when_stale,
        _ => &none,
    };
    let (flagged, usual) = (&searches.flagged, &runner.baseline.run);
    let has_sign = |run: &Run| has_misuse_or_uaf(&run.records) || failure_lines(run).len() > failure_lines(usual).len();
    let has_conflict =
        |run: &Run| (run.records.suspicions.iter().flatten()).any(|conflict| !flagged.contains(conflict));
    let (executor, stop) = (runner.executor(), runner.stop_checker());
    executor.map(
        hunter.options.jobs,
        jobs,
        &stop,
        |executor, (item, plan, key, recalled)| {
            let account = Account::with_first_run_limit(batch.limit);
            let executor = executor.with_cost_account(&account);
            let make = || run_item(executor, item, &plan, examined);
            let done = match recalled.map_or_else(make, |result: ReusableRunResult| {
                Ok(BatchItemResult::Recalled(result.into()))
            }) {
                // Nothing that a run has shown is lost. A conflict needs no more of it, and the rest may be a long hang.
                Err(RunError::Cut(run))
                    if has_conflict(&run) && !has_sign(&run) && matches!(item, WorkItem::Detect { .. }) =>
                {
                    let mut part = plan.clone();
                    part.extension.second.max_steps = run.records.counts().steps.max(1);
                    Detection::run(executor, part, Passes::ReadsFrom, examined)
                        .map(|made| BatchItemResult::BeforeCut(made.into()))
                }
                Err(RunError::Cut(run)) if has_conflict(&run) || has_sign(&run) => make(),
                Err(RunError::Cut(_)) => Ok(BatchItemResult::Cut),
                done => done,
            };
            (item, plan, key, done, account.total_cost())
        },
    )
}

fn process_results(hunter: &mut HuntState<'_>, made: Vec<ExecutedItem<'_>>) -> StepResult<Vec<ItemResult>> {
    let (is_out_of_time, mut results) = (hunter.runner.stage.stopped(), Vec::new());
    for (item, plan, key, done, cost) in made {
        let (mut result, must_repeat) = match process_result(hunter, (item, &plan), done?, is_out_of_time) {
            Err(EarlyExit::Stopped) => break,
            taken => taken?,
        };
        result.observation.cost += cost;
        let (end, searches) = (result.observation.run.end, &mut hunter.searches);
        // A run that the budget stopped is still to be made.
        if end == RunEnd::Stopped && is_out_of_time {
            break;
        }
        if let Some(key) = key.filter(|_| end != RunEnd::Cut) {
            (searches.journal).record_result(key, (!must_repeat && end != RunEnd::Stopped).then_some(&result));
        }
        searches.flagged.extend(&result.suspicions);
        match item {
            WorkItem::StaleReads { .. } => searches.examined_when_stale.count_flagged_accesses(&result.suspicions),
            WorkItem::Detect { samples: true, .. } => searches.examined.count_flagged_accesses(&result.suspicions),
            _ => {}
        }
        results.push(result.observation);
    }
    Ok(results)
}

/// Whether a run failed, was stopped, or showed a misuse or use after free, so that a resumed search must make it again.
fn must_be_rerun(hunter: &HuntState<'_>, run: &Run) -> bool {
    let outcome = Outcome::of(run);
    has_misuse_or_uaf(&run.records) || hunter.runner.judge().failure_of_run(run).is_some() || outcome.inconclusive()
}

/// Processes the result of one batch item. Returns it, and whether a later search that resumes this one must make its run again.
fn process_result(
    hunter: &mut HuntState<'_>,
    (item, plan): (&WorkItem, &Plan),
    done: BatchItemResult,
    is_out_of_time: bool,
) -> StepResult<(ReusableRunResult, bool)> {
    let mut result = ReusableRunResult::default();
    let must_repeat = match done {
        BatchItemResult::NoRuntime => true,
        BatchItemResult::Cut => {
            result.observation.run.end = RunEnd::Cut;
            true
        }
        BatchItemResult::BeforeCut(detection) => {
            result.observation = intake::on_detection(hunter, *detection)?;
            result.observation.run.end = RunEnd::Cut;
            true
        }
        BatchItemResult::Recalled(recalled) => {
            hunter.phase.schedules += u32::from(matches!(item, WorkItem::Detect { .. }));
            result = *recalled;
            false
        }
        BatchItemResult::Execution(made) if made.0.was_first_run_stopped() && is_out_of_time => {
            return Err(EarlyExit::Stopped);
        }
        BatchItemResult::Execution(made) => {
            let (detection, mut expansion) = *made;
            hunter.phase.know(&detection.first);
            expansion.roles =
                scripted::classify_new_operations(&detection.first, &hunter.phase.sites, &mut hunter.searches.roles);
            expansion.has_failed = intake::on_exhaustive_run(hunter, detection)?;
            result.observation.expansion = Some(expansion);
            true
        }
        BatchItemResult::Detection(detection) if matches!(item, WorkItem::StaleReads { .. }) => {
            let has_new_race;
            (result.suspicions, has_new_race) = intake::on_stale_read_run(hunter, &detection)?;
            result.observation.run = summary::summarise_run(&detection.first);
            result.observation.run.processes.clear();
            has_new_race || detection.runs().any(|run| must_be_rerun(hunter, run))
        }
        BatchItemResult::Detection(detection) => {
            let state = |HuntState { phase, .. }: &HuntState<'_>| {
                let all = &phase.candidates;
                let candidates = (all.len(), all.revision(), all.has_ordered());
                (candidates, phase.cycle_revision, phase.sampled, phase.limits.clone())
            };
            let (before, is_eventful) = (state(hunter), detection.runs().any(|run| must_be_rerun(hunter, run)));
            result.suspicions = detection.first_run_of_last_pass().records.suspicions.concat();
            result.observation = intake::on_detection(hunter, *detection)?;
            is_eventful || result.observation.news > 0 || before != state(hunter)
        }
        BatchItemResult::Run(run) => {
            let had_passing = hunter.ledger.passing_proof.is_some();
            result.observation = intake::on_run_without_detection(hunter, plan, &run)?;
            if let WorkItem::FreedUses(..) = item {
                result.observation.run.processes.clear();
            }
            must_be_rerun(hunter, &run) || had_passing != hunter.ledger.passing_proof.is_some()
        }
    };
    Ok((result, must_repeat))
}
