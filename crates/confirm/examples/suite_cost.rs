//! The fixed cost of a test: `suite_cost RUNS PROGRAM ARGUMENT...` makes one test of each argument, whose words are split
//! at spaces. Each test gets a stage with one detection run and then a second stage with `RUNS` runs. It prints the
//! milliseconds of processor time for each test: the tool's, then that of its children.

use deadheat_confirm::{Program, Stage, StageOptions};
use deadheat_wire::plan::{Mode, Plan, Policy, Targets};
use std::sync::Arc;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [runs, program, tests @ ..] = &words[..] else {
        return Err("usage: suite_cost RUNS PROGRAM ARGUMENT...".into());
    };
    let runs: u64 = runs.parse()?;
    let options = StageOptions {
        host: Some(Arc::default()),
        ..StageOptions::default()
    };
    for test in tests {
        let program = Program::find(program.as_ref(), test.split(' ').map(Into::into).collect())?;
        let detection = Plan::new(Mode::Granules { per_signature: 16 }, Policy::Fifo);
        let first = Stage::new(program.clone(), options.clone())?
            .executor()
            .run(&detection)?
            .records;
        if runs == 0 {
            continue;
        }
        let mut stage = Stage::new(program, options.clone())?;
        stage.know_modules(&first.modules);
        stage.leave_network(&first);
        stage.serve(&first);
        for seed in 1..=runs {
            let targets = Targets {
                lock_order: true,
                atomics: true,
                ..Targets::default()
            };
            stage
                .executor()
                .run(&Plan::new(Mode::Confirm(targets), Policy::Random { seed, switch: 205 }))?;
        }
    }
    // A server's time counts once it has ended.
    drop(options);
    let text = std::fs::read_to_string("/proc/self/stat")?;
    let (_, fields) = text.rsplit_once(") ").ok_or("the kernel's table has another form")?;
    let ticks = fields.split(' ').skip(11).take(4).map(str::parse);
    let ticks = ticks.collect::<Result<Vec<f64>, _>>()?;
    let each = |ticks: &[f64]| ticks.iter().sum::<f64>() * 10.0 / tests.len() as f64;
    println!("{:.2} {:.2}", each(&ticks[..2]), each(&ticks[2..]));
    Ok(())
}
