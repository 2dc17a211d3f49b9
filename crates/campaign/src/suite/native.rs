//! Runs a command natively, on the real file system: to list tests, and to set up and clean up fixtures.

use crate::suite::test_case::Test;
use deadheat_confirm::harness::{Judgement, Printed, Rejection};
use deadheat_confirm::run::tied;
use deadheat_confirm::{End, Outcome, Program, StopReason};
use deadheat_report::test_result::Reason;
use std::io::{self, Read, Seek};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// CTest's default timeout.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(1500);
/// The time limit for a program to list its tests.
const LISTING_LIMIT: Duration = Duration::from_secs(60);
/// The maximum number of bytes that are read from a command's output.
const MAX_OUTPUT: u64 = 256 << 20;
const MAX_POLL: Duration = Duration::from_millis(20);

/// A command that has ended or was killed.
#[derive(Debug)]
pub struct Finished {
    /// How the command ended.
    pub end: End,
    /// The command's standard output.
    pub stdout: String,
    /// The command's standard error.
    pub stderr: String,
}

/// Runs a program until it ends or `must_stop` returns true. Daemons that it starts stay alive, and cannot block the
/// wait, because output goes to files.
pub fn run(program: &Program, must_stop: &dyn Fn() -> bool) -> io::Result<Finished> {
    let (stdout, stderr) = (tempfile::tempfile()?, tempfile::tempfile()?);
    let child = tied::supervised(&mut Command::new(&program.file))
        .arg0(&program.name)
        .args(&program.args)
        .current_dir(&program.directory)
        .env_clear()
        .envs(program.environment.iter().cloned())
        .stdin(Stdio::null())
        .stdout(stdout.try_clone()?)
        .stderr(stderr.try_clone()?)
        .spawn()?;
    Ok(Finished {
        end: wait(child, must_stop)?,
        stdout: read(stdout)?,
        stderr: read(stderr)?,
    })
}

/// Waits for a [`tied::supervised`] command that runs on the real file system, and ends it when `must_stop` returns true.
pub fn wait(mut child: Child, must_stop: &dyn Fn() -> bool) -> io::Result<End> {
    let mut poll = Duration::from_micros(500);
    let end = loop {
        if let Some(status) = child.try_wait()? {
            break status
                .code()
                .map_or(End::Signal(status.signal().unwrap_or(0)), End::Exit);
        }
        if must_stop() {
            tied::end(&mut child)?;
            break End::Stopped(StopReason::TimeLimit);
        }
        std::thread::sleep(poll);
        poll = MAX_POLL.min(poll * 3 / 2);
    };
    deadheat_confirm::run::pool::files_changed();
    Ok(end)
}

/// What a command has written to a file.
pub fn read(mut file: std::fs::File) -> io::Result<String> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.take(MAX_OUTPUT).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn judge(test: &Test, end: End, stdout: &str, stderr: &str) -> Judgement {
    let printed = Printed {
        stdout: stdout.as_bytes(),
        stderr: stderr.as_bytes(),
        is_whole: true,
    };
    test.expected.judge(end, printed)
}

/// Whether a native run of a test says that the test is skipped.
pub fn skips_itself(test: &Test, end: End, stdout: &str, stderr: &str) -> bool {
    judge(test, end, stdout, stderr) == Judgement::Skipped
}

/// Why a native run of a test fails under the test's rules, if it does.
pub fn failure(test: &Test, end: End, stdout: &str, stderr: &str) -> Option<Reason> {
    match (end, judge(test, end, stdout, stderr)) {
        (End::Stopped(_), _) => Some(Reason::TimedOut(test.timeout.unwrap_or(DEFAULT_TIMEOUT))),
        (_, Judgement::Passed | Judgement::Skipped) => None,
        (_, Judgement::Rejected(rejection)) => Some(reason_of(&rejection)),
        (End::Exit(status), _) => Outcome::Exit(status).as_harm().map(Reason::Fails),
        (End::Signal(signal), _) => Outcome::Signal { signal, address: None }.as_harm().map(Reason::Fails),
    }
}

/// Converts the reason why a harness rejected a run into the reason shown in the test's result.
pub fn reason_of(rejection: &Rejection) -> Reason {
    match rejection {
        Rejection::UnexpectedPass => Reason::UnexpectedPass,
        rejection => Reason::WrongOutput(rejection.to_string()),
    }
}

/// Runs a program with further arguments that make it list its tests. Returns its exit status and standard output.
pub fn list(program: &Program, arguments: &[&str]) -> Option<(i32, String)> {
    let mut program = program.clone();
    program.args.extend(arguments.iter().map(Into::into));
    let begun = Instant::now();
    let finished = run(&program, &|| begun.elapsed() > LISTING_LIMIT).ok()?;
    match finished.end {
        End::Exit(status) => Some((status, finished.stdout)),
        _ => None,
    }
}
