//! Runs the tests that other tests depend on. A hunt's runs are isolated from the real file system, so these are also run once natively.

use super::first_run;
use crate::program::input::shell_word;
use crate::suite::native;
use crate::suite::test_case::SuiteTest;
use deadheat_confirm::{End, harness};
use deadheat_report::test_result::TestStatusReason;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::time::Instant;

/// The reason why a test failed in its native run on the real file system, with the end of its output.
pub(super) type FixtureFailure = (TestStatusReason, String);

/// Runs a test natively on the real file system.
pub(super) fn run_fixture_natively(test: &SuiteTest, must_stop: &dyn Fn() -> bool) -> Result<(), FixtureFailure> {
    let (begun, timeout) = (Instant::now(), test.timeout.unwrap_or(native::DEFAULT_TEST_TIMEOUT));
    let finished = native::run_and_capture_output(&test.program, &|| must_stop() || begun.elapsed() > timeout);
    let finished = finished.map_err(|error| {
        (
            TestStatusReason::Text(format!("it cannot be started: {error}")),
            String::new(),
        )
    })?;
    let reason = match finished.end {
        End::Stopped(_) if must_stop() => Some(TestStatusReason::NotStarted),
        end => native::failure_reason(test, end, &finished.stdout, &finished.stderr),
    };
    let output = finished.stdout + &finished.stderr;
    reason.map_or(Ok(()), |reason| Err((reason, first_run::output_tail(&output))))
}

/// A shell command that sets up a test's fixtures again. A replay needs it once the suite has cleaned them up.
pub(super) fn setup_command_for_replay(test: &SuiteTest, setups: &[&SuiteTest]) -> Option<String> {
    let word = |text: &OsStr| shell_word(text.as_bytes());
    let command = |setup: &&SuiteTest| {
        let program = &setup.program;
        let mut words = Vec::new();
        // A run may work in a copy of its directory, and must then be set up there.
        if program.directory != test.program.directory {
            words.extend(["cd".into(), word(program.directory.as_ref()), "&&".into()]);
        }
        words.push("env".into());
        let own = program
            .environment
            .iter()
            .filter(|v| v.0 != harness::VARIABLE && !test.program.environment.contains(v));
        words.extend(own.map(|(name, value)| format!("{}={}", word(name), word(value))));
        words.push(word(program.file.as_ref()));
        words.extend(program.args.iter().map(|argument| word(argument)));
        format!("({}) >/dev/null 2>&1; ", words.join(" "))
    };
    // The setup may fail because the fixture exists.
    (!setups.is_empty()).then(|| setups.iter().map(command).collect::<String>() + "true")
}
