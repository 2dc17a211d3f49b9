//! `cargo xtask bench --against DIST`: compares the benchmark kernels under this build's runtime and under another's, in pairs of runs.

use std::fs;
use std::path::Path;

use super::kernel::Kernel;
use super::modes::Mode;
use crate::Outcome;

/// The modes in which the runtime does any work.
const MODES: [Mode; 4] = [Mode::Phase2, Mode::Run1, Mode::Run2, Mode::First];

/// Prints this build's CPU time relative to the other's: the median of the pairs, and their range.
pub fn run(other: &Path, names: &[&str], runs: usize, directory: &Path) -> Outcome {
    let of_other = directory.join("other");
    fs::create_dir_all(&of_other)?;
    println!("| kernel | {} |", MODES.map(Mode::name).join(" | "));
    println!("|---|{}", "---|".repeat(MODES.len()));
    for name in names {
        let (own, other) = (
            Kernel::build(name, directory)?,
            Kernel::build_with(other, name, &of_other)?,
        );
        let mut ratios = MODES.map(|_| Vec::new());
        for _ in 0..runs {
            let (mut own_flags, mut other_flags) = Default::default();
            for (mode, ratios) in MODES.into_iter().zip(&mut ratios) {
                ratios.push(own.run(mode, &mut own_flags)?.0.cpu / other.run(mode, &mut other_flags)?.0.cpu);
            }
        }
        let cells = ratios.map(|mut ratios| {
            ratios.sort_by(f64::total_cmp);
            format!("{:.2} ({:.2} to {:.2})", ratios[runs / 2], ratios[0], ratios[runs - 1])
        });
        println!("| {name} | {} |", cells.join(" | "));
    }
    Ok(())
}
