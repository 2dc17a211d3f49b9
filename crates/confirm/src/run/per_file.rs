//! A cache of values that are computed from the contents of a file.
//!
//! A test suite hunts hundreds of times in one executable, which may have hundreds of megabytes.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

/// A file at one time: device, inode, length and change time.
type Version = (u64, u64, u64, i64, i64);

/// The cache starts again when it holds this many files.
const MAX_FILES: usize = 256;
/// Two changes within this time may have the same timestamp, so a younger file is not cached.
const TICK: Duration = Duration::from_millis(100);

/// One value for each version of a file.
#[derive(Debug, Default)]
pub struct PerFile<T>(Mutex<BTreeMap<Version, T>>);

impl<T: Clone> PerFile<T> {
    /// An empty cache.
    pub const fn new() -> PerFile<T> {
        PerFile(Mutex::new(BTreeMap::new()))
    }

    /// The value for the file as it is now.
    pub fn get(&self, path: &Path, compute: impl FnOnce() -> T) -> T {
        let Ok(value) = self.try_get(path, || Ok::<T, std::convert::Infallible>(compute()));
        value
    }

    /// The same for a computation that can fail. Errors are not cached.
    pub fn try_get<E>(&self, path: &Path, compute: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        let Some(version) = settled_version(path) else {
            return compute();
        };
        if let Some(value) = self.values().get(&version) {
            return Ok(value.clone());
        }
        let value = compute()?;
        let mut values = self.values();
        if values.len() >= MAX_FILES {
            values.clear();
        }
        values.insert(version, value.clone());
        Ok(value)
    }

    fn values(&self) -> MutexGuard<'_, BTreeMap<Version, T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn settled_version(path: &Path) -> Option<Version> {
    let file = path.metadata().ok()?;
    let changed = UNIX_EPOCH + Duration::new(file.ctime().try_into().ok()?, file.ctime_nsec() as u32);
    let is_settled = changed.elapsed().is_ok_and(|age| age > TICK);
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
            std::thread::sleep(TICK * 2);
            assert_eq!(cache.get(&path, || text), text);
            assert_eq!(cache.get(&path, || "computed again"), text);
        }
        std::fs::remove_file(&path).unwrap();
        assert_eq!(cache.try_get(&path, || Err("gone")), Err("gone"));
    }
}
