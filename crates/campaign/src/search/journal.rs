//! The results of a search's schedules, with which a later hunt continues it.
//!
//! The planner is deterministic, so it hands out the same schedules again. The result of one that changed nothing but the planner's
//! state is taken from the journal. One that showed a candidate or a failure runs again, so every finding is proven in this hunt.

use deadheat_planner::{EdgeClass, EdgeCode, Observation};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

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

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Entry {
    /// A hash of the schedule's plan.
    plan: u64,
    /// An encoded [`Uneventful`]; empty if the schedule must run again.
    result: Vec<u8>,
}

/// See the module.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Journal {
    /// The edges by location, with the class that each had when it was first seen.
    pub edges: BTreeMap<u64, (EdgeCode, EdgeClass)>,
    /// The exhaustive search, which is stored as it stands and not replayed.
    pub explorer: Option<deadheat_dpor::Explorer>,
    /// The entries of an earlier hunt that this one has not reached.
    ahead: VecDeque<Entry>,
    #[serde(skip)]
    passed: Vec<Entry>,
    #[serde(skip)]
    bytes: usize,
    #[serde(skip)]
    is_closed: bool,
}

impl Journal {
    /// The results of these plans, which follow each other. A plan that differs ends what the journal knows.
    pub fn recall(&mut self, plans: &[u64]) -> Vec<Option<Uneventful>> {
        let same = self
            .ahead
            .iter()
            .zip(plans)
            .take_while(|(entry, plan)| entry.plan == **plan)
            .count();
        if same < plans.len() {
            self.ahead.truncate(same);
        }
        (0..plans.len())
            .map(|at| postcard::from_bytes(&self.ahead.get(at)?.result).ok())
            .collect()
    }

    /// Appends the next schedule, with its result unless it must run again.
    pub fn record(&mut self, plan: u64, result: Option<&Uneventful>) {
        if self.is_closed {
            return;
        }
        self.ahead.pop_front();
        let result = result
            .and_then(|result| postcard::to_stdvec(result).ok())
            .unwrap_or_default();
        self.bytes += result.len();
        self.passed.push(Entry { plan, result });
        if self.bytes > MAX_BYTES {
            self.close();
        }
    }

    /// Ends the journal. What follows a run that a time limit stopped depends on the clock.
    pub fn close(&mut self) {
        if !std::mem::replace(&mut self.is_closed, true) {
            self.passed.extend(self.ahead.drain(..));
        }
    }

    /// The journal for the next hunt; none if it has no entry.
    pub fn finish(mut self) -> Option<Journal> {
        self.close();
        (!self.passed.is_empty()).then(|| Journal {
            edges: self.edges,
            explorer: self.explorer,
            ahead: self.passed.into(),
            ..Journal::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_recalled_up_to_the_first_plan_that_differs() {
        let mut journal = Journal::default();
        for plan in 1..=4 {
            journal.record(plan, Some(&Uneventful::default()).filter(|_| plan != 2));
        }
        let mut journal = journal.finish().unwrap();
        let mut known = |plans: &[u64]| journal.recall(plans).iter().map(Option::is_some).collect::<Vec<_>>();
        assert_eq!(known(&[1, 2, 3, 4, 5]), [true, false, true, true, false]);
        assert_eq!(known(&[1, 9, 3]), [true, false, false]);
    }
}
