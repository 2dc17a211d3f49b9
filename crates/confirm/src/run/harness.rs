//! The rules by which CTest or Meson judges a run of a test.
//!
//! The rules are passed in a variable of the test's environment. So they apply to every run, and are stored, verified and bundled with the
//! rest of the input.

mod pattern;
mod tap;

pub use pattern::CMakeRegex;
pub use tap::{TapOptions, TapStreamError as TapError};

use crate::run::End;
use crate::run::oracle::short;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fmt;

/// The environment variable that holds the rules by which a test harness (CTest or Meson) judges a run, as JSON.
pub const VARIABLE: &str = "DEADHEAT_TEST_RULES";

/// Bazel's variable. It names a file that a test framework creates at its start, and removes at its proper end.
pub const PREMATURE_EXIT_FILE: &str = "TEST_PREMATURE_EXIT_FILE";
/// Meson's exit status for an error in a test's setup.
const MESON_HARD_ERROR_STATUS: i32 = 99;

/// The rules by which a test harness decides whether a run passes. By default, a run must exit with status 0.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Harness {
    /// Set if the test is expected to fail, and says which failures count.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<ExpectedFailure>,
    /// The exit status by which the test reports that it was skipped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skip_status: Option<i32>,
    /// An exit status that passes besides 0, because the test's script has accepted it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pass_status: Option<i32>,
    /// The only exit status that passes, if that is not 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub required_status: Option<i32>,
    /// Patterns of output by which the test reports that it was skipped.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skip_output: Vec<CMakeRegex>,
    /// Patterns of which one must match the output, if there are any. The exit status is then ignored.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pass_output: Vec<CMakeRegex>,
    /// Patterns that make the test fail if one matches its output.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fail_output: Vec<CMakeRegex>,
    /// Set if the test's standard output is in the Test Anything Protocol (TAP).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tap: Option<TapOptions>,
    /// Whether a harness may read the test's output as TAP. If so, and the output has a TAP plan, a failed test point is a failure.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub may_print_tap: bool,
    /// Whether a script reads the test's output, and may judge it by rules of its own.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_output_read: bool,
    /// Whether a script may judge the files that the test writes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub are_files_read: bool,
    /// Whether each run gets a [`PREMATURE_EXIT_FILE`], and fails if it leaves that file behind.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub notices_premature_exit: bool,
}

/// Which failures satisfy a test that must fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ExpectedFailure {
    /// CTest's `WILL_FAIL`: a crash does not count.
    Exit,
    /// Meson's `should_fail`: a crash counts too, and the status of a hard error does not.
    ExitOrCrash,
}

/// The result of one run according to the test harness's rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Judgement {
    /// The test passed.
    Passed,
    /// The test reported that it was skipped.
    Skipped,
    /// The test failed by its exit status or by a signal.
    Failed,
    /// The test failed, although its exit status does not say so.
    Rejected(HarnessRejection),
}

/// Why a run failed, apart from its exit status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HarnessRejection {
    /// The test is expected to fail, but passes.
    UnexpectedPass,
    /// The test exits with status 0, but is expected to exit with this status.
    MissingStatus(i32),
    /// The test's output matches none of these required patterns.
    MissingOutput(Vec<CMakeRegex>),
    /// The test's output matches this forbidden pattern.
    ForbiddenOutput(CMakeRegex),
    /// This line of TAP is a failed test point.
    TestPoint(String),
    /// The test's TAP output is not valid, or aborts the test run with `Bail out!`.
    Protocol(TapError),
    /// The test exited before its test framework had finished.
    PrematureExit,
}

