//! The result of each test of a suite: the `tests` of a JSON report.

use crate::as_text::json_as_text;
use crate::completeness::{Remaining, Search};
use crate::executions::Executions;
use crate::notice::Notice;
use crate::run_record::{Complete, RunRecord};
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
    /// Its name, unique in the report. A name that several groups have is prefixed with `GROUP::`.
    pub name: String,
    /// The CTest or Meson test, cargo target or executable that it is a case of.
    pub group: String,
    /// The executable and its arguments.
    pub command: Vec<String>,
    /// Its CTest labels or Meson suites.
    pub labels: Vec<String>,
    /// The outcome.
    pub status: TestStatus,
    /// Whether it started a thread.
    pub threaded: bool,
    /// Whether it is clean, and every execution within the bounds of `executions` was made.
    #[serde(default)]
    pub exhaustive: bool,
    /// What the exhaustive search has covered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub executions: Option<Executions>,
    /// What its scenarios have covered, if it is a generated test.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scenarios: Option<crate::scenario::Scenarios>,
    /// What its search has covered, if it had one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub search: Option<Search>,
    /// The schedules under which it was checked for races.
    #[serde(default)]
    pub schedules: u32,
    /// The candidate pairs that these showed.
    #[serde(default)]
    pub candidates: u32,
    /// Whether its search has ended because its share of the price was spent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub share_spent: bool,
    /// Whether it has had no run under deadheat's control that ended and passed. It then fails the suite, also without a finding.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unchecked: bool,
    /// Why it is not complete. Empty if nothing is left to do.
    pub remaining: Vec<Remaining>,
    /// Why it failed, was skipped or could not be hunted.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub reason: Option<Reason>,
    /// Ids of its real findings, one for each cause.
    pub findings: Vec<String>,
    /// Ids of its findings with the verdict `timing`. They are among `findings` only if `--fail-on` counts them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub timing: Vec<String>,
    /// Runs of the test.
    pub runs: u64,
    /// Wall-clock seconds.
    pub seconds: f64,
    /// The seconds until its first real finding was proven.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_finding_seconds: Option<f64>,
    /// The schedules that were checked until its first real finding was proven.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_finding_schedules: Option<u32>,
    /// Notices that concern this test only.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<String>"))]
    pub notices: Vec<Notice>,
    /// The end of its output, if it fails by itself or does not end.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub output: String,
    /// Its executable was rebuilt after this result was stored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub earlier_build: bool,
    /// What was taken from an earlier run of the suite.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reused: Option<Reused>,
}

/// What a test took from the cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Reused {
    /// Its search was complete or had its share, and nothing has changed, so it had only its first run.
    Result,
    /// Its search went on from where it had ended.
    Progress,
}

/// The outcome of a test.
// Other crates cannot construct the variants that pass. They call `TestResult::conclude`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum TestStatus {
    /// The hunt is complete and found nothing real.
    #[non_exhaustive]
    Clean,
    /// It has had its detection run and its share of the price, and nothing was found. Its search is not complete.
    #[non_exhaustive]
    Checked,
    /// It has real findings.
    Findings,
    /// Nothing real was found, but it got less than its effort promises.
    #[default]
    Incomplete,
    /// It fails without any change to its schedule.
    FailedByItself,
    /// It passed and started no thread.
    #[non_exhaustive]
    SingleThreaded,
    /// It is disabled, skips itself, or is skipped by the configuration.
    Skipped,
}

