//! A worker is a child of a fork server that makes many runs in one process. [`deadheat_wire::worker`] describes its messages.
#![allow(unsafe_code)]

use crate::run::StopReason;
use crate::run::server::{LONGEST_WAIT, are_readable};
use deadheat_wire::worker::{
    MAILBOX_COMMAND_OFFSET, MAILBOX_FILE_NAME, MAILBOX_OWNED_BY_TOOL, MAILBOX_OWNED_BY_WORKER, MAILBOX_PLAN_OFFSET,
    WorkerMailbox, request,
};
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
    pending_change_flags: u32,
    /// Whether the worker makes only one run, and so keeps no snapshot.
    pub makes_one_run: bool,
    /// The id of the `Stage` (one test command with its run conditions) whose command the worker currently has.
    pub stage: u64,
    /// The hash of the worker's current command without its arguments.
    pub command_hash: u64,
}

/// The keys that select the memory snapshots from which a worker may begin a run: one of this test alone, and one that tests share.
/// [`WorkerMailbox`] has the details.
#[derive(Clone, Copy, Default)]
pub(crate) struct SnapshotKeys {
    pub own: u64,
    pub shared: u64,
}

/// How a request to a worker process has ended.
pub(crate) enum WorkerReply {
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
        let file = options.open(directory.join(MAILBOX_FILE_NAME))?;
        file.set_len(size)?;
        // A full disk must fail here, and not at a write to the mapping.
        file.write_all_at(&[0; size_of::<WorkerMailbox>()], 0)?;
        let worker = Worker {
            process: None,
            mapping: MmapOptions::new().len(MAILBOX_COMMAND_OFFSET).map_raw(&file)?,
            file,
            pending_change_flags: 0,
            makes_one_run,
            stage: 0,
            command_hash: 0,
        };
        let flags = if makes_one_run { request::SINGLE_RUN_ONLY } else { 0 };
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

    fn mailbox(&self) -> &WorkerMailbox {
        // SAFETY: a page that is mapped as long as `self` lives, and is accessed only through atomics.
        unsafe { &*self.mapping.as_ptr().cast() }
    }

    /// Sets the command (arguments and environment) of the worker's further runs. `stage` is the id of the test command that it belongs to.
    pub(crate) fn set_command(&mut self, stage: u64, command: &[u8]) -> io::Result<()> {
        if MAILBOX_COMMAND_OFFSET + command.len() > MAILBOX_PLAN_OFFSET {
            return Err(io::ErrorKind::ArgumentListTooLong.into());
        }
        self.file.write_all_at(command, MAILBOX_COMMAND_OFFSET as u64)?;
        self.mailbox().command_len.store(command.len() as u32, Relaxed);
        (self.stage, self.pending_change_flags) = (stage, self.pending_change_flags | request::COMMAND_CHANGED);
        Ok(())
    }

    /// Notes that the worker's fork server gets fresh overlays, so that the next request says that the files have changed.
    pub(crate) fn note_new_files(&mut self) {
        self.pending_change_flags |= request::OVERLAY_MAY_BE_REMOUNTED;
    }

    /// Asks the worker for a run. The encoded plan must fit into the file that the worker shares with the tool.
    pub(crate) fn request_run(&mut self, plan: &[u8], keys: SnapshotKeys, checks: bool) -> io::Result<()> {
        self.file.write_all_at(plan, MAILBOX_PLAN_OFFSET as u64)?;
        let news = std::mem::take(&mut self.pending_change_flags);
        let mailbox = self.mailbox();
        mailbox.plan_len.store(plan.len() as u32, Relaxed);
        mailbox.snapshot_key.store(keys.own, Relaxed);
        mailbox.pre_main_snapshot_key.store(keys.shared, Relaxed);
        mailbox
            .flags
            .store(news | if checks { request::VERIFY_RESTORED_MEMORY } else { 0 }, Relaxed);
        mailbox.turn.store(MAILBOX_OWNED_BY_WORKER, Release);
        futex::wake(&mailbox.turn, futex::Flags::empty(), 1)?;
        Ok(())
    }

    /// Waits for the worker process to answer a request. `stop` is called while the run goes on, and says why the run should be stopped, if
    /// it should.
    pub(crate) fn wait_for_reply(&mut self, mut stop: impl FnMut() -> Option<StopReason>) -> WorkerReply {
        let timeout = futex::Timespec {
            tv_sec: 0,
            tv_nsec: LONGEST_WAIT.subsec_nanos().into(),
        };
        let has_answered = |worker: &Worker| worker.mailbox().turn.load(Acquire) == MAILBOX_OWNED_BY_TOOL;
        while !has_answered(self) {
            let Some(process) = &self.process else {
                return WorkerReply::Lost;
            };
            let _ = futex::wait(
                &self.mailbox().turn,
                futex::Flags::empty(),
                MAILBOX_OWNED_BY_WORKER,
                Some(&timeout),
            );
            if has_answered(self) {
                break;
            }
            if let Some(reason) = stop() {
                self.kill_and_wait();
                return WorkerReply::Stopped(reason);
            }
            if are_readable([process.as_fd()], Duration::ZERO) == [true] {
                self.kill_and_wait();
            }
        }
        WorkerReply::Answered(self.mailbox().flags.load(Relaxed), self.mailbox().result.load(Relaxed))
    }

    /// Kills the worker process, and waits until it is gone.
    pub(crate) fn kill_and_wait(&mut self) {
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
        self.kill_and_wait();
    }
}
