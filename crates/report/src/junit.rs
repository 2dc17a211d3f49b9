//! JUnit XML. A suite has one test case per test; a single hunt has one per finding.
//!
//! Findings are failures, with the readable report as their body. A test that fails by itself, or that an error kept from
//! being hunted, is an error. An incomplete test or hunt is skipped, since it has not passed.

use crate::cause::Group;
use crate::completeness::Remaining;
use crate::exit::Threshold;
use crate::finding::Finding;
use crate::document::Report;
use crate::options::Options;
use crate::source::Sources;
use crate::test_result::{TestResult, TestStatus};
use crate::{baseline, terminal, verdict, words};
use deadheat_model::Verdict;
use quick_junit::{NonSuccessKind, Report as Junit, TestCase, TestCaseStatus, TestSuite};
use std::collections::BTreeMap;
use std::time::Duration;

/// The entries of one cause, with their readable report.
struct Bug<'a> {
    group: Group<'a>,
    text: String,
}

impl Bug<'_> {
    fn main(&self) -> &Finding {
        self.group.main()
    }

    fn fails(&self, options: &Options) -> bool {
        let main = self.main();
        let counts = |Threshold(least, confident)| main.verdict >= least || confident && main.confident;
        self.group.entries.iter().any(|entry| entry.counts_as() >= Verdict::Real) || options.fail_on.is_some_and(counts)
    }
}

/// The report as JUnit XML.
pub fn text(report: &Report, options: &Options) -> String {
    let bugs = bugs(report, options);
    let mut suites: BTreeMap<&str, Vec<TestCase>> = BTreeMap::new();
    for test in &report.tests {
        let least = options.fail_on.map_or(Verdict::Real, |threshold| threshold.0);
        let case = of_test(&test.clone().failing_on(least), &bugs);
        suites.entry(&test.group).or_default().push(case);
    }
    if report.tests.is_empty() {
        let cases = suites.entry(&report.program.file).or_default();
        cases.extend(bugs.iter().map(|bug| of_bug(bug, options)));
        cases.extend(without_findings(report));
    } else if has_unnamed_gaps(report) {
        suites.entry("deadheat").or_default().extend(without_findings(report));
    }
    let notices = report.notices.iter().map(ToString::to_string);
    let mut lines: Vec<String> = notices
        .chain(baseline::lines(report))
        .chain(verdict::line(&report.stats))
        .collect();
    let mut junit = Junit::new("deadheat");
    for (name, cases) in suites {
        let mut suite = TestSuite::new(name);
        suite.add_test_cases(cases);
        if !lines.is_empty() {
            suite.set_system_out(std::mem::take(&mut lines).join("\n"));
        }
        junit.add_test_suite(suite);
    }
    with_xml_characters(&junit.to_string().unwrap_or_default())
}

/// XML 1.0 has no way to write some characters, not even by a reference, so they are spelled as in Rust.
fn with_xml_characters(xml: &str) -> String {
    let mut valid = String::with_capacity(xml.len());
    for character in xml.chars() {
        match character {
            '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'.. => valid.push(character),
            _ => valid.extend(character.escape_unicode()),
        }
    }
    valid
}

/// Whether a suite is incomplete in a way that none of its tests shows. The tests of a missing shard are unknown.
fn has_unnamed_gaps(report: &Report) -> bool {
    let remaining = &report.stats.remaining;
    remaining.iter().any(|left| matches!(left, Remaining::MissingShards { .. }))
        || !remaining.is_empty() && report.tests.iter().all(|test| test.remaining.is_empty())
}

fn bugs<'a>(report: &'a Report, options: &Options) -> Vec<Bug<'a>> {
    let mut sources = Sources::default();
    let bug = |group: Group<'a>| Bug {
        text: terminal::group(&group, options, &mut sources),
        group,
    };
    report.groups().into_iter().map(bug).collect()
}

/// quick-junit removes the terminal's colour codes from the text.
fn failure(bugs: &[&Bug<'_>]) -> TestCaseStatus {
    let summaries: Vec<String> = bugs.iter().map(|bug| words::summary(bug.main())).collect();
    let texts: Vec<&str> = bugs.iter().map(|bug| bug.text.as_str()).collect();
    let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
    status.set_type(words::kind(bugs[0].main().kind));
    status
        .set_message(summaries.join("; "))
        .set_description(texts.join("\n"));
    status
}

fn skipped(message: String) -> TestCaseStatus {
    let mut status = TestCaseStatus::skipped();
    status.set_message(message);
    status
}

fn error(message: String, body: &str) -> TestCaseStatus {
    let mut status = TestCaseStatus::non_success(NonSuccessKind::Error);
    status
        .set_description(format!("{message}\n{body}"))
        .set_message(message);
    status
}

fn of_test(test: &TestResult, bugs: &[Bug<'_>]) -> TestCase {
    let is_own = |bug: &&Bug<'_>| test.findings.contains(&bug.main().id);
    let own: Vec<&Bug<'_>> = bugs.iter().filter(is_own).collect();
    let words = [test.status.published_name().to_owned()].into_iter().chain(test.explanation());
    let message = words.collect::<Vec<_>>().join(": ");
    let status = match test.status {
        _ if !own.is_empty() => failure(&own),
        TestStatus::Clean | TestStatus::SingleThreaded if test.remaining.is_empty() && !test.earlier_build => {
            TestCaseStatus::success()
        }
        TestStatus::Checked if !test.earlier_build => TestCaseStatus::success(),
        TestStatus::FailedByItself | TestStatus::Findings => error(message.clone(), &test.output),
        TestStatus::Incomplete if test.unchecked || test.remaining.contains(&Remaining::Error) => {
            error(message.clone(), &test.output)
        }
        _ => skipped(message.clone()),
    };
    let mut case = TestCase::new(test.name.as_str(), status);
    case.set_classname(test.group.as_str());
    case.set_time(Duration::try_from_secs_f64(test.seconds).unwrap_or_default());
    let lines = [message]
        .into_iter()
        .chain(test.notices.iter().map(ToString::to_string));
    case.set_system_out(lines.collect::<Vec<_>>().join("\n"));
    case
}

fn of_bug(bug: &Bug<'_>, options: &Options) -> TestCase {
    let main = bug.main();
    let status = if bug.fails(options) {
        failure(&[bug])
    } else {
        skipped(words::summary(main))
    };
    let mut case = TestCase::new(format!("{} {}", main.id, words::kind(main.kind)), status);
    case.set_classname(main.fingerprint.as_str());
    case
}

/// The case that stands for a hunt that failed, is incomplete or found nothing.
fn without_findings(report: &Report) -> Option<TestCase> {
    if report.stats.remaining.iter().any(Remaining::is_error) {
        let why = report.stats.stopped.as_ref().map(ToString::to_string);
        let why = why.unwrap_or_else(|| format!("left: {}", crate::verdict::left(&report.stats.remaining)));
        return Some(TestCase::new(
            "deadheat",
            error(why, ""),
        ));
    }
    let stats = &report.stats;
    if !stats.remaining.is_empty() {
        let why = verdict::short(false, &stats.remaining);
        return Some(TestCase::new("deadheat", skipped(why)));
    }
    // A report from the store has the runs of a hunt, but neither its schedules nor its verdict.
    if !stats.complete.get() && stats.runs > 0 && stats.schedules == 0 && report.findings.is_empty() {
        let why = "nothing found, but it is not known whether the search was complete";
        return Some(TestCase::new("deadheat", skipped(why.into())));
    }
    report
        .findings
        .is_empty()
        .then(|| TestCase::new("nothing found", TestCaseStatus::success()))
}
