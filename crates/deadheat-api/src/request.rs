//! Does what deadheat asks of a test.

use crate::definition::Definition;
use crate::execution::{Execution, Pace};
use crate::hooks::Hooks;
use crate::log::Log;
use crate::native;
use crate::protocol::history::Note;
use crate::protocol::scenario::Scenario;
use crate::protocol::{ALIVE, HASTY, ORDER, PATIENT, PROBE, RUN, TWICE, orders};
use crate::serial::{Exits, Serial};
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

/// The virtual time after which a call counts as blocked. One with a shorter timeout of its own times out in serial runs.
const PATIENCE: Duration = Duration::from_millis(200);
/// The same in a [`PATIENT`] run.
const LONG_PATIENCE: Duration = Duration::from_secs(20);
/// The exit status of a Rust program that panics.
const PANICKED: i32 = 101;

/// Ends the process at the first panic, since other threads might wait for that call for ever.
struct Free;

impl Pace for Free {
    fn after(&self, _: usize, has_panicked: bool) {
        if has_panicked {
            std::process::exit(PANICKED);
        }
    }
}

/// Runs the test, and returns the report of a native failure.
pub(crate) fn serve(definition: Definition) -> Result<(), String> {
    let definition = Arc::new(definition);
    let hooks = Hooks::get();
    let Some((hooks, request)) =
        hooks.and_then(|hooks| Some((hooks, hooks.begin(&definition.description.to_string())?)))
    else {
        return native::stress(&definition);
    };
    let mut lines = request.lines();
    let words = Vec::from_iter(lines.next().unwrap_or_default().split_whitespace());
    let mode = words.first().copied();
    if mode.is_some() {
        print_panics();
    }
    let mut lists = words.split(|word| *word == HASTY);
    let mut numbers = || Vec::from_iter(lists.next().into_iter().flatten().filter_map(|word| word.parse().ok()));
    let (order, hasty): (Vec<usize>, _) = (numbers(), numbers());
    for (number, text) in lines.enumerate() {
        let scenario = Scenario::parse(text, &definition.description)
            .map_err(|error| format!("the scenario `{text}` cannot be run: {error}"))?;
        let (begin, log) = (
            || hooks.note(Note::Begin, number as u64, ""),
            || Log::new(Some(hooks), 0),
        );
        let orders = match mode {
            Some(RUN) => {
                begin();
                Execution {
                    definition: &definition,
                    scenario: &scenario,
                    log: &log(),
                    pace: &Free,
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
            let serial = Serial {
                definition: &definition,
                scenario: &scenario,
                order,
                patience: if words.contains(&PATIENT) {
                    LONG_PATIENCE
                } else {
                    PATIENCE
                },
                exits: if words.contains(&ALIVE) {
                    Exits::Late
                } else {
                    Exits::Early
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

/// The test harness would keep a panic's message until the test has ended. Its hook also prints a thread id, which differs between runs.
fn print_panics() {
    std::panic::set_hook(Box::new(|panic| {
        let name = std::thread::current().name().unwrap_or("<unnamed>").to_owned();
        _ = writeln!(std::io::stderr(), "thread '{name}' {panic}");
    }));
}
