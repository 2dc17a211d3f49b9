//! Whether a hang is one: the run once more, with a bound of idling several times larger.
//!
//! A loop that waits for ever and one that computes for long look the same until the second ends. The usual bound is one
//! that most runs can be judged by; before a hang becomes a finding, or a harm that is laid to a pair, what the bound
//! stopped has so many times as long, on the clock too. What ends then was no hang, and of what the clock stops nothing
//! is said. That takes long, so it is asked once of each schedule.

use crate::run::{Run, RunError};
use crate::stage::Executor;
use crate::verdict::limits::SLOWDOWN;
use deadheat_wire::extension::Ending;
use deadheat_wire::plan::Plan;
use deadheat_wire::record::EndKind;

/// The bound of idling is so many times larger.
pub const PATIENCE: u64 = 8;

/// The plan with the larger bound.
pub fn patient(mut plan: Plan) -> Plan {
    match &mut plan.extension.ending {
        Ending::Expected { patience, .. } | Ending::Measured { patience, .. } => {
            *patience = patience.saturating_mul(PATIENCE)
        }
        Ending::Bounded { steps } => *steps = steps.saturating_mul(PATIENCE),
        Ending::Unknown => {}
    }
    Plan {
        hang_yields: plan.hang_yields.saturating_mul(PATIENCE),
        ..plan
    }
}

/// Whether a run that was stopped as a hang goes no further under the larger bound. None if the longer run was stopped too.
/// If that run fails in another way, the log has its sign.
pub fn lasts(executor: Executor<'_>, plan: &Plan, run: &Run) -> Result<Option<bool>, RunError> {
    let key = run.records.schedule_hash().map(|hash| (hash, plan.hang_yields));
    if let (Some(key), Ok(known)) = (key, executor.hangs.lock())
        && let Some(lasts) = known.get(&key)
    {
        return Ok(*lasts);
    }
    let Ok(longer) = executor.with(executor.program.clone()) else {
        return Ok(None);
    };
    longer.set_limit(executor.limit().max(run.elapsed * (PATIENCE as u32 * SLOWDOWN)));
    let (executor_of_longer, plan) = (executor.on(&longer), patient(plan.clone()));
    let again = executor_of_longer.run(&plan)?;
    let lasts = again.records.worst_end().map(|ended| ended.how == EndKind::Hang);
    if lasts == Some(false) {
        executor.submit(&plan, &again);
    }
    if let (Some(key), Ok(mut known)) = (key, executor.hangs.lock()) {
        known.insert(key, lasts);
    }
    Ok(lasts)
}
