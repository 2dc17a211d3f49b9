//! Runs tests under ThreadSanitizer, and keeps its verdicts in `benches/differential/tsan.json`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

use serde::{Deserialize, Serialize};

use super::build::Workspace;
use super::project::{self, Framework, Mutant, Test};
use super::{Fallible, cpu_time, empty_directory};

/// Runs of each test.
pub const RUNS: usize = 3;
/// Seconds after which a run is killed, since a mutant may hang. Its reports until then count.
const TIME_LIMIT: &str = "60";
/// The kinds of report that are races. The second is a race with `free`.
const RACES: [&str; 2] = ["data race", "heap-use-after-free"];

/// One run of a test.
pub struct Run {
    /// The summary line of each report, such as `data race queue.h:35 in push`.
    reports: BTreeSet<String>,
    cpu: f64,
}

/// What ThreadSanitizer says about a mutant.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Verdict {
    /// The runs with a race that the unmutated test does not have.
    pub racy_runs: usize,
    /// The median CPU seconds of a run.
    pub cpu: f64,
    /// One of those races, from the most runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub race: Option<String>,
    /// The reports of the unmutated test, which do not count.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub discounted: BTreeSet<String>,
}

/// The recorded verdicts, by the id of the mutant.
pub struct Verdicts(pub BTreeMap<String, Verdict>);

impl Verdict {
    pub fn new(mutated: &[Run], unmutated: &[Run]) -> Verdict {
        let discounted: BTreeSet<String> = unmutated.iter().flat_map(|run| run.reports.clone()).collect();
        let counts = |report: &&String| is_race(report) && !discounted.contains(*report);
        let races = mutated.iter().flat_map(|run| &run.reports).filter(counts);
        let frequency = |report: &&String| mutated.iter().filter(|run| run.reports.contains(*report)).count();
        let racy = |run: &&Run| run.reports.iter().any(|report| counts(&report));
        let cpu = crate::bench::verdict::median(mutated.iter().map(|run| run.cpu).collect());
        Verdict {
            racy_runs: mutated.iter().filter(racy).count(),
            cpu: (cpu.unwrap_or_default() * 100.0).round() / 100.0,
            race: races.max_by_key(frequency).cloned(),
            discounted,
        }
    }
}

impl Verdicts {
    fn path() -> PathBuf {
        project::directory().join("tsan.json")
    }

    pub fn load() -> Fallible<Verdicts> {
        let read = || -> Fallible<_> { Ok(serde_json::from_slice(&fs::read(Self::path())?)?) };
        let verdicts = read().map_err(|error| format!("{}: {error}", Self::path().display()))?;
        Ok(Verdicts(verdicts))
    }

    pub fn get(&self, id: &str) -> Fallible<&Verdict> {
        let missing = "it has no verdict of ThreadSanitizer; make one with --record-tsan";
        Ok(self.0.get(id).ok_or(missing)?)
    }

    /// Replaces one verdict, in the file too.
    pub fn save(&mut self, id: String, verdict: Verdict) -> Fallible<()> {
        self.0.insert(id, verdict);
        let partial = Self::path().with_extension("partial");
        fs::write(&partial, serde_json::to_string_pretty(&self.0)? + "\n")?;
        Ok(fs::rename(partial, Self::path())?)
    }
}

/// Builds a test and runs it [`RUNS`] times. The logs stay in its working directory.
pub fn runs(workspace: &Workspace, test: Test, mutant: Option<&Mutant>) -> Fallible<Vec<Run>> {
    let program = workspace.program(test, mutant)?;
    let directory = workspace.run_directory(test, mutant);
    empty_directory(&directory)?;
    let selection = match workspace.project.framework {
        _ if test.name == test.program => None,
        Framework::GoogleTest => Some(format!("--gtest_filter={}", test.name)),
        Framework::Catch2 => Some(test.name.to_owned()),
        Framework::Doctest => Some(format!("--test-case={}", test.name)),
    };
    let run = |number| -> Fallible<Run> {
        let path = directory.join(format!("{number}.log"));
        let log = File::create(&path)?;
        let mut command = Command::new("timeout");
        command.args(["--signal=KILL", TIME_LIMIT]).arg(&program);
        command.args(&selection).current_dir(&directory);
        command.env("TEST_TMPDIR", &directory).env_remove("TSAN_OPTIONS");
        command.envs(&workspace.project.environment);
        let usage = cpu_time::measure(command.stdout(log.try_clone()?).stderr(log))?;
        Ok(Run {
            reports: summaries(&String::from_utf8_lossy(&fs::read(path)?)),
            cpu: usage.cpu,
        })
    };
    (1..=RUNS).map(run).collect()
}

fn is_race(report: &str) -> bool {
    RACES.iter().any(|kind| report.starts_with(kind))
}

/// The summary lines of a log, without what differs between builds: directories, addresses and parameter types.
fn summaries(log: &str) -> BTreeSet<String> {
    let summary = |line: &str| {
        let (_, summary) = line.split_once("SUMMARY: ThreadSanitizer: ")?;
        let (place, function) = summary.split_once(" in ").unwrap_or((summary, ""));
        let words = place.split(" (").next()?.split(' ');
        let place: Vec<&str> = words.filter_map(|word| word.rsplit('/').next()).collect();
        let function = function.replace("(anonymous namespace)::", "");
        let function = function.split(['(', '<']).next()?;
        Some(match function {
            "" => place.join(" "),
            _ => format!("{} in {function}", place.join(" ")),
        })
    };
    log.lines().filter_map(summary).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(reports: &[&str], cpu: f64) -> Run {
        let reports = reports.iter().map(|report| (*report).to_owned()).collect();
        Run { reports, cpu }
    }

    #[test]
    fn summaries_do_not_depend_on_the_build() {
        let log = "WARNING: ThreadSanitizer: data race (pid=7)\n\
                   SUMMARY: ThreadSanitizer: data race /a/tree/q.h:35:3 in (anonymous namespace)::Queue::push(int)\n\
                   x SUMMARY: ThreadSanitizer: data race (/a/unit+0x5f) (BuildId: 12) in operator delete(void*)\n\
                   SUMMARY: ThreadSanitizer: thread leak (/a/unit+0x60)\n";
        let expected = [
            "data race in operator delete",
            "data race q.h:35:3 in Queue::push",
            "thread leak",
        ];
        assert_eq!(Vec::from_iter(summaries(log)), expected);
    }

    #[test]
    fn only_races_that_the_unmutated_test_lacks_count() {
        let mutated = [
            run(&["data race old.h:1", "thread leak"], 3.0),
            run(&["data race new.h:2", "heap-use-after-free rare.h:3"], 1.0),
            run(&["data race new.h:2"], 2.004),
        ];
        let verdict = Verdict::new(&mutated, &[run(&[], 1.0), run(&["data race old.h:1"], 1.0)]);
        assert_eq!((verdict.racy_runs, verdict.cpu), (2, 2.0));
        assert_eq!(verdict.race.as_deref(), Some("data race new.h:2"));
        assert_eq!(Vec::from_iter(verdict.discounted), ["data race old.h:1"]);
    }
}
