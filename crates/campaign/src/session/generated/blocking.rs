//! Finds the operations of a generated test that hang without concurrency. Such a call also blocks when the calls are made one at a time,
//! so it is not reported as a concurrency bug.

use deadheat_api::protocol::description::Description;
use deadheat_api::protocol::history::{History, Outcome, SKIPPED};
use deadheat_api::protocol::scenario::Scenario;
use deadheat_planner::scenarios::is_call_overlapped;
use deadheat_report::notice::GeneratedTestNotice;
use std::collections::{BTreeMap, BTreeSet};

/// Tracks which operations of a generated test have blocked and which have returned.
#[derive(Debug, Default)]
pub(super) struct BlockedOperationTracker {
    blocked: BTreeSet<usize>,
    returned: BTreeSet<usize>,
    /// The operations that were the first to stay blocked in a serial run.
    blocked_first: BTreeSet<usize>,
    /// For an operation that blocked first in a serial run and another that then blocked too, the first scenario that showed it.
    blocked_behind: BTreeMap<(usize, usize), Scenario>,
    /// The operations that have blocked in a serial run, and returned after a later call had begun.
    woken: BTreeSet<usize>,
}

impl BlockedOperationTracker {
    pub fn record_call_outcomes(&mut self, scenario: &Scenario, history: &History) {
        for ((_, call), entry) in scenario.calls().zip(&history.entries) {
            match &entry.outcome {
                Outcome::Pending => _ = self.blocked.insert(call.operation),
                Outcome::Returned(result) if result != SKIPPED => _ = self.returned.insert(call.operation),
                _ => {}
            }
        }
    }

    /// Records a serial run, in which a call begins only when all earlier ones have returned or blocked.
    pub fn record_serial_run(&mut self, scenario: &Scenario, history: &History, test: &Description) {
        self.record_call_outcomes(scenario, history);
        let calls = || scenario.calls().map(|(_, call)| call.operation).zip(&history.entries);
        let woken = calls()
            .enumerate()
            .filter(|(call, _)| is_call_overlapped(history, *call));
        self.woken.extend(woken.map(|(_, (operation, _))| operation));

        let mut pending = Vec::from_iter(calls().filter(|(_, entry)| entry.outcome == Outcome::Pending));
        pending.sort_by_key(|(_, entry)| entry.called);
        // A thread may block on its own guard, which is a mistake of the scenario.
        let Some(((first, _), later)) = pending.split_first().filter(|_| !scenario.is_nested(test)) else {
            return;
        };
        self.blocked_first.insert(*first);
        for (behind, _) in later {
            let example = self.blocked_behind.entry((*first, *behind));
            example.or_insert_with(|| scenario.clone());
        }
    }

    /// Adds the operations that blocked or returned in `other`, which covers the concurrent runs of one scenario's search.
    pub fn merge_from(&mut self, other: &BlockedOperationTracker) {
        self.blocked.extend(&other.blocked);
        self.returned.extend(&other.returned);
    }

    /// The number of operations that appear to hang although the test does not allow that, and the notices that name them.
    ///
    /// That a call stays blocked in some states is not enough, because the call that would wake it may not have been tried there.
    /// It must also hold up an operation that never waits by itself, as a call does that locks a mutex twice.
    pub fn find_hanging_operations(&self, test: &Description) -> (u32, Vec<GeneratedTestNotice>) {
        let is_unexpected = |operation: &usize| !test.operations[*operation].may_block;
        let name = |operation: usize| test.operations[operation].name.clone();
        let never_returned = self.blocked.difference(&self.returned).copied();
        let mut operations = BTreeSet::from_iter(never_returned.filter(is_unexpected));
        let names = Vec::from_iter(operations.iter().copied().map(name));
        let mut notices = Vec::from_iter((!names.is_empty()).then_some(GeneratedTestNotice::NeverReturned(names)));
        for ((first, behind), scenario) in &self.blocked_behind {
            let hangs = is_unexpected(first) && !self.woken.contains(first) && !self.blocked_first.contains(behind);
            if hangs && operations.insert(*first) {
                notices.push(GeneratedTestNotice::NeverWoken {
                    operation: name(*first),
                    behind: name(*behind),
                    scenario: scenario.text(test),
                });
            }
        }
        (operations.len() as u32, notices)
    }
}
