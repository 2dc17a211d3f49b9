//! Checks a concurrent history against the serial runs of the same code (Burckhardt et al., *Line-Up*, PLDI 2010).
//!
//! A history is linearizable if a serial run has the same results and blocked calls, and begins the calls in an order that keeps
//! every "returned before the other began". Unlike in the paper, a serial run goes on beside a blocked call, and lets it finish when
//! a later call wakes it. That makes rendezvous and fair queues part of the specification. A serial run explains nothing if one of its
//! blocked calls would return when started afresh. Only the serial runs that could explain the history are made.

use super::description::Description;
use super::history::{History, Outcome};
use super::orders::{self, CandidateOrderSearch, OrderTestResult};
use super::scenario::{Call, Scenario};
use std::sync::Arc;

/// The histories of a scenario's serial runs, one for each order of its calls, sorted by that order. The last one repeats the first.
pub type SerialRuns = Arc<[History]>;

/// A source of serial runs (one call at a time), which serve as the specification that concurrent histories are checked against.
pub trait Specification {
    /// The history of the serial run with this order of calls. The run does not wait for the [hasty](super::HASTY) calls to reach their own
    /// timeouts. `None` if it crashes or does not end.
    fn run(&mut self, scenario: &Scenario, order: &[usize], hasty: &[usize]) -> Option<History>;

    /// The history of a [patient](super::PATIENT) serial run, in which a call counts as blocked only after a much longer time. `None` if
    /// there can be no such run.
    fn run_patiently(&mut self, _scenario: &Scenario, _order: &[usize], _hasty: &[usize]) -> Option<History> {
        None
    }

    /// The indices of the operations whose results depend on more than the order of the calls, as addresses and thread numbers do.
    fn varying(&mut self, scenario: &Scenario) -> Vec<usize>;
}

/// A function that returns all serial runs of a scenario at once can serve as a specification.
impl<F: FnMut(&Scenario) -> Option<SerialRuns>> Specification for F {
    fn run(&mut self, scenario: &Scenario, order: &[usize], _: &[usize]) -> Option<History> {
        let runs = self(scenario).filter(|runs| runs.iter().all(|run| run.panic().is_none()))?;
        runs.get(orders::all(scenario).iter().position(|own| own == order)?)
            .cloned()
    }

    fn varying(&mut self, scenario: &Scenario) -> Vec<usize> {
        let runs = self(scenario).unwrap_or_else(|| [].into());
        let both = runs.first().zip(runs.last());
        both.map_or_else(Vec::new, |(first, again)| differences(scenario, first, again))
    }
}

/// How long a serial run waits for a call before it counts as blocked. Each variant lists the calls whose own timeouts are not waited for.
#[derive(Clone, Copy)]
enum SerialCallTimeoutPolicy<'a> {
    Usual(&'a [usize]),
    /// A call that only takes long, as with a calibration or a long timeout, does not count as blocked.
    Patient(&'a [usize]),
}

/// The maximum number of failed calls for which every subset is tried as "not made" to explain a history. With more, only none and all are
/// tried.
const MAX_FAILED_CALLS_TO_TRY_ALL_SUBSETS: usize = 4;

/// The result of checking a concurrent history for linearizability against the serial runs of the same calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// A serial run explains the concurrent history.
    Allowed,
    /// No serial run has the same results as the concurrent history.
    WrongResults,
    /// A call stays blocked, and no serial run explains that.
    Blocked,
    /// The concurrent execution leaks a payload, and no serial run does.
    Leak,
    /// The serial runs could not be made, or one of them panicked.
    Unknown,
}

/// The inputs for checking one concurrent history for linearizability.
#[derive(Clone, Copy, Debug)]
pub struct Check<'a> {
    /// The test's description, with its exemptions, such as ignored results and operations that may fail or block.
    pub test: &'a Description,
    /// The calls that each thread of the concurrent execution made.
    pub scenario: &'a Scenario,
    /// The recorded calls and results of the concurrent execution.
    pub history: &'a History,
    /// Whether a call must see the effects of calls that returned in other threads before it began. With stale reads it need not, unless
    /// the program orders the two. If this is false, a concurrent call may also fail because it has missed an effect.
    pub is_real_time: bool,
    /// The numbers of calls that may be treated as if they were never made, besides those that the test allows to fail.
    pub excused: &'a [usize],
}

