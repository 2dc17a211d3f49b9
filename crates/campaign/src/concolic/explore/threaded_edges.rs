//! Chooses the inputs that get detection under more than one schedule.
//!
//! Under the default schedule, one worker of a pool often takes every job, so a race between two jobs gives no candidate.
//! More schedules for every input would triple the cost. So they go to each input that is the first to take some branch edge
//! of the program's own code with a second thread, or with a third. If the exploration finishes, those inputs get a full hunt too.

use crate::concolic::coverage::Coverage;
use deadheat_wire::flow::is_dependency;
use std::collections::BTreeSet;

/// The thread count above which runs are not distinguished: the main thread and two that race with each other.
pub(super) const MAX_COUNTED_THREADS: u32 = 3;

pub(super) struct ThreadedEdges {
    /// For each branch edge, indexed like a run's hit counters, the highest thread count of a run that took it.
    threads: Vec<u32>,
    chosen: BTreeSet<usize>,
}

impl ThreadedEdges {
    pub fn new(coverage: &Coverage) -> ThreadedEdges {
        let initial = |file: &str| if is_dependency(file) { MAX_COUNTED_THREADS } else { 1 };
        let edges = coverage.branches.iter().flat_map(|branch| [initial(&branch.file); 2]);
        ThreadedEdges {
            threads: edges.collect(),
            chosen: BTreeSet::new(),
        }
    }

    /// Records the run of an input, and chooses the input if it took some edge with more threads than any earlier run.
    pub fn add(&mut self, input: usize, hits: &[u8], threads: u32) {
        let threads = threads.min(MAX_COUNTED_THREADS);
        for (most, hits) in self.threads.iter_mut().zip(hits) {
            if *hits != 0 && *most < threads {
                *most = threads;
                self.chosen.insert(input);
            }
        }
    }

    /// Chooses these inputs for detection under more schedules unconditionally, because their edge hits are not known.
    pub fn choose(&mut self, inputs: &[usize]) {
        self.chosen.extend(inputs);
    }

    pub fn inputs_chosen_for_more_schedules(&self) -> impl Iterator<Item = usize> {
        self.chosen.iter().copied()
    }

    pub fn is_chosen(&self, input: usize) -> bool {
        self.chosen.contains(&input)
    }
}
