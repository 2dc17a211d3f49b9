//! Calls Slurm's commands to submit, list and cancel jobs. The jobs of a deadheat command are found again by their names.

use super::clusters;
use super::run_directory::SlurmSharedDirectory;
use crate::cli::refusal::Refusal;
use std::ffi::{OsStr, OsString};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The Slurm jobs of one deadheat command.
pub(super) struct SlurmJobQueue<'a> {
    directory: PathBuf,
    array_name: String,
    merge_name: String,
    /// The user's arguments for `sbatch`.
    arguments: &'a [OsString],
    /// The clusters that may have the jobs, separated by commas; none for the local one.
    clusters: Option<String>,
}

/// The jobs of one deadheat command that are currently in Slurm's queue.
#[derive(Default)]
pub(super) struct QueuedJobCounts {
    pub running: usize,
    pub pending: usize,
    has_merge: bool,
}

impl QueuedJobCounts {
    pub fn is_empty(&self) -> bool {
        self.running + self.pending == 0 && !self.has_merge
    }
}

impl<'a> SlurmJobQueue<'a> {
    pub fn new(directory: &SlurmSharedDirectory, arguments: &'a [OsString]) -> SlurmJobQueue<'a> {
        SlurmJobQueue {
            directory: directory.path.clone(),
            array_name: format!("deadheat-{}", directory.key),
            merge_name: format!("deadheat-{}-merge", directory.key),
            arguments,
            clusters: clusters::clusters_from_sbatch_arguments(arguments)
                .or_else(|| std::env::var("SBATCH_CLUSTERS").ok()),
        }
    }

    /// Submits these shards as a Slurm job array, and a dependent job that merges their results into `store`. Returns the id of the array.
    pub fn submit_shard_and_merge_jobs(&mut self, shards: &[u32], store: &Path) -> Result<String, Refusal> {
        let range = |range: &[u32]| format!("{}-{}", range[0], range[range.len() - 1]);
        let ranges: Vec<String> = shards.chunk_by(|a, b| a + 1 == *b).map(range).collect();
        let options = [format!("--array={}", ranges.join(",")), "--output=logs/%a.log".into()];
        let (array, cluster) = self.submit_with_sbatch(
            &self.array_name,
            &options,
            &["slurm-task".as_ref(), self.directory.as_ref()],
        )?;
        self.clusters = self.clusters.take().or(cluster.clone());
        let store = std::path::absolute(store).map_err(|error| Refusal::Failed(error.to_string()))?;
        let stores = self.directory.join(super::run_directory::TASK_RESULT_STORES_DIRECTORY);
        let words = ["merge", "--exit-code=0", "--store"].map(OsStr::new);
        let words = [&words[..], &[store.as_ref(), stores.as_ref()]].concat();
        let mut options = vec![
            format!("--dependency=afterany:{array}"),
            "--output=logs/merge.log".into(),
        ];
        // Of several clusters, sbatch chooses one for each job. The array's id is valid only on its own.
        options.extend(cluster.map(|cluster| format!("--clusters={cluster}")));
        // Without its merge the command has failed, so it must not leave jobs behind.
        self.submit_with_sbatch(&self.merge_name, &options, &words)
            .inspect_err(|_| drop(self.cancel_jobs()))?;
        Ok(array)
    }

    /// Submits a job, and returns its id, and its cluster if `sbatch` names one. The user's arguments may override the default options, but
    /// not those that deadheat relies on.
    fn submit_with_sbatch(
        &self,
        name: &str,
        options: &[String],
        words: &[&OsStr],
    ) -> Result<(String, Option<String>), Refusal> {
        let tool = std::env::current_exe().map_err(|error| Refusal::Failed(error.to_string()))?;
        let mut sbatch = Command::new("sbatch");
        sbatch.args(["--requeue", "--open-mode=append"]).args(self.arguments);
        sbatch.args(["--parsable", "--job-name", name, "--chdir"]);
        sbatch.arg(&self.directory).args(options);
        sbatch.arg(self.directory.join(super::run_directory::BATCH_SCRIPT_FILE));
        let answer = run_slurm_command(sbatch.arg(tool).args(words))?;
        let mut fields = answer.lines().last().unwrap_or_default().trim().split(';');
        match fields.next().filter(|id| id.parse::<u64>().is_ok()) {
            Some(id) => Ok((id.into(), fields.next().map(String::from))),
            None => Err(Refusal::Failed(format!("sbatch printed no job id: {answer}"))),
        }
    }

    /// Creates a Slurm command, such as `squeue`, with a `--clusters` option for the clusters that have this command's jobs.
    fn slurm_command_with_clusters_option(&self, name: &str) -> Command {
        let mut command = Command::new(name);
        command.args(self.clusters.iter().map(|clusters| format!("--clusters={clusters}")));
        command
    }

    pub fn count_queued_jobs(&self) -> Result<QueuedJobCounts, Refusal> {
        let mut squeue = self.slurm_command_with_clusters_option("squeue");
        squeue.args(["--noheader", "--all", "--array", "--me", "--format=%j %T"]);
        squeue.arg(format!("--name={},{}", self.array_name, self.merge_name));
        // These would hide some of the jobs, or show those that have ended.
        for variable in ["SQUEUE_STATES", "SQUEUE_PARTITION", "SQUEUE_ACCOUNT", "SQUEUE_QOS"] {
            squeue.env_remove(variable);
        }
        let mut state = QueuedJobCounts::default();
        for (name, job) in run_slurm_command(&mut squeue)?
            .lines()
            .filter_map(|line| line.split_once(' '))
        {
            match job {
                _ if name == self.merge_name => state.has_merge = true,
                // With --clusters, a line `CLUSTER: NAME` comes before the jobs of each.
                _ if name != self.array_name => {}
                "RUNNING" | "COMPLETING" => state.running += 1,
                _ => state.pending += 1,
            }
        }
        Ok(state)
    }

    /// Cancels this command's jobs. The merge job is cancelled first, since the end of the job array would start it.
    pub fn cancel_jobs(&self) -> Result<(), Refusal> {
        let user = format!("--user={}", rustix::process::getuid().as_raw());
        for name in [&self.merge_name, &self.array_name] {
            run_slurm_command(
                self.slurm_command_with_clusters_option("scancel")
                    .args([&user, "--name", name]),
            )?;
        }
        Ok(())
    }
}

/// Runs a command of Slurm, out of reach of the terminal's Ctrl-C.
pub(super) fn run_slurm_command(command: &mut Command) -> Result<String, Refusal> {
    let name = command.get_program().display().to_string();
    match command.stdin(Stdio::null()).process_group(0).output() {
        Ok(output) if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        Ok(output) => Err(Refusal::Failed(format!(
            "{name} failed: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        ))),
        Err(error) => Err(Refusal::Failed(format!(
            "{name} cannot be run ({error}); --engine slurm needs Slurm's commands in PATH"
        ))),
    }
}
