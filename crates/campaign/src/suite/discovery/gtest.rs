//! The test cases of a GoogleTest executable.

use super::framework::{CaseListing, FrameworkTestCase, TestCaseExecutionStatus};
use super::wildcard;
use crate::suite::native;
use deadheat_confirm::Program;
use serde::Deserialize;
use std::collections::HashSet;

const FILTER_OPTION_PREFIX: &str = "--gtest_filter=";
/// Text from GoogleTest's help. After a mistyped option, the executable prints that help, runs no test and exits with status 0.
const HELP_TEXT_MARKER: &str = "This program contains tests written using Google Test";
/// The arguments with which a GoogleTest executable only lists its tests and runs none.
pub(super) const INFO_ONLY_ARGUMENTS: &[&str] = &["--gtest_list_tests"];

#[derive(Debug, PartialEq, Eq)]
struct ListedGoogleTest {
    name: String,
    is_disabled: bool,
}

impl ListedGoogleTest {
    fn new(suite: &str, test: &str) -> ListedGoogleTest {
        let mut parts = suite.split('/').chain(test.split('/'));
        ListedGoogleTest {
            name: format!("{suite}.{test}"),
            is_disabled: parts.any(|part| part.starts_with("DISABLED_")),
        }
    }
}

pub(super) fn list_test_cases(program: &Program, arguments: &[&str]) -> CaseListing {
    let filter = arguments
        .iter()
        .rev()
        .find_map(|word| word.strip_prefix(FILTER_OPTION_PREFIX));
    if filter.is_some_and(|filter| !filter.is_empty() && !filter.contains(['*', '?', ':', '-'])) {
        return CaseListing::One;
    }
    let Some(listed) = list_matching_tests(program, &[]) else {
        return CaseListing::Unknown;
    };
    // A wildcard may also match tests that the command's own filter leaves out.
    let needs_wildcards = listed
        .iter()
        .any(|test| !wildcard::has_no_wildcards(&name_to_filter_pattern(&test.name)));
    let all = needs_wildcards
        .then(|| list_matching_tests(program, &["--gtest_filter=*"]))
        .flatten();
    let shared = arguments.iter().filter(|word| !word.starts_with(FILTER_OPTION_PREFIX));
    // Tests of one name are selected together.
    let mut seen = HashSet::new();
    CaseListing::from_listed_cases(listed.iter().filter(|test| seen.insert(&test.name)).map(|test| {
        let (filter, shard) = filter_selecting_only(&test.name, all.as_deref().unwrap_or_default());
        let filter = format!("{FILTER_OPTION_PREFIX}{filter}");
        let variables = |(index, total): (usize, usize)| {
            [
                ("GTEST_SHARD_INDEX", index.to_string()),
                ("GTEST_TOTAL_SHARDS", total.to_string()),
            ]
        };
        FrameworkTestCase {
            name: test.name.clone(),
            arguments: shared.clone().map(Into::into).chain([filter.into()]).collect(),
            variables: shard.into_iter().flat_map(variables).collect(),
            is_disabled: test.is_disabled,
        }
    }))
}

/// Turns a test name into a GoogleTest pattern, with wildcards for `:`, which separates patterns, and `-`, which starts the exclusions.
fn name_to_filter_pattern(name: &str) -> String {
    wildcard::pattern_matching_name(name, ":-")
}

/// The GoogleTest filter that selects `name` among `all`. If no filter selects it alone, also returns the shard that does: the test's index
/// among the selected tests, and their number.
fn filter_selecting_only(name: &str, all: &[ListedGoogleTest]) -> (String, Option<(usize, usize)>) {
    let mut filter = name_to_filter_pattern(name);
    if wildcard::has_no_wildcards(&filter) {
        return (filter, None);
    }
    let runnable = all.iter().filter(|test| !test.is_disabled).map(|test| &*test.name);
    let mut selected: Vec<&str> = runnable.filter(|other| wildcard::matches(&filter, other)).collect();
    let mut exclusions: Vec<String> = selected
        .iter()
        .map(|other| wildcard::pattern_matching_name(other, ":"))
        .collect();
    exclusions.retain(|exclusion| !wildcard::matches(exclusion, name));
    selected.retain(|other| !exclusions.iter().any(|exclusion| wildcard::matches(exclusion, other)));
    if !exclusions.is_empty() {
        filter = format!("{filter}-{}", exclusions.join(":"));
    }
    let own: Vec<usize> = (0..selected.len()).filter(|at| selected[*at] == name).collect();
    match own[..] {
        [index] if selected.len() > 1 => (filter, Some((index, selected.len()))),
        _ => (filter, None),
    }
}

/// The number of tests that a command would run.
pub(super) fn count_selected_cases(program: &Program) -> Option<usize> {
    Some(
        list_matching_tests(program, &[])?
            .iter()
            .filter(|test| !test.is_disabled)
            .count(),
    )
}

/// Determines whether a GoogleTest run executed any test, from the output of the default printer.
pub(super) fn execution_from_output(output: &str) -> Option<TestCaseExecutionStatus> {
    let summaries = output.split("[==========] ").skip(1);
    let count = |summary: &str| summary.trim_start_matches("Running ").split(' ').next()?.parse().ok();
    let selected: usize = summaries.filter_map(count).max()?;
    // A global environment that skips runs no test, though all count as passed.
    let started_none = output.contains("Global test environment tear-down") && !output.contains("[ RUN      ]");
    Some(if selected == 0 {
        TestCaseExecutionStatus::Nothing
    } else if started_none || output.contains(&format!("[  SKIPPED ] {selected} test")) {
        TestCaseExecutionStatus::Skipped
    } else {
        TestCaseExecutionStatus::Cases
    })
}

