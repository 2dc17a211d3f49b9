//! The kinds of hunt. Each is one function over the shared steps, and no step asks which of them is running.

use super::archive::FindingWithRun;
use super::claim::{BugProofState, DismissalReason};
use super::conclusion::{self, SearchEndState, run_until_stopped};
use super::hunter::{HuntSettings, HuntState};
use super::other_callers::races_of_other_callers;
use super::prove::prove_pending_bugs;
use super::{
    baseline_runs, first_run, intake, least_schedules, notices, predictions, races, report, same_end, search, stalls,
    verdict,
};
use crate::options::{Hunt, HuntError};
use crate::predict::detection::{Detection, Examined, Passes};
use deadheat_confirm::Case;
use deadheat_confirm::baseline::FIFO_RUNS;
use deadheat_confirm::sign::Sign;
use deadheat_model::Verdict;
use deadheat_planner::Scope;
use deadheat_report::Finding;
use deadheat_report::stats::Stats;
use deadheat_wire::plan::Plan;
use std::time::Instant;

/// The search depth of a hunt that checks only the default schedule.
pub(super) const DEFAULT_SCHEDULE_SETTINGS: HuntSettings = HuntSettings {
    passes: Passes::ReadsFrom,
    baseline_runs: FIFO_RUNS,
    varies_schedules: false,
};

/// The result of a hunt, and how far its search has come.
pub(super) type HuntRunResult = Result<(Hunt, SearchEndState), HuntError>;

/// Runs the hunt of the `hunt` and `test` commands: a detection run (which a suite may have `given`), proofs, and the search.
pub(super) fn run_full_hunt(hunter: &mut HuntState<'_>, given: Option<Detection>) -> HuntRunResult {
    hunter.depth.varies_schedules = true;
    let coverage = run_until_stopped(hunter, |hunter| {
        first_run::run_first_detection(hunter, first_run::first_run_scope(hunter, given.as_ref()), given)?;
        prove_pending_bugs(hunter)?;
        races::try_library_ordered_races(hunter)?;
        search::search_schedules(hunter)?;
        least_schedules::run_minimum_schedules(hunter)?;
        hunter.track_proof_time(same_end::seek_new_bugs_in_kept_runs)
    })?;
    let (findings, stats) = findings_and_stats(hunter, &coverage)?;
    (hunter.notes).extend(
        hunter
            .archive
            .store
            .take_fixed_bug_notices(hunter.archive.input, &findings),
    );
    Ok(build_result(hunter, coverage, findings, stats))
}

/// Runs a hunt at the quick effort: a detection run, two or three more under other schedules, and proofs of what they show. A test whose
/// earlier search `is_reused` needs only the first run.
pub(super) fn run_quick_hunt(hunter: &mut HuntState<'_>, given: Option<Detection>, is_reused: bool) -> HuntRunResult {
    let coverage = run_until_stopped(hunter, |hunter| {
        first_run::run_first_detection(hunter, Scope::Whole, given)?;
        prove_pending_bugs(hunter)?;
        races::try_library_ordered_races(hunter)?;
        stalls::examine_new_failures(hunter)?;
        search::detect_in_full_run(hunter)?;
        prove_pending_bugs(hunter)?;
        if !is_reused {
            least_schedules::detect_with_woken_first(hunter)?;
        }
        search::make_directed_runs(hunter)
    })?;
    let (findings, stats) = findings_and_stats(hunter, &coverage)?;
    Ok(build_result(hunter, coverage, findings, stats))
}

/// Proves the races and failures seen in the beginning of a long test. Explaining them is left to the full hunt that follows.
pub(super) fn prove_bugs_in_run_prefix(hunter: &mut HuntState<'_>, given: Option<Detection>) -> HuntRunResult {
    let coverage = run_until_stopped(hunter, |hunter| {
        first_run::run_first_detection(hunter, Scope::Probe, given)?;
        prove_pending_bugs(hunter)
    })?;
    hunter.runner.stage.set_deadline(Some(Instant::now()));
    conclusion::resolve_races(hunter, &coverage);
    let mut entries = report::race_and_cycle_entries(hunter);
    report::add_failure_entries(hunter, &mut entries);
    let findings = store_and_merge_findings(hunter, entries, Verdict::Suspected);
    let stats = verdict::compute_stats(hunter, &coverage, |_| false);
    Ok(build_result(hunter, coverage, findings, stats))
}

