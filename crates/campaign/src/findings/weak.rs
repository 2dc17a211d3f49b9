//! Describes the stale reads of a weak-memory run, with variable names and source locations.

use crate::findings::describe::{Described, Names};
use crate::program::context::Context;
use deadheat_confirm::Proof;
use deadheat_model::ObjectId;
use deadheat_report::object_name::Name;
use deadheat_report::weak::{Change, Operation, StaleRead, WeakMemory};
use deadheat_wire::weak::AtomicOperation;

/// The maximum number of stale reads that a finding lists.
const MAX_LISTED_STALE_READS: usize = 16;

impl Names<'_> {
    /// Describes the stale reads in the run that reproduced a finding, and the stronger memory orderings that would prevent them. `None` if
    /// the run has no stale read and no spurious failure of a compare-exchange.
    pub fn weak_memory(&mut self, shown: &Proof) -> Option<WeakMemory> {
        let records = &shown.run.records;
        let weak = records.weak.as_ref().filter(|weak| !weak.reads.is_empty())?;
        let context = Context::of(records, 0);
        let mut described = self.of(&context);
        let reads = weak.reads.iter().take(MAX_LISTED_STALE_READS).map(|read| StaleRead {
            variable: atomic_variable_name(&mut described, read.load.address, shown),
            load: describe_atomic_operation(&mut described, &read.load),
            missed: read
                .missed
                .as_ref()
                .map(|store| describe_atomic_operation(&mut described, store)),
            value: read.value,
            newest: read.newest,
        });
        let stale_reads = reads.collect();
        let mut strengthening: Vec<Change> = Vec::new();
        for (of, order) in &records.strengthening {
            let (operation, to) = (describe_atomic_operation(&mut described, of), (*order).into());
            match strengthening
                .iter_mut()
                .find(|known| known.operation.is_same_in_source(&operation))
            {
                Some(known) => known.to = known.to.max(to),
                None => strengthening.push(Change { operation, to }),
            }
        }
        strengthening.sort_by_key(|change| change.operation.source_frame().map(|at| (at.file.clone(), at.line)));
        Some(WeakMemory {
            stale_reads,
            on_x86: weak.on_x86,
            tested: !strengthening.is_empty(),
            strengthening,
        })
    }
}

/// The name of the atomic variable at `address`. One that is on a stack can be named only from the steps of a trace.
fn atomic_variable_name(described: &mut Described<'_>, address: u64, shown: &Proof) -> Name {
    let mut steps = shown.story.iter().flat_map(|story| &story.steps);
    match steps.find(|step| step.access.is_some_and(|access| access.bytes.start == address)) {
        Some(step) => described.name(address, &step.memory),
        None => described.named(ObjectId { address, generation: 0 }),
    }
}

fn describe_atomic_operation(described: &mut Described<'_>, operation: &AtomicOperation) -> Operation {
    Operation {
        thread: operation.thread.0,
        action: operation.action.into(),
        ordering: operation.order.into(),
        stack: described.stack(&operation.stack, true),
    }
}
