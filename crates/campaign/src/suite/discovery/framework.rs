//! Test frameworks: which one an executable uses, and the command line of each of its test cases.
//!
//! A framework is recognised by strings in the file, so that no other program is ever run with options that it does not
//! know.

use super::{boost, catch2, doctest, glib, gtest, qt, utest};
use crate::suite::inputs::libtest::{self, Choice};
use crate::suite::test_case::SuiteTest;
use crate::suite::test_framework::TestFramework;
use deadheat_confirm::Program;
use object::{Object, ObjectSection};
use std::ffi::OsString;
use std::path::Path;

/// Strings that identify a test framework in an executable: texts if it is linked statically, symbols if it is a shared library. The first
/// match counts.
const FRAMEWORK_MARKER_STRINGS: [(&str, TestFramework); 15] = [
    // A Boost.Test module may link GoogleTest for the sake of its mocks.
    ("Lists the content of test tree", TestFramework::BoostTest),
    ("_ZN5boost9unit_test14unit_test_main", TestFramework::BoostTest),
    (
        "9unit_test9ut_detail24auto_test_unit_registrar",
        TestFramework::BoostTest,
    ),
    ("gtest_list_tests", TestFramework::GoogleTest),
    (
        "_ZN7testing8internal23MakeAndRegisterTestInfo",
        TestFramework::GoogleTest,
    ),
    ("--list-test-names-only", TestFramework::Catch2V2),
    ("list all/matching test cases", TestFramework::Catch2V3),
    ("_ZN5Catch7AutoReg", TestFramework::Catch2V3),
    ("dt-list-test-cases", TestFramework::Doctest),
    ("_ZN7doctest6detail7regTest", TestFramework::Doctest),
    ("_ZN5QTest5qExecEP7QObjectiPPc", TestFramework::QtTest),
    ("\0g_test_init\0", TestFramework::Glib),
    ("utest.h - the single file unit testing", TestFramework::Utest),
    ("__RUST_TEST_INVOKE", TestFramework::Libtest),
    ("/libtest-mimic-", TestFramework::CustomRustHarness),
];

/// The result of listing the test cases that a command runs, which says whether the command can be split into one for each case.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum CaseListing {
    /// The command's arguments already select at most one test case.
    One,
    /// The command runs these test cases, each of which can be run alone.
    Several(Vec<FrameworkTestCase>),
    /// The test cases cannot be listed, or cannot be selected one by one.
    Unknown,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct FrameworkTestCase {
    pub name: String,
    /// The arguments that run only this test case.
    pub arguments: Vec<OsString>,
    /// The environment variables that are needed to run only this test case.
    pub variables: Vec<(&'static str, String)>,
    pub is_disabled: bool,
}

/// Whether a run executed the test cases that its command selects, skipped them all, or selected none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestCaseExecutionStatus {
    /// The run executed at least one test case, or nothing indicates otherwise.
    Cases,
    /// Every selected test case skipped itself, at its start or later.
    Skipped,
    /// The command selects no test case.
    Nothing,
}

impl TestCaseExecutionStatus {
    pub(super) fn from_case_count(cases: usize) -> TestCaseExecutionStatus {
        if cases == 0 {
            TestCaseExecutionStatus::Nothing
        } else {
            TestCaseExecutionStatus::Cases
        }
    }
}

/// The largest number that follows a label in a text. A test may itself run the framework, or be repeated.
pub(super) fn max_number_after_label(text: &str, label: &str) -> Option<usize> {
    let number = |rest: &str| rest.split_whitespace().next()?.parse().ok();
    text.split(label).skip(1).filter_map(number).max()
}

impl FrameworkTestCase {
    /// Creates an enabled test case whose arguments are those `shared` by all cases of the command, followed by its `own`.
    pub fn with_arguments(name: &str, shared: &[&str], own: &[&str]) -> FrameworkTestCase {
        FrameworkTestCase {
            name: name.into(),
            arguments: shared.iter().chain(own).map(Into::into).collect(),
            variables: Vec::new(),
            is_disabled: false,
        }
    }
}