/// Repeats the run with `plan`, in which a generated test's scenario (calls made by several threads) showed a possible bug, to prove it.
pub(super) fn prove_scenario_bug(hunter: &mut HuntState<'_>, plan: &Plan) -> HuntRunResult {
    let coverage = run_until_stopped(hunter, |hunter| {
        first_run::run_first_detection(hunter, Scope::Probe, None)?;
        baseline_runs::ensure_baseline(hunter, true)?;
        hunter.begin_step(true, "detecting")?;
        if plan.extension.second.keeps_freed_blocks {
            let listing = hunter.runner.executor().run(plan)?;
            intake::on_run_without_detection(hunter, plan, &listing)?;
        } else {
            let made = Detection::run(
                hunter.runner.executor(),
                plan.clone(),
                Passes::ReadsFrom,
                &Examined::default(),
            )?;
            hunter.phase.know(&made.first);
            intake::on_exhaustive_run(hunter, made)?;
        }
        search::detect_in_full_run(hunter)?;
        prove_pending_bugs(hunter)?;
        // The search of scenarios looks for further races itself.
        let predicted = hunter
            .ledger
            .races
            .iter_mut()
            .filter(|claim| claim.state() == BugProofState::Open);
        for claim in predicted.filter(|claim| !claim.about.candidate.precise) {
            claim.decided = Some(BugProofState::Excused(DismissalReason::OtherSearch));
        }
        search::make_directed_runs(hunter)
    })?;
    let (findings, stats) = findings_and_stats(hunter, &coverage)?;
    Ok(build_result(hunter, coverage, findings, stats))
}

/// Runs the `detect` command: lists the candidates of the default schedule. Only API misuses are proven, and there is no verdict.
pub(super) fn run_detect_command(hunter: &mut HuntState<'_>, scope: Scope) -> HuntRunResult {
    (hunter.depth.passes, hunter.depth.baseline_runs) = (Passes::Hybrid, 1);
    let coverage = run_until_stopped(hunter, |hunter| {
        first_run::run_first_detection(hunter, scope, None)?;
        if hunter.first.scope == Scope::Probe {
            search::run_baseline_if_affordable(hunter)?;
        }
        search::detect_in_full_run(hunter)
    })?;
    conclusion::report_if_no_detection(hunter);
    conclusion::prove_symptoms(hunter, |sign| matches!(sign, Sign::Misuse(..)));
    conclusion::resolve_races(hunter, &coverage);
    notices::add_default_crash_notice(hunter);
    notices::add_limit_notices(hunter);
    conclusion::fail_if_endless(hunter)?;
    let mut entries = report::race_and_cycle_entries(hunter);
    entries.iter_mut().for_each(|(finding, _)| finding.unproven = None);
    report::add_failure_entries(hunter, &mut entries);
    report::add_warning_entries(hunter, &mut entries);
    let findings = store_and_merge_findings(hunter, entries, Verdict::Suspected);
    let stats = verdict::compute_stats(hunter, &coverage, |_| true);
    let result = verdict::assemble_hunt_result(hunter, &coverage.progress, (findings, stats), |_| true);
    Ok((result, coverage))
}

/// Runs the `confirm` command: directed runs for the stored candidates with these labels, or for all. There is no verdict.
pub(super) fn run_confirm_command(hunter: &mut HuntState<'_>, labels: &[String]) -> HuntRunResult {
    let coverage = run_until_stopped(hunter, |hunter| {
        first_run::run_baseline_as_first_run(hunter)?;
        predictions::add_stored_candidates(hunter, labels);
        prove_pending_bugs(hunter)?;
        search::make_directed_runs(hunter)
    })?;
    let mut entries = resolve_to_findings(hunter, &coverage, |_, _| Vec::new())?;
    let findings = match labels {
        [] => store_and_merge_findings(hunter, entries, Verdict::Suspected),
        _ => {
            report::filter_and_group_findings(hunter, &mut entries);
            report::store_entries(hunter, &mut entries, Verdict::Suspected);
            entries.into_iter().map(|(finding, _)| finding).collect()
        }
    };
    notices::add_failed_run_notices(hunter);
    let stats = verdict::compute_stats(hunter, &coverage, |stats| stats.settled == stats.candidates);
    Ok(build_result(hunter, coverage, findings, stats))
}

