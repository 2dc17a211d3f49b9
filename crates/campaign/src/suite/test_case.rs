//! One test of a suite, as its build system and its test framework describe it.

use deadheat_confirm::{Outcome, Program};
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
    pub expected: Expected,
    /// No other test may run at the same time.
    pub serial: bool,
    /// Resources that no other test may use at the same time.
    pub locks: Vec<String>,
    /// How it depends on other tests.
    pub relations: Relations,
    /// Its harness runs the test's body in a thread of its own, which does not make it a threaded test.
    pub has_harness_thread: bool,
    /// Why it cannot be hunted.
    pub obstacle: Option<Reason>,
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

/// The rules by which a run passes. By default it must exit with status 0.
#[derive(Clone, Debug, Default)]
pub struct Expected {
    /// The test must fail.
    pub failure: Option<ExpectedFailure>,
    /// The exit status by which it skips itself.
    pub skip_status: Option<i32>,
    /// Output by which it skips itself.
    pub skip_output: Vec<Regex>,
    /// If there are any, one must match the output, and the exit status is ignored.
    pub pass_output: Vec<Regex>,
    /// None may match the output.
    pub fail_output: Vec<Regex>,
}

/// Which failures satisfy a test that must fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpectedFailure {
    /// CTest's `WILL_FAIL`: a crash does not count.
    Exit,
    /// Meson's `should_fail`: a crash counts too, and the status of a hard error does not.
    ExitOrCrash,
}

/// Meson's exit status for an error in a test's setup.
const HARD_ERROR: i32 = 99;

/// What one run says about a test.
#[derive(Clone, Debug, PartialEq)]
pub enum Judgement {
    /// It passed.
    Passed,
    /// It skipped itself.
    Skipped,
    /// It failed.
    Failed(Reason),
}

impl Expected {
    /// Whether the rules apply to the whole command only, so that it cannot be split into test cases.
    pub fn is_of_whole_command(&self) -> bool {
        self.failure.is_some() || !self.pass_output.is_empty()
    }

    /// Judges a run that ended, from its outcome and all of its output.
    pub fn judge(&self, outcome: &Outcome, output: &str) -> Judgement {
        let matches = |patterns: &[Regex]| patterns.iter().any(|pattern| pattern.is_match(output));
        let failure = || outcome.as_harm().map(Reason::Fails);
        let Outcome::Exit(status) = *outcome else {
            let is_stuck = matches!(outcome, Outcome::Deadlock | Outcome::Hang);
            return match failure() {
                Some(reason) if is_stuck || self.failure != Some(ExpectedFailure::ExitOrCrash) => {
                    Judgement::Failed(reason)
                }
                _ => Judgement::Passed,
            };
        };
        if self.skip_status == Some(status) || matches(&self.skip_output) {
            return Judgement::Skipped;
        }
        let reason = match self.pass_output.is_empty() {
            true => failure(),
            false => (!matches(&self.pass_output)).then_some(Reason::WrongOutput),
        };
        let reason = reason.or_else(|| matches(&self.fail_output).then_some(Reason::WrongOutput));
        match (reason, self.failure) {
            (Some(reason), Some(ExpectedFailure::ExitOrCrash)) if status == HARD_ERROR => Judgement::Failed(reason),
            (Some(reason), None) => Judgement::Failed(reason),
            (None, Some(_)) => Judgement::Failed(Reason::UnexpectedPass),
            (Some(_), Some(_)) | (None, None) => Judgement::Passed,
        }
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
            expected: Expected::default(),
            serial: false,
            locks: Vec::new(),
            relations: Relations::default(),
            has_harness_thread: false,
            obstacle: None,
        }
    }

    /// Whether a pattern matches its name, with or without `GROUP::` in front.
    pub fn is_named(&self, pattern: &Regex) -> bool {
        let prefix = format!("{}::", self.group);
        let bare = self.name.strip_prefix(&prefix).unwrap_or(&self.name);
        pattern.is_match(&self.name) || pattern.is_match(bare) || pattern.is_match(&(prefix + bare))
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

#[cfg(test)]
mod tests {
    use super::*;

    fn passes(expected: &Expected, outcome: Outcome, output: &str) -> bool {
        expected.judge(&outcome, output) == Judgement::Passed
    }

    #[test]
    fn an_expected_failure_follows_its_build_systems_rules() {
        let with = |failure| Expected {
            failure: Some(failure),
            skip_status: Some(77),
            ..Expected::default()
        };
        let (ctest, meson) = (with(ExpectedFailure::Exit), with(ExpectedFailure::ExitOrCrash));
        assert!(passes(&ctest, Outcome::Exit(1), "") && passes(&meson, Outcome::Exit(1), ""));
        assert!(!passes(&ctest, Outcome::Abort, "") && passes(&meson, Outcome::Abort, ""));
        assert!(passes(&ctest, Outcome::Exit(99), "") && !passes(&meson, Outcome::Exit(99), ""));
        assert!(!passes(&meson, Outcome::Deadlock, ""));
        assert_eq!(meson.judge(&Outcome::Exit(77), ""), Judgement::Skipped);
        let unexpected = Judgement::Failed(Reason::UnexpectedPass);
        assert_eq!(ctest.judge(&Outcome::Exit(0), ""), unexpected);
    }

    #[test]
    fn a_pass_pattern_replaces_the_exit_status() {
        let expected = Expected {
            pass_output: vec![Regex::new("all ok").unwrap()],
            fail_output: vec![Regex::new("leak").unwrap()],
            ..Expected::default()
        };
        assert!(passes(&expected, Outcome::Exit(3), "all ok"));
        assert!(!passes(&expected, Outcome::Exit(0), "done"));
        assert!(!passes(&expected, Outcome::Exit(0), "all ok, one leak"));
    }
}
