//! Unpacks the runtime, the pass and the other parts, if `cargo install` has embedded them in the executable (see `build.rs`).

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use super::cache;

/// A tar archive of an installation without the tool; empty if the parts are installed beside the tool.
static ARCHIVE: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/parts.tar"));

static PREFIX: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
    let tool = std::env::current_exe().ok().filter(|_| !ARCHIVE.is_empty())?;
    let unpack = |prefix: &Path| {
        tar::Archive::new(ARCHIVE).unpack(prefix)?;
        symlink(&tool, prefix.join("bin/deadheat"))
    };
    let unpacked = cache::entry("installation", (env!("DEADHEAT_PARTS_HASH"), &tool), unpack);
    unpacked
        .inspect_err(|error| eprintln!("deadheat: error: cannot unpack the runtime: {error}"))
        .ok()
});

/// The prefix of the installation, which is unpacked into the cache on first use.
pub fn prefix() -> Option<&'static Path> {
    PREFIX.as_deref()
}
