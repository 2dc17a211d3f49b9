//! `cargo xtask bench differential`: checks that deadheat proves the races that ThreadSanitizer reports.
//!
//! The subjects are mutants of projects from Debian's source packages, described in `benches/differential`. Each has
//! one of its project's own tests. ThreadSanitizer's verdicts are recorded once, in the repository. Every test is also
//! hunted without a mutation, and what is found there does not count for a mutant.

mod build;
mod hunt;
mod project;
mod table;
mod tsan;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::PathBuf;

use super::verdict::link::Toolchain;
use super::verdict::{Fallible, cpu_time, empty_directory};
use crate::{Outcome, layout};
use build::Workspace;
use hunt::Hunt;
use project::{Mutant, Project, Test};
use table::{Row, Unmutated};
use tsan::Verdicts;

/// The word after `bench`.
pub const NAME: &str = "differential";

const USAGE: &str = "usage: cargo xtask bench differential [NAME...] [--dist DIR] [--cache DIR] [--keep-objects] \
                     [--record-tsan | --build-only | --tables] [-- OPTIONS OF deadheat test]
NAME is a PROJECT or PROJECT/MUTANT of benches/differential";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    /// Hunt the mutants and print the tables.
    Hunt,
    /// Run the mutants under ThreadSanitizer and replace their recorded verdicts.
    RecordTsan,
    /// Build the mutants and print the commands that hunt them.
    BuildOnly,
    /// Print the tables from the reports of the last hunts.
    Tables,
}

struct Options {
    names: Vec<String>,
    action: Action,
    /// The installation that is measured.
    dist: PathBuf,
    /// Sources, objects and working directories.
    cache: PathBuf,
    /// Use objects that another build of the compiler pass made.
    keep_objects: bool,
    /// Further options of `deadheat test`.
    test_options: Vec<String>,
}

impl Options {
    fn parse(arguments: &[String]) -> Fallible<Options> {
        let mut options = Options {
            names: Vec::new(),
            action: Action::Hunt,
            dist: layout::dist(),
            cache: layout::target().join(NAME),
            keep_objects: false,
            test_options: Vec::new(),
        };
        let mut arguments = arguments.iter();
        while let Some(argument) = arguments.next() {
            let undecided = options.action == Action::Hunt;
            match argument.as_str() {
                "--dist" => options.dist = std::path::absolute(arguments.next().ok_or(USAGE)?)?,
                "--cache" => options.cache = std::path::absolute(arguments.next().ok_or(USAGE)?)?,
                "--keep-objects" => options.keep_objects = true,
                "--record-tsan" if undecided => options.action = Action::RecordTsan,
                "--build-only" if undecided => options.action = Action::BuildOnly,
                "--tables" if undecided => options.action = Action::Tables,
                "--" => options.test_options.extend(arguments.by_ref().cloned()),
                option if option.starts_with('-') => return Err(USAGE.into()),
                name => options.names.push(name.to_owned()),
            }
        }
        Ok(options)
    }

    fn tool(&self) -> PathBuf {
        self.dist.join(layout::part::TOOL)
    }
}

/// Fails if ThreadSanitizer reports a mutant in every run and deadheat misses it, or if one cannot be built or run.
pub fn run(arguments: &[String]) -> Outcome {
    let options = Options::parse(arguments)?;
    let projects = project::select(project::load_all()?, &options.names)?;
    if matches!(options.action, Action::Hunt | Action::BuildOnly) && !options.tool().exists() {
        return Err(format!("{} is missing: `cargo xtask build` makes it", options.tool().display()).into());
    }
    let mut verdicts = Verdicts::load()?;
    let (mut rows, mut unmutated, mut errors) = (Vec::new(), Vec::new(), 0);
    for project in &projects {
        let toolchain = match options.action {
            Action::RecordTsan => Toolchain::ThreadSanitizer,
            _ => Toolchain::Deadheat(&options.dist),
        };
        let workspace = Workspace::open(project, toolchain, &options)?;
        let (mut baseline_runs, mut baseline_hunts) = (BTreeMap::new(), BTreeMap::new());
        for mutant in &project.mutants {
            let result = match options.action {
                Action::RecordTsan => record(&workspace, mutant, &mut baseline_runs, &mut verdicts),
                Action::BuildOnly => print_command(&options, &workspace, mutant),
                Action::Hunt | Action::Tables => {
                    compare(&options, &workspace, mutant, &mut baseline_hunts, &verdicts).map(|row| rows.push(row))
                }
            };
            if let Err(error) = result {
                eprintln!("{}: {error}", project.id(mutant));
                errors += 1;
            }
        }
        let hunts = baseline_hunts.into_iter();
        unmutated.extend(hunts.map(|(test, hunt)| Unmutated { project, test, hunt }));
    }
    if !rows.is_empty() {
        if !options.test_options.is_empty() {
            println!("Not default hunts: each has `{}`.\n", options.test_options.join(" "));
        }
        print!("{}", table::render(&rows, &unmutated));
    }
    let missed: Vec<String> = rows.iter().filter(|row| row.is_loss()).map(Row::id).collect();
    match (errors, missed.as_slice()) {
        (0, []) => Ok(()),
        (0, _) => Err(format!("ThreadSanitizer reports what deadheat misses: {}", missed.join(" ")).into()),
        _ => Err(format!("{errors} mutants could not be built or run").into()),
    }
}

