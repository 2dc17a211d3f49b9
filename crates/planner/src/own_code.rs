//! The edges that the user's own code makes, in a program whose dependencies make most of them.
//!
//! When there are too many edges, the search tells them apart by fewer stack frames. That merges the few edges of the
//! user's code with those inside an async runtime or a thread pool, which use the same atomics and locks. So these edges
//! keep their full stacks here, and each gets a run of its own after the merged ones are tested. A complete hunt needs those
//! runs, however long they take. Only the tests of pairs depend on the price of a run.

use crate::edge_class::Origin;
use crate::frontier::{Frontier, Test};
use crate::item::RunSummary;
use deadheat_model::search::Observed;
use deadheat_wire::plan::ProcessName;
use std::collections::HashMap;

/// The user's edges get runs of their own only if at most one edge in this many is theirs.
const MINORITY: usize = 2;

/// See the module.
#[derive(Debug, Default)]
pub struct OwnEdges {
    frontier: Frontier,
    /// Whether a location has a frame in the user's code.
    is_own: HashMap<u64, bool>,
    /// Runs made for these edges.
    made: u32,
}

impl OwnEdges {
    /// The user's edges in this run; none if they are no minority.
    pub fn of(test: &Test, run: &RunSummary) -> Option<OwnEdges> {
        let mut own = OwnEdges::default();
        own.observe(test, run);
        let count = own.frontier.locations().count();
        (count > 0 && count * MINORITY <= own.is_own.len()).then_some(own)
    }

    /// Takes in a run whose locations have full stacks.
    pub fn observe(&mut self, test: &Test, run: &RunSummary) {
        self.frontier.know(&run.classes);
        self.is_own.extend(
            run.classes
                .iter()
                .map(|(location, class)| (*location, class.origin == Origin::User)),
        );
        let mut processes: Vec<(ProcessName, Observed)> = run.processes.clone();
        for (_, observed) in &mut processes {
            let is_own = |location| self.is_own.get(&location) == Some(&true);
            observed.edges.retain(|edge| is_own(edge.source.location));
        }
        let processes: Vec<_> = processes.iter().map(|(name, observed)| (*name, observed)).collect();
        self.frontier.observe(test, &processes);
    }

    /// The edges and how far they are tested.
    pub fn frontier(&self) -> &Frontier {
        &self.frontier
    }

    /// Whether a test is left. Only the first `single` may test a pair.
    pub fn has_tests(&self, single: u32) -> bool {
        self.frontier.open() > 0 || self.frontier.has_packed() || self.made < single && self.frontier.pairs.has_new()
    }

    /// The next test; `single` is as in [`OwnEdges::has_tests`]. While `others_wait` for their first test, no edge has a second one.
    pub fn next(&mut self, single: u32, others_wait: bool) -> Option<Test> {
        if !self.has_tests(single) || others_wait && self.frontier.open() == 0 {
            return None;
        }
        self.made += 1;
        let frontier = &mut self.frontier;
        let test = frontier.test_source(true).or_else(|| frontier.test_alone());
        test.or_else(|| frontier.test_pair())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use deadheat_model::ThreadId;
    use deadheat_model::search::{Edge, Occurrence, Slice, SliceEnd, Source};

    #[test]
    fn every_edge_gets_a_run_even_if_no_optional_run_is_affordable() {
        let edge = |location| Edge {
            source: Occurrence {
                thread: ThreadId(0),
                point: location,
                location,
                slice: 0,
            },
            reader: ThreadId(1),
            target: 1000 + location,
        };
        let observed = Observed {
            slices: vec![Slice {
                thread: ThreadId(0),
                until: 100,
                end: SliceEnd::Blocked,
            }],
            edges: (1..=40).map(edge).collect(),
            ..Observed::default()
        };
        let mut own = OwnEdges::default();
        own.frontier
            .observe(&Test::default(), &[(ProcessName::default(), &observed)]);
        let mut tested = Vec::new();
        while let Some(test) = own.next(0, false) {
            let source = |&location| Source {
                location,
                occurrences: 1,
                reversed: 1,
                forced: 0,
            };
            let observed = Observed {
                sources: test.sources.iter().map(source).collect(),
                reached: true,
                ..Observed::default()
            };
            own.frontier.observe(&test, &[(ProcessName::default(), &observed)]);
            tested.push(test.sources);
        }
        assert_eq!(tested[0].len(), 40);
        assert_eq!(tested[1..], (1..=40).map(|location| vec![location]).collect::<Vec<_>>());
        assert!(own.has_tests(42), "the pairs are left for a hunt that can afford them");
    }
}
