//! The first detection run, which replaces the baseline runs (default schedule) until a failure must be compared with them.

use super::hunter::{Flow, Halt, Hunter};
use super::runner::{Basis, DEFAULT_TIMEOUT, test_timeout};
use super::{baseline_runs, intake, predictions};
use crate::options::{HuntError, PreviousRun};
use crate::predict::detection::{self, Detection, Examined, Passes};
use crate::search::summary;
use deadheat_confirm::hang::PATIENCE;
use deadheat_confirm::log::Log;
use deadheat_confirm::stall::is_stalled_failure;
use deadheat_confirm::{Baseline, Executor, Outcome, Run, RunError, Stage};
use deadheat_planner::{Planner, Reach, RunEnd, RunSummary, Schedule, Scope, Traits};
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
    let mut plan = scope.apply(detection::plan(Policy::Fifo).with_ending(ending));
    let of_scope = plan.extension.second.max_steps;
    plan.extension.second.max_steps = max_steps.unwrap_or(of_scope);
    plan.extension.third.has_harness_thread = has_harness_thread;
    let mut detection = Detection::first_run(stage.executor(), Schedule::first().apply(&plan), true)?;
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

/// Whether a hunt can use this first run without baseline runs: it did not fail, and showed nothing that those must explain.
pub(in crate::session) fn is_usable(run: &Run) -> bool {
    let (outcome, records) = (Outcome::of(run), &run.records);
    let has_passed = outcome == Outcome::Exit(0) && records.ended.is_some() && !records.has_stalled();
    outcome.inconclusive() || has_passed && records.misuses.is_empty() && records.freed_uses.is_empty()
}

/// Makes the first detection run in this scope, unless a suite has `given` it. If the run fails, the baseline runs determine how the
/// program is to be run, and the detection run is made again.
pub(super) fn detect(hunter: &mut Hunter<'_>, scope: Scope, given: Option<Detection>) -> Flow {
    if hunter.options.client.is_some() {
        baseline_runs::ensure(hunter, true)?;
    }
    let scope = if hunter.runner.has_baseline() {
        Scope::Whole
    } else {
        scope
    };
    if !try_to_detect(hunter, scope, given)? {
        baseline_runs::ensure(hunter, true)?;
        try_to_detect(hunter, Scope::Whole, None)?;
    }
    Ok(())
}

/// The scope of the first run: bounded in steps, in case the program never ends. A suite's test is expected to end, and runs whole.
pub(super) fn probing_scope(hunter: &Hunter<'_>, given: Option<&Detection>) -> Scope {
    match given.is_some_and(|given| given.first.records.reached_bound()) || !hunter.runner.deadlines.is_in_suite {
        true => Scope::Probe,
        false => Scope::Whole,
    }
}

/// Makes the baseline runs in place of a first detection run.
pub(super) fn skip_detection(hunter: &mut Hunter<'_>) -> Flow {
    baseline_runs::ensure(hunter, true)?;
    set_first(hunter, Scope::Whole, summary::of(&hunter.runner.baseline.run));
    Ok(())
}

/// Makes one detection run under the default schedule, without the second run that lists the racing statements.
pub(super) fn default_run(hunter: &Hunter<'_>, executor: Executor<'_>, scope: Scope) -> Result<Detection, RunError> {
    let mut bounds = hunter.runner.rules.plan.clone();
    if hunter.runner.basis == Basis::Nothing {
        bounds = bounds.with_ending(Ending::after(0));
    }
    let plan = Schedule::first().apply(&scope.apply(hunter.phase.plan(&bounds)));
    let _limit = hunter.runner.leave_reserve();
    Detection::first_run(executor, plan, hunter.depth.passes == Passes::ReadsFrom)
}

/// Makes and processes the first detection run. Returns false if it fails before the baseline runs were made.
fn try_to_detect(hunter: &mut Hunter<'_>, scope: Scope, given: Option<Detection>) -> Flow<bool> {
    hunter.go_on(true, "detecting")?;
    let (begun, log, stage) = (Instant::now(), Log::default(), &hunter.runner.stage);
    // Only the user's limit and the total budget stop this run.
    let usual = match hunter.runner.deadlines.is_in_suite {
        true => test_timeout(),
        false => DEFAULT_TIMEOUT,
    };
    stage.set_limit(hunter.options.limit.unwrap_or(usual));
    let detection = given.map_or_else(|| default_run(hunter, stage.executor().logging(&log), scope), Ok)?;
    let (first, outcome) = (&detection.first, Outcome::of(&detection.first));
    require_sites(stage, first)?;
    stage.know_modules(&first.records.modules);
    let mut entries = log.take();
    if !outcome.inconclusive() {
        hunter.runner.longest = hunter.runner.longest.max(first.elapsed);
    }
    if !hunter.runner.has_baseline() {
        if hunter.runner.stage.interrupted() {
            return Err(HuntError::Interrupted.into());
        }
        hunter.first.detection = Some(PreviousRun::of(first, &hunter.runner.stage, 0));
        if !is_usable(first) {
            // The failure may rest on a wrong assumption about the program's end.
            entries.sightings.retain(|sighting| sighting.sign.end().is_none());
            hunter.runner.log.append(entries);
            hunter.first.summary = summary::of(first);
            return Ok(false);
        }
        hunter.first.has_passed = !outcome.inconclusive();
        let baseline = Baseline::assumed(hunter.runner.executor(), first);
        baseline_runs::adopt(hunter, baseline, Basis::FirstRun, None)?;
    }
    hunter.runner.log.append(entries);
    hunter.first.failure = Some(outcome).filter(|outcome| outcome.as_harm().is_some() && !is_stalled_failure(first));
    let limit = hunter.runner.leave_reserve();
    let finished = detection.finish(hunter.runner.executor(), hunter.depth.passes, &Examined::default());
    drop(limit);
    let taken = finished.and_then(|detection| intake::detection(hunter, detection));
    hunter.times.detecting += begun.elapsed();
    let run = hunter.notes.or_default(taken.map(Some)).ok_or(Halt::Stopped)?.run;
    hunter.runner.limit_runs();
    set_first(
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

fn set_first(hunter: &mut Hunter<'_>, scope: Scope, run: RunSummary) {
    if !hunter.searches.has_beginning {
        let first = (Scope::Whole, &run);
        hunter.searches.planner = Planner::new(&hunter.settings, Reach::Candidates, Traits::default(), first, None);
    }
    (hunter.first.scope, hunter.first.summary, hunter.searches.scope) = (scope, run, scope);
    predictions::add_races(hunter, false);
    let races = hunter.ledger.races.iter_mut().map(|claim| &mut claim.about);
    races.for_each(|race| race.is_of_first_run |= !race.candidate.is_ordered);
}
