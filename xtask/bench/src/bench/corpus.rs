//! `cargo xtask bench corpus`: scores deadheat beside its peers on mutants of real projects. benches/README.md has the method.

mod build;
mod labelling;
mod labels;
mod mutant;
mod peer;
mod project;
mod repeat;
mod rewrite;
mod source;
mod suite;

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use clap::{Parser, Subcommand};
use rayon::prelude::*;

use crate::{Outcome, layout};
use build::{Build, Workspace};
use labelling::Labelling;
use labels::Rejection;
use project::Project;

/// The word after `bench`.
pub const NAME: &str = "corpus";

/// Scores deadheat beside native repeats and ThreadSanitizer, on mutants of real projects.
#[derive(Parser)]
#[command(name = "cargo xtask bench corpus")]
struct Arguments {
    #[command(subcommand)]
    step: Step,
    #[command(flatten)]
    places: Places,
    /// Only these projects
    #[arg(long, global = true, value_delimiter = ',', value_name = "A,B")]
    projects: Vec<String>,
}

/// The directories that a measurement uses.
#[derive(clap::Args)]
struct Places {
    /// The installation to measure
    #[arg(long, global = true, value_name = "DIR", default_value_os_t = layout::dist())]
    dist: PathBuf,
    /// Sources, builds and reports
    #[arg(long, global = true, value_name = "DIR", default_value_os_t = layout::target().join(NAME))]
    cache: PathBuf,
}

#[derive(Subcommand)]
enum Step {
    /// Build the projects for native runs, and print the time of each unmutated test
    Build,
    /// Examine new tests and mutants, and add the bugs among them to the labels
    Label {
        /// The candidates of each project, those of earlier calls included
        #[arg(long, default_value_t = 70)]
        candidates: usize,
        /// Hunt the mutants that have survived so far with today's deadheat
        #[arg(long)]
        survivors: bool,
    },
    /// Make the trials of the peers that the labels lack
    Peers {
        /// The trials of each peer for each bug
        #[arg(long, default_value_t = labelling::TRIALS)]
        trials: usize,
    },
}

/// Parses the arguments and does one step.
pub fn run(arguments: &[String]) -> Outcome {
    let arguments = Arguments::parse_from([NAME.to_owned()].iter().chain(arguments));
    Ok(execute(arguments).map_err(|error| format!("{error:#}"))?)
}

fn execute(arguments: Arguments) -> Result<()> {
    let places = Places {
        dist: std::path::absolute(arguments.places.dist)?,
        cache: std::path::absolute(arguments.places.cache)?,
    };
    let mut projects = project::load_all()?;
    for name in &arguments.projects {
        ensure!(
            projects.iter().any(|project| project.name == *name),
            "there is no project `{name}`"
        );
    }
    projects.retain(|project| arguments.projects.is_empty() || arguments.projects.contains(&project.name));
    match arguments.step {
        Step::Build => for_each(&projects, |project| {
            print_paces(&Workspace::open(project, &places, &[Build::Native])?)
        }),
        Step::Label { candidates, survivors } => for_each(&projects, |project| {
            let workspace = Workspace::open(
                project,
                &places,
                &[Build::Native, Build::Tsan22, Build::Tsan23, Build::Deadheat],
            )?;
            let labelling = Labelling::new(&workspace, &places)?;
            if survivors {
                labelling.hunt_survivors(Rejection::Survives)?;
            }
            labelling.label(candidates)?;
            let labels = labelling.labels();
            println!(
                "{}: {} bugs, {} other candidates",
                project.name,
                labels.bugs().count(),
                labels.rejected.len()
            );
            Ok(())
        }),
        Step::Peers { trials } => for_each(&projects, |project| {
            let workspace = Workspace::open(project, &places, &[Build::Native, Build::Tsan22, Build::Tsan23])?;
            Labelling::new(&workspace, &places)?.run_peers(trials)
        }),
    }
}

/// Does a step for each project, and goes on after an error.
fn for_each(projects: &[Project], step: impl Fn(&Project) -> Result<()> + Sync) -> Result<()> {
    let results = projects
        .iter()
        .par_bridge()
        .map(|project| step(project).context(project.name.clone()));
    let errors = results
        .filter_map(Result::err)
        .inspect(|error| eprintln!("{error:#}"))
        .count();
    ensure!(errors == 0, "{errors} projects have failed");
    Ok(())
}

/// Helps to choose the tests of a recipe.
fn print_paces(workspace: &Workspace<'_>) -> Result<()> {
    for test in &workspace.project.tests {
        let launch = workspace.launch(Build::Native, test, None)?;
        let start = std::time::Instant::now();
        let run = repeat::run(&launch, repeat::Pace { wall: 0.0, cpu: 0.0 }, &|| false)?;
        let (name, wall) = (&workspace.project.name, start.elapsed().as_secs_f64());
        let end = if run.has_failed { "FAILS" } else { "passes" };
        println!("{name}: {test}: {end} after {wall:.3} s, {:.3} CPU s", run.cpu);
    }
    Ok(())
}
