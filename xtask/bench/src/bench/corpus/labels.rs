//! What is known about a project's tests and mutants. It is committed as `benches/corpus/labels/PROJECT.jsonl`.
//!
//! The file is written after each result, so that an interrupted classification can resume. No function here removes a bug.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::peer::PeerTool;
use super::project::{self, CorpusProject, ProjectLanguage};
use super::repeat::TestRunTime;

/// How a test behaves without any mutant: its run times, and whether a tool makes it fail.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct UnmutatedTestProfile {
    pub test: String,
    pub pace: BTreeMap<PeerTool, TestRunTime>,
    /// A tool under which the test fails. Such a test gets no mutants, and appears only in the report on unmutated tests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fails_under: Option<BugFindingTool>,
    /// The races that ThreadSanitizer 23 reports, each with the number of runs that did.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub races: BTreeMap<String, u32>,
}

/// The tool that has made a test fail: deadheat, or one of the tools that it is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BugFindingTool {
    Deadheat,
    #[serde(untagged)]
    Peer(PeerTool),
}

/// One search of a comparison tool for a bug: the CPU seconds and the runs up to its first failure, or `None` if the time limit came first.
pub type PeerTrialResult = Option<(f64, u32)>;

/// A mutant that counts as a concurrency bug of the corpus: some tool has made its test fail, although the test passes in some native runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CorpusBug {
    pub mutant: String,
    pub test: String,
    pub shown_by: BugFindingTool,
    #[serde(default)]
    pub trials: BTreeMap<PeerTool, Vec<PeerTrialResult>>,
}

impl CorpusBug {
    /// The comparison tools that still have to make a timed attempt (a trial) to find this bug. A tool is listed once for each missing
    /// attempt.
    pub fn peers_with_missing_trials(&self, language: ProjectLanguage) -> impl Iterator<Item = PeerTool> {
        let made = |peer: &PeerTool| self.trials.get(peer).map_or(0, Vec::len);
        let lacking =
            move |peer: &PeerTool| std::iter::repeat_n(*peer, peer.trials_per_bug(language).saturating_sub(made(peer)));
        PeerTool::scored_for_language(language).iter().flat_map(lacking)
    }
}

/// A mutant together with one test, which may turn out to be a bug.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MutantTestPair {
    pub mutant: String,
    pub test: String,
}

/// Why a mutant does not count as a bug in one test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MutantRejectionReason {
    /// The mutated test fails in every native run.
    Trivial,
    /// The comparison tools have not made the mutated test fail, and deadheat has not tried yet.
    SurvivesPeers,
    /// No tool has made the mutated test fail.
    Survives,
}

/// One line of the JSON Lines file that stores what is known about a project's tests and mutants.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum LabelsFileLine {
    Test(UnmutatedTestProfile),
    Bug(CorpusBug),
    Rejected(MutantRejectionReason, String, Vec<String>),
}

/// What is known about one project's tests, and which of its mutants are bugs.
#[derive(Debug, Default, PartialEq)]
pub struct TestAndMutantLabels {
    file: PathBuf,
    pub tests: BTreeMap<String, UnmutatedTestProfile>,
    bugs: BTreeMap<String, CorpusBug>,
    pub rejected: BTreeMap<MutantTestPair, MutantRejectionReason>,
}

impl TestAndMutantLabels {
    /// Loads what is known about a project's tests and mutants from its committed labels file. The result is empty for a new project.
    pub fn load(project: &CorpusProject) -> Result<TestAndMutantLabels> {
        TestAndMutantLabels::read_from_file(project::corpus_directory().join(format!("labels/{}.jsonl", project.name)))
    }