/// The tests that the command's filter matches, in the order in which shards count them.
fn list_matching_tests(program: &Program, more: &[&str]) -> Option<Vec<ListedGoogleTest>> {
    let file = tempfile::Builder::new().suffix(".json").tempfile().ok()?;
    let output = format!("--gtest_output=json:{}", file.path().display());
    let (0, text) = native::list(program, &[&["--gtest_list_tests", &output], more].concat())? else {
        return None;
    };
    if text.contains(HELP_TEXT_MARKER) {
        return Some(Vec::new());
    }
    // Only the file has every name exactly, but old versions write none.
    let json = std::fs::read(file.path())
        .ok()
        .and_then(|json| parse_json_listing(&json));
    let mut listed = json.or_else(|| Some(parse_text_listing(&text)).filter(|listed| !listed.is_empty()))?;
    if runs_disabled_tests(program) {
        listed.iter_mut().for_each(|test| test.is_disabled = false);
    }
    Some(listed)
}

fn runs_disabled_tests(program: &Program) -> bool {
    let mut arguments = program.args.iter().rev().filter_map(|word| word.to_str());
    match arguments.find_map(|word| word.strip_prefix("--gtest_also_run_disabled_tests")) {
        Some(value) => !value.trim_start_matches('=').starts_with(['0', 'f', 'F']),
        None => {
            (program.environment.iter()).any(|(name, value)| name == "GTEST_ALSO_RUN_DISABLED_TESTS" && value != "0")
        }
    }
}

fn parse_json_listing(json: &[u8]) -> Option<Vec<ListedGoogleTest>> {
    #[derive(Deserialize)]
    struct GtestJsonListing {
        testsuites: Vec<GtestJsonSuiteOrTest>,
    }
    #[derive(Deserialize)]
    struct GtestJsonSuiteOrTest {
        name: String,
        #[serde(default)]
        testsuite: Vec<GtestJsonSuiteOrTest>,
    }
    let listing: GtestJsonListing = serde_json::from_str(&String::from_utf8_lossy(json)).ok()?;
    // Some versions escape each byte of a UTF-8 sequence as if it were a character.
    let escapes_bytes = json.is_ascii();
    let decoded = |name: &str| match escapes_bytes {
        true => String::from_utf8_lossy(&name.chars().map(|byte| byte as u8).collect::<Vec<_>>()).into_owned(),
        false => name.to_owned(),
    };
    let mut listed = Vec::new();
    for suite in &listing.testsuites {
        let tests = suite.testsuite.iter();
        listed.extend(tests.map(|test| ListedGoogleTest::new(&decoded(&suite.name), &decoded(&test.name))));
    }
    Some(listed)
}

/// Parses GoogleTest's text listing: a line `Suite.` for each suite, and an indented line for each of its tests. Both may end in a comment.
fn parse_text_listing(listing: &str) -> Vec<ListedGoogleTest> {
    let (mut listed, mut suite) = (Vec::new(), None);
    for line in listing.lines() {
        let text = line.split("  # ").next().unwrap_or_default();
        match (text.strip_prefix("  "), suite) {
            (Some(test), Some(suite)) => listed.push(ListedGoogleTest::new(suite, test)),
            _ => suite = text.strip_suffix('.').or(suite),
        }
    }
    listed
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(listed: Vec<ListedGoogleTest>) -> Vec<String> {
        listed.into_iter().map(|test| test.name).collect()
    }

    #[test]
    fn comments_and_other_output_are_ignored() {
        let listing = "Running main() from gtest_main.cc\n  loaded\nCache.\n  a hit\nSome/Sizes.\n  Fill/0  # GetParam() = 1\n\
                       Typed/0.  # TypeParam = unsigned int\n  Works\nAll done.\n";
        assert_eq!(
            names(parse_text_listing(listing)),
            ["Cache.a hit", "Some/Sizes.Fill/0", "Typed/0.Works"]
        );
    }

    #[test]
    fn both_spellings_of_utf8_in_json_are_read() {
        for name in ["é", "\\u00C3\\u00A9"] {
            let json = format!(r#"{{"testsuites":[{{"name":"S","testsuite":[{{"name":"{name}"}}]}}]}}"#);
            assert_eq!(names(parse_json_listing(json.as_bytes()).unwrap()), ["S.é"]);
        }
    }

    #[test]
    fn similar_names_are_excluded_or_sharded() {
        let all = ["a_b", "a:b", "a-b", "a?b"].map(|name| ListedGoogleTest::new("S", name));
        assert_eq!(filter_selecting_only("S.a_b", &all), ("S.a_b".into(), None));
        assert_eq!(
            filter_selecting_only("S.a:b", &all[..3]),
            ("S.a?b-S.a_b:S.a-b".into(), None)
        );
        assert_eq!(
            filter_selecting_only("S.a-b", &all),
            ("S.a?b-S.a_b".into(), Some((1, 3)))
        );
    }
}
