//! The result of each test of a suite: the `tests` of a JSON report.

use crate::as_text::json_as_text;
use crate::completeness::{Remaining, Search};
use crate::executions::Executions;
use crate::notice::Notice;
use crate::run_record::{CompletenessVerdict, RunRecord};
use crate::stats::Stats;
use crate::verdict;
use crate::words::{self, count};
use deadheat_model::{Harm, Verdict};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// The result of one test case.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TestResult {
    /// The test's name, unique in the report. A name that several groups have is prefixed with `GROUP::`.
    pub name: String,
    /// The CTest or Meson test, cargo target or executable that this test case belongs to.
    pub group: String,
    /// The executable and its arguments.
    pub command: Vec<String>,
    /// The test's CTest labels or Meson suites.
    pub labels: Vec<String>,
    /// The outcome of the test.
    pub status: TestStatus,
    /// Whether the test started a thread.
    pub threaded: bool,
    /// Whether the test's status is clean, and every execution within the bounds of `executions` was run.
    #[serde(default)]
    pub exhaustive: bool,
    /// What the exhaustive search has covered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub executions: Option<Executions>,
    /// For a generated test: the number and size of the scenarios (combinations of concurrent calls) that were searched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scenarios: Option<crate::scenario::Scenarios>,
    /// The coverage of the schedule search, if the test had one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub search: Option<Search>,
    /// The number of schedules under which the test was checked for races.
    #[serde(default)]
    pub schedules: u32,
    /// The number of race candidates (pairs of statements that may race) that race detection found in the test.
    #[serde(default)]
    pub candidates: u32,
    /// Whether the test's search ended because its part of the suite's default budget was spent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub share_spent: bool,
    /// Whether no run of the test under deadheat's scheduler ended and passed. The test then fails the suite, even without a finding.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unchecked: bool,
    /// Why the test's search is not complete. Empty if nothing is left to do.
    pub remaining: Vec<Remaining>,
    /// Why the test failed, was skipped or could not be searched for bugs.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub reason: Option<TestStatusReason>,
    /// The ids of the test's proven findings, one for each cause.
    pub findings: Vec<String>,
    /// The ids of the test's findings with the verdict `timing`. They are among `findings` only if `--fail-on` counts them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub timing: Vec<String>,
    /// The number of times that the test was run.
    pub runs: u64,
    /// The wall-clock seconds spent on the test.
    pub seconds: f64,
    /// The seconds until the test's first finding was proven.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_finding_seconds: Option<f64>,
    /// The number of schedules that were checked until the test's first finding was proven.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_finding_schedules: Option<u32>,
    /// Notices that concern this test only.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<String>"))]
    pub notices: Vec<Notice>,
    /// The end of the test's output, if it fails without a change to its schedule or does not end.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub output: String,
    /// Whether the test's executable was rebuilt after this result was stored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub earlier_build: bool,
    /// Whether the result or the progress of the search was reused from an earlier run of the suite.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reused: Option<Reused>,
}

/// What a test took from the cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Reused {
    /// The test's earlier search was complete or had spent its default budget, and nothing has changed, so only its first run was repeated.
    Result,
    /// The test's search continued from where the earlier one had ended.
    Progress,
}

/// The outcome of a test.
// Other crates cannot construct the variants that pass. They call `TestResult::set_status_from_runs`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum TestStatus {
    /// The search for bugs is complete and proved no finding.
    #[non_exhaustive]
    Clean,
    /// The test had its race detection run and spent its part of the default budget, and nothing was found. Its search is not complete.
    #[non_exhaustive]
    Checked,
    /// The test has proven findings.
    Findings,
    /// No finding was proven, but the test got less search than its effort level promises.
    #[default]
    Incomplete,
    /// The test fails without any change to its schedule.
    FailedByItself,
    /// The test passed and started no thread.
    #[non_exhaustive]
    SingleThreaded,
    /// The test is disabled, skips itself, or is skipped by the configuration.
    Skipped,
}

