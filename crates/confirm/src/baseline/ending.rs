//! Makes the first runs of a program, and determines from them whether it terminates.
//!
//! The first run assumes that the program terminates, so that a stuck program is detected before the time limit. If the run gets stuck, the
//! assumption is checked: first by a longer run without it, then by the native run.

use super::{fifo, fifo_while, ready};
use crate::outcome::Outcome;
use crate::outcome::stall::{TOLERATED_NS, is_stalled_failure};
use crate::run::{Run, RunError, plans};
use crate::stage::Executor;
use deadheat_wire::extension::Ending;
use deadheat_wire::plan::Plan;
use std::mem::replace;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The run that checks whether a program is really stuck may have this many times the scheduling points of the stuck run.
const STUCK_CHECK_STEP_FACTOR: u64 = 16;
/// The maximum bound on the scheduling points of a run of a program that does not terminate. `MIN_STEP_BOUND` is the minimum.
const MAX_STEP_BOUND: u64 = 1 << 16;
const MIN_STEP_BOUND: u64 = 1 << 10;
/// The bound on scheduling points grows by this factor while a run has fewer loop iterations than [`LONG_RUN_LOOP_ITERATIONS`].
const STEP_BOUND_GROWTH_FACTOR: u64 = 8;
const LONG_RUN_LOOP_ITERATIONS: u64 = 10_000_000;
/// The native run of a stuck program gets 1/N of the time limit, but at least [`MIN_NATIVE_TIMEOUT`].
const NATIVE_TIMEOUT_DIVISOR: u32 = 4;
const MIN_NATIVE_TIMEOUT: Duration = Duration::from_secs(2);
/// A shorter time slice, in scheduling points, for default-schedule runs that fail with the usual one because a thread spends the whole
/// slice polling.
const SHORT_TIME_SLICE_STEPS: u32 = 1_000;
/// While the user's output check or client rejects the native run, that run is retried up to this many times for each run under the default
/// schedule (`fifo`).
const NATIVE_RETRIES_PER_FIFO_RUN: usize = 3;

/// The baseline runs of a program: those under the default schedule, their plan, and the native run.
pub(super) struct FirstRuns {
    pub plan: Plan,
    pub fifo: Vec<Run>,
    pub native: Run,
}

impl FirstRuns {
    pub fn take(executor: Executor<'_>, count: usize, must_end: bool) -> Result<FirstRuns, RunError> {
        let under = |ending: Ending| -> Result<(Plan, Vec<Run>), RunError> {
            let plan = plans::baseline().with_ending(ending);
            fifo(executor, &plan, count).map(|runs| (plan, runs))
        };
        let (mut plan, mut runs) = under(Ending::after(0))?;
        let is_stuck = |run: &&Run| matches!(Outcome::of(run), Outcome::Hang | Outcome::Deadlock);
        let stuck_after = runs.iter().find(is_stuck).and_then(|run| run.records.worst_end());
        let stuck_after = stuck_after.map(|ended| ended.steps);
        let mut stuck = None;
        if let Some(steps) = stuck_after {
            let steps = steps.saturating_mul(STUCK_CHECK_STEP_FACTOR).max(MAX_STEP_BOUND);
            let longer = plans::baseline().with_ending(Ending::Bounded { steps });
            // A run that reaches the bound is long, and one is enough to show that a test is stuck.
            let made = fifo_while(executor, &longer, count, |run| {
                !(must_end && run.records.reached_bound())
            })?;
            stuck = Some((replace(&mut plan, longer), replace(&mut runs, made)));
        }
        if let Some(limited) = passing_stall_limited_plan(executor, &plan, &runs)? {
            runs = fifo(executor, &limited, count)?;
            plan = limited;
        }
        let is_cut = |run: &Run| run.records.reached_bound();
        let has_ended = runs.iter().any(|run| !is_cut(run) && !Outcome::of(run).inconclusive());
        let limit = executor.limit();
        if stuck_after.is_some() && !has_ended || runs.iter().all(|run| Outcome::of(run) == Outcome::Hang) {
            executor.set_limit(limit.min((limit / NATIVE_TIMEOUT_DIVISOR).max(MIN_NATIVE_TIMEOUT)));
        }
        // A program that is not known to end may be waiting for a signal from outside.
        let is_deadlocked = must_end && runs.iter().all(|run| Outcome::of(run) == Outcome::Deadlock);
        executor.expects_deadlock.store(is_deadlocked, Relaxed);
        let native = executor.run_natively();
        executor.set_limit(limit);
        let native = retry_rejected_native_run(executor, native?, &runs)?;
        ready(&native)?;
        let threads = |run: &Run| {
            run.records
                .processes
                .iter()
                .flat_map(|p| &p.threads)
                .any(|t| t.thread.0 > 0)
        };
        // If the time limit came before the smallest bound, bounded runs would be stopped too.
        let reaches_bound = |run: &Run| !Outcome::of(run).inconclusive() || run.records.steps >= MIN_STEP_BOUND;
        if has_ended || executor.stopped() {
        } else if !Outcome::of(&native).inconclusive() {
            if stuck_after.is_some() {
                (plan, runs) = under(Ending::after(native.elapsed.as_nanos() as u64))?;
            }
        } else if let Some(stuck) = stuck.filter(|_| must_end && runs.iter().any(threads)) {
            // A program that serves would be searched up to a bound. A test that is stuck is a finding.
            (plan, runs) = stuck;
        } else if runs.iter().any(threads) && !executor.has_client() && runs.iter().any(reaches_bound) {
            let steps = affordable_step_bound(executor)?;
            (plan, runs) = under(Ending::Bounded { steps })?;
        }
        Ok(FirstRuns {
            plan,
            fifo: runs,
            native,
        })
    }
}

