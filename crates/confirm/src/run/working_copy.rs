//! A run's copy of the working directory, for machines without mount namespaces.
//!
//! The copy lies below copies of its ancestors, whose other entries are links to the originals. So a relative path
//! such as `../data` leads where it does outside a run.
//!
//! Of a large directory only the top is copied, and the rest is linked. A run that writes through such a link changes a shared
//! file, which the runtime notices as it does for an absolute path.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::fs::{self, DirEntry, File};
use std::io::{self, Read};
use std::os::unix::fs::{FileTypeExt, MetadataExt, symlink};
use std::path::{Path, PathBuf};

/// Once this many symbolic links exist in the copied ancestors, further ancestors get none: each link is made and removed in every run.
const MAX_ANCESTOR_SYMLINKS: usize = 256;

/// The maximum number of bytes that are copied for each run. `MAX_COPIED_ENTRIES` limits the number of directory entries.
const MAX_COPIED_BYTES: u64 = 64 << 20;
/// Up to this size in bytes, copying the whole working directory takes no longer than a short run.
const MAX_CHEAP_COPY_BYTES: u64 = 4 << 20;
const MAX_COPIED_ENTRIES: usize = 5_000;
/// The number of entries that are copied from a working directory that exceeds `MAX_COPIED_BYTES` or `MAX_COPIED_ENTRIES`.
const MAX_PARTIAL_COPY_ENTRIES: usize = 500;
/// The name of deadheat's store directory, which is not copied because no run needs it.
const STORE_DIRECTORY_NAME: &str = ".deadheat";
/// Directories of version control and of build systems. Others are known by their `CACHEDIR.TAG`, as cargo's `target` is.
const GENERATED_DIRECTORIES: [&str; 4] = [".git", "CMakeFiles", "_deps", "meson-private"];
/// How executables, shared libraries, object files and archives begin.
const BINARY_MAGIC: [&[u8; 4]; 2] = [b"\x7fELF", b"!<ar"];

/// How much of a working directory is copied for a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Copied {
    /// The whole directory is copied.
    Everything,
    /// Everything is copied but build output, which is linked: it is most of a build directory, and tests do not change it.
    AllButBuildOutput,
    /// Only the levels nearest to the top are copied, without build output, as far as they fit into a small copy. All else is linked.
    Top,
}

/// The number of entries and bytes that may still be added to a copy of the working directory.
struct CopyBudget {
    entries: usize,
    bytes: u64,
}

impl CopyBudget {
    /// Reserves capacity for a file's contents, or for the entries of a directory. Returns false if there is not enough left.
    fn try_reserve(&mut self, entry: &DirEntry) -> io::Result<bool> {
        let metadata = entry.metadata()?;
        let needed = match metadata.is_dir() {
            true => fs::read_dir(entry.path())
                .map(|list| (list.take(self.entries + 1).count(), 0))
                .ok(),
            // A file takes at least a page, so the bytes limit the number of files too.
            false => Some((0, metadata.len().max(4096))),
        };
        let left =
            needed.and_then(|(entries, bytes)| self.entries.checked_sub(entries).zip(self.bytes.checked_sub(bytes)));
        Ok(left.inspect(|left| (self.entries, self.bytes) = *left).is_some())
    }
}

impl Copied {
    /// Chooses the most complete copy that fits the size limits. Build output that an argument names is input, and is copied if possible.
    pub(crate) fn choose(directory: &Path, arguments: &[OsString]) -> Copied {
        let is_linked = |path: &Path| path != directory && path.starts_with(directory) && is_build_output(path);
        let named = |argument: &OsString| directory.join(argument).ancestors().any(is_linked);
        let whole_up_to = if arguments.iter().any(named) {
            MAX_COPIED_BYTES
        } else {
            MAX_CHEAP_COPY_BYTES
        };
        let choices = [
            (Copied::Everything, whole_up_to),
            (Copied::AllButBuildOutput, MAX_COPIED_BYTES),
        ];
        let fitting = choices
            .into_iter()
            .find(|(copied, most)| copied.fits_copy_limits(directory, *most));
        fitting.map_or(Copied::Top, |(copied, _)| copied)
    }

    fn fits_copy_limits(self, directory: &Path, most: u64) -> bool {
        let (mut bytes, mut entries, mut pending) = (0, 0, vec![directory.to_path_buf()]);
        while let Some(next) = pending.pop() {
            let Ok(list) = fs::read_dir(next) else {
                return false;
            };
            for entry in list.flatten().filter(|entry| entry.file_name() != STORE_DIRECTORY_NAME) {
                entries += 1;
                if let Some(metadata) = entry.metadata().ok().filter(|_| !self.should_link_build_output(&entry)) {
                    bytes += metadata.len();
                    pending.extend(metadata.is_dir().then(|| entry.path()));
                }
                if entries > MAX_COPIED_ENTRIES || bytes > most {
                    return false;
                }
            }
        }
        true
    }

