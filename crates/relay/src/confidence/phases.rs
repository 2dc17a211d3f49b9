//! Finds the code of a creating thread during which the created thread is surely running.
//!
//! The main analysis knows where a thread *may* run. It keeps a thread alive if it cannot match the join, and from the second iteration of
//! a loop on. Here any join that may refer to the thread ends it, and back edges are ignored. So set-up code, lazy initialisation and code
//! after such a join never count as concurrent with the thread.

use super::calls::{CallSyncEffects, site_of_instruction};
use super::routes::ThreadCallGraph;
use crate::domain::access_path::Site;
use deadheat_ir::{FunctionId, Terminator};
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;

/// The maximum number of rounds that propagate thread creations and joins to their callers.
const MAX_PROPAGATION_ROUNDS: usize = 12;

/// Whether the created thread has been started or joined since the current function was entered. Merging paths takes the maximum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ChildThreadPhase {
    #[default]
    Unchanged,
    Started,
    Joined,
}

impl ChildThreadPhase {
    /// Whether the created thread is running in this phase, given whether it was running at the entry of the current function.
    pub fn is_thread_running(self, at_entry: bool) -> bool {
        self == ChildThreadPhase::Started || self == ChildThreadPhase::Unchanged && at_entry
    }

    fn followed_by(self, next: ChildThreadPhase) -> ChildThreadPhase {
        if next == ChildThreadPhase::Unchanged {
            self
        } else {
            next
        }
    }
}

#[derive(Default)]
pub(super) struct ChildThreadPhases {
    /// For each function that creates the thread or joins any thread: whether the thread has been started or joined at each instruction,
    /// and last at the return.
    by_instruction: FxHashMap<FunctionId, Vec<ChildThreadPhase>>,
    /// The loops, as function and loop number, whose next iteration may begin after the thread's creation and before any join.
    creating_loops: BTreeSet<(u32, usize)>,
}

impl ChildThreadPhases {
    /// Computes where the thread started at `creation` is running. `edges` are the calls of the creating thread.
    pub fn compute(calls: &CallSyncEffects<'_>, edges: &ThreadCallGraph, creation: Site) -> ChildThreadPhases {
        let mut phases = ChildThreadPhases::default();
        let joins = |function: &FunctionId| {
            let mut sites =
                (0..calls.subject.module[*function].instructions.len()).map(|at| site_of_instruction(*function, at));
            sites.any(|site| calls.library_model_at(site).is_some_and(|model| model.joins.is_some()))
        };
        let mut due: BTreeSet<FunctionId> = edges.all_functions().filter(joins).collect();
        due.insert(FunctionId::new(creation.function));
        for _ in 0..MAX_PROPAGATION_ROUNDS {
            for function in std::mem::take(&mut due) {
                let (before, all) = (
                    phases.phase_at_return(function),
                    phases.compute_function_phases(calls, edges, creation, function),
                );
                phases.by_instruction.insert(function, all);
                if phases.phase_at_return(function) != before {
                    due.extend(edges.callers_of(function));
                }
            }
        }
        phases
    }

    pub fn phase_at(&self, site: Site) -> ChildThreadPhase {
        let phases = self.by_instruction.get(&FunctionId::new(site.function));
        phases.map_or(ChildThreadPhase::Unchanged, |phases| phases[site.instruction as usize])
    }

    /// Whether an instruction is in a loop that starts the thread and repeats while it runs.
    pub fn is_in_creating_loop(&self, calls: &CallSyncEffects<'_>, at: Site) -> bool {
        let own = calls.subject.shapes[at.function as usize].innermost[calls.block_index_of(at)];
        own.is_some_and(|own| self.creating_loops.contains(&(at.function, own)))
            && self.phase_at(at) != ChildThreadPhase::Joined
    }

    fn phase_at_return(&self, function: FunctionId) -> ChildThreadPhase {
        self.by_instruction
            .get(&function)
            .and_then(|all| all.last().copied())
            .unwrap_or_default()
    }

