//! Remembers the store (the directory of findings) of the last suite that was tested from a directory, so that other commands find it
//! without `--store`.

use deadheat_campaign::confirm::user_cache;
use deadheat_campaign::store::DIRECTORY;
use std::ffi::OsString;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

/// The file in the user's cache that holds the path of the current directory's last store. No file is written to the source tree.
fn last_store_pointer_file() -> io::Result<PathBuf> {
    let mut hasher = DefaultHasher::new();
    std::env::current_dir()?.hash(&mut hasher);
    Ok(user_cache::directory()?.join(format!("stores/{:016x}", hasher.finish())))
}

/// Records that a suite has used this store. If there is no cache, later commands need the `--store` option that the report prints.
pub fn remember_last_store(store: &Path) {
    let write = |file: PathBuf| {
        std::fs::create_dir_all(file.parent().unwrap_or(&file))?;
        std::fs::write(&file, std::path::absolute(store)?.as_os_str().as_bytes())
    };
    let _ = last_store_pointer_file().and_then(write);
}

/// The default store: the one in the current directory if it exists, or else that of the last suite tested from here.
pub fn default() -> PathBuf {
    let here = PathBuf::from(DIRECTORY);
    let last = last_store_pointer_file()
        .and_then(std::fs::read)
        .map(|path| PathBuf::from(OsString::from_vec(path)));
    last.ok().filter(|last| !here.exists() && last.is_dir()).unwrap_or(here)
}