impl CaseListing {
    /// Collects listed cases. If there are none, the command stays one test, so that its result can say that it selects nothing.
    pub fn from_listed_cases(cases: impl IntoIterator<Item = FrameworkTestCase>) -> CaseListing {
        let cases: Vec<FrameworkTestCase> = cases.into_iter().collect();
        if cases.is_empty() {
            CaseListing::One
        } else {
            CaseListing::Several(cases)
        }
    }
}

impl TestFramework {
    /// The framework that an executable uses.
    pub fn detect_in_executable(file: &Path) -> Option<TestFramework> {
        let bytes = deadheat_confirm::run::mapped::map(file).ok()?;
        let elf = object::File::parse(&*bytes).ok()?;
        let section = |name| Some(String::from_utf8_lossy(elf.section_by_name(name)?.data().ok()?));
        let texts: Vec<_> = [".rodata", ".dynstr"].into_iter().filter_map(section).collect();
        let found = FRAMEWORK_MARKER_STRINGS
            .iter()
            .find(|(marker, _)| texts.iter().any(|text| text.contains(marker)));
        found.map(|(_, framework)| *framework)
    }

    /// Removes sharding from the environment: with it, most commands of one test case would run nothing and pass.
    pub(super) fn remove_sharding_variables(self, command: &mut SuiteTest) {
        let sharding = [
            "GTEST_TOTAL_SHARDS",
            "GTEST_SHARD_INDEX",
            "TEST_TOTAL_SHARDS",
            "TEST_SHARD_INDEX",
        ];
        let environment = &mut command.program.environment;
        environment.retain(|(name, _)| !sharding.iter().any(|variable| name == variable));
    }

    /// Adjusts `test` for how this framework behaves when a command runs exactly one test case.
    pub(super) fn adjust_for_single_case(self, test: &mut SuiteTest) {
        // libtest starts a thread for each test, also with `--test-threads=1`.
        test.has_harness_thread = self == TestFramework::Libtest;
        // It exits with status 4 if its only test case skips itself, and that is no failure.
        if self == TestFramework::Catch2V3 {
            test.pass_rules.skip_output.push(r"test cases: +1 \| +1 skipped".into());
        }
    }

    /// Determines whether a run executed any test case, from the framework's summary in `output`. If another reporter has replaced that
    /// summary, the program is asked to list what the command selects.
    pub fn determine_if_cases_executed(self, program: &Program, output: &str) -> TestCaseExecutionStatus {
        let output = crate::findings::output::without_colours(output);
        let summary = match self {
            TestFramework::GoogleTest => gtest::execution_from_output(&output),
            TestFramework::Catch2V2 | TestFramework::Catch2V3 => catch2::execution_from_output(&output),
            TestFramework::Doctest => doctest::execution_from_output(&output),
            TestFramework::BoostTest => boost::execution_from_output(&output),
            TestFramework::QtTest => qt::execution_from_output(&output),
            TestFramework::Glib => glib::execution_from_output(&output),
            TestFramework::Utest => utest::execution_from_output(&output),
            TestFramework::Libtest | TestFramework::CustomRustHarness => libtest_case_execution(&output),
        };
        let listed = || match self.only_lists_or_prints_help(program) {
            true => Some(TestCaseExecutionStatus::Nothing),
            false => self
                .count_selected_cases(program)
                .map(TestCaseExecutionStatus::from_case_count),
        };
        summary.or_else(listed).unwrap_or(TestCaseExecutionStatus::Cases)
    }

    /// Whether a command that selects a single test case runs it even though the case has been disabled since the command was built.
    pub fn forces_disabled_case(self, program: &Program) -> bool {
        self == TestFramework::BoostTest
            && utf8_arguments(program).is_some_and(|words| boost::forces_disabled_case(program, &words))
    }

