//! Decides which mutants of a project are bugs, and runs the peers (the tools that deadheat is compared with) on those. Every step skips
//! what the stored labels already have.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::{Mutex, MutexGuard};

use anyhow::Result;
use rayon::prelude::*;

use super::build::{Build, Launch, Workspace};
use super::labels::{Candidate, Labels, Rejection, TestLabel, Tool};
use super::mutant::operator_of;
use super::peer::Peer;
use super::repeat::{self, Pace, Series, repeat, rounded};
use super::suite::{self, Search};
use super::{source, speed};

/// The CPU seconds after which a comparison tool's search for one bug ends.
pub const PEER_SECONDS: f64 = 2.0;
/// The number of runs in which ThreadSanitizer 23 lists the races of an unmutated test.
pub const FLOOR_RUNS: u32 = 10;
/// A mutant is trivial if this many native runs all fail.
const TRIVIAL_RUNS: u32 = 5;
/// The CPU seconds for which each comparison tool tries to make a test fail with a new mutant.
const CANDIDATE_SECONDS: f64 = 0.4;
/// The CPU seconds for which an unmutated test must keep passing under each comparison tool.
const CONTROL_SECONDS: f64 = 1.0;
/// The maximum number of tests in which one mutant is tried.
const TESTS_PER_MUTANT: usize = 2;

/// The process of deciding which mutants of one project are bugs, with its results so far.
pub struct Labelling<'a> {
    workspace: &'a Workspace<'a>,
    labels: Mutex<Labels>,
}

