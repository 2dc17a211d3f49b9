//! Decides which of the user's files a private build (one in a copy of the project) copies, and which it makes read-only.
//!
//! A build can write wherever the project's links and relative paths lead. So the enclosing repository and the targets of
//! links are copied too, if they are small. Anything else is reached through links to the originals.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::hash::BuildHasher;
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A directory tree outside the project is copied only up to this many entries and `MAX_EXTERNAL_TREE_BYTES`. The project itself has no limit.
const MAX_EXTERNAL_TREE_ENTRIES: usize = 20_000;
const MAX_EXTERNAL_TREE_BYTES: u64 = 256 << 20;

/// The names of directories that are not copied, because they hold nothing that a build needs.
const SKIPPED_DIRECTORY_NAMES: [&str; 6] = [".hg", ".svn", ".deps", ".libs", "CMakeFiles", "__pycache__"];
/// A directory that contains one of these names is a build directory, a cache or a deadheat store, and is not copied.
const SKIPPED_DIRECTORY_MARKERS: [&str; 4] = ["CMakeCache.txt", "meson-private", "CACHEDIR.TAG", "store.sqlite"];
/// A directory that contains one of these names is an environment with installed tools, and is linked instead of copied.
const TOOL_ENVIRONMENT_MARKERS: [&str; 2] = ["pyvenv.cfg", "conda-meta"];
/// A parent directory of the project that contains one of these files is part of the same source tree.
const BUILD_SYSTEM_FILE_NAMES: [&str; 5] = ["Makefile", "GNUmakefile", "configure", "CMakeLists.txt", "meson.build"];
/// The extensions of text files that stand for the objects or test results of an earlier build.
const BUILD_OUTPUT_EXTENSIONS: [&str; 4] = ["lo", "la", "trs", "gch"];

/// The extensions of the files that a compiler reads.
const SOURCE_EXTENSIONS: [&str; 10] = ["c", "cc", "cpp", "cxx", "h", "hh", "hpp", "hxx", "inl", "rs"];

/// What the private copy of the project contains at one path.
#[derive(Clone, Debug, Hash)]
pub(super) enum CopyListingEntry {
    Directory,
    /// A copy of a file. `version` is the original's size and change time. A binary is an executable, a library or an object file.
    File {
        version: (u64, i64, i64),
        is_binary: bool,
    },
    /// A symbolic link with this target. An absolute target is redirected to the same path below the copy's root.
    Link(PathBuf),
    /// A symbolic link to this path among the user's original files.
    Original(PathBuf),
    /// A git object directory that is not copied, but refers to the original's objects through `info/alternates`.
    GitObjects,
}

/// Everything that the private copy of a project contains, keyed by the canonical paths of the originals.
#[derive(Debug, Default)]
pub(super) struct ProjectCopyListing {
    pub entries: BTreeMap<PathBuf, CopyListingEntry>,
    /// The root directories of the trees that are copied.
    pub trees: BTreeSet<PathBuf>,
    /// The directory trees outside the project that the build can reach, but that are too large to copy.
    oversized_trees: Vec<PathBuf>,
}

/// The rules that decide which files of one project are copied, linked or left out.
struct FileCopyRules<'a> {
    project: &'a Path,
    /// The files that git tracks. `Some` if the untracked outputs of an earlier build are to be left out of the copy.
    tracked: Option<HashSet<PathBuf>>,
    omitted: &'a [PathBuf],
    linked_directories: &'a [PathBuf],
}

/// Whether a directory holds much besides one project (such as `/tmp` or the home directory), so that it must be neither copied nor made
/// read-only as a whole.
fn is_shared_or_system_directory(directory: &Path) -> bool {
    let is_sticky = directory.metadata().is_ok_and(|own| own.mode() & 0o1000 != 0);
    let is_kernels =
        ["/dev", "/proc", "/sys"].iter().any(|own| directory.starts_with(own)) && !directory.starts_with("/dev/shm/");
    is_sticky
        || is_kernels
        || directory.parent().is_none()
        || canonical_home_directory().is_some_and(|home| home.starts_with(directory))
}

fn canonical_home_directory() -> Option<PathBuf> {
    std::env::home_dir()?.canonicalize().ok()
}

fn contains_any_file_named(directory: &Path, names: &[&str]) -> bool {
    names.iter().any(|name| directory.join(name).exists())
}

