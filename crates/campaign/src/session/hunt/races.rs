//! Proves at once the races whose accesses were unordered in a detection run. Others wait for runs that pause threads at their accesses.

use super::claim::{PossibleBugId, PossibleRace, TrackedBug};
use super::hunter::HuntState;
use super::predictions::{add_predicted_races, aim_to_pause_both_threads};
use super::publish;
use super::searchable::{calls_prebuilt_libraries, may_library_order_race};
use crate::predict::detection::Detection;
use crate::prove::allocation::{self, ProofRunLength};
use crate::search::weak::WeakMemoryRaceProver;
use deadheat_confirm::candidate::Rules;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::{Account, Case, RunError};
use deadheat_model::Verdict;
use deadheat_planner::{Cost, Effort, RunEnd, Scope};

/// The most race candidates that get a thread-pausing run at once, if the first proof ends the hunt or nothing else proves them.
const MAX_DIRECTED_RUNS_AT_ONCE: usize = 4;
/// The maximum number of races seen under stale reads that get a proof attempt. Further ones are listed as unproven.
const MAX_STALE_READ_RACES: usize = 8;

/// Whether the race candidates have changed since the last call of [`prove_new_races`], and proofs are currently possible.
pub(super) fn has_new_candidates(hunter: &HuntState<'_>) -> bool {
    let can_prove = hunter.runner.endless.is_none() || hunter.proofs.limit_after_stop.is_some();
    can_prove && hunter.proofs.revision != hunter.phase.candidates.revision()
}

/// The indices of this input's predicted races that satisfy `test`, sorted with those seen unordered first, and then by statements.
fn select_races(hunter: &HuntState<'_>, test: impl Fn(&PossibleRace) -> bool) -> Vec<usize> {
    let races = &hunter.ledger.races;
    let is_own = |claim: &TrackedBug<PossibleRace>| !hunter.options.earlier.has(&claim.about.candidate);
    let is_due = |claim: &TrackedBug<PossibleRace>| {
        claim.is_reportable() && claim.about.is_predicted && test(&claim.about) && is_own(claim)
    };
    let mut due = Vec::from_iter((0..races.len()).filter(|index| is_due(&races[*index])));
    due.sort_by_key(|index| {
        let candidate = &races[*index].about.candidate;
        (!candidate.precise, &candidate.first, &candidate.second)
    });
    due
}

/// Keeps those of the `tried` race states that have a proof, and reports and stores their findings. A failed attempt is not counted.
fn keep_proven_races(hunter: &mut HuntState<'_>, tried: impl IntoIterator<Item = (usize, Case)>) {
    let (has_libraries, mut proven) = (calls_prebuilt_libraries(hunter), Vec::new());
    for (index, mut case) in tried {
        let race = &mut hunter.ledger.races[index].about;
        // Unseen code has spoilt the schedule that left the pair unordered.
        let is_spoilt =
            race.candidate.precise && case.shown.is_none() && case.seen.is_none() && !case.unseen.is_empty();
        if is_spoilt && has_libraries {
            aim_to_pause_both_threads(&mut case, &race.candidate);
        }
        proven.extend(case.shown.is_some().then_some(PossibleBugId::Race(index)));
        if case.shown.is_some() || is_spoilt {
            race.case = case;
        }
    }
    let entries = publish::report_proven(hunter, proven);
    publish::store_findings(hunter, &[], entries);
}

