//! Turns a lost wake-up that a long timeout has hidden into a deadlock, which is then proven like any other.

use super::hunter::HuntState;
use deadheat_confirm::RunError;
use deadheat_wire::plan::Plan;

/// Repeats the next run that a long timeout delayed, and ends it at the missed signal. Returns false if no such run is left.
pub(super) fn repeat_next_delayed_run(hunter: &mut HuntState<'_>) -> Result<bool, RunError> {
    let Some(example) = hunter.ledger.passed.take_run_delayed_by_timeout() else {
        return Ok(false);
    };
    let mut plan = Plan {
        trace: true,
        ..example.plan.clone()
    };
    plan.extension.fourth.ends_at_missed_signal = true;
    let executor = hunter.runner.executor();
    if let Some(run) = executor.try_run(&plan)? {
        executor.submit(&plan, &run);
    }
    Ok(true)
}
