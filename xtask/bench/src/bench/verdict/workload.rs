//! Measured runs of a program in its working directory: a hunt, or a run under ThreadSanitizer.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use super::cpu_time::{self, Usage};
use super::{Fallible, Options, empty_directory};
use crate::real::hunt::Report;

/// The time limit of a default hunt.
const DEFAULT_BUDGET: Duration = Duration::from_secs(60);

/// How a program is run.
pub struct Workload<'a> {
    pub arguments: &'a [&'a str],
    pub environment: &'a [(&'a str, &'a str)],
    /// The directory that holds the working directory `run`, and the logs, stores and reports.
    pub directory: PathBuf,
}

/// The resource usage and the report of a finished hunt.
pub struct Hunt {
    pub usage: Usage,
    pub report: Report,
}

impl Hunt {
    /// Whether the hunt ended before the default budget did.
    pub fn ended_by_itself(&self) -> bool {
        self.usage.wall < DEFAULT_BUDGET
    }
}

impl Workload<'_> {
    pub fn working_directory(&self) -> PathBuf {
        self.directory.join("run")
    }

    /// The `deadheat hunt` command for a program with this workload.
    pub fn hunt_command(&self, options: &Options, program: &Path, hunt_options: &[&str]) -> Command {
        let mut command = Command::new(options.tool());
        command.arg("hunt").args(hunt_options).args(&options.hunt);
        command.arg("--").arg(program);
        self.add_arguments(&mut command);
        command
    }

    /// Hunts with a fresh store. The store, the report and the log stay in the directory `name`.
    pub fn hunt(&self, options: &Options, program: &Path, name: &str, hunt_options: &[&str]) -> Fallible<Hunt> {
        let results = self.directory.join(name);
        empty_directory(&results)?;
        let [store, report, log] = ["store", "report.json", "log"].map(|file| results.join(file));
        let (store_path, report_path) = (store.to_string_lossy(), report.to_string_lossy());
        let mut all = vec!["--format", "json", "--store", &store_path, "--output", &report_path];
        all.extend(hunt_options);
        let usage = logged(&mut self.hunt_command(options, program, &all), &log)?;
        let json = fs::read_to_string(&report).unwrap_or_default();
        let failed = |error| format!("{error}; the hunt ended with {}, see {}", usage.status, log.display());
        let report = Report::read(&json).map_err(failed)?;
        Ok(Hunt { usage, report })
    }

    /// Runs a program that was built with ThreadSanitizer.
    pub fn run_sanitized(&self, program: &Path, tsan_options: &str) -> Fallible<Usage> {
        let mut command = Command::new(program);
        self.add_arguments(&mut command);
        logged(command.env("TSAN_OPTIONS", tsan_options), &self.sanitizer_log())
    }

    /// The path of the file with the output of the last run under ThreadSanitizer.
    pub fn sanitizer_log(&self) -> PathBuf {
        self.directory.join("tsan.log")
    }

    fn add_arguments(&self, command: &mut Command) {
        command.args(self.arguments).envs(self.environment.iter().copied());
        command.current_dir(self.working_directory());
    }
}

fn logged(command: &mut Command, log: &Path) -> Fallible<Usage> {
    let file = File::create(log)?;
    cpu_time::measure(command.stdout(file.try_clone()?).stderr(file))
}
