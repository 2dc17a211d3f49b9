//! `cargo xtask bench explore --concrete`: what the symbolic flavour costs where nothing is symbolic, on the kernels.

use std::fs;

use crate::bench::kernel::Kernel;
use crate::bench::table::median;
use crate::bench::modes::{KERNELS, Mode, Role};
use crate::{Outcome, layout};

const ROUNDS: usize = 3;

/// Measures and prints.
pub fn run() -> Outcome {
    let place = layout::target().join("bench/explore/concrete");
    fs::create_dir_all(&place)?;
    println!("| kernel | processor time by that of native on one core |\n|---|---:|");
    let mut logarithms = Vec::new();
    for (name, _) in KERNELS.iter().filter(|(_, role)| *role != Role::Lock) {
        let kernel = Kernel::build(name, &place)?;
        let flavour = kernel.flavour()?;
        let mut ratios = Vec::new();
        for _ in 0..ROUNDS {
            let (native, expected) = kernel.run(Mode::OneCore, &mut Default::default())?;
            let (traced, printed) = kernel.run_traced(&flavour)?;
            if printed != expected {
                return Err(format!("{name}: the flavour printed {printed:?}, not {expected:?}").into());
            }
            ratios.push(traced.cpu / native.cpu);
        }
        let ratio = median(ratios);
        println!("| {name} | {ratio:.1} |");
        logarithms.push(ratio.ln());
    }
    let mean = logarithms.iter().sum::<f64>() / logarithms.len() as f64;
    println!("| geometric mean | {:.1} |", mean.exp());
    Ok(())
}
