//! `cargo xtask bench corpus`: compares deadheat with other bug-finding tools (its peers) on mutants of real projects. benches/README.md
//! has the method.

mod ablation;
mod build;
mod curve;
mod floor;
mod labelling;
mod labels;
mod mutant;
mod peer;
mod project;
mod repeat;
mod report;
mod rewrite;
mod score;
mod single;
mod source;
mod speed;
mod suite;

use anyhow::{Context, Result, ensure};
use clap::builder::PossibleValuesParser;
use clap::{Parser, Subcommand};
use deadheat_planner::ablation::Rule;
use rayon::prelude::*;

use crate::Outcome;
use build::{BuildInstrumentation, Places, ProjectBuildDirectory};
use labelling::MutantBugClassifier;
use labels::MutantRejectionReason;
use project::{CorpusProject, Half};
use score::SelectedCorpusTests;
use suite::Effort;

/// The name of this subcommand of `cargo xtask bench`.
pub const NAME: &str = "corpus";

/// Scores deadheat beside native repeats and ThreadSanitizer, on mutants of real projects.
#[derive(Parser)]
#[command(bin_name = "cargo xtask bench corpus")]
struct Arguments {
    #[command(subcommand)]
    step: Option<Step>,
    /// The half to score. The check half is scored only for figures that are published
    #[arg(long, global = true, default_value = "tuning")]
    half: Half,
    /// The efforts to score
    #[arg(long, value_delimiter = ',', default_value = "quick,default,thorough")]
    efforts: Vec<Effort>,
    /// deadheat's seeds. With several, each cell has their median and range
    #[arg(long, value_delimiter = ',', default_value = "1")]
    seeds: Vec<u64>,
    /// Use a seeded sample of this many bugs
    #[arg(long, global = true, value_name = "BUGS", num_args = 0..=1, default_missing_value = "24")]
    sample: Option<std::num::NonZeroUsize>,
    /// Use only these projects
    #[arg(long, global = true, value_delimiter = ',', value_name = "A,B")]
    projects: Vec<String>,
    #[command(flatten)]
    places: Places,
}

#[derive(Subcommand)]
enum Step {
    /// Turn off one rule of the search at a time, on the tuning half
    Ablation {
        /// The rules; all by default
        #[arg(value_parser = PossibleValuesParser::new(Rule::ALL.map(|(_, name)| name)))]
        rules: Vec<String>,
        /// deadheat's seed
        #[arg(long, default_value_t = 1)]
        seed: u64,
    },
    /// Hunt each bug by itself with `deadheat hunt`, and count those that it proves
    Hunt,
    /// Build the projects without instrumentation, and run each unmutated test once
    Try,
    /// Examine new tests and mutants, and add the bugs among them to the labels
    Label {
        /// The candidates of each project, those of earlier calls included
        #[arg(long, default_value_t = 100)]
        candidates: usize,
        /// First hunt the mutants that have survived so far with today's deadheat
        #[arg(long)]
        survivors: bool,
    },
    /// Make the trials of the peers that the labels lack
    Peers,
}

/// Parses the arguments and does one step.
pub fn run(arguments: &[String]) -> Outcome {
    let arguments = Arguments::parse_from([NAME.to_owned()].iter().chain(arguments));
    Ok(run_corpus_subcommand(arguments).map_err(|error| format!("{error:#}"))?)
}

