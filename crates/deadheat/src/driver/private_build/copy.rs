//! Copies the project for a private build (one that leaves the user's files unchanged), and keeps that copy up to date.
//!
//! A record lists the copied files, and which of them the build has replaced or removed. If the copy differs from the record, or a change
//! by the user collides with a build output, the copy is made from scratch. So no write ever follows a link that the build has made.

use super::listing::{CopyListingEntry, ProjectCopyListing};
use super::path_under_root;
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

const MANIFEST_FILE_NAME: &str = "copied";

/// How much an update changed the copy of the project, from least to most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProjectCopyChange {
    /// Nothing has changed.
    None,
    /// The contents of some files have changed, but no file was added or removed.
    Contents,
    /// Files were added or removed.
    Names,
    /// The copy is new, and has no output of an earlier build.
    Everything,
}

#[derive(Default, Serialize, Deserialize)]
struct CopyManifest {
    trees: Vec<OsString>,
    entries: BTreeMap<OsString, CopiedFileRecord>,
}

#[derive(Serialize, Deserialize)]
struct CopiedFileRecord {
    /// A hash of the original file's listing entry (its kind, size and change time, or link target) when this copy was made.
    original: u64,
    /// The file type and modification time of the copy, as [`file_type_and_mtime`] returns them.
    copy: Option<(u32, i64, i64)>,
    /// The build has replaced or removed the copied file.
    is_output: bool,
}

/// The type of a file, and its time of modification unless it is a directory. None if it does not exist.
fn file_type_and_mtime(path: &Path) -> Option<(u32, i64, i64)> {
    let file = path.symlink_metadata().ok()?;
    let (seconds, nanoseconds) = if file.is_dir() {
        (0, 0)
    } else {
        (file.mtime(), file.mtime_nsec())
    };
    Some((file.mode() >> 12, seconds, nanoseconds))
}

fn hash_listing_entry(entry: &CopyListingEntry) -> u64 {
    rustc_hash::FxBuildHasher.hash_one(entry)
}

/// Whether a path is in a `.git` directory. Such files are kept in step with the originals, but their changes cause no rebuild.
fn is_in_git_directory(path: &Path) -> bool {
    path.components().any(|part| part.as_os_str() == ".git")
}

impl CopyManifest {
    fn load_from_directory(directory: &Path) -> Option<CopyManifest> {
        postcard::from_bytes(&fs::read(directory.join(MANIFEST_FILE_NAME)).ok()?).ok()
    }

    fn save_to_directory(&self, directory: &Path) -> io::Result<()> {
        fs::write(
            directory.join(MANIFEST_FILE_NAME),
            postcard::to_vec(self).map_err(io::Error::other)?,
        )
    }

    /// The kind of change that is needed to make the copy below `root` match `listing`.
    fn change_needed_to_update_copy(&self, root: &Path, listing: &ProjectCopyListing) -> ProjectCopyChange {
        let of_old = self
            .entries
            .iter()
            .filter(|(path, _)| !is_in_git_directory(path.as_ref()));
        let of_old = of_old.map(|(path, old)| match listing.entries.get(Path::new(path)) {
            _ if file_type_and_mtime(&path_under_root(root, path.as_ref())) != old.copy => {
                ProjectCopyChange::Everything
            }
            Some(entry) if hash_listing_entry(entry) == old.original => ProjectCopyChange::None,
            Some(CopyListingEntry::File { is_binary: true, .. }) if old.is_output => ProjectCopyChange::None,
            Some(CopyListingEntry::File { is_binary: false, .. }) if !old.is_output => ProjectCopyChange::Contents,
            None if !old.is_output => ProjectCopyChange::Names,
            _ => ProjectCopyChange::Everything,
        });
        let is_new = |path: &Path| !self.entries.contains_key(path.as_os_str()) && !is_in_git_directory(path);
        let of_new = listing.entries.iter().filter(|(path, _)| is_new(path));
        let of_new = of_new.map(
            |(path, entry)| match (entry, path_under_root(root, path).symlink_metadata()) {
                (_, Err(_)) => ProjectCopyChange::Names,
                // The user's ordinary build has made the same output as the private one.
                (CopyListingEntry::Directory, Ok(own)) if own.is_dir() => ProjectCopyChange::None,
                (CopyListingEntry::File { is_binary: true, .. } | CopyListingEntry::Link(_), Ok(_)) => {
                    ProjectCopyChange::None
                }
                _ => ProjectCopyChange::Everything,
            },
        );
        let has_other_trees = !self.trees.iter().map(Path::new).eq(&listing.trees);
        of_old
            .chain(of_new)
            .chain(has_other_trees.then_some(ProjectCopyChange::Everything))
            .max()
            .unwrap_or(ProjectCopyChange::None)
    }
}

