//! `cargo xtask bench select --growth`: how time and memory grow with function instances and with inputs.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::Command;

use crate::Outcome;
use crate::bench::measure;
use crate::bench::table::median;
use crate::layout::{self, part};

/// Measures and prints.
pub fn run(runs: usize) -> Outcome {
    let place = layout::target().join("bench/select/growth");
    fs::create_dir_all(&place)?;
    let mut compiler = Command::new(layout::dist().join(part::TOOL));
    compiler.args(["cc", "-g", "-O2", "-pthread", "-o", "instances"]);
    compiler.arg(layout::root().join("benches/select/instances.c"));
    if !compiler.current_dir(&place).status()?.success() {
        return Err("instances.c could not be built".into());
    }
    println!("| instances | kind | `select` s | ns for each | MB |\n|---:|---|---:|---:|---:|");
    for kind in ["plain", "locked", "signalling"] {
        for instances in [100_000, 1_000_000, 10_000_000, 30_000_000_u64] {
            let (cpu, memory) = cost(&place, "select", &format!("{kind} {instances} {}\n", u64::MAX), runs)?;
            let each = cpu * 1e9 / instances as f64;
            println!("| {instances} | {kind} | {cpu:.3} | {each:.0} | {memory:.0} |");
        }
    }
    println!("\n| inputs | command | s | ms for each | MB |\n|---:|---|---:|---:|---:|");
    for command in ["select", "detect"] {
        for inputs in [10, 100, 1000, 3000_u64] {
            let bits = |n: u64| (n + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let list: String = (0..inputs).map(|n| format!("plain 1000 {}\n", bits(n))).collect();
            let (cpu, memory) = cost(&place, command, &list, runs)?;
            let each = cpu * 1e3 / inputs as f64;
            println!("| {inputs} | `{command}` | {cpu:.2} | {each:.1} | {memory:.0} |");
        }
    }
    Ok(())
}

/// Medians of a command over these inputs, in an empty store: processor time in seconds, and MB of the largest process.
fn cost(place: &Path, command: &str, list: &str, runs: usize) -> Result<(f64, f64), Box<dyn Error>> {
    fs::write(place.join("inputs.txt"), list)?;
    let mut tool = Command::new(layout::dist().join(part::TOOL));
    tool.args([command, "-q", "-j", "1", "--inputs", "inputs.txt", "--store", "store"]);
    tool.args(["--", "./instances"]).current_dir(place);
    let sample = |_| {
        let _ = fs::remove_dir_all(place.join("store"));
        measure::run(&tool, &place.join("output"))
    };
    let samples = (0..runs).map(sample).collect::<Result<Vec<_>, _>>()?;
    let (cpu, memory) = samples.iter().map(|s| (s.cpu, s.memory)).unzip();
    Ok((median(cpu), median(memory)))
}