    fn compute_function_phases(
        &mut self,
        calls: &CallSyncEffects<'_>,
        edges: &ThreadCallGraph,
        creation: Site,
        function: FunctionId,
    ) -> Vec<ChildThreadPhase> {
        let (body, shape) = (&calls.subject.module[function], &calls.subject.shapes[function.index()]);
        let count = body.instructions.len();
        let mut events = vec![ChildThreadPhase::Unchanged; count];
        for edge in edges.calls_from(function) {
            let event = &mut events[edge.site.instruction as usize];
            *event = self.phase_at_return(edge.callee).max(*event);
        }
        for (at, event) in events.iter_mut().enumerate() {
            if site_of_instruction(function, at) == creation {
                *event = ChildThreadPhase::Started;
            } else if calls
                .library_model_at(site_of_instruction(function, at))
                .is_some_and(|model| model.joins.is_some())
                && !is_join_of_other_thread(calls, function, at, creation)
            {
                *event = ChildThreadPhase::Joined;
            }
        }
        // A loop that both joins and creates replaces finished threads, while the others run on.
        let innermost = |at: usize| shape.innermost[calls.block_index_of(site_of_instruction(function, at))];
        let creates = |at: usize| {
            calls
                .library_model_at(site_of_instruction(function, at))
                .is_some_and(|model| model.creates.is_some())
        };
        let creating: Vec<usize> = (0..count)
            .filter(|at| events[*at] == ChildThreadPhase::Started || creates(*at))
            .filter_map(innermost)
            .collect();
        for (at, event) in events.iter_mut().enumerate() {
            if *event == ChildThreadPhase::Joined && innermost(at).is_some_and(|own| creating.contains(&own)) {
                *event = ChildThreadPhase::Unchanged;
            }
        }
        let of_loop = |blocks: &[usize]| {
            let instructions = blocks.iter().flat_map(|block| body.blocks[*block].range());
            instructions.map(|at| events[at]).max().unwrap_or_default()
        };
        let loops: Vec<ChildThreadPhase> = shape.loops.iter().map(|each| of_loop(&each.blocks)).collect();
        let (mut entries, mut phases) = (
            vec![ChildThreadPhase::Unchanged; body.blocks.len()],
            vec![ChildThreadPhase::Unchanged; count + 1],
        );
        // Unlike the phases, this holds if it does on any path.
        let mut is_unjoined = vec![false; body.blocks.len()];
        self.creating_loops.retain(|(own, _)| *own != function.number());
        for number in &shape.order {
            let (block, mut phase) = (&body.blocks[*number], entries[*number]);
            for at in block.range() {
                phases[at] = phase;
                phase = phase.followed_by(events[at]);
            }
            if matches!(block.terminator, Terminator::Return(_)) {
                phases[count] = phase.max(phases[count]);
            }
            for next in block.terminator.successors().map(|next| next.index()) {
                let after = shape
                    .left(*number, next)
                    .fold(phase, |phase, left| phase.followed_by(loops[left]));
                entries[next] = after.max(entries[next]);
                let passed = block
                    .range()
                    .map(|at| events[at])
                    .chain(shape.left(*number, next).map(|left| loops[left]));
                let runs = passed.fold(is_unjoined[*number], |runs, event| event.is_thread_running(runs));
                is_unjoined[next] |= runs;
                if runs
                    && shape.is_back_edge(*number, next)
                    && let Some(own) = shape.innermost[next]
                {
                    self.creating_loops.insert((function.number(), own));
                }
            }
        }
        phases
    }
}

/// Whether a join surely waits for a different thread than the one started at `creation`: it reads its handle from another location than
/// that call writes.
fn is_join_of_other_thread(calls: &CallSyncEffects<'_>, function: FunctionId, at: usize, creation: Site) -> bool {
    let (read, own) = (
        calls.subject.handle_read(function, at),
        calls.subject.handle_place(creation),
    );
    read.zip(own).is_some_and(|(read, own)| read != own)
}
