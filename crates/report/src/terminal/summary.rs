//! The end of a report: a line for each finding and test, the totals, the notes, and whether the hunt is complete.

use super::style::{BOLD, colour, paint};
use crate::cause::{self, Group};
use crate::concurrency::Concurrency;
use crate::document::Report;
use crate::finding::Finding;
use crate::options::Options;
use crate::reading::{printable, printable_lines};
use crate::stats::Stats;
use crate::words::{self, count};
use crate::{baseline, test_result, verdict};
use deadheat_model::Verdict;
use std::fmt::{Result, Write};

/// The most untested functions that are listed without `--verbose`.
const MAX_UNTESTED: usize = 10;

pub fn write(out: &mut String, report: &Report, shown: &[&Finding], options: &Options) -> Result {
    let groups = cause::grouped(shown.iter().copied());
    if groups.len() > 1 {
        for finding in groups.iter().map(Group::main) {
            let head = format!("{:>4}  {:<9}", printable(&finding.id), words::verdict(finding.verdict));
            writeln!(
                out,
                "{}  {}",
                paint(colour(finding.verdict), head),
                words::summary(finding)
            )?;
        }
        out.push('\n');
    }
    out.push_str(&test_result::summary(
        &report.tests,
        !options.tests_printed,
        options.verbose,
    ));
    let stats = &report.stats;
    let last_line = last_lines(report, options);
    totals(out, report, options)?;
    work(out, stats, last_line.is_none())?;
    for line in baseline::lines(report) {
        writeln!(out, "{}", printable(&line))?;
    }
    stats
        .concurrency
        .iter()
        .try_for_each(|coverage| concurrency(out, coverage, options))?;
    let (weaker, notices): (Vec<_>, Vec<_>) = report
        .notices
        .iter()
        .cloned()
        .partition(crate::notice::Notice::is_weaker_mode);
    for note in crate::notice::for_terminal(&notices, options.verbose) {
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

/// The lines before the last, and the verdict. Commands that do not hunt have none.
pub fn last_lines(report: &Report, options: &Options) -> Option<(Vec<String>, String)> {
    let stats = &report.stats;
    // A store keeps the verdict of each test, but not its coverage.
    match stats.schedules == 0 && report.tests.iter().any(|test| test.threaded) {
        true => Some((Vec::new(), verdict::short(stats.complete.get(), &stats.remaining))),
        false if !verdict::has_coverage(stats) => verdict::line(stats).map(|line| (Vec::new(), line)),
        false => super::last_line::of(report, options),
    }
}

fn totals(out: &mut String, report: &Report, options: &Options) -> Result {
    let (harmful, real) = (report.count(Verdict::Harmful), report.count(Verdict::Real));
    let observed = report.count_observed();
    let totals = match (real, harmful) {
        (0, _) if observed > 0 => paint(BOLD, "nothing proven"),
        (0, _) if report.stats.baseline.is_some() => paint(BOLD, "nothing new found"),
        (0, _) => paint(BOLD, "nothing real found"),
        (_, 0) => paint(colour(Verdict::Real), format!("{real} real")),
        _ => paint(
            colour(Verdict::Harmful),
            format!("{real} real, of these {harmful} harmful"),
        ),
    };
    let totals = match report.count(Verdict::Timing) - real {
        0 => totals,
        timing => format!("{totals}, {}", count(timing as u64, "timing assumption")),
    };
    let totals = match observed {
        0 => totals,
        _ => format!(
            "{totals}, {}",
            paint(colour(Verdict::Real), format!("{observed} observed"))
        ),
    };
    match (report.count(Verdict::Suspected) - report.count(Verdict::Timing)).saturating_sub(observed) {
        0 => write!(out, "{totals}"),
        suspected
            if options.suspected
                || (real == 0 || options.verbose) && report.findings.iter().all(Finding::is_listed_by_default) =>
        {
            write!(out, "{totals}, {suspected} suspected")
        }
        suspected => write!(out, "{totals}, {suspected} suspected (--suspected lists them)"),
    }
}

/// The rest of the line of totals. Candidates are counted once in a report: here only if it has no last line to do that.
fn work(out: &mut String, stats: &Stats, with_candidates: bool) -> Result {
    let mut parts = Vec::new();
    if with_candidates && (stats.schedules > 0 || stats.candidates > 0) {
        parts.push(count(stats.candidates.into(), "candidate"));
        parts.extend((stats.schedules > 0).then(|| count(stats.schedules.into(), "schedule")));
    }
    parts.extend((stats.runs > 0).then(|| format!("{}, {:.1} s", count(stats.runs, "run"), stats.seconds)));
    parts.extend((stats.inconclusive > 0).then(|| format!("{} stopped by a limit", stats.inconclusive)));
    parts.extend((stats.suppressed > 0).then(|| format!("{} suppressed", stats.suppressed)));
    let separator = if parts.is_empty() { "" } else { "; " };
    writeln!(out, "{separator}{}", parts.join(", "))?;
    let Some(why) = stats.stopped.as_ref().map(|stop| printable_lines(&stop.for_terminal())) else {
        return Ok(());
    };
    if stats.complete.get() {
        writeln!(out, "{why}; only steps that the verdict does not need were cut")
    } else if with_candidates && stats.untried > 0 {
        writeln!(out, "{why}: {} of the candidates were not tried", stats.untried)
    } else {
        writeln!(out, "{why}")
    }
}

fn concurrency(out: &mut String, coverage: &Concurrency, options: &Options) -> Result {
    let (untested, runs) = (coverage.functions.untested(), count(coverage.measured.into(), "run"));
    write!(out, "concurrency coverage of {runs}")?;
    if coverage.stopped > 0 {
        write!(out, " ({} not measured)", coverage.stopped)?;
    }
    let functions = count(untested.len() as u64, "function");
    writeln!(
        out,
        ": {functions} never ran beside some function that uses the same state"
    )?;
    let listed = if options.verbose { untested.len() } else { MAX_UNTESTED };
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
