//! The end of a report for people. The last line gives the result, what was found, how many schedules were tried, and what to do next.
//! The lines before it name each part of the job that could not be checked.

use crate::cause::{self, Group};
use crate::completeness::{Effort, Remaining};
use crate::document::Report;
use crate::options::Options;
use crate::stats::Stats;
use crate::stop::Stop;
use crate::test_result::TestResult;
use crate::words::count;
use crate::{exit, verdict};
use deadheat_model::Verdict;

/// The result of a whole command, which is the beginning of its last line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OverallResult {
    /// No bug was found in the schedules that were tried.
    Passed,
    /// A bug was found, or a test fails by itself.
    Failed,
    /// No bug was found, but a part of the job could not be checked, or the search is shallower than the user requires.
    NotFullyChecked,
}

impl OverallResult {
    /// The text with which the report's last line begins, such as "passed" or "failed".
    pub fn label(self) -> &'static str {
        match self {
            OverallResult::Passed => "passed",
            OverallResult::Failed => "failed",
            OverallResult::NotFullyChecked => "not fully checked",
        }
    }
}

/// The end of the report of a command that searches for bugs.
#[derive(Clone, Debug)]
pub struct Conclusion {
    /// Whether the command passed, failed, or could not check everything.
    pub overall: OverallResult,
    /// The lines printed before the report's last line: notes on the search, and each part of the job that could not be checked.
    pub details: Vec<String>,
    /// The last line of the report: the result, what was found, and what to do next.
    pub line: String,
}

impl Conclusion {
    /// Sums up a report. Returns `None` for commands that make no search, such as `detect`.
    pub fn of(report: &Report, options: &Options) -> Option<Conclusion> {
        let stats = &report.stats;
        if !stats.complete.get() && stats.remaining.is_empty() && !report.tests.iter().any(|test| test.threaded) {
            return None;
        }
        let overall = overall_result(report, options);
        let has_checked_no_test = !report.tests.is_empty() && report.tests.iter().all(TestResult::could_not_be_checked);
        let text = match overall {
            OverallResult::Failed => failure_summary(report, options),
            _ if stats.runs == 0 && stats.remaining.contains(&Remaining::Error) && report.findings.is_empty() => {
                "deadheat tested nothing. To go on, correct the error.".into()
            }
            _ if stats.runs == 0 && !stats.remaining.is_empty() && has_checked_no_test => {
                let advice = verdict::advice_for_remaining_work(stats.remaining[0], stats);
                format!("deadheat tested nothing. To go on, {advice}.")
            }
            _ => {
                // The statistics count only the schedules of searches, and a test without threads has none.
                let alone = report.tests.iter().filter(|test| test.status.is_single_threaded());
                let mut all = stats.clone();
                all.schedules += if stats.schedules > 0 { alone.count() as u32 } else { 0 };
                let new = if stats.baseline.is_some() { "new " } else { "" };
                format!("deadheat found no {new}bug{}", describe_search_extent(&all))
            }
        };
        Some(Conclusion {
            overall,
            details: detail_lines(stats, options.verbose),
            line: crate::reading::printable(&format!("{}: {text}", overall.label())),
        })
    }
}

fn overall_result(report: &Report, options: &Options) -> OverallResult {
    let stats = &report.stats;
    let threshold = options.fail_on.unwrap_or(exit::Threshold(Verdict::Real, false));
    let has_bug = report.count(Verdict::Real) > 0 || threshold.status(report, false) == exit::FOUND;
    let status = exit::if_complete(exit::NOTHING, stats.complete.get(), options.require_complete);
    let is_too_shallow = exit::if_exhaustive(status, stats, options.require_exhaustive) != exit::NOTHING;
    let has_error = options.trouble.is_some() || matches!(stats.stopped, Some(Stop::Trouble(_)));
    let has_gap = !stats.remaining.iter().all(Remaining::only_needs_longer_search)
        || report.tests.iter().any(TestResult::could_not_be_checked);
    match () {
        () if has_bug || report.tests.iter().any(TestResult::fails_in_default_schedule) => OverallResult::Failed,
        () if is_too_shallow || has_error || has_gap => OverallResult::NotFullyChecked,
        () => OverallResult::Passed,
    }
}

