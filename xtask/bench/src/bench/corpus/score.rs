//! Runs deadheat on the bugs of one half of the corpus (the one for tuning, or the held-out one), grouped into test suites.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use rayon::prelude::*;

use super::build::{BuildInstrumentation, CorpusTestCommand, Places, ProjectBuildDirectory};
use super::labels::{CorpusBug, TestAndMutantLabels, UnmutatedTestProfile};
use super::project::CorpusProject;
use super::speed;
use super::suite::{self, DeadheatTestOptions, DeadheatTestResult, Effort, THOROUGH_BUDGET_SECONDS};

/// With fewer tests than this, all languages share one test suite. deadheat's budget for a suite has a fixed part that its tests divide, so
/// in a small suite each test would get too much of it.
const MIN_TESTS_TO_SPLIT_BY_LANGUAGE: usize = 150;

const MAX_SAMPLED_BUGS_PER_TEST: usize = 5;

/// A bug, or an unmutated test, with the command that runs it under deadheat.
pub struct RunnableCorpusTest<'a, Label> {
    pub project: &'a CorpusProject,
    pub label: Label,
    pub launch: CorpusTestCommand,
}

/// The corpus bugs on which deadheat is measured, and the unmutated tests beside them.
pub struct SelectedCorpusTests<'a> {
    places: &'a Places,
    pub bugs: Vec<RunnableCorpusTest<'a, CorpusBug>>,
    pub tests: Vec<RunnableCorpusTest<'a, UnmutatedTestProfile>>,
    /// How much slower this machine is than the reference machine. Measured CPU times are divided by it.
    pub slowdown: f64,
}

/// The result of one deadheat search for one bug.
#[derive(Clone, Debug)]
pub struct BugSearchOutcome {
    /// Whether the search proved a finding that the unmutated test does not have.
    pub is_found: bool,
    pub hunt: DeadheatTestResult,
    /// The CPU seconds that the test costs a user at this effort level: those of searching the unmutated test, or of this search if they
    /// are more.
    pub charged_cpu_seconds: f64,
}

/// The settings of one search: an effort level, a seed, and the name of a search rule that is turned off, if any.
pub type EffortSeedAndDisabledRule<'a> = (Effort, u64, Option<&'a str>);

/// deadheat's results for the unmutated tests, at each effort level.
pub type UnmutatedResultsByEffort = BTreeMap<Effort, Vec<DeadheatTestResult>>;

/// deadheat's results with one seed: for each effort level, one outcome for each bug.
pub type BugOutcomesByEffort = BTreeMap<Effort, Vec<BugSearchOutcome>>;

