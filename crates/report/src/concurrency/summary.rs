//! Concurrency coverage as it stands in JSON. A store keeps the measurements themselves.

use super::ConcurrencyCoverage;
use super::functions::UntestedFunction;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The concurrency coverage of a report.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "ConcurrencyCoverage"))]
pub struct Summary {
    /// The number of tests or inputs whose concurrency coverage was measured, in one run each.
    measured: u32,
    /// The number of tests or inputs whose concurrency coverage was not measured, or whose run did not end.
    unmeasured: u32,
    /// The number of accesses whose addresses were not recorded, because one run used more than a million addresses.
    dropped_accesses: u64,
    /// The source files that use shared memory or locks.
    files: Vec<CoveredFile>,
    /// The functions that share state with some function, but never ran concurrently with it.
    untested_functions: Vec<UntestedFunction>,
}

/// The lines of a file that use shared memory or locks.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct CoveredFile {
    /// The path of the source file.
    file: String,
    /// The lines that ran while another thread existed.
    concurrent: Vec<u32>,
    /// The numbers of the lines that never ran while another thread existed, including those that did not run at all.
    never_concurrent: Vec<u32>,
    /// The lines with a lock or an atomic operation whose object no other thread used.
    never_contended: Vec<u32>,
}

/// Serialises the concurrency coverage of a report as its JSON summary, without the raw measurements.
pub fn serialize<S: Serializer>(coverage: &Option<ConcurrencyCoverage>, to: S) -> Result<S::Ok, S::Error> {
    let summary = coverage.as_ref().map(|coverage| {
        let files = coverage.all_lines_by_file().into_iter().map(|(file, lines)| {
            let numbers = |has: fn(&super::LineCoverage) -> bool| {
                let chosen = lines.iter().filter(|(_, line)| has(line));
                chosen.map(|(number, _)| *number).collect()
            };
            CoveredFile {
                file,
                concurrent: numbers(|line| line.concurrent > 0),
                never_concurrent: numbers(|line| line.concurrent == 0),
                never_contended: numbers(|line| line.contended == Some(0)),
            }
        });
        Summary {
            measured: coverage.measured,
            unmeasured: coverage.stopped,
            dropped_accesses: coverage.dropped,
            files: files.collect(),
            untested_functions: coverage.functions.untested_functions(),
        }
    });
    summary.serialize(to)
}

/// Skips the JSON summary of the concurrency coverage and returns `None`, since the measurements cannot be recovered from it.
pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<ConcurrencyCoverage>, D::Error> {
    IgnoredAny::deserialize(from).map(|_| None)
}
