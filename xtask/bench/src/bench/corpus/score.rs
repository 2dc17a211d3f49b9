//! Hunts the bugs of one half with deadheat, as suites.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use rayon::prelude::*;

use super::build::{Build, Launch, Places, Workspace};
use super::labels::{Bug, Labels, TestLabel};
use super::project::{Language, Project};
use super::speed;
use super::suite::{self, Effort, Hunt, Search};

/// With fewer tests than this, all languages share one suite, so that no test gets much of a suite's fixed price.
const TESTS_FOR_SEVERAL_SUITES: usize = 150;

/// A bug, or an unmutated test, with the command that runs it under deadheat.
pub struct Entry<'a, Label> {
    pub project: &'a Project,
    pub label: Label,
    launch: Launch,
}

/// The bugs that are scored, and the unmutated tests beside them.
pub struct Selection<'a> {
    places: &'a Places,
    pub bugs: Vec<Entry<'a, Bug>>,
    pub tests: Vec<Entry<'a, TestLabel>>,
    /// The factor by which the measured CPU times of the bugs are divided.
    pub slowdown: f64,
}

/// What one search made of one bug.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// It proved a finding that the unmutated test does not have.
    pub is_found: bool,
    pub hunt: Hunt,
}

/// The outcomes of one seed: for each effort, one for each bug.
pub type Outcomes = BTreeMap<Effort, Vec<Outcome>>;

impl<'a> Selection<'a> {
    /// Builds the projects and selects their bugs, or a sample of this size with its tests. The sample is the same each time.
    pub fn new(projects: &'a [Project], places: &'a Places, sample: Option<usize>) -> Result<Selection<'a>> {
        let (mut bugs, mut tests) = (Vec::new(), Vec::new());
        for workspace in Workspace::open_all(projects, places, &[Build::Deadheat])? {
            let labels = Labels::load(workspace.project)?;
            for bug in labels.bugs() {
                bugs.push(Entry::new(&workspace, &bug.test, Some(&bug.mutant), bug.clone())?);
            }
            for (test, label) in &labels.tests {
                tests.push(Entry::new(&workspace, test, None, label.clone())?);
            }
        }
        if let Some(size) = sample {
            bugs = fastrand::Rng::with_seed(1).choose_multiple(bugs, size);
            tests.retain(|test| bugs.iter().any(|bug| test.is_test_of(bug)));
        }
        Ok(Selection {
            places,
            bugs,
            tests,
            slowdown: speed::slowdown()?,
        })
    }

    /// Hunts the unmutated tests, as one suite.
    pub fn hunt_tests(&self, effort: Effort) -> Result<Vec<Hunt>> {
        let launches = Vec::from_iter(self.tests.iter().map(|test| test.launch.clone()));
        let search = Search {
            effort,
            ..Search::DEFAULT
        };
        suite::hunt(self.places, &format!("unmutated-{}", effort.title()), &launches, search)
    }

    /// Hunts the bugs with these indices. `unmutated` has the default hunts of the tests.
    pub fn hunt_bugs(&self, indices: &[usize], search: Search<'_>, unmutated: &[Hunt]) -> Result<Vec<Outcome>> {
        let mut suites = BTreeMap::<Option<Language>, Vec<usize>>::new();
        for &index in indices {
            let language = (indices.len() >= TESTS_FOR_SEVERAL_SUITES).then(|| self.bugs[index].project.language);
            suites.entry(language).or_default().push(index);
        }
        let hunted = suites.into_iter().par_bridge().map(|(language, indices)| {
            let language = language.map_or("all".into(), |language| format!("{language:?}").to_lowercase());
            let name = format!(
                "{}-{}-{language}",
                search.without.unwrap_or(search.effort.title()),
                search.seed
            );
            let launches = Vec::from_iter(indices.iter().map(|index| self.bugs[*index].launch.clone()));
            Ok(Vec::from_iter(indices.into_iter().zip(suite::hunt(
                self.places,
                &name,
                &launches,
                search,
            )?)))
        });
        let hunts = BTreeMap::from_iter(hunted.collect::<Result<Vec<_>>>()?.into_iter().flatten());
        let outcome = |index: &usize| {
            let (bug, mut hunt) = (&self.bugs[*index], hunts[index].clone());
            (hunt.cpu, hunt.cpu_to_finding) = (hunt.cpu / self.slowdown, hunt.cpu_to_finding / self.slowdown);
            let test = self.tests.iter().position(|test| test.is_test_of(bug));
            let test = test.with_context(|| format!("the test of {} has no label", bug.name()))?;
            let is_found = hunt.has_finding_beyond(&unmutated[test]);
            Ok(Outcome { is_found, hunt })
        };
        indices.iter().map(outcome).collect()
    }

    /// Hunts all bugs with one seed. The thorough effort continues the default's search, so it runs only where that has missed.
    pub fn score(&self, efforts: &[Effort], seed: u64, unmutated: &[Hunt]) -> Result<Outcomes> {
        let mut outcomes = Outcomes::new();
        for &effort in efforts {
            let search = Search {
                effort,
                seed,
                without: None,
            };
            let all = Vec::from_iter(0..self.bugs.len());
            let results = match outcomes.get(&Effort::Default).filter(|_| effort == Effort::Thorough) {
                None => self.hunt_bugs(&all, search, unmutated)?,
                Some(default) => {
                    let (missed, mut results) = (missed(default), default.clone());
                    for (index, outcome) in missed.iter().zip(self.hunt_bugs(&missed, search, unmutated)?) {
                        results[*index] = outcome;
                    }
                    results
                }
            };
            outcomes.insert(effort, results);
        }
        Ok(outcomes)
    }
}

/// The positions of the outcomes without a finding.
pub fn missed(outcomes: &[Outcome]) -> Vec<usize> {
    (0..outcomes.len()).filter(|index| !outcomes[*index].is_found).collect()
}

impl<'a, Label> Entry<'a, Label> {
    fn new(workspace: &Workspace<'a>, test: &str, mutant: Option<&str>, label: Label) -> Result<Self> {
        Ok(Entry {
            project: workspace.project,
            label,
            launch: workspace.launch(Build::Deadheat, test, mutant)?,
        })
    }
}

impl Entry<'_, Bug> {
    /// The project and the mutant.
    pub fn name(&self) -> String {
        format!("{} {}", self.project.name, self.label.mutant)
    }

    /// A shell command that runs the bug's test.
    pub fn command(&self) -> Result<String> {
        let variables = self
            .launch
            .environment
            .iter()
            .map(|(name, value)| format!("{name}={value} "));
        Ok(variables.collect::<String>() + &shlex::try_join(self.launch.command.iter().map(String::as_str))?)
    }
}

impl Entry<'_, TestLabel> {
    fn is_test_of(&self, bug: &Entry<'_, Bug>) -> bool {
        self.project.name == bug.project.name && self.label.test == bug.label.test
    }
}
