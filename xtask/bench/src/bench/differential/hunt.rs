//! Runs `deadheat test` on one test, and compares the report of a mutant with that of the unmutated project.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use serde::Deserialize;

use super::build::Workspace;
use super::project::{Mutant, Test};
use super::{Fallible, Options, cpu_time, empty_directory};

const REPORT: &str = "report.json";
/// The file with the CPU seconds of a hunt. It is written last.
const CPU: &str = "cpu";

/// A finished `deadheat test`.
pub struct Hunt {
    report: Report,
    /// CPU seconds.
    pub cpu: f64,
}

/// What deadheat shows about a mutant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Detection {
    /// There are real or harmful findings of these kinds that the unmutated project does not have.
    Proven(BTreeSet<String>),
    /// There are new findings, but none is real or harmful.
    Suspected,
    Missed,
    /// The budget ended before a run with detection did.
    NotInTime,
}

#[derive(Deserialize)]
struct Report {
    findings: Vec<Finding>,
    stats: Stats,
    /// The filter selects exactly one test.
    tests: [TestResult; 1],
}

#[derive(Deserialize)]
struct Stats {
    /// Schedules that ran with detection.
    schedules: u64,
}

#[derive(Deserialize)]
struct TestResult {
    status: String,
    remaining: Vec<Remaining>,
}

#[derive(Deserialize)]
struct Remaining {
    reason: String,
}

#[derive(Deserialize)]
struct Finding {
    kind: String,
    verdict: String,
    fingerprint: String,
    cause: Option<String>,
}

impl Finding {
    fn is_proven(&self) -> bool {
        matches!(self.verdict.as_str(), "real" | "harmful")
    }

    /// Whether both are the same bug. Mutations keep line numbers, and so the fingerprints of other findings.
    fn is_same(&self, other: &Finding) -> bool {
        self.fingerprint == other.fingerprint || (self.cause.is_some() && self.cause == other.cause)
    }
}

impl Hunt {
    /// Builds a test and hunts it with an empty store. The store, the report and the log stay in its working directory.
    pub fn run(options: &Options, workspace: &Workspace, test: Test, mutant: Option<&Mutant>) -> Fallible<Hunt> {
        let program = workspace.program(test, mutant)?;
        let directory = workspace.run_directory(test, mutant);
        empty_directory(&directory)?;
        let log = File::create(directory.join("log"))?;
        let mut command = Command::new(options.tool());
        command.arg("test").arg(program).args(["--filter", &filter(test.name)]);
        command.args([
            "--no-config",
            "--store",
            "store",
            "--format",
            "json",
            "--output",
            REPORT,
        ]);
        command.args(&options.test_options).current_dir(&directory);
        command.env("TEST_TMPDIR", &directory);
        command.envs(&workspace.project.environment);
        let usage = cpu_time::measure(command.stdout(log.try_clone()?).stderr(log))?;
        if !matches!(usage.status.code(), Some(0 | 1 | 3)) {
            return Err(format!("deadheat ended with {}; see {}/log", usage.status, directory.display()).into());
        }
        fs::write(directory.join(CPU), usage.cpu.to_string())?;
        Hunt::load(&directory)
    }

    /// The last hunt in a working directory.
    pub fn load(directory: &Path) -> Fallible<Hunt> {
        let read = || -> Fallible<Hunt> {
            Ok(Hunt {
                cpu: fs::read_to_string(directory.join(CPU))?.parse()?,
                report: serde_json::from_slice(&fs::read(directory.join(REPORT))?)?,
            })
        };
        Ok(read().map_err(|error| format!("no report of one test ({error}); see {}/log", directory.display()))?)
    }

    /// The status of the test, as in the JSON report.
    pub fn status(&self) -> &str {
        &self.report.tests[0].status
    }

    /// The verdict and kind of all findings but the suspected ones.
    pub fn findings(&self) -> BTreeSet<String> {
        let listed = self.report.findings.iter().filter(|f| f.verdict != "suspected");
        listed.map(|f| format!("{} {}", f.verdict, f.kind)).collect()
    }

