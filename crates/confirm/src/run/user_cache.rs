//! The user's cache, and the part of it that tells the runtime where to rewrite prebuilt libraries.

use deadheat_wire::server::{KNOWN_LIBRARIES, NEW_LIBRARIES};
use std::borrow::Cow;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// The path of deadheat's cache: `$DEADHEAT_CACHE`, or else a folder in the user's cache directory.
pub fn directory() -> io::Result<PathBuf> {
    let set = |name: &str| std::env::var_os(name).filter(|v| !v.is_empty()).map(PathBuf::from);
    let directory = set("DEADHEAT_CACHE")
        .or_else(|| set("XDG_CACHE_HOME").map(|d| d.join("deadheat")))
        .or_else(|| set("HOME").map(|d| d.join(".cache/deadheat")));
    std::path::absolute(directory.ok_or_else(|| io::Error::other("no directory for a cache: set DEADHEAT_CACHE"))?)
}

/// The directory in the cache that has one directory for each private build.
pub const BUILDS: &str = "builds";
/// The subdirectory of each private build's directory that stands for the root of the file system.
pub const BUILD_ROOT: &str = "root";

/// Replaces the paths of copies in a private build by the paths of the user's original files, throughout a text.
pub fn with_original_paths(text: Cow<'_, str>) -> Cow<'_, str> {
    static START: LazyLock<Option<String>> = LazyLock::new(|| {
        Some(format!(
            "{}/{BUILDS}/",
            directory().ok()?.canonicalize().ok()?.to_str()?
        ))
    });
    let Some(start) = START.as_deref().filter(|start| text.contains(start)) else {
        return text;
    };
    let mut parts = text.split(start);
    let mut original = String::from(parts.next().unwrap_or_default());
    for part in parts {
        match part
            .split_once('/')
            .and_then(|(_build, rest)| rest.strip_prefix(BUILD_ROOT))
        {
            Some(path) => original += path,
            None => original.extend([start, part]),
        }
    }
    original.into()
}

/// Lets the runs in this scratch directory read the cached data on prebuilt libraries. They cannot write to the cache, since their files
/// are private.
pub(crate) fn offer_libraries(scratch: &Path) -> io::Result<()> {
    std::fs::create_dir(scratch.join(NEW_LIBRARIES))?;
    std::os::unix::fs::symlink(directory()?.join(NEW_LIBRARIES), scratch.join(KNOWN_LIBRARIES))
}

/// Copies the data on prebuilt libraries that the runs in `scratch` have stored into the cache. The runtime ignores a partly written file.
pub(crate) fn keep_libraries(scratch: &Path) -> io::Result<()> {
    let cache = directory()?.join(NEW_LIBRARIES);
    for file in std::fs::read_dir(scratch.join(NEW_LIBRARIES))? {
        let file = file?;
        std::fs::create_dir_all(&cache)?;
        std::fs::copy(file.path(), cache.join(file.file_name()))?;
    }
    Ok(())
}
