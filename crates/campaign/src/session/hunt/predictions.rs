//! Adds the detector's predictions, stored candidates and static warnings to the hunt's list of possible bugs (the ledger).
//!
//! A prediction that matches a suppression is dismissed before any run tries to prove it.

mod warnings;

pub(super) use warnings::{add_static_warnings, warning_to_race};

use super::claim::{BugProofState, DismissalReason, PossibleLockCycle, PossibleRace, TrackedBug};
use super::hunter::HuntState;
use super::searchable::calls_prebuilt_libraries;
use crate::findings::describe::Names;
use crate::predict::candidate::Candidate;
use crate::predict::waiting_cycle::WaitingCycle;
use crate::store::Stored;
use deadheat_confirm::Case;
use deadheat_model::Verdict;
use deadheat_report::Notice;
use deadheat_report::notice::Limit;
use std::sync::Arc;

/// Makes the runs of `case` try to pause both threads at the accesses, rather than show that the accesses are unordered.
pub(super) fn aim_to_pause_both_threads(case: &mut Case, candidate: &Candidate) {
    let starts = [&candidate.pair.first, &candidate.pair.second].map(|witness| witness.access.bytes.start);
    (case.targets.unordered, case.address) = (false, starts.into_iter().max());
}

/// Creates the state of the proof attempts for a candidate that this hunt has not tried yet, continuing from any stored attempts.
pub(super) fn new_proof_state(hunter: &HuntState<'_>, candidate: &Candidate) -> Case {
    let mut case = Case::new(candidate.targets.clone());
    case.run_steps = hunter.runner.baseline.run.records.counts().steps;
    // Beside a prebuilt library the lack of an order rarely shows, and looking for it takes a trap at each entry.
    case.targets.unordered =
        hunter.phase.sites.unordered_proves() && (candidate.precise || !calls_prebuilt_libraries(hunter));
    if !case.targets.unordered {
        aim_to_pause_both_threads(&mut case, candidate);
    } else if candidate.precise {
        // That schedule shows the pair as unordered, which proves it if the runtime can follow all code.
        case.seen = candidate.context.schedule.clone();
    }
    (hunter.archive).restore_race_attempts(&mut case, candidate, hunter.runner.rules.tries);
    case
}

/// Adds or updates the detector's race candidates. Those ordered by a value passed under a lock are added only `with_hand_offs`.
pub(super) fn add_predicted_races(hunter: &mut HuntState<'_>, with_hand_offs: bool) {
    let candidates = std::mem::take(&mut hunter.phase.candidates);
    for candidate in candidates
        .iter()
        .filter(|candidate| with_hand_offs || !candidate.is_ordered)
    {
        add_or_update_race(hunter, candidate);
    }
    hunter.phase.candidates = candidates;
}

fn add_or_update_race(hunter: &mut HuntState<'_>, candidate: &Candidate) {
    let index = match hunter.ledger.predicted_race_index(&candidate.fingerprint()) {
        Some(index) if hunter.ledger.races[index].about.candidate.precise == candidate.precise => {
            let known = &mut hunter.ledger.races[index].about.candidate;
            (known.seen, known.is_ordered) = (candidate.seen, candidate.is_ordered);
            return;
        }
        // A case without a proof starts again when its candidate becomes precise.
        Some(index) => {
            let case = new_proof_state(hunter, candidate);
            let claim = &mut hunter.ledger.races[index];
            (claim.about.candidate, claim.decided) = (candidate.clone(), None);
            if claim.about.case.shown.is_none() {
                claim.about.case = case;
            }
            index
        }
        None => {
            let race = PossibleRace::new(candidate.clone(), new_proof_state(hunter, candidate), true);
            hunter.ledger.add_race(race)
        }
    };
    if hunter.options.earlier.verdict(candidate) == Verdict::Harmful {
        hunter.ledger.races[index].decided = Some(BugProofState::Excused(DismissalReason::OtherInput));
        hunter.ledger.has_stored_failure |= hunter.options.baseline.is_none();
    } else if !hunter.options.suppressions.is_empty() {
        let predicted =
            Names::new(&hunter.phase.sites).build_race_finding(candidate, &Case::new(candidate.targets.clone()));
        if hunter.ledger.apply_suppressions(&predicted).is_some() {
            hunter.ledger.suppress_race(index);
        }
    }
}

/// Adds the detector's lock-order cycles to the hunt's possible bugs. With `notes_limit`, reports how many were left out.
pub(super) fn add_lock_cycles(hunter: &mut HuntState<'_>, notes_limit: bool) {
    let (cycles, left_out) = (hunter.phase.cycles.clone()).in_order(&mut Names::new(&hunter.phase.sites));
    if left_out > 0 && notes_limit {
        hunter.phase.limits.say(Limit::DeadlocksNotTried(left_out));
    }
    cycles.into_iter().for_each(|cycle| add_lock_cycle(hunter, cycle));
}

fn add_lock_cycle(hunter: &mut HuntState<'_>, cycle: WaitingCycle) {
    let ledger = &mut hunter.ledger;
    if let Some(known) = (ledger.cycles.iter_mut()).find(|claim| claim.about.cycle.fingerprint == cycle.fingerprint) {
        known.about.cycle = cycle;
        return;
    }
    let case = hunter.archive.restore_cycle_case(&cycle, hunter.runner.rules.tries);
    let mut is_suppressed = || {
        let predicted = cycle.suspected(&mut Names::new(&hunter.phase.sites), &case);
        ledger.apply_suppressions(&predicted).is_some()
    };
    let excuse = match hunter.options.earlier.shown.contains_key(&cycle.fingerprint) {
        true => Some(DismissalReason::OtherInput),
        false => (!hunter.options.suppressions.is_empty() && is_suppressed()).then_some(DismissalReason::Suppressed),
    };
    ledger.cycles.push(TrackedBug {
        decided: excuse.map(BugProofState::Excused),
        ..TrackedBug::new(PossibleLockCycle { cycle, case })
    });
}

/// Adds to the hunt's possible bugs the stored race candidates and lock cycles whose id is in `labels`, or all if `labels` is empty.
pub(super) fn add_stored_candidates(hunter: &mut HuntState<'_>, labels: &[String]) {
    let stored = hunter.archive.stored_candidates();
    hunter
        .notes
        .extend(stored.is_empty().then_some(Notice::NoStoredCandidates));
    for suspicion in &stored {
        let modules = match suspicion {
            Stored::Pair(pair) => &pair.context.modules,
            Stored::Cycle(cycle) => &cycle.context.modules,
        };
        Arc::make_mut(&mut hunter.phase.sites).extend(modules);
        hunter.runner.stage.know_modules(modules);
    }
    let (candidates, cycles) = hunter
        .archive
        .candidates_with_labels(stored, labels, &hunter.phase.sites);
    candidates
        .iter()
        .for_each(|candidate| add_or_update_race(hunter, candidate));
    cycles.into_iter().for_each(|cycle| add_lock_cycle(hunter, cycle));
}
