//! The directory `STORE/slurm/KEY`, which the submitting process and the Slurm tasks share. The key is a hash of the command and of the
//! builds that it works on, so a rebuilt program starts from scratch.

use crate::cli::refusal::Refusal;
use crate::cli::sharding::Request;
use deadheat_campaign::hash::Fnv;
use deadheat_campaign::report::Verdict;
use deadheat_campaign::shard::Shard;
use deadheat_campaign::shard::job::Whole;
use deadheat_campaign::shard::times::Times;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// The file name of the batch script. The script's arguments are the command, so nothing needs quoting.
pub(super) const SCRIPT: &str = "run.sh";
/// The directory of the stores that tasks have delivered.
pub(super) const STORES: &str = "stores";
pub(super) const STDIN: &str = "stdin";
const COMMAND: &str = "command.json";
const LOGS: &str = "logs";
/// The number of lines that are shown from the end of a failed task's log.
const LOG_LINES: usize = 8;

/// The command that every task runs.
#[derive(Serialize, Deserialize)]
pub(super) struct Submitted {
    pub words: Vec<OsString>,
    pub directory: OsString,
    pub count: u32,
    pub enough: Option<Verdict>,
    /// The durations by which the work is split into shards, as they were at the first submission, so that the split never changes.
    pub times: Times,
}

impl Submitted {
    pub fn read(directory: &Path) -> io::Result<Submitted> {
        Ok(serde_json::from_slice(&fs::read(directory.join(COMMAND))?)?)
    }
}

/// The directory that the Slurm tasks of one command share, locked by the submitting process.
pub(super) struct RunDirectory {
    pub path: PathBuf,
    pub key: String,
    _lock: File,
}

impl RunDirectory {
    /// Opens the directory of the current command, or makes it.
    pub fn open(whole: &Whole, count: u32, times: &Times, request: &Request<'_>) -> Result<RunDirectory, Refusal> {
        let failed = |error: io::Error| Refusal::Failed(format!("{}: {error}", request.store.display()));
        let submitted = Submitted {
            words: std::env::args_os().collect(),
            directory: std::env::current_dir().map_err(failed)?.into(),
            count,
            enough: request.enough,
            times: times.clone(),
        };
        let job = whole.part(Shard { index: 1, count }, &Times::default()).job;
        let identity = serde_json::to_vec(&(&submitted.words, &submitted.directory, job)).unwrap_or_default();
        let key = Fnv::default().bytes(&identity).bytes(request.stdin).hex();
        let path = std::path::absolute(request.store.join("slurm").join(&key)).map_err(failed)?;
        for directory in [STORES, LOGS] {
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
        if Submitted::read(&path).is_err() {
            let json = serde_json::to_vec(&submitted).unwrap_or_default();
            let files = [
                (SCRIPT, &b"#!/bin/sh\nexec \"$@\"\n"[..]),
                (STDIN, request.stdin),
                (COMMAND, &json),
            ];
            for (name, bytes) in files {
                fs::write(path.join(name), bytes).map_err(failed)?;
            }
        }
        Ok(RunDirectory { path, key, _lock: lock })
    }

    pub fn logs(&self) -> PathBuf {
        self.path.join(LOGS)
    }

    /// The paths of the stores that tasks have delivered.
    pub fn stores(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.path.join(STORES)).into_iter().flatten().flatten();
        entries.map(|entry| entry.path()).collect()
    }

    /// Whether a task began and was killed before it could end in any orderly way.
    pub fn was_killed(&self, index: u32) -> bool {
        running_mark(&self.path, index).exists()
    }

    /// Removes the marks that killed tasks have left for these shards. Called before the shards are submitted again.
    pub fn forget_attempts(&self, shards: &[u32]) {
        for index in shards {
            // There is no mark unless the task was killed.
            let _ = fs::remove_file(running_mark(&self.path, *index));
        }
    }

    /// The end of the log of a shard that has no result.
    pub fn failure(&self, index: u32) -> Option<String> {
        let file = self.logs().join(format!("{index}.log"));
        let log = fs::read(&file).ok()?;
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<&str> = log.lines().collect();
        let end = lines[lines.len().saturating_sub(LOG_LINES)..].join("\n  ");
        Some(format!(
            "shard {index} did not finish; {} ends with:\n  {end}",
            file.display()
        ))
    }

    /// Removes the stores and the submitted command, but keeps the logs, so that the same command starts from scratch.
    pub fn close(self) {
        // The results are in the merged store. What cannot be removed only makes the next run a resumed one.
        let _ = fs::remove_dir_all(self.path.join(STORES));
        for file in [COMMAND, STDIN, SCRIPT] {
            let _ = fs::remove_file(self.path.join(file));
        }
    }
}

/// The path of the marker file that exists while the task with this index runs.
pub(super) fn running_mark(directory: &Path, index: u32) -> PathBuf {
    directory.join(LOGS).join(format!("{index}.running"))
}
