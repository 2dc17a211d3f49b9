//! The test cases of an executable that uses `utest.h`.

use super::framework::{CaseListing, FrameworkTestCase, TestCaseExecutionStatus, max_number_after_label};
use super::wildcard;
use crate::suite::native;
use deadheat_confirm::Program;

/// The arguments with which a `utest.h` executable only lists its tests and runs none.
pub(super) const INFO_ONLY_ARGUMENTS: &[&str] = &["--list-tests"];

pub(super) fn list_test_cases(program: &Program, arguments: &[&str]) -> CaseListing {
    // The last filter counts, and the listing ignores it.
    let filter = arguments.iter().rev().find_map(|word| word.strip_prefix("--filter="));
    if filter.is_some_and(|filter| !filter.contains('*')) {
        return CaseListing::One;
    }
    let Some((0, listing)) = native::list(program, INFO_ONLY_ARGUMENTS) else {
        return CaseListing::Unknown;
    };
    let is_name = |line: &str| line.contains('.') && !line.contains([' ', '*']);
    if !listing.lines().all(is_name) {
        return CaseListing::Unknown;
    }
    let is_selected = |name: &&str| filter.is_none_or(|filter| wildcard::matches(filter, name));
    let case = |name| FrameworkTestCase::with_arguments(name, arguments, &[&format!("--filter={name}")]);
    CaseListing::from_listed_cases(listing.lines().filter(is_selected).map(case))
}

/// Determines whether a `utest.h` run executed any case, from `[==========] 2 test cases ran.` and `[  SKIPPED ] 1 tests, listed below:`.
pub(super) fn execution_from_output(output: &str) -> Option<TestCaseExecutionStatus> {
    Some(match max_number_after_label(output, "[==========]")? {
        0 => TestCaseExecutionStatus::Nothing,
        ran if max_number_after_label(output, "[  SKIPPED ]") == Some(ran) => TestCaseExecutionStatus::Skipped,
        _ => TestCaseExecutionStatus::Cases,
    })
}
