//! The result of each test in the words of a test runner: its line in a report, and the totals of a suite.
//!
//! JSON and JUnit have the finer [`TestStatus`]. `docs/verdict.md` maps one to the other.

use crate::completeness::Remaining;
use crate::notice::Notice;
use crate::reading::printable;
use crate::test_result::{Reused, TestResult, TestStatus, TestStatusReason};
use crate::words::count;
use anstyle::{AnsiColor, Style};
use std::fmt::Write;

/// The width in columns of the outcome, such as `passed`, that begins a test's line.
const LABEL_WIDTH: usize = 12;

/// A test's result in the reports for people. The most urgent result comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TestOutcome {
    /// The test has a bug, or fails without a change to its schedule.
    Failed,
    /// No bug was found, but something other than the budget kept a part of the test from being checked.
    NotChecked,
    /// The test passed in every schedule that was tried.
    Passed,
    /// The test was left out on purpose.
    Skipped,
}

impl TestOutcome {
    /// The words that begin the test's line.
    pub fn label(self) -> &'static str {
        match self {
            TestOutcome::Failed => "failed",
            TestOutcome::NotChecked => "not checked",
            TestOutcome::Passed => "passed",
            TestOutcome::Skipped => "skipped",
        }
    }

    /// Formats the number of tests with this outcome, as in `2 could not be checked`.
    pub fn format_count(self, tests: usize) -> String {
        match self {
            TestOutcome::NotChecked => format!("{tests} could not be checked"),
            _ => format!("{tests} {}", self.label()),
        }
    }

    fn terminal_style(self) -> Style {
        match self {
            TestOutcome::Failed => AnsiColor::Red.on_default().bold(),
            TestOutcome::NotChecked => AnsiColor::Yellow.on_default().bold(),
            TestOutcome::Passed => AnsiColor::Green.on_default().bold(),
            TestOutcome::Skipped => Style::new().dimmed(),
        }
    }
}

impl TestResult {
    /// The test's status, simplified for human-readable reports to failed, not checked, passed or skipped.
    pub fn outcome(&self) -> TestOutcome {
        let was_searched = self.schedules > 0 || self.scenarios.is_some_and(|scenarios| scenarios.tried > 0);
        let only_ended_early =
            !self.remaining.is_empty() && self.remaining.iter().all(Remaining::only_needs_longer_search);
        match self.status {
            TestStatus::Findings | TestStatus::FailedByItself => TestOutcome::Failed,
            TestStatus::Skipped => TestOutcome::Skipped,
            _ if self.earlier_build || self.unchecked => TestOutcome::NotChecked,
            TestStatus::Incomplete if !(was_searched && only_ended_early) => TestOutcome::NotChecked,
            _ => TestOutcome::Passed,
        }
    }

    /// Whether the test has neither passed nor failed, although it was selected.
    pub fn could_not_be_checked(&self) -> bool {
        self.outcome() == TestOutcome::NotChecked
    }

    /// A phrase with the number of schedules under which the test has passed. `None` if it did not pass, or if `explanation` gives the
    /// number.
    fn schedule_count_text(&self) -> Option<String> {
        let schedules = count(self.schedules.into(), "schedule");
        match self.status {
            _ if self.outcome() != TestOutcome::Passed || self.exhaustive || self.scenarios.is_some() => None,
            TestStatus::SingleThreaded => Some("1 schedule, since it starts no thread".into()),
            TestStatus::Incomplete => Some(format!("{schedules}, stopped early")),
            _ if self.reused == Some(Reused::Result) => Some(format!("{schedules} this time")),
            _ => (self.schedules > 0).then_some(schedules),
        }
    }

    /// Everything that a report prints about the test beside its outcome and its bugs.
    pub fn details_text(&self) -> Option<String> {
        let by_itself = (self.status == TestStatus::FailedByItself).then(|| "fails by itself".into());
        let reused = self.reused.map(|reused| match reused {
            Reused::Result => "unchanged, search reused".into(),
            Reused::Progress => "search continued".into(),
        });
        let parts = [by_itself, self.schedule_count_text(), self.explanation(), reused];
        let parts = Vec::from_iter(parts.into_iter().flatten());
        (!parts.is_empty()).then(|| parts.join("; "))
    }

