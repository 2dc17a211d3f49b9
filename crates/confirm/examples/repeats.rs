//! Whether a seed decides a run: `repeats RUNS PROGRAM ARGS` runs a program so often under one random schedule, with atomics
//! and loops watched, and fails unless all runs end and have one schedule hash.

use deadheat_confirm::{Baseline, Program, Stage, StageOptions};
use deadheat_wire::plan::{Plan, Policy};
use std::collections::BTreeMap;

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
    // How many runs had each hash; the switches of the first.
    let mut schedules = BTreeMap::new();
    for _ in 0..runs {
        let records = stage.executor().run(&plan)?.records;
        let hash = records.schedule_hash().ok_or("a run did not end")?;
        schedules.entry(hash).or_insert((0, records.switches.to_vec())).0 += 1;
    }
    match &Vec::from_iter(schedules.into_values())[..] {
        [] => {}
        [(_, switches)] => println!("{runs} runs, one schedule of {} switches", switches.len()),
        several @ [(_, one), (_, other), ..] => {
            let counts: Vec<u32> = several.iter().map(|(count, _)| *count).collect();
            let apart = one.iter().zip(other).find(|(one, other)| one != other);
            return Err(
                format!("{runs} runs, schedules with {counts:?} of them; two first differ in {apart:?}").into(),
            );
        }
    }
    Ok(())
}