impl<'a> Labelling<'a> {
    /// Starts labelling a project, continuing from the labels that are committed in the repository.
    pub fn new(workspace: &'a Workspace<'a>) -> Result<Labelling<'a>> {
        Ok(Labelling {
            workspace,
            labels: Mutex::new(Labels::load(workspace.project)?),
        })
    }

    /// Locks and returns the labels that have been made so far.
    pub fn labels(&self) -> MutexGuard<'_, Labels> {
        self.labels.lock().expect("no thread panics with the lock")
    }

    fn record(&self, change: impl FnOnce(&mut Labels)) -> Result<()> {
        let mut labels = self.labels();
        change(&mut labels);
        labels.save()
    }

    /// The comparison tools that decide whether a mutant is a bug: native runs, the strongest one for the language, and random sleeps.
    fn labelling_peers(&self) -> BTreeSet<Peer> {
        [
            Peer::Native,
            Peer::strongest(self.workspace.project.language),
            Peer::Sleeps,
        ]
        .into()
    }

    /// Examines the project's new tests, and then pairs of a mutant and a test until a total of `candidates` such pairs have been labelled.
    pub fn label(&self, candidates: usize) -> Result<()> {
        self.label_tests()?;
        for round in self.rounds()? {
            let labels = self.labels();
            let room = candidates.saturating_sub(labels.bugs().count() + labels.rejected.len());
            let is_open = |candidate: &Candidate| {
                !labels.is_decided(&candidate.mutant) && !labels.rejected.contains_key(candidate)
            };
            let open: Vec<Candidate> = round.into_iter().filter(is_open).take(room).collect();
            drop(labels);
            open.into_iter()
                .par_bridge()
                .try_for_each(|candidate| self.search_with_peers(candidate))?;
            self.hunt_survivors(Rejection::SurvivesPeers)?;
        }
        Ok(())
    }

    fn label_tests(&self) -> Result<()> {
        let is_new = |test: &&String| !self.labels().tests.contains_key(*test);
        let tests: Vec<&String> = self.workspace.project.tests.iter().filter(is_new).collect();
        let launches = tests
            .iter()
            .map(|test| self.workspace.launch(Build::Deadheat, test, None));
        let hunts = self.hunt(&launches.collect::<Result<Vec<_>>>()?)?;
        tests.into_iter().zip(hunts).par_bridge().try_for_each(|(test, hunt)| {
            let mut label = self.control(test)?;
            // A test that deadheat cannot check gets mutants like any other, so that the score shows it.
            label.fails_under = label
                .fails_under
                .or((!hunt.findings.is_empty()).then_some(Tool::Deadheat));
            self.record(|labels| drop(labels.tests.insert(test.clone(), label)))
        })
    }

    /// Runs an unmutated test under the comparison tools, to measure its run time and to see whether it fails without any mutant.
    fn control(&self, test: &str) -> Result<TestLabel> {
        let mut label = TestLabel {
            test: test.into(),
            ..TestLabel::default()
        };
        for &peer in Peer::scored(self.workspace.project.language)
            .iter()
            .chain(&[Peer::Sleeps])
        {
            let launch = peer.launch(self.workspace, test, None)?;
            let pace = Pace::measure(&launch)?;
            label.pace.insert(peer, pace);
            if !self.labelling_peers().contains(&peer) {
                continue;
            }
            let is_finished =
                |series: Series| series.failures > 0 || series.cpu >= CONTROL_SECONDS && series.runs >= FLOOR_RUNS;
            if repeat(&launch, pace, is_finished)?.failures > 0 {
                label.fails_under.get_or_insert(Tool::Peer(peer));
                if peer == Peer::Tsan23 {
                    label.races = races(launch, pace)?;
                }
            }
        }
        Ok(label)
    }

    /// The pairs of a mutant and a test to try, in rounds: each mutant with its first test, and then with its second. Within a round, the
    /// mutation operators alternate.
    fn rounds(&self) -> Result<Vec<Vec<Candidate>>> {
        let mut reaching = BTreeMap::<String, Vec<String>>::new();
        let tests: Vec<TestLabel> = self.labels().tests.values().cloned().collect();
        for label in tests.iter().filter(|label| label.fails_under.is_none()) {
            for mutant in self.reached(label)? {
                reaching.entry(mutant).or_default().push(label.test.clone());
            }
        }
        let mut random = fastrand::Rng::with_seed(1);
        let mut mutants = Vec::from_iter(reaching);
        random.shuffle(&mut mutants);
        mutants.iter_mut().for_each(|(_, tests)| random.shuffle(tests));
        let mut turns = BTreeMap::<String, u32>::new();
        mutants.sort_by_cached_key(|(mutant, _)| {
            *turns
                .entry(operator_of(mutant).into())
                .and_modify(|turn| *turn += 1)
                .or_default()
        });
        let candidate = |mutant: &String, test: &String| Candidate {
            mutant: mutant.clone(),
            test: test.clone(),
        };
        let round = |number| {
            mutants
                .iter()
                .filter_map(|(mutant, tests)| Some(candidate(mutant, tests.get(number)?)))
                .collect()
        };
        Ok((0..TESTS_PER_MUTANT).map(|number: usize| round(number)).collect())
    }

    /// The names of the mutants whose code is reached in a few native runs of a test.
    fn reached(&self, label: &TestLabel) -> Result<BTreeSet<String>> {
        let log = tempfile::NamedTempFile::new()?;
        let launch = Peer::Sleeps.launch(self.workspace, &label.test, None)?;
        let launch = launch.with("MUTANT_LOG", log.path().to_string_lossy());
        repeat(&launch, label.pace[&Peer::Sleeps], |series| series.runs >= TRIVIAL_RUNS)?;
        let numbers = fs::read_to_string(&log)?;
        Ok(numbers
            .lines()
            .filter_map(|line| self.workspace.mutant_name(line.parse().ok()?))
            .collect())
    }

    fn pace(&self, test: &str, peer: Peer) -> Pace {
        self.labels().tests[test].pace[&peer]
    }

    fn search_with_peers(&self, candidate: Candidate) -> Result<()> {
        for peer in self.labelling_peers() {
            let mut launch = peer.launch(self.workspace, &candidate.test, Some(&candidate.mutant))?;
            // An inversion of locks is only a prediction. It counts for a peer once some run has shown the deadlock.
            if let Some(options) = launch.environment.get_mut("TSAN_OPTIONS") {
                options.push_str(" detect_deadlocks=0");
            }
            let only_sorts_out = peer == Peer::Native;
            // One failure could be the test's own, and too rare for the control to have met it. So a second is sought, for longer.
            let is_finished = |series: Series| match series.failures {
                _ if only_sorts_out => series.runs >= TRIVIAL_RUNS,
                0 => series.cpu >= CANDIDATE_SECONDS && series.runs >= TRIVIAL_RUNS,
                1 => series.cpu >= PEER_SECONDS && series.runs >= TRIVIAL_RUNS,
                _ => true,
            };
            let series = repeat(&launch, self.pace(&candidate.test, peer), is_finished)?;
            if only_sorts_out && series.failures == series.runs {
                return self.record(|labels| labels.reject(candidate, Rejection::Trivial));
            } else if series.failures > 1 {
                return self.record(|labels| labels.add_bug(candidate, Tool::Peer(peer)));
            }
        }
        self.record(|labels| labels.reject(candidate, Rejection::SurvivesPeers))
    }

    fn hunt(&self, tests: &[Launch]) -> Result<Vec<suite::Hunt>> {
        suite::hunt(
            self.workspace.places,
            &self.workspace.project.name,
            tests,
            Search::DEFAULT,
        )
    }

    /// Runs deadheat on the mutants that were rejected for this reason, and relabels as bugs those in which it has a new finding.
    pub fn hunt_survivors(&self, rejection: Rejection) -> Result<()> {
        let labels = self.labels();
        let rejected = labels
            .rejected
            .iter()
            .filter(|(candidate, why)| **why == rejection && !labels.is_decided(&candidate.mutant));
        let survivors: Vec<Candidate> = rejected.map(|(candidate, _)| candidate.clone()).collect();
        drop(labels);
        let launch = |candidate: &Candidate| {
            self.workspace
                .launch(Build::Deadheat, &candidate.test, Some(&candidate.mutant))
        };
        let mut launches = survivors.iter().map(launch).collect::<Result<Vec<_>>>()?;
        // A finding that the unmutated test has too is no mutant's.
        let tests = BTreeSet::from_iter(survivors.iter().map(|candidate| &candidate.test));
        for test in &tests {
            launches.push(self.workspace.launch(Build::Deadheat, test, None)?);
        }
        let hunts = self.hunt(&launches)?;
        let unmutated = BTreeMap::from_iter(tests.into_iter().zip(&hunts[survivors.len()..]));
        self.record(|labels| {
            for (candidate, hunt) in survivors.iter().zip(&hunts) {
                match hunt.has_finding_beyond(unmutated[&candidate.test]) {
                    true => labels.add_bug(candidate.clone(), Tool::Deadheat),
                    false => labels.reject(candidate.clone(), Rejection::Survives),
                }
            }
        })
    }

    /// Runs the comparison tools' trials that are still missing for the project's bugs.
    pub fn run_peers(&self) -> Result<()> {
        let mut lacking = Vec::new();
        for bug in self.labels().bugs() {
            let peers = bug.lacking_trials(self.workspace.project.language);
            lacking.extend(peers.map(|peer| (bug.mutant.clone(), bug.test.clone(), peer)));
        }
        let slowdown = if lacking.is_empty() { 1.0 } else { speed::slowdown()? };
        lacking.into_iter().par_bridge().try_for_each(|(mutant, test, peer)| {
            let launch = peer.launch(self.workspace, &test, Some(&mutant))?;
            let is_finished = |series: Series| series.failures > 0 || series.cpu / slowdown >= PEER_SECONDS;
            let series = repeat(&launch, self.pace(&test, peer), is_finished)?;
            let trial = (series.failures > 0).then(|| (rounded(series.cpu / slowdown), series.runs));
            self.record(|labels| labels.add_trial(&mutant, peer, trial))
        })
    }
}

