//! Runs many tests with one call of `deadheat test`, as a CTest suite, so that they share the fixed part of the budget that deadheat gives
//! a suite.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use deadheat_planner::ablation;
use serde::Deserialize;
use wait4::Wait4;

use super::build::{CorpusTestCommand, Places};
use crate::layout::part;

/// The search budget in seconds for each test at `--effort=thorough`.
pub const THOROUGH_BUDGET_SECONDS: f64 = 2.0;

/// An effort of `deadheat test`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum Effort {
    Quick,
    Default,
    Thorough,
}

impl Effort {
    /// The heading of its column.
    pub fn display_name(self) -> &'static str {
        match self {
            Effort::Quick => "quick",
            Effort::Default => "default",
            Effort::Thorough => "thorough",
        }
    }
}

/// The options with which the benchmark runs `deadheat test`.
#[derive(Clone, Copy, Debug)]
pub struct DeadheatTestOptions<'a> {
    pub effort: Effort,
    pub seed: u64,
    /// The name of the search rule that is turned off for an ablation study, if any.
    pub disabled_rule: Option<&'a str>,
    /// Whether the search of each test ends at its first proven finding. Otherwise most of a faulty test's time would go into explaining
    /// its bug.
    pub ends_at_first_proof: bool,
}

impl DeadheatTestOptions<'_> {
    /// The options of a plain `deadheat test`: the default effort level, seed 1, and all search rules enabled.
    pub const DEFAULT_OPTIONS: DeadheatTestOptions<'static> = DeadheatTestOptions {
        effort: Effort::Default,
        seed: 1,
        disabled_rule: None,
        ends_at_first_proof: false,
    };
}

/// A bug that deadheat has proven.
#[derive(Clone, Debug, Deserialize)]
pub struct ReportedFinding {
    id: String,
    pub kind: String,
    pub fingerprint: String,
}

/// deadheat's result for one test: its status, its findings and the cost of the search.
#[derive(Clone, Debug, Default)]
pub struct DeadheatTestResult {
    pub status: String,
    pub findings: Vec<ReportedFinding>,
    /// The number of timing assumptions that deadheat reported for the test. They do not change deadheat's exit status.
    pub timing_assumptions: usize,
    /// The test's part of the suite's CPU seconds.
    pub cpu: f64,
    /// The CPU seconds that deadheat spent on the test up to its first finding.
    pub cpu_to_finding: f64,
    pub schedules_to_finding: u32,
    pub runs: u64,
}

impl DeadheatTestResult {
    /// Whether deadheat searched the test as far as the effort level requires, without a finding.
    pub fn has_passed(&self) -> bool {
        matches!(self.status.as_str(), "clean" | "checked")
    }

    /// Whether this test makes `deadheat test` exit with a status other than 0.
    pub fn causes_nonzero_exit(&self) -> bool {
        !self.findings.is_empty() || self.status == "failed-by-itself"
    }

    /// Whether this result has a finding that the result for the unmutated test lacks.
    pub fn has_finding_absent_from(&self, unmutated: &DeadheatTestResult) -> bool {
        let is_known = |finding: &ReportedFinding| {
            unmutated
                .findings
                .iter()
                .any(|known| known.fingerprint == finding.fingerprint)
        };
        !self.findings.iter().all(is_known)
    }
}

#[derive(Deserialize)]
struct DeadheatJsonReport {
    findings: Vec<ReportedFinding>,
    tests: Vec<JsonReportTestEntry>,
}

#[derive(Deserialize)]
struct JsonReportTestEntry {
    /// The test's only CTest label, which is its index in the suite. The name cannot identify the test, since it may be that of a case in a
    /// test framework.
    labels: [String; 1],
    status: String,
    findings: Vec<String>,
    #[serde(default)]
    timing: Vec<String>,
    seconds: f64,
    runs: u64,
    schedules: u32,
    first_finding_seconds: Option<f64>,
    first_finding_schedules: Option<u32>,
}

