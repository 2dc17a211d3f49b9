//! Handles each symptom that a run has shown, such as a crash: proves it, attributes it to another bug, or records why it needs no proof.

use super::claim::{BugProofState, DismissalReason, FailureClass, PossibleBugId};
use super::hunter::HuntState;
use super::publish;
use super::runner::MIN_LIMIT;
use crate::prove::minimisation;
use crate::search::edge_codes::is_harness_internal_step;
use deadheat_confirm::candidate::Rules;
use deadheat_confirm::failure::happened;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::limits::RUNAWAY_LENGTH_FACTOR;
use deadheat_confirm::log::{Example, StaleReadUse};
use deadheat_confirm::minimise::Minimiser;
use deadheat_confirm::run::plans::is_runaway;
use deadheat_confirm::sign::Sign;
use deadheat_confirm::{Outcome, ProvenFailure, RunError, freed_use, hang};
use deadheat_planner::SAMPLE_RUNS;
use deadheat_planner::policies::Policies;
use deadheat_wire::plan::{Policy, Scheduling};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The result of an attempt at a proof.
enum ProofAttempt {
    Proven(Box<ProvenFailure>),
    Decided(BugProofState),
}

impl ProofAttempt {
    fn proven_or(proven: Option<ProvenFailure>, otherwise: BugProofState) -> ProofAttempt {
        proven.map_or(ProofAttempt::Decided(otherwise), |failure| {
            ProofAttempt::Proven(failure.into())
        })
    }
}

/// Calls `work` with a minimiser whose run limit is still 0, and which treats no outcome as a failure.
pub(super) fn with_minimiser<T>(hunter: &HuntState<'_>, work: impl FnOnce(Minimiser<'_>) -> T) -> T {
    let (executor, sites) = (hunter.runner.executor(), &hunter.phase.sites);
    work(Minimiser {
        executor,
        runs: 0,
        stop: &|| executor.stopped(),
        averts: false,
        is_harness: &|run, process, step| is_harness_internal_step(sites, run, process, step),
        harm: &|_| None,
    })
}

/// Tries to prove the observed symptom, such as a crash, at `index` in the hunt's list of symptoms, and records the result there.
pub(super) fn prove_symptom(hunter: &mut HuntState<'_>, index: usize) -> Result<(), RunError> {
    let seen = &mut hunter.ledger.signs[index].about;
    let (sign, examples) = (seen.sighting.sign.clone(), seen.take_example_runs());
    let (judge, Some(example)) = (hunter.runner.judge(), examples.first()) else {
        return Ok(());
    };
    let attempt = match &sign {
        Sign::Failure(..) | Sign::Stall(..) => prove_failure(hunter, index, example)?,
        Sign::DoubleFree => {
            let proven = judge.prove_use_after_free(&example.plan, &example.run)?;
            ProofAttempt::proven_or(proven, BugProofState::Excused(DismissalReason::Refuted))
        }
        Sign::FreedAccesses(addresses) => prove_freed_accesses(hunter, addresses, example)?,
        // The continued run is such a sign itself, and each attempt takes a whole time limit.
        Sign::Overdue if hunter.ledger.signs[index].state() == BugProofState::Unproven => return Ok(()),
        Sign::Overdue => ProofAttempt::Decided(check_if_run_ends(hunter, example)?),
        Sign::BaselineUse(..) => return prove_baseline_uaf(hunter, index, &sign, example),
        Sign::Misuse(..) => return prove_misuse(hunter, index, &sign, &examples),
    };
    match attempt {
        ProofAttempt::Proven(failure) => {
            if hunter.ledger.set_proven_failure(index, *failure) {
                publish::report_proven(hunter, [PossibleBugId::Sign(index)]);
            }
        }
        // The claim keeps its proof if one with fewer stale reads was not found.
        ProofAttempt::Decided(_) if hunter.ledger.signs[index].state() == BugProofState::Proven => {}
        ProofAttempt::Decided(state) => hunter.ledger.signs[index].decided = Some(state),
    }
    Ok(())
}

