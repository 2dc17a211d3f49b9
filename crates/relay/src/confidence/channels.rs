//! Which threads wake which: through condition variables, semaphores, barriers, and atomics that a loop spins on.
//!
//! Such a wake-up channel does not prove an order. Without one, though, nothing that the analysis knows of could order two accesses.

use super::calls::{Calls, operations, site};
use super::routes::Edges;
use crate::domain::access_path::Site;
use crate::program::subject::Cell;
use deadheat_ir::{FunctionId, Operation, Value};
use std::collections::BTreeSet;

/// The objects on which a thread waits, and those that it signals. `None` is an object that points-to does not know.
#[derive(Default)]
struct Ends {
    waits: BTreeSet<Option<Cell>>,
    signals: BTreeSet<Option<Cell>>,
}

/// For each pair of thread roots, whether the first may wake the second, directly or through others.
pub(super) struct Channels(Vec<Vec<bool>>);

impl Channels {
    pub fn of(calls: &Calls<'_>, edges: &[Edges]) -> Channels {
        let ends: Vec<Ends> = edges.iter().map(|edges| Ends::of(calls, edges)).collect();
        let row = |from: &Ends| ends.iter().map(|to| !from.signals.is_disjoint(&to.waits)).collect();
        let mut wakes: Vec<Vec<bool>> = ends.iter().map(row).collect();
        for through in 0..wakes.len() {
            let onwards = wakes[through].clone();
            for row in wakes.iter_mut().filter(|row| row[through]) {
                row.iter_mut().zip(&onwards).for_each(|(own, onward)| *own |= onward);
            }
        }
        Channels(wakes)
    }

    pub fn wakes(&self, from: usize, to: usize) -> bool {
        self.0[from][to]
    }
}

impl Ends {
    fn of(calls: &Calls<'_>, edges: &Edges) -> Ends {
        let mut ends = Ends::default();
        for function in edges.reached() {
            let cell = |address: &Value| calls.subject.aliasing.pointee(function, *address);
            for (site, operation) in operations(function, &calls.subject.module[function]) {
                match operation {
                    Operation::Load { address, access } if access.is_atomic() || access.volatile => {
                        ends.waits.extend(spins(calls, site).then(|| cell(address)));
                    }
                    Operation::Store { address, access, .. }
                    | Operation::ReadModifyWrite { address, access, .. }
                    | Operation::CompareExchange { address, access, .. }
                        if access.is_atomic() =>
                    {
                        ends.signals.insert(cell(address));
                    }
                    Operation::Call { arguments, .. } => {
                        let Some(model) = calls.model(site) else { continue };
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
fn spins(calls: &Calls<'_>, load: Site) -> bool {
    let function = FunctionId::new(load.function);
    let (body, shape) = (calls.body(load), &calls.subject.shapes[function.index()]);
    let works = |at: usize| match body.instructions[at].operation {
        Operation::Store { .. } | Operation::MemoryCopy { .. } | Operation::MemoryFill { .. } => true,
        Operation::Call { callee, .. } => {
            let symbol = calls.subject.callee(callee);
            calls.model(site(function, at)).is_none() && symbol.is_none_or(|s| calls.subject.module[s].body().is_some())
        }
        _ => false,
    };
    shape.innermost[calls.block(load)].is_some_and(|own| {
        let mut instructions = shape.loops[own]
            .blocks
            .iter()
            .flat_map(|block| body.blocks[*block].range());
        !instructions.any(works)
    })
}
