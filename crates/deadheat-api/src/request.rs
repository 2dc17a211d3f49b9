//! Does what deadheat asks of a test.

use crate::definition::Definition;
use crate::execution::{Execution, Pace};
use crate::hooks::Hooks;
use crate::log::Log;
use crate::protocol::history::Note;
use crate::protocol::scenario::Scenario;
use crate::protocol::{PROBE, RUN};
use crate::{native, serial};
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

/// The virtual time after which a call counts as blocked. One with a shorter timeout of its own times out in serial runs.
const PATIENCE: Duration = Duration::from_millis(200);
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
    let mode = lines.next();
    for (number, text) in lines.enumerate() {
        let scenario = Scenario::parse(text, &definition.description)
            .map_err(|error| format!("the scenario `{text}` cannot be run: {error}"))?;
        let begin = || {
            hooks.note(Note::Begin, number as u64, "");
            Log::new(Some(hooks), 0)
        };
        let orders = match mode {
            Some(RUN) => {
                print_panics();
                Execution {
                    definition: &definition,
                    scenario: &scenario,
                    log: &begin(),
                    pace: &Free,
                    checks_invariants: true,
                }
                .run();
                continue;
            }
            Some(PROBE) => vec![serial::first_order(&scenario), serial::last_order(&scenario)],
            _ => serial::all_orders(&scenario),
        };
        orders
            .into_iter()
            .for_each(|order| _ = serial::run(&definition, &scenario, order, begin(), PATIENCE));
    }
    if mode.is_some() {
        // The rest of the process would only add to the cost of each run.
        std::process::exit(0);
    }
    Ok(())
}

/// The test harness would keep a panic's message until the test has ended.
fn print_panics() {
    std::panic::set_hook(Box::new(|panic| {
        let name = std::thread::current().name().unwrap_or("<unnamed>").to_owned();
        _ = writeln!(std::io::stderr(), "thread '{name}' {panic}");
    }));
}
