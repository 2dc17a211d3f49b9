//! Finds the shard records in the stores that are to be merged, and checks that they belong to one job.

use super::MergeError;
use crate::shard::ShardId;
use crate::shard::job::ShardedJob;
use crate::shard::record::{self, ShardRecordHeader};
use crate::store::{Store, StoreError};
use deadheat_report::notice::{ShardMismatch, ShardNotice};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// One execution of one shard of a job. A shard may have been run more than once, for example when CI retried it.
#[derive(Debug)]
pub(super) struct ShardAttempt {
    pub store: PathBuf,
    /// The path of the record file that this run of the shard wrote.
    pub file: PathBuf,
    pub header: ShardRecordHeader,
    /// Whether the store's database is undamaged.
    pub is_store_intact: bool,
}

impl ShardAttempt {
    /// The record's file name, which includes a hash of its contents.
    pub fn record_file_name(&self) -> &Path {
        Path::new(self.file.file_name().unwrap_or_default())
    }
}

/// Reads the `named` stores. Returns their job, its attempts sorted by shard with the best first, and notices about unusable stores.
pub(super) fn find_shard_attempts(
    named: &[PathBuf],
) -> Result<(ShardedJob, Vec<ShardAttempt>, Vec<ShardNotice>), MergeError> {
    let stores = named.iter().flat_map(|path| stores_at_path(path));
    let stores: BTreeMap<PathBuf, PathBuf> = stores
        .map(|store| (store.canonicalize().unwrap_or_else(|_| store.clone()), store))
        .collect();
    let (mut attempts, mut notices) = (Vec::new(), Vec::new());
    for store in stores.values() {
        read_attempts_from_store(store, &mut attempts, &mut notices)?;
    }
    if attempts
        .iter()
        .all(|attempt| attempt.header.job.is_externally_launched())
    {
        join_harness_tests_into_one_job(&mut attempts);
    }
    attempts.sort_by_cached_key(|attempt| {
        let header = &attempt.header;
        let flaws = (header.interrupted, header.error.is_some(), !header.complete);
        (
            header.shard,
            !attempt.is_store_intact,
            flaws,
            attempt.record_file_name().to_owned(),
        )
    });
    let Some(first) = attempts.first() else {
        return Err(MergeError::NoShard(notices));
    };
    for other in &attempts {
        if let Some(mismatch) = job_mismatch(&first.header.job, &other.header.job) {
            return Err(MergeError::Mismatch(first.store.clone(), other.store.clone(), mismatch));
        }
    }
    Ok((first.header.job.clone(), attempts, notices))
}

/// Combines tests that an external harness launched separately into one job, with one shard for each test.
fn join_harness_tests_into_one_job(attempts: &mut [ShardAttempt]) {
    let names: BTreeSet<String> = attempts
        .iter()
        .map(|attempt| attempt.header.job.split.clone())
        .collect();
    let names = Vec::from_iter(names);
    let count = names.len() as u32;
    for ShardAttempt { header, .. } in attempts {
        let index = names.partition_point(|name| *name <= header.job.split) as u32;
        header.shard = ShardId { index, count };
        header.job.split.clone_from(&names[0]);
        (header.job.count, header.job.builds) = (count, BTreeSet::new());
    }
}

/// The stores anywhere below a directory, as a harness leaves them. Symbolic links are not followed.
fn stores_below(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let inner = entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .map(|entry| entry.path());
    inner
        .flat_map(|path| {
            if is_store_directory(&path) {
                vec![path]
            } else {
                stores_below(&path)
            }
        })
        .collect()
}

fn is_store_directory(path: &Path) -> bool {
    Store::exists(path) || !record::record_paths(path).is_empty()
}

/// Expands a path into stores: the path itself if it is a store, or else the stores in or below that directory.
fn stores_at_path(path: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    let inside: Vec<PathBuf> = entries
        .map(|entry| entry.path())
        .filter(|path| is_store_directory(path))
        .collect();
    let inside = if inside.is_empty() && !is_store_directory(path) {
        stores_below(path)
    } else {
        inside
    };
    match inside.is_empty() || !record::record_paths(path).is_empty() {
        true => vec![path.into()],
        false => inside,
    }
}

fn read_attempts_from_store(
    store: &Path,
    attempts: &mut Vec<ShardAttempt>,
    notices: &mut Vec<ShardNotice>,
) -> Result<(), StoreError> {
    let files = record::record_paths(store);
    if files.is_empty() {
        let name = store.display().to_string();
        notices.push(match store.exists() {
            true => ShardNotice::Unfinished(name),
            false => ShardNotice::NoStore(name),
        });
        return Ok(());
    }
    let mut damaged = |path: &Path, why: String| {
        let path = path.display().to_string();
        notices.push(ShardNotice::Damaged { path, why });
    };
    let is_sound = match Store::read(store).and_then(|database| database.check()) {
        Ok(()) => true,
        Err(error @ StoreError::Newer(..)) => return Err(error),
        Err(StoreError::Unreadable(_, why)) => {
            damaged(store, why);
            false
        }
        Err(_) => {
            damaged(store, "its database is missing".into());
            false
        }
    };
    for file in files {
        match record::read_header(&file) {
            Ok(header) => attempts.push(ShardAttempt {
                store: store.into(),
                file,
                header,
                is_store_intact: is_sound,
            }),
            Err(error) => damaged(&file, error.to_string()),
        }
    }
    Ok(())
}

fn job_mismatch(first: &ShardedJob, other: &ShardedJob) -> Option<ShardMismatch> {
    let mut differing = first.builds.difference(&other.builds);
    let rebuilt = differing.find(|(name, _)| other.builds.iter().any(|build| build.0 == *name));
    match rebuilt {
        _ if first.work != other.work => Some(ShardMismatch::Work(first.work, other.work)),
        Some((name, _)) => Some(ShardMismatch::Build(name.clone())),
        None if first.count != other.count => Some(ShardMismatch::Count(first.count, other.count)),
        None => (first != other).then_some(ShardMismatch::Split(first.work)),
    }
}
