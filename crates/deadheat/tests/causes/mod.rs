//! One bug is one finding and two bugs are two; baselines and suppressions accept findings.

mod baseline;
mod blame;
mod coverage;
mod grouping;
mod suppressions;

use crate::programs::Place;
use serde_json::Value;
use std::collections::BTreeSet;

const BUGS: &str = include_str!("subjects/bugs.c");

/// Hunts with these words, and gives the exit status and the JSON report, which is also in `last.json`.
fn hunt(place: &Place, words: &str) -> (i32, Value) {
    let command = format!("hunt -q -j 1 --budget 10m --effort normal --format json -o last.json {words}");
    let (status, output) = place.run(&command.split_whitespace().collect::<Vec<_>>());
    assert!(matches!(status, 0 | 1), "{command}: {output}");
    let report = std::fs::read(place.join("last.json")).unwrap();
    (status, serde_json::from_slice(&report).unwrap())
}

fn proven(report: &Value) -> Vec<&Value> {
    let entries = report["findings"].as_array().unwrap().iter();
    entries.filter(|entry| entry["verdict"] != "suspected").collect()
}

/// The distinct values that the proven entries have under a key.
fn distinct(report: &Value, key: &str) -> BTreeSet<String> {
    proven(report)
        .iter()
        .map(|entry| entry[key].as_str().unwrap().into())
        .collect()
}
