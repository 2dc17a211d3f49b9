//! Tries to prove the races and failures that the latest runs have shown. This step follows every search.

use super::hunter::{Flow, Hunter};
use super::{baseline_runs, failures, long_timeouts, races};

/// Tries to prove each new race candidate, and each sign (a failure or misuse seen in a run) that is due, until none is left.
pub(super) fn prove(hunter: &mut Hunter<'_>) -> Flow {
    hunter.as_proof(|hunter| {
        loop {
            hunter.record();
            if races::has_new(hunter) {
                hunter.go_on(true, "confirming")?;
                races::prove_new(hunter)?;
            } else if hunter.ledger.due(false).is_none() {
                if hunter.ledger.fails_with_failure() || !long_timeouts::examine_next(hunter)? {
                    return Ok(());
                }
            } else if !hunter.runner.has_baseline() {
                baseline_runs::ensure(hunter, true)?;
            } else if let Some(index) = hunter.ledger.due(false) {
                hunter.go_on(true, "confirming")?;
                failures::prove(hunter, index)?;
            }
        }
    })
}
