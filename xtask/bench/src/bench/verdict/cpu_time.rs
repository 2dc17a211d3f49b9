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

use super::Fallible;

/// The wall time after which a measured command is killed.
const LIMIT: Duration = Duration::from_secs(900);
/// How long the processes that a command leaves behind may take to end after it.
const ORPHAN_LIMIT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The exit status and the times of a command that has ended.
pub struct Usage {
    pub status: ExitStatus,
    /// The user and system CPU seconds of the command and all its descendants.
    pub cpu: f64,
    pub wall: Duration,
}

/// Runs a command, waits for it and for all processes that it starts, and returns their total CPU time.
pub fn measure(command: &mut Command) -> Fallible<Usage> {
    set_child_subreaper(true)?;
    let (before, start) = (children_cpu()?, Instant::now());
    let mut child = command.stdin(Stdio::null()).spawn()?;
    let status = loop {
        match child.try_wait()? {
            Some(status) => break status,
            None if start.elapsed() > LIMIT => child.kill()?,
            None => sleep(POLL_INTERVAL),
        }
    };
    let wall = start.elapsed();
    if wall > LIMIT {
        return Err(format!("{:?} was killed after {LIMIT:?}", command.get_program()).into());
    }
    while let Ok(state) = waitpid(None, Some(WaitPidFlag::WNOHANG)) {
        if start.elapsed() > wall + ORPHAN_LIMIT {
            return Err(format!("{:?} left a process running", command.get_program()).into());
        }
        if state == WaitStatus::StillAlive {
            sleep(POLL_INTERVAL);
        }
    }
    let cpu = children_cpu()? - before;
    Ok(Usage { status, cpu, wall })
}

fn children_cpu() -> nix::Result<f64> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    Ok((usage.user_time() + usage.system_time()).num_microseconds() as f64 / 1e6)
}