    /// Whether the command only asks for a list or for help.
    fn only_lists_or_prints_help(self, program: &Program) -> bool {
        let queries = match self {
            TestFramework::GoogleTest => gtest::INFO_ONLY_ARGUMENTS,
            TestFramework::Catch2V2 | TestFramework::Catch2V3 => catch2::INFO_ONLY_ARGUMENTS,
            TestFramework::Doctest => doctest::INFO_ONLY_ARGUMENTS,
            TestFramework::BoostTest => boost::INFO_ONLY_ARGUMENTS,
            TestFramework::QtTest => qt::INFO_ONLY_ARGUMENTS,
            TestFramework::Glib => glib::INFO_ONLY_ARGUMENTS,
            TestFramework::Utest => utest::INFO_ONLY_ARGUMENTS,
            TestFramework::Libtest | TestFramework::CustomRustHarness => &["--list"],
        };
        let mut queries = queries.iter().chain(&["--help", "-h", "-?"]);
        queries.any(|query| program.args.iter().any(|word| word == query))
    }

    fn count_selected_cases(self, program: &Program) -> Option<usize> {
        match self {
            TestFramework::GoogleTest => gtest::count_selected_cases(program),
            TestFramework::Catch2V2 => {
                catch2::count_selected_cases(program, &utf8_arguments(program)?, catch2::Catch2Version::Two)
            }
            TestFramework::Catch2V3 => {
                catch2::count_selected_cases(program, &utf8_arguments(program)?, catch2::Catch2Version::Three)
            }
            TestFramework::Doctest => doctest::count_selected_cases(program),
            TestFramework::BoostTest => boost::count_selected_cases(program, &utf8_arguments(program)?),
            TestFramework::QtTest | TestFramework::Glib | TestFramework::Utest => None,
            TestFramework::Libtest | TestFramework::CustomRustHarness => {
                Some(Choice::of(&program.args).tests(program)?.len())
            }
        }
    }

    pub(super) fn list_test_cases(self, program: &Program) -> CaseListing {
        if self.only_lists_or_prints_help(program) {
            return CaseListing::One;
        }
        match (self, utf8_arguments(program)) {
            (TestFramework::Libtest | TestFramework::CustomRustHarness, _) => self.list_rust_test_cases(program),
            (_, None) => CaseListing::Unknown,
            (TestFramework::GoogleTest, Some(arguments)) => gtest::list_test_cases(program, &arguments),
            (TestFramework::Catch2V2, Some(arguments)) => {
                catch2::list_test_cases(program, &arguments, catch2::Catch2Version::Two)
            }
            (TestFramework::Catch2V3, Some(arguments)) => {
                catch2::list_test_cases(program, &arguments, catch2::Catch2Version::Three)
            }
            (TestFramework::Doctest, Some(arguments)) => doctest::list_test_cases(program, &arguments),
            (TestFramework::BoostTest, Some(arguments)) => boost::list_test_cases(program, &arguments),
            (TestFramework::QtTest, Some(arguments)) => qt::list_test_cases(program, &arguments),
            (TestFramework::Glib, Some(arguments)) => glib::list_test_cases(program, &arguments),
            (TestFramework::Utest, Some(arguments)) => utest::list_test_cases(program, &arguments),
        }
    }

    fn list_rust_test_cases(self, program: &Program) -> CaseListing {
        // A custom harness that prints nothing has not listed zero tests: it has ignored `--list`.
        let lists_nothing = || Choice::default().tests(program).is_none_or(|tests| tests.is_empty());
        if self == TestFramework::CustomRustHarness && lists_nothing() {
            return CaseListing::Unknown;
        }
        let choice = Choice::of(&program.args);
        let Some(tests) = choice.tests(program) else {
            return CaseListing::Unknown;
        };
        let case = |test: libtest::Listed| FrameworkTestCase {
            arguments: choice.of_one(&test.filter),
            name: test.name,
            variables: Vec::new(),
            is_disabled: test.is_ignored,
        };
        CaseListing::Several(tests.into_iter().map(case).collect())
    }
}

/// The program's arguments as strings. None if any is not UTF-8.
fn utf8_arguments(program: &Program) -> Option<Vec<&str>> {
    program.args.iter().map(|argument| argument.to_str()).collect()
}

