//! Computes the statistics of a hunt and whether it is complete, from the ledger's claims and the coverage of the searches.

use super::claim::{BugProofState, DismissalReason, FailureClass};
use super::conclusion::SearchEndState;
use super::hunter::HuntState;
use super::notices;
use super::searchable::{disabled_searches, may_library_order_race, why_no_exhaustive_search};
use super::side_effects::is_altered_by_past_runs;
use crate::findings::identity;
use crate::options::Hunt;
use crate::predict::earlier::HandedOn;
use deadheat_confirm::candidate::Settled;
use deadheat_confirm::sign::Sign;
use deadheat_confirm::{Case, Outcome};
use deadheat_model::Verdict;
use deadheat_model::execution::Obstacle;
use deadheat_planner::{Effort, HuntProgress};
use deadheat_report::completeness::{self, Search};
use deadheat_report::document::{self, Report};
use deadheat_report::executions::{Executions, Shortfall};
use deadheat_report::stats::Stats;
use deadheat_report::{Finding, Remaining, RunRecord, Stop, cause};

/// Converts the planner's effort level into the type that reports use.
pub(in crate::session) fn reported(effort: Effort) -> completeness::Effort {
    match effort {
        Effort::Quick => completeness::Effort::Quick,
        Effort::Normal => completeness::Effort::Normal,
        Effort::Thorough => completeness::Effort::Thorough,
        Effort::Exhaustive => completeness::Effort::Exhaustive,
    }
}

/// Computes the statistics of a hunt. `is_done` says whether it has done all the work that this kind of hunt requires.
pub(super) fn compute_stats(
    hunter: &HuntState<'_>,
    coverage: &SearchEndState,
    is_done: impl Fn(&Stats) -> bool,
) -> Stats {
    let (ledger, runner, progress) = (&hunter.ledger, &hunter.runner, &coverage.progress);
    let races = || {
        ledger
            .races
            .iter()
            .filter(|claim| claim.is_reportable())
            .map(|claim| &claim.about)
    };
    let warnings = || ledger.warnings.iter().filter(|claim| claim.is_reportable());
    let cases = || (races().map(|race| &race.case)).chain(warnings().map(|claim| &claim.about.case));
    let cycles = || (ledger.cycles.iter().filter(|claim| claim.is_reportable())).map(|claim| &claim.about.case);
    let count = |test: fn(&Case) -> bool| cases().filter(|case| test(case)).count() as u32;
    let beside_libraries = races().filter(|race| {
        may_library_order_race(hunter, &race.candidate) && race.case.settled.is_some() && race.case.hits == 0
    });
    let stopped_tries = (cases().map(|case| case.inconclusive)).chain(cycles().map(|case| case.inconclusive));
    let (suppressed, rules) = ledger.suppression_summary();
    hunter.notes.extend(rules);
    let mut stats = Stats {
        runs: runner.stage.runs(),
        schedules: hunter.phase.schedules,
        candidates: (cases().count() + cycles().count()) as u32,
        causes: hunter.ranking.cause_count as u32,
        settled: count(|case| case.settled.is_some()) + cycles().filter(|case| case.settled.is_some()).count() as u32,
        untried: count(|case| case.tries == 0 && case.settled.is_none()),
        inconclusive: hunter.phase.inconclusive + ledger.stopped_runs + stopped_tries.sum::<u32>(),
        suppressed,
        plain_seconds: runner.baseline.native_elapsed.as_secs_f64(),
        plain_runs: hunter.options.plain,
        plain_failures: hunter.first.native_failures,
        first_failure: first_failing_run(hunter),
        search: Search {
            quiet_schedules: progress.quiet,
            hand_offs: count(|case| case.settled == Some(Settled::HandOff)),
            beside_libraries: beside_libraries.count() as u32,
            weak_runs: progress.stale_runs,
            stale_reads: progress.stale_reads,
            edges: progress.edges.edges,
            edges_reversed: progress.edges.reversed,
            edges_forced: progress.edges.forced,
            occurrences: progress.edges.occurrences,
            occurrences_tested: progress.edges.occurrences_tested,
            edges_in_runtime: progress.edges.in_runtime,
            operations_skipped: progress.edges.operations_skipped,
            ..Search::default()
        },
        ..Stats::default()
    };
    stats.stopped = match () {
        () if runner.stage.interrupted() => Some(Stop::Interrupted),
        () if hunter.notes.first_error().is_some() => hunter.notes.first_error().map(Stop::Trouble),
        () if is_done(&stats) || coverage.is_budget_spent => None,
        () if hunter.collector.has_reached_fail_fast() => Some(Stop::FailFast),
        () if hunter.options.runs.is_some() => Some(Stop::Tries),
        () => Some(Stop::Budget),
    };
    stats.search.ended_by_budget = (stats.stopped == Some(Stop::Budget)).into();
    stats.search.ended_by_runs = (stats.stopped == Some(Stop::Tries)).into();
    stats.suppressions.extend(&hunter.options.suppressions);
    stats
}

