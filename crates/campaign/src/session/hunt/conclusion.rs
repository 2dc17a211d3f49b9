//! The final steps of a hunt, whatever has ended it: decides the possible bugs (claims) that are still open.

use super::claim::{BugProofState, DismissalReason, FailureClass, PossibleBugId, PossibleRace};
use super::hunter::{EarlyExit, HuntState, StepResult};
use super::predictions::warning_to_race;
use super::runner::BaselineSource;
use super::{baseline_failure, directed, explain, failures, stalls};
use crate::budget::TIME_LIMIT_MARGIN;
use crate::findings::describe;
use crate::options::{HuntError, ends_at_first_proof};
use deadheat_confirm::RunError;
use deadheat_confirm::candidate::Settled;
use deadheat_confirm::limits::SLOWDOWN;
use deadheat_confirm::log::StaleReadUse;
use deadheat_confirm::sign::Sign;
use deadheat_model::Verdict;
use deadheat_planner::{HuntProgress, RunBudget, Scope};
use deadheat_report::Trouble;
use std::time::Instant;

/// How far the search of a hunt has come.
pub(super) struct SearchEndState {
    pub progress: HuntProgress,
    /// The work limit for the runs that explain findings.
    pub allowance: RunBudget,
    /// Whether the search ended because its share of the suite's default budget was spent.
    pub is_budget_spent: bool,
    pub ended: Instant,
}

