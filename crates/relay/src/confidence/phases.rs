//! Finds the code of a creating thread during which the created thread is surely running.
//!
//! The main analysis knows where a thread *may* run. It keeps a thread alive if it cannot match the join, and from the second iteration of
//! a loop on. Here any join that may refer to the thread ends it, and back edges are ignored. So set-up code, lazy initialisation and code
//! after such a join never count as concurrent with the thread.

use super::calls::{Calls, site};
use super::routes::Edges;
use crate::domain::access_path::Site;
use deadheat_ir::{FunctionId, Terminator};
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;

/// The maximum number of rounds that propagate thread creations and joins to their callers.
const ROUNDS: usize = 12;

/// Whether the created thread has been started or joined since the current function was entered. Merging paths takes the maximum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    #[default]
    Unchanged,
    Started,
    Joined,
}

impl Phase {
    /// Whether the thread runs, given whether it did at the function's entry.
    pub fn runs(self, at_entry: bool) -> bool {
        self == Phase::Started || self == Phase::Unchanged && at_entry
    }

    fn then(self, next: Phase) -> Phase {
        if next == Phase::Unchanged { self } else { next }
    }
}

#[derive(Default)]
pub(super) struct Phases {
    /// For each function that creates the thread or joins any thread, the phase at each instruction, followed by the phase at the return.
    by_instruction: FxHashMap<FunctionId, Vec<Phase>>,
    /// The loops, as function and loop number, whose next iteration may begin after the thread's creation and before any join.
    creating_loops: BTreeSet<(u32, usize)>,
}

impl Phases {
    /// Computes where the thread started at `creation` is running. `edges` are the calls of the creating thread.
    pub fn of(calls: &Calls<'_>, edges: &Edges, creation: Site) -> Phases {
        let mut phases = Phases::default();
        let joins = |function: &FunctionId| {
            let mut sites = (0..calls.subject.module[*function].instructions.len()).map(|at| site(*function, at));
            sites.any(|site| calls.model(site).is_some_and(|model| model.joins.is_some()))
        };
        let mut due: BTreeSet<FunctionId> = edges.functions().filter(joins).collect();
        due.insert(FunctionId::new(creation.function));
        for _ in 0..ROUNDS {
            for function in std::mem::take(&mut due) {
                let (before, all) = (
                    phases.at_return(function),
                    phases.within(calls, edges, creation, function),
                );
                phases.by_instruction.insert(function, all);
                if phases.at_return(function) != before {
                    due.extend(edges.callers(function));
                }
            }
        }
        phases
    }

    pub fn at(&self, site: Site) -> Phase {
        let phases = self.by_instruction.get(&FunctionId::new(site.function));
        phases.map_or(Phase::Unchanged, |phases| phases[site.instruction as usize])
    }

    /// Whether an instruction is in a loop that starts the thread and repeats while it runs.
    pub fn is_in_creating_loop(&self, calls: &Calls<'_>, at: Site) -> bool {
        let own = calls.subject.shapes[at.function as usize].innermost[calls.block(at)];
        own.is_some_and(|own| self.creating_loops.contains(&(at.function, own))) && self.at(at) != Phase::Joined
    }

    fn at_return(&self, function: FunctionId) -> Phase {
        self.by_instruction
            .get(&function)
            .and_then(|all| all.last().copied())
            .unwrap_or_default()
    }

    fn within(&mut self, calls: &Calls<'_>, edges: &Edges, creation: Site, function: FunctionId) -> Vec<Phase> {
        let (body, shape) = (&calls.subject.module[function], &calls.subject.shapes[function.index()]);
        let count = body.instructions.len();
        let mut events = vec![Phase::Unchanged; count];
        for edge in edges.from(function) {
            let event = &mut events[edge.site.instruction as usize];
            *event = self.at_return(edge.callee).max(*event);
        }
        for (at, event) in events.iter_mut().enumerate() {
            if site(function, at) == creation {
                *event = Phase::Started;
            } else if calls
                .model(site(function, at))
                .is_some_and(|model| model.joins.is_some())
                && !joins_another(calls, function, at, creation)
            {
                *event = Phase::Joined;
            }
        }
        // A loop that both joins and creates replaces finished threads, while the others run on.
        let innermost = |at: usize| shape.innermost[calls.block(site(function, at))];
        let creates = |at: usize| {
            calls
                .model(site(function, at))
                .is_some_and(|model| model.creates.is_some())
        };
        let creating: Vec<usize> = (0..count)
            .filter(|at| events[*at] == Phase::Started || creates(*at))
            .filter_map(innermost)
            .collect();
        for (at, event) in events.iter_mut().enumerate() {
            if *event == Phase::Joined && innermost(at).is_some_and(|own| creating.contains(&own)) {
                *event = Phase::Unchanged;
            }
        }
        let of_loop = |blocks: &[usize]| {
            let instructions = blocks.iter().flat_map(|block| body.blocks[*block].range());
            instructions.map(|at| events[at]).max().unwrap_or_default()
        };
        let loops: Vec<Phase> = shape.loops.iter().map(|each| of_loop(&each.blocks)).collect();
        let (mut entries, mut phases) = (
            vec![Phase::Unchanged; body.blocks.len()],
            vec![Phase::Unchanged; count + 1],
        );
        // Unlike the phases, this holds if it does on any path.
        let mut is_unjoined = vec![false; body.blocks.len()];
        self.creating_loops.retain(|(own, _)| *own != function.number());
        for number in &shape.order {
            let (block, mut phase) = (&body.blocks[*number], entries[*number]);
            for at in block.range() {
                phases[at] = phase;
                phase = phase.then(events[at]);
            }
            if matches!(block.terminator, Terminator::Return(_)) {
                phases[count] = phase.max(phases[count]);
            }
            for next in block.terminator.successors().map(|next| next.index()) {
                let after = shape
                    .left(*number, next)
                    .fold(phase, |phase, left| phase.then(loops[left]));
                entries[next] = after.max(entries[next]);
                let passed = block
                    .range()
                    .map(|at| events[at])
                    .chain(shape.left(*number, next).map(|left| loops[left]));
                let runs = passed.fold(is_unjoined[*number], |runs, event| event.runs(runs));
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

/// Whether a join surely waits for another thread: it reads its handle from a different location than `creation` writes.
fn joins_another(calls: &Calls<'_>, function: FunctionId, at: usize, creation: Site) -> bool {
    let (read, own) = (
        calls.subject.handle_read(function, at),
        calls.subject.handle_place(creation),
    );
    read.zip(own).is_some_and(|(read, own)| read != own)
}
