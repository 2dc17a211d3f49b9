//! The stress test that runs without deadheat: random scenarios on real threads, checked against serial runs.

mod panics;

use crate::definition::{ObjectsAvailableToThread, TestDefinition};
use crate::execution::{CallPacer, ScenarioExecutor, panic_message};
use crate::log::CallEventLog;
use crate::protocol::check::{Check, SerialRuns, Verdict};
use crate::protocol::description::Description;
use crate::protocol::generate::Generator;
use crate::protocol::history::History;
use crate::protocol::scenario::Scenario;
use crate::protocol::{orders, table};
use crate::serial::{SerialOrderRunner, ThreadExitTiming};
use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

const STRESS_TEST_DURATION: Duration = Duration::from_secs(1);
const MAX_RANDOM_SCENARIOS: usize = 64;
/// The maximum number of concurrent executions in the stress test, divided evenly among its scenarios.
const MAX_TOTAL_EXECUTIONS: usize = 3200;
/// The sizes of the random scenarios, used in rotation. Each lists the number of steps before the threads start, in each thread, and after
/// they end.
const SCENARIO_STEP_COUNTS: [&[usize]; 5] = [
    &[0, 1, 1, 1],
    &[1, 1, 1, 2],
    &[0, 2, 2, 1],
    &[1, 2, 1, 2],
    &[1, 1, 1, 1, 1],
];
const MAX_SERIAL_ORDERS: u64 = 40;
/// A short and a long timeout after which a call in a serial run counts as blocked. A busy machine can exceed the short one, so a failure
/// must also hold with the long one.
const BLOCKED_CALL_TIMEOUTS: [Duration; 2] = [Duration::from_millis(5), Duration::from_millis(250)];
/// The number of scenarios that are retried with the long timeout for blocked calls, if all seem to block with the short one.
const MAX_RETRIED_SCENARIOS: usize = 4;
/// A concurrent execution counts as stuck after this time.
const STUCK_EXECUTION_TIMEOUT: Duration = Duration::from_secs(20);

/// A spin barrier that makes the threads begin their first calls together. Holds the number of threads that have not arrived, and the
/// number of all threads.
struct StartBarrier(AtomicUsize, usize);

impl CallPacer for StartBarrier {
    fn wait_before_call(&self, part: usize, is_first: bool, _: &ObjectsAvailableToThread) {
        if is_first && (1..=self.1).contains(&part) {
            self.0.fetch_sub(1, Ordering::Relaxed);
            while self.0.load(Ordering::Relaxed) > 0 {
                std::thread::yield_now();
            }
        }
    }
}

/// The cached serial runs of scenarios, all made with the same timeout for blocked calls.
struct NativeSerialRunCache<'a> {
    definition: &'a Arc<TestDefinition>,
    blocked_call_timeout: Duration,
    runs_by_scenario: HashMap<Scenario, Option<SerialRuns>>,
    /// The report of a serial run that has panicked.
    panic: Option<String>,
}

impl NativeSerialRunCache<'_> {
    /// The serial runs of a scenario in every order of its calls. `None` if one ends with a blocked call or panics: without deadheat's
    /// virtual clock, such a scenario is not worth its waits.
    fn cached_serial_runs(&mut self, scenario: &Scenario) -> Option<SerialRuns> {
        let run = |(order, exits): (Vec<usize>, ThreadExitTiming)| {
            let attempt = |patience| {
                let log = CallEventLog::new(None, scenario.calls().count());
                let (definition, order) = (self.definition, &order);
                SerialOrderRunner {
                    definition,
                    scenario,
                    order,
                    patience,
                    exits,
                    hasty: &[],
                }
                .run(vec![log], || ())
                .0
            };
            let (earlier_panics, mut history) = (panics::panic_count(), attempt(self.blocked_call_timeout));
            if history.leaked.is_none() && panics::panic_count() > earlier_panics {
                history = attempt(BLOCKED_CALL_TIMEOUTS[1]);
            }
            if let Some((_, message)) = history.panic() {
                let failure = format!("a serial run panics: {message}");
                self.panic = Some(format_failure_report(
                    &failure,
                    &self.definition.description,
                    scenario,
                    &history,
                ));
            }
            (history.leaked.is_some() && history.panic().is_none()).then_some(history)
        };
        // The repetition also shows the results that depend on thread numbers.
        let all = || {
            orders::all(scenario)
                .into_iter()
                .map(|order| (order, ThreadExitTiming::Early))
        };
        self.runs_by_scenario
            .entry(scenario.clone())
            .or_insert_with(|| {
                all()
                    .chain([(orders::first(scenario), ThreadExitTiming::Late)])
                    .map(run)
                    .collect()
            })
            .clone()
    }
}

