//! `cargo xtask bench explore`: the branches that `deadheat explore` and AFL++ reach from one seed in the same time.
//!
//! A trial takes one core. All of them take six hours, so each adds a line to a record in the repository, and a later command
//! makes only those that the record lacks: it can be interrupted, and two commands can work on different programs or tools.

mod concrete;
mod growth;
mod subjects;
mod trial;

use std::error::Error;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::Path;

use super::table::median;
use crate::real::sources;
use crate::{Outcome, layout};
use subjects::SUBJECTS;
use trial::{Place, Tool, Trial};

/// First argument.
pub const NAME: &str = "explore";
const USAGE: &str =
    "usage: cargo xtask bench explore [--trials N] [--seconds N] [--programs A,B] [--tools afl,explore] \
                     [--record FILE]
       cargo xtask bench explore --growth | --concrete";

/// Parses the arguments, makes the trials that the record lacks, and prints its table.
pub fn run(arguments: &[String]) -> Outcome {
    if arguments == ["--growth"] {
        return growth::run();
    }
    if arguments == ["--concrete"] {
        return concrete::run();
    }
    let (mut trials, mut seconds, mut programs, mut tools) = (3, 600, None, None);
    let mut record = layout::target().join("explore.jsonl");
    for option in arguments.chunks(2) {
        let [name, value] = option else {
            return Err(USAGE.into());
        };
        match name.as_str() {
            "--trials" => trials = value.parse().map_err(|_| USAGE)?,
            "--seconds" => seconds = value.parse().map_err(|_| USAGE)?,
            "--programs" => programs = Some(value),
            "--tools" => tools = Some(value),
            "--record" => record = value.into(),
            _ => return Err(USAGE.into()),
        }
    }
    let among = |list: Option<&String>, name| list.is_none_or(|list| list.split(',').any(|word| word == name));
    for number in 1..=trials {
        for subject in SUBJECTS.iter().filter(|subject| among(programs, subject.name)) {
            for tool in Tool::ALL.into_iter().filter(|tool| among(tools, tool.name())) {
                let made = read(&record, seconds)?;
                if of(&made, subject.name, tool).any(|trial| trial.number == number) {
                    continue;
                }
                let lacking = sources::lacking(&["afl++", "dpkg-dev"][usize::from(tool != Tool::Afl)..]);
                if !lacking.is_empty() {
                    return Err(format!("as root: apt-get install {}", lacking.join(" ")).into());
                }
                eprintln!("{}: {}, trial {number} of {trials}", subject.name, tool.name());
                let place = Place::new(subject)?;
                place.build_for(tool)?;
                let line = serde_json::to_string(&place.trial(tool, number, seconds)?)? + "\n";
                let mut file = OpenOptions::new().create(true).append(true).open(&record)?;
                file.write_all(line.as_bytes())?;
            }
        }
    }
    println!("{}", table(&read(&record, seconds)?));
    Ok(())
}

/// The trials of this length; none if there is no record yet.
fn read(record: &Path, seconds: u32) -> Result<Vec<Trial>, Box<dyn Error>> {
    let text = fs::read_to_string(record).unwrap_or_default();
    let mut trials: Vec<Trial> = text.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
    trials.retain(|trial| trial.seconds == seconds);
    Ok(trials)
}

fn of<'a>(trials: &'a [Trial], program: &'a str, tool: Tool) -> impl Iterator<Item = &'a Trial> {
    trials.iter().filter(move |t| t.program == program && t.tool == tool)
}

/// Each trial, and the ratio of the medians. The median of three lies between any two of them, so where a tool has two trials it
/// is the ratio that no third can undercut.
fn table(trials: &[Trial]) -> String {
    let mut text =
        "| program | branches | AFL++ | explore | ratio of the medians |\n|---|---:|---:|---:|---:|".to_owned();
    for name in SUBJECTS.map(|subject| subject.name) {
        let Some(any) = trials.iter().find(|trial| trial.program == name) else {
            continue;
        };
        let covered = Tool::ALL.map(|tool| of(trials, name, tool).map(|t| t.covered as f64).collect::<Vec<_>>());
        let ratio = match &covered {
            [afl, own] if afl.is_empty() || own.is_empty() => String::new(),
            [afl, own] => {
                let with =
                    |all: &[f64], third| median(all.iter().copied().chain((all.len() == 2).then_some(third)).collect());
                let least = if afl.len() == 2 || own.len() == 2 {
                    "at least "
                } else {
                    ""
                };
                format!("{least}{:.3}", with(own, 0.0) / with(afl, f64::MAX))
            }
        };
        let [afl, own] = covered.map(|all| all.iter().map(f64::to_string).collect::<Vec<_>>().join(", "));
        text += &format!("\n| {name} | {} | {afl} | {own} | {ratio} |", any.branches);
    }
    text
}