    fn should_link_build_output(self, entry: &DirEntry) -> bool {
        self != Copied::Everything && is_build_output(&entry.path())
    }

    /// Copies the working directory `top`, level by level. Links stay links, and stay within the copy. No directory is linked
    /// that holds one of the `replaced` paths or lies in one, because the original would be replaced.
    fn copy_directory_tree(self, top: &Path, root: &Path, replaced: &[PathBuf]) -> io::Result<()> {
        let mut room = (self == Copied::Top).then_some(CopyBudget {
            entries: MAX_PARTIAL_COPY_ENTRIES,
            bytes: MAX_CHEAP_COPY_BYTES,
        });
        let mut pending = VecDeque::from([top.to_path_buf()]);
        fs::create_dir_all(path_under_root(root, top))?;
        while let Some(from) = pending.pop_front() {
            let mut entries = Vec::from_iter(
                fs::read_dir(&from)?
                    .flatten()
                    .filter(|entry| entry.file_name() != STORE_DIRECTORY_NAME),
            );
            // Each copy must have room for the same files.
            entries.sort_by_cached_key(DirEntry::file_name);
            for entry in entries {
                let (kind, source) = (entry.file_type()?, entry.path());
                let target = path_under_root(root, &source);
                let is_replaced = kind.is_dir()
                    && replaced
                        .iter()
                        .any(|path| path.starts_with(&source) || source.starts_with(path));
                let mut has_room = || room.as_mut().map_or(Ok(true), |room| room.try_reserve(&entry));
                if kind.is_symlink() {
                    let link = fs::read_link(source)?;
                    symlink(
                        if link.starts_with(top) {
                            path_under_root(root, &link)
                        } else {
                            link
                        },
                        target,
                    )?;
                } else if !is_replaced && (self.should_link_build_output(&entry) || !has_room()?) {
                    symlink(source, target)?;
                } else if kind.is_dir() {
                    fs::create_dir(target)?;
                    pending.push_back(source);
                } else if kind.is_file() {
                    fs::copy(&source, &target)?;
                    copy_modification_time(&source, &target).unwrap_or_default();
                } else if kind.is_fifo() {
                    rustix::fs::mkfifoat(rustix::fs::CWD, target, entry.metadata()?.mode().into())?;
                } else {
                    symlink(source, target)?;
                }
            }
            copy_modification_time(&from, &path_under_root(root, &from)).unwrap_or_default();
        }
        Ok(())
    }
}

/// Copies the modification time of a file, because programs look at the times of their input files.
fn copy_modification_time(from: &Path, to: &Path) -> io::Result<()> {
    File::open(to)?.set_modified(from.metadata()?.modified()?)
}

fn is_build_output(path: &Path) -> bool {
    let Ok(kind) = path.symlink_metadata() else {
        return false;
    };
    if kind.is_dir() {
        return GENERATED_DIRECTORIES.iter().any(|name| path.ends_with(name)) || path.join("CACHEDIR.TAG").exists();
    }
    let mut magic = [0; 4];
    let mut read = || File::open(path).and_then(|mut file| file.read_exact(&mut magic));
    kind.is_file() && read().is_ok() && BINARY_MAGIC.contains(&&magic)
}

/// Where the copy of `directory` lies below `root`.
pub(crate) fn path(directory: &Path, root: &Path) -> PathBuf {
    path_under_root(root, &directory.canonicalize().unwrap_or_default())
}

fn path_under_root(root: &Path, canonical: &Path) -> PathBuf {
    root.join(canonical.strip_prefix("/").unwrap_or(canonical))
}

/// Copies the working directory to its place below `root`. `replaced` are the files that will be put into the copy, relative to
/// `directory`.
pub(crate) fn make(directory: &Path, root: &Path, copied: Copied, replaced: &[&Path]) -> io::Result<()> {
    let directory = &directory.canonicalize()?;
    copied.copy_directory_tree(
        directory,
        root,
        &Vec::from_iter(replaced.iter().map(|name| directory.join(name))),
    )?;
    let mut links = 0;
    for (inner, ancestor) in directory.ancestors().zip(directory.ancestors().skip(1)) {
        if links >= MAX_ANCESTOR_SYMLINKS {
            break;
        }
        // An ancestor that cannot be listed has no names that a copy could offer.
        let entries = fs::read_dir(ancestor).into_iter().flatten().flatten();
        for entry in entries.map(|entry| entry.path()).filter(|entry| entry != inner) {
            symlink(&entry, path_under_root(root, &entry))?;
            links += 1;
        }
    }
    Ok(())
}

