//! Copies the project for a private build (one that leaves the user's files unchanged), and keeps that copy up to date.
//!
//! A record lists the copied files, and which of them the build has replaced or removed. If the copy differs from the record, or a change
//! by the user collides with a build output, the copy is made from scratch. So no write ever follows a link that the build has made.

use super::below;
use super::listing::{Entry, Listing};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File};
use std::hash::BuildHasher;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

const RECORD: &str = "copied";

/// How much an update changed the copy of the project, from least to most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Change {
    /// Nothing has changed.
    None,
    /// Some files have other contents.
    Contents,
    /// Files were added or removed.
    Names,
    /// The copy is new, and has no output of an earlier build.
    Everything,
}

#[derive(Default, Serialize, Deserialize)]
struct Record {
    trees: Vec<OsString>,
    entries: BTreeMap<OsString, Copied>,
}

#[derive(Serialize, Deserialize)]
struct Copied {
    /// A hash of the listing entry from which this copy was made.
    original: u64,
    /// The file type and modification time of the copy, as [`state`] returns them.
    copy: Option<(u32, i64, i64)>,
    /// The build has replaced or removed the copied file.
    is_output: bool,
}

/// The type of a file, and its time of modification unless it is a directory. None if it does not exist.
fn state(path: &Path) -> Option<(u32, i64, i64)> {
    let file = path.symlink_metadata().ok()?;
    let (seconds, nanoseconds) = if file.is_dir() {
        (0, 0)
    } else {
        (file.mtime(), file.mtime_nsec())
    };
    Some((file.mode() >> 12, seconds, nanoseconds))
}

fn fingerprint(entry: &Entry) -> u64 {
    rustc_hash::FxBuildHasher.hash_one(entry)
}

/// Whether a path is in a `.git` directory. Such files are kept in step with the originals, but their changes cause no rebuild.
fn is_history(path: &Path) -> bool {
    path.components().any(|part| part.as_os_str() == ".git")
}

impl Record {
    fn load(directory: &Path) -> Option<Record> {
        postcard::from_bytes(&fs::read(directory.join(RECORD)).ok()?).ok()
    }

    fn save(&self, directory: &Path) -> io::Result<()> {
        fs::write(
            directory.join(RECORD),
            postcard::to_vec(self).map_err(io::Error::other)?,
        )
    }

    /// The kind of change that is needed to make the copy below `root` match `listing`.
    fn change(&self, root: &Path, listing: &Listing) -> Change {
        let of_old = self.entries.iter().filter(|(path, _)| !is_history(path.as_ref()));
        let of_old = of_old.map(|(path, old)| match listing.entries.get(Path::new(path)) {
            _ if state(&below(root, path.as_ref())) != old.copy => Change::Everything,
            Some(entry) if fingerprint(entry) == old.original => Change::None,
            Some(Entry::File { is_binary: true, .. }) if old.is_output => Change::None,
            Some(Entry::File { is_binary: false, .. }) if !old.is_output => Change::Contents,
            None if !old.is_output => Change::Names,
            _ => Change::Everything,
        });
        let is_new = |path: &Path| !self.entries.contains_key(path.as_os_str()) && !is_history(path);
        let of_new = listing.entries.iter().filter(|(path, _)| is_new(path));
        let of_new = of_new.map(|(path, entry)| match (entry, below(root, path).symlink_metadata()) {
            (_, Err(_)) => Change::Names,
            // The user's ordinary build has made the same output as the private one.
            (Entry::Directory, Ok(own)) if own.is_dir() => Change::None,
            (Entry::File { is_binary: true, .. } | Entry::Link(_), Ok(_)) => Change::None,
            _ => Change::Everything,
        });
        let has_other_trees = !self.trees.iter().map(Path::new).eq(&listing.trees);
        of_old
            .chain(of_new)
            .chain(has_other_trees.then_some(Change::Everything))
            .max()
            .unwrap_or(Change::None)
    }
}

pub(super) fn invalidate(directory: &Path) -> io::Result<()> {
    remove(&directory.join(RECORD))
}

