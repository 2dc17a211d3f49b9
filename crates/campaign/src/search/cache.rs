//! What searches keep for the next run: a directory with one file for each test.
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

/// The directory's default name inside a store.
pub const DIRECTORY: &str = "coverage";
/// The most bytes of an entry after decompression.
const MAX_BYTES: u64 = 256 << 20;

/// What is known about one test or hunt.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Entry {
    /// A hash of deadheat's version and of the options that decide what is searched.
    pub settings: String,
    /// What the runs depended on, if that is known. Otherwise only the share is kept.
    pub footprint: Option<Footprint>,
    /// The [shape](super::summary::shape) of the first run.
    pub first_run: Option<u64>,
    /// The hashes of the functions at its edges.
    pub functions: Vec<u64>,
    /// The result, if a later run may reuse it.
    pub clean: Option<Clean>,
    /// The share of a search that has used it or finished, and has no such result. The same share shows its findings again.
    pub share: Option<Cost>,
    /// The number of tests that shared the price.
    #[serde(default)]
    pub selected: usize,
    /// A hash of the executable. The journal has addresses in it.
    pub build: u64,
    /// How far the search came.
    #[serde(skip)]
    pub journal: Option<Journal>,
}

/// A search without findings that was complete, or has had its share of a price.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Clean {
    /// Its figures.
    pub search: Search,
    /// Its candidates, and how many of them it has settled.
    #[serde(default)]
    pub candidates: (u32, u32),
    /// What its exhaustive search has covered.
    pub executions: Option<deadheat_report::executions::Executions>,
    /// The kinds of search that had to stay off.
    pub disabled: Vec<DisabledSearch>,
    /// Its effort.
    pub effort: Effort,
    /// What it has left; nothing if it was complete.
    pub remaining: Vec<Remaining>,
}

/// See the module.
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

    /// Replaces the entry with this name. It is not synced: the checksum shows a file that a crash has cut.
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
