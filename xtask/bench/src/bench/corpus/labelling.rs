//! Decides which mutants of a project are bugs, and runs the peers (the tools that deadheat is compared with) on those. Every step skips
//! what the stored labels already have.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::{Mutex, MutexGuard};

use anyhow::Result;
use rayon::prelude::*;

use super::build::{BuildInstrumentation, CorpusTestCommand, ProjectBuildDirectory};
use super::labels::{BugFindingTool, MutantRejectionReason, MutantTestPair, TestAndMutantLabels, UnmutatedTestProfile};
use super::mutant::operator_from_mutant_name;
use super::peer::PeerTool;
use super::repeat::{self, RepeatedRunTotals, TestRunTime, repeat_test_until, round_up_to_four_decimals};
use super::suite::{self, DeadheatTestOptions};
use super::{source, speed};

/// The CPU seconds after which a comparison tool's search for one bug ends.
pub const MAX_PEER_TOOL_CPU_SECONDS: f64 = 2.0;
/// The number of runs in which ThreadSanitizer 23 lists the races of an unmutated test.
pub const UNMUTATED_TSAN_RUNS: u32 = 10;
/// A mutant is rejected as too easy to find if this many native runs of its test all fail.
const TRIVIAL_MUTANT_CHECK_RUNS: u32 = 5;
/// The CPU seconds for which each comparison tool tries to make a test fail with a new mutant.
const CPU_SECONDS_PER_NEW_MUTANT: f64 = 0.4;
/// The CPU seconds for which an unmutated test must keep passing under each comparison tool.
const UNMUTATED_CHECK_CPU_SECONDS: f64 = 1.0;
/// The maximum number of tests in which one mutant is tried.
const MAX_TESTS_PER_MUTANT: usize = 2;

/// The process of deciding which mutants of one project are bugs, with its results so far.
pub struct MutantBugClassifier<'a> {
    workspace: &'a ProjectBuildDirectory<'a>,
    labels: Mutex<TestAndMutantLabels>,
}

