//! Hashes the state of the file system, as far as runs could observe it. Timestamps and owners are left out.

use super::digest::{self, Blake3Builder};
use deadheat_confirm::PerFile;
use deadheat_wire::usage::FileUse;
use std::fs::{File, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The maximum number of files in a footprint, the list of a test's dependencies. A larger one would cost too much to check for changes.
const MAX_FOOTPRINT_FILES: usize = 20_000;
/// The mode bits that are hashed: the file type and the owner's permissions. The others depend on the umask of the checkout.
const HASHED_MODE_BITS: u32 = 0o170_700;

/// Hashes the state of the files that a test's runs used, for the test's footprint.
pub(super) struct FileStateHasher<'a> {
    contents: &'a PerFile<Option<u128>>,
    /// The canonical paths of the loaded files.
    loaded: Vec<PathBuf>,
    /// The time of the last change of a file whose contents were used.
    pub last_change: SystemTime,
    visited: usize,
}

impl<'a> FileStateHasher<'a> {
    /// Creates the hasher for one footprint. `contents` caches the hashes of regular files.
    pub(super) fn new(contents: &'a PerFile<Option<u128>>) -> FileStateHasher<'a> {
        FileStateHasher {
            contents,
            loaded: Vec::new(),
            last_change: UNIX_EPOCH,
            visited: 0,
        }
    }

    /// Registers an executable or library that the runs loaded, whose code is hashed separately.
    pub(super) fn register_loaded_binary(&mut self, path: &Path) -> Option<()> {
        self.update_last_change_time(&path.metadata().ok()?);
        self.loaded.push(path.canonicalize().ok()?);
        Some(())
    }

    fn update_last_change_time(&mut self, metadata: &Metadata) {
        let changed = UNIX_EPOCH + Duration::new(metadata.ctime().max(0) as u64, metadata.ctime_nsec() as u32);
        self.last_change = self.last_change.max(changed);
    }

    /// Hashes what a program can observe by using `path` as `how` says. Returns `None` if that can be anything, as with a pipe.
    pub(super) fn hash_path_into(&mut self, digest: &mut Blake3Builder, path: &Path, how: FileUse) -> Option<()> {
        self.visited += 1;
        if self.visited > MAX_FOOTPRINT_FILES {
            return None;
        }
        digest.add((path, path.read_link().ok()));
        let metadata = match path.metadata() {
            Ok(metadata) => metadata,
            Err(error) => {
                digest.add(error.raw_os_error());
                return Some(());
            }
        };
        let canonical = path.canonicalize().ok()?;
        digest.add((&canonical, metadata.mode() & HASHED_MODE_BITS));
        if how >= FileUse::Contents {
            self.update_last_change_time(&metadata);
        }
        match how {
            FileUse::Existence => {}
            FileUse::Status => {
                // A program that looks for itself would otherwise depend on all its functions.
                let has_size = metadata.is_file() && !self.loaded.contains(&canonical);
                digest.add(has_size.then_some(metadata.len()));
            }
            _ if metadata.is_file() => {
                digest.add(self.contents.get(path, || hash_file_contents(path))?);
            }
            _ if metadata.is_dir() => {
                let entries = path.read_dir().ok()?.map(|entry| Some(entry.ok()?.path()));
                let mut entries = entries.collect::<Option<Vec<_>>>()?;
                entries.sort();
                digest.add(entries.len());
                let inner = if how == FileUse::Tree { how } else { FileUse::Existence };
                for entry in entries {
                    self.hash_path_into(digest, &entry, inner)?;
                }
            }
            _ if is_proc_sys_or_dev_path(&canonical) => {}
            _ => return None,
        }
        Some(())
    }
}

fn hash_file_contents(path: &Path) -> Option<u128> {
    let mut hasher = blake3::Hasher::new();
    hasher.update_reader(File::open(path).ok()?).ok()?;
    Some(digest::truncate_to_u128(hasher.finalize()))
}

/// Whether the path is a device, or describes a process or the machine.
pub(super) fn is_proc_sys_or_dev_path(path: &Path) -> bool {
    ["/proc", "/sys", "/dev"].iter().any(|root| path.starts_with(root)) && !path.starts_with("/dev/shm")
}
