//! A worker is a child of a fork server that makes many runs in one process. [`deadheat_wire::worker`] describes its messages.
#![allow(unsafe_code)]

use crate::run::StopReason;
use crate::run::server::{LONGEST_WAIT, are_readable};
use deadheat_wire::worker::{COMMAND_AT, MAILBOX_FILE, Mailbox, PLAN_AT, TOOLS_TURN, WORKERS_TURN, request};
use memmap2::{MmapOptions, MmapRaw};
use rustix::process::{
    Pid, PidfdFlags, Signal, WaitId, WaitIdOptions, kill_process, pidfd_open, pidfd_send_signal, waitid,
};
use rustix::thread::futex;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::time::Duration;

#[derive(Debug)]
pub(crate) struct Worker {
    /// The pidfd of the worker's process. It is `None` before the process has started, and after it has been waited for.
    process: Option<OwnedFd>,
    file: File,
    mapping: MmapRaw,
    /// The flags for the next request that say whether the command or the files have changed.
    news: u32,
    /// Whether the worker makes only one run, and so keeps no snapshot.
    pub makes_one_run: bool,
    /// The number of the stage whose command the worker currently has.
    pub stage: u64,
    /// The hash of the worker's current command without its arguments.
    pub digest: u64,
}

/// The keys of the snapshots from which a run may begin, as the [`Mailbox`] describes them.
#[derive(Clone, Copy, Default)]
pub(crate) struct Keys {
    pub own: u64,
    pub shared: u64,
}

/// How a request to a worker process has ended.
pub(crate) enum Reply {
    /// The worker has answered with these flags of [`deadheat_wire::worker::answer`], and this result.
    Answered(u32, u64),
    /// The worker was killed for this reason.
    Stopped(StopReason),
    /// The worker has died without answering.
    Lost,
}

impl Worker {
    /// Prepares a worker: creates the file that it shares with the tool, with `size` bytes, in the directory of its runs.
    pub(crate) fn new(directory: &Path, size: u64, makes_one_run: bool) -> io::Result<Worker> {
        let mut options = File::options();
        options.read(true).write(true).create(true).truncate(true);
        let file = options.open(directory.join(MAILBOX_FILE))?;
        file.set_len(size)?;
        // A full disk must fail here, and not at a write to the mapping.
        file.write_all_at(&[0; size_of::<Mailbox>()], 0)?;
        let worker = Worker {
            process: None,
            mapping: MmapOptions::new().len(COMMAND_AT).map_raw(&file)?,
            file,
            news: 0,
            makes_one_run,
            stage: 0,
            digest: 0,
        };
        let flags = if makes_one_run { request::ONE_RUN } else { 0 };
        worker.mailbox().flags.store(flags, Relaxed);
        Ok(worker)
    }

    /// Takes ownership of the process that a fork server has started for this worker.
    pub(crate) fn adopt(&mut self, pid: i32) -> io::Result<()> {
        let pid = Pid::from_raw(pid.max(0)).ok_or(io::ErrorKind::OutOfMemory)?;
        let process = pidfd_open(pid, PidfdFlags::empty()).inspect_err(|_| {
            let _ = kill_process(pid, Signal::KILL);
            let _ = waitid(WaitId::Pid(pid), WaitIdOptions::EXITED);
        });
        self.process = Some(process?);
        Ok(())
    }

    fn mailbox(&self) -> &Mailbox {
        // SAFETY: a page that is mapped as long as `self` lives, and is accessed only through atomics.
        unsafe { &*self.mapping.as_ptr().cast() }
    }

    /// Sets the command (arguments and environment) of the worker's further runs to that of the stage numbered `stage`.
    pub(crate) fn set_command(&mut self, stage: u64, command: &[u8]) -> io::Result<()> {
        if COMMAND_AT + command.len() > PLAN_AT {
            return Err(io::ErrorKind::ArgumentListTooLong.into());
        }
        self.file.write_all_at(command, COMMAND_AT as u64)?;
        self.mailbox().command_len.store(command.len() as u32, Relaxed);
        (self.stage, self.news) = (stage, self.news | request::NEW_COMMAND);
        Ok(())
    }

    /// Notes that the worker's fork server gets fresh overlays, so that the next request says that the files have changed.
    pub(crate) fn note_new_files(&mut self) {
        self.news |= request::NEW_FILES;
    }

    /// Asks the worker for a run. The encoded plan must fit into the file that the worker shares with the tool.
    pub(crate) fn ask(&mut self, plan: &[u8], keys: Keys, checks: bool) -> io::Result<()> {
        self.file.write_all_at(plan, PLAN_AT as u64)?;
        let news = std::mem::take(&mut self.news);
        let mailbox = self.mailbox();
        mailbox.plan_len.store(plan.len() as u32, Relaxed);
        mailbox.key.store(keys.own, Relaxed);
        mailbox.shared_key.store(keys.shared, Relaxed);
        mailbox
            .flags
            .store(news | if checks { request::CHECK } else { 0 }, Relaxed);
        mailbox.turn.store(WORKERS_TURN, Release);
        futex::wake(&mailbox.turn, futex::Flags::empty(), 1)?;
        Ok(())
    }

    /// Waits for the answer. `stop` is called while the run goes on, and says why it should be stopped, if it should.
    pub(crate) fn wait(&mut self, mut stop: impl FnMut() -> Option<StopReason>) -> Reply {
        let timeout = futex::Timespec {
            tv_sec: 0,
            tv_nsec: LONGEST_WAIT.subsec_nanos().into(),
        };
        let has_answered = |worker: &Worker| worker.mailbox().turn.load(Acquire) == TOOLS_TURN;
        while !has_answered(self) {
            let Some(process) = &self.process else {
                return Reply::Lost;
            };
            let _ = futex::wait(
                &self.mailbox().turn,
                futex::Flags::empty(),
                WORKERS_TURN,
                Some(&timeout),
            );
            if has_answered(self) {
                break;
            }
            if let Some(reason) = stop() {
                self.end();
                return Reply::Stopped(reason);
            }
            if are_readable([process.as_fd()], Duration::ZERO) == [true] {
                self.end();
            }
        }
        Reply::Answered(self.mailbox().flags.load(Relaxed), self.mailbox().result.load(Relaxed))
    }

    /// Ends the process, and waits until it is gone.
    pub(crate) fn end(&mut self) {
        if let Some(process) = self.process.take() {
            let _ = pidfd_send_signal(&process, Signal::KILL);
            while are_readable([process.as_fd()], LONGEST_WAIT) != [true] {}
            // The worker of a checkpoint is a child of the server instead.
            let _ = waitid(WaitId::PidFd(process.as_fd()), WaitIdOptions::EXITED);
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.end();
    }
}
