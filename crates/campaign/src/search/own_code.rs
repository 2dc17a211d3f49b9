//! The edges that the user's own code makes, in a program whose dependencies make most of them.
//!
//! When there are too many edges, the search tells them apart by fewer stack frames. That merges the few edges of the
//! user's code with those inside an async runtime or a thread pool, which use the same atomics and locks. So these edges
//! keep their full stacks here, and each gets runs of its own before the merged ones are tested.

use super::frontier::{Frontier, Test};
use crate::findings::describe::Names;
use crate::program::context::Context;
use crate::program::site_index::SiteIndex;
use deadheat_confirm::Records;
use deadheat_model::search::Observed;
use deadheat_report::finding::Frame;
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
    pub fn of(test: &Test, records: &Records, sites: &SiteIndex) -> Option<OwnEdges> {
        let mut own = OwnEdges::default();
        own.observe(test, records, sites);
        let count = own.frontier.locations().count();
        (count > 0 && count * MINORITY <= own.is_own.len()).then_some(own)
    }

    /// Takes in a run whose locations have full stacks.
    pub fn observe(&mut self, test: &Test, records: &Records, sites: &SiteIndex) {
        let mut names = Names::new(sites);
        for of in &records.edge_stacks {
            let context = Context::of(records, of.process);
            let mut described = names.of(&context);
            for (location, stack) in &of.record {
                let has_user_frame = || described.stack(stack, false).iter().any(Frame::of_user);
                self.is_own.entry(*location).or_insert_with(has_user_frame);
            }
        }
        let mut processes: Vec<(ProcessName, Observed)> = Vec::new();
        for of in &records.searches {
            let mut observed = of.record.clone();
            let is_own = |location| self.is_own.get(&location) == Some(&true);
            observed.edges.retain(|edge| is_own(edge.source.location));
            processes.push((records.name(of.process), observed));
        }
        let processes: Vec<_> = processes.iter().map(|(name, observed)| (*name, observed)).collect();
        self.frontier.observe(test, &processes);
    }

    /// Whether a test is left, of at most `most`.
    pub fn has_tests(&self, most: u32) -> bool {
        self.made < most && (self.frontier.open() > 0 || self.frontier.has_new_pairs())
    }

    /// The next test, of at most `most`.
    pub fn next(&mut self, most: u32) -> Option<Test> {
        if !self.has_tests(most) {
            return None;
        }
        self.made += 1;
        self.frontier.test_source(false).or_else(|| self.frontier.test_pair())
    }
}
