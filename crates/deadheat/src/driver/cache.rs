//! The per-user cache directory, which holds files that deadheat builds or unpacks on first use.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::{Path, PathBuf};

pub use deadheat_campaign::confirm::user_cache::directory;

/// The directory of the cache entry of this kind for `key`. If the entry is missing, `make` fills it while other processes wait.
pub fn find_or_create_entry(
    kind: &str,
    key: impl Hash,
    make: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<PathBuf> {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    let parent = directory()?.join(kind);
    let entry = parent.join(format!("{:016x}", hasher.finish()));
    if entry.is_dir() {
        return Ok(entry);
    }
    let unusable = |error| io::Error::other(format!("{}: {error}; set DEADHEAT_CACHE", parent.display()));
    fs::create_dir_all(&parent).map_err(unusable)?;
    let lock = File::create(entry.with_extension("lock")).map_err(unusable)?;
    lock.lock()?;
    if !entry.is_dir() {
        let partial = tempfile::tempdir_in(&parent)?;
        make(partial.path())?;
        fs::rename(partial.keep(), &entry)?;
    }
    Ok(entry)
}
