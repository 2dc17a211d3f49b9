//! The minimum schedules that every threaded test gets, whatever its budget: those of the quick effort, and eight in all.

use super::hunter::{HuntState, StepResult};
use super::intake;
use super::prove::prove_pending_bugs;
use super::side_effects::do_runs_share_files;
use crate::predict::detection::{Detection, Examined, Passes};
use deadheat_confirm::limits::RUNAWAY_LENGTH_FACTOR;
use deadheat_planner::price::TEST_BUDGET;
use deadheat_planner::{Cost, PauseSchedule, RunCostCounters, RunEnd, Scope};
use deadheat_report::completeness::MIN_SCHEDULES_PER_TEST;
use std::time::Instant;

/// How often the default schedule may be repeated: once for the beginning of a long run, and once to list values passed under locks.
const MAX_DEFAULT_SCHEDULE_RERUNS: u32 = 2;
/// The minimum number of scheduling points in a shortened run, so that its threads overlap.
const MIN_RUN_STEPS: u64 = 256;

/// Whether other schedules than the default one can be run, and can differ from it.
fn has_other_schedules(hunter: &HuntState<'_>) -> bool {
    let first = &hunter.first.summary;
    let has_edges = first.processes.iter().any(|(_, observed)| !observed.edges.is_empty());
    first.end == RunEnd::Passed && has_edges && !do_runs_share_files(hunter)
}

/// Makes two more detection runs in which woken threads go first: the default schedule runs a thread as long as it can, which can order
/// accesses that race natively. Those runs rarely find a lock busy, so a program with try-locks gets a third.
pub(super) fn detect_with_woken_first(hunter: &mut HuntState<'_>) -> StepResult {
    if !has_other_schedules(hunter) {
        return Ok(());
    }
    let first = &hunter.first.summary;
    let overlap = first.is_long().then_some(Scope::BEGINNING_STEPS);
    let lock_step = first.tries_locks.then(|| (PauseSchedule::lock_step(), overlap));
    let whole = PauseSchedule::for_quick_effort(&hunter.settings, first).map(|schedule| (schedule, None));
    (whole.into_iter().chain(lock_step)).try_for_each(|(schedule, steps)| detect_and_prove(hunter, &schedule, steps))
}

/// Runs the minimum schedules that the search has left out, so that no budget lets a test pass that the quick effort fails.
pub(super) fn run_minimum_schedules(hunter: &mut HuntState<'_>) -> StepResult {
    let planner = &hunter.searches.planner;
    if !planner.has_run_initial_set() || !planner.has_edge_search() || hunter.first.summary.is_long() {
        detect_with_woken_first(hunter)?;
    }
    let missing = (MIN_SCHEDULES_PER_TEST + MAX_DEFAULT_SCHEDULE_RERUNS).saturating_sub(hunter.phase.schedules);
    if missing == 0 || !hunter.purse.is_closed() || !has_other_schedules(hunter) {
        return Ok(());
    }
    let steps = affordable_steps(&hunter.first.summary.counts, missing);
    for schedule in PauseSchedule::with_random_pauses(&hunter.settings, &hunter.first.summary, missing) {
        if !hunter.ledger.fails_test() {
            detect_and_prove(hunter, &schedule, steps)?;
        }
    }
    Ok(())
}

/// The scheduling points that each of `runs` runs may take, so that together they cost about the test's own share of the budget. `None` if
/// whole runs cost at most twice that, since many tests check their results only at the end.
fn affordable_steps(first: &RunCostCounters, runs: u32) -> Option<u64> {
    let (affordable, wanted) = (
        first.cost_with_detector() + TEST_BUDGET,
        first.cost_with_detector() * Cost::from(runs),
    );
    let steps = u128::from(first.steps_after_start_up()) * u128::from(affordable) / u128::from(wanted.max(1));
    (wanted > 2 * affordable).then(|| steps.clamp(MIN_RUN_STEPS.into(), Scope::BEGINNING_STEPS.into()) as u64)
}

/// Makes a detection run, and proves its failures and unordered accesses. With `steps`, the run ends after that many steps.
fn detect_and_prove(hunter: &mut HuntState<'_>, schedule: &PauseSchedule, steps: Option<u64>) -> StepResult {
    hunter.begin_step(true, "detecting")?;
    let (runner, begun) = (&hunter.runner, Instant::now());
    let scope = steps.map_or(Scope::Whole, |_| Scope::Beginning);
    let mut plan = schedule.apply_to_plan(&scope.apply_step_limit(hunter.phase.plan(&runner.rules.plan)));
    // Threads that spin beside each other can make a whole run many times as long as the first.
    plan.extension.second.max_steps = steps.unwrap_or(2 * hunter.first.summary.counts.steps + Scope::LONG_RUN_STEPS);
    // The conflicts that earlier runs have flagged are candidates already.
    let mut examined = Examined::default();
    examined.count_flagged_accesses(&Vec::from_iter(hunter.searches.flagged.iter().copied()));
    // The limit follows from the first run, and a run that lists pairs can be much slower.
    let usual = runner.stage.limit();
    runner
        .stage
        .set_limit(hunter.options.limit.unwrap_or(usual * RUNAWAY_LENGTH_FACTOR));
    let limit = runner.reserve_proof_time();
    let made = Detection::run(runner.executor(), plan, Passes::ReadsFrom, &examined);
    drop(limit);
    runner.stage.set_limit(usual);
    let mut detection = made?;
    (detection.listings.iter_mut()).for_each(|listing| listing.run.records.pairs.retain(|pair| pair.precise));
    intake::on_detection(hunter, detection)?;
    hunter.times.detecting += begun.elapsed();
    hunter.searches.scope = scope;
    prove_pending_bugs(hunter)?;
    hunter.searches.scope = Scope::Whole;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cheap_runs_are_whole_and_costly_ones_share_the_cost_of_one() {
        let steps = |steps, back_edges| {
            let counts = RunCostCounters {
                steps,
                back_edges,
                ..RunCostCounters::default()
            };
            affordable_steps(&counts, 6)
        };
        assert_eq!(steps(6_000, 1_000_000), None);
        assert_eq!(steps(6_000, 10_000_000_000), Some(1_000));
        assert_eq!(steps(60, 10_000_000_000), Some(MIN_RUN_STEPS));
        assert_eq!(steps(60_000_000, 0), Some(Scope::BEGINNING_STEPS));
    }
}
