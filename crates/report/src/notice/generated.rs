//! Notices about generated tests.

use super::Notice;
use crate::words::count;
use std::fmt;

/// A notice about a generated test.
#[derive(Clone, Debug, PartialEq)]
pub enum GeneratedNotice {
    /// The test's description cannot be read, because the test uses another version of `deadheat-api`.
    OtherVersion,
    /// Scenarios were skipped because they fail without concurrency.
    SerialFailure {
        /// The number of skipped scenarios.
        count: u32,
        /// The first skipped scenario.
        scenario: String,
        /// How the first skipped scenario fails.
        failure: String,
    },
    /// Scenarios were skipped because a call fails without concurrency while its thread holds a guard, which a structure need not allow.
    FailureBesideGuard {
        /// The number of skipped scenarios.
        count: u32,
        /// The first skipped scenario.
        scenario: String,
        /// How the first skipped scenario fails.
        failure: String,
    },
    /// An additional constructor was left out because it panics.
    FailingConstructor {
        /// The constructor's name.
        name: String,
        /// The message of the panic.
        message: String,
    },
    /// The results of these operations differ between two serial runs of the same order.
    VaryingResults(Vec<String>),
    /// The results of these operations depend on the numbers that a library gives to threads.
    ThreadNumbers(Vec<String>),
    /// These operations were called, and returned in no run.
    NeverReturned(Vec<String>),
    /// An operation blocks in serial runs of some states, holds up another, and was never woken.
    NeverWoken {
        /// The operation that blocked and was never woken.
        operation: String,
        /// The operation that blocked behind the first one.
        behind: String,
        /// A scenario in which both operations block.
        scenario: String,
    },
    /// The test has no scenario with two threads, because no two threads can use its handles.
    NoScenario,
}

impl fmt::Display for GeneratedNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GeneratedNotice::OtherVersion => f.write_str("a generated test uses another version of deadheat-api; update it to the one that comes with this deadheat"),
            GeneratedNotice::SerialFailure { count: skipped, scenario, failure } => write!(
                f,
                "{} skipped, because serial runs fail; the first is `{scenario}`: {failure}{}",
                count((*skipped).into(), "scenario"),
                if failure.contains("::Payload") { "; try an integer in place of `Payload`" } else { "" }
            ),
            GeneratedNotice::FailureBesideGuard { count: skipped, scenario, failure } => write!(
                f,
                "{} skipped, because a call fails even in serial runs while its thread holds a guard; the first is `{scenario}`: {failure}",
                count((*skipped).into(), "scenario")
            ),
            GeneratedNotice::FailingConstructor { name, message } => write!(f, "the constructor `{name}` was left out, because it panics: {message}"),
            GeneratedNotice::VaryingResults(operations) => write!(
                f,
                "the results of `{}` differ between equal serial runs, and were then not compared; keep addresses, times, thread numbers and hash orders out of results",
                operations.join("`, `")
            ),
            GeneratedNotice::ThreadNumbers(operations) => write!(
                f,
                "the results of `{}` can depend on thread numbers; a scenario in which they do was checked for everything except its results",
                operations.join("`, `")
            ),
            GeneratedNotice::NeverWoken { operation, behind, scenario } => write!(
                f,
                "`{operation}` blocks in a serial run of `{scenario}`, and `{behind}` then blocks too; no call woke it in any serial run"
            ),
            GeneratedNotice::NeverReturned(operations) => write!(f, "no call of `{}` returned in any run", operations.join("`, `")),
            GeneratedNotice::NoScenario => f.write_str("a generated test has no scenario with two threads; list operations for both handles, or make one cloneable"),
        }
    }
}

impl From<GeneratedNotice> for Notice {
    fn from(notice: GeneratedNotice) -> Notice {
        Notice::Generated(notice)
    }
}
