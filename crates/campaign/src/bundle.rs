//! Bundles: one finding with all that its replay needs, in a gzip-compressed tar file.
//!
//! | entry | contents |
//! |---|---|
//! | `manifest.json` | the finding, the command and what a replay must show |
//! | `schedule` | the plan and the recorded switches, encoded with postcard |
//! | `stdin` | the standard input |
//! | `root/` | the program, its libraries and its input files, each below its original absolute path |
//!
//! Since `root/` mirrors the original layout, relative paths and `$ORIGIN` work unchanged. Absolute paths in the command
//! are rewritten. A bundle may come from anyone, so unpacking trusts none of its names or sizes.

pub mod archive;
mod dynamic_section;
mod environment;
pub mod manifest;
mod named_paths;
mod packing;
mod reduction;
mod unpacked;

pub use manifest::BundleManifest;
pub use packing::{PackError, PortabilityWarning, WrittenBundle, write_bundle_of_execution};
pub use unpacked::{BundleReplayResult, UnpackedBundle, replay_bundle};

use deadheat_confirm::{RunError, StageError};
use std::io;
use std::path::PathBuf;

/// Why a bundle cannot be replayed.
#[derive(Debug, thiserror::Error)]
pub enum BundleError {
    /// The file cannot be opened.
    #[error(transparent)]
    Open(io::Error),
    /// The file is not a bundle.
    #[error("this is not a deadheat bundle; `deadheat bundle ID -o FILE` writes one")]
    NotABundle,
    /// The bundle is truncated or corrupted.
    #[error("the bundle is damaged ({0}); copy or download it again")]
    Damaged(String),
    /// An entry's name is an absolute path or contains `..`.
    #[error("the bundle is refused: the path {0:?} leaves its directory")]
    Escapes(PathBuf),
    /// An entry is a link or a device.
    #[error("the bundle is refused: {0:?} is neither a regular file nor a directory")]
    SpecialFile(PathBuf),
    /// The bundle exceeds the limit on its total size or on its number of entries.
    #[error(
        "the bundle is refused: it holds more than {} GiB or {} files",
        archive::MAX_UNPACKED_BYTES >> 30,
        archive::MAX_ENTRIES
    )]
    TooLarge,
    /// A newer version of deadheat wrote the bundle.
    #[error("the bundle was written by a newer deadheat ({0}); replay it with that version")]
    Newer(String),
    /// The temporary directory cannot be written.
    #[error("the bundle cannot be unpacked: {0}; name another place with TMPDIR=DIRECTORY")]
    Unpack(io::Error),
    /// The environment in which the program runs could not be set up.
    #[error(transparent)]
    Stage(#[from] StageError),
    /// The program did not start.
    #[error(transparent)]
    Run(#[from] RunError),
}

fn damaged_bundle_error(why: impl ToString) -> BundleError {
    BundleError::Damaged(why.to_string().escape_debug().to_string())
}
