//! Preloads the library built from `preload.c` into a test command, and removes it from the environment of the tests' later runs.

use deadheat_confirm::user_cache;
use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The environment variable that lists the libraries which the dynamic loader preloads.
pub const LD_PRELOAD_VARIABLE: &str = "LD_PRELOAD";
/// The environment variable with the directory of deadheat's compiler drivers. If it is set, the preloaded library starts them in place of
/// the machine's compilers.
pub const COMPILER_DRIVER_DIR_VARIABLE: &str = "DEADHEAT_DRIVERS";
/// The name of the file, in the directory where a test command is recorded, in which the preloaded library lists uninstrumented executables
/// that have started threads.
pub(super) const THREADED_PROGRAMS_FILE: &str = "threaded";

const PRELOAD_LIBRARY_BYTES: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/preload.so"));
const LIBRARY_FILE_SUFFIX: &str = "-deadheat-preload.so";

/// Whether `byte` separates the entries of `LD_PRELOAD`. The dynamic loader has no way to escape these bytes.
fn is_ld_preload_separator(byte: &u8) -> bool {
    b" :".contains(byte)
}

/// Writes the preload library to a directory, unless it is there. It is never removed, because a daemon of the command may outlive
/// deadheat.
fn install_library(directory: &Path) -> io::Result<PathBuf> {
    let name = format!(
        "{}-{:.16}{LIBRARY_FILE_SUFFIX}",
        rustix::process::geteuid().as_raw(),
        blake3::hash(PRELOAD_LIBRARY_BYTES).to_hex()
    );
    let file = directory.join(name);
    if file.as_os_str().as_bytes().iter().any(is_ld_preload_separator) {
        return Err(io::Error::other(format!(
            "{} has a blank or a colon",
            directory.display()
        )));
    }
    // Another user may have put a file of this name into a shared directory.
    let is_own =
        |file: std::fs::Metadata| std::os::unix::fs::MetadataExt::uid(&file) == rustix::process::geteuid().as_raw();
    if !file.symlink_metadata().is_ok_and(is_own) {
        std::fs::create_dir_all(directory)?;
        let mut draft = tempfile::NamedTempFile::new_in(directory)?;
        draft.write_all(PRELOAD_LIBRARY_BYTES)?;
        draft.as_file().set_permissions(PermissionsExt::from_mode(0o755))?;
        draft.persist(&file)?;
    }
    Ok(file)
}

/// The value of [`LD_PRELOAD_VARIABLE`] with deadheat's preload library appended to the `known` value. Installs the library if necessary.
pub fn ld_preload_with_library(known: Option<&OsStr>) -> io::Result<OsString> {
    let cached = user_cache::directory().and_then(|cache| install_library(&cache));
    let library = cached.or_else(|_| install_library(Path::new("/tmp")))?;
    Ok(
        match known.and_then(|known| variable_without_library((LD_PRELOAD_VARIABLE.as_ref(), known))) {
            Some((_, others)) => [&*others, library.as_os_str()].join(OsStr::new(":")),
            None => library.into(),
        },
    )
}

/// An environment variable as it would be without deadheat's preload library. None if it would not be set.
pub(super) fn variable_without_library((name, value): (&OsStr, &OsStr)) -> Option<(OsString, OsString)> {
    if name != LD_PRELOAD_VARIABLE {
        return Some((name.into(), value.into()));
    }
    let files = value.as_bytes().split(is_ld_preload_separator);
    let others =
        Vec::from_iter(files.filter(|file| !file.is_empty() && !file.ends_with(LIBRARY_FILE_SUFFIX.as_bytes())));
    (!others.is_empty()).then(|| (name.into(), OsStr::from_bytes(&others.join(&b':')).into()))
}