/// Empties a copy of the working directory for another [`make`]. The working directory and its ancestors stay, since a fork server runs in
/// it. Fails if a run has replaced one of them or changed its mode.
pub(crate) fn clear(directory: &Path, root: &Path) -> io::Result<()> {
    let work = path(directory, root);
    let fresh = root.parent().unwrap_or(root).metadata()?.permissions();
    let kept: Vec<&Path> = work.ancestors().take_while(|path| path.starts_with(root)).collect();
    // From the top, so that no link leads out of the copy.
    for ancestor in kept.iter().rev() {
        let metadata = ancestor.symlink_metadata()?;
        if !metadata.is_dir() || metadata.permissions() != fresh {
            return Err(io::ErrorKind::InvalidData.into());
        }
        for entry in fs::read_dir(ancestor)? {
            let entry = entry?;
            match entry.path() {
                path if kept.contains(&path.as_path()) => {}
                path if entry.file_type()?.is_dir() => fs::remove_dir_all(path)?,
                path => fs::remove_file(path)?,
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clearing_a_copy_never_touches_the_original() {
        let base = std::env::temp_dir().join(format!("deadheat-cleared-copy-{}", std::process::id()));
        let (directory, root) = (base.join("project/build"), base.join("run"));
        let originals = ["project/build/own", "project/data/beside"].map(|name| base.join(name));
        for file in &originals {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "original").unwrap();
        }
        make(&directory, &root, Copied::Everything, &[]).unwrap();
        let work = path(&directory, &root);
        clear(&directory, &root).unwrap();
        fs::remove_dir(&work).unwrap();
        symlink(&directory, &work).unwrap();
        assert!(clear(&directory, &root).is_err());
        assert!(originals.iter().all(|file| file.exists()));
        fs::remove_dir_all(base).unwrap();
    }

    #[test]
    fn files_beside_the_directory_are_reached_and_those_in_it_are_private() {
        let base = std::env::temp_dir().join(format!("deadheat-working-copy-{}", std::process::id()));
        let (directory, root) = (base.join("project/build"), base.join("run"));
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("own"), "before").unwrap();
        fs::write(base.join("project/data"), "parent").unwrap();
        fs::write(base.join("more"), "grandparent").unwrap();
        make(&directory, &root, Copied::Everything, &[]).unwrap();
        let copy = path(&directory, &root);
        fs::write(copy.join("own"), "after").unwrap();
        let read = ["../data", "../../more", "../build/own"].map(|name| fs::read_to_string(copy.join(name)).unwrap());
        assert_eq!(read, ["parent", "grandparent", "after"]);
        assert_eq!(fs::read_to_string(directory.join("own")).unwrap(), "before");
        fs::remove_dir_all(base).unwrap();
    }

    #[test]
    fn build_output_is_linked_only_if_a_whole_copy_is_too_large() {
        let base = std::env::temp_dir().join(format!("deadheat-large-copy-{}", std::process::id()));
        let (directory, root) = (base.join("package"), base.join("run"));
        fs::create_dir_all(directory.join("target")).unwrap();
        for (name, text) in [("target/CACHEDIR.TAG", ""), ("program", "\x7fELF"), ("input", "text")] {
            fs::write(directory.join(name), text).unwrap();
        }
        let grow = |name, size| File::create(directory.join(name)).unwrap().set_len(size).unwrap();
        assert_eq!(Copied::choose(&directory, &[]), Copied::Everything);
        grow("target/library", 2 * MAX_CHEAP_COPY_BYTES);
        assert_eq!(Copied::choose(&directory, &["program".into()]), Copied::Everything);
        assert_eq!(Copied::choose(&directory, &[]), Copied::AllButBuildOutput);
        make(&directory, &root, Copied::AllButBuildOutput, &[]).unwrap();
        let is_link = ["target", "program", "input"].map(|name| path(&directory, &root).join(name).is_symlink());
        assert_eq!(is_link, [true, true, false]);
        grow("input", 2 * MAX_COPIED_BYTES);
        assert_eq!(Copied::choose(&directory, &[]), Copied::Top);
        fs::remove_dir_all(base).unwrap();
    }

    #[test]
    fn a_large_directory_has_a_private_top_and_private_replaced_files() {
        let base = std::env::temp_dir().join(format!("deadheat-top-copy-{}", std::process::id()));
        let (directory, root) = (base.join("project"), base.join("run"));
        for name in ["tests/corpus", "tests/other", "tests/output"] {
            fs::create_dir_all(directory.join(name)).unwrap();
        }
        for n in 0..=MAX_PARTIAL_COPY_ENTRIES {
            for name in ["corpus", "other"] {
                fs::write(directory.join(format!("tests/{name}/{n}")), "input").unwrap();
            }
        }
        make(&directory, &root, Copied::Top, &[Path::new("tests/other/7")]).unwrap();
        let tests = path(&directory, &root).join("tests");
        assert_eq!(
            ["corpus", "other", "output"].map(|name| tests.join(name).is_symlink()),
            [true, false, false]
        );
        assert_eq!(fs::read_to_string(tests.join("corpus/7")).unwrap(), "input");
        fs::remove_dir_all(base).unwrap();
    }
}
