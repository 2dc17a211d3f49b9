//! The table of single-file programs that state their expected result, each hunted with several seeds.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::expectation::ExpectedHuntResult;
use super::link::{InstrumentingToolchain, LinkDriverLanguage, ProgramLinkCommand, run_quietly};
use super::workload::Workload;
use super::{
    BenchResult, VerdictBenchOptions, median, print_markdown_table_header, recreate_empty_directory, yes_or_no,
};

/// The distance between the seeds of two `deadheat hunt` commands. It must be large, since the n-th run of one command uses that command's
/// seed plus n.
const DISTANCE_BETWEEN_SEEDS: u64 = 1_000_000;

/// A single-file benchmark program at one optimisation level, with its expected result.
struct SingleFileProgram<'a> {
    source: &'a Path,
    driver: LinkDriverLanguage,
    level: u8,
    expectation: &'a ExpectedHuntResult,
}

impl SingleFileProgram<'_> {
    fn name_with_opt_level(&self) -> String {
        let file = self.source.file_name().unwrap_or_default();
        format!("{}-O{}", file.display(), self.level)
    }

    /// Links the program afresh, and returns its path. It is compiled first unless the cache has object files of the same source text.
    fn relink_program(&self, options: &VerdictBenchOptions, directory: &Path) -> BenchResult<PathBuf> {
        let toolchain = InstrumentingToolchain::Deadheat(&options.dist);
        let [tree, saved, compiled] = ["tree", "objects", "compiled-source"].map(|name| directory.join(name));
        let text = fs::read(self.source)?;
        if !ProgramLinkCommand::is_saved_in(&saved) || fs::read(&compiled).ok().as_ref() != Some(&text) {
            recreate_empty_directory(&tree)?;
            self.compile_to_objects(options, &tree)?
                .save_with_input_files(&tree, &saved)?;
            fs::write(compiled, text)?;
        }
        let program = directory.join("program");
        ProgramLinkCommand::rerun_saved_link(&saved, toolchain, &program)?;
        Ok(program)
    }

    fn compile_to_objects(&self, options: &VerdictBenchOptions, tree: &Path) -> BenchResult<ProgramLinkCommand> {
        let flags = &self.expectation.flags;
        if self.driver == LinkDriverLanguage::Rust {
            let mut rustc = Command::new(options.deadheat_executable());
            rustc.args(["rustc", "-g", "--edition", "2021", "-Csave-temps", "-o", "program"]);
            rustc.args(["--print", "link-args", &format!("-Copt-level={}", self.level)]);
            rustc.stdout(fs::File::create(tree.join("link.record"))?);
            run_quietly(rustc.args(flags).arg(self.source).current_dir(tree))?;
            return ProgramLinkCommand::from_rustc_link_args(&fs::read_to_string(tree.join("link.record"))?, tree);
        }
        let mut compiler =
            Command::new(InstrumentingToolchain::Deadheat(&options.dist).compiler_executable(self.driver));
        compiler.args(["-g", &format!("-O{}", self.level), "-pthread", "-c", "-o", "program.o"]);
        compiler.args((self.driver == LinkDriverLanguage::Cxx).then_some("-std=c++20"));
        run_quietly(compiler.args(flags).arg(self.source).current_dir(tree))?;
        let arguments = ["-pthread", "program.o", "-o", "program"].map(str::to_owned);
        Ok(ProgramLinkCommand {
            directory: tree.to_owned(),
            driver: self.driver,
            arguments: [&arguments[..], flags].concat(),
        })
    }

    /// Runs `deadheat hunt` on the program with each seed, and prints its table row. Returns whether every seed gave the expected result.
    fn hunt_and_print_row(&self, options: &VerdictBenchOptions) -> BenchResult<bool> {
        let workload = Workload {
            arguments: &[],
            environment: &[("RUST_BACKTRACE", "0")],
            directory: options.cache.join("small").join(self.name_with_opt_level()),
        };
        let program = self.relink_program(options, &workload.directory)?;
        recreate_empty_directory(&workload.working_directory())?;
        if options.link_only {
            println!("{:?}", workload.hunt_command(options, &program, &[]));
            return Ok(true);
        }
        let expectation = self.expectation;
        let (mut expected, mut in_bound, mut complete) = (0, 0, 0);
        let (mut cpu, mut runs) = (Vec::new(), Vec::new());
        for index in 0..options.seeds {
            let seed = (options.first_seed + index * DISTANCE_BETWEEN_SEEDS).to_string();
            let hunt = workload.run_and_measure_hunt(options, &program, &format!("seed-{seed}"), &["--seed", &seed])?;
            let findings: Vec<(&str, &str)> = hunt.report.real().collect();
            let unsettled = expectation.forbids_inconclusive_runs && hunt.report.inconclusive() > 0;
            expected += u64::from(expectation.is_met_by_findings(&findings) && !unsettled);
            let within = |bound| hunt.finished_before_time_limit() && hunt.usage.cpu <= bound;
            in_bound += u64::from(expectation.cpu.is_none_or(within));
            complete += u64::from(hunt.report.complete() == Some(true));
            cpu.push(hunt.usage.cpu);
            runs.push(hunt.report.runs() as f64);
        }
        let holds = expected == options.seeds && in_bound == options.seeds;
        let maximum = cpu.iter().copied().fold(0.0, f64::max);
        println!(
            "| {} | {expected} | {in_bound} | {complete} | {:.2} | {maximum:.2} | {} | {} | {} |",
            self.name_with_opt_level(),
            median(cpu).unwrap_or_default(),
            expectation.cpu.map_or("none".to_owned(), |bound| bound.to_string()),
            median(runs).unwrap_or_default(),
            yes_or_no(holds),
        );
        Ok(holds)
    }
}

