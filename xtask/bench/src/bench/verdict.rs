//! `cargo xtask bench verdict`: measures the CPU time that `deadheat hunt` needs to finish its search of a program, as a multiple of one
//! run under ThreadSanitizer.
//!
//! There are two tables: real programs, and small programs whose first line states the expected result. Object files are cached, and every
//! program is linked again with the runtime of the chosen installation, so a change to the runtime costs one link.

mod build;
mod cpu_time;
mod expectation;
mod link;
mod real_programs;
mod small_programs;
mod subjects;
mod workload;

pub use build::RUST_TSAN_FLAGS;

use std::path::{Path, PathBuf};

use crate::{Outcome, layout};

/// The name of this subcommand of `cargo xtask bench`.
pub const NAME: &str = "verdict";

const USAGE_MESSAGE: &str = "usage: cargo xtask bench verdict [NAME...] [--dist DIR] [--cache DIR] [--link-only] \
                     [--programs DIR [--seeds N] [--first-seed N]] [-- HUNT OPTIONS]
NAME is a subject; with --programs, a part of a file name";

/// The result of a step of the benchmark. Any error is printed to the user unchanged.
pub type BenchResult<T> = Result<T, Box<dyn std::error::Error>>;

struct VerdictBenchOptions {
    names: Vec<String>,
    /// The directory of the deadheat installation that is measured.
    dist: PathBuf,
    /// The directory for sources, object files and working directories.
    cache: PathBuf,
    /// Whether to only link the benchmarked programs and print their `deadheat hunt` commands, without measuring anything.
    link_only: bool,
    /// A directory of single-file programs that state their expected results. If given, they are measured instead of the real programs.
    programs: Option<PathBuf>,
    seeds: u64,
    first_seed: u64,
    /// Additional command-line options for every `deadheat hunt`.
    extra_hunt_options: Vec<String>,
}

impl VerdictBenchOptions {
    fn parse(arguments: &[String]) -> BenchResult<VerdictBenchOptions> {
        let cache = std::env::var_os("DEADHEAT_BENCH_CACHE").map(PathBuf::from);
        let mut options = VerdictBenchOptions {
            names: Vec::new(),
            dist: layout::dist(),
            cache: cache.unwrap_or_else(|| layout::target().join("verdict")),
            link_only: false,
            programs: None,
            seeds: 5,
            first_seed: 1,
            extra_hunt_options: Vec::new(),
        };
        let mut arguments = arguments.iter();
        while let Some(argument) = arguments.next() {
            let mut value = || arguments.next().ok_or(USAGE_MESSAGE);
            match argument.as_str() {
                "--dist" => options.dist = value()?.into(),
                "--cache" => options.cache = value()?.into(),
                "--programs" => options.programs = Some(std::path::absolute(value()?)?),
                "--seeds" => options.seeds = value()?.parse::<u64>().map_err(|_| USAGE_MESSAGE)?.max(1),
                "--first-seed" => options.first_seed = value()?.parse().map_err(|_| USAGE_MESSAGE)?,
                "--link-only" => options.link_only = true,
                "--" => options.extra_hunt_options.extend(arguments.by_ref().cloned()),
                option if option.starts_with('-') => return Err(USAGE_MESSAGE.into()),
                name => options.names.push(name.to_owned()),
            }
        }
        options.dist = std::path::absolute(&options.dist)?;
        options.cache = std::path::absolute(&options.cache)?;
        Ok(options)
    }

    fn deadheat_executable(&self) -> PathBuf {
        self.dist.join(layout::part::TOOL)
    }
}

/// Measures `deadheat hunt` on the chosen programs, or on all real programs. Fails if one could not be built or run. A search that exceeds
/// its CPU time limit is only shown in the table.
pub fn run(arguments: &[String]) -> Outcome {
    let options = VerdictBenchOptions::parse(arguments)?;
    if !options.deadheat_executable().exists() {
        return Err(format!(
            "{} is missing: `cargo xtask build` makes it",
            options.deadheat_executable().display()
        )
        .into());
    }
    std::fs::create_dir_all(&options.cache)?;
    if !options.extra_hunt_options.is_empty() {
        println!(
            "Not default hunts: each has `{}`.\n",
            options.extra_hunt_options.join(" ")
        );
    }
    let errors = match &options.programs {
        Some(directory) => small_programs::hunt_all_and_print_table(&options, directory)?,
        None => print_real_programs_table(&options)?,
    };
    match errors {
        0 => Ok(()),
        _ => Err(format!("{errors} subjects could not be built or run").into()),
    }
}

fn print_real_programs_table(options: &VerdictBenchOptions) -> BenchResult<usize> {
    let subjects = subjects::all_benchmarked_programs();
    let known: Vec<&str> = subjects.iter().map(|subject| subject.name.as_str()).collect();
    if let Some(name) = options.names.iter().find(|name| !known.contains(&name.as_str())) {
        return Err(format!("there is no subject `{name}`; choose from {}", known.join(", ")).into());
    }
    let is_chosen =
        |subject: &&subjects::BenchmarkedProgram| options.names.is_empty() || options.names.contains(&subject.name);
    let chosen: Vec<_> = subjects.iter().filter(is_chosen).collect();
    Ok(match options.link_only {
        true => real_programs::link_and_print_commands(options, &chosen),
        false => real_programs::measure_and_print_table(options, &chosen),
    })
}

/// Replaces a directory by an empty one.
pub fn recreate_empty_directory(path: &Path) -> BenchResult<()> {
    if path.exists() {
        std::fs::remove_dir_all(path)?;
    }
    Ok(std::fs::create_dir_all(path)?)
}

/// Prints the head of a Markdown table.
fn print_markdown_table_header(columns: &[&str]) {
    println!("| {} |\n|{}", columns.join(" | "), "---|".repeat(columns.len()));
}

fn yes_or_no(holds: bool) -> &'static str {
    if holds { "yes" } else { "NO" }
}

/// The median of the values (the upper one for an even count), or `None` if there are none.
pub fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}