impl<'a> SelectedCorpusTests<'a> {
    /// Builds the projects and selects their bugs, or a sample of this size with its tests. The sample is the same each time.
    pub fn new(
        projects: &'a [CorpusProject],
        places: &'a Places,
        sample: Option<usize>,
    ) -> Result<SelectedCorpusTests<'a>> {
        let (mut bugs, mut tests) = (Vec::new(), Vec::new());
        for workspace in
            ProjectBuildDirectory::prepare_and_build_all(projects, places, &[BuildInstrumentation::Deadheat])?
        {
            let labels = TestAndMutantLabels::load(workspace.project)?;
            for bug in labels.confirmed_bugs() {
                bugs.push(RunnableCorpusTest::new(
                    &workspace,
                    &bug.test,
                    Some(&bug.mutant),
                    bug.clone(),
                )?);
            }
            for (test, label) in &labels.tests {
                tests.push(RunnableCorpusTest::new(&workspace, test, None, label.clone())?);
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
                    bugs.extract_if(.., |bug| test.is_unmutated_test_of(bug))
                        .take(MAX_SAMPLED_BUGS_PER_TEST),
                );
            }
            sampled.truncate(size);
            bugs = sampled;
            tests.retain(|test| bugs.iter().any(|bug| test.is_unmutated_test_of(bug)));
        }
        Ok(SelectedCorpusTests {
            places,
            bugs,
            tests,
            slowdown: speed::measure_machine_slowdown()?,
        })
    }

    /// Runs `deadheat test` on these tests, grouped into test suites, and returns the results in the order of `entries`. The suites' names
    /// begin with `name`.
    fn run_deadheat_in_suites<Label: Sync>(
        &self,
        name: &str,
        entries: &[&RunnableCorpusTest<'_, Label>],
        search: DeadheatTestOptions<'_>,
    ) -> Result<Vec<DeadheatTestResult>> {
        let mut suites = BTreeMap::<String, Vec<usize>>::new();
        for (index, RunnableCorpusTest { project, .. }) in entries.iter().enumerate() {
            let suite = match entries.len() {
                _ if project.own_suite => project.name.clone(),
                ..MIN_TESTS_TO_SPLIT_BY_LANGUAGE => "all".into(),
                _ => format!("{:?}", project.language).to_lowercase(),
            };
            suites.entry(format!("{name}-{suite}")).or_default().push(index);
        }
        let hunt_suite = |(name, indices): (String, Vec<usize>)| {
            let launches = Vec::from_iter(indices.iter().map(|index| entries[*index].launch.clone()));
            let hunts = suite::run_deadheat_on_suite(self.places, &name, &launches, search)?;
            Ok(Vec::from_iter(indices.into_iter().zip(hunts)))
        };
        let hunted: Vec<_> = suites.into_iter().par_bridge().map(hunt_suite).collect::<Result<_>>()?;
        let converted = |hunt: DeadheatTestResult| DeadheatTestResult {
            cpu: hunt.cpu / self.slowdown,
            cpu_to_finding: hunt.cpu_to_finding / self.slowdown,
            ..hunt
        };
        let in_order = BTreeMap::from_iter(hunted.into_iter().flatten());
        Ok(in_order.into_values().map(converted).collect())
    }

    /// Runs deadheat on the unmutated tests at these effort levels, and always at the default one, whose findings are then not attributed
    /// to any mutant.
    pub fn run_deadheat_on_unmutated(&self, efforts: &[Effort]) -> Result<UnmutatedResultsByEffort> {
        let is_wanted = |effort: &Effort| *effort == Effort::Default || efforts.contains(effort);
        let hunt = |effort: Effort| {
            let (name, search) = (
                format!("unmutated-{}", effort.display_name()),
                DeadheatTestOptions {
                    effort,
                    ..DeadheatTestOptions::DEFAULT_OPTIONS
                },
            );
            Ok((
                effort,
                self.run_deadheat_in_suites(&name, &Vec::from_iter(&self.tests), search)?,
            ))
        };
        [Effort::Default, Effort::Quick]
            .into_par_iter()
            .filter(is_wanted)
            .map(hunt)
            .collect()
    }

    /// Runs deadheat on the bugs with these indices, each until its first proven finding. `without` names the search rule that is turned
    /// off, if any.
    pub fn run_deadheat_on_bugs(
        &self,
        indices: &[usize],
        (effort, seed, without): EffortSeedAndDisabledRule<'_>,
        unmutated: &UnmutatedResultsByEffort,
    ) -> Result<Vec<BugSearchOutcome>> {
        let search = DeadheatTestOptions {
            effort,
            seed,
            disabled_rule: without,
            ends_at_first_proof: true,
        };
        let bugs = Vec::from_iter(indices.iter().map(|index| &self.bugs[*index]));
        let hunts = self.run_deadheat_in_suites(
            &format!("{}-{seed}", without.unwrap_or(effort.display_name())),
            &bugs,
            search,
        )?;
        let outcome = |(bug, hunt): (&RunnableCorpusTest<'_, CorpusBug>, DeadheatTestResult)| {
            let test = self.tests.iter().position(|test| test.is_unmutated_test_of(bug));
            let test = test.with_context(|| format!("the test of {} has no label", bug.display_name()))?;
            let usual = unmutated
                .get(&effort)
                .map_or(THOROUGH_BUDGET_SECONDS, |hunts| hunts[test].cpu);
            Ok(BugSearchOutcome {
                is_found: hunt.has_finding_absent_from(&unmutated[&Effort::Default][test]),
                charged_cpu_seconds: hunt.cpu.max(usual),
                hunt,
            })
        };
        bugs.into_iter().zip(hunts).map(outcome).collect()
    }

    /// Runs deadheat on all bugs with one seed, at each effort level. The thorough level continues the default level's search, so it runs
    /// only on the bugs that the default has missed.
    pub fn run_all_bugs_with_seed(
        &self,
        efforts: &[Effort],
        seed: u64,
        unmutated: &UnmutatedResultsByEffort,
    ) -> Result<BugOutcomesByEffort> {
        let mut outcomes = BugOutcomesByEffort::new();
        for &effort in efforts {
            let hunt = |indices: &[usize]| self.run_deadheat_on_bugs(indices, (effort, seed, None), unmutated);
            let results = match outcomes.get(&Effort::Default).filter(|_| effort == Effort::Thorough) {
                None => hunt(&Vec::from_iter(0..self.bugs.len()))?,
                Some(default) => {
                    let (missed, mut results) = (missed_bug_indices(default), default.clone());
                    results.iter_mut().for_each(|outcome| {
                        outcome.charged_cpu_seconds = outcome.charged_cpu_seconds.max(THOROUGH_BUDGET_SECONDS)
                    });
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

/// The indices of the bugs that deadheat did not find.
pub fn missed_bug_indices(outcomes: &[BugSearchOutcome]) -> Vec<usize> {
    (0..outcomes.len()).filter(|index| !outcomes[*index].is_found).collect()
}

impl<'a, Label> RunnableCorpusTest<'a, Label> {
    fn new(workspace: &ProjectBuildDirectory<'a>, test: &str, mutant: Option<&str>, label: Label) -> Result<Self> {
        Ok(RunnableCorpusTest {
            project: workspace.project,
            label,
            launch: workspace.test_command(BuildInstrumentation::Deadheat, test, mutant)?,
        })
    }
}

impl RunnableCorpusTest<'_, CorpusBug> {
    /// The bug's name in reports: the name of its project and that of its mutant.
    pub fn display_name(&self) -> String {
        format!("{} {}", self.project.name, self.label.mutant)
    }

    /// A shell command that runs the bug's test.
    pub fn shell_command(&self) -> Result<String> {
        let variables = self
            .launch
            .environment
            .iter()
            .map(|(name, value)| format!("{name}={value} "));
        Ok(variables.collect::<String>() + &shlex::try_join(self.launch.command.iter().map(String::as_str))?)
    }
}

impl RunnableCorpusTest<'_, UnmutatedTestProfile> {
    fn is_unmutated_test_of(&self, bug: &RunnableCorpusTest<'_, CorpusBug>) -> bool {
        self.project.name == bug.project.name && self.label.test == bug.label.test
    }
}
