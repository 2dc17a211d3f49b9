//! The cache of search results for later invocations: a directory with one file for each test.
//!
//! A file has names and hashes, and no values of environment variables, arguments or files, so CI can save the directory. Shards
//! merge their caches by copying the files. A file that is damaged or of another version is ignored.

use super::journal::Journal;
use crate::program::footprint::Footprint;
use deadheat_planner::{Cost, Effort};
use deadheat_report::completeness::{Remaining, Search};
use deadheat_report::unproven::DisabledSearch;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::PathBuf;

/// The default name of the cache directory inside a store.
pub const DIRECTORY: &str = "coverage";
/// The maximum size of a cache entry after decompression.
const MAX_BYTES: u64 = 256 << 20;

/// The cached result and progress of the search of one test or hunt.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Entry {
    /// A hash of deadheat's version and of the options that decide what is searched.
    pub settings: String,
    /// The code, files and variables that the runs depended on. If that is not known, only `share` is kept of the search.
    pub footprint: Option<Footprint>,
    /// The [shape](super::summary::shape) of the first run: a hash of its thread switches.
    pub first_run: Option<u64>,
    /// For each synchronisation edge of the search, the hash of the functions on its stack.
    pub functions: Vec<u64>,
    /// The result of a search without findings, if a later invocation may reuse it.
    pub clean: Option<Clean>,
    /// The work budget of a search that used it up or finished, but has no `clean` result. The same budget shows its findings again.
    pub share: Option<Cost>,
    /// The number of tests that shared the suite's default budget.
    #[serde(default)]
    pub selected: usize,
    /// A hash of the executable. The journal contains addresses, so it is valid only for this build.
    pub build: u64,
    /// The results of the schedules that were already run, from which the search can continue.
    #[serde(skip)]
    pub journal: Option<Journal>,
}

/// The result of a search without findings that was complete, or that used up its share of the suite's default budget.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Clean {
    /// The statistics of the search.
    pub search: Search,
    /// The number of candidates, and how many of them the search resolved.
    #[serde(default)]
    pub candidates: (u32, u32),
    /// The coverage of the exhaustive search, if there was one.
    pub executions: Option<deadheat_report::executions::Executions>,
    /// The kinds of search that had to stay off.
    pub disabled: Vec<DisabledSearch>,
    /// The effort level with which the search ran.
    pub effort: Effort,
    /// The work that the search left undone; empty if it was complete.
    pub remaining: Vec<Remaining>,
}

/// A directory that caches the result and progress of each test's search, one file for each test.
#[derive(Clone, Debug)]
pub struct Cache {
    directory: PathBuf,
}

impl Cache {
    /// The cache in this directory, which is made when the first entry is saved.
    pub fn new(directory: PathBuf) -> Cache {
        Cache { directory }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.directory
            .join(format!("{}.gz", &blake3::hash(name.as_bytes()).to_hex()[..32]))
    }

    /// The entry with this name.
    pub fn load(&self, name: &str) -> Option<Entry> {
        let mut bytes = Vec::new();
        GzDecoder::new(File::open(self.file(name)).ok()?)
            .take(MAX_BYTES)
            .read_to_end(&mut bytes)
            .ok()?;
        let (head, journal) = bytes.split_at(memchr::memchr(b'\n', &bytes)?);
        Some(Entry {
            journal: postcard::from_bytes(&journal[1..]).ok()?,
            ..serde_json::from_slice(head).ok()?
        })
    }

    /// Replaces the entry with this name. The file is not synced, since its checksum reveals truncation by a crash.
    pub fn save(&self, name: &str, entry: &Entry) -> io::Result<()> {
        let mut bytes = serde_json::to_vec(entry)?;
        bytes.push(b'\n');
        bytes.extend(postcard::to_vec(&entry.journal).map_err(io::Error::other)?);
        fs::create_dir_all(&self.directory)?;
        let permissions = std::os::unix::fs::PermissionsExt::from_mode(0o666);
        let draft = tempfile::Builder::new()
            .permissions(permissions)
            .tempfile_in(&self.directory)?;
        let mut encoder = GzEncoder::new(draft, Compression::fast());
        encoder.write_all(&bytes)?;
        encoder.finish()?.persist(self.file(name))?;
        Ok(())
    }

    /// Removes the entry with this name, if there is one.
    pub fn remove(&self, name: &str) -> io::Result<()> {
        match fs::remove_file(self.file(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}