fn prove_failure(hunter: &mut HuntState<'_>, index: usize, example: &Example) -> Result<ProofAttempt, RunError> {
    let (judge, Example { plan, run }) = (hunter.runner.judge(), example);
    let (outcome, baseline) = (Outcome::of(run), judge.baseline);
    let is_of_baseline = *plan == baseline.fifo_plan;
    let has_harm = judge.failure_of_run(run).is_some();
    if !has_harm && (baseline.shows(&outcome) || freed_use::waits_in_freed_block(&run.records)) {
        hunter.ledger.signs[index].about.failure = repeat_baseline_crash(hunter, example)?;
        return Ok(ProofAttempt::Decided(BugProofState::Excused(
            DismissalReason::InBaselineRuns,
        )));
    }
    if let Some(state) = hunter.ledger.state_if_proof_skipped(index, example) {
        return Ok(ProofAttempt::Decided(state));
    }
    // Detecting bodies have frames of their own, so their failure under the default schedule may be deadheat's doing.
    let is_of_detection = plan.mode.detects()
        && outcome != Outcome::Deadlock
        && !hunter.ledger.passed.with_detection
        && (hunter.first.failure.as_ref()).is_some_and(|first| first.alike(&outcome));
    let mut proven = match is_of_detection {
        _ if !has_harm => None,
        true if StaleReadUse::of_run(plan, run) == StaleReadUse::None => judge.prove_without_detection(example)?,
        true => None,
        false => judge.prove_failure(example)?,
    };
    if let Some(failure) = proven.as_mut().filter(|_| is_of_baseline) {
        with_minimiser(hunter, |minimiser| minimisation::shortened(minimiser, failure))?;
    }
    // A hang may be a long computation until a longer run confirms it. If that run fails, its failure gets its own claim.
    let has_ended =
        proven.is_none() && outcome == Outcome::Hang && hang::lasts(judge.executor, plan, run)? == Some(false);
    let otherwise = match has_ended {
        true => BugProofState::Excused(DismissalReason::Refuted),
        false => BugProofState::Unproven,
    };
    Ok(ProofAttempt::proven_or(proven, otherwise))
}

/// Reproduces a crash that all default-schedule runs have, and looks for it in the first rounds of a long test. Whether it is a finding is
/// decided at the end, but this is done now because the search that follows may use up the budget.
fn repeat_baseline_crash(
    hunter: &HuntState<'_>,
    Example { plan, run }: &Example,
) -> Result<Option<ProvenFailure>, RunError> {
    let baseline = &hunter.runner.baseline;
    let is_crash = |outcome: &Outcome| !matches!(outcome, Outcome::Exit(_)) && !outcome.was_asked_for();
    if *plan != baseline.fifo_plan || !baseline.always_fails().is_some_and(is_crash) {
        return Ok(None);
    }
    let mut crash = happened(hunter.runner.executor(), plan, run)?.and_then(ProvenFailure::of);
    if let Some(crash) = &mut crash {
        with_minimiser(hunter, |minimiser| minimisation::shortened(minimiser, crash))?;
    }
    Ok(crash)
}

fn prove_baseline_uaf(
    hunter: &mut HuntState<'_>,
    index: usize,
    sign: &Sign,
    example: &Example,
) -> Result<(), RunError> {
    let failure = hunter.runner.judge().prove_default_schedule_freed_use(sign, example)?;
    let claim = &mut hunter.ledger.signs[index];
    claim.decided = Some(
        failure
            .as_ref()
            .map_or(BugProofState::Unproven, |_| BugProofState::Proven),
    );
    (claim.about.failure, claim.about.reported) = (failure, FailureClass::Crash);
    publish::report_proven(hunter, [PossibleBugId::Sign(index)]);
    Ok(())
}

fn prove_misuse(
    hunter: &mut HuntState<'_>,
    index: usize,
    sign: &Sign,
    examples: &[Arc<Example>],
) -> Result<(), RunError> {
    let mut attempts = examples
        .iter()
        .map(|example| hunter.runner.judge().prove_synchronisation_misuse(sign, example));
    let proof = attempts.find_map(Result::transpose).transpose()?;
    let claim = &mut hunter.ledger.signs[index];
    claim.decided = Some(
        proof
            .as_ref()
            .map_or(BugProofState::Unproven, |_| BugProofState::Proven),
    );
    claim.about.misuse = proof;
    publish::report_proven(hunter, [PossibleBugId::Sign(index)]);
    Ok(())
}