/// Records in `stats` whether the hunt is complete, and if not, which work remains.
pub(super) fn set_completeness(
    hunter: &mut HuntState<'_>,
    coverage: &SearchEndState,
    findings: &[Finding],
    stats: &mut Stats,
) {
    let earlier_unproven = hunter.ledger.reconcile_with_report(findings);
    let (runner, ledger) = (&hunter.runner, &hunter.ledger);
    let (baseline, options) = (&runner.baseline, hunter.options);
    let mut remaining = ledger.remaining_work();
    let add = |reason: Remaining| reason.merge_into(&mut remaining);
    let gaps = why_incomplete(hunter, &coverage.progress, stats, &ledger.remaining_work());
    (gaps.into_iter().chain(earlier_unproven)).for_each(add);
    if !baseline.has_one_schedule() {
        let has_findings = stats.suppressed > 0
            || (findings.iter()).any(|finding| finding.verdict > Verdict::Suspected || finding.unproven.is_some());
        let executions = dpor_coverage(hunter, coverage.progress.executions.as_ref(), has_findings);
        let is_proven = findings.iter().any(|finding| finding.verdict >= Verdict::Real);
        let is_lacking = options.requires_exhaustive && !is_proven && executions.shortfall.is_some();
        remaining.extend(is_lacking.then_some(Remaining::NotExhaustive { count: 1 }));
        stats.executions = Some(executions);
    }
    // An oracle has accepted the exit status of a run that ends with one.
    let is_accepted = |outcome: &Outcome| matches!(outcome, Outcome::Exit(_)) && !options.oracle.is_empty();
    let has_passed = baseline.fifo.contains(&Outcome::Exit(0)) || baseline.fifo.iter().all(is_accepted);
    let record = RunRecord {
        has_ended: hunter.phase.whole > 0,
        has_passed: has_passed || ledger.passed.has_any || options.may_fail,
        // A suite adds what it knows of these two.
        has_all_threads: true,
        has_same_libraries: true,
        has_checked_output: notices::check_outputs_match(hunter),
        has_spent_default_budget: coverage.is_budget_spent,
    };
    stats.decide_completeness(record, remaining);
    (stats.effort, stats.disabled) = (Some(reported(options.effort)), disabled_searches(hunter));
}

