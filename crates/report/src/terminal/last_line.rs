//! The end of a report in words for a newcomer. The last line says what was found, how deep the search went, and what to do next. The
//! figures of the search, and each thing that it has left, come before on lines of their own.

use crate::cause::{self, Group};
use crate::completeness::{Effort, Remaining};
use crate::document::Report;
use crate::options::Options;
use crate::stats::Stats;
use crate::verdict;
use crate::words::count;
use deadheat_model::Verdict;

/// The lines before the last, and the last. Commands that do not hunt have none.
pub fn of(report: &Report, options: &Options) -> Option<(Vec<String>, String)> {
    let stats = &report.stats;
    if !stats.complete.get() && stats.remaining.is_empty() {
        return None;
    }
    let (word, depth, further) = depth(stats);
    let proven = cause::grouped(
        report
            .findings
            .iter()
            .filter(|finding| finding.verdict >= Verdict::Real),
    );
    let has_failed_early = stats.runs == 0 && stats.remaining.contains(&Remaining::Error) && report.findings.is_empty();
    let depth = if has_failed_early { String::new() } else { depth };
    let found = match (proven.len(), stats.baseline.is_some()) {
        _ if has_failed_early => "tested nothing".into(),
        (0, _) if report.count_observed() > 0 => "observed races without a proof".into(),
        (0, false) => "found no bug".into(),
        (0, true) => "found no new bug".into(),
        (bugs, false) => format!("proved {}", count(bugs as u64, "bug")),
        (bugs, true) => format!("proved {}", count(bugs as u64, "new bug")),
    };
    let next = proven.first().map(Group::main).map(|first| {
        let id = &first.id;
        match options.is_stored(id) && first.replay.is_some() {
            true => format!(
                "Fix {id}, and check the fix with `deadheat verify {}{id}`.",
                options.store
            ),
            false => format!("Fix {id}, and run this command again."),
        }
    });
    let observed = || (report.count_observed() > 0).then(|| "Fix them, and run this command again.".into());
    let rest = Vec::from_iter(
        [format!("{word}: deadheat {found}{depth}.")]
            .into_iter()
            .chain(next.or_else(observed).or(further)),
    );
    Some((
        details(stats, options.verbose),
        crate::reading::printable(&rest.join(" ")),
    ))
}

/// The verdict's word, how deep the search went, and how to go deeper.
fn depth(stats: &Stats) -> (&'static str, String, Option<String>) {
    let further = |step: &str| Some(format!("To search further, {step}."));
    if let Some(executions) = stats.executions.filter(|_| stats.exhaustive && stats.complete.get()) {
        return ("exhaustive", format!(" in all {}", executions.all()), None);
    }
    let schedules = count(stats.schedules.into(), "schedule");
    match (stats.complete.get(), stats.effort) {
        (true, _) if let Some(scenarios) = stats.scenarios => {
            let bounds = Some("Other scenarios were not tried.".into());
            ("complete", format!(" in {}", scenarios.words()), bounds)
        }
        (true, Some(Effort::Quick)) => (
            "complete",
            match stats.schedules {
                0 | 1 => " in the default schedule".into(),
                _ => format!(" in {schedules}"),
            },
            further("leave out `--effort quick`"),
        ),
        (true, effort) => {
            let step =
                further("use `--effort thorough`").filter(|_| effort == Some(Effort::Normal) && stats.schedules > 1);
            let depth = match stats.schedules {
                0 => " and finished its search".into(),
                _ => format!(" and finished its search after {schedules}"),
            };
            ("complete", depth, step)
        }
        (false, _) if stats.checked => (
            "checked",
            format!(" in the {schedules} that the price of the suite allows"),
            further("pass `--require-complete` or a `--budget`"),
        ),
        (false, _) => {
            // The depth that a price has cut off makes no suite incomplete, so a longer search would not help.
            let is_cause = |reason: &&Remaining| stats.price.is_none() || !reason.is_depth();
            let cause = stats.remaining.iter().find(is_cause).or(stats.remaining.first());
            let step = cause.map(|reason| verdict::next_step(*reason, stats));
            (
                "incomplete",
                ", but did not finish its search".into(),
                step.map(|step| format!("To go on, {step}.")),
            )
        }
    }
}

fn details(stats: &Stats, verbose: bool) -> Vec<String> {
    let mut lines = Vec::new();
    if verbose || !stats.exhaustive {
        let price = stats
            .price
            .filter(|_| stats.checked)
            .map(|price| format!("; {}", price.words()));
        lines.push(format!(
            "searched: {}{}",
            verdict::coverage(stats, verbose),
            price.unwrap_or_default()
        ));
    }
    let disabled = crate::unproven::disabled_sentences(&stats.disabled);
    lines.extend((!disabled.is_empty() && !stats.exhaustive).then(|| format!("note:{disabled}")));
    let left = stats
        .remaining
        .iter()
        .filter(|_| !stats.checked && !stats.complete.get());
    lines.extend(left.map(|reason| {
        let left = match *reason {
            // Only a suite has this reason without having inputs.
            Remaining::InputsNotHunted { count: tests } if stats.inputs.is_none() => {
                format!("{} not searched", count(tests.into(), "test"))
            }
            reason => verdict::left(&[reason]),
        };
        format!("left: {left}; {}", verdict::next_step(*reason, stats))
    }));
    lines
}
