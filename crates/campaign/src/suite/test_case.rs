//! One test of a suite, as its build system and its test framework describe it.

use super::test_framework::TestFramework;
use crate::suite::recording::RecordedTestRun;
use deadheat_confirm::{Harness, Program};
use deadheat_report::test_result::TestStatusReason;
use regex_lite::Regex;
use std::time::Duration;

/// A test case: a command, and the rules for running and judging it.
#[derive(Clone, Debug)]
pub struct SuiteTest {
    /// The test's name.
    pub name: String,
    /// The name of the command that the test was split from, or else the file name of its executable.
    pub group: String,
    /// The test's command, working directory and environment.
    pub program: Program,
    /// CTest labels or Meson suites.
    pub labels: Vec<String>,
    /// The time limit that the build system sets for a native run.
    pub timeout: Option<Duration>,
    /// The rules that decide whether a run of the test has passed, failed or was skipped.
    pub pass_rules: Harness,
    /// The test framework of the test's executable, if that is known.
    pub framework: Option<TestFramework>,
    /// No other test may run at the same time.
    pub serial: bool,
    /// Resources that no other test may use at the same time.
    pub locks: Vec<String>,
    /// The test's fixtures and its dependencies on other tests.
    pub relations: TestDependencies,
    /// The harness runs the test's body in a separate thread, which does not make the test count as multi-threaded.
    pub has_harness_thread: bool,
    /// The number of threads that the test must start, if the user has asked for some.
    pub required_threads: Option<usize>,
    /// The reason why the test does not start the threads that the user asked for.
    pub why_single_threaded: Option<String>,
    /// The reason why the test cannot be searched for bugs, if there is one.
    pub obstacle: Option<TestStatusReason>,
    /// What was recorded when the user's test command or a script started this test, if one did.
    pub recorded: Option<RecordedTestRun>,
    /// The name of the build system's test whose script has started this test.
    pub script: Option<String>,
    /// The test's entry in a build system's list of tests.
    pub listing: Option<crate::options::Listing>,
}

/// CTest's dependencies between tests. The names are unique across build directories.
#[derive(Clone, Debug, Default)]
pub struct TestDependencies {
    /// The name by which other tests depend on this one; none if no test does.
    pub key: Option<String>,
    /// The keys of the tests that must run before this one.
    pub depends: Vec<String>,
    /// The fixtures that the test sets up.
    pub sets_up: Vec<String>,
    /// The fixtures that the test cleans up.
    pub cleans_up: Vec<String>,
    /// The fixtures that the test needs.
    pub requires: Vec<String>,
}

impl TestDependencies {
    /// Whether the test sets up or cleans up a fixture.
    pub fn is_fixture(&self) -> bool {
        !self.sets_up.is_empty() || !self.cleans_up.is_empty()
    }

    /// Whether other tests rely on what this test does to the real file system.
    pub fn is_needed_for_side_effects(&self) -> bool {
        self.key.is_some() || self.is_fixture()
    }
}

impl SuiteTest {
    /// A test without special rules. Its group is the file name of its executable.
    pub fn new(name: impl Into<String>, program: Program) -> SuiteTest {
        SuiteTest {
            name: name.into(),
            group: executable_file_name(&program),
            program,
            labels: Vec::new(),
            timeout: None,
            pass_rules: Harness::default(),
            framework: None,
            serial: false,
            locks: Vec::new(),
            relations: TestDependencies::default(),
            has_harness_thread: false,
            required_threads: None,
            why_single_threaded: None,
            obstacle: None,
            recorded: None,
            script: None,
            listing: None,
        }
    }

    /// Whether the build system or the test framework disables this test.
    pub fn is_disabled(&self) -> bool {
        self.obstacle == Some(TestStatusReason::Disabled)
    }

    /// Whether a pattern matches the test's name, with or without `GROUP::` in front, or the name of the script that started it.
    pub fn has_name_matching(&self, pattern: &Regex) -> bool {
        let prefix = format!("{}::", self.group);
        let bare = self.name.strip_prefix(&prefix).unwrap_or(&self.name);
        let is_of_script = self.script.as_ref().is_some_and(|script| pattern.is_match(script));
        is_of_script || pattern.is_match(&self.name) || pattern.is_match(bare) || pattern.is_match(&(prefix + bare))
    }

    /// Whether a pattern matches one of the test's labels.
    pub fn has_label_matching(&self, pattern: &Regex) -> bool {
        self.labels.iter().any(|label| pattern.is_match(label))
    }
}

/// The file name of a program's executable.
pub fn executable_file_name(program: &Program) -> String {
    let name = program.file.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}
