//! Test frameworks: which one an executable uses, and the command line of each of its test cases.
//!
//! A framework is recognised by strings in the file, so that no other program is ever run with options that it does not
//! know.

use super::{boost, catch2, doctest, glib, gtest, qt, utest};
use crate::suite::inputs::libtest::{self, Choice};
use crate::suite::test_case::Test;
use crate::suite::test_framework::Framework;
use deadheat_confirm::Program;
use object::{Object, ObjectSection};
use std::ffi::OsString;
use std::path::Path;

/// Strings that identify a test framework in an executable: texts if it is linked statically, symbols if it is a shared library. The first
/// match counts.
const MARKERS: [(&str, Framework); 15] = [
    // A Boost.Test module may link GoogleTest for the sake of its mocks.
    ("Lists the content of test tree", Framework::BoostTest),
    ("_ZN5boost9unit_test14unit_test_main", Framework::BoostTest),
    ("9unit_test9ut_detail24auto_test_unit_registrar", Framework::BoostTest),
    ("gtest_list_tests", Framework::GoogleTest),
    ("_ZN7testing8internal23MakeAndRegisterTestInfo", Framework::GoogleTest),
    ("--list-test-names-only", Framework::Catch2V2),
    ("list all/matching test cases", Framework::Catch2V3),
    ("_ZN5Catch7AutoReg", Framework::Catch2V3),
    ("dt-list-test-cases", Framework::Doctest),
    ("_ZN7doctest6detail7regTest", Framework::Doctest),
    ("_ZN5QTest5qExecEP7QObjectiPPc", Framework::QtTest),
    ("\0g_test_init\0", Framework::Glib),
    ("utest.h - the single file unit testing", Framework::Utest),
    ("__RUST_TEST_INVOKE", Framework::Libtest),
    ("/libtest-mimic-", Framework::CustomRustHarness),
];

/// The test cases that a command runs.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Cases {
    /// The command's arguments already select at most one test case.
    One,
    /// The command runs these test cases, each of which can be run alone.
    Several(Vec<Case>),
    /// The test cases cannot be listed, or cannot be selected one by one.
    Unknown,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Case {
    pub name: String,
    /// The arguments that run only this test case.
    pub arguments: Vec<OsString>,
    /// The environment variables that are needed to run only this test case.
    pub variables: Vec<(&'static str, String)>,
    pub is_disabled: bool,
}

/// What a run did with the test cases that its command selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Executed {
    /// The run executed at least one test case, or nothing indicates otherwise.
    Cases,
    /// Every selected test case skipped itself, at its start or later.
    Skipped,
    /// The command selects no test case.
    Nothing,
}

impl Executed {
    pub(super) fn of_count(cases: usize) -> Executed {
        if cases == 0 { Executed::Nothing } else { Executed::Cases }
    }
}

/// The largest number that follows a label in a text. A test may itself run the framework, or be repeated.
pub(super) fn number_after(text: &str, label: &str) -> Option<usize> {
    let number = |rest: &str| rest.split_whitespace().next()?.parse().ok();
    text.split(label).skip(1).filter_map(number).max()
}

impl Case {
    /// An enabled case that runs with the command's arguments and some of its own.
    pub fn with_arguments(name: &str, shared: &[&str], own: &[&str]) -> Case {
        Case {
            name: name.into(),
            arguments: shared.iter().chain(own).map(Into::into).collect(),
            variables: Vec::new(),
            is_disabled: false,
        }
    }
}

impl Cases {
    /// Collects listed cases. If there are none, the command stays one test, so that its result can say that it selects nothing.
    pub fn listed(cases: impl IntoIterator<Item = Case>) -> Cases {
        let cases: Vec<Case> = cases.into_iter().collect();
        if cases.is_empty() {
            Cases::One
        } else {
            Cases::Several(cases)
        }
    }
}

impl Framework {
    /// The framework that an executable uses.
    pub fn of(file: &Path) -> Option<Framework> {
        let bytes = deadheat_confirm::run::mapped::map(file).ok()?;
        let elf = object::File::parse(&*bytes).ok()?;
        let section = |name| Some(String::from_utf8_lossy(elf.section_by_name(name)?.data().ok()?));
        let texts: Vec<_> = [".rodata", ".dynstr"].into_iter().filter_map(section).collect();
        let found = MARKERS
            .iter()
            .find(|(marker, _)| texts.iter().any(|text| text.contains(marker)));
        found.map(|(_, framework)| *framework)
    }

