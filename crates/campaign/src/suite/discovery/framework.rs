//! Test frameworks: which one an executable uses, and the command line of each of its test cases.
//!
//! A framework is recognised by strings in the file, so that no other program is ever run with options that it does not
//! know.

use super::{catch2, doctest, gtest};
use crate::suite::inputs::libtest::Choice;
use crate::suite::test_case::Test;
use deadheat_confirm::Program;
use object::{Object, ObjectSection};
use regex_lite::Regex;
use std::ffi::OsString;
use std::path::Path;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Framework {
    GoogleTest,
    Catch2V2,
    Catch2V3,
    Doctest,
    Libtest,
    /// A cargo target with `harness = false`, which may imitate libtest.
    CustomRustHarness,
}

/// Texts of a framework that is linked statically, and symbols of one that is a shared library. The first match counts.
const MARKERS: [(&str, Framework); 8] = [
    ("gtest_list_tests", Framework::GoogleTest),
    ("_ZN7testing8internal23MakeAndRegisterTestInfo", Framework::GoogleTest),
    ("--list-test-names-only", Framework::Catch2V2),
    ("list all/matching test cases", Framework::Catch2V3),
    ("_ZN5Catch7AutoReg", Framework::Catch2V3),
    ("dt-list-test-cases", Framework::Doctest),
    ("_ZN7doctest6detail7regTest", Framework::Doctest),
    ("__RUST_TEST_INVOKE", Framework::Libtest),
];

/// The test cases that a command runs.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Cases {
    /// Its arguments already select exactly one.
    One,
    /// These.
    Several(Vec<Case>),
    /// They cannot be listed, or cannot be selected one by one.
    Unknown,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Case {
    pub name: String,
    /// The arguments with which it runs alone.
    pub arguments: Vec<OsString>,
    pub is_disabled: bool,
}

impl Cases {
    /// An empty list is not trusted: the program may have ignored the request.
    pub fn listed(cases: impl IntoIterator<Item = Case>) -> Cases {
        let cases: Vec<Case> = cases.into_iter().collect();
        if cases.is_empty() {
            Cases::Unknown
        } else {
            Cases::Several(cases)
        }
    }
}

impl Framework {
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
    pub fn prepare(self, command: &mut Test) {
        let sharding = [
            "GTEST_TOTAL_SHARDS",
            "GTEST_SHARD_INDEX",
            "TEST_TOTAL_SHARDS",
            "TEST_SHARD_INDEX",
        ];
        let environment = &mut command.program.environment;
        environment.retain(|(name, _)| !sharding.iter().any(|variable| name == variable));
    }

    /// Adds what is known of a command that runs exactly one test case.
    pub fn expect_one_case(self, test: &mut Test) {
        // libtest starts a thread for each test, also with `--test-threads=1`.
        test.has_harness_thread = self == Framework::Libtest;
        let skipped = match self {
            Framework::GoogleTest => r"(?m)^\[  SKIPPED \] 1 test, listed below",
            Framework::Catch2V3 => r"(?m)^test cases: +1 \| +1 skipped$",
            _ => return,
        };
        test.expected.skip_output.extend(Regex::new(skipped));
    }

    pub fn cases(self, program: &Program) -> Cases {
        let arguments: Option<Vec<&str>> = program.args.iter().map(|argument| argument.to_str()).collect();
        match (self, arguments) {
            (Framework::Libtest | Framework::CustomRustHarness, _) => self.rust_cases(program),
            (_, None) => Cases::Unknown,
            (Framework::GoogleTest, Some(arguments)) => gtest::cases(program, &arguments),
            (Framework::Catch2V2, Some(arguments)) => catch2::cases(program, &arguments, catch2::Version::Two),
            (Framework::Catch2V3, Some(arguments)) => catch2::cases(program, &arguments, catch2::Version::Three),
            (Framework::Doctest, Some(arguments)) => doctest::cases(program, &arguments),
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
        let case = |(name, is_disabled): (String, bool)| Case {
            arguments: choice.of_one(&name),
            name,
            is_disabled,
        };
        Cases::Several(tests.into_iter().map(case).collect())
    }
}
