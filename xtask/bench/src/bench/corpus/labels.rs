//! What is known about a project's tests and mutants. It is committed as `benches/corpus/labels/PROJECT.jsonl`.
//!
//! The file is written after each result, so that labelling resumes. No function here removes a bug.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::peer::Peer;
use super::project::{self, Language, Project};
use super::repeat::Pace;

/// How a test behaves without any mutant: its run times, and whether a tool makes it fail.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TestLabel {
    pub test: String,
    pub pace: BTreeMap<Peer, Pace>,
    /// A tool under which the test fails. Such a test gets no mutants, and appears only in the report on unmutated tests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fails_under: Option<Tool>,
    /// The races that ThreadSanitizer 23 reports, each with the number of runs that did.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub races: BTreeMap<String, u32>,
}

/// The tool that has made a test fail: deadheat, or one of the tools that it is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Tool {
    Deadheat,
    #[serde(untagged)]
    Peer(Peer),
}

/// One search of a comparison tool for a bug: the CPU seconds and the runs up to its first failure, or `None` if the time limit came first.
pub type Trial = Option<(f64, u32)>;

/// A mutant that some tool has made fail, and that passes some native runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Bug {
    pub mutant: String,
    pub test: String,
    pub shown_by: Tool,
    #[serde(default)]
    pub trials: BTreeMap<Peer, Vec<Trial>>,
}

impl Bug {
    /// The comparison tool of each trial that is still missing for this bug. A tool is repeated if it lacks several.
    pub fn lacking_trials(&self, language: Language) -> impl Iterator<Item = Peer> {
        let made = |peer: &Peer| self.trials.get(peer).map_or(0, Vec::len);
        let lacking = move |peer: &Peer| std::iter::repeat_n(*peer, peer.trials(language).saturating_sub(made(peer)));
        Peer::scored(language).iter().flat_map(lacking)
    }
}

/// A mutant together with one test, which may turn out to be a bug.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Candidate {
    pub mutant: String,
    pub test: String,
}

/// Why a mutant does not count as a bug in one test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Rejection {
    /// The mutated test fails in every native run.
    Trivial,
    /// The comparison tools have not made the mutated test fail, and deadheat has not tried yet.
    SurvivesPeers,
    /// No tool has made the mutated test fail.
    Survives,
}

/// One line of a project's labels file.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Line {
    Test(TestLabel),
    Bug(Bug),
    Rejected(Rejection, String, Vec<String>),
}

/// What is known about one project's tests, and which of its mutants are bugs.
#[derive(Debug, Default, PartialEq)]
pub struct Labels {
    file: PathBuf,
    pub tests: BTreeMap<String, TestLabel>,
    bugs: BTreeMap<String, Bug>,
    pub rejected: BTreeMap<Candidate, Rejection>,
}

impl Labels {
    /// Loads the committed labels of a project. They are empty for a new project.
    pub fn load(project: &Project) -> Result<Labels> {
        Labels::read(project::directory().join(format!("labels/{}.jsonl", project.name)))
    }

