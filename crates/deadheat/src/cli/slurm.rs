//! `--engine slurm`: runs the shards of a command as a job array, with a merge job that depends on it.
//!
//! Slurm does the scheduling, and requeues the tasks of a node that fails. All state is in Slurm's queue and in the
//! [`run_directory`], so the submitting process may end at any time: the jobs go on, and the same command resumes.

mod clusters;
mod queue;
mod run_directory;
pub mod task;

use super::interrupt::interrupts;
use super::merge::print;
use super::refusal::Refusal;
use super::sharding::Request;
use deadheat_campaign::report::reading::printable_lines;
use deadheat_campaign::report::{Remaining, Stop, Verdict};
use deadheat_campaign::shard::job::Whole;
use deadheat_campaign::shard::merge::{self, MergeError};
use deadheat_campaign::shard::record::Header;
use deadheat_campaign::shard::times::Times;
use queue::Queue;
use run_directory::RunDirectory;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// The maximum number of times that tasks which were killed are submitted again.
const RETRIES: u32 = 2;
/// The queue is read at 1/N of the time waited so far, within these limits, to spare the controller.
const POLL_DIVISOR: u32 = 10;
const POLL_LIMITS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(15));
/// How long `squeue` may keep failing, as it does while a controller restarts.
const OUTAGE: Duration = Duration::from_secs(120);
/// How long cancelled tasks get to store their results. Slurm kills them after 30 s by default.
const CANCELLATION: Duration = Duration::from_secs(40);

struct Submission<'a> {
    count: u32,
    request: &'a Request<'a>,
    directory: RunDirectory,
    queue: Queue<'a>,
    /// The headers of the stores that tasks have delivered.
    delivered: BTreeMap<PathBuf, Option<Header>>,
}

/// Runs the current command as `count` shards, and writes the merged report.
pub fn run(
    whole: &Whole,
    count: u32,
    times: &Times,
    sbatch: &[OsString],
    request: &Request<'_>,
) -> Result<ExitCode, Refusal> {
    let directory = RunDirectory::open(whole, count, times, request)?;
    let mut submission = Submission {
        count,
        request,
        queue: Queue::new(&directory, sbatch),
        directory,
        delivered: BTreeMap::new(),
    };
    submission.run_shards()?;
    submission.conclude()
}

fn is_interrupted() -> bool {
    interrupts().load(Ordering::Relaxed)
}

