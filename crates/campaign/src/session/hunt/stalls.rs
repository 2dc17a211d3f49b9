//! Decides whether a check that failed after a thread was delayed for long (a stall) is a timing assumption of the test, or a bug.
//!
//! As soon as such a failure is seen, its run is reduced to the shortest stall, and random schedules with stalls limited look for it
//! again. If either shows it without a long stall, it is a bug. It is one too if the program [tolerates the
//! stall](Minimiser::is_timing_assumption) everywhere but in a gap. After an assumption, the hunt goes on as if those runs had passed.

use super::claim::{BugProofState, DismissalReason, FailureClass, PossibleBugId, SeenSymptom, TrackedBug};
use super::hunter::{HuntState, StepResult};
use super::prove::prove_pending_bugs;
use super::{baseline_runs, batch, publish, searchable};
use crate::search::edge_codes::is_harness_internal_step;
use crate::search::summary;
use deadheat_confirm::limits::MINIMISING_RUNS;
use deadheat_confirm::log::{MAX_EXAMPLE_RUNS, StaleReadUse};
use deadheat_confirm::minimise::Minimiser;
use deadheat_confirm::sign::Sign;
use deadheat_confirm::{Case, Outcome, ProvenFailure, RunError, failed_checks};
use deadheat_planner::{Cost, RandomSearch, RunBudget, RunSummary, SAMPLE_RUNS, Scope, SearchContext, WorkBatch};

/// The ledger indices of the failures after a stall (a long delay of a thread) that have untried example runs and satisfy `test`.
fn stalls_with_examples(hunter: &HuntState<'_>, test: impl Fn(&TrackedBug<SeenSymptom>) -> bool) -> Vec<usize> {
    let is_due = |claim: &TrackedBug<SeenSymptom>| {
        let sighting = &claim.about.sighting;
        matches!(sighting.sign, Sign::Stall(..)) && !sighting.examples.is_empty() && test(claim)
    };
    let signs = &hunter.ledger.signs;
    Vec::from_iter((0..signs.len()).filter(|index| is_due(&signs[*index])))
}

/// The run budget for examining a failure after a stall, given the `cost` of a run and the usual budget `most`. Hundreds of a suite's tests
/// may make the same timing assumption, so each of the two steps gets half of the test's budget share.
fn stall_run_budget(hunter: &HuntState<'_>, cost: Cost, most: RunBudget) -> RunBudget {
    let Some(share) = hunter.runner.share else { return most };
    let runs = [RunBudget::from_cost(share / 2, cost), RunBudget::normal_for(cost), most].map(RunBudget::max_runs);
    RunBudget::Limited(runs.into_iter().fold(u32::MAX, u32::min))
}

/// Examines new failures that followed a stall (a long delay of a thread). The runs are charged to the test's budget, unless one is a bug.
pub(super) fn examine_new_failures(hunter: &mut HuntState<'_>) -> StepResult {
    hunter.track_proof_time(|hunter| {
        loop {
            hunter.record_symptoms();
            let new = stalls_with_examples(hunter, |claim| claim.about.sighting.is_sought && claim.about.tries == 0);
            if new.is_empty() || hunter.runner.endless.is_some() {
                return Ok(());
            }
            let before = hunter.runner.stage.total.total_cost();
            baseline_runs::ensure_baseline(hunter, false)?;
            hunter.begin_step(false, "minimising")?;
            // A failure in the beginning of a long run is sought there.
            let (scope, first) = match hunter.searches.planner.scope_and_first_run() {
                (Scope::Beginning, first) => (Scope::Beginning, first.clone()),
                _ => (Scope::Whole, summary::summarise_run(&hunter.runner.baseline.run)),
            };
            let cost = first.counts.cost_no_detector();
            let mut runs = stall_run_budget(hunter, cost, hunter.settings.run_budget(cost));
            new.iter()
                .try_for_each(|index| find_shortest_stall(hunter, *index, runs))?;
            if new
                .iter()
                .any(|index| hunter.ledger.signs[*index].state() == BugProofState::Open)
            {
                // With a price, a sample decides. The test's share pays for any further search, which repeats each stall too.
                if hunter.purse.remaining().is_some() {
                    runs = RunBudget::Limited(runs.max_runs().min(SAMPLE_RUNS));
                }
                search_without_stalls(hunter, scope, &first, runs)?;
            }
            hunter.begin_step(false, "minimising")?;
            new.iter().for_each(|index| mark_as_timing_assumption(hunter, *index));
            prove_pending_bugs(hunter)?;
            if !hunter.ledger.fails_test() {
                hunter.purse.charge(hunter.runner.stage.total.total_cost() - before);
            }
        }
    })
}