    fn read(file: PathBuf) -> Result<Labels> {
        let text = match fs::read_to_string(&file) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            text => text?,
        };
        let mut labels = Labels {
            file,
            ..Labels::default()
        };
        for line in text.lines() {
            match serde_json::from_str(line).with_context(|| labels.file.display().to_string())? {
                Line::Test(label) => drop(labels.tests.insert(label.test.clone(), label)),
                Line::Bug(bug) => drop(labels.bugs.insert(bug.mutant.clone(), bug)),
                Line::Rejected(why, test, mutants) => {
                    let candidate = |mutant| Candidate {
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

    /// Writes all labels to the project's labels file, replacing it atomically.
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
            .map(|((why, test), mutants)| Line::Rejected(why, test.clone(), mutants));
        let tests = self.tests.values().cloned().map(Line::Test);
        let mut text = String::new();
        for line in tests.chain(self.bugs().cloned().map(Line::Bug)).chain(rejected) {
            text += &(serde_json::to_string(&line)? + "\n");
        }
        let new = self.file.with_extension("new");
        fs::write(&new, text)?;
        Ok(fs::rename(new, &self.file)?)
    }

    /// The bugs, in the order of their names.
    pub fn bugs(&self) -> impl Iterator<Item = &Bug> {
        self.bugs.values()
    }

    /// Whether no further test is to be tried with a mutant: it is a bug, or fails in every native run of some test.
    pub fn is_decided(&self, mutant: &str) -> bool {
        let is_trivial =
            |(candidate, why): (&Candidate, &Rejection)| candidate.mutant == mutant && *why == Rejection::Trivial;
        self.bugs.contains_key(mutant) || self.rejected.iter().any(is_trivial)
    }

    /// Adds a bug, unless its mutant is one already.
    pub fn add_bug(&mut self, candidate: Candidate, shown_by: Tool) {
        self.rejected.remove(&candidate);
        self.bugs.entry(candidate.mutant.clone()).or_insert(Bug {
            mutant: candidate.mutant,
            test: candidate.test,
            shown_by,
            trials: BTreeMap::new(),
        });
    }

    /// Records why a candidate is no bug.
    pub fn reject(&mut self, candidate: Candidate, why: Rejection) {
        self.rejected.insert(candidate, why);
    }

    /// Records the result of one search of a comparison tool for the bug of this mutant.
    pub fn add_trial(&mut self, mutant: &str, peer: Peer, trial: Trial) {
        if let Some(bug) = self.bugs.get_mut(mutant) {
            bug.trials.entry(peer).or_default().push(trial);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn candidate(mutant: &str, test: &str) -> Candidate {
        Candidate {
            mutant: mutant.into(),
            test: test.into(),
        }
    }

    #[test]
    fn labels_are_read_as_they_were_saved_and_a_bug_keeps_its_test() {
        let directory = tempfile::tempdir().unwrap();
        let mut labels = Labels::read(directory.path().join("pool.jsonl")).unwrap();
        labels
            .rejected
            .insert(candidate("gap:a.c:1:1", "first"), Rejection::Survives);
        labels
            .rejected
            .insert(candidate("drop:a.c:2:1", "first"), Rejection::Trivial);
        labels
            .rejected
            .insert(candidate("once:a.c:3:1", "first"), Rejection::Survives);
        labels.add_bug(candidate("gap:a.c:1:1", "first"), Tool::Deadheat);
        labels.add_trial("gap:a.c:1:1", Peer::Tsan23, Some((0.25, 7)));
        labels.add_trial("gap:a.c:1:1", Peer::Tsan23, None);
        labels.add_bug(candidate("gap:a.c:1:1", "second"), Tool::Peer(Peer::Sleeps));
        labels.add_bug(candidate("one:a.c:4:1", "second"), Tool::Peer(Peer::Sleeps));
        labels.save().unwrap();
        let read = Labels::read(labels.file.clone()).unwrap();
        assert_eq!(read, labels);
        let bug = read.bugs().next().unwrap();
        assert_eq!((&*bug.test, bug.trials[&Peer::Tsan23].len()), ("first", 2));
        let decided = ["gap:a.c:1:1", "drop:a.c:2:1", "once:a.c:3:1"].map(|mutant| read.is_decided(mutant));
        assert_eq!(decided, [true, true, false]);
    }

    #[test]
    fn the_committed_corpus_is_complete_and_has_not_shrunk() {
        // Raise this number when bugs are added. Nothing may lower it.
        const BUGS: usize = 615;
        let (mut bugs, mut missed_by_one_run, mut projects) = (0, 0, BTreeMap::<Language, usize>::new());
        for project in project::load_all().unwrap() {
            let labels = Labels::load(&project).unwrap();
            let listed = std::collections::BTreeSet::from_iter(&project.tests);
            assert!(labels.tests.keys().eq(listed), "{}", project.name);
            for bug in labels.bugs() {
                assert_eq!(labels.tests[&bug.test].fails_under, None, "{}", bug.mutant);
                assert_eq!(bug.lacking_trials(project.language).next(), None, "{}", bug.mutant);
                let is_missed = |trials: &Vec<Trial>| trials[0].is_none_or(|(_, runs)| runs > 1);
                missed_by_one_run += usize::from(bug.trials.get(&Peer::Tsan22).is_some_and(is_missed));
                bugs += 1;
            }
            *projects.entry(project.language).or_default() += usize::from(labels.bugs().next().is_some());
        }
        assert_eq!(bugs, BUGS);
        assert!(missed_by_one_run >= 200, "{missed_by_one_run}");
        assert!(projects.values().all(|count| *count >= 8), "{projects:?}");
    }
}
