//! Whether a seed decides a run: `repeats RUNS PROGRAM ARGS` runs a program so often under one random schedule, with atomics
//! and loops watched, and fails unless all runs end and have one schedule hash.

use deadheat_confirm::{Baseline, Program, Stage, StageOptions};
use deadheat_wire::plan::{Plan, Policy};
use std::collections::BTreeSet;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut words = std::env::args_os().skip(1);
    let usage = "usage: repeats RUNS PROGRAM ARGS";
    let runs: u32 = words.next().and_then(|n| n.to_str()?.parse().ok()).ok_or(usage)?;
    let program = Program::find(&words.next().ok_or(usage)?, words.collect())?;
    let stage = Stage::new(program, StageOptions::default())?;
    let policy = Policy::Random { seed: 1, switch: 205 };
    let plan = Plan {
        policy,
        ..Baseline::plan()
    };
    let mut schedules = BTreeSet::new();
    for _ in 0..runs {
        let records = stage.run(&plan)?.records;
        let hash = records.schedule_hash().ok_or("a run did not end")?;
        schedules.insert((hash, records.switches.len()));
    }
    match Vec::from_iter(schedules)[..] {
        [(_, switches)] => println!("{runs} runs, one schedule of {switches} switches"),
        ref several => return Err(format!("{runs} runs, {} schedules", several.len()).into()),
    }
    Ok(())
}