/// Tries to prove the race candidates that are new or have become precise, that is, were seen unordered by happens-before.
pub(super) fn prove_new_races(hunter: &mut HuntState<'_>) -> Result<(), RunError> {
    hunter.proofs.revision = hunter.phase.candidates.revision();
    add_predicted_races(hunter, false);
    let (first, after_stop) = (&hunter.first, hunter.proofs.limit_after_stop.take());
    let scope = after_stop.map_or(hunter.searches.scope, |_| Scope::Whole);
    let directs = after_stop.is_some() || hunter.options.is_enough(Verdict::Real) || scope != Scope::Whole;
    let has_whole_run = after_stop.is_none() && first.scope == Scope::Whole && first.summary.end != RunEnd::Stopped;
    let end = match after_stop.is_some() || first.are_runs_costly() || hunter.proofs.ends_early {
        true => ProofRunLength::Early {
            whole_steps: has_whole_run.then_some(first.summary.counts.steps),
        },
        false => ProofRunLength::Whole,
    };
    let due = select_races(
        hunter,
        |PossibleRace {
             candidate,
             attempted,
             case,
             ..
         }| {
            let is_new = *attempted != Some(candidate.precise) && case.shown.is_none();
            is_new && !candidate.is_ordered && (candidate.precise || directs)
        },
    );
    let take = |index: &usize| {
        let race = &mut hunter.ledger.races[*index].about;
        race.attempted = Some(race.candidate.precise);
        race.case.clone()
    };
    let mut cases = Vec::from_iter(due.iter().map(take));
    let rules = Rules {
        plan: scope.apply_step_limit(hunter.runner.rules.plan.clone()),
        ..hunter.runner.rules.clone()
    };
    let limit = after_stop.unwrap_or(std::time::Duration::MAX);
    {
        let _limit = after_stop.map(|_| hunter.runner.lower_time_limit(limit));
        prove_by_replay(hunter, &rules, (&due, &mut cases), end)?;
    }
    // Beside code that the runtime cannot follow, only a directed run can prove a race.
    let needs_meeting = directs || cases.iter().any(|case| !case.targets.unordered);
    let is_open = |(_, case): &mut (usize, Case)| needs_meeting && case.shown.is_none() && case.settled.is_none();
    let mut tried = Vec::from_iter(due.into_iter().zip(cases));
    let open = Vec::from_iter(tried.extract_if(.., is_open).take(MAX_DIRECTED_RUNS_AT_ONCE));
    keep_proven_races(hunter, tried);
    for (index, mut case) in open {
        let judge = Judge {
            rules: &rules,
            ..hunter.runner.judge()
        };
        if !hunter.runner.must_stop() {
            let _limit = hunter.runner.lower_time_limit(limit);
            judge.prove(&mut case, after_stop.is_some())?;
        }
        keep_proven_races(hunter, [(index, case)]);
    }
    Ok(())
}

/// Proves races by replaying the schedules that left them unordered, and tests whether one access of each waits for the other.
fn prove_by_replay(
    hunter: &HuntState<'_>,
    rules: &Rules,
    (races, cases): (&[usize], &mut [Case]),
    end: ProofRunLength,
) -> Result<(), RunError> {
    let judge = Judge {
        rules,
        ..hunter.runner.judge()
    };
    let (stop, ends_early) = (hunter.runner.stop_checker(), end != ProofRunLength::Whole);
    if ends_early {
        allocation::prove_unordered_races(judge, cases, end, &stop)?;
    }
    allocation::prove_unordered_races(judge, cases, ProofRunLength::Whole, &stop)?;
    let rest = match ends_early {
        true => Scope::Beginning.apply_step_limit(rules.plan.clone()),
        false => rules.plan.clone(),
    };
    for (index, case) in races.iter().zip(cases) {
        let candidate = &hunter.ledger.races[*index].about.candidate;
        // A long test may know a race from its own beginning, whose finding this one replaces.
        let is_new = ends_early || !hunter.proofs.is_explained_elsewhere(candidate);
        let has_channel = candidate.channel.is_some() && case.shown.is_some();
        if has_channel && is_new && !stop() && !hunter.options.is_enough(Verdict::Real) {
            judge.check_if_accesses_are_sequential(case, &rest)?;
        }
    }
    Ok(())
}