impl ProjectCopyListing {
    /// A hash of the versions of all files that are not sources, binaries or git's own: makefiles, scripts and lists of tests.
    pub fn build_scripts_hash(&self) -> String {
        let is_source = |path: &Path| {
            path.extension()
                .is_some_and(|extension| SOURCE_EXTENSIONS.iter().any(|known| extension == *known))
        };
        let is_script = |(path, entry): &(&PathBuf, &CopyListingEntry)| {
            matches!(entry, CopyListingEntry::File { is_binary: false, .. })
                && !is_source(path)
                && !path.iter().any(|name| name == ".git")
        };
        rustc_hash::FxBuildHasher
            .hash_one(Vec::from_iter(self.entries.iter().filter(is_script)))
            .to_string()
    }

    /// Scans a project for the files to copy. The directories `omitted` are left out, and those in `shared` are linked instead of copied.
    pub fn scan_project(
        project: &Path,
        keeps_products: bool,
        omitted: &[PathBuf],
        shared: &[PathBuf],
    ) -> io::Result<ProjectCopyListing> {
        let tracked = (!keeps_products).then(|| git_tracked_files(project));
        let rules = FileCopyRules {
            project,
            tracked,
            omitted,
            linked_directories: shared,
        };
        let mut listing = ProjectCopyListing::default();
        let mut pending = Vec::new();
        listing.entries = rules.list_tree(project, false, &mut pending)?.unwrap_or_default();
        listing.trees.insert(project.into());
        let above = || {
            project
                .ancestors()
                .take_while(|above| !is_shared_or_system_directory(above))
        };
        let repository = above().find(|above| above.join(".git").exists());
        pending.extend(
            repository
                .or(above()
                    .skip(1)
                    .take_while(|above| contains_any_file_named(above, &BUILD_SYSTEM_FILE_NAMES))
                    .last())
                .map(Into::into),
        );
        while let Some(top) = pending.pop() {
            if listing
                .trees
                .iter()
                .chain(&listing.oversized_trees)
                .any(|known| top.starts_with(known))
                || is_shared_or_system_directory(&top)
            {
                continue;
            }
            match rules.list_tree(&top, true, &mut pending)? {
                Some(entries) => {
                    listing.entries.extend(entries);
                    listing.trees.retain(|inner| !inner.starts_with(&top));
                    listing.trees.insert(top);
                }
                None => listing.oversized_trees.push(top),
            }
        }
        Ok(listing)
    }

    /// The original paths that the build must not change: the trees that it can reach, copied or not, and the project's siblings.
    pub fn read_only_paths(&self, project: &Path) -> Vec<PathBuf> {
        let mut all = BTreeSet::from_iter(self.trees.iter().chain(&self.oversized_trees).cloned());
        match project.parent() {
            Some(parent) if !is_shared_or_system_directory(parent) => all.extend([parent.into()]),
            Some(parent) if canonical_home_directory().is_some_and(|home| home == parent) => {
                let entries = fs::read_dir(parent).into_iter().flatten().flatten();
                let visible = entries.filter(|entry| !entry.file_name().as_bytes().starts_with(b"."));
                all.extend(visible.map(|entry| entry.path()).filter(|path| !path.is_symlink()));
            }
            _ => {}
        }
        let mut outermost = Vec::from_iter(all);
        outermost.dedup_by(|inner, outer| inner.starts_with(outer));
        outermost
    }
}

