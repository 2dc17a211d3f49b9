//! Makes the runs of a planner's batch in parallel, and processes their results in order.

use super::hunter::{Flow, Halt, Hunter};
use super::prove::prove;
use super::{baseline_runs, directed, intake, plans};
use crate::predict::detection::{Detection, Examined, Passes};
use crate::program::hash::Fnv;
use crate::search::journal::Uneventful;
use crate::search::{scripted, summary};
use deadheat_confirm::failed_checks::announced;
use deadheat_confirm::weak::choices;
use deadheat_confirm::{Account, Executor, Outcome, Records, Run, RunError};
use deadheat_dpor::Expansion;
use deadheat_planner::{Batch, Cost, Item, Observation, RunEnd};
use deadheat_wire::plan::Plan;
use std::time::Instant;

/// The result of executing one item of a batch.
enum Done {
    /// The result was taken from the journal, because an earlier hunt made the same run.
    Recalled(Box<Uneventful>),
    Detection(Box<Detection>),
    /// The beginning of a detection run that was cut off at its cost limit after it had flagged a new conflict.
    BeforeCut(Box<Detection>),
    Execution(Box<(Detection, Expansion)>),
    Run(Box<Run>),
    /// The program ended before the runtime began.
    NoRuntime,
    Cut,
}

/// An executed batch item with its plan, its key in the journal, its result and its cost.
type Made<'b> = (&'b Item, Plan, Option<u64>, Result<Done, RunError>, Cost);

/// Executes the items of a batch. Returns the results of the completed items, which are a prefix of the batch.
pub(super) fn execute(hunter: &mut Hunter<'_>, batch: &Batch) -> Flow<Vec<Observation>> {
    let activity = match batch.items[0] {
        Item::Detect { .. } | Item::FreedUses(..) | Item::Execute(_) => "detecting",
        Item::Try { .. } => "confirming",
        Item::Random(_) => "random schedules",
        Item::StaleReads { .. } => "reading stale values",
    };
    hunter.go_on(false, activity)?;
    if let Item::Try { .. } = batch.items[0] {
        let cost = baseline_runs::ensure(hunter, false)?;
        hunter.purse.pay(if batch.is_proof { 0 } else { cost });
        return Ok(directed::direct(hunter, batch));
    }
    if let (Item::Execute(_), Some(executions)) = (&batch.items[0], hunter.searches.planner.executions()) {
        hunter.progress.executions(&executions, hunter.runner.stage.runs());
    }
    let begun = Instant::now();
    let made = make(hunter, batch);
    let results = take_in(hunter, made)?;
    match batch.items[0] {
        Item::Detect { scope, .. } => {
            hunter.searches.scope = scope;
            hunter.times.detecting += begun.elapsed();
        }
        Item::Execute(_) => hunter.times.detecting += begun.elapsed(),
        Item::Random(_) => hunter.times.random += begun.elapsed(),
        _ => {}
    }
    Ok(results)
}

/// Proves what the runs of a batch have shown. If the batch was not finished, the hunt then ends.
pub(super) fn follow_up(hunter: &mut Hunter<'_>, batch: &Batch, results: &[Observation]) -> Flow {
    prove(hunter)?;
    (results.len() == batch.items.len()).then_some(()).ok_or(Halt::Stopped)
}

fn has_sightings(records: &Records) -> bool {
    let has_uses = !records.freed_uses.is_empty() || records.freed_twice;
    has_uses || !records.misuses.is_empty()
}

fn run(executor: Executor<'_>, item: &Item, plan: &Plan, examined: &Examined) -> Result<Done, RunError> {
    let done = |made: Detection| Done::Detection(made.into());
    match item {
        Item::Detect { passes, .. } => Detection::run(executor, plan.clone(), *passes, examined).map(done),
        // This search is for the races that need a stale read, so a run without one gets no second run.
        Item::StaleReads { .. } => match Detection::first_run(executor, plan.clone(), true)? {
            made if choices(&made.first).is_empty() => Ok(done(made)),
            made => made.finish(executor, Passes::ReadsFrom, examined).map(done),
        },
        Item::Execute(job) => {
            scripted::run(executor, plan, job, &Examined::default()).map(|made| Done::Execution(made.into()))
        }
        Item::FreedUses(..) | Item::Random(_) | Item::Try { .. } => {
            Ok((executor.try_run(plan)?).map_or(Done::NoRuntime, |run| Done::Run(run.into())))
        }
    }
}

