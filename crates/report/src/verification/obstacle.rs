//! Why the absence of a finding from a new build does not show that it is fixed.

use crate::finding::{Finding, Frame};
use crate::notice::{Limit, Notice, SanitizerNotice};
use crate::reading::printable;
use crate::test_result::TestStatusReason;
use crate::words::count;
use deadheat_model::Harm;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How the new build's run under the default schedule fails.
#[derive(Clone, Debug)]
pub struct DefaultScheduleFailure {
    /// The kind and the details of the failure.
    pub harm: Harm,
    /// The lines of the run's output that describe the failure.
    pub output: Vec<String>,
}

/// A reason why a finding's absence from the new build does not show that it is fixed. JSON has it as a sentence.
#[derive(Clone, Debug)]
pub enum VerificationObstacle {
    /// The executable is gone.
    NoProgram(PathBuf),
    /// The build system has no test of this name.
    NotListed(String),
    /// The build system or the test framework disables the test of this name.
    Disabled(String),
    /// The configuration file skips the test.
    Configured,
    /// The test's command selects no test case of its framework.
    NoTestCase,
    /// The test reports that it skips itself.
    SkipsItself,
    /// The program starts fewer threads, and does not enter a function of the finding.
    CodeNotExecuted {
        /// The function of the finding that is no longer called.
        function: String,
        /// The number of threads that the new build starts.
        threads: usize,
        /// A lower bound on the number of threads that the finding's run started.
        before: usize,
    },
    /// This rule suppresses the finding.
    Suppressed(String),
    /// The finding is in this library, which is no longer instrumented.
    Uninstrumented(String),
    /// The statements of a race were not checked, and the set of functions that are exempt from detection has changed.
    Exempt,
    /// No run of the new build passes.
    Fails(Option<DefaultScheduleFailure>),
    /// A generated test fails without any concurrency.
    FailsSerially,
    /// The program does not terminate. The value is the time limit that stopped it, if any.
    Endless(Option<Duration>),
}

impl VerificationObstacle {
    /// Whether the test was executed and checked despite this obstacle.
    pub(super) fn was_test_executed(&self) -> bool {
        matches!(
            self,
            VerificationObstacle::Fails(_) | VerificationObstacle::FailsSerially | VerificationObstacle::Endless(_)
        )
    }
}

impl fmt::Display for VerificationObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const RESTORE_TEST_ADVICE: &str = "Restore the test, or check its successor with `deadheat test`";
        match self {
            VerificationObstacle::NoProgram(file) => write!(
                f,
                "{} no longer exists. Build it, or name the new build after `--`",
                printable(&file.to_string_lossy())
            ),
            VerificationObstacle::NotListed(name) => {
                write!(
                    f,
                    "the build system no longer has a test `{}`. {RESTORE_TEST_ADVICE}",
                    printable(name)
                )
            }
            VerificationObstacle::Disabled(name) => write!(f, "the test `{}` is now disabled", printable(name)),
            VerificationObstacle::Configured => {
                f.write_str("the configuration file skips its test. Remove that entry, or pass --no-config")
            }
            VerificationObstacle::NoTestCase => write!(
                f,
                "its command selects no test case any more, so the test was renamed, removed or disabled. {RESTORE_TEST_ADVICE}"
            ),
            VerificationObstacle::SkipsItself => f.write_str("its test is now ignored or skips itself"),
            VerificationObstacle::CodeNotExecuted {
                function,
                threads,
                before,
            } => write!(
                f,
                "the program no longer calls {}, and starts {} where it started at least {before}. If that is the fix, \
                 and no test was removed or skipped, check it with `deadheat test` or a new hunt",
                printable(function),
                count(*threads as u64, "thread")
            ),
            VerificationObstacle::Suppressed(rule) => write!(
                f,
                "the suppression {} hides it. Remove that rule, and verify again",
                printable(rule)
            ),
            VerificationObstacle::Uninstrumented(library) => write!(
                f,
                "{} is no longer instrumented. Rebuild it with deadheat's compilers",
                printable(library)
            ),
            VerificationObstacle::Exempt => f.write_str(
                "its statements were not checked, and no_sanitize or an ignorelist exempts other functions than before",
            ),
            VerificationObstacle::Fails(None) => {
                f.write_str("no run of the program passes, and no other finding explains that")
            }
            VerificationObstacle::Fails(Some(failure)) => write!(
                f,
                "no run of the program passes ({}), and no other finding explains that",
                printable(&TestStatusReason::Fails(failure.harm.clone()).to_string())
            ),
            VerificationObstacle::FailsSerially => {
                f.write_str("the generated test fails even when its operations run one at a time")
            }
            VerificationObstacle::Endless(limit) => {
                f.write_str("the program does not end")?;
                limit.iter().try_for_each(|limit| write!(f, " within {limit:.0?}"))
            }
        }
    }
}

impl serde::Serialize for VerificationObstacle {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

fn stacks_of_finding(finding: &Finding) -> Vec<&[Frame]> {
    let accesses = finding.accesses.iter().map(|access| &access.stack[..]);
    let waiting = finding.blocked_threads().into_iter().map(|thread| &thread.stack[..]);
    let misused = finding.misuse.iter().map(|misuse| &misuse.stack[..]);
    let swapped = finding.swapped_stacks();
    accesses.chain(waiting).chain(misused).chain(swapped).collect()
}

/// The functions on a finding's stacks that were not inlined and contain the user's code, innermost first.
pub fn non_inlined_user_functions(finding: &Finding) -> Vec<&str> {
    let calls = stacks_of_finding(finding).into_iter();
    let calls = calls.flat_map(|stack| stack.split_inclusive(|frame| !frame.inlined));
    let outermost = calls
        .filter(|call| call.iter().any(Frame::of_user))
        .flat_map(<[Frame]>::last);
    let compiled = outermost.filter(|frame| !frame.inlined && !frame.module.is_empty());
    compiled.map(|frame| frame.function.as_str()).collect()
}

/// Finds what now hides a finding from detection, by comparing the notices of the `new` search with those of the `old` one that found it.
pub fn find_new_detection_obstacle(finding: &Finding, old: &[Notice], new: &[Notice]) -> Option<VerificationObstacle> {
    let frames = finding.accesses.iter().filter_map(|access| access.stack.first());
    let has_access = |library: &&String| {
        let is_in = |frame: &Frame| Path::new(&frame.module).file_name() == Path::new(library).file_name();
        frames.clone().any(is_in)
    };
    // Stored notices are sentences.
    let is_new = |notice: &&Notice| !old.iter().any(|old| old.to_string() == notice.to_string());
    new.iter().filter(is_new).find_map(|notice| match notice {
        Notice::Limit(Limit::UninstrumentedLibraries(libraries)) => libraries
            .iter()
            .find(has_access)
            .cloned()
            .map(VerificationObstacle::Uninstrumented),
        Notice::Sanitizer(SanitizerNotice::Exempt { .. }) if !finding.accesses.is_empty() => {
            Some(VerificationObstacle::Exempt)
        }
        _ => None,
    })
}
