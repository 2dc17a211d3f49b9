//! Measures hunts of real programs against runs under ThreadSanitizer, and prints their table.

use std::path::PathBuf;

use super::build::LockedProgramCacheDir;
use super::link::InstrumentingToolchain;
use super::subjects::{BenchmarkedProgram, ProgramSourceOrigin};
use super::workload::{MeasuredHunt, Workload};
use super::{
    BenchResult, VerdictBenchOptions, median, print_markdown_table_header, recreate_empty_directory, yes_or_no,
};
use crate::real::steps;

/// The CPU time of `deadheat hunt` with default options may be this many times that of one run under ThreadSanitizer, or [`MIN_HUNT_CPU_LIMIT_SECONDS`]
/// seconds if that is more.
const MAX_HUNT_COST_IN_TSAN_RUNS: f64 = 20.0;
/// The CPU seconds that a default hunt may always cost, however short a run under ThreadSanitizer is.
const MIN_HUNT_CPU_LIMIT_SECONDS: f64 = 3.0;
const TSAN_REPETITIONS: usize = 3;
/// ThreadSanitizer's exit status after a report.
const TSAN_REPORT_EXIT_CODE: i32 = 66;

/// A benchmarked program that is linked with the runtime under test.
struct LinkedBenchmarkProgram<'a> {
    options: &'a VerdictBenchOptions,
    subject: &'a BenchmarkedProgram,
    workspace: LockedProgramCacheDir<'a>,
    workload: Workload<'a>,
    program: PathBuf,
}

impl<'a> LinkedBenchmarkProgram<'a> {
    fn new(
        options: &'a VerdictBenchOptions,
        subject: &'a BenchmarkedProgram,
    ) -> BenchResult<LinkedBenchmarkProgram<'a>> {
        let workspace = LockedProgramCacheDir::create_and_lock(subject, &options.cache)?;
        let program = workspace.relink_program(InstrumentingToolchain::Deadheat(&options.dist))?;
        let workload = Workload {
            arguments: subject.task.arguments,
            environment: subject.program.environment,
            directory: options.cache.join("work").join(&subject.name),
        };
        Ok(LinkedBenchmarkProgram {
            options,
            subject,
            workspace,
            workload,
            program,
        })
    }

    /// Makes a fresh working directory with the input.
    fn set_up_working_directory(&self) -> BenchResult<()> {
        let directory = self.workload.working_directory();
        recreate_empty_directory(&directory)?;
        let input = self.workload.directory.join("input.bin");
        if !input.exists() {
            std::fs::write(&input, steps::input(steps::INPUT_BYTES))?;
        }
        let environment = vec![("INPUT", input), ("PROGRAM", self.program.clone())];
        steps::run(&directory, &environment, self.subject.task.setup, "setup")?;
        Ok(())
    }

    /// The median CPU seconds of a run under ThreadSanitizer.
    fn median_tsan_cpu_seconds(&self) -> BenchResult<f64> {
        let program = self.workspace.relink_program(InstrumentingToolchain::ThreadSanitizer)?;
        // Printing reports that are not races would inflate the baseline. Those on Rust are false, since its standard
        // library is not instrumented.
        let tsan_options = match self.subject.origin {
            ProgramSourceOrigin::Crate => "report_bugs=0",
            ProgramSourceOrigin::Debian => "report_thread_leaks=0",
        };
        let mut samples = Vec::new();
        for _ in 0..TSAN_REPETITIONS {
            self.set_up_working_directory()?;
            let usage = self.workload.run_under_tsan(&program, tsan_options)?;
            let log = self.workload.tsan_log_path();
            let reported = usage.status.code() == Some(TSAN_REPORT_EXIT_CODE)
                || String::from_utf8_lossy(&std::fs::read(&log)?).contains("WARNING: ThreadSanitizer");
            if !usage.status.success() && !reported {
                return Err(format!("the TSan run failed ({}), see {}", usage.status, log.display()).into());
            }
            samples.push(usage.cpu);
        }
        Ok(median(samples).ok_or("no TSan run")?)
    }

    fn run_default_hunt(&self) -> BenchResult<MeasuredHunt> {
        self.set_up_working_directory()?;
        self.workload
            .run_and_measure_hunt(self.options, &self.program, "default", &[])
    }
}

/// Links each benchmarked program and passes it to `row`, which prints its table row. Returns the number of programs for which that failed.
fn for_each_linked_program(
    options: &VerdictBenchOptions,
    subjects: &[&BenchmarkedProgram],
    mut row: impl FnMut(&LinkedBenchmarkProgram) -> BenchResult<()>,
) -> usize {
    let mut errors = 0;
    for subject in subjects {
        if let Err(error) = LinkedBenchmarkProgram::new(options, subject).and_then(|linked| row(&linked)) {
            println!("| {} | error: {error} |", subject.name);
            errors += 1;
        }
    }
    errors
}

/// Links each program and prints the shell command that hunts it, without measuring anything. Returns the number of errors.
pub fn link_and_print_commands(options: &VerdictBenchOptions, subjects: &[&BenchmarkedProgram]) -> usize {
    for_each_linked_program(options, subjects, |linked| {
        linked.set_up_working_directory()?;
        println!("{:?}", linked.workload.hunt_command(options, &linked.program, &[]));
        Ok(())
    })
}

/// Measures `deadheat hunt` and ThreadSanitizer on each of these real programs, and prints the table of results. Returns the number of
/// errors.
pub fn measure_and_print_table(options: &VerdictBenchOptions, subjects: &[&BenchmarkedProgram]) -> usize {
    if subjects.is_empty() {
        return 0;
    }
    print_markdown_table_header(&[
        "program",
        "TSan s",
        "hunt s",
        "TSan runs",
        "bound s",
        "complete",
        "runs",
        "real",
        "holds",
    ]);
    let mut held = 0;
    let errors = for_each_linked_program(options, subjects, |linked| {
        let tsan = linked.median_tsan_cpu_seconds()?;
        let hunt = linked.run_default_hunt()?;
        let (cpu, report, race_in) = (hunt.usage.cpu, &hunt.report, linked.subject.race_in);
        let bound = (MAX_HUNT_COST_IN_TSAN_RUNS * tsan).max(MIN_HUNT_CPU_LIMIT_SECONDS);
        let missed = !race_in.is_empty() && !report.shows(race_in);
        let holds = report.complete() == Some(true) && hunt.finished_before_time_limit() && cpu <= bound && !missed;
        held += usize::from(holds);
        println!(
            "| {} | {tsan:.3} | {cpu:.2} | {:.1} | {bound:.1} | {} | {} | {}{} | {} |",
            linked.subject.name,
            cpu / tsan,
            report.complete().map_or("not reported", yes_or_no),
            report.runs(),
            report.real().count(),
            if missed { ", known race missed" } else { "" },
            yes_or_no(holds),
        );
        Ok(())
    });
    println!("\n{held} of {} are complete within the bound.\n", subjects.len());
    errors
}
