//! `cargo xtask cases`: the annotated programs of `cases/`, each built with the tool's compiler drivers, hunted,
//! and held against its annotations.
//!
//! By default every case runs once, with one seed: at -O1 or, for a third that is fixed by the hash of the name, at -O0
//! or -O2. `--smoke` runs one case of each expectation and stage, and `--cross-section` one of each in every
//! folder, most of them as in a container. `--sample` runs those without the container, and `--restricted` any choice in it.
//! A part of the cross-section runs with `DEADHEAT_IN_PLACE=check`. `--varied` runs the cross-section in that way, and all other
//! cases but the longest explorations in the default way. `--full` runs every level with seeds 0 to 8.
//! With `DEADHEAT_IN_PLACE=count`, the output says how many runs were made in place.
//! The hunts are bounded in runs and not in time, so that a slow machine sees the same as a fast one.

mod annotation;
mod comparison;
mod container;
mod execution;
mod in_place;
mod reported;
mod selection;
mod stage;

use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use annotation::Case;
use container::Container;
pub use execution::PRELOAD;
pub use selection::Options;

use crate::queue::{self, Queue, Status, Task};
use crate::{Outcome, dependencies, layout};

/// Runs the cases that the arguments choose.
pub fn run(arguments: &[String]) -> Outcome {
    let options = Options::parse(arguments)?;
    let tool = options
        .tool
        .clone()
        .unwrap_or_else(|| layout::dist().join(layout::part::TOOL));
    if !tool.exists() {
        return Err(format!("{} is missing: `cargo xtask build` makes it", tool.display()).into());
    }
    let mut cases = all()?;
    if let Some(stage) = options.stage {
        cases.retain(|case| case.stages.contains(&stage));
        cases.iter_mut().for_each(|case| case.stages = vec![stage]);
    }
    let tasks = tasks(&cases, &options, &tool)?;
    let outcome = queue::run(options.parallel, |queue: &Queue<'_>| {
        queue.add(tasks);
        Ok(())
    });
    in_place::print_totals();
    outcome
}

/// All cases of the repository.
pub fn all() -> Result<Vec<Case>, Box<dyn std::error::Error>> {
    read_all(&layout::root().join("cases"))
}

/// A task for each job that the options choose. It installs the packages that they need.
pub fn tasks<'a>(
    cases: &'a [Case],
    options: &Options,
    tool: &'a Path,
) -> Result<Vec<Task<'a>>, Box<dyn std::error::Error>> {
    let jobs = selection::jobs(cases, options);
    if jobs.is_empty() {
        return Err("no case is chosen".into());
    }
    // Another environment has its own packages.
    if std::env::var_os(execution::CLANG).is_none() {
        dependencies::for_cases(&Vec::from_iter(jobs.iter().map(|job| job.case.name.as_str())))?;
    }
    let is_restricted = jobs.iter().any(|job| job.restricted);
    let container = is_restricted.then(|| Container::new(tool)).transpose()?.map(Arc::new);
    let task = |job: selection::Job<'a>| {
        let container = container.clone().filter(|_| job.restricted);
        let place = if job.restricted { " in a container" } else { "" };
        Task::new(format!("case {} -{}{place}", job.case.name, job.variant()), move || {
            let verdicts = execution::run(&job, tool, container.as_deref());
            let bad: String = verdicts
                .iter()
                .filter(|v| !v.holds())
                .map(ToString::to_string)
                .collect();
            if bad.is_empty() {
                Status::Passed
            } else {
                Status::Failed(bad)
            }
        })
    };
    Ok(jobs.into_iter().map(task).collect())
}

/// Reads all cases below the directory, in order of their names.
fn read_all(directory: &Path) -> Result<Vec<Case>, Box<dyn std::error::Error>> {
    let mut files = Vec::new();
    for language in ["c", "cpp", "rust"] {
        collect(&directory.join(language), language == "rust", &mut files)?;
    }
    files.sort();
    let mut cases = Vec::new();
    for path in files {
        let text = std::fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))?;
        let name = path.strip_prefix(directory).unwrap_or(&path).display().to_string();
        cases.push(Case::parse(&path, &name, &text)?);
    }
    Ok(cases)
}

/// Beside Rust cases, C files are parts of them (`//@ with`).
fn collect(directory: &Path, rust: bool, files: &mut Vec<PathBuf>) -> Result<(), String> {
    let told = |error: std::io::Error| format!("{}: {error}", directory.display());
    for entry in std::fs::read_dir(directory).map_err(told)? {
        let path = entry.map_err(told)?.path();
        match path.is_dir() {
            true => collect(&path, rust, files)?,
            false
                if path
                    .extension()
                    .is_some_and(|e| if rust { e == "rs" } else { e == "c" || e == "cpp" }) =>
            {
                files.push(path);
            }
            false => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_repositorys_cases_parse() {
        let cases = read_all(&layout::root().join("cases")).unwrap();
        assert!(cases.len() >= 90);
        let varied = Options::parse(&["--varied".into()]).unwrap();
        let jobs = selection::jobs(&cases, &varied);
        let left_out = |jobs: &[selection::Job<'_>]| {
            let is_left_out = |name: &&str| jobs.iter().all(|job| job.case.name != *name);
            Vec::from_iter(cases.iter().map(|case| case.name.as_str()).filter(is_left_out))
        };
        assert_eq!(left_out(&jobs), Vec::from_iter(selection::LONG_CASES.lines()));
        let full = Options::parse(&["--full".into()]).unwrap();
        assert_eq!(left_out(&selection::jobs(&cases, &full)), [""; 0]);
        assert!(jobs.iter().filter(|job| job.restricted).count() >= 100);
        for is_restricted in [false, true] {
            assert!(
                jobs.iter()
                    .filter(|job| job.checks_in_place && job.restricted == is_restricted)
                    .count()
                    >= 5
            );
        }
    }
}
