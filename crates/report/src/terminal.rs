//! The report as text for a person at a terminal.
//!
//! Each finding answers, in this order: what happened, where in the user's code, why (threads and trace), what to try, and
//! how to replay it. A typical one fits 40 lines, and `--verbose` has the rest.

mod closing;
mod details;
mod excerpt;
mod frames;
mod scenario;
mod style;
mod summary;
mod timing;

use crate::cause::{self, Group};
use crate::finding::Finding;
use crate::document::Report;
use crate::options::{Options, shown};
use crate::source::Sources;
use crate::{reading, story, words};
use crate::aliases::Aliases;
use crate::marks;
use deadheat_model::{FindingKind, Verdict};
use details::Details;
use std::fmt::Write;
use style::{BOLD, colour, paint};

/// The most statements that are marked without `--verbose`.
const MAX_MARKS: usize = 8;

/// The whole report.
pub fn text(report: &Report, options: &Options) -> String {
    let mut out = String::new();
    let mut sources = Sources::default();
    let (brief, mut shown): (Vec<_>, Vec<_>) = cause::for_reading(&shown(report, options))
        .into_iter()
        .partition(|group| timing::is_brief(group.main(), options));
    // Suspected races are often the consequences of a proven bug, so beside one they are only counted.
    let is_proven = |group: &Group<'_>| group.main().counts_as() > Verdict::Suspected;
    let is_all_in_full = options.verbose || options.suspected || !shown.iter().any(is_proven);
    shown.retain(|group| is_all_in_full || is_proven(group));
    for one in &shown {
        out += &group(one, options, &mut sources);
        out.push('\n');
    }
    let _ = timing::write(&mut out, &brief, options);
    let shown: Vec<&Finding> = shown.into_iter().flat_map(|group| group.entries).collect();
    let _ = summary::write(&mut out, report, &shown, options);
    out
}

/// The last line of the report, with the verdict.
pub(crate) fn verdict(report: &Report, options: &Options) -> Option<String> {
    crate::conclusion::Conclusion::of(report, options).map(|conclusion| conclusion.line)
}

/// The end of the report: the tests, the totals, the notes and the verdict.
pub(crate) fn totals(report: &Report, options: &Options) -> String {
    let mut out = String::new();
    let _ = summary::write(&mut out, report, &[], options);
    out
}

/// One finding in full: its main entry, the trace, how to replay it, and a line for each further entry.
pub fn group(group: &Group<'_>, options: &Options, sources: &mut Sources) -> String {
    let mut entries: Vec<Finding> = group.entries.iter().map(|entry| reading::sanitised(entry)).collect();
    let mut aliases = Aliases::new(options.verbose);
    entries.iter_mut().for_each(|entry| aliases.apply(entry));
    let signal = entries[0].missed_signal().map(|(_, signal)| signal);
    let marked = entries[0].misordered_events().into_iter().flatten().chain(signal);
    let marked: Vec<u32> = marked.map(|event| event.number).collect();
    let mut out = String::new();
    let _ = write_finding(&mut out, &entries[0], options.verbose, sources);
    out.extend(entries[0].story.iter().map(|trace| story::text(trace, &marked, options.verbose)));
    let mut end = String::new();
    if let Some(scenario) = &group.main().scenario {
        let _ = scenario::write_test(&mut end, &group.main().id, scenario);
    }
    let _ = closing::write(&mut end, &entries, options);
    let legend = aliases.legend(&format!("{out}{end}"));
    out + &legend + &end
}

fn write_finding(out: &mut String, finding: &Finding, verbose: bool, sources: &mut Sources) -> std::fmt::Result {
    let head = format!("{}: {}", words::label(finding), words::title(finding));
    write!(out, "{}", paint(colour(finding.verdict), head))?;
    if let Some(object) = &finding.object {
        write!(out, " {}", paint(BOLD, format!("on {}", words::object(object))))?;
    }
    out.push('\n');
    if let Some(process) = &finding.process {
        writeln!(out, "  in {process}")?;
    }
    if let Some(misuse) = &finding.misuse {
        writeln!(out, "  {} {}", misuse.thread.label(), misuse.what)?;
    }
    if let Some(harm) = &finding.harm {
        // The title of a finding that is stuck says so already.
        let is_stuck = matches!(finding.kind, FindingKind::Deadlock | FindingKind::LostWakeup | FindingKind::Hang);
        let is_violation = finding.scenario.as_ref().is_some_and(|own| own.violation.is_some());
        writeln!(out, "  {}", if is_stuck || is_violation { harm.detail.clone() } else { words::failure(harm) })?;
    }
    finding.scenario.iter().try_for_each(|own| scenario::write(out, own))?;
    let mut marks = marks::of(finding);
    marks.truncate(if verbose { usize::MAX } else { MAX_MARKS });
    excerpt::write(out, &marks, &finding.source_hashes, sources)?;
    Details { out, finding, verbose }.write()
}