/// The reasons why the searches and runs are incomplete, in addition to those that come from undecided possible findings (`of_claims`).
fn why_incomplete(
    hunter: &HuntState<'_>,
    progress: &HuntProgress,
    stats: &Stats,
    of_claims: &[Remaining],
) -> Vec<Remaining> {
    let (runner, limits) = (&hunter.runner, &hunter.phase.limits);
    let (baseline, is_interrupted) = (&runner.baseline, runner.stage.interrupted());
    let (has_enough, has_error) = (
        hunter.collector.has_reached_fail_fast(),
        hunter.notes.first_error().is_some(),
    );
    let (quiet, untested) = (progress.is_quiet, progress.untested);
    let is_cut = !progress.is_finished && !has_enough && !is_interrupted && !has_error;
    let is_enumerating =
        hunter.options.effort == Effort::Exhaustive && progress.executions.is_some_and(|made| !made.is_finished);
    let (has_executions_left, is_cut) = (is_cut && is_enumerating, is_cut && !is_enumerating);
    let has_untried = (of_claims.iter()).any(|left| matches!(left, Remaining::UntriedCandidates { .. }));
    let has_random_left =
        is_cut && quiet && untested == 0 && !has_untried || hunter.ledger.has_late_suppressed_finding();
    // A native run cannot be repeated, and neither can baseline runs that differ.
    let wavers = baseline.fifo.contains(&Outcome::Exit(0)) && baseline.fifo.iter().any(|end| end.as_harm().is_some());
    let fails_natively = baseline.fails_natively().is_some() && !baseline.is_bounded();
    let has_unproven = (wavers || fails_natively) && !hunter.ledger.may_explain_native_failure();
    let (count, quiet_schedules) = (stats.inconclusive, progress.quiet);
    let reasons = [
        (has_executions_left, Remaining::Executions),
        // An interrupt stops the runs under way too; a higher limit would not help them.
        (count > 0 && !is_interrupted, Remaining::StoppedRuns { count }),
        (is_altered_by_past_runs(hunter), Remaining::SharedFiles),
        (baseline.is_bounded() && runner.has_baseline(), Remaining::BoundedRuns),
        (is_cut && quiet && progress.has_stale_reads_left, Remaining::StaleReads),
        (has_random_left, Remaining::RandomSchedules),
        (untested > 0, Remaining::UntestedEdges { count: untested }),
        (!quiet, Remaining::NotQuiet { quiet: quiet_schedules }),
        (limits.cut_detection(), Remaining::DetectionLimit),
        (limits.lost_control(), Remaining::UncontrolledExec),
        (is_interrupted, Remaining::Interrupted),
        (has_enough, Remaining::FailFast),
        (has_error, Remaining::Error),
        (has_unproven, Remaining::UnprovenFailures { count: 1 }),
    ];
    Vec::from_iter(
        reasons
            .into_iter()
            .filter_map(|(applies, reason)| applies.then_some(reason)),
    )
}

/// Summarises what the exhaustive search has covered, and why it is incomplete if it is.
fn dpor_coverage(hunter: &HuntState<'_>, progress: Option<&deadheat_dpor::Progress>, has_findings: bool) -> Executions {
    let (made, options) = (progress.copied().unwrap_or_default(), hunter.options);
    let has_failed = has_findings || made.failed > 0 || hunter.runner.baseline.fails_natively().is_some();
    let shortfall = match made.obstacle {
        _ if has_failed => Some(Shortfall::Failure),
        _ if progress.is_none() => Some(why_no_exhaustive_search(hunter).unwrap_or(Shortfall::NotTried)),
        Some(Obstacle::TooLong) => Some(Shortfall::TooLong),
        Some(Obstacle::External) => Some(Shortfall::External),
        Some(Obstacle::UnseenCode) => Some(Shortfall::UnseenCode),
        Some(Obstacle::Unmodelled | Obstacle::UnlistedCall(_)) => Some(Shortfall::Unmodelled),
        Some(Obstacle::MixedSizes) => Some(Shortfall::MixedSizes),
        Some(Obstacle::Loop) => Some(Shortfall::Loop),
        None if hunter.phase.limits.hides_order() => Some(Shortfall::UnseenCode),
        None if made.diverged > 0 => Some(Shortfall::Diverged),
        None => (!made.is_finished).then_some(Shortfall::Unfinished),
    };
    let is_covered = matches!(shortfall, Some(Shortfall::Unfinished | Shortfall::Diverged));
    Executions {
        count: made.executions,
        estimate: made.estimate,
        memory_model: options.memory_model.into(),
        max_spurious: options.max_spurious,
        spin_loops: made.spin_loops,
        has_long_timeouts: made.limits_reached.long_timeout,
        limits_stale_reads: made.limits_reached.stale_rounds,
        preemptions: made.preemptions.filter(|_| is_covered),
        diverged: made.diverged,
        shortfall,
        was_asked_for: options.effort == Effort::Exhaustive || options.requires_exhaustive,
        searches: 1,
        shards: options.shard.map_or(1, |shard| shard.count),
    }
}