/// Runs a mutant under ThreadSanitizer and saves the verdict. `baselines` has the runs without a mutation so far.
fn record<'a>(
    workspace: &Workspace,
    mutant: &'a Mutant,
    baselines: &mut BTreeMap<Test<'a>, Vec<tsan::Run>>,
    verdicts: &mut Verdicts,
) -> Outcome {
    let test = mutant.test();
    let baseline = match baselines.entry(test) {
        Entry::Occupied(entry) => entry.into_mut(),
        Entry::Vacant(entry) => entry.insert(tsan::runs(workspace, test, None)?),
    };
    let verdict = tsan::Verdict::new(&tsan::runs(workspace, test, Some(mutant))?, baseline);
    let id = workspace.project.id(mutant);
    println!("{id}: {} of {} runs, {} s", verdict.racy_runs, tsan::RUNS, verdict.cpu);
    verdicts.save(id, verdict)
}

fn print_command(options: &Options, workspace: &Workspace, mutant: &Mutant) -> Outcome {
    workspace.program(mutant.test(), None)?;
    let program = workspace.program(mutant.test(), Some(mutant))?;
    let (tool, filter) = (options.tool(), hunt::filter(&mutant.test));
    for (name, value) in &workspace.project.environment {
        print!("{name}='{value}' ");
    }
    println!("{} test {} --filter '{filter}'", tool.display(), program.display());
    Ok(())
}

/// Hunts a mutant. `baselines` has the hunts without a mutation so far.
fn compare<'a>(
    options: &Options,
    workspace: &Workspace<'a>,
    mutant: &'a Mutant,
    baselines: &mut BTreeMap<Test<'a>, Hunt>,
    verdicts: &Verdicts,
) -> Fallible<Row<'a>> {
    let (project, test): (&Project, _) = (workspace.project, mutant.test());
    let tsan = verdicts.get(&project.id(mutant))?.clone();
    let obtain = |mutant| match options.action {
        Action::Tables => Hunt::load(&workspace.run_directory(test, mutant)),
        _ => Hunt::run(options, workspace, test, mutant),
    };
    let baseline = match baselines.entry(test) {
        Entry::Occupied(entry) => entry.into_mut(),
        Entry::Vacant(entry) => entry.insert(obtain(None)?),
    };
    let hunt = obtain(Some(mutant))?;
    let row = Row {
        project,
        mutant,
        tsan,
        result: hunt.compare(baseline),
        cpu: hunt.cpu,
    };
    if options.action == Action::Hunt {
        eprintln!("{}: {}", row.id(), row.result);
    }
    Ok(row)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Fallible<Options> {
        Options::parse(&line.split(' ').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn words_after_two_dashes_go_to_deadheat() {
        let options = parse("spdlog --keep-objects -- --budget 1m --tables").unwrap();
        assert_eq!(options.names, ["spdlog"]);
        assert_eq!(options.test_options, ["--budget", "1m", "--tables"]);
        assert_eq!(options.action, Action::Hunt);
    }

    #[test]
    fn unknown_and_conflicting_options_are_refused() {
        for line in ["--budget 1m", "--dist", "--tables --record-tsan"] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn the_recorded_verdicts_are_those_of_the_mutants() {
        let projects = project::load_all().unwrap();
        let ids = |project: &Project| project.mutants.iter().map(|m| project.id(m)).collect::<Vec<_>>();
        let mut mutants: Vec<String> = projects.iter().flat_map(ids).collect();
        mutants.sort();
        assert_eq!(mutants, Verdicts::load().unwrap().0.into_keys().collect::<Vec<_>>());
    }
}
