//! User plus system time of all processes of a command.
//!
//! `getrusage` counts only descendants that were waited for. This process becomes a subreaper, so that it also waits
//! for those that outlive their parents, such as a fork server or a symboliser. Commands must run one at a time.

use std::process::{Command, ExitStatus, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::prctl::set_child_subreaper;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};

use super::BenchResult;

/// The wall time after which a measured command is killed.
const MAX_COMMAND_WALL_TIME: Duration = Duration::from_secs(900);
/// How long the processes that a command leaves behind may take to end after it.
const MAX_WAIT_FOR_ORPHANS: Duration = Duration::from_secs(10);
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The exit status and the times of a command that has ended.
pub struct CommandResourceUsage {
    pub status: ExitStatus,
    /// The user and system CPU seconds of the command and all its descendants.
    pub cpu: f64,
    pub wall: Duration,
}

/// Runs a command, waits for it and for all processes that it starts, and returns their total CPU time.
pub fn run_and_measure_cpu_time(command: &mut Command) -> BenchResult<CommandResourceUsage> {
    set_child_subreaper(true)?;
    let (before, start) = (reaped_children_cpu_seconds()?, Instant::now());
    let mut child = command.stdin(Stdio::null()).spawn()?;
    let status = loop {
        match child.try_wait()? {
            Some(status) => break status,
            None if start.elapsed() > MAX_COMMAND_WALL_TIME => child.kill()?,
            None => sleep(EXIT_POLL_INTERVAL),
        }
    };
    let wall = start.elapsed();
    if wall > MAX_COMMAND_WALL_TIME {
        return Err(format!("{:?} was killed after {MAX_COMMAND_WALL_TIME:?}", command.get_program()).into());
    }
    while let Ok(state) = waitpid(None, Some(WaitPidFlag::WNOHANG)) {
        if start.elapsed() > wall + MAX_WAIT_FOR_ORPHANS {
            return Err(format!("{:?} left a process running", command.get_program()).into());
        }
        if state == WaitStatus::StillAlive {
            sleep(EXIT_POLL_INTERVAL);
        }
    }
    let cpu = reaped_children_cpu_seconds()? - before;
    Ok(CommandResourceUsage { status, cpu, wall })
}

fn reaped_children_cpu_seconds() -> nix::Result<f64> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    Ok((usage.user_time() + usage.system_time()).num_microseconds() as f64 / 1e6)
}
