//! The record file that a finished shard leaves in its store: `shards/I-of-N-HASH.json.gz`.
//!
//! The file has two lines of JSON, a [`ShardRecordHeader`] and a [`ShardRecordBody`]. It is renamed into place after all else is stored, and
//! gzip's checksum shows any damage. A store can hold several records; a merged store has those of all its shards.

use super::ShardId;
use super::job::{ShardAssignment, ShardedJob, Work};
use super::times::WorkUnitDurations;
use crate::options::Hunt;
use crate::program::hash::Fnv;
use crate::store::{Store, StoreError, StoredTest};
use deadheat_report::notice::ShardNotice;
use deadheat_report::{Notice, Report, Trouble, Verdict};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::{BTreeSet, HashSet};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};

/// The subdirectory of a store that holds the shard records.
pub const RECORDS_DIRECTORY: &str = "shards";
const RECORD_FILE_SUFFIX: &str = ".json.gz";
/// The version of the shard record format. Fields may be added without raising it.
const RECORD_FORMAT_VERSION: u32 = 1;
/// The maximum size in bytes of a decompressed record header. `MAX_RECORD_BYTES` is the maximum for a whole record.
const MAX_HEADER_BYTES: u64 = 64 << 20;
const MAX_RECORD_BYTES: u64 = 4 << 30;

/// The first line of a shard record: which shard wrote it, and how that shard ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ShardRecordHeader {
    version: u32,
    /// The shard that wrote the record.
    pub shard: ShardId,
    /// The job that the shard belongs to.
    pub job: ShardedJob,
    /// Whether a signal ended the shard early.
    pub interrupted: bool,
    /// Whether the shard's search is complete.
    pub complete: bool,
    /// The error that kept the shard from doing its work, if any.
    pub error: Option<String>,
    /// The strongest verdict among the shard's findings.
    pub verdict: Option<Verdict>,
    /// The duration of a static scan, divided among the shard's files in proportion to their weights.
    pub times: WorkUnitDurations,
}

/// The second line of a shard's record file: the shard's report and test results.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ShardRecordBody<'a> {
    pub report: Cow<'a, Report>,
    /// The notices of the report that are true of the job only if every shard has them.
    pub conditional: Vec<Notice>,
    /// For each finding in the user's baseline of accepted findings, the commands that showed it and that this shard did not search
    /// completely.
    pub unchecked: Vec<BTreeSet<String>>,
    /// The position of each of the report's tests in the suite.
    pub positions: Vec<usize>,
    /// The report's tests in the form that the store keeps.
    pub tests: Vec<StoredTest>,
}

/// The paths of a store's shard records, sorted.
pub fn record_paths(store: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(store.join(RECORDS_DIRECTORY))
        .into_iter()
        .flatten()
        .flatten();
    let records = entries.filter(|entry| entry.file_name().to_string_lossy().ends_with(RECORD_FILE_SUFFIX));
    let mut files: Vec<PathBuf> = records.map(|entry| entry.path()).collect();
    files.sort();
    files
}

/// The headers of a store's shard records. Unreadable ones are skipped.
pub fn read_headers(store: &Path) -> impl Iterator<Item = ShardRecordHeader> {
    record_paths(store)
        .into_iter()
        .filter_map(|file| read_header(&file).ok())
}

/// Reads the header of a record.
pub(super) fn read_header(file: &Path) -> io::Result<ShardRecordHeader> {
    let header: ShardRecordHeader = read_json_line(&mut open_decompressed(file, MAX_HEADER_BYTES)?)?;
    let ShardId { index, count } = header.shard;
    match header.version {
        RECORD_FORMAT_VERSION if count == header.job.count && format!("{index}/{count}").parse::<ShardId>().is_ok() => {
            Ok(header)
        }
        RECORD_FORMAT_VERSION => Err(io::Error::other("its shard number is out of range")),
        _ => Err(io::Error::other("a newer deadheat wrote it")),
    }
}

/// Reads the body of a record, and verifies the checksum.
pub(super) fn read_body(file: &Path) -> io::Result<ShardRecordBody<'static>> {
    let mut lines = open_decompressed(file, MAX_RECORD_BYTES)?;
    lines.skip_until(b'\n')?;
    let body = read_json_line(&mut lines)?;
    io::copy(&mut lines, &mut io::sink())?;
    Ok(body)
}