/// Why a test failed, was skipped or could not be searched for bugs.
#[derive(Clone, Debug, PartialEq)]
pub enum TestStatusReason {
    /// The test ends with this failure.
    Fails(Harm),
    /// The test is expected to fail, but passes.
    UnexpectedPass,
    /// The test's harness rejects its output, for this reason.
    WrongOutput(String),
    /// The test exceeds its own timeout.
    TimedOut(Duration),
    /// The test's first run was stopped after this time.
    Stopped(Duration),
    /// One run takes this long, so the test's budget does not suffice for a run with race detection.
    TooSlow(Duration),
    /// The test passes in a native run and fails under deadheat's scheduler.
    FailsUnderControl,
    /// The build system or the test framework disables the test.
    Disabled,
    /// The test reported that it skips itself.
    SkipsItself,
    /// The test reported that it skips itself, but it also started threads.
    SkipsInPart,
    /// The test's command runs no test case of its framework.
    NoTestCase,
    /// `deadheat.toml` skips the test.
    Configured,
    /// The test is an uninstrumented setup or cleanup command.
    Fixture,
    /// This setup test failed.
    SetupFailed(String),
    /// The test's executable does not exist.
    NotBuilt,
    /// The test's executable, with this name, is a script or was not built with deadheat.
    NotInstrumented(String),
    /// The test is a script that passes, and starts no threaded program of the project.
    PassingScript,
    /// A test command or script started this program, which used threads but was not built with deadheat.
    UninstrumentedThreads,
    /// The test did not end when its test command or script ran it, and was killed after this time.
    Killed(Duration),
    /// The suite ended before this test started.
    NotStarted,
    /// The total budget or an interrupt left time for detection only.
    DetectionOnly,
    /// A race was proven in the beginning of the test's first run, which did not end.
    OnlyBeginning,
    /// The test does not run in the number of threads that `--threads` asks for, for this reason.
    OneThread(String),
    /// The test's harness has split its test cases into shards, and this shard has none.
    OtherShards,
    /// All of the test's findings are accepted by the baseline file.
    Accepted,
    /// The test was searched for bugs outside a suite, so the store has no verdict for it.
    VerdictNotStored,
    /// The test had race detection while its test command ran it. That run cannot be repeated, so no other schedule was tried.
    Observed,
    /// A test command started this program in a way that cannot be repeated, and it had no race detection.
    NotRepeatable(UnrepeatableReason),
    /// The message of an error, or a reason read from JSON.
    Text(String),
}

json_as_text!(TestStatusReason, TestStatusReason::Text);

/// Why the run of a program that a test command started cannot be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnrepeatableReason {
    /// The program talks to another process of the test command, by a socket or a named pipe.
    Peer,
    /// The program's input is too large to be recorded.
    LargeInput,
    /// The program's files could not all be recorded.
    Lost,
    /// The program passed when the test command ran it, but fails when it is repeated.
    Fails,
}