/// Runs a hunt's `work` until it ends or is stopped, and lists all predicted races and cycles as possible bugs. Fails if no run was made.
pub(super) fn run_until_stopped(
    hunter: &mut HuntState<'_>,
    work: impl FnOnce(&mut HuntState<'_>) -> StepResult,
) -> Result<SearchEndState, HuntError> {
    match work(hunter) {
        Ok(()) => hunter.searches.is_done = true,
        Err(EarlyExit::Stopped) => {}
        // What the hunt has found so far is still reported.
        Err(EarlyExit::Error(HuntError::Run(error))) if hunter.runner.has_baseline() || hunter.phase.schedules > 0 => {
            hunter.notes.record_error(Trouble::from_error(error))
        }
        Err(EarlyExit::Error(error)) => return Err(error),
    }
    match hunter.runner.basis {
        BaselineSource::Nothing if hunter.runner.stage.interrupted() => return Err(HuntError::Interrupted),
        BaselineSource::Nothing => return Err(HuntError::Spent),
        _ => hunter.runner.set_deadline(false),
    }
    let (view, searches) = (hunter.summary_for_planner(), &hunter.searches);
    let (mut progress, allowance) = (
        searches.planner.progress(&view),
        searches.planner.proven_race_budget(&view),
    );
    let has_had_share = searches.is_done && hunter.purse.is_closed();
    progress.is_finished |= searches.is_done && !has_had_share;
    let has_one_schedule = !hunter.depth.varies_schedules || hunter.runner.baseline.has_one_schedule();
    progress.is_quiet |= hunter.first.scope == Scope::Whole && has_one_schedule;
    hunter.record_symptoms();
    hunter.proofs.ranked = Default::default();
    directed::rank_candidates(hunter, Some(RunBudget::Limited(1)), true, allowance);
    Ok(SearchEndState {
        progress,
        allowance,
        is_budget_spent: has_had_share,
        ended: Instant::now(),
    })
}

/// Records an error in the hunt's notes if no detection run has completed, unless the user interrupted.
pub(super) fn report_if_no_detection(hunter: &HuntState<'_>) {
    let phase = &hunter.phase;
    if phase.whole == 0 && !hunter.runner.stage.interrupted() {
        hunter.notes.record_error(match phase.schedules {
            0 => Trouble::BudgetBeforeDetection,
            _ if phase.unseen_ends > 0 => Trouble::RawExit,
            _ => Trouble::NoDetectionRunEnded { longest: phase.longest },
        });
    }
}

/// Tries to prove the pending symptoms (such as failures) that `test` accepts, including those from runs that proved or minimised others.
pub(super) fn prove_symptoms(hunter: &mut HuntState<'_>, test: impl Fn(&Sign) -> bool) {
    // A failure that came just before the end of the budget gets the time of a few runs, since it would otherwise stay unproven.
    let (stage, deadline) = (&hunter.runner.stage, hunter.runner.stage.deadline());
    if stage.stopped() && !hunter.ledger.fails_test() {
        stage.set_deadline(Instant::now().checked_add(hunter.runner.longest_run * SLOWDOWN + TIME_LIMIT_MARGIN));
    }
    let mut skipped = Vec::new();
    hunter.record_symptoms();
    while let Some(index) = hunter.ledger.next_to_prove(true) {
        let seen = &mut hunter.ledger.signs[index].about;
        let needs_baseline = matches!(seen.sighting.sign, Sign::Failure(..) | Sign::Overdue);
        let is_wanted = test(&seen.sighting.sign) && !hunter.runner.stage.stopped();
        let has_enough = hunter.collector.has_reached_fail_fast() && !matches!(seen.sighting.sign, Sign::Misuse(..));
        if !is_wanted || has_enough || needs_baseline && hunter.first.is_out_of_time {
            skipped.push((index, std::mem::take(&mut seen.sighting.examples)));
            continue;
        }
        let proven = failures::prove_symptom(hunter, index);
        hunter.notes.ok_or_record(proven);
        hunter.record_symptoms();
    }
    for (index, examples) in skipped {
        let (seen, example) = (&mut hunter.ledger.signs[index].about, examples.first().cloned());
        seen.sighting.examples = examples;
        let is_failure = matches!(seen.sighting.sign, Sign::Failure(..) | Sign::FreedAccesses(_));
        let is_open = is_failure && hunter.ledger.signs[index].state() == BugProofState::Open;
        if let Some(example) = example.filter(|_| is_open) {
            let is_usual = hunter
                .runner
                .baseline
                .shows(&deadheat_confirm::Outcome::of(&example.run));
            let excuse = match is_usual {
                true => Some(DismissalReason::InBaselineRuns),
                false => hunter.ledger.fails_test().then_some(DismissalReason::TestFailsAlready),
            };
            let decided = hunter.ledger.state_if_proof_skipped(index, &example);
            hunter.ledger.signs[index].decided = decided.or(excuse.map(BugProofState::Excused));
        }
    }
    hunter.runner.stage.set_deadline(deadline);
}

/// Minimises the remaining proofs. Their runs may show further symptoms, which are decided afterwards.
pub(super) fn minimise_findings(hunter: &mut HuntState<'_>, coverage: &SearchEndState) {
    let has_failure = hunter.ledger.signs.iter().any(|claim| claim.about.failure.is_some());
    let has_enough = hunter.collector.has_reached_fail_fast() && hunter.options.is_enough(Verdict::Real);
    if hunter.runner.endless.is_none() && (has_failure && !ends_at_first_proof() || !has_enough) {
        explain::minimise_proofs(hunter, coverage.allowance, true);
    }
}

/// Proves or dismisses all observed symptoms, such as failures. Repeats until the runs that prove and minimise them show no further one.
pub(super) fn resolve_symptoms(hunter: &mut HuntState<'_>, coverage: &SearchEndState) {
    if hunter.runner.has_baseline() {
        let decided = baseline_failure::judge_failure(hunter, coverage.progress.random_runs);
        hunter.notes.ok_or_record(decided);
    }
    loop {
        let proven = hunter.ledger.proven_symptom_count();
        prove_symptoms(hunter, |_| true);
        if hunter.runner.endless.is_none() && hunter.runner.has_baseline() {
            let examined: Result<(), RunError> = stalls::examine_leftover_failures(hunter, coverage.allowance);
            hunter.notes.ok_or_record(examined);
        }
        if hunter.ledger.proven_symptom_count() <= proven {
            break;
        }
        minimise_findings(hunter, coverage);
    }
    stalls::link_assumptions_to_bugs(hunter);
    // A failure is better explained by a run without stale reads.
    let races = hunter.ledger.races.iter();
    if let Some(race) = races
        .clone()
        .position(|claim| claim.fails_test && claim.about.case.harm.is_some())
    {
        let signs = hunter.ledger.signs.iter_mut();
        let stale = signs.filter(|claim| {
            claim.about.reported == FailureClass::Failure && claim.about.stale_read_kind() > Some(StaleReadUse::None)
        });
        stale.for_each(|claim| claim.decided = Some(BugProofState::CausedBy(PossibleBugId::Race(race))));
    }
}

/// Resolves the race candidates that need no further run, and merges the entries that are about the same race.
pub(super) fn resolve_races(hunter: &mut HuntState<'_>, coverage: &SearchEndState) {
    let examined = stalls::classify_stalled_races(hunter);
    hunter.notes.ok_or_record(examined);
    let (ledger, earlier) = (&mut hunter.ledger, &hunter.options.earlier);
    for &index in &hunter.ranking.races {
        let claim = &mut ledger.races[index];
        let PossibleRace { candidate, case, .. } = &mut claim.about;
        if coverage.progress.has_tested_all && candidate.is_ordered && case.shown.is_none() {
            case.settled = Some(Settled::HandOff);
        }
        if hunter.ranking.shared.contains(&index) && describe::verdict(case) <= earlier.verdict(candidate) {
            claim.decided = Some(BugProofState::Excused(DismissalReason::OtherInput));
        }
    }
    for index in 0..ledger.warnings.len() {
        if let Some((candidate, case)) = warning_to_race(&ledger.warnings[index].about.case, &hunter.phase.sites) {
            let race = ledger.add_race(PossibleRace::new(candidate, case, false));
            ledger.races[race].explained = ledger.warnings[index].explained;
            ledger.warnings[index].decided = Some(BugProofState::CausedBy(PossibleBugId::Race(race)));
        }
    }
    // Of two claims about one pair, the stronger stands, or else the earlier.
    let strength = |race: &PossibleRace| {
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
                && other.is_reportable()
                && other.about.fingerprint == own.fingerprint
        };
        if let Some(twin) = (0..ledger.races.len()).find(is_twin) {
            let is_stronger = strength(own) > strength(&ledger.races[twin].about);
            let (loser, winner) = if is_stronger { (twin, later) } else { (later, twin) };
            ledger.races[loser].decided = Some(BugProofState::CausedBy(PossibleBugId::Race(winner)));
        }
    }
}

/// Fails if the runs under the default schedule did not end and the hunt found no possible bug either.
pub(super) fn fail_if_endless(hunter: &mut HuntState<'_>) -> Result<(), HuntError> {
    let (ledger, phase) = (&hunter.ledger, &mut hunter.phase);
    let is_use = |sign: &Sign| matches!(sign, Sign::BaselineUse(..) | Sign::Misuse(..));
    let has_claim = ledger.races.iter().any(|claim| claim.is_reportable())
        || ledger.signs.iter().any(|claim| is_use(&claim.about.sighting.sign));
    match hunter.runner.endless.take() {
        Some(_) if hunter.runner.stage.interrupted() && !ledger.has_proof() => return Err(HuntError::Interrupted),
        Some(error) if !ledger.has_proof() && !has_claim => return Err(error),
        // The baseline runs were stopped, even if later ones were not.
        Some(_) => phase.inconclusive += 1,
        None => {}
    }
    let lacks_end = |trouble: &mut Trouble| matches!(trouble, Trouble::RawExit | Trouble::NoDetectionRunEnded { .. });
    if ledger.has_proof() && hunter.notes.first_error.get_mut().take_if(lacks_end).is_some() {
        phase.inconclusive += phase.unseen_ends;
    }
    Ok(())
}
