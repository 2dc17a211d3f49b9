//! `cargo xtask bench`: what deadheat costs on the kernels in `benches/`, beside native and ThreadSanitizer.
//!
//! All modes of a kernel run in turn, round after round, so that a machine that grows slower meanwhile slows
//! all of them; ratios are of runs of the same round, and medians of those. The first round warms up and is
//! not counted. `cargo xtask bench select` compares detection over many inputs with and without a selection,
//! `cargo xtask bench explore` the exploration of inputs with AFL++.

mod against;
mod corpus;
mod explore;
mod kernel;
mod measure;
mod modes;
mod quick;
mod select;
mod starts;
mod table;
mod verdict;

use modes::{Role, KERNELS, Mode, Measured};
use std::fs;
use std::path::Path;

use crate::{Outcome, layout};
use kernel::Kernel;
use measure::Sample;

/// Runs of each of [`Mode::CLOSE`] in a round, in turn; the middle one counts.
const REPEATS: usize = 5;

/// Parses the arguments and measures.
pub fn run(arguments: &[String]) -> Outcome {
    if let [flag, output, program, arguments @ ..] = arguments
        && flag == measure::FLAG
    {
        return measure::child(Path::new(output), Path::new(program), arguments);
    }
    if let [name, arguments @ ..] = arguments
        && name == select::NAME
    {
        return select::run(arguments);
    }
    if let [name, arguments @ ..] = arguments
        && name == explore::NAME
    {
        return explore::run(arguments);
    }
    if let [name, arguments @ ..] = arguments
        && name == verdict::NAME
    {
        return verdict::run(arguments);
    }
    if let [name, arguments @ ..] = arguments
        && name == corpus::NAME
    {
        return corpus::run(arguments);
    }
    if let [flag, program] = arguments
        && flag == starts::FLAG
    {
        return starts::child(Path::new(program));
    }
    let usage = "usage: cargo xtask bench [--runs N] [--kernels A,B] [--against DIST]";
    let (mut runs, mut chosen, mut other) = (7, None, None);
    for option in arguments.chunks(2) {
        match option {
            [name, value] if name == "--runs" => runs = value.parse::<usize>().map_err(|_| usage)?.max(1),
            [name, value] if name == "--kernels" => chosen = Some(value.split(',').collect::<Vec<_>>()),
            [name, value] if name == "--against" => other = Some(Path::new(value)),
            _ => return Err(usage.into()),
        }
    }
    let directory = layout::target().join("bench");
    fs::create_dir_all(&directory)?;
    if let Some(other) = other {
        let names = chosen.unwrap_or_else(|| KERNELS.map(|(name, _)| name).into());
        return against::run(other, &names, runs, &directory);
    }
    let mut results = Vec::new();
    for (name, role) in KERNELS {
        if chosen.as_ref().is_none_or(|list| list.contains(&name)) {
            let kernel = Kernel::build(name, &directory)?;
            results.push(measure_kernel(name, role, &kernel, runs)?);
        }
    }
    let starts = match &chosen {
        Some(list) if !list.contains(&starts::NAME) => None,
        _ => Some(starts::measure(&directory, runs)?),
    };
    let has_kernels = !results.is_empty() || starts.is_some();
    let kernels = has_kernels.then(|| table::text(&results, starts.as_ref(), runs));
    let quick = quick::measure(&directory, chosen.as_deref(), runs)?;
    let text = Vec::from_iter(kernels.into_iter().chain(quick)).join("\n");
    println!("{text}");
    if chosen.is_none() {
        let tables = layout::target().join("bench");
        fs::create_dir_all(&tables)?;
        let file = tables.join(format!("{}.md", table::date()));
        fs::write(&file, text)?;
        eprintln!("written: {}", file.display());
    }
    Ok(())
}

fn measure_kernel(
    name: &'static str,
    role: Role,
    kernel: &Kernel,
    runs: usize,
) -> Result<Measured, Box<dyn std::error::Error>> {
    let mut measured = Measured {
        kernel: name,
        role,
        samples: Default::default(),
        granules: 0,
    };
    let mut expected = None;
    for round in 0..=runs {
        eprintln!("{name}: round {round} of {runs}");
        let mut flagged = Default::default();
        let mut samples: [Vec<Sample>; 8] = Default::default();
        let close = Mode::CLOSE.into_iter().cycle().take(REPEATS * Mode::CLOSE.len());
        for mode in close.chain(Mode::ALL.into_iter().filter(|mode| !Mode::CLOSE.contains(mode))) {
            let (sample, printed) = kernel.run(mode, &mut flagged)?;
            if *expected.get_or_insert_with(|| printed.clone()) != printed {
                return Err(format!("{name}: {} prints {printed:?}, native {expected:?}", mode.name()).into());
            }
            samples[mode as usize].push(sample);
        }
        if round > 0 {
            for (all, mut samples) in measured.samples.iter_mut().zip(samples) {
                samples.sort_by(|a, b| a.cpu.total_cmp(&b.cpu));
                all.push(samples[samples.len() / 2]);
            }
        }
        measured.granules = flagged.addresses.len();
    }
    Ok(measured)
}
