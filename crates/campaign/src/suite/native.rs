//! Runs a command natively, on the real file system: to list tests, and to set up and clean up fixtures.

use crate::suite::test_case::SuiteTest;
use deadheat_confirm::harness::{CapturedOutput, HarnessRejection, Judgement};
use deadheat_confirm::run::tied;
use deadheat_confirm::{End, Outcome, Program, StopReason};
use deadheat_report::test_result::TestStatusReason;
use std::io::{self, Read, Seek};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The time limit of a native run of a test that has no timeout of its own. It is CTest's default.
pub const DEFAULT_TEST_TIMEOUT: Duration = Duration::from_secs(1500);
/// The time limit for a program to list its tests.
const TEST_LISTING_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum number of bytes that are read from a command's output.
const MAX_OUTPUT_BYTES: u64 = 256 << 20;
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A command that has ended or was killed.
#[derive(Debug)]
pub struct FinishedCommand {
    /// How the command ended.
    pub end: End,
    /// The command's standard output.
    pub stdout: String,
    /// The command's standard error.
    pub stderr: String,
}

/// Runs a program until it ends or `must_stop` returns true. Daemons that it starts stay alive, and cannot block the
/// wait, because output goes to files.
pub fn run_and_capture_output(program: &Program, must_stop: &dyn Fn() -> bool) -> io::Result<FinishedCommand> {
    let (stdout, stderr) = (tempfile::tempfile()?, tempfile::tempfile()?);
    let child = tied::run_under_supervisor(&mut Command::new(&program.file))
        .arg0(&program.name)
        .args(&program.args)
        .current_dir(&program.directory)
        .env_clear()
        .envs(program.environment.iter().cloned())
        .stdin(Stdio::null())
        .stdout(stdout.try_clone()?)
        .stderr(stderr.try_clone()?)
        .spawn()?;
    Ok(FinishedCommand {
        end: wait_or_kill(child, must_stop)?,
        stdout: read_output_file(stdout)?,
        stderr: read_output_file(stderr)?,
    })
}

/// Waits for a [`tied::run_under_supervisor`] command that runs on the real file system, and ends it when `must_stop` returns true.
pub fn wait_or_kill(mut child: Child, must_stop: &dyn Fn() -> bool) -> io::Result<End> {
    let mut poll = Duration::from_micros(500);
    let end = loop {
        if let Some(status) = child.try_wait()? {
            break status
                .code()
                .map_or(End::Signal(status.signal().unwrap_or(0)), End::Exit);
        }
        if must_stop() {
            tied::terminate_supervised_command(&mut child)?;
            break End::Stopped(StopReason::TimeLimit);
        }
        std::thread::sleep(poll);
        poll = MAX_POLL_INTERVAL.min(poll * 3 / 2);
    };
    deadheat_confirm::run::pool::files_changed();
    Ok(end)
}

/// Reads, from its beginning, the file to which a command has written its output.
pub fn read_output_file(mut file: std::fs::File) -> io::Result<String> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.take(MAX_OUTPUT_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn judge_test_run(test: &SuiteTest, end: End, stdout: &str, stderr: &str) -> Judgement {
    let printed = CapturedOutput {
        stdout: stdout.as_bytes(),
        stderr: stderr.as_bytes(),
        is_whole: true,
    };
    test.pass_rules.judge_run(end, printed)
}

/// Whether a native run of a test says that the test is skipped.
pub fn did_test_skip_itself(test: &SuiteTest, end: End, stdout: &str, stderr: &str) -> bool {
    judge_test_run(test, end, stdout, stderr) == Judgement::Skipped
}

/// Why a native run of a test fails under the test's rules, if it does.
pub fn failure_reason(test: &SuiteTest, end: End, stdout: &str, stderr: &str) -> Option<TestStatusReason> {
    match (end, judge_test_run(test, end, stdout, stderr)) {
        (End::Stopped(_), _) => Some(TestStatusReason::TimedOut(test.timeout.unwrap_or(DEFAULT_TEST_TIMEOUT))),
        (_, Judgement::Passed | Judgement::Skipped) => None,
        (_, Judgement::Rejected(rejection)) => Some(reason_for_rejection(&rejection)),
        (End::Exit(status), _) => Outcome::Exit(status).as_harm().map(TestStatusReason::Fails),
        (End::Signal(signal), _) => Outcome::Signal { signal, address: None }
            .as_harm()
            .map(TestStatusReason::Fails),
    }
}

/// Converts the reason why a harness rejected a run into the reason shown in the test's result.
pub fn reason_for_rejection(rejection: &HarnessRejection) -> TestStatusReason {
    match rejection {
        HarnessRejection::UnexpectedPass => TestStatusReason::UnexpectedPass,
        rejection => TestStatusReason::WrongOutput(rejection.to_string()),
    }
}

/// Runs a program with further arguments that make it list its tests. Returns its exit status and standard output.
pub fn list(program: &Program, arguments: &[&str]) -> Option<(i32, String)> {
    let mut program = program.clone();
    program.args.extend(arguments.iter().map(Into::into));
    let begun = Instant::now();
    let finished = run_and_capture_output(&program, &|| begun.elapsed() > TEST_LISTING_TIMEOUT).ok()?;
    match finished.end {
        End::Exit(status) => Some((status, finished.stdout)),
        _ => None,
    }
}