/// Runs `deadheat test` on these tests as one suite, and returns their results in order. The report stays in the cache under `name`.
pub fn run_deadheat_on_suite(
    places: &Places,
    name: &str,
    tests: &[CorpusTestCommand],
    search: DeadheatTestOptions<'_>,
) -> Result<Vec<DeadheatTestResult>> {
    if tests.is_empty() {
        return Ok(Vec::new());
    }
    // The same paths in every scoring keep the tests' addresses the same.
    let directory = places.cache.join("suites").join(name);
    if directory.exists() {
        fs::remove_dir_all(&directory)?;
    }
    fs::create_dir_all(directory.join("work"))?;
    fs::write(
        directory.join("CTestTestfile.cmake"),
        ctest_testfile_text(tests, &directory.join("work"))?,
    )?;
    let mut command = Command::new(places.dist.join(part::TOOL));
    command.args([
        "test",
        ".",
        "--jobs=1",
        "--quiet",
        "--no-config",
        "--format=json",
        "--output=report.json",
    ]);
    command.arg(format!("--seed={}", search.seed));
    match search.effort {
        Effort::Quick => command.arg("--effort=quick"),
        Effort::Default => &mut command,
        Effort::Thorough => command.args(["--effort=thorough", &format!("--budget={THOROUGH_BUDGET_SECONDS}s")]),
    };
    command.env_clear().env("PATH", "/usr/local/bin:/usr/bin:/bin");
    command.envs(search.disabled_rule.map(|rule| (ablation::VARIABLE, rule)));
    command.envs(
        search
            .ends_at_first_proof
            .then_some((ablation::FIRST_PROOF_VARIABLE, "1")),
    );
    let log = directory.join("log");
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(File::create(&log)?);
    let usage = command.current_dir(&directory).spawn()?.wait4()?.rusage;
    // deadheat says so here if it has repeated the whole suite, which is charged to every test.
    for line in fs::read_to_string(&log)?.lines() {
        eprintln!("{name}: {line}");
    }
    let report = fs::read(directory.join("report.json")).with_context(|| format!("see {}", log.display()))?;
    test_results_from_report(
        serde_json::from_slice(&report)?,
        tests.len(),
        (usage.utime + usage.stime).as_secs_f64(),
    )
}

fn ctest_testfile_text(tests: &[CorpusTestCommand], directory: &Path) -> Result<String> {
    let quoted = |word: &str| format!(" [=[{word}]=]");
    let mut text = String::new();
    for (index, test) in tests.iter().enumerate() {
        let command: String = test.command.iter().map(|word| quoted(word)).collect();
        let variables = Vec::from_iter(test.environment.iter().map(|(name, value)| format!("{name}={value}")));
        let (variables, directory) = (quoted(&variables.join(";")), quoted(&directory.to_string_lossy()));
        writeln!(text, "add_test({index}{command})")?;
        writeln!(
            text,
            "set_tests_properties({index} PROPERTIES LABELS {index} ENVIRONMENT{variables} WORKING_DIRECTORY{directory})"
        )?;
    }
    Ok(text)
}

/// Extracts each test's result from deadheat's report. One test runs at a time, so `cpu`, the suite's CPU seconds, is divided among the
/// tests by their elapsed times. That total includes the suite's start-up and the writing of its report.
fn test_results_from_report(report: DeadheatJsonReport, count: usize, cpu: f64) -> Result<Vec<DeadheatTestResult>> {
    let cpu_per_second = cpu / report.tests.iter().map(|test| test.seconds).sum::<f64>();
    let mut hunts = BTreeMap::new();
    for test in report.tests {
        let own = report
            .findings
            .iter()
            .filter(|finding| test.findings.contains(&finding.id));
        let hunt = DeadheatTestResult {
            status: test.status,
            findings: own.cloned().collect(),
            timing_assumptions: test.timing.len(),
            runs: test.runs,
            cpu: test.seconds * cpu_per_second,
            cpu_to_finding: test.first_finding_seconds.unwrap_or(test.seconds) * cpu_per_second,
            schedules_to_finding: test.first_finding_schedules.unwrap_or(test.schedules),
        };
        let index: usize = test.labels[0].parse()?;
        ensure!(
            hunts.insert(index, hunt).is_none(),
            "the command of test {index} selects several cases"
        );
    }
    ensure!(hunts.len() == count, "the report has {} of {count} tests", hunts.len());
    Ok(hunts.into_values().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPORT: &str = r#"{
        "findings": [{"id": "F1", "kind": "deadlock", "fingerprint": "ab"}, {"id": "F2", "kind": "crash", "fingerprint": "cd"}],
        "tests": [
            {"labels": ["1"], "status": "checked", "findings": [], "timing": ["F2"], "seconds": 1.0, "runs": 20, "schedules": 9},
            {"labels": ["0"], "status": "findings", "findings": ["F1"], "seconds": 3.0, "runs": 90, "schedules": 40,
             "first_finding_seconds": 0.5, "first_finding_schedules": 12}
        ]}"#;

    #[test]
    fn the_cpu_time_of_a_suite_is_divided_among_its_tests() {
        let hunts = test_results_from_report(serde_json::from_str(REPORT).unwrap(), 2, 8.0).unwrap();
        let [found, missed] = &hunts[..] else {
            panic!("{hunts:?}")
        };
        assert_eq!(
            (found.cpu, found.cpu_to_finding, found.schedules_to_finding),
            (6.0, 1.0, 12)
        );
        assert_eq!((found.findings.len(), &*found.findings[0].kind), (1, "deadlock"));
        assert_eq!(
            (missed.cpu, missed.findings.len(), missed.timing_assumptions),
            (2.0, 0, 1)
        );
    }

    #[test]
    fn a_report_that_lacks_a_test_is_an_error() {
        assert!(test_results_from_report(serde_json::from_str(REPORT).unwrap(), 3, 8.0).is_err());
    }
}
