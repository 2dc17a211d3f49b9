//! Runs that are forked at the end of the program's single-threaded start-up, so that a long start-up is paid for once.
//!
//! A checkpoint is a run of a server that has gone through the start-up under one [`start_up_plan`] and then serves itself,
//! so there is one for each kind of mode in use. Its server goes back to the host when it ends.
//! Its runs are forked, or made in place by its worker. They use its own directory, which is reset before each. The other side is
//! `runtime::serve::checkpoint`.
//!
//! Checkpoints are given up, and runs start from scratch again, when the start-up is short, writes files or leaves state
//! that cannot be forked, when runs keep changing files, and when a repetition from scratch differs from its forked run.

use super::in_place::state::WorkerRunAttempt;
use super::serving::Hired;
use super::{Begin, End, Host, Prepared, Run, RunError, Stage};
use crate::run::output::Growing;
use crate::run::pool::max_idle_servers;
use crate::run::server::Served;
use crate::run::worker::{SnapshotKeys, Worker};
use deadheat_wire::channel::HEADER_SIZE;
use deadheat_wire::plan::Plan;
use deadheat_wire::server::{CHECKPOINT_MAGIC, NOTE_FILE, SOCKET_FILE, set_up_plan, start_up_plan};
use deadheat_wire::worker::answer;
use std::collections::VecDeque;
use std::fs::File;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hasher};
use std::io;
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixListener;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

/// A start-up that takes less processor time than this is not worth a checkpoint.
const MIN_START_UP_FOR_CHECKPOINT: Duration = Duration::from_millis(2);
/// The maximum number of idle checkpoints, each of which holds the memory of its start-up.
const MAX_IDLE_CHECKPOINTS: usize = 8;
/// The maximum number of idle checkpoints that the tests of a pytest suite share. Those tests need every kind of checkpoint.
const MAX_IDLE_PYTEST_CHECKPOINTS: usize = 32;
/// The maximum number of bytes that a program's start-up may write to its standard output or to its standard error and still get a
/// checkpoint.
const MAX_START_UP_OUTPUT_BYTES: u64 = 1 << 20;
/// Checkpoints are disabled once the number lost to changed files exceeds the number of reuses by more than this.
const MAX_INVALIDATIONS_BEYOND_REUSES: u64 = 2;
/// The number of recent forked runs that are remembered for comparison with their repetitions from scratch.
const MAX_REMEMBERED_FORKED_RUNS: usize = 256;

/// What all runs that are forked from one checkpoint have in common: the plan under which the start-up ran, and the number of instrumented
/// modules known at that time.
type CheckpointKey = (Plan, usize);

/// A program that is paused before it starts its first thread, with the contents that its record file and outputs had then.
struct Checkpoint {
    worker: Option<Worker>,
    /// The fork server that runs the checkpoint, with its files. This is `None` only while the checkpoint is dropped.
    hired: Option<Hired>,
    host: Weak<Host>,
    key: CheckpointKey,
    header: Vec<u8>,
    outputs: [Vec<u8>; 2],
    start_up: Duration,
}

#[derive(Default)]
struct CheckpointPool {
    is_enabled: bool,
    /// The duration of the shortest controlled run from scratch, which is an upper bound on the duration of the start-up.
    shortest_run: Option<Duration>,
    /// The idle checkpoints, with the least recently used first.
    idle: Vec<Checkpoint>,
    /// The keys of the checkpoints that are starting or are making a run.
    busy: Vec<CheckpointKey>,
    /// Whether the last run took longer than a start-up. If so, starting another checkpoint is better than waiting for a busy one.
    runs_are_long: bool,
    forked: u64,
    reused: u64,
    lost: u64,
    /// The hashes of the plans of the latest forked runs, each with how the run ended and the hash of its schedule.
    recent: VecDeque<(u64, End, Option<u64>)>,
}

/// The checkpoints of a program: processes that are paused at the end of its start-up, and from which runs are forked.
#[derive(Default)]
pub(super) struct Checkpoints {
    pool: Mutex<CheckpointPool>,
    returned: Condvar,
}

impl std::fmt::Debug for Checkpoints {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Checkpoints").finish_non_exhaustive()
    }
}

impl Checkpoints {
    fn lock_pool(&self) -> MutexGuard<'_, CheckpointPool> {
        self.pool.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Allows checkpoints from now on.
    pub(super) fn open(&self) {
        self.lock_pool().is_enabled = true;
    }

