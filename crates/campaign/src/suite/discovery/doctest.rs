//! The test cases of a doctest executable.

use super::framework::{CaseListing, FrameworkTestCase, TestCaseExecutionStatus, max_number_after_label};
use super::wildcard;
use crate::suite::native;
use deadheat_confirm::Program;
use std::collections::HashSet;
use std::ffi::OsString;

/// The arguments with which a doctest executable only prints information and runs no test.
pub(super) const INFO_ONLY_ARGUMENTS: &[&str] = &[
    "--list-test-cases",
    "--dt-list-test-cases",
    "-ltc",
    "--list-test-suites",
    "-lts",
    "--count",
    "--no-run",
    "--dt-no-run",
    "-nr",
];

/// The value of an argument, if it is one of these options. Each option has many spellings.
fn option_value<'a>(argument: &'a str, options: &[&str]) -> Option<&'a str> {
    let (name, value) = argument.strip_prefix('-')?.trim_start_matches('-').split_once('=')?;
    options.contains(&name.trim_start_matches("dt-")).then_some(value)
}

pub(super) fn list_test_cases(program: &Program, arguments: &[&str]) -> CaseListing {
    let filter = |word| option_value(word, &["test-case", "tc"]);
    let last_filter = arguments.iter().rev().find_map(|word| filter(word));
    if last_filter.is_some_and(|filter| !filter.is_empty() && !filter.replace("\\,", "").contains(['*', '?', ','])) {
        return CaseListing::One;
    }
    // A range of test numbers would apply again to each single case.
    if arguments
        .iter()
        .any(|word| option_value(word, &["first", "f", "last", "l"]).is_some())
    {
        return CaseListing::Unknown;
    }
    let (Some(enabled), Some(all)) = (
        list_case_names(program, &[]),
        list_case_names(program, &["--dt-no-skip"]),
    ) else {
        return CaseListing::Unknown;
    };
    let is_enabled: HashSet<&String> = enabled.iter().collect();
    let shared = arguments.iter().filter(|word| filter(word).is_none());
    let by_name = |name: &String| {
        // Commas can be escaped only in recent versions.
        let pattern = wildcard::pattern_matching_name(name, ",\\");
        let matches_other = || (enabled.iter()).any(|other| other != name && wildcard::matches(&pattern, other));
        // An empty filter would select every test case.
        let is_exact = !name.is_empty() && (wildcard::has_no_wildcards(&pattern) || !matches_other());
        let own = [format!("--dt-test-case={pattern}"), "--dt-case-sensitive=true".into()];
        let words = shared.clone().map(Into::into).chain(own.map(Into::into));
        (words.collect::<Vec<OsString>>(), is_exact)
    };
    // doctest numbers the test cases that pass its filters, from 1.
    let by_number = |name: &String| {
        let mut numbers = (1..).zip(&enabled).filter(|(_, other)| *other == name);
        let (first, _) = numbers.next()?;
        let last = numbers.last().map_or(first, |(last, _)| last);
        let range = [format!("--dt-first={first}"), format!("--dt-last={last}")];
        Some(arguments.iter().map(Into::into).chain(range.map(Into::into)).collect())
    };
    // Test cases of one name in different suites are selected together.
    let mut seen = HashSet::new();
    CaseListing::from_listed_cases(
        all.iter()
            .filter(|name| seen.insert(*name))
            .map(|name| FrameworkTestCase {
                name: name.clone(),
                arguments: match by_name(name) {
                    (arguments, true) => arguments,
                    (arguments, false) => by_number(name).unwrap_or(arguments),
                },
                variables: Vec::new(),
                is_disabled: !is_enabled.contains(name),
            }),
    )
}

/// The number of test cases that a command would run.
pub(super) fn count_selected_cases(program: &Program) -> Option<usize> {
    max_number_after_label(&run_listing_command(program, &[])?, LISTING_COUNT_LABEL)
}

/// Determines whether a doctest run executed any test case, from the output of the console reporter.
pub(super) fn execution_from_output(output: &str) -> Option<TestCaseExecutionStatus> {
    max_number_after_label(output, "[doctest] test cases:").map(TestCaseExecutionStatus::from_case_count)
}

const LISTING_COUNT_LABEL: &str = "passing the current filters:";

fn run_listing_command(program: &Program, more: &[&str]) -> Option<String> {
    let mut lister = program.clone();
    let changes_output = |word: &str| {
        let name = word.trim_start_matches('-').trim_start_matches("dt-").split('=').next();
        word.starts_with('-') && matches!(name, Some("reporters" | "r" | "out" | "o" | "quiet" | "q"))
    };
    lister.args.retain(|word| !word.to_str().is_some_and(changes_output));
    let (status, text) = native::list(&lister, &[&["--dt-list-test-cases"], more].concat())?;
    (status == 0).then_some(text)
}

fn list_case_names(program: &Program, more: &[&str]) -> Option<Vec<String>> {
    parse_listed_names(&run_listing_command(program, more)?)
}

/// Extracts the test names from a doctest listing, where they are between two lines of `=`. None if the number of lines differs from the
/// number of test cases, because a name has a line break.
fn parse_listed_names(listing: &str) -> Option<Vec<String>> {
    let is_rule = |line: &&str| line.len() > 70 && line.bytes().all(|byte| byte == b'=');
    let lines = listing
        .split('\n')
        .skip_while(|line| !line.contains("listing all test case names"));
    let names: Vec<String> = lines
        .skip(2)
        .take_while(|line| !is_rule(line))
        .map(String::from)
        .collect();
    (max_number_after_label(listing, LISTING_COUNT_LABEL)? == names.len()).then_some(names)
}
