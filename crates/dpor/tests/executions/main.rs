//! The explorer against brute force, the axiomatic checker and the counts in the literature.

#[path = "../../../detect/tests/weak_memory/axioms.rs"]
mod axioms;
mod machine;
mod sequential;
mod weak;

use deadheat_dpor::{Bounds, Explorer, Progress};
use deadheat_model::weak::MemoryModel;
use machine::{Machine, Program};
use weak as execution;

type Signature = Vec<Vec<(usize, usize)>>;

fn explorer(model: MemoryModel) -> Explorer {
    Explorer::new(Bounds { model, spurious: 0 }, 1, None)
}

/// Makes the runs of one batch, and calls `visit` with each new execution. Returns whether there were any runs.
fn batch(explorer: &mut Explorer, program: &Program, mut visit: impl FnMut(&Machine<'_>)) -> bool {
    let jobs = explorer.jobs();
    for job in &jobs {
        let machine = Machine::run(program, &job.script());
        let expansion = job.expand(&machine.log);
        explorer.apply(job, &expansion);
        if expansion.is_execution() {
            visit(&machine);
        }
    }
    !jobs.is_empty()
}

fn explore(mut explorer: Explorer, program: &Program, mut visit: impl FnMut(&Machine<'_>)) -> Progress {
    while batch(&mut explorer, program, &mut visit) {}
    assert!(
        explorer.progress().is_exhaustive(),
        "{:?} in {program:?}",
        explorer.progress()
    );
    explorer.progress()
}