    /// Removes sharding from the environment: with it, most commands of one test case would run nothing and pass.
    pub(super) fn prepare(self, command: &mut Test) {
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
    pub(super) fn expect_one_case(self, test: &mut Test) {
        // libtest starts a thread for each test, also with `--test-threads=1`.
        test.has_harness_thread = self == Framework::Libtest;
        // It exits with status 4 if its only test case skips itself, and that is no failure.
        if self == Framework::Catch2V3 {
            test.expected.skip_output.push(r"test cases: +1 \| +1 skipped".into());
        }
    }

    /// Determines whether a run executed any test case, from the framework's summary in `output`. If another reporter has replaced that
    /// summary, the program is asked to list what the command selects.
    pub fn executed(self, program: &Program, output: &str) -> Executed {
        let output = crate::findings::output::without_colours(output);
        let summary = match self {
            Framework::GoogleTest => gtest::executed(&output),
            Framework::Catch2V2 | Framework::Catch2V3 => catch2::executed(&output),
            Framework::Doctest => doctest::executed(&output),
            Framework::BoostTest => boost::executed(&output),
            Framework::QtTest => qt::executed(&output),
            Framework::Glib => glib::executed(&output),
            Framework::Utest => utest::executed(&output),
            Framework::Libtest | Framework::CustomRustHarness => libtest_executed(&output),
        };
        let listed = || match self.is_query(program) {
            true => Some(Executed::Nothing),
            false => self.selected(program).map(Executed::of_count),
        };
        summary.or_else(listed).unwrap_or(Executed::Cases)
    }

    /// Whether the command of a single case runs it although it has been disabled since the command was made.
    pub fn forces_disabled_case(self, program: &Program) -> bool {
        self == Framework::BoostTest && words(program).is_some_and(|words| boost::forces_disabled_case(program, &words))
    }

    /// Whether the command only asks for a list or for help.
    fn is_query(self, program: &Program) -> bool {
        let queries = match self {
            Framework::GoogleTest => gtest::QUERIES,
            Framework::Catch2V2 | Framework::Catch2V3 => catch2::QUERIES,
            Framework::Doctest => doctest::QUERIES,
            Framework::BoostTest => boost::QUERIES,
            Framework::QtTest => qt::QUERIES,
            Framework::Glib => glib::QUERIES,
            Framework::Utest => utest::QUERIES,
            Framework::Libtest | Framework::CustomRustHarness => &["--list"],
        };
        let mut queries = queries.iter().chain(&["--help", "-h", "-?"]);
        queries.any(|query| program.args.iter().any(|word| word == query))
    }

    fn selected(self, program: &Program) -> Option<usize> {
        match self {
            Framework::GoogleTest => gtest::selected(program),
            Framework::Catch2V2 => catch2::selected(program, &words(program)?, catch2::Version::Two),
            Framework::Catch2V3 => catch2::selected(program, &words(program)?, catch2::Version::Three),
            Framework::Doctest => doctest::selected(program),
            Framework::BoostTest => boost::selected(program, &words(program)?),
            Framework::QtTest | Framework::Glib | Framework::Utest => None,
            Framework::Libtest | Framework::CustomRustHarness => Some(Choice::of(&program.args).tests(program)?.len()),
        }
    }

    pub(super) fn cases(self, program: &Program) -> Cases {
        if self.is_query(program) {
            return Cases::One;
        }
        match (self, words(program)) {
            (Framework::Libtest | Framework::CustomRustHarness, _) => self.rust_cases(program),
            (_, None) => Cases::Unknown,
            (Framework::GoogleTest, Some(arguments)) => gtest::cases(program, &arguments),
            (Framework::Catch2V2, Some(arguments)) => catch2::cases(program, &arguments, catch2::Version::Two),
            (Framework::Catch2V3, Some(arguments)) => catch2::cases(program, &arguments, catch2::Version::Three),
            (Framework::Doctest, Some(arguments)) => doctest::cases(program, &arguments),
            (Framework::BoostTest, Some(arguments)) => boost::cases(program, &arguments),
            (Framework::QtTest, Some(arguments)) => qt::cases(program, &arguments),
            (Framework::Glib, Some(arguments)) => glib::cases(program, &arguments),
            (Framework::Utest, Some(arguments)) => utest::cases(program, &arguments),
        }
    }

    fn rust_cases(self, program: &Program) -> Cases {
        // A custom harness that prints nothing has not listed zero tests: it has ignored `--list`.
        let lists_nothing = || Choice::default().tests(program).is_none_or(|tests| tests.is_empty());
        if self == Framework::CustomRustHarness && lists_nothing() {
            return Cases::Unknown;
        }
        let choice = Choice::of(&program.args);
        let Some(tests) = choice.tests(program) else {
            return Cases::Unknown;
        };
        let case = |test: libtest::Listed| Case {
            arguments: choice.of_one(&test.filter),
            name: test.name,
            variables: Vec::new(),
            is_disabled: test.is_ignored,
        };
        Cases::Several(tests.into_iter().map(case).collect())
    }
}

/// The program's arguments as strings. None if any is not UTF-8.
fn words(program: &Program) -> Option<Vec<&str>> {
    program.args.iter().map(|argument| argument.to_str()).collect()
}

/// Determines whether a libtest run executed any test, from a line such as `test result: ok. 0 passed; 0 failed; 1 ignored; 0 measured`.
fn libtest_executed(output: &str) -> Option<Executed> {
    let (_, summary) = output.rsplit_once("test result: ")?;
    let counts = summary.lines().next()?.split_once(". ")?.1;
    let has = |kind| {
        counts
            .split("; ")
            .any(|count| count.ends_with(kind) && !count.starts_with("0 "))
    };
    Some(if has("passed") || has("failed") || has("measured") {
        Executed::Cases
    } else if has("ignored") {
        Executed::Skipped
    } else {
        Executed::Nothing
    })
}

#[cfg(test)]
mod tests {
    use super::Executed::{Cases, Nothing, Skipped};
    use super::Framework::*;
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
            assert_eq!(framework.executed(&program, output), expected, "{output}");
        }
    }
}
