//! Schedules to the first failure under one policy at a time, on the engine that a hunt uses.
//!
//! `baselines TRIALS SCHEDULES PROGRAM [ARGUMENT…]` prints a line for each policy, with the number of the first schedule
//! that failed in each trial, or `-`. Scheduling points are synchronisation and the statements of all pairs that phase 1
//! predicts; its runs are not counted.

use deadheat_campaign::confirm::baseline::FIFO_RUNS;
use deadheat_campaign::confirm::candidate::Rules;
use deadheat_campaign::confirm::{Baseline, Outcome, Program, Stage, StageOptions};
use deadheat_campaign::phase_one::PhaseOne;
use deadheat_campaign::search::summary;
use deadheat_campaign::search::watched::watched;
use deadheat_planner::policies::Policies;
use deadheat_wire::plan::{Mode, Plan, Policy};

const USAGE: &str = "usage: baselines TRIALS SCHEDULES PROGRAM [ARGUMENT...]";

/// The policy of the schedule with a number.
type Numbered = fn(&Policies, u32) -> Policy;

const POLICIES: [(&str, Numbered); 7] = [
    ("PCT", Policies::pct),
    ("POS", Policies::pos),
    ("random", |policies, number| policies.random(number, 1024)),
    ("walk", |policies, number| policies.random(number, 205)),
    ("SURW", Policies::surw),
    ("overtaken", |policies, number| policies.overtaken(number, Vec::new())),
    ("stale", Policies::stale),
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [trials, schedules, program, arguments @ ..] = &words[..] else {
        return Err(USAGE.into());
    };
    let (trials, schedules): (u64, u32) = (trials.parse()?, schedules.parse()?);
    let program = Program::find(program.as_ref(), arguments.iter().map(Into::into).collect())?;
    let mut stage = Stage::new(program, StageOptions::default())?;
    let baseline = Baseline::take(stage.executor(), FIFO_RUNS)?;
    stage.leave_network(&baseline.run.records);
    stage.serve(&baseline.run.records);
    let rules = Rules::new(0);
    let hang_yields = baseline.hang_yields(&rules.plan);
    let mut phase = PhaseOne::default();
    phase.look(stage.executor(), hang_yields, Some(rules.seed))?;
    let mode = Mode::Confirm(watched(phase.candidates.in_order().iter().map(|c| &c.targets)));
    let run = |policy| {
        stage.executor().run(&Plan {
            hang_yields,
            ..Plan::new(mode.clone(), policy)
        })
    };
    let ordinary = summary::of(&run(Policy::Fifo)?).thread_steps;
    for (name, policy) in POLICIES {
        print!("{name}");
        for trial in 1..=trials {
            let policies = Policies::new(trial << 32, rules.switch, &ordinary);
            let mut first = None;
            for number in 1..=schedules {
                if baseline.is_failure(&Outcome::of(&run(policy(&policies, number))?)) {
                    first = Some(number);
                    break;
                }
            }
            print!(" {}", first.map_or("-".into(), |number| number.to_string()));
        }
        println!();
    }
    Ok(())
}