impl Check<'_> {
    /// Checks whether a serial run explains the concurrent history. `serial` provides those runs, also for the scenario with some calls
    /// omitted.
    pub fn verdict(&self, serial: &mut dyn Specification) -> Verdict {
        let mut is_unknown = false;
        let mut explanation = self.find_scenario_explaining_history(serial, &[], &mut is_unknown);
        if explanation.is_none() {
            let varying = serial.varying(self.scenario);
            explanation = (!varying.is_empty())
                .then(|| self.find_scenario_explaining_history(serial, &varying, &mut is_unknown))
                .flatten();
        }
        let leaks = |run: &History| run.leaked.is_some_and(|leaked| leaked > 0);
        match explanation {
            Some(scenario) if !self.test.may_leak && leaks(self.history) => {
                let mut runs = orders::all(&scenario)
                    .into_iter()
                    .map(|order| serial.run(&scenario, &order, &[]));
                if runs.all(|run| run.is_some_and(|run| !leaks(&run))) {
                    Verdict::Leak
                } else {
                    Verdict::Allowed
                }
            }
            Some(_) => Verdict::Allowed,
            None if is_unknown => Verdict::Unknown,
            None if self.history.has_pending() => Verdict::Blocked,
            None => Verdict::WrongResults,
        }
    }

    /// Finds a version of the scenario, perhaps without its failed calls, that has a serial run which explains the concurrent history.
    /// `is_unknown` is set if a serial run fails.
    fn find_scenario_explaining_history(
        &self,
        serial: &mut dyn Specification,
        varying: &[usize],
        is_unknown: &mut bool,
    ) -> Option<Scenario> {
        let failed = self.omittable_failed_calls();
        let subsets = match failed.len() {
            count @ 0..=MAX_FAILED_CALLS_TO_TRY_ALL_SUBSETS => {
                Vec::from_iter((0..1_usize << count).map(|subset| {
                    Vec::from_iter((0..count).filter(|bit| subset >> bit & 1 == 1).map(|bit| failed[bit]))
                }))
            }
            _ => vec![Vec::new(), failed],
        };
        let scenarios = Vec::from_iter(subsets.iter().map(|omitted| self.scenario_without_calls(omitted)));
        // A call with a timeout may have ended early because another came while it waited.
        let has_ended_early = |call: &usize| {
            let outcome = &self.history.entries[*call].outcome;
            matches!(outcome, Outcome::Returned(result) if !is_failure(result) || is_final(result))
                && self.history.overlaps(*call)
        };
        let hasty = Vec::from_iter((0..self.history.entries.len()).filter(has_ended_early));
        // Few orders keep real time, and one of them explains most histories.
        let paces = [
            SerialCallTimeoutPolicy::Usual(&[]),
            SerialCallTimeoutPolicy::Usual(&hasty),
            SerialCallTimeoutPolicy::Patient(&[]),
            SerialCallTimeoutPolicy::Patient(&hasty),
        ]
        .into_iter();
        let stages = [true, false].into_iter().take(if self.is_real_time { 1 } else { 2 });
        let stages = stages.flat_map(|is_real_time| paces.clone().map(move |pace| (is_real_time, pace)));
        let mut attempts = stages.flat_map(|stage| scenarios.iter().map(move |scenario| (scenario, stage)));
        let found = attempts.find(|&(scenario, (is_real_time, pace))| {
            let history = self.history;
            CandidateOrderSearch {
                scenario,
                history,
                is_real_time,
            }
            .any(&mut |order| {
                let (SerialCallTimeoutPolicy::Usual(hasty) | SerialCallTimeoutPolicy::Patient(hasty)) = pace;
                let mut run = serial.run(scenario, order, hasty);
                if let Some(calls) = run
                    .as_ref()
                    .and_then(|run| self.mismatching_prefix_length(run, scenario, order, varying))
                {
                    return OrderTestResult::FailsWithin(calls);
                }
                if let SerialCallTimeoutPolicy::Patient(_) = pace {
                    run = serial
                        .run(scenario, order, &[])
                        .filter(|usual| history.returns_from_a_call_that_blocks_in(usual))
                        .and_then(|_| serial.run_patiently(scenario, order, hasty));
                }
                let run = run.filter(|run| run.panic().is_none());
                *is_unknown |= run.is_none() && matches!(pace, SerialCallTimeoutPolicy::Usual([]));
                let explains = |run: History| {
                    let mut calls = scenario.calls().map(|(_, call)| call).enumerate();
                    self.is_explained_by_serial_run(&run, scenario, varying)
                        && calls.all(|call| {
                            self.has_same_outcome_as_serial(call, &run, varying)
                                || self.result_counts_replaced_handles(serial, (scenario, order, &run), call.0)
                        })
                };
                match run.is_some_and(explains) {
                    true => OrderTestResult::Passes,
                    false => OrderTestResult::Fails,
                }
            })
        });
        found.map(|(scenario, _)| scenario.clone())
    }

    /// The numbers of the calls that may be treated as if they were never made: they have returned an allowed failure, or are excused.
    fn omittable_failed_calls(&self) -> Vec<usize> {
        let entries = self.scenario.calls().zip(&self.history.entries).enumerate();
        let failed = entries.filter(|(number, ((part, call), entry))| {
            let Outcome::Returned(result) = &entry.outcome else {
                return false;
            };
            let may_be_stale = !self.is_real_time && (1..self.scenario.suffix()).contains(part);
            may_be_stale && is_failure(result)
                || self.excused.contains(number)
                || self.test.operations[call.operation]
                    .failures
                    .iter()
                    .any(|start| result.starts_with(start))
        });
        failed.map(|(number, _)| number).collect()
    }

    /// The kinds of the handles that were replaced during this call. That takes two steps, and a count of the handles can see both the
    /// new and the old.
    fn handle_kinds_replaced_during(&self, number: usize) -> Vec<usize> {
        let others = self.scenario.calls().zip(&self.history.entries).enumerate();
        others
            .filter(|(other, (_, entry))| *other != number && entry.overlaps(&self.history.entries[number]))
            .filter_map(|(_, ((_, call), _))| self.test.operations[call.operation].produces)
            .filter(|kind| !self.test.is_guard(*kind))
            .collect()
    }

    /// Whether a call's result counts the handles that were replaced during it: it changes if a further thread has one.
    fn result_counts_replaced_handles(
        &self,
        serial: &mut dyn Specification,
        (scenario, order, run): (&Scenario, &[usize], &History),
        number: usize,
    ) -> bool {
        self.handle_kinds_replaced_during(number).into_iter().any(|kind| {
            let mut operations = self.test.operations.iter();
            let Some(operation) =
                operations.position(|own| own.receiver == kind && own.consumes && own.arguments.is_empty())
            else {
                return false;
            };
            let (mut more, suffix) = (scenario.clone(), scenario.suffix());
            let idle = Call {
                operation,
                arguments: Vec::new(),
                is_omitted: true,
            };
            more.parts.insert(suffix, vec![idle]);
            let end = vec![suffix + 1; scenario.parts[suffix].len()];
            let order = [&order[..scenario.start_of(suffix)], &[suffix], &end].concat();
            serial
                .run(&more, &order, &[])
                .is_some_and(|more| more.entries[number].outcome != run.entries[number].outcome)
        })
    }

    /// The scenario without these calls, and without the calls on the guards that they would make.
    fn scenario_without_calls(&self, omitted: &[usize]) -> Scenario {
        let (mut scenario, guards) = (self.scenario.clone(), self.scenario.guards(self.test));
        for (number, call) in scenario.parts.iter_mut().flatten().enumerate() {
            call.is_omitted =
                omitted.contains(&number) || guards[number].own.is_some_and(|maker| omitted.contains(&maker));
        }
        scenario
    }

    /// Whether the call with this number has had the outcome that it has in a serial run.
    fn has_same_outcome_as_serial(&self, (number, call): (usize, &Call), serial: &History, varying: &[usize]) -> bool {
        let is_uncompared = self.test.operations[call.operation].is_ignored || varying.contains(&call.operation);
        match (&self.history.entries[number].outcome, &serial.entries[number].outcome) {
            (Outcome::Returned(_), Outcome::Returned(_)) if is_uncompared => true,
            (own, other) => call.is_omitted || own == other,
        }
    }

    /// Whether a call has the same outcome as in a serial run, or a result that would be right if it [counts
    /// handles](Check::result_counts_replaced_handles) that were replaced during it.
    fn has_outcome_compatible_with(&self, (number, call): (usize, &Call), serial: &History, varying: &[usize]) -> bool {
        self.has_same_outcome_as_serial((number, call), serial, varying)
            || match (&self.history.entries[number].outcome, &serial.entries[number].outcome) {
                (Outcome::Returned(own), Outcome::Returned(other)) => differs_only_by_bounded_overcount(
                    own,
                    other,
                    self.handle_kinds_replaced_during(number).len() as u64,
                ),
                _ => false,
            }
    }

    /// The number of calls of a serial run up to and including the first whose result differs from the concurrent history, if each has
    /// returned before the next began. Later calls cannot change that result.
    fn mismatching_prefix_length(
        &self,
        serial: &History,
        scenario: &Scenario,
        order: &[usize],
        varying: &[usize],
    ) -> Option<usize> {
        let calls = Vec::from_iter(scenario.calls().map(|(_, call)| call));
        let is_alone = |number: &usize| serial.entries[*number].returned.is_some() && !serial.overlaps(*number);
        let differs = |number: usize| !self.has_outcome_compatible_with((number, calls[number]), serial, varying);
        let mut alone = orders::call_numbers_in_order(scenario, order)
            .into_iter()
            .take_while(is_alone);
        alone.position(differs).map(|at| at + 1)
    }

    fn is_explained_by_serial_run(&self, serial: &History, scenario: &Scenario, varying: &[usize]) -> bool {
        let entries = self.history.entries.iter().zip(&serial.entries);
        let made: Vec<_> = scenario
            .calls()
            .zip(entries)
            .filter(|((_, call), _)| !call.is_omitted)
            .collect();
        let mut calls = scenario.calls().map(|(_, call)| call).enumerate();
        let has_same_results = calls.all(|call| self.has_outcome_compatible_with(call, serial, varying));
        let is_before = |a: Option<u64>, b: Option<u64>| a.zip(b).is_some_and(|(a, b)| a < b);
        let keeps_order = || {
            made.iter().all(|(_, (a, serial_a))| {
                made.iter().all(|(_, (b, serial_b))| {
                    !is_before(a.returned, b.called) || is_before(serial_a.called, serial_b.called)
                })
            })
        };
        let stuck = serial
            .restarted
            .as_ref()
            .and_then(|(call, _)| scenario.calls().nth(*call));
        let is_sound = stuck.map_or(true, |(_, call)| self.test.operations[call.operation].may_block);
        is_sound && has_same_results && (!self.is_real_time || keeps_order())
    }
}