/// The number of the first run that failed, whatever other schedules lead to.
fn first_failing_run(hunter: &HuntState<'_>) -> Option<u64> {
    let baseline = &hunter.runner.baseline;
    // An exit status that all baseline runs have may be the one that is meant.
    let always = baseline.always_fails().filter(|end| !matches!(end, Outcome::Exit(_)));
    let failures = hunter
        .ledger
        .signs
        .iter()
        .filter(|claim| match claim.about.sighting.sign {
            Sign::Failure(..) | Sign::FreedAccesses(_) => true,
            Sign::Stall(..) => claim.about.failure.is_some() && claim.about.reported == FailureClass::Failure,
            _ => false,
        });
    let failures = failures.filter(
        |claim| match claim.about.example_run().map(|example| Outcome::of(&example.run)) {
            Some(Outcome::Deadlock) => true,
            Some(Outcome::Hang) => matches!(claim.state(), BugProofState::Proven | BugProofState::CausedBy(_)),
            Some(end) => baseline.harm(&end).is_some() || always.is_some_and(|always| always.alike(&end)),
            None => false,
        },
    );
    failures.map(|claim| claim.about.sighting.first_run.max(1)).min()
}

/// Assembles the result of a hunt. `is_assigned` says which candidates need no directed runs of their own with later inputs.
pub(super) fn assemble_hunt_result(
    hunter: &mut HuntState<'_>,
    progress: &HuntProgress,
    (findings, mut stats): (Vec<Finding>, Stats),
    is_assigned: impl Fn(&Case) -> bool,
) -> Hunt {
    let (archive, ledger, input) = (hunter.archive, &hunter.ledger, hunter.archive.input);
    if stats.inconclusive > 0 || !stats.remaining.is_empty() {
        notices::add_stopped_run_notice(hunter);
    }
    // One schedule does not show that a bug is fixed.
    let is_checked = stats.complete.get() && hunter.depth.varies_schedules;
    stats.commands.push((identity::command(input), is_checked));
    // Under another input, the same statements of a library or a helper may be another bug.
    let shared =
        (findings.iter()).filter(|finding| finding.verdict > Verdict::Suspected && finding.is_in_shared_code());
    let is_shared =
        |fingerprint: &str| (shared.clone()).any(|finding| cause::same_family(&finding.fingerprint, fingerprint));
    let races = ledger
        .races
        .iter()
        .filter(|claim| claim.is_reportable() || claim.state() == BugProofState::Unproven);
    let assigned =
        (races.map(|claim| &claim.about)).filter(|race| is_assigned(&race.case) && !is_shared(&race.fingerprint));
    let left_out =
        (ledger.races.iter()).filter(|claim| claim.state() == BugProofState::Excused(DismissalReason::OtherInput));
    let handed_on = HandedOn {
        input: input.hash(),
        threads: hunter.runner.baseline.run.records.started_threads(),
        new_labels: archive.store.new_labels.take(),
        sites: hunter.phase.sites.clone(),
        assigned: assigned
            .map(|race| (race.fingerprint.clone(), race.candidate.precise))
            .collect(),
        barren: progress.quiet,
        left_out: left_out.map(|claim| claim.about.fingerprint.clone()).collect(),
    };
    let lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut report = Report {
        version: document::VERSION,
        tests: Vec::new(),
        program: document::Program {
            file: lossy(&input.file),
            args: input.args.iter().map(|argument| lossy(argument)).collect(),
            hash: format!("{:016x}", input.program),
        },
        findings,
        stats,
        notices: hunter.notes.notices.take(),
    };
    report.sort();
    hunter.progress.finish();
    Hunt {
        report,
        interrupted: hunter.runner.stage.interrupted(),
        trouble: hunter.notes.first_error.take(),
        store: archive.store.directory().map(Into::into),
        handed_on,
    }
}