impl FileCopyRules<'_> {
    /// Lists the directory tree at `top`. Returns `None` if `has_limits` is set and the tree is too large to copy. The targets of its
    /// symbolic links that lie outside the project are added to `targets`.
    fn list_tree(
        &self,
        top: &Path,
        has_limits: bool,
        targets: &mut Vec<PathBuf>,
    ) -> io::Result<Option<BTreeMap<PathBuf, CopyListingEntry>>> {
        let (mut entries, mut pending, mut bytes, mut found) = (BTreeMap::new(), vec![top.to_owned()], 0, Vec::new());
        while let Some(path) = pending.pop() {
            // An editor may have removed its file since the directory was read.
            let Ok(file) = path.symlink_metadata() else { continue };
            let Some(entry) = self.copy_entry_for_path(&path, &file, &mut found) else {
                continue;
            };
            if matches!(entry, CopyListingEntry::Directory) {
                for inner in fs::read_dir(&path)? {
                    pending.push(inner?.path());
                }
            }
            bytes += if matches!(entry, CopyListingEntry::File { .. }) {
                file.len()
            } else {
                0
            };
            entries.insert(path, entry);
            if has_limits && (bytes > MAX_EXTERNAL_TREE_BYTES || entries.len() > MAX_EXTERNAL_TREE_ENTRIES) {
                return Ok(None);
            }
        }
        targets.extend(found);
        Ok(Some(entries))
    }

    fn copy_entry_for_path(
        &self,
        path: &Path,
        file: &Metadata,
        targets: &mut Vec<PathBuf>,
    ) -> Option<CopyListingEntry> {
        let name = path.file_name()?;
        if name.as_bytes().starts_with(b".deadheat") || self.omitted.iter().any(|omitted| omitted == path) {
            None
        } else if file.is_symlink() {
            self.copy_entry_for_symlink(path, targets)
        } else if file.is_dir() {
            self.copy_entry_for_directory(path, name)
        } else if file.is_file() {
            let Ok(opened) = File::open(path) else {
                return Some(CopyListingEntry::Original(path.into()));
            };
            let (version, is_binary) = ((file.len(), file.ctime(), file.ctime_nsec()), is_elf_or_archive(opened));
            let is_untracked = self.tracked.as_ref().is_some_and(|tracked| !tracked.contains(path));
            let is_product = is_untracked
                && path.starts_with(self.project)
                && (is_binary || self.is_generated_by_earlier_build(path));
            (!is_product).then_some(CopyListingEntry::File { version, is_binary })
        } else {
            None
        }
    }

    fn copy_entry_for_directory(&self, path: &Path, name: &OsStr) -> Option<CopyListingEntry> {
        let is_in_git =
            || path.with_file_name("HEAD").exists() && path.components().any(|part| part.as_os_str() == ".git");
        if self.project.starts_with(path) {
            Some(CopyListingEntry::Directory)
        } else if name == "objects" && is_in_git() {
            Some(CopyListingEntry::GitObjects)
        } else if name == "node_modules"
            || name == "lfs" && is_in_git()
            || contains_any_file_named(path, &TOOL_ENVIRONMENT_MARKERS)
            || self.linked_directories.iter().any(|shared| shared == path)
            || fs::read_dir(path).is_err()
        {
            Some(CopyListingEntry::Original(path.into()))
        } else if SKIPPED_DIRECTORY_NAMES.iter().any(|omitted| name == *omitted)
            || contains_any_file_named(path, &SKIPPED_DIRECTORY_MARKERS)
                && !contains_any_file_named(path, &["CMakeLists.txt"])
        {
            None
        } else {
            Some(CopyListingEntry::Directory)
        }
    }

    fn copy_entry_for_symlink(&self, path: &Path, targets: &mut Vec<PathBuf>) -> Option<CopyListingEntry> {
        let written = fs::read_link(path).ok()?;
        let Ok(target) = path.canonicalize() else {
            return Some(CopyListingEntry::Link(written));
        };
        if target.starts_with(self.project) {
            return Some(CopyListingEntry::Link(if written.is_relative() {
                written
            } else {
                target
            }));
        }
        let is_special = !target.is_file() && !target.is_dir()
            || target
                .ancestors()
                .any(|above| contains_any_file_named(above, &TOOL_ENVIRONMENT_MARKERS));
        if is_special || is_shared_or_system_directory(&target) {
            return Some(CopyListingEntry::Original(target));
        }
        targets.push(target.clone());
        Some(CopyListingEntry::Link(target))
    }

    /// Whether an earlier build generated this text file. Files that `configure` wrote contain the path of the original directory.
    fn is_generated_by_earlier_build(&self, path: &Path) -> bool {
        let is_own = ["config.status", "config.cache", "libtool"]
            .iter()
            .any(|own| self.project.join(own) == path);
        let is_configured =
            || (is_own || path.with_added_extension("in").is_file()) && self.project.join("configure").is_file();
        path.extension()
            .is_some_and(|own| BUILD_OUTPUT_EXTENSIONS.iter().any(|known| own == *known))
            || is_configured()
    }
}

fn is_elf_or_archive(mut file: File) -> bool {
    let mut start = [0; 7];
    file.read_exact(&mut start).is_ok() && (start.starts_with(b"\x7fELF") || [b"!<arch>", b"!<thin>"].contains(&&start))
}

fn git_tracked_files(project: &Path) -> HashSet<PathBuf> {
    let mut git = Command::new("git");
    let listed = git
        .args(["ls-files", "-z", "--recurse-submodules"])
        .current_dir(project)
        .output();
    let listed = listed.map(|output| output.stdout).unwrap_or_default();
    listed
        .split(|byte| *byte == 0)
        .map(|name| project.join(OsStr::from_bytes(name)))
        .collect()
}