/// Whether two results differ only in one number, which is larger in the first by at most `excess`.
fn differs_only_by_bounded_overcount(own: &str, other: &str, excess: u64) -> bool {
    fn split_at_first_number(result: &str) -> Option<(&str, u64, &str)> {
        let (before, rest) = result.split_at(result.find(|c: char| c.is_ascii_digit())?);
        let after = rest.trim_start_matches(|c: char| c.is_ascii_digit());
        Some((before, rest[..rest.len() - after.len()].parse().ok()?, after))
    }
    split_at_first_number(own)
        .zip(split_at_first_number(other))
        .is_some_and(|(own, other)| {
            (own.0, own.2) == (other.0, other.2) && own.1.checked_sub(other.1).is_some_and(|more| more <= excess)
        })
}

/// Whether the `Debug` text of a result, such as `None`, `false` or `Full`, usually means that the operation could not succeed at the
/// moment.
pub fn is_failure(result: &str) -> bool {
    let result = result.strip_prefix("Ok(").unwrap_or(result);
    ["None", "false", "Err", "Retry", "Empty", "Full", "nullopt", "nullptr"]
        .iter()
        .any(|start| result.starts_with(start))
}

/// Whether a result says that the structure is closed, so that its caller does not try again.
pub fn is_final(result: &str) -> bool {
    ["Disconnected", "Closed", "(RecvError", "(SendError"]
        .iter()
        .any(|word| result.contains(word))
}

/// The indices of the operations whose results differ between two executions of the same scenario.
pub fn differences(scenario: &Scenario, one: &History, other: &History) -> Vec<usize> {
    let calls = scenario.calls().zip(one.entries.iter().zip(&other.entries));
    let differing = calls.filter(|(_, (one, other))| one.outcome != other.outcome);
    differing.map(|((_, call), _)| call.operation).collect()
}
