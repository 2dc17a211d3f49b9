//! Merges the stores of shards into one store and one report.
//!
//! A shard may have been run more than once. Findings come from every attempt; tests and figures come from the attempt
//! that got furthest, so nothing is lost and nothing is counted twice.

mod attempts;
mod total;

use super::job::Work;
use super::record;
use crate::options::Hunt;
use crate::store::{Notes, Store, StoreError, StoredTest, Subject};
use attempts::ShardAttempt;
use deadheat_report::notice::{ShardMismatch, ShardNotice};
use deadheat_report::{Notice, Remaining, Report};
use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use total::ShardTotals;

/// Why stores cannot be merged. The merged store is then unchanged.
#[derive(Debug, thiserror::Error)]
pub enum MergeError {
    /// None of the stores has a finished shard.
    #[error(
        "there is no finished shard to merge; name the stores of commands that ran with --shard, or of launched tests{}",
        .0.iter().map(|notice| format!("\n  {notice}")).collect::<String>()
    )]
    NoShard(Vec<ShardNotice>),
    /// Two stores belong to different jobs.
    #[error("{} and {} cannot be merged: {}", .0.display(), .1.display(), .2)]
    Mismatch(PathBuf, PathBuf, ShardMismatch),
    /// The merged store cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The result of a merge.
#[derive(Debug)]
pub struct MergedShards {
    /// The kind of work that was split among the shards.
    pub work: Work,
    /// The report of the whole job.
    pub hunt: Hunt,
}

/// Merges stores, or directories of stores, into `out`. Shards that are already in `out` count only if `stores` names it too.
pub fn merge_stores(out: &Path, stores: &[PathBuf]) -> Result<MergedShards, MergeError> {
    let (job, attempts, notices) = attempts::find_shard_attempts(stores)?;
    let merged = Store::open(out)?;
    let Some(own) = merged.directory().and_then(|directory| directory.canonicalize().ok()) else {
        return Err(StoreError::Shard(std::io::Error::other(merged.warnings.join("; "))).into());
    };
    let mut total = ShardTotals::new(job, notices, &merged.warnings);
    let mut read: Vec<&ShardAttempt> = Vec::new();
    merged.together(|| {
        let mut imported = BTreeSet::from([own.clone()]);
        for attempt in attempts.iter().filter(|attempt| attempt.is_store_intact) {
            if imported.insert(attempt.store.canonicalize().unwrap_or_default()) {
                merged.import_store(&Store::read(&attempt.store)?)?;
            }
        }
        for attempt in &attempts {
            read.extend(total.add_attempt(attempt, Some(&merged))?.then_some(attempt));
        }
        Ok(())
    })?;
    let (mut result, tests) = total.into_merge_result();
    let report = &result.hunt.report;
    // `note_missing_shards` works that notice out again, from the records that the store has by then.
    let is_lasting = |notice: &&Notice| !matches!(notice, Notice::Shard(ShardNotice::Missing { .. }));
    let notes = Notes::from_command_notices(report.notices.iter().filter(is_lasting).cloned().collect());
    if result.work == Work::Tests {
        merged.replace_all_tests(&merge_test_results(merged.tests()?, tests), &notes)?;
    } else if let Ok(program) = u64::from_str_radix(&report.program.hash, 16) {
        merged.save_notes(Subject::Program(program), &notes)?;
    }
    replace_shard_records(&own, &read).map_err(StoreError::Shard)?;
    result.hunt.store = Some(out.into());
    Ok(result)
}

/// Appends the `merged` test results to the `earlier` results of other tests. Without its test's result, a stored hunt would count as
/// incomplete.
fn merge_test_results(mut earlier: Vec<StoredTest>, merged: Vec<StoredTest>) -> Vec<StoredTest> {
    let keys: HashSet<_> = merged.iter().map(StoredTest::group_and_name).collect();
    earlier.retain(|old| !keys.contains(&old.group_and_name()));
    earlier.extend(merged);
    earlier
}

/// Copies the shard records of the undamaged `attempts` into a store, and removes all its other shard records.
fn replace_shard_records(store: &Path, attempts: &[&ShardAttempt]) -> std::io::Result<()> {
    let mut kept = BTreeSet::new();
    for attempt in attempts.iter().filter(|attempt| attempt.is_store_intact) {
        record::write_atomically(store, attempt.record_file_name(), &std::fs::read(&attempt.file)?)?;
        kept.insert(store.join(record::RECORDS_DIRECTORY).join(attempt.record_file_name()));
    }
    let mut others = record::record_paths(store)
        .into_iter()
        .filter(|file| !kept.contains(file));
    others.try_for_each(std::fs::remove_file)
}

/// Whether a store has shard records of a static scan.
pub fn has_scan(store: &Path) -> bool {
    record::read_headers(store).any(|header| header.job.work == Work::Files)
}

/// The merged report of the static scan whose shard records are in `store`. None if it has no such records.
pub fn stored_scan(store: &Path) -> Result<Option<Report>, MergeError> {
    if !has_scan(store) {
        return Ok(None);
    }
    let (job, attempts, notices) = attempts::find_shard_attempts(&[store.into()])?;
    let mut total = ShardTotals::new(job, notices, &[]);
    for attempt in &attempts {
        total.add_attempt(attempt, None)?;
    }
    Ok(Some(total.into_merge_result().0.hunt.report))
}

/// Marks a report of a store's hunts as incomplete if the store has only some shards of a job.
pub fn note_missing_shards(store: &Path, report: &mut Report) {
    let of_hunts = record::read_headers(store).filter(|header| header.job.work != Work::Files);
    let shards: Vec<_> = of_hunts.map(|header| header.shard).collect();
    let present = shards.iter().map(|shard| shard.index).collect();
    mark_incomplete_if_missing(shards.first().map_or(0, |shard| shard.count), &present, report);
}

/// Marks `report` as incomplete if any of the `count` shards is not `present`. Returns the number of missing shards.
fn mark_incomplete_if_missing(count: u32, present: &BTreeSet<u32>, report: &mut Report) -> usize {
    let shards: Vec<u32> = (1..=count).filter(|index| !present.contains(index)).collect();
    let missing = shards.len();
    if missing > 0 {
        report
            .stats
            .mark_incomplete(Remaining::MissingShards { count: missing as u32 });
        report.notices.insert(0, ShardNotice::Missing { shards, count }.into());
    }
    missing
}