    /// Whether checkpoints are allowed, and the program's start-up may be long enough to be worth one.
    pub(super) fn may_benefit_from_checkpoints(&self) -> bool {
        let pool = self.lock_pool();
        pool.is_enabled && pool.shortest_run.is_none_or(|run| run >= MIN_START_UP_FOR_CHECKPOINT)
    }

    /// Ends all checkpoints and starts no more.
    pub(super) fn close(&self) {
        let mut pool = self.lock_pool();
        pool.is_enabled = false;
        pool.idle.clear();
        self.returned.notify_all();
    }

    /// Notes a run that was made from scratch. If a recent forked run of the same plan had a different result, checkpoints are disabled.
    pub(super) fn note_fresh(&self, plan: &Plan, run: &Run) {
        if matches!(run.end, End::Stopped(_)) {
            return;
        }
        let mut pool = self.lock_pool();
        pool.shortest_run = Some(pool.shortest_run.map_or(run.elapsed, |known| known.min(run.elapsed)));
        if pool.is_enabled && !pool.recent.is_empty() {
            let fresh = run_fingerprint(plan, run);
            let differs = pool.recent.iter().any(|forked| forked.0 == fresh.0 && *forked != fresh);
            drop(pool);
            if differs {
                self.close();
            }
        }
    }

    /// Reserves a checkpoint for a run. Returns an idle one, `Some(None)` if the caller must start one, or `None` if checkpoints are
    /// disabled.
    fn reserve_checkpoint(&self, key: &CheckpointKey) -> Option<Option<Checkpoint>> {
        let waits = |pool: &mut CheckpointPool| {
            pool.is_enabled && !pool.runs_are_long && pool.busy.contains(key) && pool.idle.iter().all(|c| c.key != *key)
        };
        let pool = self.returned.wait_while(self.lock_pool(), waits);
        let mut pool = pool.unwrap_or_else(PoisonError::into_inner);
        if !pool.is_enabled {
            return None;
        }
        pool.busy.push(key.clone());
        let idle = pool.idle.iter().position(|checkpoint| checkpoint.key == *key);
        pool.reused += u64::from(idle.is_some());
        Some(idle.map(|at| pool.idle.remove(at)))
    }

    /// Ends the reservation of a checkpoint. `checkpoint` goes back to the pool, and is `None` if it cannot serve another run.
    fn release_checkpoint(&self, key: &CheckpointKey, checkpoint: Option<Checkpoint>, max_idle: usize) {
        let mut pool = self.lock_pool();
        if let Some(at) = pool.busy.iter().position(|busy| busy == key) {
            pool.busy.swap_remove(at);
        }
        pool.lost += u64::from(checkpoint.is_none());
        pool.idle.extend(checkpoint);
        pool.is_enabled &= pool.lost <= pool.reused + MAX_INVALIDATIONS_BEYOND_REUSES;
        let kept = if pool.is_enabled { max_idle_servers(max_idle) } else { 0 };
        let excess = pool.idle.len().saturating_sub(kept);
        pool.idle.drain(..excess);
        self.returned.notify_all();
    }
}

/// The values in which a forked run and its repetition from scratch must agree: plan hash, ending and schedule hash.
fn run_fingerprint(plan: &Plan, run: &Run) -> (u64, End, Option<u64>) {
    let mut digest = DefaultHasher::new();
    let mut plan = plan.clone();
    plan.extension.third.max_cost = 0;
    digest.write(&plan.encode());
    (digest.finish(), run.end, run.records.schedule_hash())
}

impl Stage {
    /// The number of runs that were forked after the program's start-up.
    pub fn forked_after_start_up(&self) -> u64 {
        self.checkpoints.lock_pool().forked
    }