fn run_corpus_subcommand(mut arguments: Arguments) -> Result<()> {
    let (places, projects) = (arguments.places.to_absolute()?, arguments.selected_projects()?);
    match arguments.step {
        None => {
            arguments.efforts.sort();
            let selection = SelectedCorpusTests::new(&projects, &places, arguments.sample.map(usize::from))?;
            print!(
                "{}",
                report::run_corpus_and_report(&selection, arguments.half, &arguments.efforts, &arguments.seeds)?
            );
        }
        Some(Step::Ablation { mut rules, seed }) => {
            if rules.is_empty() {
                rules.extend(Rule::ALL.map(|(_, name)| name.to_owned()));
            }
            let selection = SelectedCorpusTests::new(&projects, &places, arguments.sample.map(usize::from))?;
            print!("{}", ablation::run_ablation_study(&selection, &rules, seed)?);
        }
        Some(Step::Hunt) => {
            let selection = SelectedCorpusTests::new(&projects, &places, arguments.sample.map(usize::from))?;
            print!("{}", single::hunt_each_bug_and_report(&selection, &places)?);
        }
        Some(Step::Try) => {
            ProjectBuildDirectory::prepare_and_build_all(&projects, &places, &[BuildInstrumentation::Native])?
                .iter()
                .try_for_each(run_unmutated_tests_once)?
        }
        Some(Step::Label { candidates, survivors }) => {
            let builds = [
                BuildInstrumentation::Native,
                BuildInstrumentation::Tsan22,
                BuildInstrumentation::Tsan23,
                BuildInstrumentation::Deadheat,
            ];
            classify_mutants_of_each_project(
                &ProjectBuildDirectory::prepare_and_build_all(&projects, &places, &builds)?,
                |labelling| {
                    if survivors {
                        labelling.run_deadheat_on_rejected_mutants(MutantRejectionReason::Survives)?;
                    }
                    labelling.label_tests_and_mutants(candidates)
                },
            )?;
        }
        Some(Step::Peers) => {
            let builds = [
                BuildInstrumentation::Native,
                BuildInstrumentation::Tsan22,
                BuildInstrumentation::Tsan23,
            ];
            classify_mutants_of_each_project(
                &ProjectBuildDirectory::prepare_and_build_all(&projects, &places, &builds)?,
                |labelling| labelling.run_missing_peer_trials(),
            )?;
        }
    }
    Ok(())
}

impl Arguments {
    /// Scores, hunts and ablations use the projects of one half, and the other steps those of both.
    fn selected_projects(&self) -> Result<Vec<CorpusProject>> {
        let mut projects = project::load_all_projects()?;
        match self.step {
            None | Some(Step::Hunt) => projects.retain(|project| project.half == self.half),
            Some(Step::Ablation { .. }) => projects.retain(|project| project.half == Half::Tuning),
            Some(_) => {}
        }
        let names = Vec::from_iter(projects.iter().map(|project| project.name.as_str()));
        for name in &self.projects {
            ensure!(
                names.contains(&name.as_str()),
                "`{name}` is no project of the selected half, which has {}",
                names.join(", ")
            );
        }
        projects.retain(|project| self.projects.is_empty() || self.projects.contains(&project.name));
        Ok(projects)
    }
}

/// Does a step of the labelling for each project, and prints how many bugs it has then.
fn classify_mutants_of_each_project(
    workspaces: &[ProjectBuildDirectory<'_>],
    step: impl Fn(&MutantBugClassifier<'_>) -> Result<()> + Sync,
) -> Result<()> {
    workspaces.iter().par_bridge().try_for_each(|workspace| {
        let (name, labelling) = (&workspace.project.name, MutantBugClassifier::new(workspace)?);
        step(&labelling).context(name.clone())?;
        let labels = labelling.lock_labels();
        println!(
            "{name}: {} bugs, {} other candidates",
            labels.confirmed_bugs().count(),
            labels.rejected.len()
        );
        Ok(())
    })
}

/// Prints whether each test passes, and its time. That helps to choose the tests of a recipe.
fn run_unmutated_tests_once(workspace: &ProjectBuildDirectory<'_>) -> Result<()> {
    for test in &workspace.project.tests {
        let (launch, start) = (
            workspace.test_command(BuildInstrumentation::Native, test, None)?,
            std::time::Instant::now(),
        );
        let run = repeat::run_test_once(&launch, repeat::TestRunTime::ASSUMED_IF_UNMEASURED, &|| false)?;
        let (name, wall) = (&workspace.project.name, start.elapsed().as_secs_f64());
        let end = if run.has_failed { "FAILS" } else { "passes" };
        println!("{name}: {test}: {end} after {wall:.3} s, {:.3} CPU s", run.cpu);
    }
    Ok(())
}
