//! Runs "in place": a [worker](crate::run::worker) makes them one after another in one reused process. This changes only the cost of a run.

mod checking;
mod from_start;
pub(super) mod state;

pub use checking::{ReusedProcessMismatch, reused_process_mismatch, take_one_off_mismatch_count};
pub use state::why_worker_reuse_is_unavailable;

use super::place::unusual_stack;
use super::{Begin, End, Run, RunError, Stage, StopReason};
use crate::run::output::Growing;
use crate::run::prepared::Prepared;
use crate::run::server::{READY, Server};
use crate::run::worker::{SnapshotKeys, Worker, WorkerReply};
use deadheat_wire::plan::Plan;
use deadheat_wire::worker::{MAILBOX_PLAN_OFFSET, answer};
use state::{
    LACKS_DIRTY_PAGE_TRACKING, LACKS_SYSCALL_USER_DISPATCH, WORKER_REUSE_MODE, WorkerReuseMode, WorkerRunAttempt,
};
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

/// Runs are made in place (in a reused worker process) while at most 1/N of them are abandoned. Workers are reused while at most 1/N of the
/// runs end their worker.
const MIN_RUNS_PER_WORKER_FAILURE: u64 = 8;

impl Stage {
    /// The number of runs that were made in place, that is, in a reused worker process.
    pub fn runs_in_reused_worker(&self) -> u64 {
        self.serving.in_place.made.load(Relaxed)
    }

    /// Gives each further run a process of its own, with kernel threads.
    pub fn keep_kernel_threads(&self) {
        self.serving.in_place.is_off.store(true, Relaxed);
    }

    pub(super) fn can_run_in_reused_worker(&self, plan: &Plan, begin: Begin) -> bool {
        let so_far = &self.serving.in_place;
        begin != Begin::Fresh
            && *WORKER_REUSE_MODE != WorkerReuseMode::Off
            && !so_far.is_off.load(Relaxed)
            && !LACKS_SYSCALL_USER_DISPATCH.load(Relaxed)
            && reused_process_mismatch().is_none()
            && self.serves()
            && plan.version == deadheat_wire::VERSION
            && plan.symbolic.is_none()
            && so_far.abandoned.load(Relaxed) <= so_far.made.load(Relaxed) / MIN_RUNS_PER_WORKER_FAILURE
    }

    /// Makes the run in place, in a reused worker process. Returns `None` if the run must be made in another way.
    pub(super) fn by_worker(&self, plan: &Plan, begin: Begin) -> Result<Option<Run>, RunError> {
        let lacks_snapshot = begin == Begin::Anywhere && self.serving.in_place.lacks_snapshot.load(Relaxed);
        let is_pytest = self.program.python_test().is_some();
        let needs_checkpoint = || (is_pytest || lacks_snapshot) && self.checkpoints.may_benefit_from_checkpoints();
        let in_place = || {
            let mut run = None;
            if self.can_run_in_reused_worker(plan, begin) && needs_checkpoint() {
                run = self.by_checkpoint(plan, Some(begin))?;
            }
            if run.is_none() && self.can_run_in_reused_worker(plan, begin) && !needs_checkpoint() {
                run = self.run_in_fork_server_worker(plan, begin)?;
            }
            Ok(run)
        };
        let run = in_place()?;
        self.host.in_place.count_run(|| match (&run, begin) {
            (Some(_), _) => "in place".into(),
            (None, Begin::Fresh) => "repeated in a fresh process".into(),
            (None, _) => "in another process".into(),
        });
        let repeat = || match is_pytest && needs_checkpoint() {
            true => self.by_checkpoint(plan, None),
            false => self.by_server(plan),
        };
        run.map(|run| {
            checking::cross_check_in_fresh_process(run, &self.program, &self.serving.in_place, repeat, in_place)
        })
        .transpose()
    }

    /// Starts a worker process from a fork server or its checkpoint. `command` holds the arguments and the environment.
    pub(super) fn start_worker_process(&self, server: &Server, place: &Prepared, command: &[u8]) -> io::Result<Worker> {
        let so_far = &self.serving.in_place;
        let makes_one_run =
            so_far.runs_that_ended_worker.load(Relaxed) > 1 + so_far.made.load(Relaxed) / MIN_RUNS_PER_WORKER_FAILURE;
        let mut worker = Worker::new(&place.directory, self.scratch.record_size, makes_one_run)?;
        server.start_worker(&mut worker, &place.directory, command)?;
        let begun = Instant::now();
        match worker.wait_for_reply(|| (begun.elapsed() > READY).then_some(StopReason::TimeLimit)) {
            WorkerReply::Answered(flags, _) if flags & answer::PROCESS_REUSE_UNSUPPORTED != 0 => {
                LACKS_SYSCALL_USER_DISPATCH.store(true, Relaxed);
                Err(io::ErrorKind::Unsupported.into())
            }
            WorkerReply::Answered(flags, _) => {
                LACKS_DIRTY_PAGE_TRACKING.fetch_or(flags & answer::SNAPSHOT_IMPOSSIBLE != 0 && !makes_one_run, Relaxed);
                Ok(worker)
            }
            _ => Err(io::ErrorKind::BrokenPipe.into()),
        }
    }

