//! The user's cache directory for deadheat. One part of it records which instructions of prebuilt libraries the runtime must rewrite.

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

/// The directory in the cache that has one subdirectory for each private build: an instrumented build made outside the user's project.
pub const PRIVATE_BUILDS_DIRECTORY: &str = "builds";
/// The subdirectory that stands for the root of the file system in a private build (an instrumented build of a project's copy in the
/// cache).
pub const PRIVATE_BUILD_ROOT: &str = "root";

/// Throughout a text, replaces the paths of files that were copied into the cache for an instrumented build by the paths of the user's
/// originals.
pub fn with_original_paths(text: Cow<'_, str>) -> Cow<'_, str> {
    static BUILDS_PATH_PREFIX: LazyLock<Option<String>> = LazyLock::new(|| {
        Some(format!(
            "{}/{PRIVATE_BUILDS_DIRECTORY}/",
            directory().ok()?.canonicalize().ok()?.to_str()?
        ))
    });
    let Some(start) = BUILDS_PATH_PREFIX.as_deref().filter(|start| text.contains(start)) else {
        return text;
    };
    let mut parts = text.split(start);
    let mut original = String::from(parts.next().unwrap_or_default());
    for part in parts {
        match part
            .split_once('/')
            .and_then(|(_build, rest)| rest.strip_prefix(PRIVATE_BUILD_ROOT))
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