    /// The test's line while the suite runs. Findings get their ids at the end, so this line only counts them.
    pub fn progress_line(&self) -> String {
        let counted = |ids: &[String], noun| Vec::from_iter((!ids.is_empty()).then(|| count(ids.len() as u64, noun)));
        let timing = Vec::from_iter(self.timing.iter().filter(|id| !self.findings.contains(id)).cloned());
        let (findings, timing) = (counted(&self.findings, "finding"), counted(&timing, "finding"));
        TestResult {
            findings,
            timing,
            ..self.clone()
        }
        .report_line()
    }

    /// The test's line in the text report, with colours.
    pub fn report_line(&self) -> String {
        let (style, label, name) = (
            self.outcome().terminal_style(),
            self.outcome().label(),
            printable(&self.name),
        );
        let mut line = format!("{style}{label:>LABEL_WIDTH$}{style:#} [{:>7.2}s] {name}", self.seconds);
        let findings = (!self.findings.is_empty()).then(|| self.findings.join(", "));
        let details = Vec::from_iter(findings.into_iter().chain(self.details_text()));
        if !details.is_empty() {
            let _ = write!(line, " ({})", printable(&details.join("; ").replace('\n', " ")));
        }
        line
    }
}

/// Whether the user should look at this test: it failed, was not fully checked, or is a generated test that passed but left out scenarios
/// or results.
fn needs_attention(test: &TestResult) -> bool {
    let is_omission = |notice: &Notice| matches!(notice, Notice::Generated(_));
    test.outcome() < TestOutcome::Passed
        || test.status == TestStatus::Incomplete
        || test.notices.iter().any(is_omission)
}

/// The tests of a text report and their totals. With `all` unset, only the tests that need attention get a line.
pub fn format_test_summary(tests: &[TestResult], all: bool, verbose: bool) -> String {
    let mut out = String::new();
    if tests.is_empty() {
        return out;
    }
    // After an interrupt or `--fail-fast` there may be thousands that never started.
    let is_listed = |test: &&TestResult| needs_attention(test) && test.reason != Some(TestStatusReason::NotStarted);
    if !all && tests.iter().any(|test| is_listed(&test)) {
        out.push_str("tests that need attention:\n");
    }
    for test in tests.iter().filter(|test| all || is_listed(test)) {
        let _ = writeln!(out, "{}", test.report_line());
        if needs_attention(test) {
            for note in crate::notice::texts_to_print(&test.notices, verbose) {
                let _ = writeln!(out, "{:>LABEL_WIDTH$} {}", "note:", printable(&note));
            }
            for line in test.output.lines() {
                let _ = writeln!(out, "{:>LABEL_WIDTH$} {}", "|", printable(line));
            }
        }
    }
    use TestOutcome::{Failed, NotChecked, Passed, Skipped};
    let totals = Vec::from_iter(
        [Passed, Failed, NotChecked, Skipped]
            .into_iter()
            .filter_map(|outcome| format_outcome_total(tests, outcome)),
    );
    let _ = writeln!(out, "{}: {}", count(tests.len() as u64, "test"), totals.join(", "));
    out
}

/// Formats the number of tests with this outcome, with special cases such as `without threads` in brackets. `None` if there is no such
/// test.
fn format_outcome_total(tests: &[TestResult], outcome: TestOutcome) -> Option<String> {
    let tests = Vec::from_iter(tests.iter().filter(|test| test.outcome() == outcome));
    let special = |test: &TestResult| match test.status {
        TestStatus::FailedByItself => Some("without a change of schedule"),
        _ if outcome != TestOutcome::Passed => None,
        _ if test.exhaustive => Some("in every schedule"),
        TestStatus::SingleThreaded => Some("without threads"),
        _ => None,
    };
    let mut kinds = Vec::from_iter(tests.iter().filter_map(|test| special(test)));
    kinds.sort_unstable();
    let kinds = Vec::from_iter(
        kinds
            .chunk_by(PartialEq::eq)
            .map(|same| format!("{} {}", same.len(), same[0])),
    );
    match (tests.len(), &kinds[..]) {
        (0, _) => None,
        (number, []) => Some(outcome.format_count(number)),
        (number, _) => Some(format!("{} ({})", outcome.format_count(number), kinds.join(", "))),
    }
}