impl Submission<'_> {
    fn run_shards(&mut self) -> Result<(), Refusal> {
        let is_queued = !self.queue.state()?.is_empty();
        self.read_delivered();
        let mut wanted: Vec<u32> = self.unfinished();
        if is_queued {
            self.say("this command's jobs are already in the queue; waiting for them");
            wanted.clear();
        }
        for _ in 0..=RETRIES {
            if !wanted.is_empty() && !self.has_enough() && !is_interrupted() {
                self.directory.forget_attempts(&wanted);
                let job = self.queue.submit(&wanted, &self.request.store)?;
                let (logs, count) = (self.directory.logs(), self.count);
                let shards = wanted.len();
                self.say(&format!(
                    "submitted {shards} of {count} shards as job {job}; their logs are in {}",
                    logs.display()
                ));
            }
            self.wait()?;
            wanted = self.unfinished();
            wanted.retain(|index| self.directory.was_killed(*index));
            if wanted.is_empty() {
                break;
            }
        }
        Ok(())
    }

    /// Waits until none of this command's jobs is in Slurm's queue. An interrupt cancels the jobs.
    fn wait(&mut self) -> Result<(), Refusal> {
        let (begun, mut answered) = (Instant::now(), Instant::now());
        let (mut cancelled, mut shown) = (None::<Instant>, None);
        loop {
            if is_interrupted() && cancelled.is_none() {
                self.queue.cancel()?;
                self.say("cancelled the jobs; the same command resumes with the unfinished shards");
                cancelled = Some(Instant::now());
            }
            match self.queue.state() {
                Ok(state) => {
                    answered = Instant::now();
                    self.read_delivered();
                    if state.is_empty() || cancelled.is_some_and(|since| since.elapsed() > CANCELLATION) {
                        return Ok(());
                    }
                    let finished = self.count as usize - self.unfinished().len();
                    let now = (finished, state.running, state.pending);
                    if shown.replace(now) != Some(now) {
                        let (count, running, pending) = (self.count, state.running, state.pending);
                        self.say(&format!(
                            "{finished} of {count} shards finished, {running} running, {pending} waiting"
                        ));
                    }
                }
                Err(error) if answered.elapsed() > OUTAGE => return Err(error),
                Err(_) => {}
            }
            let waited = cancelled.unwrap_or(begun).elapsed();
            let next = Instant::now() + (waited / POLL_DIVISOR).clamp(POLL_LIMITS.0, POLL_LIMITS.1);
            while Instant::now() < next && (cancelled.is_some() || !is_interrupted()) {
                std::thread::sleep(POLL_LIMITS.0);
            }
        }
    }

    fn read_delivered(&mut self) {
        for store in self.directory.stores() {
            let header = |store: &PathBuf| deadheat_campaign::shard::record::headers(store).next();
            self.delivered.entry(store).or_insert_with_key(header);
        }
    }

    fn unfinished(&self) -> Vec<u32> {
        let finished = self.delivered.values().flatten().filter(|header| !header.interrupted);
        let finished: BTreeSet<u32> = finished.map(|header| header.shard.index).collect();
        (1..=self.count).filter(|index| !finished.contains(index)).collect()
    }

    /// Whether a shard has delivered a finding that ends the job under `--fail-fast`.
    fn has_enough(&self) -> bool {
        let mut headers = self.delivered.values().flatten();
        headers.any(|header| is_enough(header, self.request.enough))
    }

    fn say(&self, line: &str) {
        if !self.request.output.quiet {
            anstream::eprintln!("deadheat: {}", printable_lines(line));
        }
    }

    /// Merges the shards' stores and prints the report. It does not rely on the merge job, which may have been cancelled or lost.
    fn conclude(self) -> Result<ExitCode, Refusal> {
        let unfinished = self.unfinished();
        let is_enough = self.has_enough();
        let failure = unfinished.iter().find_map(|index| self.directory.failure(*index));
        if let Some(failure) = failure.filter(|_| !is_enough && !is_interrupted()) {
            anstream::eprintln!("deadheat: {}", printable_lines(&failure));
        }
        let mut merged = merge::merge(&self.request.store, &self.directory.stores()).map_err(|error| match error {
            MergeError::NoShard(_) => {
                let logs = self.directory.logs();
                format!(
                    "no shard has finished; the nodes need deadheat, the program and {} at the same paths as here",
                    logs.display()
                )
            }
            error => error.to_string(),
        });
        if let Ok(merged) = merged.as_mut().map(|merged| &mut merged.hunt) {
            merged.interrupted |= is_interrupted();
            if is_enough && !unfinished.is_empty() {
                (merged.trouble, merged.report.stats.stopped) = (None, Some(Stop::FailFast));
                let remaining = &mut merged.report.stats.remaining;
                remaining.retain(|reason| *reason != Remaining::Interrupted);
                Remaining::FailFast.add_to(remaining);
            }
        }
        let merged = match merged {
            Err(_) if is_interrupted() => Err("interrupted before any shard had a result".into()),
            merged => merged,
        };
        let merged = merged.map_err(Refusal::Failed)?;
        if unfinished.is_empty() || is_enough {
            self.directory.close();
        }
        Ok(print(merged, self.request.output, self.request.completeness))
    }
}

/// Whether a shard has a finding that ends the job.
fn is_enough(header: &Header, enough: Option<Verdict>) -> bool {
    enough.is_some_and(|enough| header.verdict >= Some(enough.max(Verdict::Real)))
}