impl fmt::Display for HarnessRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quoted = |pattern: &CMakeRegex| format!("`{}`", short(&pattern.source().replace('\n', "\\n")));
        match self {
            HarnessRejection::UnexpectedPass => f.write_str("the test is expected to fail, but passes"),
            HarnessRejection::MissingStatus(status) => {
                write!(f, "the test is expected to exit with status {status}, not 0")
            }
            HarnessRejection::MissingOutput(patterns) => {
                let patterns = patterns.iter().map(quoted).collect::<Vec<_>>().join(" or ");
                write!(f, "the output does not match PASS_REGULAR_EXPRESSION {patterns}")
            }
            HarnessRejection::ForbiddenOutput(pattern) => {
                write!(f, "the output matches FAIL_REGULAR_EXPRESSION {}", quoted(pattern))
            }
            HarnessRejection::TestPoint(line) => write!(f, "the test prints `{}`", short(line)),
            HarnessRejection::Protocol(error) => error.fmt(f),
            HarnessRejection::PrematureExit => f.write_str("the test exits before its test framework has finished"),
        }
    }
}

/// The standard output and standard error of a run, which the test harness's rules are applied to.
#[derive(Clone, Copy, Debug)]
pub struct CapturedOutput<'a> {
    /// The run's standard output.
    pub stdout: &'a [u8],
    /// The run's standard error.
    pub stderr: &'a [u8],
    /// False if the middle of a huge output was dropped. In that case, a run does not fail because some expected output is missing.
    pub is_whole: bool,
}

impl Harness {
    /// Reads the harness rules from an environment, if it has any.
    pub fn of(environment: &[(OsString, OsString)]) -> Option<Harness> {
        let (_, value) = environment.iter().find(|(name, _)| name == VARIABLE)?;
        Harness::parse(value.as_encoded_bytes())
    }

    /// Parses the harness rules from a value of [`VARIABLE`].
    pub fn parse(value: &[u8]) -> Option<Harness> {
        serde_json::from_slice(value).ok()
    }

    /// Stores these test harness rules in an environment variable, unless they are the default.
    pub fn store_rules_in_environment(&self, environment: &mut Vec<(OsString, OsString)>) {
        environment.retain(|(name, _)| name != VARIABLE);
        if *self != Harness::default() {
            environment.push((VARIABLE.into(), serde_json::to_string(self).unwrap_or_default().into()));
        }
    }

    /// Whether these rules can fail a run that exits with status 0.
    pub fn can_reject(&self) -> bool {
        let has_patterns = !self.pass_output.is_empty() || !self.fail_output.is_empty();
        self.failure.is_some()
            || self.required_status.is_some()
            || has_patterns
            || self.tap.is_some()
            || self.may_print_tap
            || self.notices_premature_exit
    }

    /// Whether these test harness rules apply only to the whole test command, so that the command cannot be split into test cases.
    pub fn applies_to_whole_command(&self) -> bool {
        self.failure.is_some() || !self.pass_output.is_empty() || self.pass_status.or(self.required_status).is_some()
    }

    /// Decides by the test harness's rules whether a run passed, failed or was skipped. The run ended by itself and was not killed by the
    /// tool.
    pub fn judge_run(&self, end: End, printed: CapturedOutput<'_>) -> Judgement {
        let judgement = match (end, self.tap) {
            (End::Exit(0), Some(tap)) => tap.judge_tap_output(printed),
            (End::Exit(status), None) => self.judge_exit_status_and_output(status, printed),
            _ => Judgement::Failed,
        };
        let Some(expected) = self.failure else { return judgement };
        let is_error = match expected {
            ExpectedFailure::Exit => !matches!(end, End::Exit(_)),
            ExpectedFailure::ExitOrCrash => {
                end == End::Exit(MESON_HARD_ERROR_STATUS) || self.tap.is_some() && end != End::Exit(0)
            }
        };
        match judgement {
            Judgement::Passed => Judgement::Rejected(HarnessRejection::UnexpectedPass),
            Judgement::Skipped | Judgement::Rejected(HarnessRejection::Protocol(_)) => judgement,
            _ if is_error => judgement,
            _ => Judgement::Passed,
        }
    }

