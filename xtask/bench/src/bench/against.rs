//! `cargo xtask bench --against DIST`: compares the benchmark kernels under this build's runtime and under another's, in pairs of runs.

use std::fs;
use std::path::Path;

use super::kernel::Kernel;
use super::modes::Mode;
use crate::Outcome;

/// The benchmark modes in which deadheat's runtime does any work, and so the only ones in which two builds are compared.
const MODES_USING_RUNTIME: [Mode; 4] = [Mode::Phase2, Mode::Run1, Mode::Run2, Mode::First];

/// For each benchmark kernel, prints this build's CPU time relative to that of the installation `other`: the median over pairs of runs, and
/// the range.
pub fn run(other: &Path, names: &[&str], runs: usize, directory: &Path) -> Outcome {
    let of_other = directory.join("other");
    fs::create_dir_all(&of_other)?;
    println!("| kernel | {} |", MODES_USING_RUNTIME.map(Mode::name).join(" | "));
    println!("|---|{}", "---|".repeat(MODES_USING_RUNTIME.len()));
    for name in names {
        let (own, other) = (
            Kernel::build(name, directory)?,
            Kernel::build_with(other, name, &of_other)?,
        );
        let mut ratios = MODES_USING_RUNTIME.map(|_| Vec::new());
        for _ in 0..runs {
            let (mut own_flags, mut other_flags) = Default::default();
            for (mode, ratios) in MODES_USING_RUNTIME.into_iter().zip(&mut ratios) {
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