/// Updates the copy below `root`, whose record is in `directory`.
pub(super) fn update(directory: &Path, root: &Path, listing: &Listing, is_incremental: bool) -> io::Result<Change> {
    let mut record = Record::load(directory).unwrap_or_default();
    let change = match record.change(root, listing) {
        change if is_incremental || change == Change::None => change,
        _ => Change::Everything,
    };
    // An update that is cut short leaves no record.
    invalidate(directory)?;
    if change == Change::Everything {
        remove(root)?;
        record.entries.clear();
    }
    link_neighbours(root, &listing.trees)?;
    let is_gone = |path: &OsString, _: &mut Copied| !listing.entries.contains_key(Path::new(path));
    for (path, _) in Vec::from_iter(record.entries.extract_if(.., is_gone)).iter().rev() {
        remove(&below(root, path.as_ref()))?;
    }
    for (path, entry) in &listing.entries {
        let (copy, original) = (below(root, path), fingerprint(entry));
        let is_output = match record.entries.get(path.as_os_str()) {
            Some(old) if old.original == original => continue,
            _ if is_history(path) => false,
            Some(old) => old.is_output,
            None => copy.symlink_metadata().is_ok_and(|own| !own.is_dir()),
        };
        if !is_output {
            let made = make(path, entry, root, change == Change::Everything);
            made.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))?;
        }
        record.entries.insert(
            path.into(),
            Copied {
                original,
                copy: state(&copy),
                is_output,
            },
        );
    }
    record.trees = listing.trees.iter().map(Into::into).collect();
    record.save(directory).map(|()| change)
}

/// Records the files that the build has replaced or removed.
pub(super) fn settle(directory: &Path, root: &Path) -> io::Result<()> {
    let Some(mut record) = Record::load(directory) else {
        return Ok(());
    };
    for (path, copied) in &mut record.entries {
        let now = state(&below(root, path.as_ref()));
        // A directory that has become something else stays a difference.
        if now != copied.copy && !Path::new(path).is_dir() {
            (copied.copy, copied.is_output) = (now, true);
        }
    }
    record.save(directory)
}

fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(file) if file.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

fn make(original: &Path, entry: &Entry, root: &Path, is_new_copy: bool) -> io::Result<()> {
    let copy = below(root, original);
    if !matches!(entry, Entry::Directory) || !copy.symlink_metadata().is_ok_and(|own| own.is_dir()) {
        remove(&copy)?;
    }
    match entry {
        Entry::Directory => fs::create_dir_all(copy),
        Entry::Link(target) if target.is_absolute() => symlink(below(root, target), copy),
        Entry::Link(target) | Entry::Original(target) => symlink(target, copy),
        Entry::GitObjects => {
            fs::create_dir_all(copy.join("info"))?;
            fs::write(
                copy.join("info/alternates"),
                [original.as_os_str().as_bytes(), b"\n"].concat(),
            )
        }
        Entry::File { is_binary, .. } => {
            fs::copy(original, &copy)?;
            let time = match () {
                // A build that knows how to make a binary must not take the user's uninstrumented one for its own.
                () if *is_binary => SystemTime::UNIX_EPOCH + Duration::from_secs(1),
                // Cargo's outputs outlast the copy, so they must be older than it.
                () if !is_new_copy || original.extension().is_some_and(|extension| extension == "rs") => return Ok(()),
                // Make would generate files again that it takes to be out of date.
                () => original.metadata()?.modified()?,
            };
            File::open(copy)?.set_modified(time)
        }
    }
}

/// Creates the ancestor directories of the copied trees, with symbolic links to the other entries of the original directories. So a
/// relative path that leaves a tree still works.
fn link_neighbours(root: &Path, trees: &BTreeSet<PathBuf>) -> io::Result<()> {
    let ancestors = BTreeSet::from_iter(trees.iter().flat_map(|tree| tree.ancestors().skip(1)));
    for ancestor in &ancestors {
        fs::create_dir_all(below(root, ancestor))?;
        for old in fs::read_dir(below(root, ancestor))? {
            // A write to a link that leads nowhere would create a file beside the project.
            let old = old?.path();
            if !old.exists() {
                fs::remove_file(old)?;
            }
        }
        for neighbour in fs::read_dir(ancestor)
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path())
        {
            let link = below(root, &neighbour);
            if !trees.contains(&neighbour) && !ancestors.contains(&*neighbour) && link.symlink_metadata().is_err() {
                symlink(neighbour, link)?;
            }
        }
    }
    Ok(())
}