impl fmt::Display for TestStatusReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TestStatusReason::Fails(harm) if harm.kind == deadheat_model::HarmKind::ExitStatus => {
                f.write_str(&harm.detail)
            }
            TestStatusReason::Fails(harm) => write!(f, "{}: {}", words::harm(harm.kind), harm.detail),
            TestStatusReason::UnexpectedPass => f.write_str("it is expected to fail, but passes"),
            TestStatusReason::WrongOutput(why) => f.write_str(why),
            TestStatusReason::TimedOut(limit) => write!(f, "it exceeds its timeout of {limit:.1?}"),
            TestStatusReason::Stopped(limit) => write!(
                f,
                "its first run did not end within {limit:.1?}; if it needs longer, raise --timeout or --total-budget"
            ),
            TestStatusReason::TooSlow(run) => {
                write!(f, "one run takes {run:.1?}, too long for its budget; raise the budget")
            }
            TestStatusReason::FailsUnderControl => {
                f.write_str("it passes natively but fails under deadheat's scheduler, and no cause was found")
            }
            TestStatusReason::Disabled => f.write_str("disabled"),
            TestStatusReason::SkipsItself => f.write_str("the test skips itself"),
            TestStatusReason::SkipsInPart => {
                f.write_str("the test skips itself in part; the part that runs was checked")
            }
            TestStatusReason::NoTestCase => f.write_str("its command selects no test case"),
            TestStatusReason::Configured => f.write_str("skipped by the configuration file"),
            TestStatusReason::Fixture => f.write_str("an uninstrumented fixture command; it is only run"),
            TestStatusReason::SetupFailed(name) => write!(f, "its fixture setup `{name}` failed"),
            TestStatusReason::NotBuilt => {
                f.write_str("its executable does not exist, because the build has not made it")
            }
            TestStatusReason::PassingScript => {
                f.write_str("this script passes, and starts no threaded program of the project")
            }
            TestStatusReason::UninstrumentedThreads => {
                f.write_str("it starts threads, but was not built with deadheat")
            }
            TestStatusReason::Killed(limit) => write!(
                f,
                "it did not end within {limit:.1?}, and was killed; if it needs longer, raise --timeout"
            ),
            TestStatusReason::NotInstrumented(name) => write!(f, "`{name}` was not built with deadheat"),
            TestStatusReason::NotStarted => f.write_str("the suite ended before this test started"),
            TestStatusReason::DetectionOnly => f.write_str("the suite ended after this test's first run"),
            TestStatusReason::OnlyBeginning => f.write_str("only its beginning was checked"),
            TestStatusReason::OneThread(why) => write!(f, "--threads does not apply, because {why}"),
            TestStatusReason::OtherShards => f.write_str("its test cases belong to other shards"),
            TestStatusReason::Accepted => f.write_str("its findings are in the baseline"),
            TestStatusReason::VerdictNotStored => f.write_str("it was hunted outside a suite, so no verdict is stored"),
            TestStatusReason::Observed => f.write_str("checked once for data races, while the command ran"),
            TestStatusReason::NotRepeatable(why) => f.write_str(match why {
                UnrepeatableReason::Peer => "it talks to another process of the command, so it cannot be repeated",
                UnrepeatableReason::Fails => {
                    "it passed under the command, but fails when repeated; it needs something that was not recorded"
                }
                UnrepeatableReason::LargeInput => "its input is too large to be recorded; run it on a smaller one",
                UnrepeatableReason::Lost => {
                    "its files could not be recorded: there are too many, or the temporary directory is full"
                }
            }),
            TestStatusReason::Text(text) => f.write_str(text),
        }
    }
}

impl TestStatus {
    /// The name of this status in JUnit and in `--format brief`.
    pub fn published_name(self) -> &'static str {
        match self {
            TestStatus::Clean => "clean",
            TestStatus::Checked => "checked",
            TestStatus::Findings => "findings",
            TestStatus::Incomplete => "incomplete",
            TestStatus::FailedByItself => "failed by itself",
            TestStatus::SingleThreaded => "single-threaded",
            TestStatus::Skipped => "skipped",
        }
    }

    /// Whether the test got all the search that its effort level promises, and nothing was found.
    pub fn has_passed(self) -> bool {
        matches!(
            self,
            TestStatus::Clean | TestStatus::Checked | TestStatus::SingleThreaded
        )
    }

    /// Whether the test passed and started no thread.
    pub fn is_single_threaded(self) -> bool {
        self == TestStatus::SingleThreaded
    }
}

