//! Makes and caches the serial runs of a generated test's scenarios, which concurrent runs are compared with.
//!
//! Each order of the calls is a run of its own, so that it begins in the same state as a concurrent run. It is made only when the check of
//! a history needs it. A test with an older copy of `deadheat-api` can only make all orders in one run.

use super::scenarios::GeneratedTest;
use super::{End, Executor, Run, RunError, Stage};
use crate::outcome::Outcome;
use deadheat_api::protocol::check::{SerialRuns, Specification, differences};
use deadheat_api::protocol::history::{self, History};
use deadheat_api::protocol::scenario::Scenario;
use deadheat_api::protocol::{ALIVE, HASTY, ORDER, PATIENT, SERIAL, TWICE, orders};
use deadheat_wire::extension::Ending;
use deadheat_wire::plan::{Mode, Plan, Policy};
use deadheat_wire::scenario::Values;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The maximum number of histories of serial runs that are cached.
const MAX_CACHED_HISTORIES: usize = 20_000;

#[derive(Debug, Default)]
struct SerialRunCache {
    /// The cached histories for each request, or `None` if its run crashes.
    runs: HashMap<Values, Option<SerialRuns>>,
    histories: usize,
    /// The operations whose results vary between serial runs and so were not compared: test number, reason and operation index.
    varying: BTreeSet<(u32, Variation, usize)>,
    /// The test numbers and scenarios in which some result was not compared, because it varies between serial runs.
    uncompared: HashSet<(u32, Scenario)>,
    /// The number of serial runs that were not made because testing had been stopped.
    skipped_runs: u64,
}

/// Why results differ between serial runs of the same order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Variation {
    /// The results differ when the same run is repeated.
    Repetition,
    /// The results differ if the threads have other numbers.
    ThreadNumbers,
}

/// The cached serial runs of a program's generated tests, which serve as the specification for concurrent runs.
#[derive(Debug, Default)]
pub(super) struct Specifications(Mutex<SerialRunCache>);

/// Provides the serial runs (one call at a time) that one generated test's concurrent runs are compared with, from the cache or by making
/// them.
#[derive(Clone, Copy)]
pub struct SerialRunProvider<'a> {
    stage: &'a Stage,
    test: &'a GeneratedTest,
}

impl Stage {
    /// Returns the provider of this generated test's serial runs, which its concurrent runs are compared with.
    pub fn serial_run_provider<'a>(&'a self, test: &'a GeneratedTest) -> SerialRunProvider<'a> {
        SerialRunProvider { stage: self, test }
    }
}

impl Executor<'_> {
    /// Makes a run under the default schedule with these input values, without comparing the results of its generated test with serial
    /// runs.
    pub fn run_with_default_schedule(self, values: Values) -> Result<Run, RunError> {
        let plan = Plan {
            values,
            ..Plan::new(Mode::Schedule, Policy::Fifo)
        };
        let plan = self.given(&plan.with_ending(Ending::after(0)));
        match self.after_start_up(&plan, super::Begin::Anywhere)? {
            Some(run) => {
                self.runs.fetch_add(1, Relaxed);
                Ok(run)
            }
            None => self.start(Some(&plan)),
        }
    }
}

/// If a serial run crashed after a call overlapped with a blocked one, the crash may depend on that concurrency. It is then noted in the
/// run's last history as a panic of the last call. Returns whether the crash was such a one.
pub fn note_concurrent_crash(run: &Run, history: &mut History) -> bool {
    let has_overlap = (0..history.entries.len()).any(|call| history.overlaps(call));
    let is_concurrent = has_overlap && Outcome::of(run).as_harm().is_some();
    let last = history.entries.iter_mut().max_by_key(|entry| entry.called);
    if let Some(last) = last.filter(|_| is_concurrent) {
        last.outcome = history::Outcome::Panicked("the process crashes".into());
    }
    is_concurrent
}

fn join_with_spaces(list: &[usize]) -> String {
    Vec::from_iter(list.iter().map(usize::to_string)).join(" ")
}