/// Why a test failed, was skipped or could not be hunted.
#[derive(Clone, Debug, PartialEq)]
pub enum Reason {
    /// It ends with this failure.
    Fails(Harm),
    /// It is expected to fail, and passes.
    UnexpectedPass,
    /// Its harness rejects its output, for this reason.
    WrongOutput(String),
    /// It exceeds its own timeout.
    TimedOut(Duration),
    /// Its first run was stopped after this time.
    Stopped(Duration),
    /// One run takes this long, so its budget cannot reach detection.
    TooSlow(Duration),
    /// It passes in a native run and fails under deadheat's scheduler.
    FailsUnderControl,
    /// The build system or the test framework disables it.
    Disabled,
    /// It reported that it skips itself.
    SkipsItself,
    /// It reported that it skips itself, but it also started threads.
    SkipsInPart,
    /// Its command runs no test case of its framework.
    NoTestCase,
    /// `deadheat.toml` skips it.
    Configured,
    /// It is an uninstrumented setup or cleanup command.
    Fixture,
    /// This setup test failed.
    SetupFailed(String),
    /// Its executable does not exist.
    NotBuilt,
    /// Its executable, with this name, is a script or was not built with deadheat.
    NotInstrumented(String),
    /// It is a script that passes, and starts no threaded program of the project.
    PassingScript,
    /// A test command or script started it with threads, and it was not built with deadheat.
    UninstrumentedThreads,
    /// It did not end in the real run of a test command or script, and was killed after this time.
    Killed(Duration),
    /// The suite ended before this test had its turn.
    NotStarted,
    /// The total budget or an interrupt left time for detection only.
    DetectionOnly,
    /// A race was proven in the beginning of its first run, which did not end.
    OnlyBeginning,
    /// It does not run in the threads that were asked for, for this reason.
    OneThread(String),
    /// Its harness has split its test cases into shards, and this one has none.
    OtherShards,
    /// All of its findings are in the baseline.
    Accepted,
    /// It was hunted outside a suite, so the store has no verdict.
    VerdictNotStored,
    /// Its real run had detection. It cannot be repeated, so no other schedule was tried.
    Observed,
    /// A test command started it in a way that cannot be repeated, and it had no detection.
    NotRepeatable(Unrepeatable),
    /// The message of an error, or a reason read from JSON.
    Text(String),
}

json_as_text!(Reason, Reason::Text);

/// Why the run of a program that a test command started cannot be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unrepeatable {
    /// It talks to another process of the command, by a socket or a named pipe.
    Peer,
    /// Its input exceeds what is recorded.
    LargeInput,
    /// Its files could not all be recorded.
    Lost,
    /// It passed in the real run, and fails when it is repeated.
    Fails,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reason::Fails(harm) if harm.kind == deadheat_model::HarmKind::ExitStatus => f.write_str(&harm.detail),
            Reason::Fails(harm) => write!(f, "{}: {}", words::harm(harm.kind), harm.detail),
            Reason::UnexpectedPass => f.write_str("it is expected to fail, but passes"),
            Reason::WrongOutput(why) => f.write_str(why),
            Reason::TimedOut(limit) => write!(f, "it exceeds its timeout of {limit:.1?}"),
            Reason::Stopped(limit) => write!(
                f,
                "its first run did not end within {limit:.1?}; if it needs longer, raise --timeout or --total-budget"
            ),
            Reason::TooSlow(run) => write!(f, "one run takes {run:.1?}, too long for its budget; raise the budget"),
            Reason::FailsUnderControl => {
                f.write_str("it passes natively but fails under deadheat's scheduler, and no cause was found")
            }
            Reason::Disabled => f.write_str("disabled"),
            Reason::SkipsItself => f.write_str("the test skips itself"),
            Reason::SkipsInPart => f.write_str("the test skips itself in part; the part that runs was checked"),
            Reason::NoTestCase => f.write_str("its command selects no test case"),
            Reason::Configured => f.write_str("skipped by the configuration file"),
            Reason::Fixture => f.write_str("an uninstrumented fixture command; it is only run"),
            Reason::SetupFailed(name) => write!(f, "its fixture setup `{name}` failed"),
            Reason::NotBuilt => f.write_str("its executable does not exist, because the build has not made it"),
            Reason::PassingScript => f.write_str("this script passes, and starts no threaded program of the project"),
            Reason::UninstrumentedThreads => f.write_str("it starts threads, but was not built with deadheat"),
            Reason::Killed(limit) => write!(
                f,
                "it did not end within {limit:.1?}, and was killed; if it needs longer, raise --timeout"
            ),
            Reason::NotInstrumented(name) => write!(f, "`{name}` was not built with deadheat"),
            Reason::NotStarted => f.write_str("the suite ended before this test started"),
            Reason::DetectionOnly => f.write_str("the suite ended after this test's first run"),
            Reason::OnlyBeginning => f.write_str("only its beginning was checked"),
            Reason::OneThread(why) => write!(f, "--threads does not apply, because {why}"),
            Reason::OtherShards => f.write_str("its test cases belong to other shards"),
            Reason::Accepted => f.write_str("its findings are in the baseline"),
            Reason::VerdictNotStored => f.write_str("it was hunted outside a suite, so no verdict is stored"),
            Reason::Observed => f.write_str("checked once for data races, while the command ran"),
            Reason::NotRepeatable(why) => f.write_str(match why {
                Unrepeatable::Peer => "it talks to another process of the command, so it cannot be repeated",
                Unrepeatable::Fails => {
                    "it passed under the command, but fails when repeated; it needs something that was not recorded"
                }
                Unrepeatable::LargeInput => "its input is too large to be recorded; run it on a smaller one",
                Unrepeatable::Lost => {
                    "its files could not be recorded: there are too many, or the temporary directory is full"
                }
            }),
            Reason::Text(text) => f.write_str(text),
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

    /// Whether the test has had all that its effort promises, and nothing was found.
    pub fn has_passed(self) -> bool {
        matches!(
            self,
            TestStatus::Clean | TestStatus::Checked | TestStatus::SingleThreaded
        )
    }

    /// Whether it passed and started no thread.
    pub fn is_single_threaded(self) -> bool {
        self == TestStatus::SingleThreaded
    }
}

