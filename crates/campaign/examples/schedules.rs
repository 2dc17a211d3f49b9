//! Prints the schedule hashes of a program under fixed plans, to compare two builds of the runtime.
//!
//! `schedules PROGRAM [ARGUMENT…]` prints a line for each mode: without detection, with it, and directed at every pair that
//! the first runs predict. The policies are those that do not depend on where the linker puts code.

use deadheat_campaign::confirm::{Baseline, Program, Stage, StageOptions};
use deadheat_campaign::phase_one::PhaseOne;
use deadheat_campaign::search::watched::candidate_scheduling_points;
use deadheat_wire::plan::{Mode, Plan, Policy};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut words = std::env::args_os().skip(1);
    let file = words.next().ok_or("usage: schedules PROGRAM [ARGUMENT...]")?;
    let mut stage = Stage::new(Program::find(&file, words.collect())?, StageOptions::default())?;
    let baseline = Baseline::take(stage.executor(), 1, false)?;
    stage.leave_network(&baseline.run.records);
    stage.serve(&baseline.run.records);
    let hang_yields = baseline.hang_yields(&Plan::new(Mode::Schedule, Policy::Fifo));
    let mut phase = PhaseOne::default();
    phase.look(stage.executor(), hang_yields, None)?;
    let targets = candidate_scheduling_points(phase.candidates.in_order().iter().map(|candidate| &candidate.targets));
    for mode in [
        Mode::Schedule,
        Mode::Granules { per_signature: 256 },
        Mode::Confirm(targets),
    ] {
        let random = |seed, switch| Policy::Random { seed, switch };
        for policy in [Policy::Fifo, random(1, 205), random(2, 20)] {
            let run = stage.executor().run(&Plan {
                hang_yields,
                ..Plan::new(mode.clone(), policy)
            })?;
            print!("{:x?} ", run.records.schedule_hash());
        }
        println!();
    }
    Ok(())
}
