//! `cargo xtask bench select`: what a test suite costs and gives where `select` guides, against the same under every input
//! and in all functions; as the tables of Deng, Zhang, Lu (OOPSLA 2013).
//!
//! Each program is built with the pass and for ThreadSanitizer's interface. All commands of a program run in turn, round
//! after round, with one job each; times are medians. What the rounds of a program gave is kept beside its build, and
//! `--tables` prints the tables of all that is kept: programs can be measured at different times, or side by side.

mod growth;
mod round;
mod subjects;
mod tables;

use std::error::Error;
use std::fs;
use std::path::Path;

use crate::Outcome;
use crate::layout::{self, part};
use crate::real::sources;
use crate::real::steps::{self, Bench};
use round::{Round, Suite};
use subjects::Subject;

/// First argument.
pub const NAME: &str = "select";
const USAGE: &str =
    "usage: cargo xtask bench select [--runs N] [--programs A,B] [--frontends pass,clang] [--keep] [--tables]
       cargo xtask bench select --growth [--runs N]";
/// What the rounds of a program gave, in its directory.
const KEPT: &str = "rounds.json";

/// Parses the arguments and measures.
pub fn run(arguments: &[String]) -> Outcome {
    let (mut runs, mut keep, mut measures, mut grows) = (5, false, true, false);
    let (mut programs, mut frontends) = (None, vec!["pass", "clang"]);
    let mut arguments = arguments.iter().map(String::as_str);
    while let Some(argument) = arguments.next() {
        let mut value = || arguments.next().ok_or(USAGE);
        match argument {
            "--keep" => keep = true,
            "--growth" => grows = true,
            "--tables" => measures = false,
            "--runs" => runs = value()?.parse().ok().filter(|n| *n > 0).ok_or(USAGE)?,
            "--programs" => programs = Some(value()?.split(',').collect::<Vec<_>>()),
            "--frontends" => frontends = value()?.split(',').collect(),
            _ => return Err(USAGE.into()),
        }
    }
    if grows {
        return growth::run(runs);
    }
    let mut subjects = subjects::all();
    subjects.retain(|s| programs.as_ref().is_none_or(|list| list.contains(&s.program.name)));
    for frontend in frontends {
        let mut results = Vec::new();
        for subject in &subjects {
            let name = subject.program.name;
            let directory = layout::target().join("bench/select").join(frontend).join(name);
            let lacking = sources::lacking(subject.program.needs);
            if !lacking.is_empty() {
                eprintln!("{name} is left out; as root: apt-get install {}", lacking.join(" "));
                continue;
            }
            if measures {
                let rounds = measure(subject, frontend, &directory, runs, keep)?;
                fs::write(directory.join(KEPT), serde_json::to_vec(&rounds)?)?;
            }
            match fs::read(directory.join(KEPT)) {
                Ok(kept) => results.push((name, serde_json::from_slice(&kept)?)),
                Err(_) => eprintln!("{name} is left out: it was not measured"),
            }
        }
        println!("{}", tables::text(frontend, &results));
    }
    Ok(())
}

/// Builds a program and makes its rounds.
fn measure(
    subject: &Subject,
    frontend: &str,
    directory: &Path,
    runs: usize,
    keep: bool,
) -> Result<Vec<Round>, Box<dyn Error>> {
    let (program, tool) = (subject.program, layout::dist().join(part::TOOL));
    eprintln!("{} ({frontend}): building", program.name);
    fs::create_dir_all(directory)?;
    let [short, long] = if frontend == "pass" {
        subject.sizes
    } else {
        subject.smaller
    };
    let input = directory.join("input.bin");
    fs::write(&input, steps::input(long as usize))?;
    let bench = Bench {
        program,
        tool: &tool,
        frontend,
        input: &input,
        directory,
        budget: "",
        keep,
    };
    let source = if program.package.is_empty() {
        let empty = directory.join("source");
        fs::create_dir_all(&empty)?;
        empty
    } else {
        sources::unpacked(program.package, directory)?
    };
    steps::run(&source, &bench.environment(), program.prepare, "prepare")?;
    bench.build(&source)?;
    let short = Suite::make(subject, &bench, short, "short")?;
    let long = Suite::make(subject, &bench, long, "long")?;
    let round = |n| {
        eprintln!("{} ({frontend}): round {n} of {runs}", program.name);
        Round::make(&short, &long)
    };
    (1..=runs).map(round).collect()
}