impl Stats {
    /// Records the verdict of a suite. It is complete if each of its tests is.
    pub fn conclude_tests(&mut self, tests: &[TestResult]) {
        self.remaining.clear();
        self.complete = Complete::new(tests.iter().all(TestResult::is_complete));
        self.update_exhaustive();
        let unfinished = Remaining::UnfinishedTests { count: 1 };
        for test in tests {
            test.remaining.iter().for_each(|reason| self.leave(*reason));
            if test.earlier_build && !test.remaining.contains(&unfinished) {
                self.leave(unfinished);
            }
        }
        let is_checked = |test: &TestResult| !test.earlier_build && (test.is_complete() || test.is_checked());
        self.checked = !self.complete.get() && tests.iter().all(is_checked);
        let searched = tests
            .iter()
            .filter(|test| test.status == TestStatus::Checked && test.reused != Some(Reused::Result));
        let few = searched.filter(|test| test.schedules < crate::completeness::LEAST_SCHEDULES);
        self.search.tests_with_few_schedules = few.count() as u32;
    }
}

impl TestResult {
    /// Gives it the status that its runs have earned, before its findings are set. It passes only if their record lacks
    /// nothing, and nothing else remains.
    pub fn conclude(&mut self, record: RunRecord, mut remaining: Vec<Remaining>) {
        record.add_gaps(&mut remaining);
        let fails = |left: &Remaining| matches!(left, Remaining::FailingScenarios { .. });
        self.share_spent = record.has_had_share && !remaining.is_empty();
        self.status = match &remaining[..] {
            [] if self.threaded => TestStatus::Clean,
            [] => TestStatus::SingleThreaded,
            left if self.share_spent && left.iter().all(Remaining::is_depth) => TestStatus::Checked,
            left if left.iter().any(fails) => TestStatus::FailedByItself,
            _ => TestStatus::Incomplete,
        };
        let has_run = record.has_ended && record.has_passed && record.has_same_libraries;
        self.unchecked = !has_run || remaining.contains(&Remaining::BoundedRuns);
        self.remaining = remaining;
    }

    /// Whether it fails without any change to its schedule, whatever findings it has.
    pub fn fails_by_itself(&self) -> bool {
        let fails = |left: &Remaining| matches!(left, Remaining::FailingTests { .. });
        self.status == TestStatus::FailedByItself || self.remaining.iter().any(fails)
    }