fn open_decompressed(file: &Path, limit: u64) -> io::Result<impl BufRead + use<>> {
    Ok(BufReader::new(GzDecoder::new(File::open(file)?).take(limit)))
}

fn read_json_line<T: DeserializeOwned>(lines: &mut impl BufRead) -> io::Result<T> {
    let mut line = Vec::new();
    lines.read_until(b'\n', &mut line)?;
    Ok(serde_json::from_slice(&line)?)
}

/// Removes a store's shard records that are damaged or whose header satisfies `is_outdated`.
pub fn remove_outdated(store: &Path, is_outdated: impl Fn(&ShardRecordHeader) -> bool) -> io::Result<()> {
    let files = record_paths(store).into_iter();
    let mut outdated = files.filter(|file| read_header(file).ok().is_none_or(|header| is_outdated(&header)));
    outdated.try_for_each(std::fs::remove_file)
}

/// Writes a shard record into a store atomically, by renaming a temporary file.
pub(super) fn write_atomically(store: &Path, name: &Path, bytes: &[u8]) -> io::Result<()> {
    let directory = store.join(RECORDS_DIRECTORY);
    std::fs::create_dir_all(&directory)?;
    let mut draft = tempfile::NamedTempFile::new_in(&directory)?;
    draft.write_all(bytes)?;
    draft.as_file().sync_all()?;
    draft.persist(directory.join(name))?;
    Ok(())
}

/// Records the results of a shard in its store.
pub fn save_shard_results(directory: &Path, part: &ShardAssignment, hunt: &Hunt) -> Result<(), StoreError> {
    let report = &hunt.report;
    let mut tests = Store::open(directory)?.tests()?;
    let own: HashSet<&str> = report.tests.iter().map(|test| &*test.name).collect();
    tests.retain(|test| own.contains(&*test.result.name));
    let bytes: u64 = part.units.iter().map(|(_, unit)| unit.weight).sum();
    let files = part.units.iter().filter(|_| part.job.work == Work::Files);
    let rate = report.stats.seconds / bytes.max(1) as f64;
    let times = files.map(|(_, unit)| (unit.name.clone(), unit.weight as f64 * rate));
    let header = ShardRecordHeader {
        version: RECORD_FORMAT_VERSION,
        shard: part.shard,
        job: part.job.clone(),
        interrupted: hunt.interrupted,
        complete: report.stats.complete.get(),
        error: hunt
            .trouble
            .as_ref()
            .filter(|trouble| !trouble.is_tests_not_passed())
            .map(Trouble::to_string),
        verdict: report.findings.iter().map(|finding| finding.verdict).max(),
        times: WorkUnitDurations(times.collect()),
    };
    let is_conditional = |notice: &&Notice| {
        matches!(
            notice,
            Notice::UnusedSuppression(_) | Notice::MoreUnusedSuppressions(_) | Notice::Shard(ShardNotice::NoEntry(_))
        )
    };
    let accepted = report.stats.baseline.iter().flatten();
    let body = ShardRecordBody {
        report: Cow::Borrowed(report),
        conditional: report.notices.iter().filter(is_conditional).cloned().collect(),
        unchecked: accepted.map(|accepted| accepted.unchecked.clone()).collect(),
        positions: part.units.iter().map(|unit| unit.0).take(report.tests.len()).collect(),
        tests,
    };
    write_compressed_record(directory, &header, &body).map_err(StoreError::Shard)
}

fn write_compressed_record(store: &Path, header: &ShardRecordHeader, body: &ShardRecordBody<'_>) -> io::Result<()> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    packed.write_all(&serde_json::to_vec(header)?)?;
    packed.write_all(b"\n")?;
    packed.write_all(&serde_json::to_vec(body)?)?;
    packed.write_all(b"\n")?;
    let bytes = packed.finish()?;
    let ShardId { index, count } = header.shard;
    let name = format!(
        "{index}-of-{count}-{}{RECORD_FILE_SUFFIX}",
        Fnv::default().bytes(&bytes).hex()
    );
    write_atomically(store, Path::new(&name), &bytes)
}
