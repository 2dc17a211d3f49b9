//! Concurrency coverage as it stands in JSON. A store keeps the measurements themselves.

use super::Concurrency;
use super::functions::UntestedFunction;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The concurrency coverage of a report.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "ConcurrencyCoverage"))]
pub struct Summary {
    /// The tests or inputs that were measured, in one run each.
    measured: u32,
    /// Those that were not measured, or whose run did not end.
    unmeasured: u32,
    /// The accesses whose addresses were not kept, beyond a million addresses in one run.
    dropped_accesses: u64,
    /// The source files that use shared memory or locks.
    files: Vec<CoveredFile>,
    /// The functions that share state with a function beside which they never ran.
    untested_functions: Vec<UntestedFunction>,
}

/// The lines of a file that use shared memory or locks.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct CoveredFile {
    /// Its path.
    file: String,
    /// The lines that ran while another thread existed.
    concurrent: Vec<u32>,
    /// The lines that did not, or did not run at all.
    never_concurrent: Vec<u32>,
    /// The lines with a lock or an atomic operation whose object no other thread used.
    never_contended: Vec<u32>,
}

/// Writes the summary of a coverage.
pub fn serialize<S: Serializer>(coverage: &Option<Concurrency>, to: S) -> Result<S::Ok, S::Error> {
    let summary = coverage.as_ref().map(|coverage| {
        let files = coverage.files().into_iter().map(|(file, lines)| {
            let numbers = |has: fn(&super::Line) -> bool| {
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
            untested_functions: coverage.functions.untested(),
        }
    });
    summary.serialize(to)
}

/// Skips a summary, from which the measurements cannot be recovered.
pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Concurrency>, D::Error> {
    IgnoredAny::deserialize(from).map(|_| None)
}
