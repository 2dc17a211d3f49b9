//! `--baseline` for hunts: findings that an earlier report has are left out, and those that are gone are named.

pub use crate::accepted::{Accepted, Status};
use crate::cause::{self, Group};
use crate::document::Report;
use crate::finding::Finding;
use crate::text_file::{self, TextFileError};
use crate::words;
use deadheat_model::Verdict;
use serde::Deserialize;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::path::{Path, PathBuf};

/// The findings of an earlier report, given with `--baseline`. They are accepted as known, so only new findings are listed.
#[derive(Clone, Debug, Default)]
pub struct Baseline {
    entries: Vec<Finding>,
    /// For each finding in `entries`, the commands that showed it; empty if they are not known.
    commands: Vec<BTreeSet<String>>,
    /// For each root cause in the baseline report, the strongest verdict among its findings.
    verdicts: HashMap<String, Verdict>,
    /// The indices in `entries` of the findings, under each of their [`lookup_keys`].
    index: HashMap<String, Vec<usize>>,
}

/// Why a file cannot be used as a baseline.
#[derive(Debug, thiserror::Error)]
pub enum BaselineError {
    /// The baseline file cannot be read.
    #[error("baseline {0}")]
    Read(#[from] TextFileError),
    /// The baseline file is not a JSON report.
    #[error("baseline {0} is not a report of `--format json`: {1}")]
    Format(PathBuf, serde_json::Error),
}

/// The part of a saved JSON report that is read when the report is used as a baseline of accepted findings.
#[derive(Deserialize)]
struct SavedBaselineReport {
    program: crate::document::Program,
    findings: Vec<Finding>,
}

impl Baseline {
    /// Reads a JSON report, or several that follow each other in one file.
    pub fn read(file: &Path) -> Result<Baseline, BaselineError> {
        let text = text_file::read(file, text_file::REPORT_LIMIT)?;
        Baseline::parse(&text).map_err(|error| BaselineError::Format(file.into(), error))
    }

    /// Parses the text of a baseline file: one JSON report, or several in a row.
    pub fn parse(text: &str) -> serde_json::Result<Baseline> {
        let mut reports = serde_json::Deserializer::from_slice(text.as_bytes()).into_iter::<SavedBaselineReport>();
        // An empty file is what a failed job leaves behind; parsing it alone gives the error.
        let first = reports
            .next()
            .unwrap_or_else(|| serde_json::from_slice(text.as_bytes()));
        let mut baseline = Baseline::default();
        for report in std::iter::once(first).chain(reports) {
            let SavedBaselineReport { program, findings } = report?;
            let command = cause::command(&program.file, &program.args, &[]);
            findings
                .into_iter()
                .for_each(|entry| baseline.add_finding(entry, &command));
        }
        Ok(baseline)
    }

    fn add_finding(&mut self, mut entry: Finding, command_of_report: &str) {
        if entry.cause.is_empty() {
            entry.cause.clone_from(&entry.fingerprint);
        }
        let strongest = self.verdicts.entry(entry.cause.clone()).or_insert(entry.verdict);
        *strongest = entry.verdict.max(*strongest);
        for key in lookup_keys(&entry) {
            self.index.entry(key.into()).or_default().push(self.entries.len());
        }
        self.commands.push(match &entry.origin {
            Some(origin) => origin.commands.clone(),
            None if entry.input.is_none() => [command_of_report.to_string()].into(),
            None => BTreeSet::new(),
        });
        self.entries.push(entry);
    }

    /// The findings of the baseline report that show the same bug as `entry`.
    fn findings_of_same_bug<'a>(&'a self, entry: &'a Finding) -> impl Iterator<Item = &'a Finding> {
        let numbers: BTreeSet<usize> = lookup_keys(entry)
            .filter_map(|key| self.index.get(key))
            .flatten()
            .copied()
            .collect();
        let candidates = numbers.into_iter().map(|number| &self.entries[number]);
        let assumptions = self.entries.iter().take_while(|_| entry.needs_stall_ms.is_some());
        let assumptions = assumptions.filter(|known| is_timing_finding_at_same_check(known, entry));
        candidates
            .filter(|known| cause::is_same_bug(known, entry))
            .chain(assumptions)
    }