/// Tries to prove a long test's race candidates that a prebuilt library may order. They are many and few of them race, so whole runs for
/// each wait for the test's part of the budget. Until then, each is tried in the test's beginning, and all share two whole runs.
pub(super) fn try_library_ordered_races(hunter: &mut HuntState<'_>) -> Result<(), RunError> {
    let (runner, first) = (&hunter.runner, &hunter.first.summary);
    if runner.share.is_none() || runner.endless.is_some() || !first.is_long() {
        return Ok(());
    }
    let due = select_races(hunter, |race| {
        may_library_order_race(hunter, &race.candidate) && race.case.shown.is_none()
    });
    let race = |index: &usize| &hunter.ledger.races[*index].about;
    let mut cases = Vec::from_iter(due.iter().map(|index| race(index).case.clone()));
    let (account, mut has_tried) = (Account::default(), false);
    let judge = Judge {
        executor: runner.executor().with_cost_account(&account),
        ..runner.judge()
    };
    let is_open = |case: &&mut Case| case.shown.is_none() && case.settled.is_none() && !runner.must_stop();
    let tries = Effort::Quick.min_runs_per_race(due.len());
    let alone = (cases.iter_mut().zip(&due)).filter(|(_, index)| !race(index).candidate.is_ordered_library_free());
    for case in alone.map(|(case, _)| case).filter(is_open) {
        judge.prove_in_tries(case, tries, |plan| Scope::Beginning.apply_step_limit(plan))?;
        // If the start-up is most of a run, its beginning is no cheaper than the whole.
        has_tried |= account.total_cost() / Cost::from(tries) < first.counts.cost_with_detector() / 2;
        if !has_tried && case.shown.is_none() {
            break;
        }
    }
    if let Some(pair) = due
        .first()
        .filter(|_| has_tried)
        .map(|index| &race(index).candidate.pair)
    {
        // Two pairs have a run each, which is better aimed than one that they share.
        let are_two = cases.iter_mut().filter(is_open).count() == 2;
        for (turn, witness) in [&pair.first, &pair.second].into_iter().enumerate() {
            match Vec::from_iter(cases.iter_mut().filter(is_open)).as_mut_slice() {
                [] => {}
                [first, ..] if are_two && turn == 0 => judge.prove_in_tries(first, 1, |plan| plan)?,
                [.., last] if are_two => judge.prove_in_tries(last, 1, |plan| plan)?,
                open => judge.prove_together(open, witness.access.thread)?,
            }
        }
    }
    hunter.proofs.has_tried_library_pairs = has_tried;
    keep_proven_races(hunter, due.into_iter().zip(cases));
    Ok(())
}

/// Records the races that a run with stale reads left unordered as possible bugs, and tries to prove them. Returns whether any is new.
pub(super) fn prove_stale_read_races(hunter: &mut HuntState<'_>, detection: &Detection) -> Result<bool, RunError> {
    fn weak_memory_prover<'h>(hunter: &'h HuntState<'_>) -> WeakMemoryRaceProver<'h> {
        WeakMemoryRaceProver {
            judge: hunter.runner.judge(),
            detection_results: &hunter.phase,
        }
    }
    let before = hunter.ledger.races.len();
    for candidate in weak_memory_prover(hunter).unordered_race_candidates(detection) {
        let (fingerprint, races) = (
            candidate.fingerprint(),
            hunter.ledger.races.iter().map(|claim| &claim.about),
        );
        let mut known = races
            .clone()
            .filter(|race| !race.is_predicted || race.case.shown.is_some());
        if hunter.options.earlier.shown.contains_key(&fingerprint) || known.any(|race| race.fingerprint == fingerprint)
        {
            continue;
        }
        let case = match races.filter(|race| !race.is_predicted).count() < MAX_STALE_READ_RACES {
            true => weak_memory_prover(hunter).prove_race(&candidate, detection)?,
            false => Case::new(candidate.targets.clone()),
        };
        let index = hunter.ledger.add_race(PossibleRace::new(candidate, case, false));
        publish::report_proven(hunter, [PossibleBugId::Race(index)]);
    }
    Ok(hunter.ledger.races.len() > before)
}
