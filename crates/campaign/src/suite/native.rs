//! Runs a command natively, on the real file system: to list tests, and to set up and clean up fixtures.

use deadheat_confirm::{End, Program, StopReason};
use std::io::{self, Read, Seek};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// The limit for a program to list its tests.
const LISTING_LIMIT: Duration = Duration::from_secs(60);
/// Output beyond this size is not read.
const MAX_OUTPUT: u64 = 256 << 20;
const MAX_POLL: Duration = Duration::from_millis(20);

/// A command that has ended or was killed.
#[derive(Debug)]
pub struct Finished {
    /// How it ended.
    pub end: End,
    /// Its standard output.
    pub stdout: String,
    /// Its standard error.
    pub stderr: String,
}

/// Runs a program until it ends or `must_stop` returns true. Daemons that it starts stay alive, and cannot block the
/// wait, because output goes to files.
pub fn run(program: &Program, must_stop: &dyn Fn() -> bool) -> io::Result<Finished> {
    let (stdout, stderr) = (tempfile::tempfile()?, tempfile::tempfile()?);
    let mut child = Command::new(&program.file)
        .arg0(&program.name)
        .args(&program.args)
        .current_dir(&program.directory)
        .env_clear()
        .envs(program.environment.iter().cloned())
        .stdin(Stdio::null())
        .stdout(stdout.try_clone()?)
        .stderr(stderr.try_clone()?)
        .spawn()?;
    let mut poll = Duration::from_micros(500);
    let end = loop {
        if let Some(status) = child.try_wait()? {
            break status
                .code()
                .map_or(End::Signal(status.signal().unwrap_or(0)), End::Exit);
        }
        if must_stop() {
            child.kill()?;
            child.wait()?;
            break End::Stopped(StopReason::TimeLimit);
        }
        std::thread::sleep(poll);
        poll = MAX_POLL.min(poll * 3 / 2);
    };
    deadheat_confirm::run::pool::files_changed();
    let read = |mut file: std::fs::File| -> io::Result<String> {
        let mut bytes = Vec::new();
        file.rewind()?;
        file.take(MAX_OUTPUT).read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    };
    Ok(Finished {
        end,
        stdout: read(stdout)?,
        stderr: read(stderr)?,
    })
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