    fn read_from_file(file: PathBuf) -> Result<TestAndMutantLabels> {
        let text = match fs::read_to_string(&file) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            text => text?,
        };
        let mut labels = TestAndMutantLabels {
            file,
            ..TestAndMutantLabels::default()
        };
        for line in text.lines() {
            match serde_json::from_str(line).with_context(|| labels.file.display().to_string())? {
                LabelsFileLine::Test(label) => drop(labels.tests.insert(label.test.clone(), label)),
                LabelsFileLine::Bug(bug) => drop(labels.bugs.insert(bug.mutant.clone(), bug)),
                LabelsFileLine::Rejected(why, test, mutants) => {
                    let candidate = |mutant| MutantTestPair {
                        mutant,
                        test: test.clone(),
                    };
                    labels
                        .rejected
                        .extend(mutants.into_iter().map(|mutant| (candidate(mutant), why)));
                }
            }
        }
        Ok(labels)
    }

    /// Writes all that is known about the project's tests and mutants to its labels file, replacing the file atomically.
    pub fn save(&self) -> Result<()> {
        let mut rejected = BTreeMap::<_, Vec<String>>::new();
        for (candidate, why) in &self.rejected {
            rejected
                .entry((*why, &candidate.test))
                .or_default()
                .push(candidate.mutant.clone());
        }
        let rejected = rejected
            .into_iter()
            .map(|((why, test), mutants)| LabelsFileLine::Rejected(why, test.clone(), mutants));
        let tests = self.tests.values().cloned().map(LabelsFileLine::Test);
        let mut text = String::new();
        for line in tests
            .chain(self.confirmed_bugs().cloned().map(LabelsFileLine::Bug))
            .chain(rejected)
        {
            text += &(serde_json::to_string(&line)? + "\n");
        }
        let new = self.file.with_extension("new");
        fs::write(&new, text)?;
        Ok(fs::rename(new, &self.file)?)
    }

    /// The mutants that count as bugs, in the order of their names.
    pub fn confirmed_bugs(&self) -> impl Iterator<Item = &CorpusBug> {
        self.bugs.values()
    }

    /// Whether no further test is to be tried with a mutant: it is a bug, or fails in every native run of some test.
    pub fn is_mutant_classified(&self, mutant: &str) -> bool {
        let is_trivial = |(candidate, why): (&MutantTestPair, &MutantRejectionReason)| {
            candidate.mutant == mutant && *why == MutantRejectionReason::Trivial
        };
        self.bugs.contains_key(mutant) || self.rejected.iter().any(is_trivial)
    }

    /// Records that `shown_by` has made this test fail with this mutant, which makes the mutant a bug. An existing bug of the same mutant
    /// is kept.
    pub fn add_bug(&mut self, candidate: MutantTestPair, shown_by: BugFindingTool) {
        self.rejected.remove(&candidate);
        self.bugs.entry(candidate.mutant.clone()).or_insert(CorpusBug {
            mutant: candidate.mutant,
            test: candidate.test,
            shown_by,
            trials: BTreeMap::new(),
        });
    }

    /// Records why this pair of a mutant and a test does not count as a bug.
    pub fn reject_candidate(&mut self, candidate: MutantTestPair, why: MutantRejectionReason) {
        self.rejected.insert(candidate, why);
    }

    /// Records the result of one search of a comparison tool for the bug of this mutant.
    pub fn add_peer_trial(&mut self, mutant: &str, peer: PeerTool, trial: PeerTrialResult) {
        if let Some(bug) = self.bugs.get_mut(mutant) {
            bug.trials.entry(peer).or_default().push(trial);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn candidate(mutant: &str, test: &str) -> MutantTestPair {
        MutantTestPair {
            mutant: mutant.into(),
            test: test.into(),
        }
    }

    #[test]
    fn labels_are_read_as_they_were_saved_and_a_bug_keeps_its_test() {
        let directory = tempfile::tempdir().unwrap();
        let mut labels = TestAndMutantLabels::read_from_file(directory.path().join("pool.jsonl")).unwrap();
        labels
            .rejected
            .insert(candidate("gap:a.c:1:1", "first"), MutantRejectionReason::Survives);
        labels
            .rejected
            .insert(candidate("drop:a.c:2:1", "first"), MutantRejectionReason::Trivial);
        labels
            .rejected
            .insert(candidate("once:a.c:3:1", "first"), MutantRejectionReason::Survives);
        labels.add_bug(candidate("gap:a.c:1:1", "first"), BugFindingTool::Deadheat);
        labels.add_peer_trial("gap:a.c:1:1", PeerTool::Tsan23, Some((0.25, 7)));
        labels.add_peer_trial("gap:a.c:1:1", PeerTool::Tsan23, None);
        labels.add_bug(
            candidate("gap:a.c:1:1", "second"),
            BugFindingTool::Peer(PeerTool::Sleeps),
        );
        labels.add_bug(
            candidate("one:a.c:4:1", "second"),
            BugFindingTool::Peer(PeerTool::Sleeps),
        );
        labels.save().unwrap();
        let read = TestAndMutantLabels::read_from_file(labels.file.clone()).unwrap();
        assert_eq!(read, labels);
        let bug = read.confirmed_bugs().next().unwrap();
        assert_eq!((&*bug.test, bug.trials[&PeerTool::Tsan23].len()), ("first", 2));
        let decided = ["gap:a.c:1:1", "drop:a.c:2:1", "once:a.c:3:1"].map(|mutant| read.is_mutant_classified(mutant));
        assert_eq!(decided, [true, true, false]);
    }

    #[test]
    fn the_committed_corpus_is_complete_and_has_not_shrunk() {
        // Raise this number when bugs are added. Nothing may lower it.
        const BUGS: usize = 615;
        let (mut bugs, mut missed_by_one_run, mut projects) = (0, 0, BTreeMap::<ProjectLanguage, usize>::new());
        for project in project::load_all_projects().unwrap() {
            let labels = TestAndMutantLabels::load(&project).unwrap();
            let listed = std::collections::BTreeSet::from_iter(&project.tests);
            assert!(labels.tests.keys().eq(listed), "{}", project.name);
            for bug in labels.confirmed_bugs() {
                assert_eq!(labels.tests[&bug.test].fails_under, None, "{}", bug.mutant);
                assert_eq!(
                    bug.peers_with_missing_trials(project.language).next(),
                    None,
                    "{}",
                    bug.mutant
                );
                let is_missed = |trials: &Vec<PeerTrialResult>| trials[0].is_none_or(|(_, runs)| runs > 1);
                missed_by_one_run += usize::from(bug.trials.get(&PeerTool::Tsan22).is_some_and(is_missed));
                bugs += 1;
            }
            *projects.entry(project.language).or_default() += usize::from(labels.confirmed_bugs().next().is_some());
        }
        assert_eq!(bugs, BUGS);
        assert!(missed_by_one_run >= 200, "{missed_by_one_run}");
        assert!(projects.values().all(|count| *count >= 8), "{projects:?}");
    }
}
