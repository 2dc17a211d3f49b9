//! Measures hunts of real programs against runs under ThreadSanitizer, and prints their table.

use std::path::PathBuf;

use super::build::Workspace;
use super::link::Toolchain;
use super::subjects::{Origin, Subject};
use super::workload::{Hunt, Workload};
use super::{Fallible, Options, empty_directory, median, print_header, yes_or_no};
use crate::real::steps;

/// A default hunt may cost this many runs under ThreadSanitizer, or [`MINIMUM_BOUND`] if that is more.
const BOUND_IN_TSAN_RUNS: f64 = 20.0;
/// The CPU seconds that a default hunt may always cost, however short a run under ThreadSanitizer is.
const MINIMUM_BOUND: f64 = 3.0;
const TSAN_REPETITIONS: usize = 3;
/// ThreadSanitizer's exit status after a report.
const TSAN_REPORTED: i32 = 66;

/// A benchmarked program that is linked with the runtime under test.
struct Linked<'a> {
    options: &'a Options,
    subject: &'a Subject,
    workspace: Workspace<'a>,
    workload: Workload<'a>,
    program: PathBuf,
}

impl<'a> Linked<'a> {
    fn new(options: &'a Options, subject: &'a Subject) -> Fallible<Linked<'a>> {
        let workspace = Workspace::open(subject, &options.cache)?;
        let program = workspace.linked(Toolchain::Deadheat(&options.dist))?;
        let workload = Workload {
            arguments: subject.task.arguments,
            environment: subject.program.environment,
            directory: options.cache.join("work").join(&subject.name),
        };
        Ok(Linked {
            options,
            subject,
            workspace,
            workload,
            program,
        })
    }

    /// Makes a fresh working directory with the input.
    fn set_up(&self) -> Fallible<()> {
        let directory = self.workload.working_directory();
        empty_directory(&directory)?;
        let input = self.workload.directory.join("input.bin");
        if !input.exists() {
            std::fs::write(&input, steps::input(steps::INPUT_BYTES))?;
        }
        let environment = vec![("INPUT", input), ("PROGRAM", self.program.clone())];
        steps::run(&directory, &environment, self.subject.task.setup, "setup")?;
        Ok(())
    }

    /// The median CPU seconds of a run under ThreadSanitizer.
    fn baseline(&self) -> Fallible<f64> {
        let program = self.workspace.linked(Toolchain::ThreadSanitizer)?;
        // Printing reports that are not races would inflate the baseline. Those on Rust are false, since its standard
        // library is not instrumented.
        let tsan_options = match self.subject.origin {
            Origin::Crate => "report_bugs=0",
            Origin::Debian => "report_thread_leaks=0",
        };
        let mut samples = Vec::new();
        for _ in 0..TSAN_REPETITIONS {
            self.set_up()?;
            let usage = self.workload.run_sanitized(&program, tsan_options)?;
            let log = self.workload.sanitizer_log();
            let reported = usage.status.code() == Some(TSAN_REPORTED)
                || String::from_utf8_lossy(&std::fs::read(&log)?).contains("WARNING: ThreadSanitizer");
            if !usage.status.success() && !reported {
                return Err(format!("the TSan run failed ({}), see {}", usage.status, log.display()).into());
            }
            samples.push(usage.cpu);
        }
        Ok(median(samples).ok_or("no TSan run")?)
    }

    fn hunt(&self) -> Fallible<Hunt> {
        self.set_up()?;
        self.workload.hunt(self.options, &self.program, "default", &[])
    }
}

/// Links each subject and passes it to `row`. Returns the number of errors.
fn each(options: &Options, subjects: &[&Subject], mut row: impl FnMut(&Linked) -> Fallible<()>) -> usize {
    let mut errors = 0;
    for subject in subjects {
        if let Err(error) = Linked::new(options, subject).and_then(|linked| row(&linked)) {
            println!("| {} | error: {error} |", subject.name);
            errors += 1;
        }
    }
    errors
}

/// Links each program and prints the shell command that hunts it, without measuring anything. Returns the number of errors.
pub fn link_only(options: &Options, subjects: &[&Subject]) -> usize {
    each(options, subjects, |linked| {
        linked.set_up()?;
        println!("{:?}", linked.workload.hunt_command(options, &linked.program, &[]));
        Ok(())
    })
}

/// Prints the table of unmodified programs. Returns the number of errors.
pub fn unmodified(options: &Options, subjects: &[&Subject]) -> usize {
    if subjects.is_empty() {
        return 0;
    }
    print_header(&[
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
    let errors = each(options, subjects, |linked| {
        let tsan = linked.baseline()?;
        let hunt = linked.hunt()?;
        let (cpu, report, race_in) = (hunt.usage.cpu, &hunt.report, linked.subject.race_in);
        let bound = (BOUND_IN_TSAN_RUNS * tsan).max(MINIMUM_BOUND);
        let missed = !race_in.is_empty() && !report.shows(race_in);
        let holds = report.complete() == Some(true) && hunt.ended_by_itself() && cpu <= bound && !missed;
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
