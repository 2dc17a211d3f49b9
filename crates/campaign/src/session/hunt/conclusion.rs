//! The final steps of a hunt, whatever has ended it: decides the possible bugs (claims) that are still open.

use super::claim::{ClaimId, Excuse, Race, Reported, State};
use super::hunter::{Flow, Halt, Hunter};
use super::predictions::as_race;
use super::runner::Basis;
use super::{baseline_failure, directed, explain, failures, stalls};
use crate::budget::SLACK;
use crate::findings::describe;
use crate::options::{HuntError, ends_at_first_proof};
use deadheat_confirm::RunError;
use deadheat_confirm::candidate::Settled;
use deadheat_confirm::limits::SLOWDOWN;
use deadheat_confirm::log::Staleness;
use deadheat_confirm::sign::Sign;
use deadheat_model::Verdict;
use deadheat_planner::{Allowance, Progress, Scope};
use deadheat_report::Trouble;
use std::time::Instant;

/// How far the search of a hunt has come.
pub(super) struct Coverage {
    pub progress: Progress,
    /// The work limit for the runs that explain findings.
    pub allowance: Allowance,
    /// Whether the search ended because its share of the suite's default budget was spent.
    pub has_had_share: bool,
    pub ended: Instant,
}

/// Runs a hunt's `work` until it ends or is stopped, and adds all its predictions to the ledger. Fails if no run was made.
pub(super) fn until_stopped(
    hunter: &mut Hunter<'_>,
    work: impl FnOnce(&mut Hunter<'_>) -> Flow,
) -> Result<Coverage, HuntError> {
    match work(hunter) {
        Ok(()) => hunter.searches.is_done = true,
        Err(Halt::Stopped) => {}
        // What the hunt has found so far is still reported.
        Err(Halt::Error(HuntError::Run(error))) if hunter.runner.has_baseline() || hunter.phase.schedules > 0 => {
            hunter.notes.add_trouble(Trouble::of(error))
        }
        Err(Halt::Error(error)) => return Err(error),
    }
    match hunter.runner.basis {
        Basis::Nothing if hunter.runner.stage.interrupted() => return Err(HuntError::Interrupted),
        Basis::Nothing => return Err(HuntError::Spent),
        _ => hunter.runner.set_deadline(false),
    }
    let (view, searches) = (hunter.view(), &hunter.searches);
    let (mut progress, allowance) = (
        searches.planner.progress(&view),
        searches.planner.proof_allowance(&view),
    );
    let has_had_share = searches.is_done && hunter.purse.is_closed();
    progress.is_finished |= searches.is_done && !has_had_share;
    let has_one_schedule = !hunter.depth.varies_schedules || hunter.runner.baseline.has_one_schedule();
    progress.is_quiet |= hunter.first.scope == Scope::Whole && has_one_schedule;
    hunter.record();
    hunter.proofs.ranked = Default::default();
    directed::rank(hunter, Some(Allowance::Limited(1)), true, allowance);
    Ok(Coverage {
        progress,
        allowance,
        has_had_share,
        ended: Instant::now(),
    })
}

/// Records an error in the hunt's notes if no detection run has completed, unless the user interrupted.
pub(super) fn require_detection(hunter: &Hunter<'_>) {
    let phase = &hunter.phase;
    if phase.whole == 0 && !hunter.runner.stage.interrupted() {
        hunter.notes.add_trouble(match phase.schedules {
            0 => Trouble::BudgetBeforeDetection,
            _ if phase.unseen_ends > 0 => Trouble::RawExit,
            _ => Trouble::NoDetectionRunEnded { longest: phase.longest },
        });
    }
}

/// Proves the pending symptoms that `test` accepts, including those from runs that proved or explained other claims.
pub(super) fn prove_signs(hunter: &mut Hunter<'_>, test: impl Fn(&Sign) -> bool) {
    // A failure that came just before the end of the budget gets the time of a few runs, since it would otherwise stay unproven.
    let (stage, deadline) = (&hunter.runner.stage, hunter.runner.stage.deadline());
    if stage.stopped() && !hunter.ledger.fails_test() {
        stage.set_deadline(Instant::now().checked_add(hunter.runner.longest * SLOWDOWN + SLACK));
    }
    let mut skipped = Vec::new();
    hunter.record();
    while let Some(index) = hunter.ledger.due(true) {
        let seen = &mut hunter.ledger.signs[index].about;
        let needs_baseline = matches!(seen.sighting.sign, Sign::Failure(..) | Sign::Overdue);
        let is_wanted = test(&seen.sighting.sign) && !hunter.runner.stage.stopped();
        let has_enough = hunter.collector.has_enough() && !matches!(seen.sighting.sign, Sign::Misuse(..));
        if !is_wanted || has_enough || needs_baseline && hunter.first.is_out_of_time {
            skipped.push((index, std::mem::take(&mut seen.sighting.examples)));
            continue;
        }
        let proven = failures::prove(hunter, index);
        hunter.notes.or_default(proven);
        hunter.record();
    }
    for (index, examples) in skipped {
        let (seen, example) = (&mut hunter.ledger.signs[index].about, examples.first().cloned());
        seen.sighting.examples = examples;
        let is_failure = matches!(seen.sighting.sign, Sign::Failure(..) | Sign::FreedAccesses(_));
        let is_open = is_failure && hunter.ledger.signs[index].state() == State::Open;
        if let Some(example) = example.filter(|_| is_open) {
            let is_usual = hunter
                .runner
                .baseline
                .shows(&deadheat_confirm::Outcome::of(&example.run));
            let excuse = match is_usual {
                true => Some(Excuse::InBaselineRuns),
                false => hunter.ledger.fails_test().then_some(Excuse::TestFailsAlready),
            };
            let decided = hunter.ledger.without_proof(index, &example);
            hunter.ledger.signs[index].decided = decided.or(excuse.map(State::Excused));
        }
    }
    hunter.runner.stage.set_deadline(deadline);
}

/// Minimises the remaining proofs. Their runs may show further symptoms, which are decided afterwards.
pub(super) fn explain_findings(hunter: &mut Hunter<'_>, coverage: &Coverage) {
    let has_failure = hunter.ledger.signs.iter().any(|claim| claim.about.failure.is_some());
    let has_enough = hunter.collector.has_enough() && hunter.options.is_enough(Verdict::Real);
    if hunter.runner.endless.is_none() && (has_failure && !ends_at_first_proof() || !has_enough) {
        explain::minimise(hunter, coverage.allowance, true);
    }
}

/// Decides all observed symptoms (signs). Repeats until the runs that prove and explain them show no further one.
pub(super) fn decide_signs(hunter: &mut Hunter<'_>, coverage: &Coverage) {
    if hunter.runner.has_baseline() {
        let decided = baseline_failure::decide(hunter, coverage.progress.random_runs);
        hunter.notes.or_default(decided);
    }
    loop {
        let proven = hunter.ledger.proven_signs();
        prove_signs(hunter, |_| true);
        if hunter.runner.endless.is_none() && hunter.runner.has_baseline() {
            let examined: Result<(), RunError> = stalls::conclude(hunter, coverage.allowance);
            hunter.notes.or_default(examined);
        }
        if hunter.ledger.proven_signs() <= proven {
            break;
        }
        explain_findings(hunter, coverage);
    }
    stalls::link_to_bugs(hunter);
    // A failure is better explained by a run without stale reads.
    let races = hunter.ledger.races.iter();
    if let Some(race) = races
        .clone()
        .position(|claim| claim.fails_test && claim.about.case.harm.is_some())
    {
        let signs = hunter.ledger.signs.iter_mut();
        let stale = signs.filter(|claim| {
            claim.about.reported == Reported::Failure && claim.about.staleness() > Some(Staleness::None)
        });
        stale.for_each(|claim| claim.decided = Some(State::CausedBy(ClaimId::Race(race))));
    }
}

/// Decides the races that need no further run, and merges claims that are about the same race.
pub(super) fn decide_races(hunter: &mut Hunter<'_>, coverage: &Coverage) {
    let examined = stalls::examine_races(hunter);
    hunter.notes.or_default(examined);
    let (ledger, earlier) = (&mut hunter.ledger, &hunter.options.earlier);
    for &index in &hunter.ranking.races {
        let claim = &mut ledger.races[index];
        let Race { candidate, case, .. } = &mut claim.about;
        if coverage.progress.has_tested_all && candidate.is_ordered && case.shown.is_none() {
            case.settled = Some(Settled::HandOff);
        }
        if hunter.ranking.shared.contains(&index) && describe::verdict(case) <= earlier.verdict(candidate) {
            claim.decided = Some(State::Excused(Excuse::OtherInput));
        }
    }
    for index in 0..ledger.warnings.len() {
        if let Some((candidate, case)) = as_race(&ledger.warnings[index].about.case, &hunter.phase.sites) {
            let race = ledger.add_race(Race::new(candidate, case, false));
            ledger.races[race].explained = ledger.warnings[index].explained;
            ledger.warnings[index].decided = Some(State::CausedBy(ClaimId::Race(race)));
        }
    }
    // Of two claims about one pair, the stronger stands, or else the earlier.
    let strength = |race: &Race| {
        (
            race.case.shown.is_some(),
            race.case.shown.is_none() && race.candidate.precise,
        )
    };
    for later in Vec::from_iter((0..ledger.races.len()).filter(|index| !ledger.races[*index].about.is_predicted)) {
        let own = &ledger.races[later].about;
        let is_twin = |index: &usize| {
            let other = &ledger.races[*index];
            (*index < later || other.about.is_predicted)
                && other.is_listed()
                && other.about.fingerprint == own.fingerprint
        };
        if let Some(twin) = (0..ledger.races.len()).find(is_twin) {
            let is_stronger = strength(own) > strength(&ledger.races[twin].about);
            let (loser, winner) = if is_stronger { (twin, later) } else { (later, twin) };
            ledger.races[loser].decided = Some(State::CausedBy(ClaimId::Race(winner)));
        }
    }
}

/// Fails if the runs under the default schedule did not end and the hunt found no possible bug either.
pub(super) fn require_end(hunter: &mut Hunter<'_>) -> Result<(), HuntError> {
    let (ledger, phase) = (&hunter.ledger, &mut hunter.phase);
    let is_use = |sign: &Sign| matches!(sign, Sign::BaselineUse(..) | Sign::Misuse(..));
    let has_claim = ledger.races.iter().any(|claim| claim.is_listed())
        || ledger.signs.iter().any(|claim| is_use(&claim.about.sighting.sign));
    match hunter.runner.endless.take() {
        Some(_) if hunter.runner.stage.interrupted() && !ledger.has_proof() => return Err(HuntError::Interrupted),
        Some(error) if !ledger.has_proof() && !has_claim => return Err(error),
        // The baseline runs were stopped, even if later ones were not.
        Some(_) => phase.inconclusive += 1,
        None => {}
    }
    let lacks_end = |trouble: &mut Trouble| matches!(trouble, Trouble::RawExit | Trouble::NoDetectionRunEnded { .. });
    if ledger.has_proof() && hunter.notes.trouble.get_mut().take_if(lacks_end).is_some() {
        phase.inconclusive += phase.unseen_ends;
    }
    Ok(())
}
