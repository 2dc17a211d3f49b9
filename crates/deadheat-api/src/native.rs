//! The stress test that runs without deadheat: random scenarios on real threads, checked against serial runs.

mod panics;

use crate::definition::{Definition, Holdings};
use crate::execution::{Execution, Pace, message};
use crate::log::Log;
use crate::protocol::check::{Check, SerialRuns, Verdict};
use crate::protocol::description::Description;
use crate::protocol::generate::Generator;
use crate::protocol::history::History;
use crate::protocol::scenario::Scenario;
use crate::protocol::{orders, table};
use crate::serial::{Exits, Serial};
use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

const DURATION: Duration = Duration::from_secs(1);
const SCENARIOS: usize = 64;
/// The executions of all scenarios together.
const EXECUTIONS: usize = 3200;
/// The steps in each part of the scenarios, in turn.
const SHAPES: [&[usize]; 5] = [
    &[0, 1, 1, 1],
    &[1, 1, 1, 2],
    &[0, 2, 2, 1],
    &[1, 2, 1, 2],
    &[1, 1, 1, 1, 1],
];
const MAX_ORDERS: u64 = 40;
/// A serial call counts as blocked after the first time. A busy machine can cause that, so a failure must hold with the second too.
const PATIENCE: [Duration; 2] = [Duration::from_millis(5), Duration::from_millis(250)];
/// The scenarios that get the second patience if none runs with the first.
const RETRIES: usize = 4;
/// A concurrent execution counts as stuck after this time.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Lets the threads begin together. It counts those that have not arrived.
struct Together(AtomicUsize, usize);

impl Pace for Together {
    fn before(&self, part: usize, is_first: bool, _: &Holdings) {
        if is_first && (1..=self.1).contains(&part) {
            self.0.fetch_sub(1, Ordering::Relaxed);
            while self.0.load(Ordering::Relaxed) > 0 {
                std::thread::yield_now();
            }
        }
    }
}

/// The serial runs that were made with one patience.
struct Specification<'a> {
    definition: &'a Arc<Definition>,
    patience: Duration,
    known: HashMap<Scenario, Option<SerialRuns>>,
    /// The report of a serial run that has panicked.
    panic: Option<String>,
}

impl Specification<'_> {
    /// None if one of them ends with a blocked call or panics. Without deadheat's clock, such a scenario is not worth its waits.
    fn runs(&mut self, scenario: &Scenario) -> Option<SerialRuns> {
        let run = |(order, exits): (Vec<usize>, Exits)| {
            let attempt = |patience| {
                let log = Log::new(None, scenario.calls().count());
                let (definition, order) = (self.definition, &order);
                Serial {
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
            let (earlier_panics, mut history) = (panics::count(), attempt(self.patience));
            if history.leaked.is_none() && panics::count() > earlier_panics {
                history = attempt(PATIENCE[1]);
            }
            if let Some((_, message)) = history.panic() {
                let failure = format!("a serial run panics: {message}");
                self.panic = Some(report(&failure, &self.definition.description, scenario, &history));
            }
            (history.leaked.is_some() && history.panic().is_none()).then_some(history)
        };
        // The repetition also shows the results that depend on thread numbers.
        let all = || orders::all(scenario).into_iter().map(|order| (order, Exits::Early));
        self.known
            .entry(scenario.clone())
            .or_insert_with(|| all().chain([(orders::first(scenario), Exits::Late)]).map(run).collect())
            .clone()
    }
}

fn scenarios(test: &Description) -> Vec<Scenario> {
    if !test.scenarios.is_empty() {
        return test
            .scenarios
            .iter()
            .filter_map(|text| Scenario::parse(text, test).ok())
            .collect();
    }
    let mut generator = Generator::new(test, 0);
    let random = SHAPES
        .iter()
        .cycle()
        .take(SCENARIOS)
        .filter_map(|steps| generator.scenario(steps));
    // A call beside a guard may block its own thread, which would be left behind.
    random
        .filter(|scenario| scenario.orders() <= MAX_ORDERS && !scenario.is_nested(test))
        .collect()
}

/// Returns the report of the first failure.
pub(crate) fn stress(definition: &Arc<Definition>) -> Result<(), String> {
    let (test, begun) = (&definition.description, Instant::now());
    let mut specifications = PATIENCE.map(|patience| Specification {
        definition,
        patience,
        known: HashMap::new(),
        panic: None,
    });
    let (scenarios, mut executions) = (scenarios(test), 0);
    let is_late = |executions: usize| executions > 0 && begun.elapsed() > DURATION;
    // If every scenario seems to block, a busy machine may be the cause.
    let retries = scenarios.iter().take(RETRIES).map(|scenario| (1, scenario));
    for (patience, scenario) in scenarios.iter().map(|scenario| (0, scenario)).chain(retries) {
        if patience > 0 && executions > 0 {
            break;
        }
        if is_late(executions) || specifications[patience].runs(scenario).is_none() {
            specifications[patience].panic.take().map_or(Ok(()), Err)?;
            continue;
        }
        for _ in 0..EXECUTIONS.div_ceil(scenarios.len()) {
            let (history, panic) = execute(definition, scenario);
            let check = Check {
                test,
                scenario,
                history: &history,
                is_real_time: true,
                excused: &[],
            };
            let failure = panic.or_else(|| {
                let failures = specifications
                    .iter_mut()
                    .map(|known| failure(check.verdict(&mut |scenario: &Scenario| known.runs(scenario))));
                failures.collect::<Option<Vec<_>>>()?.pop().map(String::from)
            });
            if let Some(failure) = failure {
                return Err(report(&failure, test, scenario, &history));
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

fn failure(verdict: Verdict) -> Option<&'static str> {
    match verdict {
        Verdict::Allowed | Verdict::Unknown => None,
        Verdict::WrongResults => Some("no serial order of the calls gives these results"),
        Verdict::Blocked => Some("a call stays blocked, although serial runs complete"),
        Verdict::Leak => Some("a payload is never dropped, although serial runs drop all"),
    }
}

/// The history of one concurrent execution, and the message of its panic.
fn execute(definition: &Arc<Definition>, scenario: &Scenario) -> (History, Option<String>) {
    let (log, (sender, receiver)) = (
        Arc::new(Log::new(None, scenario.calls().count())),
        mpsc::channel::<()>(),
    );
    let own = (definition.clone(), scenario.clone(), log.clone(), sender);
    let main = std::thread::spawn(move || {
        let (definition, scenario, log, _sender) = own;
        let starting = scenario.threads().iter().filter(|calls| !calls.is_empty()).count();
        let pace = Together(starting.into(), scenario.threads().len());
        Execution {
            definition: &definition,
            scenario: &scenario,
            log: &log,
            pace: &pace,
            checks_invariants: true,
        }
        .run();
    });
    let has_ended = receiver.recv_timeout(TIMEOUT) != Err(mpsc::RecvTimeoutError::Timeout);
    let outside_calls = has_ended.then(|| main.join().err()).flatten();
    let history = log.close();
    let panic = history
        .panic()
        .map(|(_, text)| text)
        .or(outside_calls.as_deref().map(message))
        .map(String::from);
    let is_stuck_outside = !has_ended && !history.has_pending();
    (
        history,
        panic.or_else(|| is_stuck_outside.then(|| "a constructor or destructor stays blocked".into())),
    )
}

fn report(failure: &str, test: &Description, scenario: &Scenario, history: &History) -> String {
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
