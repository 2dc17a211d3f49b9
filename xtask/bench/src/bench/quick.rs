//! Compares the total cost of `deadheat hunt --effort quick` with ThreadSanitizer's, on one core, in programs that mostly synchronise.

use std::error::Error;
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::measure::{self, Sample};
use super::starts::CORE;
use super::table::median;
use super::verdict::RUST_TSAN_FLAGS;
use crate::layout::{self, part};
use crate::process;

/// The median measurements of one program: one row of the table.
struct ProgramCostComparison {
    name: String,
    /// The CPU seconds under ThreadSanitizer and under deadheat. `memory` has the peak memory in the same order.
    cpu: [f64; 2],
    memory: [f64; 2],
    /// The median, over all rounds, of deadheat's CPU time divided by ThreadSanitizer's.
    ratio: f64,
}

/// Measures the chosen programs (or all) under ThreadSanitizer and under `deadheat hunt --effort quick`. Returns the table of results, or
/// `None` if no program was measured.
pub fn measure(directory: &Path, chosen: Option<&[&str]>, runs: usize) -> Result<Option<String>, Box<dyn Error>> {
    let entries = fs::read_dir(layout::root().join("benches/synchronising"))?;
    let mut sources = entries
        .map(|entry| Ok(entry?.path()))
        .collect::<std::io::Result<Vec<PathBuf>>>()?;
    sources.sort();
    let mut rows = Vec::new();
    for source in &sources {
        let name = source.file_stem().unwrap_or_default().to_string_lossy();
        if chosen.is_none_or(|names| names.contains(&&*name)) {
            rows.push(measure_under_both_tools(&name, source, directory, runs)?);
        }
    }
    Ok((!rows.is_empty()).then(|| format_comparison_table(&rows)))
}

fn measure_under_both_tools(
    name: &str,
    source: &Path,
    directory: &Path,
    runs: usize,
) -> Result<ProgramCostComparison, Box<dyn Error>> {
    let [tsan, deadheat, store, output] =
        ["tsan", "deadheat", "store", "output"].map(|end| directory.join(format!("{name}.{end}")));
    build_for_tsan_and_deadheat(source, &tsan, &deadheat)?;
    let [mut under_tsan, mut hunt] = [tsan, layout::dist().join(part::TOOL)].map(|program| {
        let mut command = Command::new("taskset");
        command.args(["-c", CORE]).arg(program);
        command
    });
    hunt.args(["hunt", "--effort", "quick", "--quiet", "--store"])
        .arg(&store)
        .arg("--")
        .arg(&deadheat);
    // ThreadSanitizer does not see Rust's standard library, and the time of its false reports is not to count.
    under_tsan.env("TSAN_OPTIONS", "report_bugs=0");
    let mut rounds: Vec<[Sample; 2]> = Vec::new();
    for round in 0..=runs {
        eprintln!("{name}: round {round} of {runs}");
        let _ = fs::remove_dir_all(&store);
        let samples = [measure::run(&under_tsan, &output)?, measure::run(&hunt, &output)?];
        rounds.extend((round > 0).then_some(samples));
    }
    let middle = |of: &dyn Fn(&[Sample; 2]) -> f64| median(rounds.iter().map(of).collect());
    Ok(ProgramCostComparison {
        name: name.into(),
        cpu: [0, 1].map(|tool| middle(&|round| round[tool].cpu)),
        memory: [0, 1].map(|tool| middle(&|round| round[tool].memory)),
        ratio: middle(&|[tsan, deadheat]| deadheat.cpu / tsan.cpu),
    })
}

fn build_for_tsan_and_deadheat(source: &Path, tsan: &Path, deadheat: &Path) -> Result<(), String> {
    let (compiler, driver, flags, sanitizer) = match source.extension().and_then(|extension| extension.to_str()) {
        Some("rs") => ("rustc", "rustc", "--edition=2021 -O", RUST_TSAN_FLAGS),
        Some("cpp") => ("clang++-22", "c++", "-std=c++20 -O2 -pthread", "-fsanitize=thread"),
        _ => ("clang-22", "cc", "-O2 -pthread", "-fsanitize=thread"),
    };
    let (mut theirs, mut ours) = (Command::new(compiler), Command::new(layout::dist().join(part::TOOL)));
    theirs.env("RUSTC_BOOTSTRAP", "1").args(sanitizer.split_whitespace());
    ours.arg(driver);
    for (mut command, program) in [(theirs, tsan), (ours, deadheat)] {
        process::run(
            command
                .args(flags.split(' '))
                .arg("-g")
                .arg(source)
                .arg("-o")
                .arg(program),
        )?;
    }
    Ok(())
}

fn format_comparison_table(rows: &[ProgramCostComparison]) -> String {
    let mut text = "| program | TSan, s | `--effort quick`, s | ratio | TSan, MB | deadheat, MB |\n|---|---:|---:|---:|---:|---:|\n".to_owned();
    for ProgramCostComparison {
        name,
        cpu,
        memory,
        ratio,
    } in rows
    {
        let _ = writeln!(
            text,
            "| {name} | {:.2} | {:.2} | {ratio:.2} | {:.0} | {:.0} |",
            cpu[0], cpu[1], memory[0], memory[1]
        );
    }
    let mean = rows.iter().map(|row| row.ratio.ln()).sum::<f64>() / rows.len() as f64;
    text + &format!("| geometric mean | | | {:.2} | | |\n", mean.exp())
}
