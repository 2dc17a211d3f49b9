//! The end of a report: a line for each finding and test, the totals, the notes, and the result.

use super::style::{BOLD, colour, paint};
use crate::cause::{self, Group};
use crate::conclusion::Conclusion;
use crate::concurrency::ConcurrencyCoverage;
use crate::document::Report;
use crate::finding::Finding;
use crate::options::Options;
use crate::reading::{printable, printable_lines};
use crate::stats::Stats;
use crate::words::{self, count};
use crate::{baseline, test_line};
use deadheat_model::Verdict;
use std::fmt::{Result, Write};

/// The most untested functions that are listed without `--verbose`.
const MAX_LISTED_UNTESTED_FUNCTIONS: usize = 10;

pub fn write(out: &mut String, report: &Report, shown: &[&Finding], options: &Options) -> Result {
    let groups = cause::grouped(shown.iter().copied());
    if groups.len() > 1 {
        for finding in groups.iter().map(Group::main) {
            let head = format!("  {}:", printable(&words::label(finding)));
            writeln!(
                out,
                "{} {}",
                paint(colour(finding.verdict), head),
                words::summary(finding)
            )?;
        }
        out.push('\n');
    }
    out.push_str(&test_line::format_test_summary(
        &report.tests,
        !options.tests_printed,
        options.verbose,
    ));
    let stats = &report.stats;
    let last_line = Conclusion::of(report, options).map(|conclusion| (conclusion.details, conclusion.line));
    write_finding_totals(out, report, options, last_line.is_some())?;
    write_run_statistics(out, stats, last_line.is_none())?;
    for line in baseline::lines(report) {
        writeln!(out, "{}", printable(&line))?;
    }
    stats
        .concurrency
        .iter()
        .filter(|coverage| !coverage.is_only_for_html)
        .try_for_each(|coverage| write_concurrency_coverage(out, coverage, options))?;
    let (weaker, notices): (Vec<_>, Vec<_>) = report
        .notices
        .iter()
        .cloned()
        .partition(crate::notice::Notice::is_weaker_mode);
    for note in crate::notice::texts_to_print(&notices, options.verbose) {
        writeln!(out, "{} {}", paint(BOLD, "note:"), printable_lines(&note))?;
    }
    let (details, line) = last_line.unzip();
    details
        .iter()
        .flatten()
        .try_for_each(|detail| writeln!(out, "{detail}"))?;
    if let Some(notice) = weaker.first() {
        let remedy = options
            .pass_remedy
            .as_ref()
            .map(|remedy| format!(" To get the full tool, {remedy}."));
        writeln!(
            out,
            "{} {notice}.{}",
            paint(BOLD, "warning:"),
            remedy.unwrap_or_default()
        )?;
    }
    line.map_or(Ok(()), |line| writeln!(out, "{}", paint(BOLD, line)))
}

/// Writes the numbers of findings by verdict. After a search, candidates that it tried and could not prove are counted only with
/// `--suspected` or `--verbose`.
fn write_finding_totals(out: &mut String, report: &Report, options: &Options, is_search: bool) -> Result {
    let (bugs, reproduced) = (report.count(Verdict::Real), report.count(Verdict::Timing));
    let unproven = |finding: &Finding| finding.verdict == Verdict::Suspected;
    let groups = Vec::from_iter(report.groups().into_iter().filter(|group| unproven(group.main())));
    let is_counted = |group: &&Group<'_>| {
        !is_search
            || options.suspected
            || options.verbose
            || group.entries.iter().any(|entry| entry.is_listed_by_default())
    };
    let counted = groups.iter().filter(is_counted).count();
    let new = if report.stats.baseline.is_some() { "new " } else { "" };
    let mut parts = vec![match (bugs, counted) {
        (0, 0) => paint(BOLD, format!("no {new}bug found")),
        (0, _) => paint(BOLD, format!("no {new}bug proven")),
        _ => paint(colour(Verdict::Harmful), count(bugs as u64, &format!("{new}bug"))),
    }];
    parts.extend((reproduced > bugs).then(|| count((reproduced - bugs) as u64, "timing assumption")));
    let are_all_listed = options.suspected
        || counted == report.count_unproven_failing_causes()
        || (bugs == 0 || options.verbose)
            && groups
                .iter()
                .filter(is_counted)
                .all(|group| group.main().is_listed_by_default());
    let hint = if are_all_listed {
        ""
    } else {
        " (--suspected lists them)"
    };
    parts.extend((counted > 0).then(|| format!("{counted} unproven{hint}")));
    write!(out, "{}", parts.join(", "))
}

/// Ends the line of totals with the runs, the time and any reason for stopping early. Race candidates are counted here only if
/// `with_candidates`; otherwise the report's last line counts them.
fn write_run_statistics(out: &mut String, stats: &Stats, with_candidates: bool) -> Result {
    let mut parts = Vec::new();
    if with_candidates && (stats.schedules > 0 || stats.candidates > 0) {
        parts.push(count(stats.candidates.into(), "candidate"));
        parts.extend((stats.schedules > 0).then(|| count(stats.schedules.into(), "schedule")));
    }
    parts.extend((stats.runs > 0).then(|| format!("{}, {:.1} s", count(stats.runs, "run"), stats.seconds)));
    parts.extend((stats.inconclusive > 0).then(|| format!("{} did not end in time", stats.inconclusive)));
    parts.extend((stats.suppressed > 0).then(|| format!("{} suppressed", stats.suppressed)));
    let separator = if parts.is_empty() { "" } else { "; " };
    writeln!(out, "{separator}{}", parts.join(", "))?;
    let Some(why) = stats
        .stopped
        .as_ref()
        .map(|stop| printable_lines(&stop.terminal_text()))
    else {
        return Ok(());
    };
    if stats.complete.get() {
        writeln!(out, "{why}; the result does not depend on the steps that were left out")
    } else if with_candidates && stats.untried > 0 {
        writeln!(out, "{why}: {} of the candidates were not tried", stats.untried)
    } else {
        writeln!(out, "{why}")
    }
}

fn write_concurrency_coverage(out: &mut String, coverage: &ConcurrencyCoverage, options: &Options) -> Result {
    let (untested, runs) = (
        coverage.functions.untested_functions(),
        count(coverage.measured.into(), "run"),
    );
    write!(out, "concurrency coverage of {runs}")?;
    if coverage.stopped > 0 {
        write!(out, " ({} not measured)", coverage.stopped)?;
    }
    let functions = count(untested.len() as u64, "function");
    writeln!(
        out,
        ": {functions} never ran beside some function that uses the same state"
    )?;
    let listed = if options.verbose {
        untested.len()
    } else {
        MAX_LISTED_UNTESTED_FUNCTIONS
    };
    for one in untested.iter().take(listed) {
        let (at, names) = (&one.at, one.never_beside.iter().take(3));
        let mut names = Vec::from_iter(names.map(|other| &*other.function)).join(", ");
        if one.never_beside_count > 3 {
            names += &format!(" and {} more", one.never_beside_count - 3);
        }
        let file = at.file.rsplit('/').next().unwrap_or_default();
        writeln!(
            out,
            "  {}",
            printable(&format!("{} at {file}:{}, never beside {names}", at.function, at.line))
        )?;
    }
    match untested.len().saturating_sub(listed) {
        0 => Ok(()),
        more => writeln!(out, "  and {more} more (--verbose lists them)"),
    }
}