    /// Compares a group of findings that have one root cause with the baseline report. Returns the keys of the baseline's causes that cover
    /// the group, and the group's findings that still count as new.
    fn accepting_causes_and_new_findings<'a>(&'a self, group: &Group<'a>) -> (BTreeSet<&'a str>, Vec<&'a Finding>) {
        let verdict = group.main().verdict;
        let is_proven = verdict > Verdict::Suspected;
        let deciding = || {
            group
                .entries
                .iter()
                .copied()
                .filter(|entry| !is_proven || entry.verdict > Verdict::Suspected)
        };
        let matched = deciding()
            .flat_map(|entry| self.findings_of_same_bug(entry))
            .map(|known| known.cause.as_str());
        // A candidate of the baseline does not accept the proof that it is real, nor does a timing assumption accept a bug that needs no stall.
        let needs_stall = deciding().all(|entry| entry.needs_stall_ms.is_some());
        let least = verdict.min(if needs_stall { Verdict::Timing } else { Verdict::Real });
        let causes: BTreeSet<&str> = matched
            .filter(|cause| self.verdicts.get(*cause) >= Some(&least))
            .collect();
        if causes.is_empty() {
            return (causes, group.entries.clone());
        }
        let known = causes.iter().filter_map(|cause| self.index.get(*cause)).flatten();
        let known: Vec<&Finding> = known.map(|number| &self.entries[*number]).collect();
        let is_new = |entry: &&Finding| is_proven && has_new_variable_and_site(entry, &known);
        let new = deciding().filter(is_new).collect();
        (causes, new)
    }

    /// The findings among `entries` that the baseline report does not cover. Each must already have its root cause assigned.
    pub fn new_findings<'a>(&'a self, entries: &'a [Finding]) -> Vec<&'a Finding> {
        cause::grouped(entries)
            .iter()
            .flat_map(|group| self.accepting_causes_and_new_findings(group).1)
            .collect()
    }

    /// Takes the known findings out of a report, and records in its statistics what became of each finding of the baseline.
    pub fn leave_out(&self, report: &mut Report, is_suppressed: impl Fn(&Finding) -> bool) {
        let mut seen: HashMap<String, Status> = HashMap::new();
        let mut new = HashSet::new();
        for group in report.groups() {
            let (causes, entries) = self.accepting_causes_and_new_findings(&group);
            new.extend(entries.into_iter().map(|entry| entry.fingerprint.clone()));
            for entry in &group.entries {
                for known in self.findings_of_same_bug(entry) {
                    seen.entry(known.cause.clone()).or_insert(Status::NotProven);
                }
            }
            if group.entries.iter().any(|entry| entry.counts_as() > Verdict::Suspected) {
                seen.extend(causes.into_iter().map(|cause| (cause.into(), Status::Known)));
            }
        }
        report.findings.retain(|entry| new.contains(&entry.fingerprint));
        report.sort();
        let hunts = &report.stats.commands;
        let is_checked = |command: &String| {
            let mut own = hunts.iter().filter(|(hunted, _)| hunted == command).peekable();
            own.peek().is_some() && own.all(|(_, complete)| *complete)
        };
        let mut commands: HashMap<&str, BTreeSet<String>> = HashMap::new();
        let proven = self
            .entries
            .iter()
            .zip(&self.commands)
            .filter(|(entry, _)| entry.counts_as() > Verdict::Suspected);
        for (entry, own) in proven.clone() {
            // No hunt has the empty command, so an entry without commands stays unchecked.
            let own = own.iter().cloned().chain(own.is_empty().then(String::new));
            commands.entry(&entry.cause).or_default().extend(own);
        }
        let accepted = cause::grouped(proven.map(|(entry, _)| entry)).into_iter().map(|group| {
            let main = group.main();
            let mut unchecked = commands.remove(main.cause.as_str()).unwrap_or_default();
            unchecked.retain(|command| !is_checked(command));
            let status = match seen.get(&main.cause) {
                Some(status) => *status,
                None if group.entries.iter().any(|entry| is_suppressed(entry)) => Status::NotProven,
                None if unchecked.is_empty() => Status::Fixed,
                None => Status::NotChecked,
            };
            Accepted {
                id: main.id.clone(),
                cause: main.cause.clone(),
                summary: words::summary(main),
                status,
                unchecked,
            }
        });
        report.stats.baseline = Some(accepted.collect());
    }
}

