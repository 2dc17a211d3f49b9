//! Makes the baseline runs: runs under the default schedule, with which failures are compared and which configure all further runs.

use super::hunter::{EarlyExit, HuntState, StepResult};
use super::runner::BaselineSource;
use crate::budget::time_reserved_for_confirmation;
use crate::options::HuntError;
use crate::predict::detection;
use deadheat_confirm::log::{Log, PassingRuns};
use deadheat_confirm::sign::Sign;
use deadheat_confirm::{Account, Baseline, Executor, Outcome, RunError};
use deadheat_planner::Cost;
use deadheat_wire::plan::Policy;
use std::time::Instant;

/// A native run really sleeps, so an optional native run is made only if the program sleeps for less than this.
const MAX_NATIVE_SLEEP_NS: u64 = 50_000_000;

/// Makes the baseline runs (under the default schedule), unless they were already made. Returns their cost.
pub(super) fn ensure_baseline(hunter: &mut HuntState<'_>, is_urgent: bool) -> StepResult<Cost> {
    if hunter.runner.has_baseline() {
        return Ok(0);
    }
    hunter.begin_step(is_urgent, "running the default schedule")?;
    let (begun, account) = (Instant::now(), Account::default());
    run_and_adopt_baseline(hunter, &account)?;
    hunter.times.baseline += begun.elapsed();
    if !hunter.runner.has_baseline() {
        return Err(EarlyExit::Stopped);
    }
    hunter.runner.set_deadline(is_urgent);
    Ok(account.total_cost())
}

/// Makes the default-schedule runs. If the budget ends meanwhile, a first detection run that passed or found candidates replaces them.
fn run_and_adopt_baseline(hunter: &mut HuntState<'_>, account: &Account) -> Result<(), HuntError> {
    let (runner, log) = (&hunter.runner, Log::default());
    let (stage, is_assumed) = (&runner.stage, runner.basis == BaselineSource::FirstRun);
    stage.set_limit(hunter.options.limit.unwrap_or(runner.max_run_duration()));
    let reserve = time_reserved_for_confirmation(runner.time_budget().unwrap_or_default());
    stage.set_deadline((runner.deadlines.current).and_then(|deadline| deadline.checked_sub(reserve)));
    let baseline = make_baseline_runs(hunter, stage.executor().logging(&log).with_cost_account(account))?;
    if stage.interrupted() && !is_assumed {
        return Err(HuntError::Interrupted);
    }
    // The first of these runs may rest on a wrong assumption about the program's end, so only the failure of the last one counts.
    let mut entries = log.take();
    entries
        .sightings
        .retain(|sighting| !matches!(sighting.sign, Sign::Failure(..)));
    entries.sightings.iter_mut().for_each(|sighting| sighting.first_run = 0);
    (entries.runs, entries.passed) = (
        Outcome::of(&baseline.run).as_harm().is_some().into(),
        PassingRuns::default(),
    );
    runner.log.append_entries(entries);
    runner.log.submit(&baseline.fifo_plan, &baseline.run);

    let (stopped, all) = baseline.endless();
    let is_alone = (baseline.run.records.ended.as_ref()).is_some_and(|ended| ended.threads == 1);
    let has_result = hunter.first.has_passed && !runner.baseline.is_bounded() || !hunter.phase.candidates.is_empty();
    let endless = match () {
        () if stopped > 0 && stage.stopped() && is_assumed && has_result => {
            hunter.ledger.stopped_runs += 1;
            hunter.first.is_out_of_time = true;
            return Ok(());
        }
        () if stopped > 0 && stage.stopped() => Some(HuntError::Spent),
        () if stopped == all || baseline.is_bounded() && is_alone => Some(HuntError::Endless(stage.limit())),
        () => None,
    };
    hunter.runner.longest_run = hunter.runner.longest_run.max(baseline.elapsed);
    set_baseline(hunter, baseline, BaselineSource::BaselineRuns, endless)?;
    count_native_failures(hunter)?;
    hunter.runner.set_run_time_limit();
    Ok(())
}

fn make_baseline_runs(hunter: &HuntState<'_>, executor: Executor<'_>) -> Result<Baseline, RunError> {
    let (runner, options, is_cheap) = (&hunter.runner, hunter.options, !hunter.first.are_runs_costly());
    let must_end = runner.deadlines.is_in_suite || options.test.is_some();
    // What an oracle has against a native run, it has against any.
    if hunter.first.has_passed && options.oracle.is_empty() {
        let ended = runner.baseline.run.records.ended.as_ref();
        let sleeps = ended.is_none_or(|ended| ended.virtual_ns >= MAX_NATIVE_SLEEP_NS);
        let runs_natively = options.plain > 0 || is_cheap && !sleeps && !runner.deadlines.is_in_suite;
        if let Some(baseline) = runner.baseline.confirmed(executor, is_cheap, runs_natively)? {
            return Ok(baseline);
        }
    }
    let runs = hunter.depth.baseline_runs - usize::from(!is_cheap);
    Baseline::take(executor, runs.max(1), must_end)
}

/// Installs these default-schedule runs as the reference for judging failures. The first complete run also configures all later runs.
pub(super) fn set_baseline(
    hunter: &mut HuntState<'_>,
    baseline: Baseline,
    basis: BaselineSource,
    endless: Option<HuntError>,
) -> Result<(), HuntError> {
    let (runner, records) = (&mut hunter.runner, &baseline.run.records);
    if !baseline.fixed_addresses && (records.started.is_some() || basis == BaselineSource::BaselineRuns) {
        return Err(endless.unwrap_or(HuntError::RandomAddresses));
    }
    let plan = &mut runner.rules.plan;
    plan.hang_yields = baseline.hang_yields(&detection::plan(Policy::Fifo));
    (plan.poison, plan.extension.ending) = (baseline.poison, baseline.ending());
    (hunter.archive.store).record_loaded_libraries(hunter.archive.input, &records.modules)?;
    // A run that was cut does not show all that the program uses.
    let is_whole = basis == BaselineSource::BaselineRuns || hunter.first.has_passed && !baseline.is_bounded();
    if is_whole && !std::mem::replace(&mut hunter.first.is_prepared, true) {
        runner.stage.leave_network(records);
        runner.stage.serve(records);
    }
    (runner.baseline, runner.basis, runner.endless) = (baseline, basis, endless);
    Ok(())
}

/// Makes the native runs that show how often the program fails without deadheat. Their time is not charged to the budget.
fn count_native_failures(hunter: &mut HuntState<'_>) -> Result<(), RunError> {
    let (started, runner) = (Instant::now(), &mut hunter.runner);
    runner.stage.set_deadline(None);
    for _ in (0..hunter.options.plain).take_while(|_| runner.endless.is_none() && !runner.stage.interrupted()) {
        let outcome = Outcome::of(&runner.executor().run_natively()?);
        hunter.first.native_failures += u32::from(runner.baseline.is_failure(&outcome));
    }
    runner.deadlines.begun = runner.deadlines.begun.map(|begun| begun + started.elapsed());
    Ok(())
}
