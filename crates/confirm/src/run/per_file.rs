//! A cache of values that are computed from the contents of a file.
//!
//! Testing a whole suite uses one executable hundreds of times, and that file may have hundreds of megabytes.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

/// Identifies one version of a file: device, inode, length and change time.
type FileVersion = (u64, u64, u64, i64, i64);

/// The cache is emptied when it holds this many files.
const MAX_CACHED_FILES: usize = 256;
/// Two changes of a file within this time may get the same timestamp, so a file that was changed more recently is not cached.
const TIMESTAMP_GRANULARITY: Duration = Duration::from_millis(100);

/// The cached value for one file. It is locked while the value is computed, so that other threads wait instead of computing it too.
type CacheSlot<T> = Arc<Mutex<Option<T>>>;

/// A cache with one computed value for each version of a file.
#[derive(Debug, Default)]
pub struct PerFile<T>(Mutex<BTreeMap<FileVersion, CacheSlot<T>>>);

impl<T: Clone> PerFile<T> {
    /// An empty cache.
    pub const fn new() -> PerFile<T> {
        PerFile(Mutex::new(BTreeMap::new()))
    }

    /// Returns the cached value for the current version of the file, and calls `compute` if there is none.
    pub fn get(&self, path: &Path, compute: impl FnOnce() -> T) -> T {
        let Ok(value) = self.try_get(path, || Ok::<T, std::convert::Infallible>(compute()));
        value
    }

    /// Returns the cached value for the current version of the file, or else calls `compute`, which can fail. Errors are not cached.
    pub fn try_get<E>(&self, path: &Path, compute: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        let Some(version) = cacheable_file_version(path) else {
            return compute();
        };
        let slot = self.slot_for_version(version);
        let mut slot = lock_ignoring_poison(&slot);
        match &*slot {
            Some(value) => Ok(value.clone()),
            None => Ok(slot.insert(compute()?).clone()),
        }
    }

    fn slot_for_version(&self, version: FileVersion) -> CacheSlot<T> {
        let mut slots = lock_ignoring_poison(&self.0);
        if slots.len() >= MAX_CACHED_FILES && !slots.contains_key(&version) {
            slots.clear();
        }
        slots.entry(version).or_default().clone()
    }
}

fn lock_ignoring_poison<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn cacheable_file_version(path: &Path) -> Option<FileVersion> {
    let file = path.metadata().ok()?;
    let changed = UNIX_EPOCH + Duration::new(file.ctime().try_into().ok()?, file.ctime_nsec() as u32);
    let is_settled = changed.elapsed().is_ok_and(|age| age > TIMESTAMP_GRANULARITY);
    is_settled.then(|| (file.dev(), file.ino(), file.len(), file.ctime(), file.ctime_nsec()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_computed_once_for_each_version() {
        let path = std::env::temp_dir().join(format!("dh-per-file-{}", std::process::id()));
        let cache = PerFile::new();
        for text in ["one", "two"] {
            std::fs::write(&path, text).unwrap();
            assert_eq!(cache.get(&path, || text), text);
            std::thread::sleep(TIMESTAMP_GRANULARITY * 2);
            assert_eq!(cache.get(&path, || text), text);
            assert_eq!(cache.get(&path, || "computed again"), text);
        }
        std::fs::remove_file(&path).unwrap();
        assert_eq!(cache.try_get(&path, || Err("gone")), Err("gone"));
    }
}
