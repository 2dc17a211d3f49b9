//! Notices about generated tests.

use super::Notice;
use crate::words::count;
use std::fmt;

/// A notice about a generated test.
#[derive(Clone, Debug, PartialEq)]
pub enum GeneratedTestNotice {
    /// The test's description cannot be read, because the test uses another version of `deadheat-api`.
    OtherVersion,
    /// Some scenarios (call sequences of the generated test) were skipped because they fail without concurrency.
    SerialFailure {
        /// The number of scenarios (generated call sequences) that were skipped.
        count: u32,
        /// The calls of the first generated call sequence that was skipped, as text.
        scenario: String,
        /// How the first skipped call sequence fails.
        failure: String,
    },
    /// Some scenarios (generated call sequences) were skipped because a call fails without concurrency while its thread holds a guard. A
    /// data structure need not allow such a call.
    FailureBesideGuard {
        /// The number of scenarios (generated call sequences) that were skipped.
        count: u32,
        /// The calls of the first generated call sequence that was skipped, as text.
        scenario: String,
        /// How the first skipped call sequence fails.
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
    /// These operations were called, but no call of them returned in any run.
    NeverReturned(Vec<String>),
    /// In some states, an operation blocks even when the threads run one after another. Another operation then blocks behind it, and no
    /// call ever woke it.
    NeverWoken {
        /// The operation that blocked and was never woken.
        operation: String,
        /// The operation that blocked behind the first one.
        behind: String,
        /// A generated call sequence in which both operations block, as text.
        scenario: String,
    },
    /// No call sequence with two threads can be generated for the test, because no two threads can use its handles (the objects that
    /// operations are called on).
    NoScenario,
}

impl fmt::Display for GeneratedTestNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GeneratedTestNotice::OtherVersion => f.write_str("a generated test uses another version of deadheat-api; update it to the one that comes with this deadheat"),
            GeneratedTestNotice::SerialFailure { count: skipped, scenario, failure } => write!(
                f,
                "{} skipped, because serial runs fail; the first is `{scenario}`: {failure}{}",
                count((*skipped).into(), "scenario"),
                if failure.contains("::Payload") { "; try an integer in place of `Payload`" } else { "" }
            ),
            GeneratedTestNotice::FailureBesideGuard { count: skipped, scenario, failure } => write!(
                f,
                "{} skipped, because a call fails even in serial runs while its thread holds a guard; the first is `{scenario}`: {failure}",
                count((*skipped).into(), "scenario")
            ),
            GeneratedTestNotice::FailingConstructor { name, message } => write!(f, "the constructor `{name}` was left out, because it panics: {message}"),
            GeneratedTestNotice::VaryingResults(operations) => write!(
                f,
                "the results of `{}` differ between equal serial runs, and were then not compared; keep addresses, times, thread numbers and hash orders out of results",
                operations.join("`, `")
            ),
            GeneratedTestNotice::ThreadNumbers(operations) => write!(
                f,
                "the results of `{}` can depend on thread numbers; a scenario in which they do was checked for everything except its results",
                operations.join("`, `")
            ),
            GeneratedTestNotice::NeverWoken { operation, behind, scenario } => write!(
                f,
                "`{operation}` blocks in a serial run of `{scenario}`, and `{behind}` then blocks too; no call woke it in any serial run"
            ),
            GeneratedTestNotice::NeverReturned(operations) => write!(f, "no call of `{}` returned in any run", operations.join("`, `")),
            GeneratedTestNotice::NoScenario => f.write_str("a generated test has no scenario with two threads; list operations for both handles, or make one cloneable"),
        }
    }
}

impl From<GeneratedTestNotice> for Notice {
    fn from(notice: GeneratedTestNotice) -> Notice {
        Notice::Generated(notice)
    }
}
