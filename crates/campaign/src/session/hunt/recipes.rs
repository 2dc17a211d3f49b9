//! The kinds of hunt. Each is one function over the shared steps, and no step asks which of them is running.

use super::archive::Entry;
use super::claim::{Excuse, State};
use super::conclusion::{self, Coverage, until_stopped};
use super::hunter::{Depth, Hunter};
use super::other_callers::other_callers;
use super::prove::prove;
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
pub(super) const ONE_SCHEDULE: Depth = Depth {
    passes: Passes::ReadsFrom,
    baseline_runs: FIFO_RUNS,
    varies_schedules: false,
};

/// The result of a hunt, and how far its search has come.
pub(super) type Done = Result<(Hunt, Coverage), HuntError>;

/// Runs the hunt of the `hunt` and `test` commands: a detection run (which a suite may have `given`), proofs, and the search.
pub(super) fn hunt(hunter: &mut Hunter<'_>, given: Option<Detection>) -> Done {
    hunter.depth.varies_schedules = true;
    let coverage = until_stopped(hunter, |hunter| {
        first_run::detect(hunter, first_run::probing_scope(hunter, given.as_ref()), given)?;
        prove(hunter)?;
        races::try_library_pairs(hunter)?;
        search::search(hunter)?;
        least_schedules::ensure(hunter)?;
        hunter.as_proof(same_end::examine)
    })?;
    let (findings, stats) = findings_and_verdict(hunter, &coverage)?;
    (hunter.notes).extend(hunter.archive.store.report_fixed(hunter.archive.input, &findings));
    Ok(finish(hunter, coverage, findings, stats))
}

/// Runs a hunt at the quick effort: a detection run, two or three more under other schedules, and proofs of what they show. A test whose
/// earlier search `is_reused` needs only the first run.
pub(super) fn quick(hunter: &mut Hunter<'_>, given: Option<Detection>, is_reused: bool) -> Done {
    let coverage = until_stopped(hunter, |hunter| {
        first_run::detect(hunter, Scope::Whole, given)?;
        prove(hunter)?;
        races::try_library_pairs(hunter)?;
        stalls::examine(hunter)?;
        search::detect_whole(hunter)?;
        prove(hunter)?;
        if !is_reused {
            least_schedules::detect_in_parallel(hunter)?;
        }
        search::try_candidates(hunter)
    })?;
    let (findings, stats) = findings_and_verdict(hunter, &coverage)?;
    Ok(finish(hunter, coverage, findings, stats))
}

/// Proves the races and failures seen in the beginning of a long test. Explaining them is left to the full hunt that follows.
pub(super) fn prove_beginning(hunter: &mut Hunter<'_>, given: Option<Detection>) -> Done {
    let coverage = until_stopped(hunter, |hunter| {
        first_run::detect(hunter, Scope::Probe, given)?;
        prove(hunter)
    })?;
    hunter.runner.stage.set_deadline(Some(Instant::now()));
    conclusion::decide_races(hunter, &coverage);
    let mut entries = report::predictions(hunter);
    report::add_signs(hunter, &mut entries);
    let findings = stored_findings(hunter, entries, Verdict::Suspected);
    let stats = verdict::figures(hunter, &coverage, |_| false);
    Ok(finish(hunter, coverage, findings, stats))
}

/// Repeats the run with `plan`, in which the search of a generated test's scenarios saw a possible bug, and tries to prove that bug.
pub(super) fn follow_lead(hunter: &mut Hunter<'_>, plan: &Plan) -> Done {
    let coverage = until_stopped(hunter, |hunter| {
        first_run::detect(hunter, Scope::Probe, None)?;
        baseline_runs::ensure(hunter, true)?;
        hunter.go_on(true, "detecting")?;
        if plan.extension.second.keeps_freed_blocks {
            let listing = hunter.runner.executor().run(plan)?;
            intake::plain_run(hunter, plan, &listing)?;
        } else {
            let made = Detection::run(
                hunter.runner.executor(),
                plan.clone(),
                Passes::ReadsFrom,
                &Examined::default(),
            )?;
            hunter.phase.know(&made.first);
            intake::execution(hunter, made)?;
        }
        search::detect_whole(hunter)?;
        prove(hunter)?;
        // The search of scenarios looks for further races itself.
        let predicted = hunter
            .ledger
            .races
            .iter_mut()
            .filter(|claim| claim.state() == State::Open);
        for claim in predicted.filter(|claim| !claim.about.candidate.precise) {
            claim.decided = Some(State::Excused(Excuse::OtherSearch));
        }
        search::try_candidates(hunter)
    })?;
    let (findings, stats) = findings_and_verdict(hunter, &coverage)?;
    Ok(finish(hunter, coverage, findings, stats))
}

/// Runs the `detect` command: lists the candidates of the default schedule. Only API misuses are proven, and there is no verdict.
pub(super) fn detect(hunter: &mut Hunter<'_>, scope: Scope) -> Done {
    (hunter.depth.passes, hunter.depth.baseline_runs) = (Passes::Hybrid, 1);
    let coverage = until_stopped(hunter, |hunter| {
        first_run::detect(hunter, scope, None)?;
        if hunter.first.scope == Scope::Probe {
            search::afford_baseline(hunter)?;
        }
        search::detect_whole(hunter)
    })?;
    conclusion::require_detection(hunter);
    conclusion::prove_signs(hunter, |sign| matches!(sign, Sign::Misuse(..)));
    conclusion::decide_races(hunter, &coverage);
    notices::add_default_failure(hunter);
    notices::add_limits(hunter);
    conclusion::require_end(hunter)?;
    let mut entries = report::predictions(hunter);
    entries.iter_mut().for_each(|(finding, _)| finding.unproven = None);
    report::add_signs(hunter, &mut entries);
    report::add_warnings(hunter, &mut entries);
    let findings = stored_findings(hunter, entries, Verdict::Suspected);
    let stats = verdict::figures(hunter, &coverage, |_| true);
    let result = verdict::result(hunter, &coverage.progress, (findings, stats), |_| true);
    Ok((result, coverage))
}

