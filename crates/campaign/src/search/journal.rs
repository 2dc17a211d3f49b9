//! The results of a search's schedules, with which a later hunt continues it.
//!
//! The planner is deterministic, so it produces the same schedules again. If a schedule changed nothing but the planner's state, its result
//! is taken from the journal. One that showed a candidate or a failure runs again, so every finding is proven in this hunt.

use deadheat_planner::{Cost, EdgePriorityTraits, EdgeStartCodeInfo, ItemResult};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashSet};

/// The maximum size of the results that a journal keeps. A longer search is continued from the last result that fitted.
const MAX_JOURNAL_BYTES: usize = 32 << 20;

/// The recorded result of a schedule that showed no new candidate and no failure, so that a continued search need not run it again.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ReusableRunResult {
    /// The observation that was passed to the planner for this schedule.
    pub observation: ItemResult,
    /// The possible races that the run flagged, each identifying a statement at a memory granule.
    pub suspicions: Vec<u64>,
}

/// The recorded results of a search's schedules, with which a later hunt continues the search without running them again.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SearchJournal {
    /// The synchronisation edges (operations whose order may matter) by location, each with its code and the class that it had when it was
    /// first seen.
    pub edges: BTreeMap<u64, (EdgeStartCodeInfo, EdgePriorityTraits)>,
    /// The state of the exhaustive search, which is stored directly instead of being replayed, and its cost so far.
    pub explorer: Option<(deadheat_dpor::DporExplorer, Cost)>,
    /// The hashes of the run plans that must run again because their runs showed a candidate or a failure, in their original order.
    eventful: Vec<u64>,
    /// For the hash of each run plan that need not run again, the number of `eventful` plans before it and its encoded [`ReusableRunResult`].
    results: BTreeMap<u64, (usize, Vec<u8>)>,
    bytes: usize,
    /// The plans that this hunt has looked up, and the length of the prefix of `eventful` that is among them.
    #[serde(skip)]
    asked: (HashSet<u64>, usize),
    /// The number of results of earlier hunts that this hunt has reused.
    #[serde(skip)]
    pub recalled: u32,
}

impl SearchJournal {
    /// Looks up the recorded result of the run with this plan hash. It is returned only once the earlier plans that showed a candidate or a
    /// failure have been run again, since this plan may show the same.
    pub fn look_up_result(&mut self, plan: u64) -> Option<ReusableRunResult> {
        let (asked, repeated) = &mut self.asked;
        let is_new = asked.insert(plan);
        while self.eventful.get(*repeated).is_some_and(|next| asked.contains(next)) {
            *repeated += 1;
        }
        let (_, bytes) = self.results.get(&plan).filter(|(earlier, _)| earlier <= repeated)?;
        self.recalled += u32::from(is_new);
        postcard::from_bytes(bytes).ok()
    }

    /// Records the hash of a run's plan with its result, or with `None` if a continued search must make that run again.
    pub fn record_result(&mut self, plan: u64, result: Option<&ReusableRunResult>) {
        if self.bytes > MAX_JOURNAL_BYTES || result.is_some() && self.results.contains_key(&plan) {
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

    /// Prepares the journal for saving, so that the next search can continue from it. Returns `None` if it has no entry.
    pub fn into_saved_journal(mut self) -> Option<SearchJournal> {
        (self.asked, self.recalled) = Default::default();
        (!self.results.is_empty() || !self.eventful.is_empty()).then_some(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_recalled_only_after_the_eventful_runs_before_it() {
        let mut journal = SearchJournal::default();
        for plan in 1..=4 {
            journal.record_result(plan, (plan != 2).then_some(&ReusableRunResult::default()));
        }
        let mut journal = journal.into_saved_journal().unwrap();
        let known = [3, 1, 9, 2, 4, 3].map(|plan| journal.look_up_result(plan).is_some());
        assert_eq!(known, [false, true, false, false, true, true]);
    }
}
