//! The search as users meet it: it repeats under any load, continues where it was stopped, and has a price in a suite.

mod exhaustive;
mod hot_loops;
mod least_schedules;
mod long_runs;
mod polling;
mod price;
mod racing_orders;
mod repeating;
mod suite;

use crate::programs::Place;
use serde_json::Value;

/// The JSON report of a command, or none if it ended with an error before it had one.
fn report(place: &Place, arguments: &[&str]) -> Option<Value> {
    let (command, rest) = arguments.split_first().unwrap();
    let output = place
        .tool(&[&[*command, "--format", "json", "--quiet"], rest].concat())
        .output()
        .unwrap();
    serde_json::from_slice(&output.stdout).ok()
}