impl Stats {
    /// Records the verdict of a suite. It is complete if each of its tests is.
    pub fn decide_suite_completeness(&mut self, tests: &[TestResult]) {
        self.remaining.clear();
        self.complete = CompletenessVerdict::new(tests.iter().all(TestResult::is_search_complete));
        self.recompute_exhaustive_flag();
        let unfinished = Remaining::UnfinishedTests { count: 1 };
        for test in tests {
            test.remaining.iter().for_each(|reason| self.mark_incomplete(*reason));
            if test.earlier_build && !test.remaining.contains(&unfinished) {
                self.mark_incomplete(unfinished);
            }
        }
        let is_checked =
            |test: &TestResult| !test.earlier_build && (test.is_search_complete() || test.is_limited_only_by_budget());
        self.checked = !self.complete.get() && tests.iter().all(is_checked);
        let searched = tests
            .iter()
            .filter(|test| test.status == TestStatus::Checked && test.reused != Some(Reused::Result));
        let few = searched.filter(|test| test.schedules < crate::completeness::MIN_SCHEDULES_PER_TEST);
        self.search.tests_with_few_schedules = few.count() as u32;
    }
}

impl TestResult {
    /// Sets the test's status from its runs; call this before its findings are set. The test passes only if `record` lacks no fact, and
    /// `remaining` has no reason other than a spent default budget.
    pub fn set_status_from_runs(&mut self, record: RunRecord, mut remaining: Vec<Remaining>) {
        record.add_incompleteness_reasons(&mut remaining);
        let fails = |left: &Remaining| matches!(left, Remaining::FailingScenarios { .. });
        self.share_spent = record.has_spent_default_budget && !remaining.is_empty();
        self.status = match &remaining[..] {
            [] if self.threaded => TestStatus::Clean,
            [] => TestStatus::SingleThreaded,
            left if self.share_spent && left.iter().all(Remaining::only_needs_more_schedules) => TestStatus::Checked,
            left if left.iter().any(fails) => TestStatus::FailedByItself,
            _ => TestStatus::Incomplete,
        };
        let has_run = record.has_ended && record.has_passed && record.has_same_libraries;
        self.unchecked = !has_run || remaining.contains(&Remaining::BoundedRuns);
        self.remaining = remaining;
    }

    /// Whether the test fails without any change to its schedule, whatever findings it has.
    pub fn fails_in_default_schedule(&self) -> bool {
        let fails = |left: &Remaining| matches!(left, Remaining::FailingTests { .. });
        self.status == TestStatus::FailedByItself || self.remaining.iter().any(fails)
    }

    /// Adds a reason why the test's search is incomplete, and changes a passing status to incomplete.
    pub fn mark_incomplete(&mut self, reason: Remaining) {
        reason.merge_into(&mut self.remaining);
        if self.status.has_passed() {
            (self.status, self.exhaustive) = (TestStatus::Incomplete, false);
        }
    }

    fn is_search_complete(&self) -> bool {
        let has_verdict = self.status.has_passed() || matches!(self.status, TestStatus::Findings | TestStatus::Skipped);
        has_verdict && self.remaining.is_empty() && self.reason != Some(TestStatusReason::VerdictNotStored)
    }

    /// Whether only the end of its default budget has kept the test's search from being complete.
    fn is_limited_only_by_budget(&self) -> bool {
        let has_verdict = matches!(self.status, TestStatus::Checked | TestStatus::Findings);
        has_verdict && self.share_spent && self.remaining.iter().all(Remaining::only_needs_more_schedules)
    }

    /// Replaces the test's findings and updates its status. If it had some and none is left, the baseline file has accepted them.
    pub fn set_findings(&mut self, ids: Vec<String>) {
        if !ids.is_empty() {
            (self.status, self.exhaustive) = (TestStatus::Findings, false);
            self.reason.take_if(|reason| *reason == TestStatusReason::Accepted);
        } else if self.status == TestStatus::Findings {
            self.status = match () {
                () if self.is_search_complete() => TestStatus::Clean,
                () if self.is_limited_only_by_budget() => TestStatus::Checked,
                () if self.fails_in_default_schedule() => TestStatus::FailedByItself,
                () => TestStatus::Incomplete,
            };
            if self.status.has_passed() {
                self.reason = Some(TestStatusReason::Accepted);
            }
        }
        self.findings = ids;
    }

