//! Generated tests in a report: the scenario of a finding, and how many scenarios a test had.

mod library;
mod source;
pub(crate) mod text;

pub use library::mark_library;
pub use source::regression_test;

use crate::text::count;
use serde::{Deserialize, Serialize};

/// The scenario of a generated test that shows a finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Scenario {
    /// As the test's `scenario` method takes it.
    pub text: String,
    /// Its calls: the prefix, each thread, and the suffix. Other fields name a call by its index here.
    pub calls: Vec<Call>,
    /// How many threads it has.
    pub threads: usize,
    /// What serial runs have against the execution, if they have anything.
    pub violation: Option<Violation>,
    /// The operations to which that is attributed, for wrong results with the beginning of each.
    pub blamed: Vec<String>,
    /// The different outcomes of serial runs, with one entry for each call.
    pub allowed: Vec<Vec<Outcome>>,
    /// If a serial run has the same results: pairs of calls of which the first returned before the second began, and not in that run.
    pub order: Vec<(usize, usize)>,
    /// Each of these would make the execution pass.
    pub exemptions: Vec<Exemption>,
    /// The source of a test with only this scenario, if the generated test's source could be read.
    pub test: Option<String>,
    /// A call that stays blocked, although it returns if it is started afresh.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarted: Option<usize>,
    /// The structure's state is right. A call has only failed, or observed a state that never was, while another was under way.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_not_atomic: bool,
    /// Where the generated test is.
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

/// One call of a scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Call {
    /// 0 for the prefix, then the number of its thread, and one more for the suffix.
    pub part: usize,
    /// The operation with its arguments.
    pub call: String,
    /// What it did in the execution that shows the finding.
    pub outcome: Outcome,
}

/// How far a call came.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "state", content = "result", rename_all = "kebab-case")]
pub enum Outcome {
    /// It was not reached.
    NotCalled,
    /// It did not return.
    Pending,
    /// It returned this.
    Returned(String),
    /// It panicked with this message.
    Panicked(String),
}

/// How an execution differs from all serial runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Violation {
    /// In its results.
    NotLinearizable,
    /// A call stays blocked.
    Blocked,
    /// A payload is never dropped.
    Leak,
}

/// A rule that a test can state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "rule", rename_all = "kebab-case")]
pub enum Exemption {
    /// The operation may give a result that begins with this text, without a reason or an effect.
    MayFail {
        /// Its name.
        operation: String,
        /// The beginning.
        result: String,
    },
    /// The operation's result is not compared.
    IgnoreResult {
        /// Its name.
        operation: String,
    },
    /// No result is compared.
    IgnoreResults,
    /// Payloads may outlive the structure.
    MayLeak,
    /// A call of the operation may stay blocked although a new one would return.
    MayBlock {
        /// Its name.
        operation: String,
    },
}

/// What the search of generated tests has covered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Scenarios {
    /// The scenarios that were searched.
    pub tried: u32,
    /// Those of which every execution was made.
    pub exhaustive: u32,
    /// The most threads of one.
    pub max_threads: u32,
    /// The most calls in the threads of one.
    pub max_calls: u32,
    /// Further candidates that had only serial runs, because they added fewer new pairs of calls.
    pub passed_over: u32,
    /// The most guards and futures that one thread had at once.
    #[serde(default)]
    pub max_guards: u32,
    /// The most different keys of one. Every argument that is not a unique payload counts as a key.
    #[serde(default)]
    pub max_keys: u32,
}

impl Scenarios {
    /// The figures of two searches.
    pub fn plus(self, other: Scenarios) -> Scenarios {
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

    /// `120 scenarios of up to 3 threads and 6 concurrent calls, 80 of them exhaustively`.
    pub fn words(&self) -> String {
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
