//! Steers the search toward races when no static warnings do.
//!
//! The goals are the uncovered edges of branches that have run while there was a second thread: behind them lies code, and so
//! pairs of functions, that no input has run concurrently. Until some input starts a thread, the goal is the start of one.

use super::Explorer;
use super::aiming::{flow_of, sides};
use deadheat_explore::Flow;
use deadheat_wire::flow::Node;
use deadheat_wire::trace::{Trace, note};
use std::collections::BTreeSet;

/// The distance to a goal that is assumed for a branch in a library, which is not in the control-flow graph. Distances are compared by
/// their logarithms, so that flips which were tried less often still get chosen.
const LIBRARY_BRANCH_DISTANCE_TO_GOAL: u32 = 5;
/// The maximum number of memory ranges around symbolic addresses in which runs record accesses; see `concolic/sharing.rs` in `runtime`.
const MAX_MONITORED_MEMORY_RANGES: usize = 8;

/// The data from multithreaded runs that steers the input search toward code that has not run concurrently yet.
#[derive(Default)]
pub(super) struct Steering {
    flow: Option<Flow>,
    /// The coverage table indices of the branches that have run while there was a second thread.
    concurrent: BTreeSet<usize>,
    has_threads: bool,
    goals: Vec<Node>,
    /// The input count at which distances to goals may be recomputed. That takes long in a large program, so the intervals grow.
    next_update_at_input_count: usize,
    /// The memory ranges (windows) in which later runs record accesses at concrete addresses.
    pub windows: BTreeSet<Vec<u8>>,
}

impl Steering {
    /// Adds the memory ranges around a run's symbolic addresses to the monitored ranges. Returns whether any is new.
    pub(super) fn watch(&mut self, trace: &Trace) -> bool {
        let before = self.windows.len();
        for (_, window) in trace.notes(note::WINDOW) {
            if self.windows.len() < MAX_MONITORED_MEMORY_RANGES {
                self.windows.insert(window.to_vec());
            }
        }
        self.windows.len() > before
    }
}

impl Explorer<'_> {
    /// Records which branches a run executed while it had a second thread. If that changes the uncovered branch edges that the search aims
    /// at, recomputes the distances to them. The run's coverage must have been counted already.
    pub(super) fn steer(&mut self, trace: &Trace, has_threads: bool) {
        let steering = &mut self.steering;
        let rows = trace.notes(note::CONCURRENT).flat_map(|(_, rows)| rows.as_chunks().0);
        steering
            .concurrent
            .extend(rows.map(|row| u32::from_le_bytes(*row) as usize));
        steering.has_threads |= has_threads;
        if !self.options.warnings.is_empty() || self.inputs.len() < steering.next_update_at_input_count {
            return;
        }
        let branches = steering
            .concurrent
            .iter()
            .filter_map(|row| self.coverage.branches.get(*row));
        let open = branches.filter(|branch| branch.seen.contains(&false));
        let mut goals: Vec<Node> = open.map(|branch| Node::side(branch.site, branch.seen[0])).collect();
        goals.extend((!steering.has_threads).then_some(Node::THREAD));
        if goals == steering.goals {
            return;
        }
        steering.next_update_at_input_count = self.inputs.len() * 3 / 2 + 4;
        let flow = steering.flow.get_or_insert_with(|| flow_of(&self.how.flavour));
        let distances = flow.distances(goals.iter().copied(), u32::MAX);
        steering.goals = goals;
        let rounded = |node| distances.get(&node).map_or(u32::MAX, |steps| (steps + 1).ilog2());
        let near: Vec<_> = sides(&self.coverage)
            .map(|(side, node)| (side, rounded(node)))
            .collect();
        match near.iter().any(|(_, distance)| *distance != u32::MAX) {
            true => self.search.aim(near, LIBRARY_BRANCH_DISTANCE_TO_GOAL),
            false => self.search.aim([], u32::MAX),
        }
    }
}
