//! `cargo xtask bench verdict`: measures the CPU time of a hunt that ends by itself, as a multiple of one run under ThreadSanitizer.
//!
//! There are two tables: real programs, and small programs whose first line
//! states the expected result. Object files are cached, and every subject is linked again with the runtime of the
//! chosen installation, so a change to the runtime costs one link.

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

const USAGE: &str = "usage: cargo xtask bench verdict [NAME...] [--dist DIR] [--cache DIR] [--link-only] \
                     [--programs DIR [--seeds N] [--first-seed N]] [-- HUNT OPTIONS]
NAME is a subject; with --programs, a part of a file name";

/// The result of a step; the error is printed as it is.
pub type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

struct Options {
    names: Vec<String>,
    /// The directory of the deadheat installation that is measured.
    dist: PathBuf,
    /// The directory for sources, object files and working directories.
    cache: PathBuf,
    /// Link the subjects and print the commands that hunt them, but measure nothing.
    link_only: bool,
    /// A directory of single-file programs that state their expected results. If given, they are measured instead of the real programs.
    programs: Option<PathBuf>,
    seeds: u64,
    first_seed: u64,
    /// Additional command-line options for every `deadheat hunt`.
    hunt: Vec<String>,
}

impl Options {
    fn parse(arguments: &[String]) -> Fallible<Options> {
        let cache = std::env::var_os("DEADHEAT_BENCH_CACHE").map(PathBuf::from);
        let mut options = Options {
            names: Vec::new(),
            dist: layout::dist(),
            cache: cache.unwrap_or_else(|| layout::target().join("verdict")),
            link_only: false,
            programs: None,
            seeds: 5,
            first_seed: 1,
            hunt: Vec::new(),
        };
        let mut arguments = arguments.iter();
        while let Some(argument) = arguments.next() {
            let mut value = || arguments.next().ok_or(USAGE);
            match argument.as_str() {
                "--dist" => options.dist = value()?.into(),
                "--cache" => options.cache = value()?.into(),
                "--programs" => options.programs = Some(std::path::absolute(value()?)?),
                "--seeds" => options.seeds = value()?.parse::<u64>().map_err(|_| USAGE)?.max(1),
                "--first-seed" => options.first_seed = value()?.parse().map_err(|_| USAGE)?,
                "--link-only" => options.link_only = true,
                "--" => options.hunt.extend(arguments.by_ref().cloned()),
                option if option.starts_with('-') => return Err(USAGE.into()),
                name => options.names.push(name.to_owned()),
            }
        }
        options.dist = std::path::absolute(&options.dist)?;
        options.cache = std::path::absolute(&options.cache)?;
        Ok(options)
    }

    fn tool(&self) -> PathBuf {
        self.dist.join(layout::part::TOOL)
    }
}

/// Measures the chosen subjects, or all real programs. Fails if one could not be built or run; a missed bound is
/// shown in the table.
pub fn run(arguments: &[String]) -> Outcome {
    let options = Options::parse(arguments)?;
    if !options.tool().exists() {
        return Err(format!("{} is missing: `cargo xtask build` makes it", options.tool().display()).into());
    }
    std::fs::create_dir_all(&options.cache)?;
    if !options.hunt.is_empty() {
        println!("Not default hunts: each has `{}`.\n", options.hunt.join(" "));
    }
    let errors = match &options.programs {
        Some(directory) => small_programs::table(&options, directory)?,
        None => real_table(&options)?,
    };
    match errors {
        0 => Ok(()),
        _ => Err(format!("{errors} subjects could not be built or run").into()),
    }
}

fn real_table(options: &Options) -> Fallible<usize> {
    let subjects = subjects::unmodified();
    let known: Vec<&str> = subjects.iter().map(|subject| subject.name.as_str()).collect();
    if let Some(name) = options.names.iter().find(|name| !known.contains(&name.as_str())) {
        return Err(format!("there is no subject `{name}`; choose from {}", known.join(", ")).into());
    }
    let is_chosen = |subject: &&subjects::Subject| options.names.is_empty() || options.names.contains(&subject.name);
    let chosen: Vec<_> = subjects.iter().filter(is_chosen).collect();
    Ok(match options.link_only {
        true => real_programs::link_only(options, &chosen),
        false => real_programs::unmodified(options, &chosen),
    })
}

/// Replaces a directory by an empty one.
pub fn empty_directory(path: &Path) -> Fallible<()> {
    if path.exists() {
        std::fs::remove_dir_all(path)?;
    }
    Ok(std::fs::create_dir_all(path)?)
}

/// Prints the head of a Markdown table.
fn print_header(columns: &[&str]) {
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
