//! Generated tests in a report: the scenario (the calls that each thread makes on the tested object) that shows a finding, and how many
//! scenarios were searched.

mod library;
mod source;
pub(crate) mod text;

pub use library::mark_library;
pub use source::regression_test;

use crate::text::count;
use serde::{Deserialize, Serialize};

/// The scenario of a generated test that shows a finding: the calls that each thread makes on the tested object, and their results.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Scenario {
    /// The scenario in the text form that the generated test's `scenario` method accepts.
    pub text: String,
    /// All calls: those before the threads start, those of each thread, then those after them. Other fields name a call by its index here.
    pub calls: Vec<Call>,
    /// The number of concurrent threads in the scenario.
    pub threads: usize,
    /// How the execution differs from all serial runs of the same calls, if it does.
    pub violation: Option<Violation>,
    /// The operations to which the violation is attributed. For wrong results, each comes with the beginning of its result.
    pub blamed: Vec<String>,
    /// The different outcomes of serial runs, with one entry for each call.
    pub allowed: Vec<Vec<Outcome>>,
    /// If a serial run has the same results: pairs of calls where the first returned before the second began in this execution, but not in
    /// that serial run.
    pub order: Vec<(usize, usize)>,
    /// Rules that the test could declare, each of which would make the execution pass.
    pub exemptions: Vec<Exemption>,
    /// The source of a test with only this scenario, if the generated test's source could be read.
    pub test: Option<String>,
    /// The index of a call that stays blocked, although it returns if it is started again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarted: Option<usize>,
    /// Whether the tested structure's state is correct, and a call only failed, or observed a state that never existed, while another call
    /// was in progress.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_not_atomic: bool,
    /// The source location of the generated test.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Source>,
}

/// The place of a generated test's constructor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Source {
    /// The file, as the compiler names it.
    pub file: String,
    /// The line, from 1.
    pub line: u32,
}

/// One call that a generated test makes on the tested object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Call {
    /// Who makes the call: 0 before the threads start, the thread's number from 1, or the thread count plus one after the threads end.
    pub part: usize,
    /// The operation with its arguments.
    pub call: String,
    /// The result of the call in the execution that shows the finding.
    pub outcome: Outcome,
}

/// Whether a call of a generated test was made, and how it ended.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "state", content = "result", rename_all = "kebab-case")]
pub enum Outcome {
    /// The call was not reached.
    NotCalled,
    /// The call did not return.
    Pending,
    /// The call returned this value.
    Returned(String),
    /// The call panicked with this message.
    Panicked(String),
}

/// How an execution differs from all serial runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Violation {
    /// No serial run gives the same results in an order that agrees with real time.
    NotLinearizable,
    /// A call stays blocked.
    Blocked,
    /// A value that the test passed to the tested structure is never dropped.
    Leak,
}

/// A rule with which a generated test allows behaviour that would otherwise be reported as a violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "rule", rename_all = "kebab-case")]
pub enum Exemption {
    /// The operation may give a result that begins with this text, without a reason or an effect.
    MayFail {
        /// The name of the operation that may fail.
        operation: String,
        /// The beginning of the result that the operation gives when it fails.
        result: String,
    },
    /// The operation's result is not compared.
    IgnoreResult {
        /// The name of the operation whose result is ignored.
        operation: String,
    },
    /// No result is compared.
    IgnoreResults,
    /// Values that the test passed to the tested structure may outlive it.
    MayLeak,
    /// A call of the operation may stay blocked although a new one would return.
    MayBlock {
        /// The name of the operation that may stay blocked.
        operation: String,
    },
}

/// The number and size of the scenarios (combinations of concurrent calls) that were searched in generated tests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Scenarios {
    /// The number of scenarios (combinations of concurrent calls) that were searched.
    pub tried: u32,
    /// The number of scenarios for which every possible execution was run.
    pub exhaustive: u32,
    /// The largest number of threads in one scenario.
    pub max_threads: u32,
    /// The largest number of calls that the threads of one scenario make together.
    pub max_calls: u32,
    /// The number of candidate scenarios that were only run serially, because they added fewer new pairs of calls than others.
    pub passed_over: u32,
    /// The largest number of guards and futures that one thread held at once.
    #[serde(default)]
    pub max_guards: u32,
    /// The largest number of distinct keys in one scenario. Every argument that is not a unique payload value counts as a key.
    #[serde(default)]
    pub max_keys: u32,
}

impl Scenarios {
    /// Combines the statistics of two searches: adds the counts, and keeps the larger of each maximum.
    pub fn merged_with(self, other: Scenarios) -> Scenarios {
        Scenarios {
            tried: self.tried + other.tried,
            exhaustive: self.exhaustive + other.exhaustive,
            max_threads: self.max_threads.max(other.max_threads),
            max_calls: self.max_calls.max(other.max_calls),
            passed_over: self.passed_over + other.passed_over,
            max_guards: self.max_guards.max(other.max_guards),
            max_keys: self.max_keys.max(other.max_keys),
        }
    }

    /// A summary for reports, such as `120 scenarios of up to 3 threads and 6 concurrent calls, 80 of them exhaustively`.
    pub fn summary_text(&self) -> String {
        if self.tried == 0 {
            return "no scenario".into();
        }
        let keys = (self.max_keys > 0).then(|| count(self.max_keys.into(), "key"));
        let guards = (self.max_guards > 0).then(|| format!("{} per thread", count(self.max_guards.into(), "guard")));
        let mut bounds = vec![
            count(self.max_threads.into(), "thread"),
            count(self.max_calls.into(), "concurrent call"),
        ];
        bounds.extend(keys.into_iter().chain(guards));
        let last = bounds.pop().unwrap_or_default();
        let bounds = format!("{} and {last}", bounds.join(", "));
        format!(
            "{} of up to {bounds}, {} of them exhaustively",
            count(self.tried.into(), "scenario"),
            self.exhaustive
        )
    }
}