/// At the end of a hunt, examines the runs that failed after a stall (a long delay of a thread) and were not examined yet.
pub(super) fn examine_leftover_failures(hunter: &mut HuntState<'_>, most: RunBudget) -> Result<(), RunError> {
    let is_undecided = |claim: &TrackedBug<SeenSymptom>| {
        let is_assumption = claim.state() == BugProofState::Proven && claim.about.reported == FailureClass::Assumption;
        is_assumption
            || matches!(
                claim.state(),
                BugProofState::Open | BugProofState::Excused(DismissalReason::LongStall)
            )
    };
    for index in stalls_with_examples(hunter, is_undecided) {
        // The runs of an explanation fail in all sorts of ways, and are no reason for a search.
        let claim = &hunter.ledger.signs[index];
        let is_searched = claim.state() != BugProofState::Open || !claim.about.sighting.is_sought;
        find_shortest_stall(hunter, index, most)?;
        if is_searched {
            mark_as_timing_assumption(hunter, index);
        }
    }
    Ok(())
}

/// Attributes a check that failed after a long thread delay (a timing assumption) to a known bug with that failure, and merges duplicates.
pub(super) fn link_assumptions_to_bugs(hunter: &mut HuntState<'_>) {
    for index in 0..hunter.ledger.signs.len() {
        let seen = &hunter.ledger.signs[index].about;
        let example = seen.example_run().filter(|_| seen.reported == FailureClass::Assumption);
        if let Some(cause) = example.and_then(|example| {
            hunter
                .ledger
                .bug_explaining_failure(index, example, StaleReadUse::Weaker)
        }) {
            hunter.ledger.signs[index].decided = Some(BugProofState::CausedBy(cause));
        }
    }
    // Several ends can follow one failed check. The first that is no crash stands for them.
    let check = |(index, claim): (usize, &TrackedBug<SeenSymptom>)| {
        let is_assumption = claim.about.reported == FailureClass::Assumption && claim.state() == BugProofState::Proven;
        let failure = claim.about.failure.as_ref().filter(|_| is_assumption)?;
        let is_crash = matches!(failure.outcome, Outcome::Signal { .. } | Outcome::Abort);
        Some((
            failed_checks::failure_lines(&failure.proof.run).into_iter().next()?,
            is_crash,
            index,
        ))
    };
    let mut checks = Vec::from_iter(hunter.ledger.signs.iter().enumerate().filter_map(check));
    checks.sort();
    for ends in checks.chunk_by(|a, b| a.0 == b.0) {
        for (.., index) in &ends[1..] {
            hunter.ledger.signs[*index].decided = Some(BugProofState::CausedBy(PossibleBugId::Sign(ends[0].2)));
        }
    }
    link_unproven_failures(hunter);
}

/// Attributes each unproven failure to the timing assumption whose failed check preceded it. A jump out of a thread need not be repeatable.
fn link_unproven_failures(hunter: &mut HuntState<'_>) {
    let signs = &mut hunter.ledger.signs;
    let check = |claim: &TrackedBug<SeenSymptom>| {
        failed_checks::failure_lines(&claim.about.example_run()?.run)
            .into_iter()
            .next()
    };
    for index in 0..signs.len() {
        let own = (signs[index].state() == BugProofState::Unproven)
            .then(|| check(&signs[index]))
            .flatten();
        let is_cause = |claim: &TrackedBug<SeenSymptom>| {
            let is_assumption =
                claim.about.reported == FailureClass::Assumption && claim.state() == BugProofState::Proven;
            is_assumption && own.is_some() && check(claim) == own
        };
        if let Some(cause) = signs.iter().position(is_cause) {
            signs[index].decided = Some(BugProofState::CausedBy(PossibleBugId::Sign(cause)));
        }
    }
}

