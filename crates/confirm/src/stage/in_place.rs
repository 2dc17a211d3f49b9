//! Runs "in place": a [worker](crate::run::worker) makes them one after another in one reused process. This changes only the cost of a run.

mod checking;
mod from_start;
pub(super) mod state;

pub use checking::{Difference, difference, take_isolated_differences};
pub use state::obstacle;

use super::place::unusual_stack;
use super::{Begin, End, Run, RunError, Stage, StopReason};
use crate::run::output::Growing;
use crate::run::prepared::Prepared;
use crate::run::server::{READY, Server};
use crate::run::worker::{Keys, Reply, Worker};
use deadheat_wire::plan::Plan;
use deadheat_wire::worker::{PLAN_AT, answer};
use state::{Attempt, CANNOT_RESTORE, IS_UNSUPPORTED, SETTING, Setting};
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

/// Runs are made in place (in a reused worker process) while at most 1/N of them are abandoned. Workers are reused while at most 1/N of the
/// runs end their worker.
const RUNS_PER_LOSS: u64 = 8;

impl Stage {
    /// The number of runs that were made in place, that is, in a reused worker process.
    pub fn made_in_place(&self) -> u64 {
        self.serving.in_place.made.load(Relaxed)
    }

    /// Gives each further run a process of its own, with kernel threads.
    pub fn keep_kernel_threads(&self) {
        self.serving.in_place.is_off.store(true, Relaxed);
    }

    pub(super) fn may_run_in_place(&self, plan: &Plan, begin: Begin) -> bool {
        let so_far = &self.serving.in_place;
        begin != Begin::Fresh
            && *SETTING != Setting::Off
            && !so_far.is_off.load(Relaxed)
            && !IS_UNSUPPORTED.load(Relaxed)
            && difference().is_none()
            && self.serves()
            && plan.version == deadheat_wire::VERSION
            && plan.symbolic.is_none()
            && so_far.abandoned.load(Relaxed) <= so_far.made.load(Relaxed) / RUNS_PER_LOSS
    }

    /// Makes the run in place, in a reused worker process. Returns `None` if the run must be made in another way.
    pub(super) fn by_worker(&self, plan: &Plan, begin: Begin) -> Result<Option<Run>, RunError> {
        let lacks_snapshot = begin == Begin::Anywhere && self.serving.in_place.lacks_snapshot.load(Relaxed);
        let is_pytest = self.program.python_test().is_some();
        let needs_checkpoint = || (is_pytest || lacks_snapshot) && self.checkpoints.may_pay();
        let in_place = || {
            let mut run = None;
            if self.may_run_in_place(plan, begin) && needs_checkpoint() {
                run = self.by_checkpoint(plan, Some(begin))?;
            }
            if run.is_none() && self.may_run_in_place(plan, begin) && !needs_checkpoint() {
                run = self.by_servers_worker(plan, begin)?;
            }
            Ok(run)
        };
        let run = in_place()?;
        self.host.in_place.add(|| match (&run, begin) {
            (Some(_), _) => "in place".into(),
            (None, Begin::Fresh) => "repeated in a fresh process".into(),
            (None, _) => "in another process".into(),
        });
        let repeat = || match is_pytest && needs_checkpoint() {
            true => self.by_checkpoint(plan, None),
            false => self.by_server(plan),
        };
        run.map(|run| checking::checked(run, &self.program, &self.serving.in_place, repeat, in_place))
            .transpose()
    }

    /// Starts a worker process from a fork server or its checkpoint. `command` holds the arguments and the environment.
    pub(super) fn new_worker(&self, server: &Server, place: &Prepared, command: &[u8]) -> io::Result<Worker> {
        let so_far = &self.serving.in_place;
        let makes_one_run = so_far.spent.load(Relaxed) > 1 + so_far.made.load(Relaxed) / RUNS_PER_LOSS;
        let mut worker = Worker::new(&place.directory, self.scratch.record_size, makes_one_run)?;
        server.start_worker(&mut worker, &place.directory, command)?;
        let begun = Instant::now();
        match worker.wait(|| (begun.elapsed() > READY).then_some(StopReason::TimeLimit)) {
            Reply::Answered(flags, _) if flags & answer::UNSUPPORTED != 0 => {
                IS_UNSUPPORTED.store(true, Relaxed);
                Err(io::ErrorKind::Unsupported.into())
            }
            Reply::Answered(flags, _) => {
                CANNOT_RESTORE.fetch_or(flags & answer::NO_SNAPSHOT != 0 && !makes_one_run, Relaxed);
                Ok(worker)
            }
            _ => Err(io::ErrorKind::BrokenPipe.into()),
        }
    }

    /// Asks a worker process for a run that begins from a snapshot with one of these keys.
    pub(super) fn ask_worker(&self, worker: &mut Worker, plan: &Plan, keys: Keys) -> io::Result<()> {
        let encoded = match unusual_stack() {
            None => plan.encode(),
            stack_limit => Plan {
                stack_limit,
                ..plan.clone()
            }
            .encode(),
        };
        if (PLAN_AT + encoded.len()) as u64 > self.scratch.record_size {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        worker.ask(&encoded, keys, *SETTING == Setting::Check)
    }

    /// Counts a request that did not reach a worker process as abandoned, and returns an attempt without a run.
    pub(super) fn failed_attempt(&self) -> Attempt {
        self.serving.in_place.abandoned.fetch_add(1, Relaxed);
        Attempt {
            run: None,
            flags: answer::SPENT | answer::OUTSIDE,
        }
    }

    /// Waits for the run that a worker was asked for.
    pub(super) fn await_worker(&self, worker: &mut Worker, place: &Prepared, plan: &Plan) -> Result<Attempt, RunError> {
        let (begun, so_far) = (Instant::now(), &self.serving.in_place);
        let mut outputs = place.outputs();
        let reply = worker.wait(|| {
            outputs.iter_mut().for_each(Growing::trim);
            self.reason_to_stop(begun)
        });
        let elapsed = begun.elapsed();
        let (flags, result, stopped) = match reply {
            Reply::Answered(flags, result) => (flags, result, None),
            Reply::Stopped(reason) => (answer::SPENT | answer::OUTSIDE, 0, Some(reason)),
            Reply::Lost => (answer::SPENT | answer::OUTSIDE | answer::ABANDONED, u64::MAX, None),
        };
        let mut attempt = Attempt { run: None, flags };
        if attempt.has(answer::SPENT) {
            worker.end();
            so_far.spent.fetch_add((!worker.makes_one_run).into(), Relaxed);
            self.host.in_place.add(|| match attempt.has(answer::ABANDONED) {
                true => format!("abandoned at system call {}", result as i64),
                false => "that ended their worker".into(),
            });
        }
        if attempt.has(answer::NO_SNAPSHOT) {
            self.host.in_place.add(|| "that left no snapshot".into());
        }
        if attempt.has(answer::DIFFERS) {
            return Err(RunError::InPlace(format!("its memory at {result:#x}")));
        }
        let is_lost = attempt.has(answer::ABANDONED) && !attempt.has(answer::NEEDS_ARGUMENTS);
        so_far.abandoned.fetch_add(is_lost.into(), Relaxed);
        if !attempt.has(answer::ABANDONED | answer::NO_START_UP) {
            let end = End::of(ExitStatus::from_raw(result as i32), stopped);
            attempt.run = Some(self.conclude(place, Some(plan), end, elapsed, outputs)?);
            so_far.made.fetch_add(1, Relaxed);
        }
        Ok(attempt)
    }
}
