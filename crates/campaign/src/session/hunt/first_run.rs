//! The first race detection run, which stands in for the runs under the default schedule until a failure must be compared with them.

use super::hunter::{EarlyExit, HuntState, StepResult};
use super::runner::{BaselineSource, DEFAULT_TIMEOUT, test_timeout};
use super::{baseline_runs, intake, predictions};
use crate::options::{HuntError, PreviousRun};
use crate::predict::detection::{self, Detection, Examined, Passes};
use crate::search::summary;
use deadheat_confirm::hang::PATIENCE;
use deadheat_confirm::log::Log;
use deadheat_confirm::stall::is_stalled_failure;
use deadheat_confirm::{Baseline, Executor, Outcome, Run, RunError, Stage};
use deadheat_planner::{EnabledSearches, PauseSchedule, Planner, ProgramTraits, RunEnd, RunSummary, Scope};
use deadheat_wire::extension::Ending;
use deadheat_wire::plan::Policy;
use std::time::Instant;

/// Makes a test's first detection run as its hunt would. The run is ended after `max_steps` scheduling points, if that is given.
pub(in crate::session) fn first_detection(
    stage: &Stage,
    has_harness_thread: bool,
    scope: Scope,
    max_steps: Option<u64>,
) -> Result<Detection, RunError> {
    // A stress test that yields looks like a partial deadlock until it ends, and it takes many long runs to correct that mistake.
    let ending = Ending::Expected {
        virtual_ns: 0,
        patience: PATIENCE,
    };
    let mut plan = scope.apply_step_limit(detection::plan(Policy::Fifo).with_ending(ending));
    let of_scope = plan.extension.second.max_steps;
    plan.extension.second.max_steps = max_steps.unwrap_or(of_scope);
    plan.extension.third.has_harness_thread = has_harness_thread;
    let mut detection = Detection::flag_racy_memory(
        stage.executor(),
        PauseSchedule::for_first_run().apply_to_plan(&plan),
        true,
    )?;
    // A run that has ended before the bound did not need it.
    if !detection.first.records.reached_bound() {
        detection.plan.extension.second.max_steps = of_scope;
    }
    Ok(detection)
}

/// Fails if the program has no instrumented code and its complete run loaded no instrumented library or extension either.
pub(in crate::session) fn require_sites(stage: &Stage, run: &Run) -> Result<(), deadheat_confirm::ProgramError> {
    if stage.program.is_python() && run.records.modules.len() < 2 && Outcome::of(run) == Outcome::Exit(0) {
        return Err(deadheat_confirm::ProgramError::NoExtension);
    }
    match run.records.has_sites() || Outcome::of(run).inconclusive() || stage.program.check()?.has_sites {
        true => Ok(()),
        false => Err(deadheat_confirm::ProgramError::NoSites(stage.program.file.clone())),
    }
}

/// Whether this first detection run can stand in for the default-schedule runs: it did not fail, and showed nothing that they must explain.
pub(in crate::session) fn is_usable(run: &Run) -> bool {
    let (outcome, records) = (Outcome::of(run), &run.records);
    let has_passed = outcome == Outcome::Exit(0) && records.ended.is_some() && !records.has_stalled();
    outcome.inconclusive() || has_passed && records.misuses.is_empty() && records.freed_uses.is_empty()
}

/// Makes the first detection run over `scope` (all or part of the program's run), unless a suite has `given` it. If the run fails, runs
/// under the default schedule determine how the program is to be run, and the detection run is made again.
pub(super) fn run_first_detection(hunter: &mut HuntState<'_>, scope: Scope, given: Option<Detection>) -> StepResult {
    if hunter.options.client.is_some() {
        baseline_runs::ensure_baseline(hunter, true)?;
    }
    let scope = if hunter.runner.has_baseline() {
        Scope::Whole
    } else {
        scope
    };
    if !try_first_detection(hunter, scope, given)? {
        baseline_runs::ensure_baseline(hunter, true)?;
        try_first_detection(hunter, Scope::Whole, None)?;
    }
    Ok(())
}

/// The extent of the first run: limited in steps, in case the program never ends. A suite's test is expected to end, and runs whole.
pub(super) fn first_run_scope(hunter: &HuntState<'_>, given: Option<&Detection>) -> Scope {
    match given.is_some_and(|given| given.first.records.reached_bound()) || !hunter.runner.deadlines.is_in_suite {
        true => Scope::Probe,
        false => Scope::Whole,
    }
}