    fn judge_exit_status_and_output(&self, status: i32, printed: CapturedOutput<'_>) -> Judgement {
        let texts = std::cell::LazyCell::new(|| pattern::output_as_ctest_reads_it(printed));
        let matches = |pattern: &&CMakeRegex| texts.iter().any(|text| pattern.is_match(text));
        let needs_output = !self.pass_output.is_empty();
        if self.required_status == Some(status) {
            Judgement::Passed
        } else if self.skip_status == Some(status) || self.skip_output.iter().any(|pattern| matches(&pattern)) {
            Judgement::Skipped
        } else if let (Some(required), 0) = (self.required_status, status) {
            Judgement::Rejected(HarnessRejection::MissingStatus(required))
        } else if status != 0 && self.pass_status != Some(status) && !needs_output {
            Judgement::Failed
        } else if let Some(pattern) = self.fail_output.iter().find(matches) {
            Judgement::Rejected(HarnessRejection::ForbiddenOutput(pattern.clone()))
        } else if let Some(line) = self
            .may_print_tap
            .then(|| tap::first_failed_test_point(printed))
            .flatten()
        {
            Judgement::Rejected(HarnessRejection::TestPoint(line))
        } else if needs_output && printed.is_whole && !self.pass_output.iter().any(|pattern| matches(&pattern)) {
            Judgement::Rejected(HarnessRejection::MissingOutput(self.pass_output.clone()))
        } else {
            Judgement::Passed
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn printed(stdout: &str) -> CapturedOutput<'_> {
        CapturedOutput {
            stdout: stdout.as_bytes(),
            stderr: b"",
            is_whole: true,
        }
    }

    fn passes(harness: &Harness, end: End, output: &str) -> bool {
        harness.judge_run(end, printed(output)) == Judgement::Passed
    }

    #[test]
    fn an_expected_failure_follows_its_build_systems_rules() {
        let with = |failure| Harness {
            failure: Some(failure),
            skip_status: Some(77),
            ..Harness::default()
        };
        let (ctest, meson) = (with(ExpectedFailure::Exit), with(ExpectedFailure::ExitOrCrash));
        let abort = End::Signal(libc::SIGABRT);
        assert!(passes(&ctest, End::Exit(1), "") && passes(&meson, End::Exit(1), ""));
        assert!(!passes(&ctest, abort, "") && passes(&meson, abort, ""));
        assert!(passes(&ctest, End::Exit(99), "") && !passes(&meson, End::Exit(99), ""));
        assert_eq!(meson.judge_run(End::Exit(77), printed("")), Judgement::Skipped);
        let unexpected = Judgement::Rejected(HarnessRejection::UnexpectedPass);
        assert_eq!(ctest.judge_run(End::Exit(0), printed("")), unexpected);
        let tap = Harness {
            tap: Some(TapOptions::default()),
            ..meson
        };
        assert!(passes(&tap, End::Exit(0), "not ok") && !passes(&tap, End::Exit(1), "not ok"));
        assert!(!passes(&tap, End::Exit(0), "ok") && !passes(&tap, End::Exit(0), "1..2\nnot ok"));
    }

    #[test]
    fn a_pass_pattern_replaces_the_exit_status() {
        let harness = Harness {
            pass_output: vec!["all ok".into()],
            fail_output: vec!["leak".into()],
            ..Harness::default()
        };
        assert!(passes(&harness, End::Exit(3), "all ok"));
        assert!(!passes(&harness, End::Signal(libc::SIGSEGV), "all ok"));
        assert!(!passes(&harness, End::Exit(0), "done"));
        assert!(!passes(&harness, End::Exit(0), "all ok, one leak"));
    }

    /// Stores and bundles contain this JSON, so its format must not change.
    #[test]
    fn the_stored_form_is_stable() {
        let text = r#"{"failure":"exit-or-crash","skip_status":77,"skip_output":["a"],"pass_output":["b"],"fail_output":["c"],"tap":{"any_order":true}}"#;
        let mut environment = Vec::new();
        Harness::parse(text.as_bytes())
            .unwrap()
            .store_rules_in_environment(&mut environment);
        assert_eq!(environment, [("DEADHEAT_TEST_RULES".into(), text.into())]);
        Harness::default().store_rules_in_environment(&mut environment);
        assert_eq!(Harness::of(&environment), None);
    }
}