/// Whether `known` is a timing assumption (a failure that needs a long stall of a thread) at the same check that fails in the run of `bug`.
fn is_timing_finding_at_same_check(known: &Finding, bug: &Finding) -> bool {
    let failure = |finding: &Finding| finding.origin.as_ref()?.failure.clone();
    let is_printed = |message: &str| bug.output.iter().any(|line| line.contains(message));
    let message = known
        .harm
        .as_ref()
        .filter(|_| known.ended_at.is_some())
        .map(|harm| harm.detail.as_str());
    known.verdict == Verdict::Timing
        && (failure(known).is_some_and(|own| failure(bug) == Some(own)) || message.is_some_and(is_printed))
}

/// Whether a race involves both a variable and a statement that the baseline's entries for its group do not have. Grouping may join a new
/// bug to a known one in the same function, and must not hide it.
fn has_new_variable_and_site(entry: &Finding, known: &[&Finding]) -> bool {
    let known_sites = || {
        known
            .iter()
            .flat_map(|known| &known.origin)
            .flat_map(|origin| &origin.sites)
    };
    let mut sites = entry.origin.iter().flat_map(|origin| &origin.sites);
    entry.member().is_some()
        && known.iter().all(|known| known.member() != entry.member())
        && known
            .iter()
            .all(|known| known.origin.is_some() || !cause::has_same_origin(known, entry))
        && sites.any(|site| !known_sites().any(|known| known.is_same_site(site)))
}

/// The keys under which a finding is indexed in a baseline. Two findings of the same bug have at least one key in common.
fn lookup_keys(entry: &Finding) -> impl Iterator<Item = &str> {
    let family = entry
        .fingerprint
        .get(..cause::FAMILY_DIGITS)
        .unwrap_or(&entry.fingerprint);
    let of_origin = entry.origin.iter().flat_map(|origin| {
        let sites = origin.sites.iter().map(|site| &site.key);
        sites.chain([&origin.key]).chain(&origin.failure)
    });
    of_origin.chain([&entry.cause]).map(String::as_str).chain([family])
}

/// The summary lines that count a report's findings as new, known or fixed compared with the `--baseline` report. Empty without that
/// option.
pub fn lines(report: &Report) -> Vec<String> {
    let Some(accepted) = &report.stats.baseline else {
        return Vec::new();
    };
    let with = |status| accepted.iter().filter(move |accepted| accepted.status == status);
    let (new, known, fixed) = (
        report.count(Verdict::Real) + report.count_unproven_failing_causes(),
        with(Status::Known).count(),
        with(Status::Fixed).count(),
    );
    let mut total = format!("against the baseline: {new} new, {known} known and not listed, {fixed} fixed");
    for (status, what) in [
        (Status::NotProven, "suppressed or not proven again"),
        (
            Status::NotChecked,
            "not checked (the program and input were not hunted completely)",
        ),
    ] {
        if let count @ 1.. = with(status).count() {
            total += &format!(", {count} {what}");
        }
    }
    let fixed = with(Status::Fixed).map(|fixed| format!("fixed: {} of the baseline, {}", fixed.id, fixed.summary));
    std::iter::once(total).chain(fixed).collect()
}