    /// Makes the run from a checkpoint, in its reused worker process or in a fork. Returns `None` if the run must be started in another
    /// way.
    pub(super) fn by_checkpoint(&self, plan: &Plan, in_place: Option<Begin>) -> Result<Option<Run>, RunError> {
        let may_pay = self.checkpoints.may_benefit_from_checkpoints();
        let modules = self.modules.lock().map_or(0, |modules| modules.len());
        let Some(key) = may_pay.then(|| start_up_plan(plan)).flatten().zip(Some(modules)) else {
            return Ok(None);
        };
        let Some(idle) = self.checkpoints.reserve_checkpoint(&key) else {
            return Ok(None);
        };
        let mut checkpoint = idle.or_else(|| self.create_checkpoint(&key).ok());
        let mut may_have_changed = true;
        let run = checkpoint.as_mut().map_or(Ok(None), |from| match in_place {
            Some(begin) => self.run_in_checkpoint_worker(from, plan, begin).map(|attempt| {
                may_have_changed =
                    attempt.has_any_flag(answer::MAY_HAVE_EXTERNAL_EFFECTS) || self.options.oracle.check.is_some();
                from.worker.take_if(|_| attempt.has_any_flag(answer::WORKER_WILL_EXIT));
                attempt.run
            }),
            None => self.fork_run_from_checkpoint(from, plan),
        });
        match (&run, &checkpoint) {
            (Ok(Some(run)), Some(checkpoint)) => {
                let mut pool = self.checkpoints.lock_pool();
                pool.forked += 1;
                pool.runs_are_long = run.elapsed > checkpoint.start_up;
                if !matches!(run.end, End::Stopped(_)) && !run.records.ended_early {
                    pool.recent.push_front(run_fingerprint(plan, run));
                    pool.recent.truncate(MAX_REMEMBERED_FORKED_RUNS);
                }
            }
            (Ok(None), Some(_)) if in_place.is_some() => {}
            _ => self.checkpoints.close(),
        }
        let is_usable = |checkpoint: &mut Checkpoint| {
            if let (Ok(Some(run)), Some(hired)) = (&run, &mut checkpoint.hired)
                && !hired.server.unchanged()
            {
                checkpoint.worker.iter_mut().for_each(Worker::note_new_files);
                self.renew_overlays(&mut hired.server, &run.records).then_some(())?;
            }
            checkpoint.are_files_unchanged_since_start_up().then_some(())
        };
        checkpoint.take_if(|checkpoint| may_have_changed && is_usable(checkpoint).is_none());
        let max_idle = self
            .program
            .python_test()
            .map_or(MAX_IDLE_CHECKPOINTS, |_| MAX_IDLE_PYTEST_CHECKPOINTS);
        self.checkpoints.release_checkpoint(&key, checkpoint, max_idle);
        run
    }

    /// Starts the program, waits until it has come to the end of its start-up, and returns it as a checkpoint from which runs can be
    /// forked.
    fn create_checkpoint(&self, key: &CheckpointKey) -> io::Result<Checkpoint> {
        if !self.isolation.same_files() {
            // Nobody would notice that the start-up prepares files for its run.
            return Err(io::ErrorKind::Unsupported.into());
        }
        let hired = self.hire(&key.0, true).map_err(io::Error::other)?;
        let mut hired = hired.ok_or(io::ErrorKind::Unsupported)?;
        let Hired {
            server, place, command, ..
        } = &mut hired;
        let plan = place.directory.join("plan");
        std::fs::write(&plan, [&CHECKPOINT_MAGIC[..], &std::fs::read(&plan)?].concat())?;
        let note = Self::output(&place.directory, NOTE_FILE).map_err(io::Error::other)?;
        let listener = UnixListener::bind(place.directory.join(SOCKET_FILE))?;
        let begun = Instant::now();
        let run = (&place.directory, self.stdin.path(), &command[..]);
        let serves = server.enter_checkpoint(run, (listener, note), || self.reason_to_stop(begun).is_some())?;
        let start_up = server.processor_time().unwrap_or_else(|| begun.elapsed());
        let mut header = vec![0; HEADER_SIZE];
        record_file(place)?.read_exact_at(&mut header, 0)?;
        let is_usable = serves && start_up >= MIN_START_UP_FOR_CHECKPOINT && server.has_written_nothing();
        let checkpoint = Checkpoint {
            outputs: [
                read_start_up_output(&place.stdout)?,
                read_start_up_output(&place.stderr)?,
            ],
            worker: None,
            hired: Some(hired),
            host: Arc::downgrade(&self.host),
            key: key.clone(),
            header,
            start_up,
        };
        if !is_usable || !checkpoint.are_files_unchanged_since_start_up() {
            return Err(io::ErrorKind::Unsupported.into());
        }
        Ok(checkpoint)
    }

