//! Concurrency coverage: which lines ran while another thread existed, which locks and atomics were contended, and which functions never
//! ran concurrently.

pub mod functions;
pub mod summary;

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

/// The lines that access shared memory or synchronise, by the paths of their files.
pub type Files = BTreeMap<String, BTreeMap<u32, LineCoverage>>;

/// The concurrency coverage of one source line: in how many measured runs it ran beside another thread, and was contended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(u32, Option<u32>)", into = "(u32, Option<u32>)")]
pub struct LineCoverage {
    /// The number of runs in which the line ran while another thread existed.
    pub concurrent: u32,
    /// For a line that locks or uses an atomic, the number of runs in which another thread used that object too.
    pub contended: Option<u32>,
}

impl From<(u32, Option<u32>)> for LineCoverage {
    fn from((concurrent, contended): (u32, Option<u32>)) -> LineCoverage {
        LineCoverage { concurrent, contended }
    }
}

impl From<LineCoverage> for (u32, Option<u32>) {
    fn from(line: LineCoverage) -> Self {
        (line.concurrent, line.contended)
    }
}

/// The concurrency coverage of a set of tests or inputs, measured with one run each.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConcurrencyCoverage {
    /// The number of runs that were measured.
    pub measured: u32,
    /// The number of tests or inputs that the coverage omits, because they were not measured or their run was stopped.
    pub stopped: u32,
    /// The number of accesses whose addresses were not recorded.
    pub dropped: u64,
    /// The concurrency coverage of the program's functions.
    pub functions: functions::FunctionCoverage,
    /// The source lines that the measured runs reached, with their counts.
    pub reached: Files,
    /// For each program, all its lines that can be covered, with counts of zero. The tests of one program share one entry.
    pub programs: Vec<Arc<Files>>,
    /// The user has not asked for this coverage. It was measured for an HTML report, so the terminal leaves it out.
    #[serde(skip)]
    pub is_only_for_html: bool,
}

fn add_line_counts(sum: &mut Files, more: &Files) {
    for (file, lines) in more {
        let known = sum.entry(file.clone()).or_default();
        for (number, line) in lines {
            let known = known.entry(*number).or_default();
            known.concurrent += line.concurrent;
            known.contended = known.contended.into_iter().chain(line.contended).reduce(|a, b| a + b);
        }
    }
}

impl ConcurrencyCoverage {
    /// The coverage of a single test or input that was not measured.
    pub fn unmeasured() -> ConcurrencyCoverage {
        ConcurrencyCoverage {
            stopped: 1,
            ..ConcurrencyCoverage::default()
        }
    }

    /// Adds the coverage of further runs.
    pub fn merge(&mut self, more: ConcurrencyCoverage) {
        self.measured += more.measured;
        self.stopped += more.stopped;
        self.dropped += more.dropped;
        self.functions.merge(more.functions);
        add_line_counts(&mut self.reached, &more.reached);
        for program in more.programs {
            if !self.programs.contains(&program) {
                self.programs.push(program);
            }
        }
    }

    /// The coverage of all lines by file, including the lines that no run reached.
    pub fn all_lines_by_file(&self) -> Files {
        let mut files = self.reached.clone();
        self.programs
            .iter()
            .for_each(|program| add_line_counts(&mut files, program));
        files
    }

    /// Formats the coverage as an LCOV tracefile. A line's count is `concurrent`, and the count of its one branch is `contended`.
    pub fn lcov(&self) -> String {
        let mut out = String::new();
        // LCOV has no escapes.
        for (file, lines) in self
            .all_lines_by_file()
            .iter()
            .filter(|(file, _)| !file.contains(['\n', '\r']))
        {
            let _ = writeln!(out, "TN:\nSF:{file}");
            let branches = || {
                lines
                    .iter()
                    .filter_map(|(number, line)| Some((number, line.contended?)))
            };
            for (number, contended) in branches() {
                let _ = writeln!(out, "BRDA:{number},0,0,{contended}");
            }
            let taken = branches().filter(|(_, contended)| *contended > 0).count();
            let _ = writeln!(out, "BRF:{}\nBRH:{taken}", branches().count());
            for (number, line) in lines {
                let _ = writeln!(out, "DA:{number},{}", line.concurrent);
            }
            let hit = lines.values().filter(|line| line.concurrent > 0).count();
            let _ = writeln!(out, "LF:{}\nLH:{hit}\nend_of_record", lines.len());
        }
        out
    }
}
