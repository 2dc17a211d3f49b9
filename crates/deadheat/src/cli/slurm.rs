//! `--engine slurm`: runs the shards of a command as a job array, with a merge job that depends on it.
//!
//! Slurm does the scheduling, and requeues the tasks of a node that fails. All state is in Slurm's queue and in the
//! [`run_directory`], so the submitting process may end at any time: the jobs go on, and the same command resumes.

mod clusters;
mod queue;
mod run_directory;
pub mod task;

use super::interrupt::interrupts;
use super::merge::print_merged_report;
use super::refusal::Refusal;
use super::sharding::Request;
use deadheat_campaign::report::reading::printable_lines;
use deadheat_campaign::report::{Remaining, Stop, Verdict};
use deadheat_campaign::shard::job::Whole;
use deadheat_campaign::shard::merge::{self, MergeError};
use deadheat_campaign::shard::record::ShardRecordHeader;
use deadheat_campaign::shard::times::WorkUnitDurations;
use queue::SlurmJobQueue;
use run_directory::SlurmSharedDirectory;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// The maximum number of times that tasks which were killed are submitted again.
const MAX_TASK_RESUBMISSIONS: u32 = 2;
/// The interval between two polls of Slurm's queue is 1/N of the time waited so far, within `POLL_INTERVAL_BOUNDS`, to spare Slurm's controller.
const ELAPSED_TIME_TO_POLL_INTERVAL_RATIO: u32 = 10;
const POLL_INTERVAL_BOUNDS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(15));
/// How long `squeue` may keep failing, as it does while a controller restarts.
const MAX_SQUEUE_OUTAGE: Duration = Duration::from_secs(120);
/// How long cancelled tasks get to store their results. Slurm kills them after 30 s by default.
const CANCELLATION_GRACE_PERIOD: Duration = Duration::from_secs(40);

struct SlurmSubmission<'a> {
    count: u32,
    request: &'a Request<'a>,
    directory: SlurmSharedDirectory,
    queue: SlurmJobQueue<'a>,
    /// For each store that a Slurm task has delivered, the header of its shard's results, if that can be read.
    delivered: BTreeMap<PathBuf, Option<ShardRecordHeader>>,
}

/// Runs the current command as `count` shards, and writes the merged report.
pub fn run_as_job_array(
    whole: &Whole,
    count: u32,
    times: &WorkUnitDurations,
    sbatch: &[OsString],
    request: &Request<'_>,
) -> Result<ExitCode, Refusal> {
    let directory = SlurmSharedDirectory::open_or_create(whole, count, times, request)?;
    let mut submission = SlurmSubmission {
        count,
        request,
        queue: SlurmJobQueue::new(&directory, sbatch),
        directory,
        delivered: BTreeMap::new(),
    };
    submission.submit_and_await_shards()?;
    submission.merge_and_print_report()
}

fn is_interrupted() -> bool {
    interrupts().load(Ordering::Relaxed)
}

