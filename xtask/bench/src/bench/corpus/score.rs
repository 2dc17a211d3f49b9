//! Runs deadheat on the bugs of one half of the corpus (tuning or check), grouped into test suites.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use rayon::prelude::*;

use super::build::{Build, Launch, Places, Workspace};
use super::labels::{Bug, Labels, TestLabel};
use super::project::Project;
use super::speed;
use super::suite::{self, Effort, Hunt, Search, THOROUGH_SECONDS};

/// With fewer tests than this, all languages share one suite, so that no test gets a large share of the fixed part of a suite's budget.
const TESTS_FOR_SEVERAL_SUITES: usize = 150;

const SAMPLED_BUGS_PER_TEST: usize = 5;

/// A bug, or an unmutated test, with the command that runs it under deadheat.
pub struct Entry<'a, Label> {
    pub project: &'a Project,
    pub label: Label,
    pub launch: Launch,
}

/// The bugs that are scored, and the unmutated tests beside them.
pub struct Selection<'a> {
    places: &'a Places,
    pub bugs: Vec<Entry<'a, Bug>>,
    pub tests: Vec<Entry<'a, TestLabel>>,
    /// How much slower this machine is than the reference machine. Measured CPU times are divided by it.
    pub slowdown: f64,
}

/// The result of one deadheat search for one bug.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// Whether the search proved a finding that the unmutated test does not have.
    pub is_found: bool,
    pub hunt: Hunt,
    /// The CPU seconds that the test costs a user at this effort: those of the unmutated test, or of this hunt if they are more.
    pub price: f64,
}

/// The settings of one search: an effort, a seed, and the name of a search rule that is turned off, if any.
pub type Variant<'a> = (Effort, u64, Option<&'a str>);

/// The hunts of the unmutated tests, for each effort.
pub type Unmutated = BTreeMap<Effort, Vec<Hunt>>;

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
            // Each unmutated test is hunted too, so the sample takes several bugs from each of a few tests.
            let mut random = fastrand::Rng::with_seed(1);
            random.shuffle(&mut tests);
            random.shuffle(&mut bugs);
            let mut sampled = Vec::new();
            for test in &tests {
                sampled.extend(
                    bugs.extract_if(.., |bug| test.is_test_of(bug))
                        .take(SAMPLED_BUGS_PER_TEST),
                );
            }
            sampled.truncate(size);
            bugs = sampled;
            tests.retain(|test| bugs.iter().any(|bug| test.is_test_of(bug)));
        }
        Ok(Selection {
            places,
            bugs,
            tests,
            slowdown: speed::slowdown()?,
        })
    }

    /// Hunts entries as suites, and returns the results in order. The suites' names begin with `name`.
    fn hunt<Label: Sync>(&self, name: &str, entries: &[&Entry<'_, Label>], search: Search<'_>) -> Result<Vec<Hunt>> {
        let mut suites = BTreeMap::<String, Vec<usize>>::new();
        for (index, Entry { project, .. }) in entries.iter().enumerate() {
            let suite = match entries.len() {
                _ if project.own_suite => project.name.clone(),
                ..TESTS_FOR_SEVERAL_SUITES => "all".into(),
                _ => format!("{:?}", project.language).to_lowercase(),
            };
            suites.entry(format!("{name}-{suite}")).or_default().push(index);
        }
        let hunt_suite = |(name, indices): (String, Vec<usize>)| {
            let launches = Vec::from_iter(indices.iter().map(|index| entries[*index].launch.clone()));
            let hunts = suite::hunt(self.places, &name, &launches, search)?;
            Ok(Vec::from_iter(indices.into_iter().zip(hunts)))
        };
        let hunted: Vec<_> = suites.into_iter().par_bridge().map(hunt_suite).collect::<Result<_>>()?;
        let converted = |hunt: Hunt| Hunt {
            cpu: hunt.cpu / self.slowdown,
            cpu_to_finding: hunt.cpu_to_finding / self.slowdown,
            ..hunt
        };
        let in_order = BTreeMap::from_iter(hunted.into_iter().flatten());
        Ok(in_order.into_values().map(converted).collect())
    }

    /// Hunts the unmutated tests at these efforts, and always at the default one, whose findings are then not attributed to any mutant.
    pub fn hunt_tests(&self, efforts: &[Effort]) -> Result<Unmutated> {
        let is_wanted = |effort: &Effort| *effort == Effort::Default || efforts.contains(effort);
        let hunt = |effort: Effort| {
            let (name, search) = (
                format!("unmutated-{}", effort.title()),
                Search {
                    effort,
                    ..Search::DEFAULT
                },
            );
            Ok((effort, self.hunt(&name, &Vec::from_iter(&self.tests), search)?))
        };
        [Effort::Default, Effort::Quick]
            .into_par_iter()
            .filter(is_wanted)
            .map(hunt)
            .collect()
    }

    /// Hunts the bugs with these indices, each up to its first proof. `without` names the rule that is turned off.
    pub fn hunt_bugs(
        &self,
        indices: &[usize],
        (effort, seed, without): Variant<'_>,
        unmutated: &Unmutated,
    ) -> Result<Vec<Outcome>> {
        let search = Search {
            effort,
            seed,
            without,
            ends_at_first_proof: true,
        };
        let bugs = Vec::from_iter(indices.iter().map(|index| &self.bugs[*index]));
        let hunts = self.hunt(&format!("{}-{seed}", without.unwrap_or(effort.title())), &bugs, search)?;
        let outcome = |(bug, hunt): (&Entry<'_, Bug>, Hunt)| {
            let test = self.tests.iter().position(|test| test.is_test_of(bug));
            let test = test.with_context(|| format!("the test of {} has no label", bug.name()))?;
            let usual = unmutated.get(&effort).map_or(THOROUGH_SECONDS, |hunts| hunts[test].cpu);
            Ok(Outcome {
                is_found: hunt.has_finding_beyond(&unmutated[&Effort::Default][test]),
                price: hunt.cpu.max(usual),
                hunt,
            })
        };
        bugs.into_iter().zip(hunts).map(outcome).collect()
    }

    /// Hunts all bugs with one seed. The thorough effort continues the default's search, so it runs only where that has missed.
    pub fn score(&self, efforts: &[Effort], seed: u64, unmutated: &Unmutated) -> Result<Outcomes> {
        let mut outcomes = Outcomes::new();
        for &effort in efforts {
            let hunt = |indices: &[usize]| self.hunt_bugs(indices, (effort, seed, None), unmutated);
            let results = match outcomes.get(&Effort::Default).filter(|_| effort == Effort::Thorough) {
                None => hunt(&Vec::from_iter(0..self.bugs.len()))?,
                Some(default) => {
                    let (missed, mut results) = (missed(default), default.clone());
                    results
                        .iter_mut()
                        .for_each(|outcome| outcome.price = outcome.price.max(THOROUGH_SECONDS));
                    for (index, outcome) in missed.iter().zip(hunt(&missed)?) {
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
    /// The bug's name in reports: the name of its project and that of its mutant.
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