impl<'a> MutantBugClassifier<'a> {
    /// Starts deciding which of a project's mutants are bugs, continuing from the results (labels) that are committed in the repository.
    pub fn new(workspace: &'a ProjectBuildDirectory<'a>) -> Result<MutantBugClassifier<'a>> {
        Ok(MutantBugClassifier {
            workspace,
            labels: Mutex::new(TestAndMutantLabels::load(workspace.project)?),
        })
    }

    /// Locks and returns the labels so far: what is known about the project's tests, and which of its mutants are bugs.
    pub fn lock_labels(&self) -> MutexGuard<'_, TestAndMutantLabels> {
        self.labels.lock().expect("no thread panics with the lock")
    }

    fn update_and_save_labels(&self, change: impl FnOnce(&mut TestAndMutantLabels)) -> Result<()> {
        let mut labels = self.lock_labels();
        change(&mut labels);
        labels.save()
    }

    /// The comparison tools that decide whether a mutant is a bug: native runs, the strongest one for the language, and random sleeps.
    fn peer_tools_for_labelling(&self) -> BTreeSet<PeerTool> {
        [
            PeerTool::Native,
            PeerTool::strongest_for_language(self.workspace.project.language),
            PeerTool::Sleeps,
        ]
        .into()
    }

    /// Examines the project's new tests. Then decides for further pairs of a mutant and a test whether they are bugs, until a total of
    /// `candidates` such pairs have been decided.
    pub fn label_tests_and_mutants(&self, candidates: usize) -> Result<()> {
        self.label_new_unmutated_tests()?;
        for round in self.mutant_test_pairs_by_round()? {
            let labels = self.lock_labels();
            let room = candidates.saturating_sub(labels.confirmed_bugs().count() + labels.rejected.len());
            let is_open = |candidate: &MutantTestPair| {
                !labels.is_mutant_classified(&candidate.mutant) && !labels.rejected.contains_key(candidate)
            };
            let open: Vec<MutantTestPair> = round.into_iter().filter(is_open).take(room).collect();
            drop(labels);
            open.into_iter()
                .par_bridge()
                .try_for_each(|candidate| self.classify_with_peer_tools(candidate))?;
            self.run_deadheat_on_rejected_mutants(MutantRejectionReason::SurvivesPeers)?;
        }
        Ok(())
    }

    fn label_new_unmutated_tests(&self) -> Result<()> {
        let is_new = |test: &&String| !self.lock_labels().tests.contains_key(*test);
        let tests: Vec<&String> = self.workspace.project.tests.iter().filter(is_new).collect();
        let launches = tests
            .iter()
            .map(|test| self.workspace.test_command(BuildInstrumentation::Deadheat, test, None));
        let hunts = self.run_deadheat_on_tests(&launches.collect::<Result<Vec<_>>>()?)?;
        tests.into_iter().zip(hunts).par_bridge().try_for_each(|(test, hunt)| {
            let mut label = self.measure_unmutated_test(test)?;
            // A test that deadheat cannot check gets mutants like any other, so that the score shows it.
            label.fails_under = label
                .fails_under
                .or((!hunt.findings.is_empty()).then_some(BugFindingTool::Deadheat));
            self.update_and_save_labels(|labels| drop(labels.tests.insert(test.clone(), label)))
        })
    }

    /// Runs an unmutated test under the comparison tools, to measure its run time and to see whether it fails without any mutant.
    fn measure_unmutated_test(&self, test: &str) -> Result<UnmutatedTestProfile> {
        let mut label = UnmutatedTestProfile {
            test: test.into(),
            ..UnmutatedTestProfile::default()
        };
        for &peer in PeerTool::scored_for_language(self.workspace.project.language)
            .iter()
            .chain(&[PeerTool::Sleeps])
        {
            let launch = peer.test_command(self.workspace, test, None)?;
            let pace = TestRunTime::measure_in_three_runs(&launch)?;
            label.pace.insert(peer, pace);
            if !self.peer_tools_for_labelling().contains(&peer) {
                continue;
            }
            let is_finished = |series: RepeatedRunTotals| {
                series.failures > 0 || series.cpu >= UNMUTATED_CHECK_CPU_SECONDS && series.runs >= UNMUTATED_TSAN_RUNS
            };
            if repeat_test_until(&launch, pace, is_finished)?.failures > 0 {
                label.fails_under.get_or_insert(BugFindingTool::Peer(peer));
                if peer == PeerTool::Tsan23 {
                    label.races = count_tsan_race_reports(launch, pace)?;
                }
            }
        }
        Ok(label)
    }

    /// The pairs of a mutant and a test to try, in rounds: each mutant with its first test, and then with its second. Within a round, the
    /// mutation operators alternate.
    fn mutant_test_pairs_by_round(&self) -> Result<Vec<Vec<MutantTestPair>>> {
        let mut reaching = BTreeMap::<String, Vec<String>>::new();
        let tests: Vec<UnmutatedTestProfile> = self.lock_labels().tests.values().cloned().collect();
        for label in tests.iter().filter(|label| label.fails_under.is_none()) {
            for mutant in self.mutants_reached_by_test(label)? {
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
                .entry(operator_from_mutant_name(mutant).into())
                .and_modify(|turn| *turn += 1)
                .or_default()
        });
        let candidate = |mutant: &String, test: &String| MutantTestPair {
            mutant: mutant.clone(),
            test: test.clone(),
        };
        let round = |number| {
            mutants
                .iter()
                .filter_map(|(mutant, tests)| Some(candidate(mutant, tests.get(number)?)))
                .collect()
        };
        Ok((0..MAX_TESTS_PER_MUTANT).map(|number: usize| round(number)).collect())
    }

    /// The names of the mutants whose code is reached in a few native runs of a test.
    fn mutants_reached_by_test(&self, label: &UnmutatedTestProfile) -> Result<BTreeSet<String>> {
        let log = tempfile::NamedTempFile::new()?;
        let launch = PeerTool::Sleeps.test_command(self.workspace, &label.test, None)?;
        let launch = launch.with_env_var("MUTANT_LOG", log.path().to_string_lossy());
        repeat_test_until(&launch, label.pace[&PeerTool::Sleeps], |series| {
            series.runs >= TRIVIAL_MUTANT_CHECK_RUNS
        })?;
        let numbers = fs::read_to_string(&log)?;
        Ok(numbers
            .lines()
            .filter_map(|line| self.workspace.mutant_name(line.parse().ok()?))
            .collect())
    }

    fn recorded_test_timing(&self, test: &str, peer: PeerTool) -> TestRunTime {
        self.lock_labels().tests[test].pace[&peer]
    }

    fn classify_with_peer_tools(&self, candidate: MutantTestPair) -> Result<()> {
        for peer in self.peer_tools_for_labelling() {
            let mut launch = peer.test_command(self.workspace, &candidate.test, Some(&candidate.mutant))?;
            // An inversion of locks is only a prediction. It counts for a peer once some run has shown the deadlock.
            if let Some(options) = launch.environment.get_mut("TSAN_OPTIONS") {
                options.push_str(" detect_deadlocks=0");
            }
            let only_sorts_out = peer == PeerTool::Native;
            // One failure could be the test's own, and too rare for the control to have met it. So a second is sought, for longer.
            let is_finished = |series: RepeatedRunTotals| match series.failures {
                _ if only_sorts_out => series.runs >= TRIVIAL_MUTANT_CHECK_RUNS,
                0 => series.cpu >= CPU_SECONDS_PER_NEW_MUTANT && series.runs >= TRIVIAL_MUTANT_CHECK_RUNS,
                1 => series.cpu >= MAX_PEER_TOOL_CPU_SECONDS && series.runs >= TRIVIAL_MUTANT_CHECK_RUNS,
                _ => true,
            };
            let series = repeat_test_until(&launch, self.recorded_test_timing(&candidate.test, peer), is_finished)?;
            if only_sorts_out && series.failures == series.runs {
                return self.update_and_save_labels(|labels| {
                    labels.reject_candidate(candidate, MutantRejectionReason::Trivial)
                });
            } else if series.failures > 1 {
                return self.update_and_save_labels(|labels| labels.add_bug(candidate, BugFindingTool::Peer(peer)));
            }
        }
        self.update_and_save_labels(|labels| labels.reject_candidate(candidate, MutantRejectionReason::SurvivesPeers))
    }

    fn run_deadheat_on_tests(&self, tests: &[CorpusTestCommand]) -> Result<Vec<suite::DeadheatTestResult>> {
        suite::run_deadheat_on_suite(
            self.workspace.places,
            &self.workspace.project.name,
            tests,
            DeadheatTestOptions::DEFAULT_OPTIONS,
        )
    }

    /// Runs deadheat on the mutants that were rejected for this reason, and relabels as bugs those in which it has a new finding.
    pub fn run_deadheat_on_rejected_mutants(&self, rejection: MutantRejectionReason) -> Result<()> {
        let labels = self.lock_labels();
        let rejected = labels
            .rejected
            .iter()
            .filter(|(candidate, why)| **why == rejection && !labels.is_mutant_classified(&candidate.mutant));
        let survivors: Vec<MutantTestPair> = rejected.map(|(candidate, _)| candidate.clone()).collect();
        drop(labels);
        let launch = |candidate: &MutantTestPair| {
            self.workspace
                .test_command(BuildInstrumentation::Deadheat, &candidate.test, Some(&candidate.mutant))
        };
        let mut launches = survivors.iter().map(launch).collect::<Result<Vec<_>>>()?;
        // A finding that the unmutated test has too is no mutant's.
        let tests = BTreeSet::from_iter(survivors.iter().map(|candidate| &candidate.test));
        for test in &tests {
            launches.push(
                self.workspace
                    .test_command(BuildInstrumentation::Deadheat, test, None)?,
            );
        }
        let hunts = self.run_deadheat_on_tests(&launches)?;
        let unmutated = BTreeMap::from_iter(tests.into_iter().zip(&hunts[survivors.len()..]));
        self.update_and_save_labels(|labels| {
            for (candidate, hunt) in survivors.iter().zip(&hunts) {
                match hunt.has_finding_absent_from(unmutated[&candidate.test]) {
                    true => labels.add_bug(candidate.clone(), BugFindingTool::Deadheat),
                    false => labels.reject_candidate(candidate.clone(), MutantRejectionReason::Survives),
                }
            }
        })
    }

    /// Runs the comparison tools on the project's bugs, until each tool has made the required number of timed attempts (trials) at each
    /// bug.
    pub fn run_missing_peer_trials(&self) -> Result<()> {
        let mut lacking = Vec::new();
        for bug in self.lock_labels().confirmed_bugs() {
            let peers = bug.peers_with_missing_trials(self.workspace.project.language);
            lacking.extend(peers.map(|peer| (bug.mutant.clone(), bug.test.clone(), peer)));
        }
        let slowdown = if lacking.is_empty() {
            1.0
        } else {
            speed::measure_machine_slowdown()?
        };
        lacking.into_iter().par_bridge().try_for_each(|(mutant, test, peer)| {
            let launch = peer.test_command(self.workspace, &test, Some(&mutant))?;
            let is_finished =
                |series: RepeatedRunTotals| series.failures > 0 || series.cpu / slowdown >= MAX_PEER_TOOL_CPU_SECONDS;
            let series = repeat_test_until(&launch, self.recorded_test_timing(&test, peer), is_finished)?;
            let trial = (series.failures > 0).then(|| (round_up_to_four_decimals(series.cpu / slowdown), series.runs));
            self.update_and_save_labels(|labels| labels.add_peer_trial(&mutant, peer, trial))
        })
    }
}

