//! Unpacks the runtime, the pass and the other parts, if `cargo install` has embedded them in the executable (see `build.rs`).

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use super::cache;

/// A tar archive of all installed files except the `deadheat` executable. It is empty if those files are installed beside the executable
/// instead of embedded in it.
static EMBEDDED_INSTALLATION_TAR: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/parts.tar"));

static UNPACKED_INSTALL_PREFIX: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
    let tool = std::env::current_exe()
        .ok()
        .filter(|_| !EMBEDDED_INSTALLATION_TAR.is_empty())?;
    let unpack = |prefix: &Path| {
        tar::Archive::new(EMBEDDED_INSTALLATION_TAR).unpack(prefix)?;
        symlink(&tool, prefix.join("bin/deadheat"))
    };
    let unpacked = cache::find_or_create_entry("installation", (env!("DEADHEAT_PARTS_HASH"), &tool), unpack);
    unpacked
        .inspect_err(|error| eprintln!("deadheat: error: cannot unpack the runtime: {error}"))
        .ok()
});

/// The prefix of the installation, which is unpacked into the cache on first use.
pub fn prefix() -> Option<&'static Path> {
    UNPACKED_INSTALL_PREFIX.as_deref()
}
