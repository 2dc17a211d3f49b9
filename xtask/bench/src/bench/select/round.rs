//! One round of a program: its suite run plainly, measured, and detected and hunted in, guided and fully.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

use super::subjects::Subject;
use crate::bench::measure;
use crate::real::steps::{self, Bench};

/// What a report says.
#[derive(Deserialize, Serialize)]
pub struct Report {
    pub findings: Vec<Finding>,
    pub stats: Stats,
}

/// Of all inputs together.
#[derive(Deserialize, Serialize)]
pub struct Stats {
    pub runs: u64,
    pub schedules: u64,
    /// Each as often as it went to the judge.
    pub candidates: u64,
    pub detecting_seconds: f64,
}

/// A place in the source.
#[derive(Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub function: String,
    pub line: u32,
}

/// A candidate or a bad end.
#[derive(Deserialize, Serialize)]
pub struct Finding {
    pub fingerprint: String,
    pub verdict: String,
    pub accesses: Vec<Place>,
    pub input: Option<Named>,
    /// The other inputs under which it is predicted.
    #[serde(default)]
    pub inputs: Vec<String>,
}

/// An input.
#[derive(Deserialize, Serialize)]
pub struct Named {
    pub id: String,
}

/// What a selection says.
#[derive(Deserialize, Serialize)]
pub struct Selection {
    #[serde(deserialize_with = "count", rename(serialize = "pair_count"), alias = "pair_count")]
    pub pairs: usize,
    pub inputs: Vec<Input>,
}

/// The length of a list, or that number as it was kept.
fn count<'de, D: serde::Deserializer<'de>>(from: D) -> Result<usize, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Many {
        Number(usize),
        List(Vec<IgnoredAny>),
    }
    Ok(match Many::deserialize(from)? {
        Many::Number(number) => number,
        Many::List(list) => list.len(),
    })
}

/// An input of a selection.
#[derive(Deserialize, Serialize)]
pub struct Input {
    pub id: String,
    pub functions: u64,
    pub chosen: Option<u32>,
    pub watched: Vec<u32>,
}

/// A command of the tool: its processor time in seconds, and what it said.
#[derive(Deserialize, Serialize)]
pub struct Timed<T> {
    pub cpu: f64,
    pub said: T,
}

/// A command where `select` guides, measuring apart, and under every input in all functions.
#[derive(Deserialize, Serialize)]
pub struct Both {
    pub guided: Timed<Report>,
    pub full: Timed<Report>,
}

/// What a round gave.
#[derive(Deserialize, Serialize)]
pub struct Round {
    /// Seconds of the inputs without the tool.
    pub plain: f64,
    /// In an empty store.
    pub select: Timed<Selection>,
    pub detect: Both,
    pub hunt: Both,
    /// Seconds of the long inputs without the tool, and of their measuring in an empty store.
    pub long: [f64; 2],
}

impl Round {
    /// Runs all commands.
    pub fn make(short: &Suite, long: &Suite) -> Result<Round, Box<dyn Error>> {
        let both = |command: &[&str]| -> Result<_, Box<dyn Error>> {
            short.empty_store();
            let full = short.tool(&[command, &["--no-select"]].concat())?;
            short.empty_store();
            let select = short.tool::<Selection>(&["select"])?;
            let guided = short.tool(command)?;
            Ok((select, Both { guided, full }))
        };
        let plain = short.plain()?;
        let (select, detect) = both(&["detect"])?;
        // With this budget no clock decides anything.
        let hunt = format!("hunt --suspected --budget 1000m --tries {0} --walks {0}", short.tries);
        let (_, hunt) = both(&hunt.split(' ').collect::<Vec<_>>())?;
        long.empty_store();
        Ok(Round {
            plain,
            select,
            detect,
            hunt,
            long: [long.plain()?, long.tool::<IgnoredAny>(&["select"])?.cpu],
        })
    }
}

/// A program's inputs at one size, ready to run.
pub struct Suite {
    tool: PathBuf,
    program: PathBuf,
    lines: Vec<String>,
    tries: u32,
    directory: PathBuf,
}

impl Suite {
    /// Makes it in the directory of this name. Plain runs have files of their own, since they change them.
    pub fn make(subject: &Subject, bench: &Bench<'_>, size: u32, name: &str) -> Result<Suite, Box<dyn Error>> {
        let common = subject.common.replace("SIZE", &size.to_string());
        let suite = Suite {
            tool: bench.tool.to_owned(),
            program: bench.directory.join("built").join(bench.program.file),
            lines: subject.inputs.lines().map(|own| format!("{common} {own}")).collect(),
            tries: subject.tries,
            directory: bench.directory.join(name),
        };
        let _ = fs::remove_dir_all(&suite.directory);
        let environment = vec![
            ("INPUT", bench.input.to_owned()),
            ("PROGRAM", suite.program.clone()),
            ("SIZE", size.to_string().into()),
        ];
        for tree in ["work", "plain"].map(|name| suite.directory.join(name)) {
            fs::create_dir_all(&tree)?;
            steps::run(&tree, &environment, subject.setup, "setup")?;
        }
        fs::write(suite.at("inputs.txt"), suite.lines.join("\n") + "\n")?;
        Ok(suite)
    }

    fn at(&self, name: impl AsRef<Path>) -> PathBuf {
        self.directory.join(name)
    }

    fn empty_store(&self) {
        let _ = fs::remove_dir_all(self.at("store"));
    }

    /// Status 1 tells of a bug that showed by chance.
    fn plain(&self) -> Result<f64, Box<dyn Error>> {
        let lines = self
            .lines
            .iter()
            .map(|line| format!("\"$0\" {line} > /dev/null 2>&1 || [ $? = 1 ]\n"));
        let mut shell = Command::new("sh");
        shell.arg("-ec").arg(lines.collect::<String>()).arg(&self.program);
        Ok(measure::run(shell.current_dir(self.at("plain")), &self.at("output"))?.cpu)
    }

    fn tool<T: DeserializeOwned>(&self, arguments: &[&str]) -> Result<Timed<T>, Box<dyn Error>> {
        let report = self.at("report.json");
        let mut command = Command::new("sh");
        // Status 1 tells of findings.
        command.args(["-c", "\"$0\" \"$@\" || [ $? = 1 ]"]).arg(&self.tool);
        command.args(arguments).args(["-q", "-j", "1", "--format", "json"]);
        command.arg("-o").arg(&report);
        command.arg("--inputs").arg(self.at("inputs.txt"));
        command.arg("--store").arg(self.at("store"));
        command.arg("--").arg(&self.program).current_dir(self.at("work"));
        let cpu = measure::run(&command, &self.at("output"))?.cpu;
        let said = serde_json::from_slice(&fs::read(report)?)?;
        Ok(Timed { cpu, said })
    }
}
