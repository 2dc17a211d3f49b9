//! The options `--shard` and `--engine`, with which `test`, `hunt` and `scan` split their work among machines.

use super::arguments::groups::{Completeness, Output};
use super::refusal::Refusal;
use super::slurm::{self, task::SlurmTask};
use clap::{Args, ValueEnum};
use deadheat_campaign::report::notice::ShardNotice;
use deadheat_campaign::report::{Format, Verdict};
use deadheat_campaign::shard::job::{ShardAssignment, Whole, Work};
use deadheat_campaign::shard::times::WorkUnitDurations;
use deadheat_campaign::shard::{MAX_SHARDS, ShardId, record};
use deadheat_campaign::store::StoreError;
use deadheat_campaign::{Hunt, HuntError};
use std::ffi::OsString;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::process::ExitCode;

/// The heading of the options in help texts.
pub const HEADING: &str = "Several machines";

/// How a job is split among machines.
#[derive(Clone, Debug, Default, Args)]
pub struct Sharding {
    /// Do only part I of N, counted from 1; `deadheat merge` combines the parts. The default store is then
    /// .deadheat/shard-I-of-N
    #[arg(long, value_name = "I/N", conflicts_with = "shards", help_heading = HEADING)]
    shard: Option<ShardId>,
    /// Balance the shards by the times in this earlier store. Every shard needs the same one
    #[arg(long, value_name = "STORE", help_heading = HEADING)]
    shard_times: Option<PathBuf>,
    /// Where the work runs: on this machine, or as a Slurm job array. The same command resumes a Slurm job
    #[arg(long, value_name = "ENGINE", default_value = "local", help_heading = HEADING)]
    engine: Engine,
    /// With --engine slurm: the number of shards
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_SHARDS)), help_heading = HEADING)]
    shards: Option<u32>,
    /// With --engine slurm: one argument for sbatch, such as --sbatch=--time=30; may be repeated
    #[arg(long, value_name = "ARGUMENT", allow_hyphen_values = true, help_heading = HEADING)]
    sbatch: Vec<OsString>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum Engine {
    #[default]
    Local,
    Slurm,
}

/// The details of a command that are needed to split its work into shards.
pub struct Request<'a> {
    /// The directory in which the findings of the whole job, across all shards, are stored.
    pub store: PathBuf,
    /// Whether `store` is the default directory, because the user has not given `--store`.
    pub is_default_store: bool,
    /// The program's standard input.
    pub stdin: &'a [u8],
    /// With `--fail-fast`, the weakest verdict of a finding that ends the whole job.
    pub enough: Option<Verdict>,
    pub output: &'a Output,
    pub completeness: Completeness,
}

/// The shard that this process runs.
pub struct Share {
    pub part: ShardAssignment,
    /// The directory in which this shard stores its findings.
    pub store: PathBuf,
    /// A notice for the report about how the job was split, such as that no earlier times were available.
    notice: Option<ShardNotice>,
}

impl Sharding {
    /// Whether the job is split into shards, by `--shard` or `--engine slurm`.
    pub fn is_used(&self) -> bool {
        self.shard.is_some() || self.engine == Engine::Slurm
    }

    /// Checks the options before any work is done. A task on a node only writes its log, not the user's report.
    pub fn prepare(&self, output: &mut Output) -> Result<(), Refusal> {
        let refusal = match (self.engine, self.shards) {
            (Engine::Slurm, None) => "--engine slurm needs the number of shards: --shards N",
            (Engine::Local, Some(_)) => "--shards needs --engine slurm; to run one part here, use --shard I/N",
            (Engine::Local, _) if !self.sbatch.is_empty() => "--sbatch needs --engine slurm",
            _ if self.shard_times.is_some() && !self.is_used() => "--shard-times needs --shard or --engine slurm",
            _ => {
                if self.current_slurm_task().is_some() {
                    (output.output, output.format) = (None, Format::Human);
                }
                return Ok(());
            }
        };
        Err(Refusal::Usage(refusal.into()))
    }

    fn current_slurm_task(&self) -> Option<SlurmTask> {
        SlurmTask::from_environment().filter(|_| self.engine == Engine::Slurm)
    }

    /// Decides which part of a job this process does. Returns `Continue` with its shard, or with `None` for the whole job. With `--engine
    /// slurm`, it has Slurm do the job, writes the report, and returns `Break` with the exit status.
    pub fn begin(
        &self,
        work: Work,
        whole: impl FnOnce() -> Whole,
        request: &Request<'_>,
    ) -> Result<ControlFlow<ExitCode, Option<Share>>, Refusal> {
        let (shard, store, (times, notice)) = match (self.current_slurm_task(), self.shards, self.shard) {
            (Some(task), ..) => (task.shard, task.store.clone(), (task.read_submitted_durations()?, None)),
            (None, Some(count), _) => {
                let (times, notice) = self.read_earlier_durations()?;
                notice.inspect(|notice| anstream::eprintln!("deadheat: note: {notice}"));
                return slurm::run_as_job_array(&whole(), count, &times, &self.sbatch, request).map(ControlFlow::Break);
            }
            (None, None, Some(shard)) => {
                let own = format!("shard-{}-of-{}", shard.index, shard.count);
                let store = match request.is_default_store {
                    true => request.store.join(own),
                    false => request.store.clone(),
                };
                (shard, store, self.read_earlier_durations()?)
            }
            (None, None, None) => {
                // The results of shards that the store has are replaced. A store that cannot be written keeps both.
                let _ = record::remove_outdated(&request.store, |header| header.job.work == work);
                return Ok(ControlFlow::Continue(None));
            }
        };
        let part = whole().assignment_for(shard, &times);
        let outdated = record::remove_outdated(&store, |header| header.shard == shard || header.job != part.job);
        outdated.map_err(|error| HuntError::from(StoreError::Shard(error)))?;
        Ok(ControlFlow::Continue(Some(Share { part, store, notice })))
    }

    /// Reads the durations that balance the shards from the store of `--shard-times`. The first run of a CI pipeline has no earlier store,
    /// so a missing one is no error.
    fn read_earlier_durations(&self) -> Result<(WorkUnitDurations, Option<ShardNotice>), HuntError> {
        match self.shard_times.as_deref().map(WorkUnitDurations::from_store) {
            None => Ok((WorkUnitDurations::default(), None)),
            Some(Ok(times)) => Ok((times, None)),
            Some(Err(StoreError::Missing(store))) => {
                let notice = ShardNotice::NoTimes(store.display().to_string());
                Ok((WorkUnitDurations::default(), Some(notice)))
            }
            Some(Err(error)) => Err(error.into()),
        }
    }
}

impl Share {
    /// Stores the shard's results for a merge, and makes its report say that it is one shard's.
    pub fn finish(self, hunt: &mut Hunt) -> Result<(), Refusal> {
        hunt.report.notices.extend(self.notice.map(Into::into));
        record::save_shard_results(&self.store, &self.part, hunt).map_err(HuntError::from)?;
        let part = ShardNotice::Part {
            shard: (self.part.shard.index, self.part.shard.count),
            work: self.part.job.work,
            units: (self.part.units.len(), self.part.total_units),
            store: self.store.display().to_string(),
        };
        hunt.report.notices.insert(0, part.into());
        Ok(())
    }
}
