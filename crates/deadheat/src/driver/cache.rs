//! The user's cache, which holds the parts that deadheat makes on first use.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::{Path, PathBuf};

/// `$DEADHEAT_CACHE`, else a folder in the user's cache directory.
pub fn directory() -> io::Result<PathBuf> {
    let set = |name: &str| std::env::var_os(name).filter(|v| !v.is_empty()).map(PathBuf::from);
    let directory = set("DEADHEAT_CACHE")
        .or_else(|| set("XDG_CACHE_HOME").map(|d| d.join("deadheat")))
        .or_else(|| set("HOME").map(|d| d.join(".cache/deadheat")));
    std::path::absolute(directory.ok_or_else(|| io::Error::other("no directory for a cache: set DEADHEAT_CACHE"))?)
}

/// The entry of this kind for `key`. If it is missing, `make` fills it while other processes wait.
pub fn entry(kind: &str, key: impl Hash, make: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<PathBuf> {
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