/// Determines whether a libtest run executed any test, from a line such as `test result: ok. 0 passed; 0 failed; 1 ignored; 0 measured`.
fn libtest_case_execution(output: &str) -> Option<TestCaseExecutionStatus> {
    let (_, summary) = output.rsplit_once("test result: ")?;
    let counts = summary.lines().next()?.split_once(". ")?.1;
    let has = |kind| {
        counts
            .split("; ")
            .any(|count| count.ends_with(kind) && !count.starts_with("0 "))
    };
    Some(if has("passed") || has("failed") || has("measured") {
        TestCaseExecutionStatus::Cases
    } else if has("ignored") {
        TestCaseExecutionStatus::Skipped
    } else {
        TestCaseExecutionStatus::Nothing
    })
}

#[cfg(test)]
mod tests {
    use super::TestCaseExecutionStatus::{Cases, Nothing, Skipped};
    use super::TestFramework::*;
    use super::*;

    #[test]
    fn each_frameworks_summary_is_read() {
        let program = Program::find("false".as_ref(), Vec::new()).unwrap();
        for (framework, output, expected) in [
            (
                GoogleTest,
                "\x1b[0;32m[==========] \x1b[m0 tests from 0 test suites ran.",
                Nothing,
            ),
            (
                GoogleTest,
                "[==========] 1 test from 1 test suite ran.\n[  SKIPPED ] 1 test.",
                Skipped,
            ),
            (
                GoogleTest,
                "[==========] 2 tests from 1 test suite ran.\n[  SKIPPED ] 1 test,",
                Cases,
            ),
            (
                GoogleTest,
                "[==========] Running 1 test from\nGlobal test environment tear-down",
                Skipped,
            ),
            (Catch2V2, "No test cases matched 'a'\nNo tests ran", Nothing),
            (Catch2V3, "test cases: 1 | 1 skipped\nassertions: - none -", Skipped),
            (Catch2V3, "test cases: 2 | 1 passed | 1 skipped", Cases),
            (
                Doctest,
                "[doctest] test cases:  0 | 0 passed | 0 failed | 2 skipped",
                Nothing,
            ),
            (
                Libtest,
                "test result: ok. 0 passed; 0 failed; 0 ignored; 0 measured; 7 filtered out",
                Nothing,
            ),
            (
                Libtest,
                "test result: ok. 0 passed; 0 failed; 1 ignored; 0 measured",
                Skipped,
            ),
            (Libtest, "test result: FAILED. 0 passed; 10 failed; 1 ignored", Cases),
            (
                QtTest,
                "Totals: 2 passed, 0 failed, 1 skipped, 0 blacklisted, 1ms",
                Skipped,
            ),
            (
                QtTest,
                "Totals: 3 passed, 0 failed, 1 skipped, 0 blacklisted, 1ms",
                Cases,
            ),
            (
                QtTest,
                "Totals: 2 passed, 0 failed, 0 skipped, 0 blacklisted, 1ms",
                Nothing,
            ),
            (BoostTest, "Test setup error: test tree is empty", Nothing),
            (BoostTest, "  3 test cases out of 3 skipped", Skipped),
            (
                BoostTest,
                "  1 test case out of 3 passed\n  2 test cases out of 3 skipped",
                Cases,
            ),
            (Glib, "# random seed: R02S\n1..0", Nothing),
            (Glib, "ok 1 /a # SKIP no network\n1..1", Skipped),
            (Glib, "1..2\nok 1 /a # SKIP no network\nok 2 /b", Cases),
            (Utest, "[==========] 0 test cases ran.", Nothing),
            (Utest, "[==========] 1 test cases ran.\n[  SKIPPED ] 1 tests,", Skipped),
            (Utest, "[==========] 2 test cases ran.\n[  SKIPPED ] 1 tests,", Cases),
            (Doctest, "output of another reporter", Cases),
        ] {
            assert_eq!(
                framework.determine_if_cases_executed(&program, output),
                expected,
                "{output}"
            );
        }
    }
}
