//! One task of the job array: runs the submitted command as one shard, and delivers its store.
//!
//! The shard works in a store on the node's own disk. That store is copied to the shared file system and renamed into
//! place when the shard has ended, so no SQLite file is ever open on two machines, and a killed task leaves no half result.

use super::run_directory::{SAVED_STDIN_FILE, SubmittedCommand, TASK_RESULT_STORES_DIRECTORY, running_marker_path};
use crate::cli::interrupt::interrupts;
use crate::cli::refusal::Refusal;
use crate::cli::refusal::failed;
use deadheat_campaign::shard::times::WorkUnitDurations;
use deadheat_campaign::shard::{ShardId, record};
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

/// The environment variable that tells the submitted command that it runs as a Slurm task. Its value is a [`SlurmTaskParameters`].
const SLURM_TASK_VARIABLE: &str = "DEADHEAT_SLURM_TASK";

/// What a Slurm task passes to the submitted command: the shard, the path of its store, and the shared run directory.
#[derive(Serialize, Deserialize)]
struct SlurmTaskParameters(ShardId, OsString, OsString);

/// The shard, store and shared directory of a command that runs as a Slurm task.
pub struct SlurmTask {
    pub shard: ShardId,
    pub store: PathBuf,
    directory: PathBuf,
}

impl SlurmTask {
    pub fn from_environment() -> Option<SlurmTask> {
        let SlurmTaskParameters(shard, store, directory) =
            serde_json::from_str(&std::env::var(SLURM_TASK_VARIABLE).ok()?).ok()?;
        Some(SlurmTask {
            shard,
            store: store.into(),
            directory: directory.into(),
        })
    }

    /// The durations by which the work is split into shards, as recorded at the first submission.
    pub fn read_submitted_durations(&self) -> Result<WorkUnitDurations, Refusal> {
        match SubmittedCommand::read_from_run_directory(&self.directory) {
            Ok(submitted) => Ok(submitted.times),
            Err(error) => Err(Refusal::Failed(format!("{}: {error}", self.directory.display()))),
        }
    }
}

/// `deadheat slurm-task`. It succeeds if the shard has delivered a result, whatever that is.
pub fn run(directory: &Path) -> ExitCode {
    match run_and_deliver_shard(directory) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => failed(&format!("the task of {} failed: {error}", directory.display())),
    }
}

fn run_and_deliver_shard(directory: &Path) -> io::Result<()> {
    // Slurm signals every process of a task. The shard then stores what it has, and this process must live to deliver it.
    interrupts();
    let submitted = SubmittedCommand::read_from_run_directory(directory)?;
    let index = std::env::var("SLURM_ARRAY_TASK_ID").unwrap_or_default();
    let shard = format!("{index}/{}", submitted.count).parse::<ShardId>();
    let shard = shard.map_err(|_| io::Error::other("it is not a task of deadheat's job array"))?;
    let [name, arguments @ ..] = &submitted.words[..] else {
        return Err(io::Error::other("its command is empty"));
    };
    let mark = running_marker_path(directory, shard.index);
    File::create(&mark)?;
    let store = tempfile::TempDir::with_prefix("deadheat-shard-")?;
    let message = serde_json::to_string(&SlurmTaskParameters(shard, store.path().into(), directory.into()))?;
    let mut command = Command::new(std::env::current_exe()?);
    command.arg0(name).args(arguments).env(SLURM_TASK_VARIABLE, message);
    command
        .current_dir(&submitted.directory)
        .env("PWD", &submitted.directory);
    let status = command.stdin(File::open(directory.join(SAVED_STDIN_FILE))?).status()?;
    let Some(header) = record::read_headers(store.path()).next() else {
        if status.signal() != Some(signal_hook::consts::SIGKILL) {
            fs::remove_file(mark)?;
        }
        return Err(io::Error::other(format!("shard {shard} has no result ({status})")));
    };
    copy_store_to_shared_directory(store.path(), directory, shard)?;
    fs::remove_file(mark)?;
    drop(store);
    if let Some(array) =
        std::env::var_os("SLURM_ARRAY_JOB_ID").filter(|_| super::shard_triggers_fail_fast(&header, submitted.enough))
    {
        // The array is on this node's cluster, whichever ones the submitting shell has named.
        let mut scancel = Command::new("scancel");
        super::queue::run_slurm_command(scancel.arg(array).env_remove("SLURM_CLUSTERS")).map_err(io::Error::other)?;
    }
    Ok(())
}

/// Copies a shard's store of findings, without its caches, from the node to the shared directory. Every attempt gets a directory of its
/// own.
fn copy_store_to_shared_directory(store: &Path, directory: &Path, shard: ShardId) -> io::Result<()> {
    let draft = tempfile::TempDir::with_prefix_in(format!("{}-", shard.index), directory)?;
    for part in ["", record::RECORDS_DIRECTORY] {
        fs::create_dir_all(draft.path().join(part))?;
        for entry in fs::read_dir(store.join(part))? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                let copy = draft.path().join(part).join(entry.file_name());
                fs::copy(entry.path(), &copy)?;
                File::open(copy)?.sync_all()?;
            }
        }
    }
    let name = draft.path().file_name().unwrap_or_default();
    fs::rename(draft.path(), directory.join(TASK_RESULT_STORES_DIRECTORY).join(name))
}