pub(super) fn delete_copy_manifest(directory: &Path) -> io::Result<()> {
    remove_path_if_exists(&directory.join(MANIFEST_FILE_NAME))
}

/// Updates the project's copy below `root` to match `listing`. The manifest of copied files is kept in `directory`.
pub(super) fn sync_project_copy(
    directory: &Path,
    root: &Path,
    listing: &ProjectCopyListing,
    is_incremental: bool,
) -> io::Result<ProjectCopyChange> {
    let mut record = CopyManifest::load_from_directory(directory).unwrap_or_default();
    let change = match record.change_needed_to_update_copy(root, listing) {
        change if is_incremental || change == ProjectCopyChange::None => change,
        _ => ProjectCopyChange::Everything,
    };
    // An update that is cut short leaves no record.
    delete_copy_manifest(directory)?;
    if change == ProjectCopyChange::Everything {
        remove_path_if_exists(root)?;
        record.entries.clear();
    }
    symlink_siblings_of_copied_dirs(root, &listing.trees)?;
    let is_gone = |path: &OsString, _: &mut CopiedFileRecord| !listing.entries.contains_key(Path::new(path));
    for (path, _) in Vec::from_iter(record.entries.extract_if(.., is_gone)).iter().rev() {
        remove_path_if_exists(&path_under_root(root, path.as_ref()))?;
    }
    for (path, entry) in &listing.entries {
        let (copy, original) = (path_under_root(root, path), hash_listing_entry(entry));
        let is_output = match record.entries.get(path.as_os_str()) {
            Some(old) if old.original == original => continue,
            _ if is_in_git_directory(path) => false,
            Some(old) => old.is_output,
            None => copy.symlink_metadata().is_ok_and(|own| !own.is_dir()),
        };
        if !is_output {
            let made = create_entry_in_copy(path, entry, root, change == ProjectCopyChange::Everything);
            made.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))?;
        }
        record.entries.insert(
            path.into(),
            CopiedFileRecord {
                original,
                copy: file_type_and_mtime(&copy),
                is_output,
            },
        );
    }
    record.trees = listing.trees.iter().map(Into::into).collect();
    record.save_to_directory(directory).map(|()| change)
}

/// Marks the copied files that the build has replaced or removed as build outputs in the manifest, so that the next update keeps those
/// changes.
pub(super) fn record_build_outputs(directory: &Path, root: &Path) -> io::Result<()> {
    let Some(mut record) = CopyManifest::load_from_directory(directory) else {
        return Ok(());
    };
    for (path, copied) in &mut record.entries {
        let now = file_type_and_mtime(&path_under_root(root, path.as_ref()));
        // A directory that has become something else stays a difference.
        if now != copied.copy && !Path::new(path).is_dir() {
            (copied.copy, copied.is_output) = (now, true);
        }
    }
    record.save_to_directory(directory)
}

fn remove_path_if_exists(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(file) if file.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

fn create_entry_in_copy(original: &Path, entry: &CopyListingEntry, root: &Path, is_new_copy: bool) -> io::Result<()> {
    let copy = path_under_root(root, original);
    if !matches!(entry, CopyListingEntry::Directory) || !copy.symlink_metadata().is_ok_and(|own| own.is_dir()) {
        remove_path_if_exists(&copy)?;
    }
    match entry {
        CopyListingEntry::Directory => fs::create_dir_all(copy),
        CopyListingEntry::Link(target) if target.is_absolute() => symlink(path_under_root(root, target), copy),
        CopyListingEntry::Link(target) | CopyListingEntry::Original(target) => symlink(target, copy),
        CopyListingEntry::GitObjects => {
            fs::create_dir_all(copy.join("info"))?;
            fs::write(
                copy.join("info/alternates"),
                [original.as_os_str().as_bytes(), b"\n"].concat(),
            )
        }
        CopyListingEntry::File { is_binary, .. } => {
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
fn symlink_siblings_of_copied_dirs(root: &Path, trees: &BTreeSet<PathBuf>) -> io::Result<()> {
    let ancestors = BTreeSet::from_iter(trees.iter().flat_map(|tree| tree.ancestors().skip(1)));
    for ancestor in &ancestors {
        fs::create_dir_all(path_under_root(root, ancestor))?;
        for old in fs::read_dir(path_under_root(root, ancestor))? {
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
            let link = path_under_root(root, &neighbour);
            if !trees.contains(&neighbour) && !ancestors.contains(&*neighbour) && link.symlink_metadata().is_err() {
                symlink(neighbour, link)?;
            }
        }
    }
    Ok(())
}
