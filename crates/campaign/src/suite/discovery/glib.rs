//! The test cases of an executable that uses GLib's test framework.

use super::framework::{CaseListing, FrameworkTestCase, TestCaseExecutionStatus};
use crate::suite::native;
use deadheat_confirm::Program;

/// The arguments with which a GLib test executable only lists its tests and runs none.
pub(super) const INFO_ONLY_ARGUMENTS: &[&str] = &["-l"];
/// The GLib test options that take no value and do not select tests.
const NON_SELECTING_FLAGS: [&str; 5] = ["--tap", "-k", "--keep-going", "--verbose", "--g-fatal-warnings"];

pub(super) fn list_test_cases(program: &Program, arguments: &[&str]) -> CaseListing {
    if let ["-p", _] = arguments {
        return CaseListing::One;
    }
    let is_whole = arguments.iter().all(|word| NON_SELECTING_FLAGS.contains(word));
    let Some((0, listing)) = is_whole.then(|| native::list(program, &["-l"])).flatten() else {
        return CaseListing::Unknown;
    };
    let paths = Vec::from_iter(listing.lines().filter(|line| line.starts_with('/')));
    CaseListing::from_listed_cases(
        paths
            .iter()
            .map(|path| FrameworkTestCase::with_arguments(path, arguments, &["-p", path])),
    )
}

/// Determines whether a GLib test run executed any test case, from its result lines in the Test Anything Protocol.
pub(super) fn execution_from_output(output: &str) -> Option<TestCaseExecutionStatus> {
    let results = Vec::from_iter(
        output
            .lines()
            .filter(|line| line.starts_with("ok ") || line.starts_with("not ok ")),
    );
    match results[..] {
        [] => output
            .lines()
            .any(|line| line == "1..0")
            .then_some(TestCaseExecutionStatus::Nothing),
        _ if results.iter().all(|line| line.contains(" # SKIP")) => Some(TestCaseExecutionStatus::Skipped),
        _ => Some(TestCaseExecutionStatus::Cases),
    }
}
