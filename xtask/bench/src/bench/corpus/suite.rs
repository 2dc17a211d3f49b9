//! Runs many tests with one call of `deadheat test`, as a CTest suite, so that they share the suite's fixed part of the price.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use deadheat_planner::ablation;
use serde::Deserialize;
use wait4::Wait4;

use super::build::{Launch, Places};
use crate::layout::part;

/// The search time of a test at the thorough effort.
pub const THOROUGH_SECONDS: f64 = 2.0;

/// An effort of `deadheat test`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum Effort {
    Quick,
    Default,
    Thorough,
}

impl Effort {
    /// The heading of its column.
    pub fn title(self) -> &'static str {
        match self {
            Effort::Quick => "quick",
            Effort::Default => "default",
            Effort::Thorough => "thorough",
        }
    }
}

/// How deadheat is to search.
#[derive(Clone, Copy, Debug)]
pub struct Search<'a> {
    pub effort: Effort,
    pub seed: u64,
    /// The name of the rule that is turned off.
    pub without: Option<&'a str>,
    /// Whether each test ends at its first proof. Most of a faulty test's time would go into explaining its bug.
    pub ends_at_first_proof: bool,
}

impl Search<'_> {
    /// The search with default options.
    pub const DEFAULT: Search<'static> = Search {
        effort: Effort::Default,
        seed: 1,
        without: None,
        ends_at_first_proof: false,
    };
}

/// A bug that deadheat has proven.
#[derive(Clone, Debug, Deserialize)]
pub struct Finding {
    id: String,
    pub kind: String,
    pub fingerprint: String,
}

/// What deadheat made of one test.
#[derive(Clone, Debug, Default)]
pub struct Hunt {
    pub status: String,
    pub findings: Vec<Finding>,
    /// The number of its timing assumptions, which fail no run.
    pub timing: usize,
    /// The test's part of the suite's CPU seconds.
    pub cpu: f64,
    /// The part of that up to its first finding.
    pub cpu_to_finding: f64,
    pub schedules_to_finding: u32,
    pub runs: u64,
}

impl Hunt {
    /// Whether the test has had the search of its effort, without a finding.
    pub fn has_passed(&self) -> bool {
        matches!(self.status.as_str(), "clean" | "checked")
    }

    /// Whether the test gives its suite another exit status than 0.
    pub fn fails_run(&self) -> bool {
        !self.findings.is_empty() || self.status == "failed-by-itself"
    }

    /// Whether it has a finding that the hunt of the unmutated test lacks.
    pub fn has_finding_beyond(&self, unmutated: &Hunt) -> bool {
        let is_known = |finding: &Finding| {
            unmutated
                .findings
                .iter()
                .any(|known| known.fingerprint == finding.fingerprint)
        };
        !self.findings.iter().all(is_known)
    }
}

#[derive(Deserialize)]
struct Report {
    findings: Vec<Finding>,
    tests: Vec<TestResult>,
}

#[derive(Deserialize)]
struct TestResult {
    /// The one label is the test's index. Its name may be that of a case in a framework.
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

/// Hunts these tests as one suite, and returns their results in order. The report stays in the cache under `name`.
pub fn hunt(places: &Places, name: &str, tests: &[Launch], search: Search<'_>) -> Result<Vec<Hunt>> {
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
        test_file(tests, &directory.join("work"))?,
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
        Effort::Thorough => command.args(["--effort=thorough", &format!("--budget={THOROUGH_SECONDS}s")]),
    };
    command.env_clear().env("PATH", "/usr/local/bin:/usr/bin:/bin");
    command.envs(search.without.map(|rule| (ablation::VARIABLE, rule)));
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
    results(
        serde_json::from_slice(&report)?,
        tests.len(),
        (usage.utime + usage.stime).as_secs_f64(),
    )
}

fn test_file(tests: &[Launch], directory: &Path) -> Result<String> {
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

/// One test runs at a time, so the suite's CPU time is divided among the tests by their elapsed times. That includes its start and its report.
fn results(report: Report, count: usize, cpu: f64) -> Result<Vec<Hunt>> {
    let cpu_per_second = cpu / report.tests.iter().map(|test| test.seconds).sum::<f64>();
    let mut hunts = BTreeMap::new();
    for test in report.tests {
        let own = report
            .findings
            .iter()
            .filter(|finding| test.findings.contains(&finding.id));
        let hunt = Hunt {
            status: test.status,
            findings: own.cloned().collect(),
            timing: test.timing.len(),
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
        let hunts = results(serde_json::from_str(REPORT).unwrap(), 2, 8.0).unwrap();
        let [found, missed] = &hunts[..] else {
            panic!("{hunts:?}")
        };
        assert_eq!(
            (found.cpu, found.cpu_to_finding, found.schedules_to_finding),
            (6.0, 1.0, 12)
        );
        assert_eq!((found.findings.len(), &*found.findings[0].kind), (1, "deadlock"));
        assert_eq!((missed.cpu, missed.findings.len(), missed.timing), (2.0, 0, 1));
    }

    #[test]
    fn a_report_that_lacks_a_test_is_an_error() {
        assert!(results(serde_json::from_str(REPORT).unwrap(), 3, 8.0).is_err());
    }
}