/// Makes the runs under the default schedule, without race detection, in place of a first detection run.
pub(super) fn run_baseline_as_first_run(hunter: &mut HuntState<'_>) -> StepResult {
    baseline_runs::ensure_baseline(hunter, true)?;
    record_first_run(
        hunter,
        Scope::Whole,
        summary::summarise_run(&hunter.runner.baseline.run),
    );
    Ok(())
}

/// Makes one detection run under the default schedule, without the second run that lists the racing statements.
pub(super) fn detect_default_run(
    hunter: &HuntState<'_>,
    executor: Executor<'_>,
    scope: Scope,
) -> Result<Detection, RunError> {
    let mut bounds = hunter.runner.rules.plan.clone();
    if hunter.runner.basis == BaselineSource::Nothing {
        bounds = bounds.with_ending(Ending::after(0));
    }
    let plan = PauseSchedule::for_first_run().apply_to_plan(&scope.apply_step_limit(hunter.phase.plan(&bounds)));
    let _limit = hunter.runner.reserve_proof_time();
    Detection::flag_racy_memory(executor, plan, hunter.depth.passes == Passes::ReadsFrom)
}

/// Makes and processes the first detection run. Returns false if it fails before the default-schedule runs without detection were made.
fn try_first_detection(hunter: &mut HuntState<'_>, scope: Scope, given: Option<Detection>) -> StepResult<bool> {
    hunter.begin_step(true, "detecting")?;
    let (begun, log, stage) = (Instant::now(), Log::default(), &hunter.runner.stage);
    // Only the user's limit and the total budget stop this run.
    let usual = match hunter.runner.deadlines.is_in_suite {
        true => test_timeout(),
        false => DEFAULT_TIMEOUT,
    };
    stage.set_limit(hunter.options.limit.unwrap_or(usual));
    let detection = given.map_or_else(|| detect_default_run(hunter, stage.executor().logging(&log), scope), Ok)?;
    let (first, outcome) = (&detection.first, Outcome::of(&detection.first));
    require_sites(stage, first)?;
    stage.know_modules(&first.records.modules);
    let mut entries = log.take();
    if !outcome.inconclusive() {
        hunter.runner.longest_run = hunter.runner.longest_run.max(first.elapsed);
    }
    if !hunter.runner.has_baseline() {
        if hunter.runner.stage.interrupted() {
            return Err(HuntError::Interrupted.into());
        }
        hunter.first.detection = Some(PreviousRun::of(first, &hunter.runner.stage, 0));
        if !is_usable(first) {
            // The failure may rest on a wrong assumption about the program's end.
            entries.sightings.retain(|sighting| sighting.sign.failure().is_none());
            hunter.runner.log.append_entries(entries);
            hunter.first.summary = summary::summarise_run(first);
            return Ok(false);
        }
        hunter.first.has_passed = !outcome.inconclusive();
        let baseline = Baseline::assumed(hunter.runner.executor(), first);
        baseline_runs::set_baseline(hunter, baseline, BaselineSource::FirstRun, None)?;
    }
    hunter.runner.log.append_entries(entries);
    hunter.first.failure = Some(outcome).filter(|outcome| outcome.as_harm().is_some() && !is_stalled_failure(first));
    let limit = hunter.runner.reserve_proof_time();
    let finished =
        detection.make_remaining_detection_runs(hunter.runner.executor(), hunter.depth.passes, &Examined::default());
    drop(limit);
    let taken = finished.and_then(|detection| intake::on_detection(hunter, detection));
    hunter.times.detecting += begun.elapsed();
    let run = hunter
        .notes
        .ok_or_record(taken.map(Some))
        .ok_or(EarlyExit::Stopped)?
        .run;
    hunter.runner.set_run_time_limit();
    record_first_run(
        hunter,
        if run.end == RunEnd::Bounded {
            scope
        } else {
            Scope::Whole
        },
        run,
    );
    Ok(true)
}

fn record_first_run(hunter: &mut HuntState<'_>, scope: Scope, run: RunSummary) {
    if !hunter.searches.has_beginning {
        let first = (Scope::Whole, &run);
        hunter.searches.planner = Planner::new(
            &hunter.settings,
            EnabledSearches::Candidates,
            ProgramTraits::default(),
            first,
            None,
        );
    }
    (hunter.first.scope, hunter.first.summary, hunter.searches.scope) = (scope, run, scope);
    predictions::add_predicted_races(hunter, false);
    let races = hunter.ledger.races.iter_mut().map(|claim| &mut claim.about);
    races.for_each(|race| race.is_of_first_run |= !race.candidate.is_ordered);
}
