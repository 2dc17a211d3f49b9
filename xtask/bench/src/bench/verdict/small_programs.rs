//! The table of single-file programs that state their expected result, each hunted with several seeds.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::expectation::Expectation;
use super::link::{Driver, Link, Toolchain, run_quietly};
use super::workload::Workload;
use super::{Fallible, Options, empty_directory, median, print_header, yes_or_no};

/// The distance between the seeds of two hunts. It must be large, since run n of a hunt uses the hunt's seed plus n.
const SEED_DISTANCE: u64 = 1_000_000;

/// A source file at one optimisation level.
struct Program<'a> {
    source: &'a Path,
    driver: Driver,
    level: u8,
    expectation: &'a Expectation,
}

impl Program<'_> {
    fn name(&self) -> String {
        let file = self.source.file_name().unwrap_or_default();
        format!("{}-O{}", file.display(), self.level)
    }

    /// The program, freshly linked. It is compiled first unless the cache has objects of the same source text.
    fn linked(&self, options: &Options, directory: &Path) -> Fallible<PathBuf> {
        let toolchain = Toolchain::Deadheat(&options.dist);
        let [tree, saved, compiled] = ["tree", "objects", "compiled-source"].map(|name| directory.join(name));
        let text = fs::read(self.source)?;
        if !Link::is_saved(&saved) || fs::read(&compiled).ok().as_ref() != Some(&text) {
            empty_directory(&tree)?;
            self.compile(options, &tree)?.save(&tree, &saved)?;
            fs::write(compiled, text)?;
        }
        let program = directory.join("program");
        Link::repeat(&saved, toolchain, &program)?;
        Ok(program)
    }

    fn compile(&self, options: &Options, tree: &Path) -> Fallible<Link> {
        let flags = &self.expectation.flags;
        if self.driver == Driver::Rust {
            let mut rustc = Command::new(options.tool());
            rustc.args(["rustc", "-g", "--edition", "2021", "-Csave-temps", "-o", "program"]);
            rustc.args(["--print", "link-args", &format!("-Copt-level={}", self.level)]);
            rustc.stdout(fs::File::create(tree.join("link.record"))?);
            run_quietly(rustc.args(flags).arg(self.source).current_dir(tree))?;
            return Link::from_rustc(&fs::read_to_string(tree.join("link.record"))?, tree);
        }
        let mut compiler = Command::new(Toolchain::Deadheat(&options.dist).program(self.driver));
        compiler.args(["-g", &format!("-O{}", self.level), "-pthread", "-c", "-o", "program.o"]);
        compiler.args((self.driver == Driver::Cxx).then_some("-std=c++20"));
        run_quietly(compiler.args(flags).arg(self.source).current_dir(tree))?;
        let arguments = ["-pthread", "program.o", "-o", "program"].map(str::to_owned);
        Ok(Link {
            directory: tree.to_owned(),
            driver: self.driver,
            arguments: [&arguments[..], flags].concat(),
        })
    }

    /// Prints the program's row, and returns whether every seed met the expectation.
    fn row(&self, options: &Options) -> Fallible<bool> {
        let workload = Workload {
            arguments: &[],
            environment: &[("RUST_BACKTRACE", "0")],
            directory: options.cache.join("small").join(self.name()),
        };
        let program = self.linked(options, &workload.directory)?;
        empty_directory(&workload.working_directory())?;
        if options.link_only {
            println!("{:?}", workload.hunt_command(options, &program, &[]));
            return Ok(true);
        }
        let expectation = self.expectation;
        let (mut expected, mut in_bound, mut complete) = (0, 0, 0);
        let (mut cpu, mut runs) = (Vec::new(), Vec::new());
        for index in 0..options.seeds {
            let seed = (options.first_seed + index * SEED_DISTANCE).to_string();
            let hunt = workload.hunt(options, &program, &format!("seed-{seed}"), &["--seed", &seed])?;
            let findings: Vec<(&str, &str)> = hunt.report.real().collect();
            let unsettled = expectation.settled && hunt.report.inconclusive() > 0;
            expected += u64::from(expectation.accepts(&findings) && !unsettled);
            let within = |bound| hunt.ended_by_itself() && hunt.usage.cpu <= bound;
            in_bound += u64::from(expectation.cpu.is_none_or(within));
            complete += u64::from(hunt.report.complete() == Some(true));
            cpu.push(hunt.usage.cpu);
            runs.push(hunt.report.runs() as f64);
        }
        let holds = expected == options.seeds && in_bound == options.seeds;
        let maximum = cpu.iter().copied().fold(0.0, f64::max);
        println!(
            "| {} | {expected} | {in_bound} | {complete} | {:.2} | {maximum:.2} | {} | {} | {} |",
            self.name(),
            median(cpu).unwrap_or_default(),
            expectation.cpu.map_or("none".to_owned(), |bound| bound.to_string()),
            median(runs).unwrap_or_default(),
            yes_or_no(holds),
        );
        Ok(holds)
    }
}

/// Prints the table for the programs in a directory. Returns the number of errors.
pub fn table(options: &Options, directory: &Path) -> Fallible<usize> {
    let entries = fs::read_dir(directory).map_err(|error| format!("{}: {error}", directory.display()))?;
    let mut sources: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    sources.sort();
    if !options.link_only {
        print_header(&[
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
        let (driver, levels): (Driver, &[u8]) = match source.extension().and_then(|ending| ending.to_str()) {
            Some("c") => (Driver::C, &[1]),
            Some("cc" | "cpp") => (Driver::Cxx, &[1]),
            Some("rs") => (Driver::Rust, &[1, 0]),
            _ => continue,
        };
        let file = source.file_name().unwrap_or_default().to_string_lossy();
        if !options.names.is_empty() && !options.names.iter().any(|name| file.contains(name)) {
            continue;
        }
        let parsed = Expectation::parse(&fs::read_to_string(source)?);
        let Some(expectation) = &parsed.map_err(|error| format!("{file}: {error}"))? else {
            eprintln!("{file} is skipped: its first line has no EXPECT");
            continue;
        };
        for &level in levels {
            let program = Program {
                source,
                driver,
                level,
                expectation,
            };
            rows += 1;
            match program.row(options) {
                Ok(holds) => held += usize::from(holds),
                Err(error) => {
                    println!("| {} | error: {error} |", program.name());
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
