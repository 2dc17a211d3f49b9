//! The cache of search results for later invocations: a directory with one file for each test.
//!
//! A file has names and hashes, and no values of environment variables, arguments or files, so CI can save the directory. Shards
//! merge their caches by copying the files. A file that is damaged or of another version is ignored.

use super::journal::SearchJournal;
use crate::program::footprint::DependencyFootprint;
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
const MAX_CACHE_ENTRY_BYTES: u64 = 256 << 20;

/// The cached result and progress of the search of one test or hunt.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SearchCacheEntry {
    /// A hash of deadheat's version and of the options that decide what is searched.
    pub settings: String,
    /// The code, files and variables that the runs depended on. If that is not known, the entry keeps nothing of the search but its work
    /// budget, `share`.
    pub footprint: Option<DependencyFootprint>,
    /// The [shape](super::summary::hash_thread_switches) of the first run: a hash of its thread switches.
    pub first_run: Option<u64>,
    /// For each synchronisation edge of the search, the hash of the functions on its stack.
    pub functions: Vec<u64>,
    /// The result of a search without findings, if a later invocation may reuse it.
    pub clean: Option<CleanSearchResult>,
    /// The work budget of a search that used it up or finished, but has no reusable result in `clean`. A search with the same budget shows
    /// the same findings again.
    pub share: Option<Cost>,
    /// The number of tests that shared the suite's default budget.
    #[serde(default)]
    pub selected: usize,
    /// A hash of the executable. The journal contains addresses, so it is valid only for this build.
    pub build: u64,
    /// The results of the schedules that were already run, from which the search can continue.
    #[serde(skip)]
    pub journal: Option<SearchJournal>,
}

/// The result of a search without findings that was complete, or that used up its share of the suite's default budget.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CleanSearchResult {
    /// The statistics of the search.
    pub search: Search,
    /// The number of race candidates, and how many of them the search resolved.
    #[serde(default)]
    pub candidates: (u32, u32),
    /// The coverage of the exhaustive search, if there was one.
    pub executions: Option<deadheat_report::executions::Executions>,
    /// The kinds of search that could not be used for this program.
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

    fn entry_path(&self, name: &str) -> PathBuf {
        self.directory
            .join(format!("{}.gz", &blake3::hash(name.as_bytes()).to_hex()[..32]))
    }

    /// Reads the cached search result with this name. Returns `None` if it is missing or damaged.
    pub fn load_entry(&self, name: &str) -> Option<SearchCacheEntry> {
        let mut bytes = Vec::new();
        GzDecoder::new(File::open(self.entry_path(name)).ok()?)
            .take(MAX_CACHE_ENTRY_BYTES)
            .read_to_end(&mut bytes)
            .ok()?;
        let (head, journal) = bytes.split_at(memchr::memchr(b'\n', &bytes)?);
        Some(SearchCacheEntry {
            journal: postcard::from_bytes(&journal[1..]).ok()?,
            ..serde_json::from_slice(head).ok()?
        })
    }

    /// Replaces the entry with this name. The file is not synced, since its checksum reveals truncation by a crash.
    pub fn save_entry(&self, name: &str, entry: &SearchCacheEntry) -> io::Result<()> {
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
        encoder.finish()?.persist(self.entry_path(name))?;
        Ok(())
    }

    /// Removes the entry with this name, if there is one.
    pub fn remove_entry(&self, name: &str) -> io::Result<()> {
        match fs::remove_file(self.entry_path(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}