    /// Adds a reason why it is incomplete.
    pub fn leave(&mut self, reason: Remaining) {
        reason.add_to(&mut self.remaining);
        if self.status.has_passed() {
            (self.status, self.exhaustive) = (TestStatus::Incomplete, false);
        }
    }

    fn is_complete(&self) -> bool {
        let has_verdict = self.status.has_passed() || matches!(self.status, TestStatus::Findings | TestStatus::Skipped);
        has_verdict && self.remaining.is_empty() && self.reason != Some(Reason::VerdictNotStored)
    }

    /// Whether only the price has kept it from being complete.
    fn is_checked(&self) -> bool {
        let has_verdict = matches!(self.status, TestStatus::Checked | TestStatus::Findings);
        has_verdict && self.share_spent && self.remaining.iter().all(Remaining::is_depth)
    }

    /// Replaces its findings. If it had some and none is left, the baseline has accepted them.
    pub fn set_findings(&mut self, ids: Vec<String>) {
        if !ids.is_empty() {
            (self.status, self.exhaustive) = (TestStatus::Findings, false);
            self.reason.take_if(|reason| *reason == Reason::Accepted);
        } else if self.status == TestStatus::Findings {
            self.status = match () {
                () if self.is_complete() => TestStatus::Clean,
                () if self.is_checked() => TestStatus::Checked,
                () if self.fails_by_itself() => TestStatus::FailedByItself,
                () => TestStatus::Incomplete,
            };
            if self.status.has_passed() {
                self.reason = Some(Reason::Accepted);
            }
        }
        self.findings = ids;
    }

    /// Records what the exhaustive search has covered, once the status is known.
    pub fn set_executions(&mut self, executions: Option<Executions>) {
        self.executions = executions;
        self.exhaustive = self.status == TestStatus::Clean && executions.is_some_and(|executions| executions.are_all());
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

    /// Its timing findings, its reason, what else is left of its hunt, and whether the result is out of date.
    pub fn explanation(&self) -> Option<String> {
        let mut left = self.remaining.clone();
        left.retain(|left| !((self.reason.is_some() || self.earlier_build) && repeats_the_reason(left)));
        left.retain(|left| !left.is_further_search());
        let mut timing = self.timing.clone();
        timing.retain(|id| !self.findings.contains(id));
        let parts = [
            (!timing.is_empty()).then(|| format!("timing assumption: {}", timing.join(", "))),
            self.reason.as_ref().map(Reason::to_string),
            self.executions
                .filter(|_| self.findings.is_empty())
                .and_then(|made| if self.exhaustive { Some(made.all()) } else { made.some() }),
            self.scenarios.map(|scenarios| scenarios.words()),
            (!left.is_empty()).then(|| format!("not checked: {}", verdict::left(&left))),
            self.earlier_build.then(|| "result of an earlier build".into()),
        ];
        let parts: Vec<String> = parts.into_iter().flatten().collect();
        (!parts.is_empty()).then(|| parts.join("; "))
    }

    /// What was tried, a line for each kind of run.
    pub(crate) fn tried(&self) -> Vec<String> {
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
            self.executions
                .and_then(|made| if self.exhaustive { Some(made.all()) } else { made.some() }),
            self.reused.map(|_| "part of this search comes from the cache".into()),
        ];
        lines.into_iter().flatten().collect()
    }
}

/// Whether this only counts a test whose reason says more.
fn repeats_the_reason(left: &Remaining) -> bool {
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

/// The line of a finding that names its tests.
pub fn named_by_finding(tests: &[&str]) -> String {
    const MAX_NAMES: usize = 5;
    let names = tests[..tests.len().min(MAX_NAMES)].join(", ");
    match tests.len() {
        1 => format!("in test {names}"),
        all if all <= MAX_NAMES => format!("in tests {names}"),
        all => format!("in tests {names} and {} more", all - MAX_NAMES),
    }
}
