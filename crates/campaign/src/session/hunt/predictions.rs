//! Adds claims (possible findings) to the ledger for the detector's predictions, stored candidates and static warnings.
//!
//! A prediction that matches a suppression is marked as excused before any run tries to prove it.

mod warnings;

pub(super) use warnings::{add_warnings, as_race};

use super::claim::{Claim, Cycle, Excuse, Race, State};
use super::hunter::Hunter;
use super::searchable::has_libraries;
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
pub(super) fn aim_at_meeting(case: &mut Case, candidate: &Candidate) {
    let starts = [&candidate.pair.first, &candidate.pair.second].map(|witness| witness.access.bytes.start);
    (case.targets.unordered, case.address) = (false, starts.into_iter().max());
}

/// Creates the state of the proof attempts for a candidate that this hunt has not tried yet, continuing from any stored attempts.
pub(super) fn new_case(hunter: &Hunter<'_>, candidate: &Candidate) -> Case {
    let mut case = Case::new(candidate.targets.clone());
    case.run_steps = hunter.runner.baseline.run.records.counts().steps;
    // Beside a prebuilt library the lack of an order rarely shows, and looking for it takes a trap at each entry.
    case.targets.unordered = hunter.phase.sites.unordered_proves() && (candidate.precise || !has_libraries(hunter));
    if !case.targets.unordered {
        aim_at_meeting(&mut case, candidate);
    } else if candidate.precise {
        // That schedule shows the pair as unordered, which proves it if the runtime can follow all code.
        case.seen = candidate.context.schedule.clone();
    }
    (hunter.archive).continue_case(&mut case, candidate, hunter.runner.rules.tries);
    case
}

/// Adds or updates the detector's race candidates in the ledger. Those that a hand-off orders are added only `with_hand_offs`.
pub(super) fn add_races(hunter: &mut Hunter<'_>, with_hand_offs: bool) {
    let candidates = std::mem::take(&mut hunter.phase.candidates);
    for candidate in candidates
        .iter()
        .filter(|candidate| with_hand_offs || !candidate.is_ordered)
    {
        add_race(hunter, candidate);
    }
    hunter.phase.candidates = candidates;
}

fn add_race(hunter: &mut Hunter<'_>, candidate: &Candidate) {
    let index = match hunter.ledger.predicted(&candidate.fingerprint()) {
        Some(index) if hunter.ledger.races[index].about.candidate.precise == candidate.precise => {
            let known = &mut hunter.ledger.races[index].about.candidate;
            (known.seen, known.is_ordered) = (candidate.seen, candidate.is_ordered);
            return;
        }
        // A case without a proof starts again when its candidate becomes precise.
        Some(index) => {
            let case = new_case(hunter, candidate);
            let claim = &mut hunter.ledger.races[index];
            (claim.about.candidate, claim.decided) = (candidate.clone(), None);
            if claim.about.case.shown.is_none() {
                claim.about.case = case;
            }
            index
        }
        None => {
            let race = Race::new(candidate.clone(), new_case(hunter, candidate), true);
            hunter.ledger.add_race(race)
        }
    };
    if hunter.options.earlier.verdict(candidate) == Verdict::Harmful {
        hunter.ledger.races[index].decided = Some(State::Excused(Excuse::OtherInput));
        hunter.ledger.has_stored_harm |= hunter.options.baseline.is_none();
    } else if !hunter.options.suppressions.is_empty() {
        let predicted = Names::new(&hunter.phase.sites).race(candidate, &Case::new(candidate.targets.clone()));
        if hunter.ledger.suppresses(&predicted).is_some() {
            hunter.ledger.suppress_race(index);
        }
    }
}

/// Adds the detector's lock-order cycles to the ledger. With `notes_limit`, reports how many were left out.
pub(super) fn add_cycles(hunter: &mut Hunter<'_>, notes_limit: bool) {
    let (cycles, left_out) = (hunter.phase.cycles.clone()).in_order(&mut Names::new(&hunter.phase.sites));
    if left_out > 0 && notes_limit {
        hunter.phase.limits.say(Limit::DeadlocksNotTried(left_out));
    }
    cycles.into_iter().for_each(|cycle| add_cycle(hunter, cycle));
}

fn add_cycle(hunter: &mut Hunter<'_>, cycle: WaitingCycle) {
    let ledger = &mut hunter.ledger;
    if let Some(known) = (ledger.cycles.iter_mut()).find(|claim| claim.about.cycle.fingerprint == cycle.fingerprint) {
        known.about.cycle = cycle;
        return;
    }
    let case = hunter.archive.cycle_case(&cycle, hunter.runner.rules.tries);
    let mut is_suppressed = || {
        let predicted = cycle.suspected(&mut Names::new(&hunter.phase.sites), &case);
        ledger.suppresses(&predicted).is_some()
    };
    let excuse = match hunter.options.earlier.shown.contains_key(&cycle.fingerprint) {
        true => Some(Excuse::OtherInput),
        false => (!hunter.options.suppressions.is_empty() && is_suppressed()).then_some(Excuse::Suppressed),
    };
    ledger.cycles.push(Claim {
        decided: excuse.map(State::Excused),
        ..Claim::new(Cycle { cycle, case })
    });
}

/// Adds the stored candidates and cycles that have one of these labels, or all if there is no label.
pub(super) fn add_stored(hunter: &mut Hunter<'_>, labels: &[String]) {
    let stored = hunter.archive.suspicions();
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
    let (candidates, cycles) = hunter.archive.labelled(stored, labels, &hunter.phase.sites);
    candidates.iter().for_each(|candidate| add_race(hunter, candidate));
    cycles.into_iter().for_each(|cycle| add_cycle(hunter, cycle));
}
