//! Turns a lost wake-up that a long timeout has hidden into a deadlock, which is then proven like any other.

use super::hunter::Hunter;
use deadheat_confirm::RunError;
use deadheat_wire::plan::Plan;

/// Repeats the next run that a long timeout delayed, and ends it at the missed signal. Returns false if no such run is left.
pub(super) fn examine_next(hunter: &mut Hunter<'_>) -> Result<bool, RunError> {
    let Some(example) = hunter.ledger.passed.take_delayed() else {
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
