//! The user's cache, and the part of it that tells the runtime where to rewrite prebuilt libraries.

use deadheat_wire::server::{KNOWN_LIBRARIES, NEW_LIBRARIES};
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

/// Lets the runs in this scratch directory read the cache. They cannot write to it, since their files are private.
pub(crate) fn offer_libraries(scratch: &Path) -> io::Result<()> {
    std::fs::create_dir(scratch.join(NEW_LIBRARIES))?;
    std::os::unix::fs::symlink(directory()?.join(NEW_LIBRARIES), scratch.join(KNOWN_LIBRARIES))
}

/// Copies what those runs have stored to the cache. The runtime ignores a file that is only partly written.
pub(crate) fn keep_libraries(scratch: &Path) -> io::Result<()> {
    let cache = directory()?.join(NEW_LIBRARIES);
    for file in std::fs::read_dir(scratch.join(NEW_LIBRARIES))? {
        let file = file?;
        std::fs::create_dir_all(&cache)?;
        std::fs::copy(file.path(), cache.join(file.file_name()))?;
    }
    Ok(())
}