/// Classifies the races whose proof runs failed a check after a long stall of a thread. A race is attributed to that timing assumption if
/// it occurs after the check's message, and no run with short stalls shows it.
pub(super) fn classify_stalled_races(hunter: &mut HuntState<'_>) -> Result<(), RunError> {
    for index in 0..hunter.ledger.races.len() {
        let claim = &hunter.ledger.races[index];
        let Some(proof) = claim.about.stall_dependent_proof().filter(|_| claim.is_reportable()) else {
            continue;
        };
        let is_assumption = |claim: &TrackedBug<SeenSymptom>| {
            claim.about.reported == FailureClass::Assumption && claim.about.failure.is_some()
        };
        let (judge, mut until_race) = (hunter.runner.judge(), proof.plan.clone());
        until_race.extension.second.ends_after = 1;
        let mut cause = hunter.ledger.signs.iter().position(is_assumption);
        let mut case = Case::new(claim.about.candidate.targets.clone());
        if cause.is_some() && failed_checks::has_message(&judge.executor.run(&until_race)?) {
            let limit = judge.stall_limit_for_run(&proof.run);
            judge.prove_in_tries(&mut case, SAMPLE_RUNS, |plan| judge.plan_with_stall_limit(&plan, limit))?;
        } else {
            cause = None;
        }
        let claim = &mut hunter.ledger.races[index];
        claim.about.precedes_check = true;
        match cause {
            _ if case.shown.is_some() => claim.about.case = case,
            Some(cause) => claim.decided = Some(BugProofState::CausedBy(PossibleBugId::Sign(cause))),
            None => {}
        }
        if claim.is_reportable() {
            publish::report_proven(hunter, [PossibleBugId::Race(index)]);
        }
    }
    classify_unrepeated_races(hunter)
}

/// Blames unproven races on a failed timing check, unless runs with short thread delays show them. A jump out of a thread need not repeat.
fn classify_unrepeated_races(hunter: &mut HuntState<'_>) -> Result<(), RunError> {
    let assumption = hunter.ledger.signs.iter().enumerate().find_map(|(index, claim)| {
        let failure = claim
            .about
            .failure
            .as_ref()
            .filter(|_| claim.about.reported == FailureClass::Assumption)?;
        failed_checks::has_message(&failure.proof.run).then_some((index, &failure.proof.run))
    });
    let (judge, Some((cause, run))) = (hunter.runner.judge(), assumption) else {
        return Ok(());
    };
    let limit = judge.stall_limit_for_run(run);
    for claim in hunter.ledger.races.iter_mut().filter(|claim| claim.is_reportable()) {
        let race = &mut claim.about;
        let was_unordered = race.case.unrepeated > 0 || race.candidate.precise && race.case.unseen.is_empty();
        if !was_unordered || race.case.shown.is_some() || race.is_of_first_run || race.precedes_check {
            continue;
        }
        let mut case = Case::new(race.case.targets.clone());
        judge.prove_in_tries(&mut case, SAMPLE_RUNS, |plan| judge.plan_with_stall_limit(&plan, limit))?;
        race.precedes_check = true;
        if case.shown.is_none() && case.unrepeated == 0 {
            claim.decided = Some(BugProofState::CausedBy(PossibleBugId::Sign(cause)));
        }
    }
    Ok(())
}

/// Classifies a failure after a long thread delay as the test's timing assumption, once no bug was found. An unproven one is dismissed.
fn mark_as_timing_assumption(hunter: &mut HuntState<'_>, index: usize) {
    let claim = &mut hunter.ledger.signs[index];
    if matches!(
        claim.state(),
        BugProofState::Open | BugProofState::Excused(DismissalReason::LongStall)
    ) {
        let failure = claim.about.failure.as_ref();
        claim.decided = Some(failure.map_or(BugProofState::Excused(DismissalReason::LongStall), |_| {
            BugProofState::Proven
        }));
    }
}

