//! The test cases of an executable that uses `utest.h`.

use super::framework::{Case, Cases, Executed, number_after};
use super::wildcard;
use crate::suite::native;
use deadheat_confirm::Program;

/// The arguments with which a `utest.h` executable only lists its tests and runs none.
pub(super) const QUERIES: &[&str] = &["--list-tests"];

pub(super) fn cases(program: &Program, arguments: &[&str]) -> Cases {
    // The last filter counts, and the listing ignores it.
    let filter = arguments.iter().rev().find_map(|word| word.strip_prefix("--filter="));
    if filter.is_some_and(|filter| !filter.contains('*')) {
        return Cases::One;
    }
    let Some((0, listing)) = native::list(program, QUERIES) else {
        return Cases::Unknown;
    };
    let is_name = |line: &str| line.contains('.') && !line.contains([' ', '*']);
    if !listing.lines().all(is_name) {
        return Cases::Unknown;
    }
    let is_selected = |name: &&str| filter.is_none_or(|filter| wildcard::matches(filter, name));
    let case = |name| Case::with_arguments(name, arguments, &[&format!("--filter={name}")]);
    Cases::listed(listing.lines().filter(is_selected).map(case))
}

/// Determines whether a `utest.h` run executed any case, from `[==========] 2 test cases ran.` and `[  SKIPPED ] 1 tests, listed below:`.
pub(super) fn executed(output: &str) -> Option<Executed> {
    Some(match number_after(output, "[==========]")? {
        0 => Executed::Nothing,
        ran if number_after(output, "[  SKIPPED ]") == Some(ran) => Executed::Skipped,
        _ => Executed::Cases,
    })
}