fn stress_test_scenarios(test: &Description) -> Vec<Scenario> {
    if !test.scenarios.is_empty() {
        return test
            .scenarios
            .iter()
            .filter_map(|text| Scenario::parse(text, test).ok())
            .collect();
    }
    let mut generator = Generator::new(test, 0);
    let random = SCENARIO_STEP_COUNTS
        .iter()
        .cycle()
        .take(MAX_RANDOM_SCENARIOS)
        .filter_map(|steps| generator.scenario(steps));
    // A call beside a guard may block its own thread, which would be left behind.
    random
        .filter(|scenario| scenario.orders() <= MAX_SERIAL_ORDERS && !scenario.is_nested(test))
        .collect()
}

/// Runs the test's scenarios on real threads for about a second. The error is the report of the first failure.
pub(crate) fn run_stress_test(definition: &Arc<TestDefinition>) -> Result<(), String> {
    let (test, begun) = (&definition.description, Instant::now());
    let mut specifications = BLOCKED_CALL_TIMEOUTS.map(|patience| NativeSerialRunCache {
        definition,
        blocked_call_timeout: patience,
        runs_by_scenario: HashMap::new(),
        panic: None,
    });
    let (scenarios, mut executions) = (stress_test_scenarios(test), 0);
    let is_late = |executions: usize| executions > 0 && begun.elapsed() > STRESS_TEST_DURATION;
    // If every scenario seems to block, a busy machine may be the cause.
    let retries = scenarios
        .iter()
        .take(MAX_RETRIED_SCENARIOS)
        .map(|scenario| (1, scenario));
    for (patience, scenario) in scenarios.iter().map(|scenario| (0, scenario)).chain(retries) {
        if patience > 0 && executions > 0 {
            break;
        }
        if is_late(executions) || specifications[patience].cached_serial_runs(scenario).is_none() {
            specifications[patience].panic.take().map_or(Ok(()), Err)?;
            continue;
        }
        for _ in 0..MAX_TOTAL_EXECUTIONS.div_ceil(scenarios.len()) {
            let (history, panic) = execute_concurrently(definition, scenario);
            let check = Check {
                test,
                scenario,
                history: &history,
                is_real_time: true,
                excused: &[],
            };
            let failure = panic.or_else(|| {
                let failures = specifications.iter_mut().map(|known| {
                    failure_message(check.verdict(&mut |scenario: &Scenario| known.cached_serial_runs(scenario)))
                });
                failures.collect::<Option<Vec<_>>>()?.pop().map(String::from)
            });
            if let Some(failure) = failure {
                return Err(format_failure_report(&failure, test, scenario, &history));
            }
            executions += 1;
            if is_late(executions) {
                break;
            }
        }
    }
    if executions == 0 {
        eprintln!(
            "deadheat-api: no scenario was run, because serial runs block; `cargo deadheat test` can run those that block"
        );
    }
    Ok(())
}

fn failure_message(verdict: Verdict) -> Option<&'static str> {
    match verdict {
        Verdict::Allowed | Verdict::Unknown => None,
        Verdict::WrongResults => Some("no serial order of the calls gives these results"),
        Verdict::Blocked => Some("a call stays blocked, although serial runs complete"),
        Verdict::Leak => Some("a payload is never dropped, although serial runs drop all"),
    }
}

/// Executes a scenario once on real threads. Returns the history of its calls, and the message of its panic if it had one.
fn execute_concurrently(definition: &Arc<TestDefinition>, scenario: &Scenario) -> (History, Option<String>) {
    let (log, (sender, receiver)) = (
        Arc::new(CallEventLog::new(None, scenario.calls().count())),
        mpsc::channel::<()>(),
    );
    let own = (definition.clone(), scenario.clone(), log.clone(), sender);
    let main = std::thread::spawn(move || {
        let (definition, scenario, log, _sender) = own;
        let starting = scenario.threads().iter().filter(|calls| !calls.is_empty()).count();
        let pace = StartBarrier(starting.into(), scenario.threads().len());
        ScenarioExecutor {
            definition: &definition,
            scenario: &scenario,
            log: &log,
            pace: &pace,
            checks_invariants: true,
        }
        .run();
    });
    let has_ended = receiver.recv_timeout(STUCK_EXECUTION_TIMEOUT) != Err(mpsc::RecvTimeoutError::Timeout);
    let outside_calls = has_ended.then(|| main.join().err()).flatten();
    let history = log.close();
    let panic = history
        .panic()
        .map(|(_, text)| text)
        .or(outside_calls.as_deref().map(panic_message))
        .map(String::from);
    let is_stuck_outside = !has_ended && !history.has_pending();
    (
        history,
        panic.or_else(|| is_stuck_outside.then(|| "a constructor or destructor stays blocked".into())),
    )
}

fn format_failure_report(failure: &str, test: &Description, scenario: &Scenario, history: &History) -> String {
    let mut cells = vec![Vec::new(); scenario.parts.len()];
    for ((part, call), entry) in scenario.calls().zip(&history.entries) {
        cells[part].push(table::cell(&call.text(test), &entry.outcome));
    }
    format!(
        "{failure}\n\n{}\n\nTo try only this scenario, add: .scenario({:?})\n`cargo deadheat test` shrinks it and shows the schedule.",
        table::lines(&cells).join("\n"),
        scenario.text(test)
    )
}
