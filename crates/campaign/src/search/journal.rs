//! The results of a search's schedules, with which a later hunt continues it.
//!
//! The planner is deterministic, so it hands out the same schedules again. The result of one that changed nothing but the planner's
//! state is taken from the journal. One that showed a candidate or a failure runs again, so every finding is proven in this hunt.

use deadheat_planner::{Cost, EdgeClass, EdgeCode, Observation};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashSet};

/// The most bytes of results that a journal keeps. A longer search continues from there.
const MAX_BYTES: usize = 32 << 20;

/// The result of a schedule that need not run again.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Uneventful {
    /// What the planner was given.
    pub observation: Observation,
    /// The conflicts that it flagged.
    pub suspicions: Vec<u64>,
}

/// See the module.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Journal {
    /// The edges by location, with the class that each had when it was first seen.
    pub edges: BTreeMap<u64, (EdgeCode, EdgeClass)>,
    /// The exhaustive search, which is stored as it stands and not replayed, and its cost so far.
    pub explorer: Option<(deadheat_dpor::Explorer, Cost)>,
    /// The hashes of the plans that must run again, in their order.
    eventful: Vec<u64>,
    /// For each other plan, how many of those came before it, and its encoded [`Uneventful`].
    results: BTreeMap<u64, (usize, Vec<u8>)>,
    bytes: usize,
    /// The plans that this hunt has asked for, and how many of the first eventful ones are among them.
    #[serde(skip)]
    asked: (HashSet<u64>, usize),
    /// The results of earlier hunts that this one has used.
    #[serde(skip)]
    pub recalled: u32,
}

impl Journal {
    /// The result of a plan. It holds only after the runs that came before it and showed something, since it may show the same.
    pub fn recall(&mut self, plan: u64) -> Option<Uneventful> {
        let (asked, repeated) = &mut self.asked;
        let is_new = asked.insert(plan);
        while self.eventful.get(*repeated).is_some_and(|next| asked.contains(next)) {
            *repeated += 1;
        }
        let (_, bytes) = self.results.get(&plan).filter(|(earlier, _)| earlier <= repeated)?;
        self.recalled += u32::from(is_new);
        postcard::from_bytes(bytes).ok()
    }

    /// Adds a schedule, with its result unless it must run again.
    pub fn record(&mut self, plan: u64, result: Option<&Uneventful>) {
        if self.bytes > MAX_BYTES || result.is_some() && self.results.contains_key(&plan) {
            return;
        }
        match result.and_then(|result| postcard::to_vec(result).ok()) {
            Some(bytes) => {
                self.bytes += bytes.len();
                self.results.insert(plan, (self.eventful.len(), bytes));
            }
            None if self.eventful.contains(&plan) => {}
            None => self.eventful.push(plan),
        }
    }

    /// The journal for the next hunt; none if it has no entry.
    pub fn finish(mut self) -> Option<Journal> {
        (self.asked, self.recalled) = Default::default();
        (!self.results.is_empty() || !self.eventful.is_empty()).then_some(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_recalled_only_after_the_eventful_runs_before_it() {
        let mut journal = Journal::default();
        for plan in 1..=4 {
            journal.record(plan, (plan != 2).then_some(&Uneventful::default()));
        }
        let mut journal = journal.finish().unwrap();
        let known = [3, 1, 9, 2, 4, 3].map(|plan| journal.recall(plan).is_some());
        assert_eq!(known, [false, true, false, false, true, true]);
    }
}