    /// Asks the checkpoint's worker process to make a run, and waits for the result.
    fn run_in_checkpoint_worker(
        &self,
        checkpoint: &mut Checkpoint,
        plan: &Plan,
        begin: Begin,
    ) -> Result<WorkerRunAttempt, RunError> {
        let Some(Hired { server, place, .. }) = &checkpoint.hired else {
            return Ok(self.record_failed_worker_request());
        };
        reset_record_and_outputs(place, &checkpoint.header, &checkpoint.outputs).map_err(RunError::Files)?;
        checkpoint.worker = checkpoint
            .worker
            .take()
            .or_else(|| self.start_worker_process(server, place, &[]).ok());
        let has_start_up = &self.serving.in_place.has_start_up;
        let shares_set_up =
            self.program.python_test().is_some() && begin == Begin::Anywhere && has_start_up.load(Relaxed);
        let own = set_up_plan(plan).filter(|_| shares_set_up).map_or(0, |set_up| {
            let hasher = BuildHasherDefault::<DefaultHasher>::new();
            hasher.hash_one((set_up.encode(), self.number)).max(1)
        });
        let asked = checkpoint.worker.as_mut();
        let attempt = match asked.map(|worker| {
            (
                self.request_run_from_worker(worker, plan, SnapshotKeys { own, shared: 0 }),
                worker,
            )
        }) {
            Some((Ok(()), worker)) => self.wait_for_worker_run(worker, place, plan)?,
            _ => self.record_failed_worker_request(),
        };
        has_start_up.fetch_and(
            !attempt.has_any_flag(answer::START_UP_NEVER_FINISHED | answer::SNAPSHOT_IMPOSSIBLE),
            Relaxed,
        );
        Ok(attempt)
    }

    /// Asks the checkpoint to fork a run, and waits for the result. Returns `None` if the checkpoint has died.
    fn fork_run_from_checkpoint(&self, checkpoint: &mut Checkpoint, plan: &Plan) -> Result<Option<Run>, RunError> {
        let Some(Hired { server, place, .. }) = &mut checkpoint.hired else {
            return Ok(None);
        };
        std::fs::write(place.directory.join("plan"), plan.encode()).map_err(RunError::Files)?;
        reset_record_and_outputs(place, &checkpoint.header, &checkpoint.outputs).map_err(RunError::Files)?;
        let mut outputs = place.outputs();
        let begun = Instant::now();
        let trim = || outputs.iter_mut().for_each(Growing::trim);
        match server.run(
            &place.directory,
            self.stdin.path(),
            &[],
            || self.reason_to_stop(begun),
            trim,
        ) {
            Served::Ended(status, stopped) => {
                let end = End::of(status, stopped);
                self.conclude(place, Some(plan), end, begun.elapsed(), outputs)
                    .map(Some)
            }
            Served::Lost => Ok(None),
        }
    }
}

/// Resets a checkpoint's record header and output files to their contents at the end of the start-up.
fn reset_record_and_outputs(place: &Prepared, header: &[u8], outputs: &[Vec<u8>; 2]) -> io::Result<()> {
    record_file(place)?.write_all_at(header, 0)?;
    [&place.stdout, &place.stderr]
        .iter()
        .zip(outputs)
        .try_for_each(|(file, contents)| {
            file.set_len(0)?;
            file.write_all_at(contents, 0)
        })
}

impl Checkpoint {
    /// Whether the next run from this checkpoint would see the same files as the program's start-up did.
    fn are_files_unchanged_since_start_up(&self) -> bool {
        self.hired.as_ref().is_some_and(|Hired { server, place, .. }| {
            let temporary = std::fs::read_dir(place.directory.join("tmp"));
            server.unchanged() && temporary.is_ok_and(|mut files| files.next().is_none())
        })
    }
}

impl Drop for Checkpoint {
    fn drop(&mut self) {
        self.worker = None;
        if let Some(mut hired) = self.hired.take()
            && hired.server.leave_checkpoint().is_ok()
            && hired.server.unchanged()
            && let Some(host) = self.host.upgrade()
        {
            host.servers.put(hired.kind, hired.server);
        }
    }
}

fn record_file(place: &Prepared) -> io::Result<&File> {
    place.record.as_ref().ok_or_else(|| io::ErrorKind::NotFound.into())
}

/// Reads what the program's start-up wrote to an output file. Fails if that is more than `MAX_START_UP_OUTPUT_BYTES` bytes.
fn read_start_up_output(output: &File) -> io::Result<Vec<u8>> {
    let len = output.metadata()?.len();
    if len > MAX_START_UP_OUTPUT_BYTES {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    let mut bytes = vec![0; len as usize];
    output.read_exact_at(&mut bytes, 0)?;
    Ok(bytes)
}