    /// Records what the exhaustive search has covered, once the status is known.
    pub fn set_executions(&mut self, executions: Option<Executions>) {
        self.executions = executions;
        self.exhaustive =
            self.status == TestStatus::Clean && executions.is_some_and(|executions| executions.is_exhaustive());
    }

    /// The result as `--fail-on` with this verdict sees it.
    pub fn failing_on(mut self, least: Verdict) -> TestResult {
        let mut counted = self.timing.clone();
        counted.retain(|id| least <= Verdict::Timing && !self.findings.contains(id));
        if !counted.is_empty() {
            let ids = [std::mem::take(&mut self.findings), counted].concat();
            self.set_findings(ids);
        }
        self
    }

    /// A text with the test's timing assumptions, the reason for its status, what was not checked, and whether the result is out of date.
    pub fn explanation(&self) -> Option<String> {
        let mut left = self.remaining.clone();
        left.retain(|left| !((self.reason.is_some() || self.earlier_build) && is_implied_by_test_reason(left)));
        left.retain(|left| !left.only_needs_longer_search());
        let mut timing = self.timing.clone();
        timing.retain(|id| !self.findings.contains(id));
        let parts = [
            (!timing.is_empty()).then(|| format!("timing assumption: {}", timing.join(", "))),
            self.reason.as_ref().map(TestStatusReason::to_string),
            self.executions.filter(|_| self.findings.is_empty()).and_then(|made| {
                if self.exhaustive {
                    Some(made.describe_full_coverage())
                } else {
                    made.describe_partial_coverage()
                }
            }),
            self.scenarios.map(|scenarios| scenarios.summary_text()),
            (!left.is_empty()).then(|| format!("not checked: {}", verdict::left(&left))),
            self.earlier_build.then(|| "result of an earlier build".into()),
        ];
        let parts: Vec<String> = parts.into_iter().flatten().collect();
        (!parts.is_empty()).then(|| parts.join("; "))
    }

    /// Describes the runs that were tried on the test, with one line for each kind of run.
    pub(crate) fn describe_tried_runs(&self) -> Vec<String> {
        let Some(search) = &self.search else {
            let threads = if self.threaded {
                "without a search"
            } else {
                "which started no thread"
            };
            return vec![format!("{}, {threads}", count(self.runs, "run"))];
        };
        let schedules = count(self.schedules.into(), "schedule");
        let lines = [
            Some(format!("race detection under {schedules}")),
            (search.weak_runs > 0)
                .then(|| format!("{} with stale reads allowed", count(search.weak_runs.into(), "run"))),
            self.executions.and_then(|made| {
                if self.exhaustive {
                    Some(made.describe_full_coverage())
                } else {
                    made.describe_partial_coverage()
                }
            }),
            self.reused.map(|_| "part of this search comes from the cache".into()),
        ];
        lines.into_iter().flatten().collect()
    }
}

/// Whether this reason for incompleteness only counts tests, and so adds nothing to the more specific `reason` of a single test.
fn is_implied_by_test_reason(left: &Remaining) -> bool {
    matches!(
        left,
        Remaining::FailingTests { .. }
            | Remaining::UninstrumentedTests { .. }
            | Remaining::TestsNotExecuted { .. }
            | Remaining::UnfinishedTests { .. }
            | Remaining::UnrepeatableTests { .. }
            | Remaining::TooFewThreads { .. }
            | Remaining::InputsNotHunted { .. }
            | Remaining::NotQuiet { quiet: 0 }
            | Remaining::Error
    )
}

/// Formats the line of a finding that lists the tests in which it occurs, as in `in tests a, b`.
pub fn format_tests_of_finding(tests: &[&str]) -> String {
    const MAX_LISTED_TESTS: usize = 5;
    let names = tests[..tests.len().min(MAX_LISTED_TESTS)].join(", ");
    match tests.len() {
        1 => format!("in test {names}"),
        all if all <= MAX_LISTED_TESTS => format!("in tests {names}"),
        all => format!("in tests {names} and {} more", all - MAX_LISTED_TESTS),
    }
}