/// The races that ThreadSanitizer reports in an unmutated test, each with the number of runs that report it.
fn count_tsan_race_reports(launch: CorpusTestCommand, pace: TestRunTime) -> Result<BTreeMap<String, u32>> {
    let mut races = BTreeMap::new();
    for _ in 0..UNMUTATED_TSAN_RUNS {
        let logs = tempfile::tempdir()?;
        let options = format!(
            "{} halt_on_error=0 symbolize=1 external_symbolizer_path={}/bin/llvm-symbolizer strip_path_prefix=/source/ log_path={}/log",
            launch.environment["TSAN_OPTIONS"],
            crate::dependencies::LLVM,
            logs.path().display()
        );
        repeat::run_test_once(&launch.clone().with_env_var("TSAN_OPTIONS", options), pace, &|| false)?;
        let mut reported = BTreeSet::new();
        for log in source::files_matching_globs(logs.path(), &["log*".into()]).unwrap_or_default() {
            let text = String::from_utf8_lossy(&fs::read(logs.path().join(log))?).into_owned();
            reported.extend(text.lines().filter_map(race_location_from_summary));
        }
        reported
            .into_iter()
            .for_each(|race| *races.entry(race).or_default() += 1);
    }
    Ok(races)
}

/// The file and line of a race or a use after free, from the last line of ThreadSanitizer's report. The column is dropped, since the text
/// that mutants insert shifts it.
fn race_location_from_summary(line: &str) -> Option<String> {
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
        let race = |summary: &str| race_location_from_summary(&format!("SUMMARY: ThreadSanitizer: {summary}"));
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
