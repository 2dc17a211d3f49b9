//! The entry point of a generated test: executes the concurrent or serial runs that deadheat requests, or a stress test without deadheat.

use crate::definition::TestDefinition;
use crate::execution::{CallPacer, ScenarioExecutor};
use crate::hooks::ScenarioRuntimeHooks;
use crate::log::CallEventLog;
use crate::native;
use crate::protocol::history::Note;
use crate::protocol::scenario::Scenario;
use crate::protocol::{ALIVE, HASTY, ORDER, PATIENT, PROBE, RUN, TWICE, orders};
use crate::serial::{SerialOrderRunner, ThreadExitTiming};
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

/// The virtual time after which a call counts as blocked. One with a shorter timeout of its own times out in serial runs.
const BLOCKED_CALL_TIMEOUT: Duration = Duration::from_millis(200);
/// The virtual time after which a call counts as blocked, in a serial run that deadheat requests with the [`PATIENT`] option.
const LONG_BLOCKED_CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// The exit status of a Rust program that panics.
const PANIC_EXIT_STATUS: i32 = 101;

/// Lets all calls run freely, but ends the process at the first panic, since other threads might wait for the panicked call for ever.
struct ExitOnPanicPacer;

impl CallPacer for ExitOnPanicPacer {
    fn on_call_ended(&self, _: usize, has_panicked: bool) {
        if has_panicked {
            std::process::exit(PANIC_EXIT_STATUS);
        }
    }
}

/// Runs the test as deadheat requests, or as a stress test without deadheat. The error is the report of a failure of the stress test.
pub(crate) fn run_requested_or_stress_test(definition: TestDefinition) -> Result<(), String> {
    let definition = Arc::new(definition);
    let hooks = ScenarioRuntimeHooks::get();
    let Some((hooks, request)) =
        hooks.and_then(|hooks| Some((hooks, hooks.begin(&definition.description.to_string())?)))
    else {
        return native::run_stress_test(&definition);
    };
    let mut lines = request.lines();
    let words = Vec::from_iter(lines.next().unwrap_or_default().split_whitespace());
    let mode = words.first().copied();
    if mode.is_some() {
        install_printing_panic_hook();
    }
    let mut lists = words.split(|word| *word == HASTY);
    let mut numbers = || Vec::from_iter(lists.next().into_iter().flatten().filter_map(|word| word.parse().ok()));
    let (order, hasty): (Vec<usize>, _) = (numbers(), numbers());
    for (number, text) in lines.enumerate() {
        let scenario = Scenario::parse(text, &definition.description)
            .map_err(|error| format!("the scenario `{text}` cannot be run: {error}"))?;
        let (begin, log) = (
            || hooks.note(Note::Begin, number as u64, ""),
            || CallEventLog::new(Some(hooks), 0),
        );
        let orders = match mode {
            Some(RUN) => {
                begin();
                ScenarioExecutor {
                    definition: &definition,
                    scenario: &scenario,
                    log: &log(),
                    pace: &ExitOnPanicPacer,
                    checks_invariants: true,
                }
                .run();
                continue;
            }
            Some(ORDER) => vec![order.clone()],
            Some(PROBE) => orders::of_probe(&scenario, &definition.description),
            _ => [orders::all(&scenario), vec![orders::first(&scenario)]].concat(),
        };
        let mut has_left_threads = false;
        for order in &orders {
            let serial = SerialOrderRunner {
                definition: &definition,
                scenario: &scenario,
                order,
                patience: if words.contains(&PATIENT) {
                    LONG_BLOCKED_CALL_TIMEOUT
                } else {
                    BLOCKED_CALL_TIMEOUT
                },
                exits: if words.contains(&ALIVE) {
                    ThreadExitTiming::Late
                } else {
                    ThreadExitTiming::Early
                },
                hasty: &hasty,
            };
            let logs = (0..=usize::from(words.contains(&TWICE))).map(|_| log()).collect();
            has_left_threads |= !serial.run(logs, begin).1;
        }
        // A thread that is left behind may spin, which would slow down all later runs. The other scenarios get a new process.
        if has_left_threads && mode == Some(PROBE) {
            break;
        }
    }
    if mode.is_some() {
        // The rest of the process would only add to the cost of each run.
        std::process::exit(0);
    }
    Ok(())
}

/// Installs a panic hook that prints at once. The test harness would keep a panic's message until the test has ended, and its hook also
/// prints a thread id, which differs between runs.
fn install_printing_panic_hook() {
    std::panic::set_hook(Box::new(|panic| {
        let name = std::thread::current().name().unwrap_or("<unnamed>").to_owned();
        _ = writeln!(std::io::stderr(), "thread '{name}' {panic}");
    }));
}
