//! Keeps a copy of a Make project's sources, since a makefile builds beside them. Nothing is written to the original.

use deadheat_campaign::store;
use std::collections::{BTreeMap, HashSet};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Directories that hold no sources.
const SKIPPED: [&str; 7] = [
    ".git",
    ".hg",
    ".svn",
    ".deps",
    ".libs",
    store::DIRECTORY,
    crate::driver::PROJECT_BUILD,
];
/// Text files that stand for the objects or test results of an earlier build.
const PRODUCT_EXTENSIONS: [&str; 4] = ["lo", "la", "trs", "gch"];

/// The files to copy, each with its size and the time of its last change.
type Listing = BTreeMap<PathBuf, (u64, i64, i64)>;

/// Makes the copy again if any source has changed. Makefiles often lack dependencies on headers, so an incremental build could
/// test old code.
pub(super) fn update(source: &Path, copy: &Path) -> io::Result<()> {
    let mut git = Command::new("git");
    let tracked = git
        .args(["ls-files", "-z", "--recurse-submodules"])
        .current_dir(source)
        .output();
    let tracked = tracked.map(|output| output.stdout).unwrap_or_default();
    let tracked = HashSet::from_iter(
        tracked
            .split(|byte| *byte == 0)
            .map(|name| Path::new(OsStr::from_bytes(name))),
    );
    let mut listing = Listing::new();
    list(source, Path::new(""), &tracked, &mut listing)?;
    let (stamp, hash) = (
        copy.join(".deadheat-copy"),
        blake3::hash(format!("{listing:?}").as_bytes()),
    );
    if fs::read(&stamp).is_ok_and(|known| known == hash.as_bytes()) {
        return Ok(());
    }
    fs::remove_dir_all(copy)?;
    for name in listing.keys() {
        let copied = copy_one(source, name, &copy.join(name));
        copied.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", name.display())))?;
    }
    fs::write(stamp, hash.as_bytes())
}

fn list(source: &Path, directory: &Path, tracked: &HashSet<&Path>, listing: &mut Listing) -> io::Result<()> {
    listing.insert(directory.into(), Default::default());
    for entry in fs::read_dir(source.join(directory))? {
        let entry = entry?;
        let (name, file) = (directory.join(entry.file_name()), entry.metadata()?);
        if SKIPPED.iter().any(|skipped| entry.file_name() == *skipped) {
            continue;
        }
        if file.is_dir() {
            list(source, &name, tracked, listing)?;
        } else if file.is_symlink() || file.is_file() && (tracked.contains(&*name) || !is_product(source, &name)) {
            listing.insert(name, (file.len(), file.ctime(), file.ctime_nsec()));
        }
    }
    Ok(())
}

/// Whether an earlier build with another compiler has made this file. What `configure` wrote names the original directory.
fn is_product(source: &Path, name: &Path) -> bool {
    let (path, mut start) = (source.join(name), [0; 7]);
    let is_configured = || {
        let is_own = ["config.status", "config.cache", "libtool"]
            .iter()
            .any(|own| name == Path::new(own));
        (is_own || path.with_added_extension("in").is_file()) && source.join("configure").is_file()
    };
    let has_extension = |extension: &OsStr| PRODUCT_EXTENSIONS.iter().any(|known| extension == *known);
    let is_binary = File::open(&path)
        .and_then(|mut file| file.read_exact(&mut start))
        .is_ok()
        && (start.starts_with(b"\x7fELF") || [b"!<arch>", b"!<thin>"].contains(&&start));
    is_binary || name.extension().is_some_and(has_extension) || is_configured()
}

fn copy_one(source: &Path, name: &Path, to: &Path) -> io::Result<()> {
    let from = source.join(name);
    let file = from.symlink_metadata()?;
    if file.is_dir() {
        fs::create_dir(to)
    } else if file.is_symlink() {
        // A relative link that leaves the project must still reach its target.
        let outside = from.canonicalize().ok().filter(|target| !target.starts_with(source));
        symlink(outside.map_or_else(|| fs::read_link(&from), Ok)?, to)
    } else {
        fs::copy(&from, to)?;
        // Make would generate files again that it takes to be out of date.
        File::open(to)?.set_modified(file.modified()?)
    }
}
