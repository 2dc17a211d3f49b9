//! The whole report, which is also the JSON format, version 1.

use crate::cause::{self, Group};
use crate::finding::Finding;
use crate::notice::Notice;
use crate::stats::Stats;
use crate::test_result::TestResult;
use deadheat_model::Verdict;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashMap, HashSet};

/// Version of the JSON format.
pub const VERSION: u32 = 1;

/// Everything that one command reports.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Report {
    /// Version of this format: 1.
    pub version: u32,
    /// The program that was run: its executable, arguments and hash.
    pub program: Program,
    /// Real findings first, each kind in order of its id.
    pub findings: Vec<Finding>,
    /// Statistics of the work: the numbers of runs and schedules, the coverage, and whether the search is complete.
    pub stats: Stats,
    /// Notes on anything that limits these results, such as uninstrumented code.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<String>"))]
    pub notices: Vec<Notice>,
    /// The result of each test, if this is the report of a test suite.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tests: Vec<TestResult>,
}

/// The program that a report is about: its executable, arguments and hash.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Program {
    /// The path of the executable.
    pub file: String,
    /// The command-line arguments that the program was run with.
    pub args: Vec<String>,
    /// The hash of the executable's contents, in hexadecimal.
    pub hash: String,
}

impl Report {
    /// Groups the findings by root cause, and sorts them: harmful findings first, then real, then suspected ones, each in order of their
    /// ids.
    pub fn sort(&mut self) {
        cause::assign(&mut self.findings);
        self.findings.sort_by_key(|f| (f.rank(), f.number(), f.id.clone()));
    }

    /// The number of findings that have at least this verdict. Findings with the same root cause count once.
    pub fn count(&self, least: Verdict) -> usize {
        let entries = self.findings.iter().filter(|f| f.verdict >= least);
        entries.map(Finding::cause_or_id).collect::<HashSet<_>>().len()
    }

    /// The findings grouped by cause, in the order of their first entries. Suspected ones are included.
    pub fn groups(&self) -> Vec<Group<'_>> {
        cause::grouped(&self.findings)
    }

    /// The number of distinct root causes that fail the job without being proven: races that were only observed in runs that cannot be
    /// replayed.
    pub fn count_unproven_failing_causes(&self) -> usize {
        let failing = self
            .findings
            .iter()
            .filter(|finding| finding.counts_as() >= Verdict::Real);
        failing.map(Finding::cause_or_id).collect::<HashSet<_>>().len() - self.count(Verdict::Real)
    }

    /// Gives each test the ids of the findings that name it, once findings are merged and the baseline is applied.
    pub fn assign_findings_to_tests(&mut self) {
        let (real, timing) = (
            self.finding_ids_by_test(Verdict::Real),
            self.finding_ids_by_test(Verdict::Timing),
        );
        for test in &mut self.tests {
            test.set_findings(real.get(&test.name).cloned().unwrap_or_default());
            test.timing = timing.get(&test.name).cloned().unwrap_or_default();
            test.timing.retain(|id| !test.findings.contains(id));
        }
    }

    /// For each test name, the ids of the findings that the test shows with at least this verdict, one id for each root cause.
    fn finding_ids_by_test(&self, least: Verdict) -> HashMap<String, Vec<String>> {
        let mut ids: HashMap<String, Vec<String>> = HashMap::new();
        for group in self.groups() {
            let entries = group.entries.iter().filter(|entry| entry.counts_as() >= least);
            let tests: BTreeSet<&String> = entries.flat_map(|entry| &entry.tests).collect();
            for test in tests {
                ids.entry(test.clone()).or_default().push(group.main().id.clone());
            }
        }
        ids
    }
}

/// The schema of [`Report`] as JSON text, as it stands in `docs/schema/findings-1.json`.
#[cfg(feature = "schema")]
pub fn schema() -> String {
    let schema = schemars::schema_for!(Report);
    serde_json::to_string_pretty(&schema).unwrap_or_default() + "\n"
}
