//! Tries to prove the races and failures that the latest runs have shown. This step follows every search.

use super::hunter::{HuntState, StepResult};
use super::{baseline_runs, failures, long_timeouts, races};

/// Tries to prove each new race candidate, and each pending failure or misuse that a run has shown, until none is left.
pub(super) fn prove_pending_bugs(hunter: &mut HuntState<'_>) -> StepResult {
    hunter.track_proof_time(|hunter| {
        loop {
            hunter.record_symptoms();
            if races::has_new_candidates(hunter) {
                hunter.begin_step(true, "confirming")?;
                races::prove_new_races(hunter)?;
            } else if hunter.ledger.next_to_prove(false).is_none() {
                if hunter.ledger.fails_test_by_failure() || !long_timeouts::repeat_next_delayed_run(hunter)? {
                    return Ok(());
                }
            } else if !hunter.runner.has_baseline() {
                baseline_runs::ensure_baseline(hunter, true)?;
            } else if let Some(index) = hunter.ledger.next_to_prove(false) {
                hunter.begin_step(true, "confirming")?;
                failures::prove_symptom(hunter, index)?;
            }
        }
    })
}
