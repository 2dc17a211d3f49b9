//! Helper processes that must not outlive the tool.
#![allow(unsafe_code)]

use std::os::unix::process::CommandExt;
use std::process::Command;

/// Has the command's process killed when the thread that starts it ends, however it ends. That thread must wait for it.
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

/// Gives the command's process this soft limit of `RLIMIT_LOCKS`, if the hard limit allows it
/// ([`deadheat_wire::invocation::Mark`]).
pub fn mark(command: &mut Command, limit: u64) -> &mut Command {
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
