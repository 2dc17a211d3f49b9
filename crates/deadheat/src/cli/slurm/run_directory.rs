//! The directory `STORE/slurm/KEY`, which the submitting process and the Slurm tasks share. The key is a hash of the command and of the
//! builds that it works on, so a rebuilt program starts from scratch.

use crate::cli::refusal::Refusal;
use crate::cli::sharding::Request;
use deadheat_campaign::hash::Fnv;
use deadheat_campaign::report::Verdict;
use deadheat_campaign::shard::ShardId;
use deadheat_campaign::shard::job::Whole;
use deadheat_campaign::shard::times::WorkUnitDurations;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// The file name of the batch script. The script's arguments are the command, so nothing needs quoting.
pub(super) const BATCH_SCRIPT_FILE: &str = "run.sh";
/// The name of the subdirectory into which Slurm tasks copy their stores of findings when they end.
pub(super) const TASK_RESULT_STORES_DIRECTORY: &str = "stores";
pub(super) const SAVED_STDIN_FILE: &str = "stdin";
const SUBMITTED_COMMAND_FILE: &str = "command.json";
const TASK_LOGS_DIRECTORY: &str = "logs";
/// The number of lines that are shown from the end of a failed task's log.
const SHOWN_LOG_TAIL_LINES: usize = 8;

/// The command that every task runs.
#[derive(Serialize, Deserialize)]
pub(super) struct SubmittedCommand {
    pub words: Vec<OsString>,
    pub directory: OsString,
    pub count: u32,
    pub enough: Option<Verdict>,
    /// The durations by which the work is split into shards, as they were at the first submission, so that the split never changes.
    pub times: WorkUnitDurations,
}

impl SubmittedCommand {
    pub fn read_from_run_directory(directory: &Path) -> io::Result<SubmittedCommand> {
        Ok(serde_json::from_slice(&fs::read(
            directory.join(SUBMITTED_COMMAND_FILE),
        )?)?)
    }
}

/// The directory that the Slurm tasks of one command share, locked by the submitting process.
pub(super) struct SlurmSharedDirectory {
    pub path: PathBuf,
    pub key: String,
    _lock: File,
}

impl SlurmSharedDirectory {
    /// Opens the directory of the current command, or makes it.
    pub fn open_or_create(
        whole: &Whole,
        count: u32,
        times: &WorkUnitDurations,
        request: &Request<'_>,
    ) -> Result<SlurmSharedDirectory, Refusal> {
        let failed = |error: io::Error| Refusal::Failed(format!("{}: {error}", request.store.display()));
        let submitted = SubmittedCommand {
            words: std::env::args_os().collect(),
            directory: std::env::current_dir().map_err(failed)?.into(),
            count,
            enough: request.enough,
            times: times.clone(),
        };
        let job = whole
            .assignment_for(ShardId { index: 1, count }, &WorkUnitDurations::default())
            .job;
        let identity = serde_json::to_vec(&(&submitted.words, &submitted.directory, job)).unwrap_or_default();
        let key = Fnv::default().bytes(&identity).bytes(request.stdin).hex();
        let path = std::path::absolute(request.store.join("slurm").join(&key)).map_err(failed)?;
        for directory in [TASK_RESULT_STORES_DIRECTORY, TASK_LOGS_DIRECTORY] {
            // The stores hold the inputs of the user's tests.
            let made = fs::DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(path.join(directory));
            made.map_err(failed)?;
        }
        let lock = File::create(path.join("lock")).map_err(failed)?;
        // Some cluster file systems have no locks; that is no reason to refuse.
        if matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock)) {
            return Err(Refusal::Failed("the same command is already running".into()));
        }
        if SubmittedCommand::read_from_run_directory(&path).is_err() {
            let json = serde_json::to_vec(&submitted).unwrap_or_default();
            let files = [
                (BATCH_SCRIPT_FILE, &b"#!/bin/sh\nexec \"$@\"\n"[..]),
                (SAVED_STDIN_FILE, request.stdin),
                (SUBMITTED_COMMAND_FILE, &json),
            ];
            for (name, bytes) in files {
                fs::write(path.join(name), bytes).map_err(failed)?;
            }
        }
        Ok(SlurmSharedDirectory { path, key, _lock: lock })
    }

    pub fn logs_directory(&self) -> PathBuf {
        self.path.join(TASK_LOGS_DIRECTORY)
    }

    /// The paths of the stores that tasks have delivered.
    pub fn task_result_store_paths(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.path.join(TASK_RESULT_STORES_DIRECTORY))
            .into_iter()
            .flatten()
            .flatten();
        entries.map(|entry| entry.path()).collect()
    }

    /// Whether a task began and was killed before it could end in any orderly way.
    pub fn was_task_killed(&self, index: u32) -> bool {
        running_marker_path(&self.path, index).exists()
    }

    /// Removes the marks that killed tasks have left for these shards. Called before the shards are submitted again.
    pub fn remove_running_markers(&self, shards: &[u32]) {
        for index in shards {
            // There is no mark unless the task was killed.
            let _ = fs::remove_file(running_marker_path(&self.path, *index));
        }
    }

    /// A message that says that the shard with this index did not finish, with the last lines of its log. `None` if there is no log.
    pub fn shard_failure_message(&self, index: u32) -> Option<String> {
        let file = self.logs_directory().join(format!("{index}.log"));
        let log = fs::read(&file).ok()?;
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<&str> = log.lines().collect();
        let end = lines[lines.len().saturating_sub(SHOWN_LOG_TAIL_LINES)..].join("\n  ");
        Some(format!(
            "shard {index} did not finish; {} ends with:\n  {end}",
            file.display()
        ))
    }

    /// Removes the stores and the submitted command, but keeps the logs, so that the same command starts from scratch.
    pub fn remove_all_but_logs(self) {
        // The results are in the merged store. What cannot be removed only makes the next run a resumed one.
        let _ = fs::remove_dir_all(self.path.join(TASK_RESULT_STORES_DIRECTORY));
        for file in [SUBMITTED_COMMAND_FILE, SAVED_STDIN_FILE, BATCH_SCRIPT_FILE] {
            let _ = fs::remove_file(self.path.join(file));
        }
    }
}

/// The path of the marker file that exists while the task with this index runs.
pub(super) fn running_marker_path(directory: &Path, index: u32) -> PathBuf {
    directory.join(TASK_LOGS_DIRECTORY).join(format!("{index}.running"))
}