impl SlurmSubmission<'_> {
    fn submit_and_await_shards(&mut self) -> Result<(), Refusal> {
        let is_queued = !self.queue.count_queued_jobs()?.is_empty();
        self.read_finished_shards();
        let mut wanted: Vec<u32> = self.unfinished_shard_indices();
        if is_queued {
            self.print_unless_quiet("this command's jobs are already in the queue; waiting for them");
            wanted.clear();
        }
        for _ in 0..=MAX_TASK_RESUBMISSIONS {
            if !wanted.is_empty() && !self.has_reached_fail_fast() && !is_interrupted() {
                self.directory.remove_running_markers(&wanted);
                let job = self.queue.submit_shard_and_merge_jobs(&wanted, &self.request.store)?;
                let (logs, count) = (self.directory.logs_directory(), self.count);
                let shards = wanted.len();
                self.print_unless_quiet(&format!(
                    "submitted {shards} of {count} shards as job {job}; their logs are in {}",
                    logs.display()
                ));
            }
            self.wait_for_jobs()?;
            wanted = self.unfinished_shard_indices();
            wanted.retain(|index| self.directory.was_task_killed(*index));
            if wanted.is_empty() {
                break;
            }
        }
        Ok(())
    }

    /// Waits until none of this command's jobs is in Slurm's queue. An interrupt cancels the jobs.
    fn wait_for_jobs(&mut self) -> Result<(), Refusal> {
        let (begun, mut answered) = (Instant::now(), Instant::now());
        let (mut cancelled, mut shown) = (None::<Instant>, None);
        loop {
            if is_interrupted() && cancelled.is_none() {
                self.queue.cancel_jobs()?;
                self.print_unless_quiet("cancelled the jobs; the same command resumes with the unfinished shards");
                cancelled = Some(Instant::now());
            }
            match self.queue.count_queued_jobs() {
                Ok(state) => {
                    answered = Instant::now();
                    self.read_finished_shards();
                    if state.is_empty() || cancelled.is_some_and(|since| since.elapsed() > CANCELLATION_GRACE_PERIOD) {
                        return Ok(());
                    }
                    let finished = self.count as usize - self.unfinished_shard_indices().len();
                    let now = (finished, state.running, state.pending);
                    if shown.replace(now) != Some(now) {
                        let (count, running, pending) = (self.count, state.running, state.pending);
                        self.print_unless_quiet(&format!(
                            "{finished} of {count} shards finished, {running} running, {pending} waiting"
                        ));
                    }
                }
                Err(error) if answered.elapsed() > MAX_SQUEUE_OUTAGE => return Err(error),
                Err(_) => {}
            }
            let waited = cancelled.unwrap_or(begun).elapsed();
            let next = Instant::now()
                + (waited / ELAPSED_TIME_TO_POLL_INTERVAL_RATIO).clamp(POLL_INTERVAL_BOUNDS.0, POLL_INTERVAL_BOUNDS.1);
            while Instant::now() < next && (cancelled.is_some() || !is_interrupted()) {
                std::thread::sleep(POLL_INTERVAL_BOUNDS.0);
            }
        }
    }

    fn read_finished_shards(&mut self) {
        for store in self.directory.task_result_store_paths() {
            let header = |store: &PathBuf| deadheat_campaign::shard::record::read_headers(store).next();
            self.delivered.entry(store).or_insert_with_key(header);
        }
    }

    fn unfinished_shard_indices(&self) -> Vec<u32> {
        let finished = self.delivered.values().flatten().filter(|header| !header.interrupted);
        let finished: BTreeSet<u32> = finished.map(|header| header.shard.index).collect();
        (1..=self.count).filter(|index| !finished.contains(index)).collect()
    }

    /// Whether a shard has delivered a finding that ends the job under `--fail-fast`.
    fn has_reached_fail_fast(&self) -> bool {
        let mut headers = self.delivered.values().flatten();
        headers.any(|header| shard_triggers_fail_fast(header, self.request.enough))
    }

    fn print_unless_quiet(&self, line: &str) {
        if !self.request.output.quiet {
            anstream::eprintln!("deadheat: {}", printable_lines(line));
        }
    }

    /// Merges the shards' stores and prints the report. It does not rely on the merge job, which may have been cancelled or lost.
    fn merge_and_print_report(self) -> Result<ExitCode, Refusal> {
        let unfinished = self.unfinished_shard_indices();
        let is_enough = self.has_reached_fail_fast();
        let failure = unfinished
            .iter()
            .find_map(|index| self.directory.shard_failure_message(*index));
        if let Some(failure) = failure.filter(|_| !is_enough && !is_interrupted()) {
            anstream::eprintln!("deadheat: {}", printable_lines(&failure));
        }
        let mut merged = merge::merge_stores(&self.request.store, &self.directory.task_result_store_paths()).map_err(
            |error| match error {
                MergeError::NoShard(_) => {
                    let logs = self.directory.logs_directory();
                    format!(
                        "no shard has finished; the nodes need deadheat, the program and {} at the same paths as here",
                        logs.display()
                    )
                }
                error => error.to_string(),
            },
        );
        if let Ok(merged) = merged.as_mut().map(|merged| &mut merged.hunt) {
            merged.interrupted |= is_interrupted();
            if is_enough && !unfinished.is_empty() {
                (merged.trouble, merged.report.stats.stopped) = (None, Some(Stop::FailFast));
                let remaining = &mut merged.report.stats.remaining;
                remaining.retain(|reason| *reason != Remaining::Interrupted);
                Remaining::FailFast.merge_into(remaining);
            }
        }
        let merged = match merged {
            Err(_) if is_interrupted() => Err("interrupted before any shard had a result".into()),
            merged => merged,
        };
        let merged = merged.map_err(Refusal::Failed)?;
        if unfinished.is_empty() || is_enough {
            self.directory.remove_all_but_logs();
        }
        Ok(print_merged_report(
            merged,
            self.request.output,
            self.request.completeness,
        ))
    }
}

/// Whether a shard has a finding that ends the whole job under `--fail-fast`: one that is real and has at least the verdict `enough`.
fn shard_triggers_fail_fast(header: &ShardRecordHeader, enough: Option<Verdict>) -> bool {
    enough.is_some_and(|enough| header.verdict >= Some(enough.max(Verdict::Real)))
}
