//! One test of a suite, as its build system and its test framework describe it.

use super::test_framework::Framework;
use crate::suite::recording::Recorded;
use deadheat_confirm::{Harness, Program};
use deadheat_report::test_result::Reason;
use regex_lite::Regex;
use std::time::Duration;

/// A test case: a command, and the rules for running and judging it.
#[derive(Clone, Debug)]
pub struct Test {
    /// Its name.
    pub name: String,
    /// The command that it was split from, or else its executable.
    pub group: String,
    /// Its command, working directory and environment.
    pub program: Program,
    /// CTest labels or Meson suites.
    pub labels: Vec<String>,
    /// The limit that the build system sets for a native run.
    pub timeout: Option<Duration>,
    /// How a run is judged.
    pub expected: Harness,
    /// The test framework of its executable, if that is known.
    pub framework: Option<Framework>,
    /// No other test may run at the same time.
    pub serial: bool,
    /// Resources that no other test may use at the same time.
    pub locks: Vec<String>,
    /// How it depends on other tests.
    pub relations: Relations,
    /// Its harness runs the test's body in a thread of its own, which does not make it a threaded test.
    pub has_harness_thread: bool,
    /// The threads that it must start, if the user has asked for some.
    pub threads: Option<usize>,
    /// Why it does not start them.
    pub one_thread: Option<String>,
    /// Why it cannot be hunted.
    pub obstacle: Option<Reason>,
    /// What is left of its real run, if a command or a script has started it.
    pub recorded: Option<Recorded>,
    /// The build system's test whose script has started it.
    pub script: Option<String>,
    /// Its entry in a build system's list of tests.
    pub listing: Option<crate::options::Listing>,
}

/// CTest's dependencies between tests. The names are unique across build directories.
#[derive(Clone, Debug, Default)]
pub struct Relations {
    /// The name by which other tests depend on this one; none if no test does.
    pub key: Option<String>,
    /// Keys of the tests that run before it.
    pub depends: Vec<String>,
    /// Fixtures that it sets up.
    pub sets_up: Vec<String>,
    /// Fixtures that it cleans up.
    pub cleans_up: Vec<String>,
    /// Fixtures that it needs.
    pub requires: Vec<String>,
}

impl Relations {
    /// Whether it sets up or cleans up a fixture.
    pub fn is_fixture(&self) -> bool {
        !self.sets_up.is_empty() || !self.cleans_up.is_empty()
    }

    /// Whether other tests rely on what it does to the real file system.
    pub fn has_effect(&self) -> bool {
        self.key.is_some() || self.is_fixture()
    }
}

impl Test {
    /// A test without special rules. Its group is the file name of its executable.
    pub fn new(name: impl Into<String>, program: Program) -> Test {
        Test {
            name: name.into(),
            group: file_name(&program),
            program,
            labels: Vec::new(),
            timeout: None,
            expected: Harness::default(),
            framework: None,
            serial: false,
            locks: Vec::new(),
            relations: Relations::default(),
            has_harness_thread: false,
            threads: None,
            one_thread: None,
            obstacle: None,
            recorded: None,
            script: None,
            listing: None,
        }
    }

    /// Whether its build system or its test framework disables it.
    pub fn is_disabled(&self) -> bool {
        self.obstacle == Some(Reason::Disabled)
    }

    /// Whether a pattern matches its name, with or without `GROUP::` in front.
    pub fn is_named(&self, pattern: &Regex) -> bool {
        let prefix = format!("{}::", self.group);
        let bare = self.name.strip_prefix(&prefix).unwrap_or(&self.name);
        let is_of_script = self.script.as_ref().is_some_and(|script| pattern.is_match(script));
        is_of_script || pattern.is_match(&self.name) || pattern.is_match(bare) || pattern.is_match(&(prefix + bare))
    }

    /// Whether a pattern matches one of its labels.
    pub fn is_labelled(&self, pattern: &Regex) -> bool {
        self.labels.iter().any(|label| pattern.is_match(label))
    }
}

/// The file name of a program's executable.
pub fn file_name(program: &Program) -> String {
    let name = program.file.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}