impl SerialRunProvider<'_> {
    fn lock_cache(&self) -> MutexGuard<'_, SerialRunCache> {
        self.stage
            .specifications
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn supports_one_order_per_run(&self) -> bool {
        self.test.description.revision >= 2
    }

    /// The call histories of the serial runs that the generated test makes of `scenario` in this `mode`, cached if possible. `None` if the
    /// run crashes or is stopped.
    fn cached_serial_runs(&self, mode: &str, scenario: &Scenario) -> Option<SerialRuns> {
        let scenarios = std::slice::from_ref(scenario);
        let request = self.test.encode_scenarios_as_input_values(mode, scenarios);
        if let Some(runs) = self.lock_cache().runs.get(&request) {
            return runs.clone();
        }
        // One history can need thousands of them.
        if self.stage.stopped() {
            self.lock_cache().skipped_runs += 1;
            return None;
        }
        let run = self.stage.executor().run_with_default_schedule(request.clone()).ok()?;
        // Workers may make them twice, so they do not count.
        self.stage.runs.fetch_sub(1, Relaxed);
        let executions = run
            .records
            .generated
            .executions_per_scenario(scenarios)
            .into_iter()
            .flatten();
        let mut runs = Vec::from_iter(executions.map(|(history, _)| history));
        let count = runs.len();
        let is_whole = matches!(run.end, End::Exit(_))
            || self.supports_one_order_per_run()
                && runs.last_mut().is_some_and(|last| note_concurrent_crash(&run, last));
        let runs = (is_whole && run.records.lost == 0).then(|| SerialRuns::from(runs));
        if !Outcome::of(&run).inconclusive() {
            let mut kept = self.lock_cache();
            if kept.histories >= MAX_CACHED_HISTORIES {
                (kept.runs, kept.histories) = Default::default();
            }
            kept.histories += count.max(1);
            kept.runs.insert(request, runs.clone());
        }
        runs
    }

    fn run_calls_in_order(&self, scenario: &Scenario, order: &[usize], variant: &str) -> Option<SerialRuns> {
        self.cached_serial_runs(
            format!("{ORDER} {} {variant}", join_with_spaces(order)).trim_end(),
            scenario,
        )
    }

    /// The serial runs of a scenario in every order, followed by the first order again. `None` if one crashes or is stopped.
    pub fn run_all_call_orders(mut self, scenario: &Scenario) -> Option<SerialRuns> {
        if !self.supports_one_order_per_run() {
            return self
                .cached_serial_runs(SERIAL, scenario)
                .filter(|runs| runs.len() as u64 == scenario.orders() + 1);
        }
        let all = orders::all(scenario).into_iter().chain([orders::first(scenario)]);
        all.map(|order| self.run(scenario, &order, &[])).collect()
    }

    /// The indices of the operations whose results were not compared so far, because they vary between serial runs for this reason.
    pub fn operations_with_uncompared_results(&self, reason: Variation) -> Vec<usize> {
        let kept = self.lock_cache();
        let own = kept
            .varying
            .iter()
            .filter(|(test, own, _)| (*test, *own) == (self.test.number, reason));
        own.map(|(.., operation)| *operation).collect()
    }

    /// The number of serial runs that were not made so far because testing had been stopped.
    pub(super) fn skipped_run_count(&self) -> u64 {
        self.lock_cache().skipped_runs
    }

    /// Whether every result of this scenario, apart from those of ignored operations, has been compared with serial runs so far.
    pub fn has_compared_all_results(&self, scenario: &Scenario) -> bool {
        !self
            .lock_cache()
            .uncompared
            .contains(&(self.test.number, scenario.clone()))
    }

    fn record_varying_operations(&self, reason: Variation, varying: &[usize]) {
        let numbered = varying.iter().map(|operation| (self.test.number, reason, *operation));
        self.lock_cache().varying.extend(numbered);
    }

    fn operations_varying_on_repeat(&mut self, scenario: &Scenario) -> Vec<usize> {
        if !self.supports_one_order_per_run() {
            return (|scenario: &Scenario| self.run_all_call_orders(scenario)).varying(scenario);
        }
        match self
            .run_calls_in_order(scenario, &orders::first(scenario), TWICE)
            .as_deref()
        {
            Some([one, other]) => differences(scenario, one, other),
            _ => Vec::new(),
        }
    }

    fn operations_varying_by_thread(&mut self, scenario: &Scenario) -> Vec<usize> {
        let mut varying = Vec::new();
        for order in [orders::first(scenario), orders::last(scenario)] {
            let alive = self
                .supports_one_order_per_run()
                .then(|| self.run_calls_in_order(scenario, &order, ALIVE))
                .flatten();
            if let (Some(one), Some([other])) = (self.run(scenario, &order, &[]), alive.as_deref()) {
                varying.extend(differences(scenario, &one, other));
            }
        }
        varying
    }
}

impl Specification for SerialRunProvider<'_> {
    fn run(&mut self, scenario: &Scenario, order: &[usize], hasty: &[usize]) -> Option<History> {
        let variant = if hasty.is_empty() {
            String::new()
        } else {
            format!("{HASTY} {}", join_with_spaces(hasty))
        };
        match self.supports_one_order_per_run() {
            true => self.run_calls_in_order(scenario, order, &variant)?.first().cloned(),
            false => (|scenario: &Scenario| self.run_all_call_orders(scenario)).run(scenario, order, hasty),
        }
    }

    fn run_patiently(&mut self, scenario: &Scenario, order: &[usize], hasty: &[usize]) -> Option<History> {
        let variant = format!("{PATIENT} {HASTY} {}", join_with_spaces(hasty));
        let runs = self
            .supports_one_order_per_run()
            .then(|| self.run_calls_in_order(scenario, order, &variant))??;
        runs.first().cloned()
    }

    /// The operations whose results vary between serial runs. If one depends on thread numbers, all are returned, because so may the state
    /// that any other call sees.
    fn varying(&mut self, scenario: &Scenario) -> Vec<usize> {
        let (repeated, numbered) = (
            self.operations_varying_on_repeat(scenario),
            self.operations_varying_by_thread(scenario),
        );
        self.record_varying_operations(Variation::Repetition, &repeated);
        self.record_varying_operations(Variation::ThreadNumbers, &numbered);
        let varying = match numbered.is_empty() {
            true => repeated,
            false => scenario.calls().map(|(_, call)| call.operation).collect(),
        };
        let operations = &self.test.description.operations;
        if varying.iter().any(|operation| !operations[*operation].is_ignored) {
            self.lock_cache()
                .uncompared
                .insert((self.test.number, scenario.clone()));
        }
        varying
    }
}
