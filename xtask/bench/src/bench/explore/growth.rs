//! `cargo xtask bench explore --growth`: what an input costs by the length of its path and by its symbolic bytes.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::Command;

use crate::bench::measure;
use crate::bench::table::median;
use crate::layout::{self, part};
use crate::{Outcome, process};

/// Inputs beside the first.
const FURTHER: u32 = 16;
const RUNS: usize = 3;

/// Measures and prints.
pub fn run() -> Outcome {
    let place = layout::target().join("bench/explore/growth");
    fs::create_dir_all(&place)?;
    println!(
        "| bytes | branches on the path | first input, ms | each further one, ms | MB |\n|---:|---:|---:|---:|---:|"
    );
    let steps = [128, 512, 2048, 8192, 32_000];
    let bytes_alone = steps.map(|bytes| (bytes, 128));
    let branches_alone = steps.map(|branches| (128, branches));
    let both = steps.map(|both| (both, both));
    for &(bytes, branches) in bytes_alone.iter().chain(&branches_alone[1..]).chain(&both[1..]) {
        let mut compiler = Command::new(layout::dist().join(part::TOOL));
        compiler.args(["cc", "-g", "-O1", "-o", "path", &format!("-DBRANCHES={branches}")]);
        process::run(
            compiler
                .arg(layout::root().join("benches/explore/path.c"))
                .current_dir(&place),
        )?;
        fs::write(place.join("in"), "b".repeat(bytes))?;
        let (first, _) = cost(&place, 1)?;
        let (all, memory) = cost(&place, 1 + FURTHER)?;
        let each = (all - first) / f64::from(FURTHER);
        println!("| {bytes} | {branches} | {first:.0} | {each:.1} | {memory:.0} |");
    }
    Ok(())
}

/// Medians of an exploration of so many inputs: processor time in milliseconds, and MB of the largest process.
fn cost(place: &Path, inputs: u32) -> Result<(f64, f64), Box<dyn Error>> {
    let mut tool = Command::new(layout::dist().join(part::TOOL));
    tool.args(["explore", "--anew", "-q", "-j", "1", "--stdin", "in", "--most-inputs"]);
    tool.args([&inputs.to_string(), "--", "./path"]).current_dir(place);
    let samples = (0..=RUNS).map(|_| measure::run(&tool, &place.join("output")));
    // The first makes the symbolic flavour.
    let samples = samples.collect::<Result<Vec<_>, _>>()?.split_off(1);
    let (cpu, memory) = samples.iter().map(|s| (s.cpu * 1e3, s.memory)).unzip();
    Ok((median(cpu), median(memory)))
}