/// Retries a native run that an oracle (the user's output check or client) has rejected, and returns the first accepted retry, or else
/// `first`. An oracle that rejects the native run is ignored, since it may object to output that always varies, such as a printed time. But
/// the run may also have hit the bug.
fn retry_rejected_native_run(executor: Executor<'_>, first: Run, fifo: &[Run]) -> Result<Run, RunError> {
    let is_rejected = |run: &Run| matches!(Outcome::of(run), Outcome::Check(_) | Outcome::Client(_));
    if !is_rejected(&first) || first.judgement.is_some() || fifo.iter().any(is_rejected) {
        return Ok(first);
    }
    for _ in (0..NATIVE_RETRIES_PER_FIFO_RUN * fifo.len()).take_while(|_| !executor.stopped()) {
        let run = executor.run_natively()?;
        if matches!(Outcome::of(&run), Outcome::Exit(_)) {
            return Ok(run);
        }
    }
    Ok(first)
}

/// If the default schedule itself delays a thread for so long that a check fails, returns a plan that limits such delays (stalls), provided
/// that a run with it passes.
fn passing_stall_limited_plan(executor: Executor<'_>, plan: &Plan, runs: &[Run]) -> Result<Option<Plan>, RunError> {
    let Some(failed) = runs.first().filter(|run| is_stalled_failure(run)) else {
        return Ok(None);
    };
    let mut limited = plan
        .clone()
        .with_stall_limit(plans::stall_limit(TOLERATED_NS, &[failed]));
    limited.quantum = SHORT_TIME_SLICE_STEPS;
    if Outcome::of(&executor.run(&limited)?) != Outcome::Exit(0) {
        return Ok(None);
    }
    Ok(Some(limited))
}

/// The largest bound on scheduling points with which a run still has fewer than `LONG_RUN_LOOP_ITERATIONS` loop iterations, or else the minimum bound.
fn affordable_step_bound(executor: Executor<'_>) -> Result<u64, RunError> {
    let is_short = |steps: u64| {
        let run = executor.run(&plans::baseline().with_ending(Ending::Bounded { steps }));
        run.map(|run| {
            run.records
                .ended
                .is_some_and(|ended| ended.back_edges < LONG_RUN_LOOP_ITERATIONS)
        })
    };
    let mut steps = MIN_STEP_BOUND;
    while steps < MAX_STEP_BOUND && is_short(steps * STEP_BOUND_GROWTH_FACTOR)? {
        steps *= STEP_BOUND_GROWTH_FACTOR;
    }
    Ok(steps)
}