/// Runs the `confirm` command: directed runs for the stored candidates with these labels, or for all. There is no verdict.
pub(super) fn confirm(hunter: &mut Hunter<'_>, labels: &[String]) -> Done {
    let coverage = until_stopped(hunter, |hunter| {
        first_run::skip_detection(hunter)?;
        predictions::add_stored(hunter, labels);
        prove(hunter)?;
        search::try_candidates(hunter)
    })?;
    let mut entries = decided_entries(hunter, &coverage, |_, _| Vec::new())?;
    let findings = match labels {
        [] => stored_findings(hunter, entries, Verdict::Suspected),
        _ => {
            report::select(hunter, &mut entries);
            report::store(hunter, &mut entries, Verdict::Suspected);
            entries.into_iter().map(|(finding, _)| finding).collect()
        }
    };
    notices::add_failed_runs(hunter);
    let stats = verdict::figures(hunter, &coverage, |stats| stats.settled == stats.candidates);
    Ok(finish(hunter, coverage, findings, stats))
}

/// Makes the runs specific to `verify`: one with the `old` finding's schedule, and directed runs at its statements (passed as warnings).
/// They end after `max_steps` scheduling points, unless that is 0. The hunt that follows gives the verdict.
pub(super) fn verify(hunter: &mut Hunter<'_>, old: &Plan, max_steps: u64) -> Done {
    hunter.runner.rules.plan.extension.second.max_steps = max_steps;
    let coverage = until_stopped(hunter, |hunter| {
        first_run::skip_detection(hunter)?;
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
        intake::plain_run(hunter, &plan, &run)?;
        prove(hunter)?;
        search::try_candidates(hunter)
    })?;
    let mut entries = decided_entries(hunter, &coverage, |_, _| Vec::new())?;
    // The hunt that follows makes the search that an assumption needs. Statements that were tried in vain are not suspected.
    entries.retain(|(finding, _)| finding.verdict != Verdict::Timing);
    let findings = stored_findings(hunter, entries, Verdict::Timing);
    notices::add_failed_runs(hunter);
    let stats = verdict::figures(hunter, &coverage, |stats| stats.settled == stats.candidates);
    Ok(finish(hunter, coverage, findings, stats))
}

/// Resolves every claim in the ledger, and returns the report entries. `further` may add races to the entries of the predictions.
fn decided_entries(
    hunter: &mut Hunter<'_>,
    coverage: &Coverage,
    further: impl FnOnce(&Hunter<'_>, &[Entry]) -> Vec<Entry>,
) -> Result<Vec<Entry>, HuntError> {
    conclusion::explain_findings(hunter, coverage);
    conclusion::decide_races(hunter, coverage);
    let mut entries = report::predictions(hunter);
    let further = further(hunter, &entries);
    conclusion::decide_signs(hunter, coverage);
    notices::add_limits(hunter);
    conclusion::require_end(hunter)?;
    report::add_signs(hunter, &mut entries);
    report::add_warnings(hunter, &mut entries);
    entries.extend(further);
    Ok(entries)
}

/// Stores the entries whose verdict is at least `least`, and returns all findings, merged with those of earlier hunts.
fn stored_findings(hunter: &mut Hunter<'_>, mut entries: Vec<Entry>, least: Verdict) -> Vec<Finding> {
    let suppressed = report::select(hunter, &mut entries);
    report::store(hunter, &mut entries, least);
    let mut findings = Vec::from_iter(entries.into_iter().map(|(finding, _)| finding));
    report::join_stored(hunter, &mut findings, suppressed);
    findings
}

fn findings_and_verdict(hunter: &mut Hunter<'_>, coverage: &Coverage) -> Result<(Vec<Finding>, Stats), HuntError> {
    conclusion::require_detection(hunter);
    let callers = |hunter: &Hunter<'_>, entries: &[Entry]| other_callers(hunter, entries, coverage.allowance);
    let entries = decided_entries(hunter, coverage, callers)?;
    let findings = stored_findings(hunter, entries, Verdict::Suspected);
    let is_searched = coverage.progress.is_finished && coverage.progress.is_quiet;
    let mut stats = verdict::figures(hunter, coverage, |stats| {
        stats.settled == stats.candidates && is_searched
    });
    verdict::give(hunter, coverage, &findings, &mut stats);
    notices::add_failed_runs(hunter);
    Ok((findings, stats))
}

/// Builds the hunt's result. A candidate for which time ran out is not marked as tried, so a hunt with another input may try it.
fn finish(hunter: &mut Hunter<'_>, coverage: Coverage, findings: Vec<Finding>, stats: Stats) -> (Hunt, Coverage) {
    let tries = hunter.runner.rules.tries;
    let was_tried = |case: &Case| case.settled.is_some() || case.tries >= tries;
    (
        verdict::result(hunter, &coverage.progress, (findings, stats), was_tried),
        coverage,
    )
}
