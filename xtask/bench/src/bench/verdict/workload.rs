//! Measured runs of a program in its working directory: a hunt, or a run under ThreadSanitizer.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use super::cpu_time::{self, CommandResourceUsage};
use super::{BenchResult, VerdictBenchOptions, recreate_empty_directory};
use crate::real::hunt::Report;

/// The time limit that `deadheat hunt` has by default.
const DEFAULT_HUNT_TIME_LIMIT: Duration = Duration::from_secs(60);

/// The arguments, environment and directory with which a benchmarked program is run.
pub struct Workload<'a> {
    pub arguments: &'a [&'a str],
    pub environment: &'a [(&'a str, &'a str)],
    /// The directory that holds the working directory `run`, and the logs, stores and reports.
    pub directory: PathBuf,
}

/// The resource usage and the report of a finished hunt.
pub struct MeasuredHunt {
    pub usage: CommandResourceUsage,
    pub report: Report,
}

impl MeasuredHunt {
    /// Whether `deadheat hunt` finished before its default time limit.
    pub fn finished_before_time_limit(&self) -> bool {
        self.usage.wall < DEFAULT_HUNT_TIME_LIMIT
    }
}

impl Workload<'_> {
    pub fn working_directory(&self) -> PathBuf {
        self.directory.join("run")
    }

    /// The `deadheat hunt` command for a program with this workload.
    pub fn hunt_command(&self, options: &VerdictBenchOptions, program: &Path, hunt_options: &[&str]) -> Command {
        let mut command = Command::new(options.deadheat_executable());
        command.arg("hunt").args(hunt_options).args(&options.extra_hunt_options);
        command.arg("--").arg(program);
        self.apply_args_env_and_directory(&mut command);
        command
    }

    /// Runs and measures `deadheat hunt` on the program, with an empty store of results. The store, the report and the log stay in the
    /// directory `name`.
    pub fn run_and_measure_hunt(
        &self,
        options: &VerdictBenchOptions,
        program: &Path,
        name: &str,
        hunt_options: &[&str],
    ) -> BenchResult<MeasuredHunt> {
        let results = self.directory.join(name);
        recreate_empty_directory(&results)?;
        let [store, report, log] = ["store", "report.json", "log"].map(|file| results.join(file));
        let (store_path, report_path) = (store.to_string_lossy(), report.to_string_lossy());
        let mut all = vec!["--format", "json", "--store", &store_path, "--output", &report_path];
        all.extend(hunt_options);
        let usage = measure_with_output_logged(&mut self.hunt_command(options, program, &all), &log)?;
        let json = fs::read_to_string(&report).unwrap_or_default();
        let failed = |error| format!("{error}; the hunt ended with {}, see {}", usage.status, log.display());
        let report = Report::read(&json).map_err(failed)?;
        Ok(MeasuredHunt { usage, report })
    }

    /// Runs a program that was built with ThreadSanitizer.
    pub fn run_under_tsan(&self, program: &Path, tsan_options: &str) -> BenchResult<CommandResourceUsage> {
        let mut command = Command::new(program);
        self.apply_args_env_and_directory(&mut command);
        measure_with_output_logged(command.env("TSAN_OPTIONS", tsan_options), &self.tsan_log_path())
    }

    /// The path of the file with the output of the last run under ThreadSanitizer.
    pub fn tsan_log_path(&self) -> PathBuf {
        self.directory.join("tsan.log")
    }

    fn apply_args_env_and_directory(&self, command: &mut Command) {
        command.args(self.arguments).envs(self.environment.iter().copied());
        command.current_dir(self.working_directory());
    }
}

fn measure_with_output_logged(command: &mut Command, log: &Path) -> BenchResult<CommandResourceUsage> {
    let file = File::create(log)?;
    cpu_time::run_and_measure_cpu_time(command.stdout(file.try_clone()?).stderr(file))
}