/// The races that ThreadSanitizer reports in an unmutated test, each with the number of runs that report it.
fn races(launch: Launch, pace: Pace) -> Result<BTreeMap<String, u32>> {
    let mut races = BTreeMap::new();
    for _ in 0..FLOOR_RUNS {
        let logs = tempfile::tempdir()?;
        let options = format!(
            "{} halt_on_error=0 symbolize=1 external_symbolizer_path={}/bin/llvm-symbolizer strip_path_prefix=/source/ log_path={}/log",
            launch.environment["TSAN_OPTIONS"],
            crate::dependencies::LLVM,
            logs.path().display()
        );
        repeat::run(&launch.clone().with("TSAN_OPTIONS", options), pace, &|| false)?;
        let mut reported = BTreeSet::new();
        for log in source::matching(logs.path(), &["log*".into()]).unwrap_or_default() {
            let text = String::from_utf8_lossy(&fs::read(logs.path().join(log))?).into_owned();
            reported.extend(text.lines().filter_map(race_in_summary));
        }
        reported
            .into_iter()
            .for_each(|race| *races.entry(race).or_default() += 1);
    }
    Ok(races)
}

/// The file and line of a race or a use after free, from the last line of ThreadSanitizer's report. The column is dropped, since the text
/// that mutants insert shifts it.
fn race_in_summary(line: &str) -> Option<String> {
    let summary = line.strip_prefix("SUMMARY: ThreadSanitizer: ")?;
    let (place, function) = summary.split_once(" in ")?;
    let place = place
        .strip_prefix("data race ")
        .or_else(|| place.strip_prefix("heap-use-after-free "))?;
    let mut parts = place.rsplit('/').next()?.split(':');
    Some(match (parts.next(), parts.next()) {
        (Some(file), Some(line)) if line.parse::<u32>().is_ok() => format!("{file}:{line}"),
        _ => function.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_race_is_named_by_its_line_or_else_its_function() {
        let race = |summary: &str| race_in_summary(&format!("SUMMARY: ThreadSanitizer: {summary}"));
        assert_eq!(
            race("data race src/pool.c:83:41 in worker").as_deref(),
            Some("pool.c:83")
        );
        assert_eq!(
            race("data race (pool+0x5f2) (BuildId: 1f) in free").as_deref(),
            Some("free")
        );
        assert_eq!(race("lock-order-inversion (potential deadlock) a.c:3 in f"), None);
    }
}