/// Finds the shortest stall (delay of a thread) that still causes the failure at `index`. This may decide whether that failure is a bug.
fn find_shortest_stall(hunter: &mut HuntState<'_>, index: usize, most: RunBudget) -> Result<(), RunError> {
    let seen = &mut hunter.ledger.signs[index].about;
    let (examples, end) = (seen.take_example_runs(), seen.sighting.sign.failure().cloned());
    let known = seen.failure.as_ref().map(|failure| failure.proof.clone());
    seen.reported = FailureClass::Assumption;
    let (runner, sites, Some((example, end))) = (&hunter.runner, &hunter.phase.sites, examples.first().zip(end)) else {
        return Ok(());
    };
    let (baseline, outcome) = (&runner.baseline, Outcome::of(&example.run));
    let is_sought = hunter.ledger.signs[index].about.sighting.is_sought;
    let decided = match hunter
        .ledger
        .bug_explaining_failure(index, example, StaleReadUse::Weaker)
    {
        Some(cause) => Some(BugProofState::CausedBy(cause)),
        None if baseline.shows(&outcome) => Some(BugProofState::Excused(DismissalReason::InBaselineRuns)),
        None if baseline.harm(&outcome).is_none() => Some(BugProofState::Excused(DismissalReason::LongStall)),
        None => (!is_sought && hunter.ledger.fails_test())
            .then_some(BugProofState::Excused(DismissalReason::TestFailsAlready)),
    };
    if decided.is_some() {
        hunter.ledger.signs[index].decided = decided;
        return Ok(());
    }
    let costs = (examples.iter()).map(|example| example.run.records.cost(example.plan.mode.detects()));
    let runs = costs.fold(most, |most, cost| stall_run_budget(hunter, cost, most));
    let (stop, known_hash) = (runner.stop_checker(), known.as_ref().map(|proof| proof.schedule_hash()));
    let minimiser = Minimiser {
        executor: runner.executor(),
        // Each example is minimised, and so is each shorter stall. With a price, they share one allowance.
        runs: match runner.share {
            Some(_) => (runs.max_runs() / MAX_EXAMPLE_RUNS as u32).clamp(1, MINIMISING_RUNS / 2),
            None => runs.cap_runs(MINIMISING_RUNS / 2),
        },
        stop: &stop,
        averts: false,
        is_harness: &|run, process, step| is_harness_internal_step(sites, run, process, step),
        harm: &|outcome| baseline.harm(outcome),
    };
    let Some(proof) = minimiser.proof_with_shortest_stall(runner.judge(), (&end, &examples), known)? else {
        return Ok(());
    };
    let is_bug = Some(proof.schedule_hash()) != known_hash && !minimiser.is_timing_assumption(&proof, baseline)?;
    let harm = baseline.harm(&Outcome::of(&proof.run));
    let failure = (ProvenFailure::of(proof).zip(harm)).map(|(failure, harm)| ProvenFailure { harm, ..failure });
    drop(stop);
    match failure {
        Some(failure) if is_bug => {
            hunter.ledger.signs[index].about.reported = FailureClass::Failure;
            if hunter.ledger.set_proven_failure(index, failure) {
                publish::report_proven(hunter, [PossibleBugId::Sign(index)]);
            }
        }
        failure => hunter.ledger.signs[index].about.failure = failure,
    }
    Ok(())
}

fn search_without_stalls(
    hunter: &mut HuntState<'_>,
    scope: Scope,
    first: &RunSummary,
    allowance: RunBudget,
) -> StepResult {
    let (settings, traits, mut search) = (hunter.settings.clone(), searchable::program_traits(hunter), None);
    loop {
        let view = hunter.summary_for_planner();
        let context = SearchContext::standalone(&settings, traits, &view, (scope, first), allowance);
        let search = search.get_or_insert_with(|| RandomSearch::new(&context, true));
        let batch = WorkBatch {
            items: search.next_items(&context),
            limit: None,
            is_proof: true,
            is_optional: false,
        };
        if batch.items.is_empty() {
            return Ok(());
        }
        let results = batch::execute_batch(hunter, &batch)?;
        let done = batch.items.iter().zip(&results);
        done.for_each(|(item, result)| search.apply_result(item, result));
        batch::prove_after_batch(hunter, &batch, &results)?;
    }
}
