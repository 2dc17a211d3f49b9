//! Which threads wake which: through condition variables, semaphores, barriers, and atomics that a loop spins on.
//!
//! Such a wake-up channel does not prove an order. Without one, though, nothing that the analysis knows of could order two accesses.

use super::calls::{CallSyncEffects, operations_with_sites, site_of_instruction};
use super::routes::ThreadCallGraph;
use crate::domain::access_path::Site;
use crate::program::subject::Cell;
use deadheat_ir::{FunctionId, Operation, Value};
use std::collections::BTreeSet;

/// The objects on which a thread waits, and those that it signals. `None` is an object that points-to does not know.
#[derive(Default)]
struct WaitsAndSignals {
    waits: BTreeSet<Option<Cell>>,
    signals: BTreeSet<Option<Cell>>,
}

/// For each pair of thread roots (kinds of thread, by start function), whether the first may wake the second, directly or through others.
pub(super) struct WakeUpMatrix(Vec<Vec<bool>>);

impl WakeUpMatrix {
    pub fn compute(calls: &CallSyncEffects<'_>, edges: &[ThreadCallGraph]) -> WakeUpMatrix {
        let ends: Vec<WaitsAndSignals> = edges
            .iter()
            .map(|edges| WaitsAndSignals::collect_for_thread(calls, edges))
            .collect();
        let row = |from: &WaitsAndSignals| ends.iter().map(|to| !from.signals.is_disjoint(&to.waits)).collect();
        let mut wakes: Vec<Vec<bool>> = ends.iter().map(row).collect();
        for through in 0..wakes.len() {
            let onwards = wakes[through].clone();
            for row in wakes.iter_mut().filter(|row| row[through]) {
                row.iter_mut().zip(&onwards).for_each(|(own, onward)| *own |= onward);
            }
        }
        WakeUpMatrix(wakes)
    }

    pub fn may_wake(&self, from: usize, to: usize) -> bool {
        self.0[from][to]
    }
}

impl WaitsAndSignals {
    fn collect_for_thread(calls: &CallSyncEffects<'_>, edges: &ThreadCallGraph) -> WaitsAndSignals {
        let mut ends = WaitsAndSignals::default();
        for function in edges.reachable_functions() {
            let cell = |address: &Value| calls.subject.aliasing.pointee(function, *address);
            for (site, operation) in operations_with_sites(function, &calls.subject.module[function]) {
                match operation {
                    Operation::Load { address, access } if access.is_atomic() || access.volatile => {
                        ends.waits.extend(is_in_spin_loop(calls, site).then(|| cell(address)));
                    }
                    Operation::Store { address, access, .. }
                    | Operation::ReadModifyWrite { address, access, .. }
                    | Operation::CompareExchange { address, access, .. }
                        if access.is_atomic() =>
                    {
                        ends.signals.insert(cell(address));
                    }
                    Operation::Call { arguments, .. } => {
                        let Some(model) = calls.library_model_at(site) else {
                            continue;
                        };
                        let semaphore = model.semaphore.as_ref().map(|semaphore| semaphore.argument);
                        let object = |argument: u16| arguments.get(usize::from(argument)).map(cell);
                        let waits = [
                            model.waits,
                            model.barrier,
                            semaphore.filter(|_| model.acquires.is_some()),
                        ];
                        let signals = [
                            model.signals,
                            model.barrier,
                            semaphore.filter(|_| model.releases.is_some()),
                        ];
                        ends.waits.extend(waits.into_iter().flatten().filter_map(object));
                        ends.signals.extend(signals.into_iter().flatten().filter_map(object));
                    }
                    _ => {}
                }
            }
        }
        ends
    }
}

/// Whether a load is in a loop that stores nothing and calls nothing but library functions.
fn is_in_spin_loop(calls: &CallSyncEffects<'_>, load: Site) -> bool {
    let function = FunctionId::new(load.function);
    let (body, shape) = (calls.enclosing_function(load), &calls.subject.shapes[function.index()]);
    let works = |at: usize| match body.instructions[at].operation {
        Operation::Store { .. } | Operation::MemoryCopy { .. } | Operation::MemoryFill { .. } => true,
        Operation::Call { callee, .. } => {
            let symbol = calls.subject.callee(callee);
            calls.library_model_at(site_of_instruction(function, at)).is_none()
                && symbol.is_none_or(|s| calls.subject.module[s].body().is_some())
        }
        _ => false,
    };
    shape.innermost[calls.block_index_of(load)].is_some_and(|own| {
        let mut instructions = shape.loops[own]
            .blocks
            .iter()
            .flat_map(|block| body.blocks[*block].range());
        !instructions.any(works)
    })
}
