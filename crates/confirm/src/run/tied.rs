//! Ends child processes and removes temporary directories when deadheat exits or is killed.
#![allow(unsafe_code)]

use super::processes;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The time that a command has to end by itself after SIGTERM.
const SIGTERM_GRACE_PERIOD: Duration = Duration::from_secs(1);
/// A shell script that waits for the end of its input, and then removes the directory `$1`. A second attempt removes what dying processes
/// have written meanwhile.
const REMOVE_DIRECTORY_SCRIPT: &str = r#"read line; rm -rf "$1"; sleep 1; rm -rf "$1""#;

/// A process that removes a directory if the tool is killed before this is dropped.
#[derive(Debug)]
pub struct Janitor(Option<Child>);

impl Janitor {
    /// Starts the process that removes `directory` if the tool is killed. If no shell can be started, the directory just stays behind.
    pub fn of(directory: &Path) -> Janitor {
        let start = |directory| {
            let mut shell = Command::new("/bin/sh");
            shell
                .args(["-c", REMOVE_DIRECTORY_SCRIPT, "sh"])
                .arg(directory)
                .current_dir("/");
            shell.env_clear().env("PATH", "/usr/bin:/bin").process_group(0);
            shell
                .stdin(Stdio::piped())
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
        };
        Janitor(std::path::absolute(directory).and_then(start).ok())
    }
}

impl Drop for Janitor {
    fn drop(&mut self) {
        if let Some(shell) = &mut self.0 {
            // It may have ended already.
            let _ = shell.kill().and_then(|()| shell.wait());
        }
    }
}

/// Makes the command start below a supervisor process, which kills all its descendants if the starting thread ends first. That thread must
/// wait for the supervisor. Daemons stay alive if the command exits by itself.
pub fn run_under_supervisor(command: &mut Command) -> &mut Command {
    // SAFETY: only system calls on plain values, which are safe between fork and exec.
    unsafe { command.pre_exec(|| processes::supervise(true)) }
}

/// Ends a [`run_under_supervisor`] command and all that descends from it.
pub fn terminate_supervised_command(supervisor: &mut Child) -> std::io::Result<()> {
    let (begun, id) = (Instant::now(), supervisor.id());
    // While it is stopped, it cannot exit with the command and leave the other processes without a parent.
    processes::signal(id, libc::SIGSTOP);
    processes::end(id, libc::SIGTERM);
    let is_alive = |process: &u32| Path::new(&format!("/proc/{process}/cwd")).exists();
    while begun.elapsed() < SIGTERM_GRACE_PERIOD && processes::descendants(id).iter().any(is_alive) {
        std::thread::sleep(Duration::from_millis(5));
    }
    processes::signal(id, processes::TOOL_ENDED);
    processes::signal(id, libc::SIGCONT);
    supervisor.wait().map(drop)
}

/// Whether a process belongs to a [`run_under_supervisor`] command, and has not ended.
pub fn is_running_under_supervisor(supervisor: u32, process: u32) -> bool {
    processes::descendants(supervisor).contains(&process) && Path::new(&format!("/proc/{process}/cwd")).exists()
}

/// Kills a process and all that descends from it.
pub fn kill_process_tree(process: u32) {
    processes::signal(process, libc::SIGSTOP);
    let descendants = processes::descendants(process);
    for doomed in descendants.into_iter().chain([process]) {
        processes::signal(doomed, libc::SIGKILL);
    }
}

/// Makes the kernel kill the command's process when the thread that starts it ends, for any reason. That thread must wait for the process.
pub fn tie_to_this_thread(command: &mut Command) -> &mut Command {
    let tool = std::process::id();
    // SAFETY: only system calls on plain values, which are safe between fork and exec.
    unsafe {
        command.pre_exec(move || {
            libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
            if libc::getppid() as u32 != tool {
                libc::_exit(1);
            }
            Ok(())
        })
    }
}

/// Marks the command's process by giving it this soft limit of `RLIMIT_LOCKS`, if the hard limit allows it. Descendants inherit the limit,
/// and the runtime reads it as a [`deadheat_wire::invocation::Mark`].
pub fn set_soft_rlimit_locks(command: &mut Command, limit: u64) -> &mut Command {
    // SAFETY: only system calls on a buffer of ours, which are safe between fork and exec.
    unsafe {
        command.pre_exec(move || {
            let mut limits = libc::rlimit {
                rlim_cur: 0,
                rlim_max: 0,
            };
            libc::getrlimit(libc::RLIMIT_LOCKS, &mut limits);
            limits.rlim_cur = limit;
            libc::setrlimit(libc::RLIMIT_LOCKS, &limits);
            Ok(())
        })
    }
}
