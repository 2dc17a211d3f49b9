//! Checks a concurrent history against the serial runs of the same code (Burckhardt et al., *Line-Up*, PLDI 2010).
//!
//! A history is linearizable if a serial run has the same results and blocked calls, and begins the calls in an order that keeps
//! every "returned before the other began". Unlike in the paper, a serial run goes on beside a blocked call, and lets it finish when
//! a later call wakes it. That makes rendezvous and fair queues part of the specification.

use super::description::{Description, Kind};
use super::history::{History, Outcome};
use super::scenario::Scenario;
use std::sync::Arc;

/// The serial runs of a scenario. The last one repeats the first.
pub type SerialRuns = Arc<[History]>;

/// Subsets of failed calls are tried for this many. With more, only none and all are.
const MAX_SUBSET_CALLS: usize = 4;

/// What the serial runs say of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// A serial run explains it.
    Allowed,
    /// No serial run has its results.
    WrongResults,
    /// A call stays blocked, and no serial run explains that.
    Blocked,
    /// It leaks a payload, and no serial run does.
    Leak,
    /// The serial runs could not be made, or one of them panicked.
    Unknown,
}

/// One history to check.
#[derive(Clone, Copy, Debug)]
pub struct Check<'a> {
    /// The test, with its exemptions.
    pub test: &'a Description,
    /// The scenario that was executed.
    pub scenario: &'a Scenario,
    /// What happened.
    pub history: &'a History,
    /// Whether a call must see what returned before it began in another thread. A stale read may not, unless the program orders the two.
    /// If not, a concurrent call may also fail because it has missed an effect.
    pub is_real_time: bool,
}

impl Check<'_> {
    /// Judges the history. `serial` gives the serial runs of the scenario, also with some calls omitted.
    pub fn verdict(&self, serial: &mut dyn FnMut(&Scenario) -> Option<SerialRuns>) -> Verdict {
        let failed = self.failed_calls();
        let all = (1_u64 << failed.len().min(63)) - 1;
        let subsets: Vec<u64> = if failed.len() > MAX_SUBSET_CALLS {
            vec![0, all]
        } else {
            (0..=all).collect()
        };
        for subset in subsets {
            let omitted = failed
                .iter()
                .take(63)
                .enumerate()
                .filter(|(bit, _)| subset >> bit & 1 == 1);
            let scenario = self.without(omitted.map(|(_, call)| *call));
            let Some(runs) = serial(&scenario).filter(|runs| runs.iter().all(|run| run.panic().is_none())) else {
                return Verdict::Unknown;
            };
            let varying = varying_operations(&scenario, &runs);
            if runs.iter().any(|run| self.is_explained_by(run, &scenario, &varying)) {
                let leaks = |run: &History| run.leaked.is_some_and(|leaked| leaked > 0);
                let is_leak = !self.test.may_leak && leaks(self.history) && !runs.iter().any(leaks);
                return if is_leak { Verdict::Leak } else { Verdict::Allowed };
            }
        }
        if self.history.has_pending() {
            Verdict::Blocked
        } else {
            Verdict::WrongResults
        }
    }

    /// The calls with a result that lets them count as not made.
    fn failed_calls(&self) -> Vec<usize> {
        let entries = self.scenario.calls().zip(&self.history.entries).enumerate();
        let failed = entries.filter(|(_, ((part, call), entry))| {
            let Outcome::Returned(result) = &entry.outcome else {
                return false;
            };
            let may_be_stale = !self.is_real_time && (1..self.scenario.suffix()).contains(part);
            may_be_stale && is_failure(result)
                || self.test.operations[call.operation]
                    .failures
                    .iter()
                    .any(|start| result.starts_with(start))
        });
        failed.map(|(number, _)| number).collect()
    }

    /// The scenario without these calls, and without the calls on the guards that they would make.
    fn without(&self, omitted: impl Iterator<Item = usize>) -> Scenario {
        let (mut scenario, omitted, mut is_omitted) = (self.scenario.clone(), Vec::from_iter(omitted), false);
        let mut guard = None;
        for (number, call) in scenario.parts.iter_mut().flatten().enumerate() {
            let operation = &self.test.operations[call.operation];
            let is_on_guard = is_omitted && guard == Some(operation.receiver);
            is_omitted = is_on_guard || omitted.contains(&number);
            if !is_on_guard {
                guard = operation.produces.filter(|kind| self.test.kinds[*kind] == Kind::Guard);
            }
            call.is_omitted = is_omitted;
        }
        scenario
    }

    fn is_explained_by(&self, serial: &History, scenario: &Scenario, varying: &[usize]) -> bool {
        let entries = self.history.entries.iter().zip(&serial.entries);
        let made: Vec<_> = scenario
            .calls()
            .zip(entries)
            .filter(|((_, call), _)| !call.is_omitted)
            .collect();
        let has_same_results = made
            .iter()
            .all(|((_, call), (own, other))| match (&own.outcome, &other.outcome) {
                (Outcome::Returned(a), Outcome::Returned(b)) => {
                    a == b || self.test.operations[call.operation].is_ignored || varying.contains(&call.operation)
                }
                (a, b) => a == b,
            });
        let is_before = |a: Option<u64>, b: Option<u64>| a.zip(b).is_some_and(|(a, b)| a < b);
        let keeps_order = || {
            made.iter().all(|(_, (a, serial_a))| {
                made.iter().all(|(_, (b, serial_b))| {
                    !is_before(a.returned, b.called) || is_before(serial_a.called, serial_b.called)
                })
            })
        };
        has_same_results && (!self.is_real_time || keeps_order())
    }
}

/// Whether a result usually means "not now".
pub fn is_failure(result: &str) -> bool {
    ["None", "false", "Err", "Retry", "Empty", "Full", "nullopt", "nullptr"]
        .iter()
        .any(|start| result.starts_with(start))
}

/// The operations whose results differ between two serial runs of the same order, as addresses and hash orders do.
pub fn varying_operations(scenario: &Scenario, runs: &[History]) -> Vec<usize> {
    let pairs = runs
        .first()
        .zip(runs.last())
        .into_iter()
        .flat_map(|(first, again)| first.entries.iter().zip(&again.entries));
    let varying = scenario
        .calls()
        .zip(pairs)
        .filter(|(_, (first, again))| first.outcome != again.outcome);
    varying.map(|((_, call), _)| call.operation).collect()
}