    /// Asks a worker process for a run that begins from a snapshot with one of these keys.
    pub(super) fn request_run_from_worker(
        &self,
        worker: &mut Worker,
        plan: &Plan,
        keys: SnapshotKeys,
    ) -> io::Result<()> {
        let encoded = match unusual_stack() {
            None => plan.encode(),
            stack_limit => Plan {
                stack_limit,
                ..plan.clone()
            }
            .encode(),
        };
        if (MAILBOX_PLAN_OFFSET + encoded.len()) as u64 > self.scratch.record_size {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        worker.request_run(&encoded, keys, *WORKER_REUSE_MODE == WorkerReuseMode::Check)
    }

    /// Counts a request that did not reach a worker process as abandoned, and returns an attempt without a run.
    pub(super) fn record_failed_worker_request(&self) -> WorkerRunAttempt {
        self.serving.in_place.abandoned.fetch_add(1, Relaxed);
        WorkerRunAttempt {
            run: None,
            flags: answer::WORKER_WILL_EXIT | answer::MAY_HAVE_EXTERNAL_EFFECTS,
        }
    }

    /// Waits for the run that a worker process was asked to make, reads its result, and updates the statistics on reused workers.
    pub(super) fn wait_for_worker_run(
        &self,
        worker: &mut Worker,
        place: &Prepared,
        plan: &Plan,
    ) -> Result<WorkerRunAttempt, RunError> {
        let (begun, so_far) = (Instant::now(), &self.serving.in_place);
        let mut outputs = place.outputs();
        let reply = worker.wait_for_reply(|| {
            outputs.iter_mut().for_each(Growing::trim);
            self.reason_to_stop(begun)
        });
        let elapsed = begun.elapsed();
        let (flags, result, stopped) = match reply {
            WorkerReply::Answered(flags, result) => (flags, result, None),
            WorkerReply::Stopped(reason) => (
                answer::WORKER_WILL_EXIT | answer::MAY_HAVE_EXTERNAL_EFFECTS,
                0,
                Some(reason),
            ),
            WorkerReply::Lost => (
                answer::WORKER_WILL_EXIT | answer::MAY_HAVE_EXTERNAL_EFFECTS | answer::RUN_NEEDS_OWN_PROCESS,
                u64::MAX,
                None,
            ),
        };
        let mut attempt = WorkerRunAttempt { run: None, flags };
        if attempt.has_any_flag(answer::WORKER_WILL_EXIT) {
            worker.kill_and_wait();
            so_far
                .runs_that_ended_worker
                .fetch_add((!worker.makes_one_run).into(), Relaxed);
            self.host
                .in_place
                .count_run(|| match attempt.has_any_flag(answer::RUN_NEEDS_OWN_PROCESS) {
                    true => format!("abandoned at system call {}", result as i64),
                    false => "that ended their worker".into(),
                });
        }
        if attempt.has_any_flag(answer::SNAPSHOT_IMPOSSIBLE) {
            self.host.in_place.count_run(|| "that left no snapshot".into());
        }
        if attempt.has_any_flag(answer::MEMORY_DIFFERS_FROM_SNAPSHOT) {
            return Err(RunError::InPlace(format!("its memory at {result:#x}")));
        }
        let is_lost = attempt.has_any_flag(answer::RUN_NEEDS_OWN_PROCESS)
            && !attempt.has_any_flag(answer::MAY_NEED_ARGS_BEFORE_MAIN);
        so_far.abandoned.fetch_add(is_lost.into(), Relaxed);
        if !attempt.has_any_flag(answer::RUN_NEEDS_OWN_PROCESS | answer::START_UP_NEVER_FINISHED) {
            let end = End::of(ExitStatus::from_raw(result as i32), stopped);
            attempt.run = Some(self.conclude(place, Some(plan), end, elapsed, outputs)?);
            so_far.made.fetch_add(1, Relaxed);
        }
        Ok(attempt)
    }
}