/// Proves one of the accesses to freed blocks that a run has listed.
fn prove_freed_accesses(
    hunter: &mut HuntState<'_>,
    addresses: &BTreeSet<u64>,
    Example { plan, run }: &Example,
) -> Result<ProofAttempt, RunError> {
    let decided = hunter.ledger.signs.iter().enumerate();
    let decided =
        decided.filter(|(_, claim)| matches!(claim.state(), BugProofState::Proven | BugProofState::CausedBy(_)));
    let mut left = addresses.clone();
    for (index, claim) in decided {
        if let Sign::FreedAccesses(known) = &claim.about.sighting.sign {
            left.retain(|address| !known.contains(address));
            if left.is_empty() {
                return Ok(ProofAttempt::Decided(BugProofState::CausedBy(PossibleBugId::Sign(
                    index,
                ))));
            }
        }
    }
    // These schedules depend on code addresses, so the plain bodies need other seeds to show the same.
    let retries = matches!(plan.policy, Policy::Overtaken { .. })
        && !std::mem::replace(&mut hunter.proofs.has_retried_freed_use, true);
    let mut rules: Rules = hunter.runner.rules.clone();
    rules.plan.extension.second.max_steps = plan.extension.second.max_steps;
    let policies = Policies::new(rules.seed, rules.switch, &[]);
    let overtaking = |number: u32| Scheduling {
        policy: policies.overtaken(!number),
        ..rules.plan.scheduling()
    };
    let baseline_use = |hunter: &HuntState<'_>| {
        let mut signs = hunter.ledger.signs.iter();
        signs.rposition(|claim| matches!(claim.about.sighting.sign, Sign::BaselineUse(..)))
    };
    let (known, seeds) = (baseline_use(hunter), (SAMPLE_RUNS..3 * SAMPLE_RUNS).filter(|_| retries));
    for schedule in [plan.scheduling()].into_iter().chain(seeds.map(overtaking)) {
        let runner = &hunter.runner;
        let judge = Judge {
            rules: &rules,
            ..runner.judge()
        };
        let limit = (Outcome::of(run).inconclusive()).then(|| runner.lower_time_limit(runner.limit_after_timeout(run)));
        if let Some(failure) = judge.prove_freed_accesses(&schedule, run)? {
            return Ok(ProofAttempt::Proven(failure.into()));
        }
        drop(limit);
        hunter.record_symptoms();
        if baseline_use(hunter) != known || hunter.runner.must_stop() {
            break;
        }
    }
    let cause = baseline_use(hunter).map(|index| BugProofState::CausedBy(PossibleBugId::Sign(index)));
    Ok(ProofAttempt::Decided(match cause {
        None if hunter.ledger.fails_test_by_failure() => BugProofState::Excused(DismissalReason::TestFailsAlready),
        cause => cause.unwrap_or(BugProofState::Unproven),
    }))
}

/// Finds out whether a stopped run would ever end. If it turns out to hang or to fail, that is recorded as a separate symptom.
fn check_if_run_ends(hunter: &HuntState<'_>, example: &Example) -> Result<BugProofState, RunError> {
    let (runner, Example { plan, run }) = (&hunter.runner, example);
    let baseline = &runner.baseline;
    if runner.endless.is_some() || baseline.is_bounded() || baseline.stopped() > 0 {
        return Ok(BugProofState::Excused(DismissalReason::InBaselineRuns));
    }
    if hunter.ledger.fails_test() {
        return Ok(BugProofState::Excused(DismissalReason::TestFailsAlready));
    }
    // A limit that the user or the budget has lowered stops ordinary runs too. The report counts those.
    let has_had_time = run.elapsed >= (runner.longest_run * RUNAWAY_LENGTH_FACTOR).max(MIN_LIMIT);
    if !has_had_time && !is_runaway(plan, run) && !run.was_killed() {
        return Ok(BugProofState::Excused(DismissalReason::Refuted));
    }
    let again = runner.judge().continue_stopped_run_fairly(example)?;
    let is_stuck = again.records.steps == run.records.steps || is_runaway(plan, &again) || again.was_killed();
    Ok(
        match Outcome::of(&again).inconclusive() && is_stuck && !runner.stage.stopped() {
            true => BugProofState::Unproven,
            false => BugProofState::Excused(DismissalReason::Refuted),
        },
    )
}