/// Says why the command has failed, and what to fix first.
fn failure_summary(report: &Report, options: &Options) -> String {
    let bugs = cause::grouped(
        report
            .findings
            .iter()
            .filter(|finding| finding.verdict >= Verdict::Real),
    );
    let failing = report
        .tests
        .iter()
        .filter(|test| test.fails_in_default_schedule())
        .count();
    if let Some(first) = bugs.first().map(Group::main) {
        let noun = if report.stats.baseline.is_some() {
            "new bug"
        } else {
            "bug"
        };
        let (id, store) = (&first.id, &options.store);
        let check = match options.is_finding_stored(id) && first.replay.is_some() {
            true => format!("check the fix with `deadheat verify {store}{id}`"),
            false => "run this command again".into(),
        };
        return format!(
            "deadheat found {}. Fix {id}, and {check}.",
            count(bugs.len() as u64, noun)
        );
    }
    match (report.count_unproven_failing_causes(), failing) {
        (0, 0) => "`--fail-on` counts the findings above. Fix or suppress them, and run this command again.".into(),
        (0, 1) => "1 test fails without any change to its schedule. Fix it, or skip it in deadheat.toml.".into(),
        (0, _) => format!(
            "{failing} tests fail without any change to their schedules. Fix them, or skip them in deadheat.toml."
        ),
        (races, _) => format!(
            "deadheat saw {} in runs that it cannot replay. Fix the marked accesses, and run this command again.",
            count(races as u64, "data race")
        ),
    }
}

/// Continues a sentence such as "deadheat found no bug" with what was tried, and adds what to do next.
pub fn describe_search_extent(stats: &Stats) -> String {
    if let Some(executions) = stats.executions.filter(|_| stats.exhaustive && stats.complete.get()) {
        return format!(" in {}.", executions.describe_full_coverage());
    }
    let schedules = (stats.schedules > 0).then(|| count(stats.schedules.into(), "schedule"));
    let tried = stats.scenarios.map(|scenarios| scenarios.summary_text()).or(schedules);
    let mut text = tried.map(|tried| format!(" in {tried}")).unwrap_or_default();
    if let Some(inputs) = stats.inputs {
        text += &format!(" of {} out of {}", count(inputs.hunted.into(), "input"), inputs.known);
    }
    if stats.search.tests_reused > 0 {
        let tests = count(stats.search.tests_reused.into(), "unchanged test");
        text += &format!(", and reused the earlier search of {tests}");
    }
    let further = |step: &str| format!("{text}. To try more, {step}.");
    // A longer search would not close a gap, so the advice for a gap comes first.
    let gap = stats.remaining.iter().find(|reason| !reason.only_needs_longer_search());
    match (gap, stats.remaining.first()) {
        (Some(gap), _) => format!("{text}. To go on, {}.", verdict::advice_for_remaining_work(*gap, stats)),
        (_, Some(_)) if stats.checked => further("pass a `--budget` for each test, such as `--budget 30s`"),
        (_, Some(rest)) => format!(
            "{text}, and stopped early. To try more, {}.",
            verdict::advice_for_remaining_work(*rest, stats)
        ),
        _ if stats.scenarios.is_some() => format!("{text}. Other scenarios were not tried."),
        _ if stats.effort == Some(Effort::Quick) => further("leave out `--effort quick`"),
        _ if stats.effort == Some(Effort::Normal) && stats.schedules > 1 => further("use `--effort thorough`"),
        _ => format!("{text}."),
    }
}

fn detail_lines(stats: &Stats, verbose: bool) -> Vec<String> {
    let mut lines = Vec::new();
    if verbose && stats.schedules > 0 {
        let price = stats.price.map(|price| format!("; {}", price.summary_text()));
        lines.push(format!(
            "searched: {}{}",
            verdict::describe_search_coverage(stats),
            price.unwrap_or_default()
        ));
    } else if !stats.exhaustive {
        lines.extend(
            stats
                .executions
                .and_then(|made| made.describe_partial_coverage())
                .map(|some| format!("note: {some}")),
        );
    }
    let disabled = crate::unproven::describe_disabled_searches(&stats.disabled);
    lines.extend((!disabled.is_empty() && !stats.exhaustive).then(|| format!("note:{disabled}")));
    for reason in stats
        .remaining
        .iter()
        .filter(|reason| verbose || !reason.only_needs_longer_search())
    {
        let left = match *reason {
            // Only a suite has this reason without having inputs.
            Remaining::InputsNotHunted { count: tests } if stats.inputs.is_none() => count(tests.into(), "test"),
            Remaining::StoppedRuns { count: runs } if stats.search.ended_by_budget > 0 => {
                format!(
                    "{} that had not ended when the budget ran out",
                    count(runs.into(), "run")
                )
            }
            reason => verdict::left(&[reason]),
        };
        lines.push(format!(
            "not checked: {left}; {}",
            verdict::advice_for_remaining_work(*reason, stats)
        ));
    }
    lines
}