/// Runs `deadheat hunt` on the single-file programs in a directory, and prints the table of results. Returns the number of errors.
pub fn hunt_all_and_print_table(options: &VerdictBenchOptions, directory: &Path) -> BenchResult<usize> {
    let entries = fs::read_dir(directory).map_err(|error| format!("{}: {error}", directory.display()))?;
    let mut sources: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    sources.sort();
    if !options.link_only {
        print_markdown_table_header(&[
            "program",
            "as expected",
            "within bound",
            "complete",
            "median s",
            "maximum s",
            "bound s",
            "median runs",
            "holds",
        ]);
    }
    let (mut rows, mut held, mut errors) = (0, 0, 0);
    for source in &sources {
        let (driver, levels): (LinkDriverLanguage, &[u8]) = match source.extension().and_then(|ending| ending.to_str())
        {
            Some("c") => (LinkDriverLanguage::C, &[1]),
            Some("cc" | "cpp") => (LinkDriverLanguage::Cxx, &[1]),
            Some("rs") => (LinkDriverLanguage::Rust, &[1, 0]),
            _ => continue,
        };
        let file = source.file_name().unwrap_or_default().to_string_lossy();
        if !options.names.is_empty() && !options.names.iter().any(|name| file.contains(name)) {
            continue;
        }
        let parsed = ExpectedHuntResult::parse_from_first_line(&fs::read_to_string(source)?);
        let Some(expectation) = &parsed.map_err(|error| format!("{file}: {error}"))? else {
            eprintln!("{file} is skipped: its first line has no EXPECT");
            continue;
        };
        for &level in levels {
            let program = SingleFileProgram {
                source,
                driver,
                level,
                expectation,
            };
            rows += 1;
            match program.hunt_and_print_row(options) {
                Ok(holds) => held += usize::from(holds),
                Err(error) => {
                    println!("| {} | error: {error} |", program.name_with_opt_level());
                    errors += 1;
                }
            }
        }
    }
    if !options.link_only {
        println!("\n{held} of {rows} hold on {0} seeds of {0}.", options.seeds);
    }
    Ok(errors)
}