/// Makes the runs specific to `verify`: one with the `old` finding's schedule, and directed runs at its statements (passed as warnings).
/// They end after `max_steps` scheduling points, unless that is 0. The hunt that follows gives the verdict.
pub(super) fn make_verify_runs(hunter: &mut HuntState<'_>, old: &Plan, max_steps: u64) -> HuntRunResult {
    hunter.runner.rules.plan.extension.second.max_steps = max_steps;
    let coverage = run_until_stopped(hunter, |hunter| {
        first_run::run_baseline_as_first_run(hunter)?;
        hunter.phase.know(&hunter.runner.baseline.run);
        // Statements and addresses do not carry over to another build.
        let mut plan = Plan {
            mode: hunter.runner.baseline.fifo_plan.mode.clone(),
            policy: old.policy.clone(),
            quantum: old.quantum,
            back_edges: old.back_edges,
            ..hunter.runner.rules.plan.clone()
        };
        (plan.extension.weak, plan.extension.third) = (old.extension.weak.clone(), old.extension.third);
        let run = hunter.runner.executor().run(&plan)?;
        intake::on_run_without_detection(hunter, &plan, &run)?;
        prove_pending_bugs(hunter)?;
        search::make_directed_runs(hunter)
    })?;
    let mut entries = resolve_to_findings(hunter, &coverage, |_, _| Vec::new())?;
    // The hunt that follows makes the search that an assumption needs. Statements that were tried in vain are not suspected.
    entries.retain(|(finding, _)| finding.verdict != Verdict::Timing);
    let findings = store_and_merge_findings(hunter, entries, Verdict::Timing);
    notices::add_failed_run_notices(hunter);
    let stats = verdict::compute_stats(hunter, &coverage, |stats| stats.settled == stats.candidates);
    Ok(build_result(hunter, coverage, findings, stats))
}

/// Decides the state of every possible finding, and returns the report entries. `further` may add races to those that were predicted.
fn resolve_to_findings(
    hunter: &mut HuntState<'_>,
    coverage: &SearchEndState,
    further: impl FnOnce(&HuntState<'_>, &[FindingWithRun]) -> Vec<FindingWithRun>,
) -> Result<Vec<FindingWithRun>, HuntError> {
    conclusion::minimise_findings(hunter, coverage);
    conclusion::resolve_races(hunter, coverage);
    let mut entries = report::race_and_cycle_entries(hunter);
    let further = further(hunter, &entries);
    conclusion::resolve_symptoms(hunter, coverage);
    notices::add_limit_notices(hunter);
    conclusion::fail_if_endless(hunter)?;
    report::add_failure_entries(hunter, &mut entries);
    report::add_warning_entries(hunter, &mut entries);
    entries.extend(further);
    Ok(entries)
}

/// Stores the entries whose verdict is at least `least`, and returns all findings, merged with those of earlier hunts.
fn store_and_merge_findings(
    hunter: &mut HuntState<'_>,
    mut entries: Vec<FindingWithRun>,
    least: Verdict,
) -> Vec<Finding> {
    let suppressed = report::filter_and_group_findings(hunter, &mut entries);
    report::store_entries(hunter, &mut entries, least);
    let mut findings = Vec::from_iter(entries.into_iter().map(|(finding, _)| finding));
    report::merge_stored_findings(hunter, &mut findings, suppressed);
    findings
}

fn findings_and_stats(
    hunter: &mut HuntState<'_>,
    coverage: &SearchEndState,
) -> Result<(Vec<Finding>, Stats), HuntError> {
    conclusion::report_if_no_detection(hunter);
    let callers = |hunter: &HuntState<'_>, entries: &[FindingWithRun]| {
        races_of_other_callers(hunter, entries, coverage.allowance)
    };
    let entries = resolve_to_findings(hunter, coverage, callers)?;
    let findings = store_and_merge_findings(hunter, entries, Verdict::Suspected);
    let is_searched = coverage.progress.is_finished && coverage.progress.is_quiet;
    let mut stats = verdict::compute_stats(hunter, coverage, |stats| {
        stats.settled == stats.candidates && is_searched
    });
    verdict::set_completeness(hunter, coverage, &findings, &mut stats);
    notices::add_failed_run_notices(hunter);
    Ok((findings, stats))
}

/// Builds the hunt's result. A candidate for which time ran out is not marked as tried, so a hunt with another input may try it.
fn build_result(
    hunter: &mut HuntState<'_>,
    coverage: SearchEndState,
    findings: Vec<Finding>,
    stats: Stats,
) -> (Hunt, SearchEndState) {
    let tries = hunter.runner.rules.tries;
    let was_tried = |case: &Case| case.settled.is_some() || case.tries >= tries;
    (
        verdict::assemble_hunt_result(hunter, &coverage.progress, (findings, stats), was_tried),
        coverage,
    )
}
