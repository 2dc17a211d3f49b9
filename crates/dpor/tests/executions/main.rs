//! The explorer against brute force, the axiomatic checker and the counts in the literature.

#[path = "../../../detect/tests/weak_memory/axioms.rs"]
mod axioms;
mod machine;
mod sequential;
mod weak;

use deadheat_dpor::{DporExplorer, EnumerationBounds, Progress};
use deadheat_model::weak::MemoryModel;
use machine::{Machine, Program};
use weak as execution;

type Signature = Vec<Vec<(usize, usize)>>;

fn explorer(model: MemoryModel) -> DporExplorer {
    DporExplorer::new(EnumerationBounds { model, spurious: 0 }, 1, None)
}

/// Makes the runs of one batch, and calls `visit` with each new execution. Returns whether there were any runs.
fn batch(explorer: &mut DporExplorer, program: &Program, mut visit: impl FnMut(&Machine<'_>)) -> bool {
    let jobs = explorer.next_job_batch();
    for job in &jobs {
        let machine = Machine::run(program, &job.build_run_script());
        let expansion = job.analyse_run_log(&machine.log);
        explorer.apply_job_result(job, &expansion);
        if expansion.is_new_execution() {
            visit(&machine);
        }
    }
    !jobs.is_empty()
}

fn explore(mut explorer: DporExplorer, program: &Program, mut visit: impl FnMut(&Machine<'_>)) -> Progress {
    while batch(&mut explorer, program, &mut visit) {}
    assert!(
        explorer.progress().is_exhaustive(),
        "{:?} in {program:?}",
        explorer.progress()
    );
    explorer.progress()
}