    /// What this hunt of a mutant shows beyond the hunt of the same test without the mutation.
    pub fn compare(&self, unmutated: &Hunt) -> Detection {
        // A pair that is only suspected without the mutation may be just the one that the mutation turns into a race.
        let explains = |old: &Finding, new: &Finding| old.is_same(new) && (old.is_proven() || !new.is_proven());
        let is_new = |new: &&Finding| !unmutated.report.findings.iter().any(|old| explains(old, new));
        let new: Vec<&Finding> = self.report.findings.iter().filter(is_new).collect();
        let proven: BTreeSet<String> = new.iter().filter(|f| f.is_proven()).map(|f| f.kind.clone()).collect();
        if !proven.is_empty() {
            Detection::Proven(proven)
        } else if !new.is_empty() {
            Detection::Suspected
        } else if self.had_no_time() {
            Detection::NotInTime
        } else {
            Detection::Missed
        }
    }

    /// Whether the budget left no run with detection, or stopped all of them. The report calls the latter an error.
    fn had_no_time(&self) -> bool {
        let [test] = &self.report.tests;
        let has = |reason: &str| test.remaining.iter().any(|remaining| remaining.reason == reason);
        match has("error") {
            true => has("stopped-runs"),
            false => self.report.stats.schedules == 0 && (test.status == "incomplete" || has("inputs-not-hunted")),
        }
    }
}

impl fmt::Display for Detection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Detection::Proven(kinds) => write!(f, "proven: {}", Vec::from_iter(kinds.clone()).join(", ")),
            Detection::Suspected => f.write_str("only suspected"),
            Detection::Missed => f.write_str("missed"),
            Detection::NotInTime => f.write_str("no detection in time"),
        }
    }
}

/// The value of `--filter` that selects just this test.
pub fn filter(name: &str) -> String {
    let mut pattern = String::from("^");
    for character in name.chars() {
        if r"\.+*?()|[]{}^$".contains(character) {
            pattern.push('\\');
        }
        pattern.push(character);
    }
    pattern + "$"
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A hunt with findings of the form (verdict, fingerprint, cause).
    fn hunt(findings: &[(&str, &str, &str)]) -> Hunt {
        let finding = |&(verdict, fingerprint, cause): &(&str, &str, &str)| {
            let kind = "data-race";
            json!({"kind": kind, "verdict": verdict, "fingerprint": fingerprint, "cause": cause})
        };
        let report = json!({
            "findings": Vec::from_iter(findings.iter().map(finding)),
            "stats": {"schedules": 4},
            "tests": [{"status": "incomplete", "remaining": []}],
        });
        let report = serde_json::from_value(report).unwrap();
        Hunt { report, cpu: 0.0 }
    }

    #[test]
    fn only_a_new_real_finding_is_a_proof() {
        let unmutated = hunt(&[("real", "f1", "c1"), ("suspected", "f2", "c2")]);
        let proven = Detection::Proven(["data-race".to_owned()].into());
        for (finding, expected) in [
            (("harmful", "f3", "c3"), &proven),
            (("real", "f2", "c2"), &proven),
            (("harmful", "f1", "c3"), &Detection::Missed),
            (("real", "f3", "c1"), &Detection::Missed),
            (("suspected", "f2", "c2"), &Detection::Missed),
            (("suspected", "f3", "c3"), &Detection::Suspected),
            (("timing", "f3", "c3"), &Detection::Suspected),
        ] {
            assert_eq!(&hunt(&[finding]).compare(&unmutated), expected, "{finding:?}");
        }
    }

    #[test]
    fn only_the_budget_excuses_a_hunt_without_detection() {
        let mut mutant = hunt(&[]);
        mutant.report.stats.schedules = 0;
        assert_eq!(mutant.compare(&hunt(&[])), Detection::NotInTime);
        mutant.report.tests[0].status = "single-threaded".into();
        assert_eq!(mutant.compare(&hunt(&[])), Detection::Missed);
        mutant.report.tests[0].status = "incomplete".into();
        mutant.report.tests[0]
            .remaining
            .push(Remaining { reason: "error".into() });
        assert_eq!(mutant.compare(&hunt(&[])), Detection::Missed);
        mutant.report.stats.schedules = 1;
        let reason = "stopped-runs".into();
        mutant.report.tests[0].remaining.push(Remaining { reason });
        assert_eq!(mutant.compare(&hunt(&[])), Detection::NotInTime);
        mutant.report.tests[0].remaining.remove(0);
        assert_eq!(mutant.compare(&hunt(&[])), Detection::Missed);
    }

    #[test]
    fn a_filter_matches_the_name_literally() {
        assert_eq!(filter("tp->wait() a.b/0"), r"^tp->wait\(\) a\.b/0$");
    }
}