fn make<'b>(hunter: &mut Hunter<'_>, batch: &'b Batch) -> Vec<Made<'b>> {
    let job = |item| {
        let plan = plans::plan(hunter, item);
        // The exhaustive search is stored as it stands.
        let key = (!matches!(item, Item::Execute(_))).then(|| {
            let item = postcard::to_vec(item).unwrap_or_default();
            Fnv::default().bytes(&plan.encode()).bytes(&item).number()
        });
        (item, plan, key, key.and_then(|key| hunter.searches.journal.recall(key)))
    };
    let jobs = batch.items.iter().map(job).collect();
    let (runner, searches, none) = (&hunter.runner, &hunter.searches, Examined::default());
    // Runs with detection leave time for examining what they showed.
    let _limit = (!matches!(batch.items[0], Item::Random(_))).then(|| runner.leave_reserve());
    let examined = match batch.items[0] {
        Item::Detect { samples: true, .. } => &searches.examined,
        Item::StaleReads { .. } => &searches.examined_when_stale,
        _ => &none,
    };
    let (flagged, usual) = (&searches.flagged, &runner.baseline.run);
    let has_sign = |run: &Run| has_sightings(&run.records) || announced(run).len() > announced(usual).len();
    let has_conflict =
        |run: &Run| (run.records.suspicions.iter().flatten()).any(|conflict| !flagged.contains(conflict));
    let (executor, stop) = (runner.executor(), runner.stopper());
    executor.map(
        hunter.options.jobs,
        jobs,
        &stop,
        |executor, (item, plan, key, recalled)| {
            let account = Account::with_limit(batch.limit);
            let executor = executor.charging(&account);
            let make = || run(executor, item, &plan, examined);
            let done = match recalled.map_or_else(make, |result: Uneventful| Ok(Done::Recalled(result.into()))) {
                // Nothing that a run has shown is lost. A conflict needs no more of it, and the rest may be a long hang.
                Err(RunError::Cut(run))
                    if has_conflict(&run) && !has_sign(&run) && matches!(item, Item::Detect { .. }) =>
                {
                    let mut part = plan.clone();
                    part.extension.second.max_steps = run.records.counts().steps.max(1);
                    Detection::run(executor, part, Passes::ReadsFrom, examined).map(|made| Done::BeforeCut(made.into()))
                }
                Err(RunError::Cut(run)) if has_conflict(&run) || has_sign(&run) => make(),
                Err(RunError::Cut(_)) => Ok(Done::Cut),
                done => done,
            };
            (item, plan, key, done, account.spent())
        },
    )
}

fn take_in(hunter: &mut Hunter<'_>, made: Vec<Made<'_>>) -> Flow<Vec<Observation>> {
    let (is_out_of_time, mut results) = (hunter.runner.stage.stopped(), Vec::new());
    for (item, plan, key, done, cost) in made {
        let (mut result, must_repeat) = match take_one(hunter, (item, &plan), done?, is_out_of_time) {
            Err(Halt::Stopped) => break,
            taken => taken?,
        };
        result.observation.cost += cost;
        let (end, searches) = (result.observation.run.end, &mut hunter.searches);
        // A run that the budget stopped is still to be made.
        if end == RunEnd::Stopped && is_out_of_time {
            break;
        }
        if let Some(key) = key.filter(|_| end != RunEnd::Cut) {
            (searches.journal).record(key, (!must_repeat && end != RunEnd::Stopped).then_some(&result));
        }
        searches.flagged.extend(&result.suspicions);
        match item {
            Item::StaleReads { .. } => searches.examined_when_stale.add(&result.suspicions),
            Item::Detect { samples: true, .. } => searches.examined.add(&result.suspicions),
            _ => {}
        }
        results.push(result.observation);
    }
    Ok(results)
}

/// Whether a run failed, was stopped, or showed a misuse or use after free, so that a continuing hunt must repeat it.
fn is_eventful(hunter: &Hunter<'_>, run: &Run) -> bool {
    let outcome = Outcome::of(run);
    has_sightings(&run.records) || hunter.runner.judge().harm(run).is_some() || outcome.inconclusive()
}

/// Processes the result of one batch item. Returns it, and whether a hunt that continues this one must repeat its run.
fn take_one(
    hunter: &mut Hunter<'_>,
    (item, plan): (&Item, &Plan),
    done: Done,
    is_out_of_time: bool,
) -> Flow<(Uneventful, bool)> {
    let mut result = Uneventful::default();
    let must_repeat = match done {
        Done::NoRuntime => true,
        Done::Cut => {
            result.observation.run.end = RunEnd::Cut;
            true
        }
        Done::BeforeCut(detection) => {
            result.observation = intake::detection(hunter, *detection)?;
            result.observation.run.end = RunEnd::Cut;
            true
        }
        Done::Recalled(recalled) => {
            hunter.phase.schedules += u32::from(matches!(item, Item::Detect { .. }));
            result = *recalled;
            false
        }
        Done::Execution(made) if made.0.was_stopped() && is_out_of_time => return Err(Halt::Stopped),
        Done::Execution(made) => {
            let (detection, mut expansion) = *made;
            hunter.phase.know(&detection.first);
            expansion.roles = scripted::new_roles(&detection.first, &hunter.phase.sites, &mut hunter.searches.roles);
            expansion.has_failed = intake::execution(hunter, detection)?;
            result.observation.expansion = Some(expansion);
            true
        }
        Done::Detection(detection) if matches!(item, Item::StaleReads { .. }) => {
            let has_new_race;
            (result.suspicions, has_new_race) = intake::stale_run(hunter, &detection)?;
            result.observation.run = summary::of(&detection.first);
            result.observation.run.processes.clear();
            has_new_race || detection.runs().any(|run| is_eventful(hunter, run))
        }
        Done::Detection(detection) => {
            let state = |Hunter { phase, .. }: &Hunter<'_>| {
                let all = &phase.candidates;
                let candidates = (all.len(), all.revision(), all.has_ordered());
                (candidates, phase.cycle_revision, phase.sampled, phase.limits.clone())
            };
            let (before, is_eventful) = (state(hunter), detection.runs().any(|run| is_eventful(hunter, run)));
            result.suspicions = detection.decisive().records.suspicions.concat();
            result.observation = intake::detection(hunter, *detection)?;
            is_eventful || result.observation.news > 0 || before != state(hunter)
        }
        Done::Run(run) => {
            let had_passing = hunter.ledger.passing_proof.is_some();
            result.observation = intake::plain_run(hunter, plan, &run)?;
            if let Item::FreedUses(..) = item {
                result.observation.run.processes.clear();
            }
            is_eventful(hunter, &run) || had_passing != hunter.ledger.passing_proof.is_some()
        }
    };
    Ok((result, must_repeat))
}
