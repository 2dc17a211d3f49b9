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

/// A directory tree outside the project is copied only up to this many entries and `MAX_BYTES`. The project itself has no limit.
const MAX_ENTRIES: usize = 20_000;
const MAX_BYTES: u64 = 256 << 20;

/// Directories that hold nothing that a build needs.
const OMITTED: [&str; 6] = [".hg", ".svn", ".deps", ".libs", "CMakeFiles", "__pycache__"];
/// A directory that contains one of these names is a build directory, a cache or a deadheat store, and is not copied.
const OMITTED_MARKS: [&str; 4] = ["CMakeCache.txt", "meson-private", "CACHEDIR.TAG", "store.sqlite"];
/// A directory that contains one of these names is an environment with installed tools, and is linked instead of copied.
const TOOL_MARKS: [&str; 2] = ["pyvenv.cfg", "conda-meta"];
/// A parent directory of the project that contains one of these files is part of the same source tree.
const BUILD_FILES: [&str; 5] = ["Makefile", "GNUmakefile", "configure", "CMakeLists.txt", "meson.build"];
/// The extensions of text files that stand for the objects or test results of an earlier build.
const PRODUCT_EXTENSIONS: [&str; 4] = ["lo", "la", "trs", "gch"];

/// The extensions of the files that a compiler reads.
const SOURCE_EXTENSIONS: [&str; 10] = ["c", "cc", "cpp", "cxx", "h", "hh", "hpp", "hxx", "inl", "rs"];

/// What the private copy of the project contains at one path.
#[derive(Clone, Debug, Hash)]
pub(super) enum Entry {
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
    /// A directory of git objects that borrows those of the original.
    GitObjects,
}

/// Everything that the private copy of a project contains, keyed by the canonical paths of the originals.
#[derive(Debug, Default)]
pub(super) struct Listing {
    pub entries: BTreeMap<PathBuf, Entry>,
    /// The root directories of the trees that are copied.
    pub trees: BTreeSet<PathBuf>,
    /// The trees that the build can reach, and that are too large to copy.
    large: Vec<PathBuf>,
}

/// The rules that decide which files of one project are copied, linked or left out.
struct Rules<'a> {
    project: &'a Path,
    /// The files that git tracks. `Some` if the untracked outputs of an earlier build are to be left out of the copy.
    tracked: Option<HashSet<PathBuf>>,
    omitted: &'a [PathBuf],
    shared: &'a [PathBuf],
}

/// Whether a directory holds much besides one project, so that it must be neither copied nor read-only as a whole.
fn is_common(directory: &Path) -> bool {
    let is_sticky = directory.metadata().is_ok_and(|own| own.mode() & 0o1000 != 0);
    let is_kernels =
        ["/dev", "/proc", "/sys"].iter().any(|own| directory.starts_with(own)) && !directory.starts_with("/dev/shm/");
    is_sticky || is_kernels || directory.parent().is_none() || home().is_some_and(|home| home.starts_with(directory))
}

fn home() -> Option<PathBuf> {
    std::env::home_dir()?.canonicalize().ok()
}

fn has_any(directory: &Path, names: &[&str]) -> bool {
    names.iter().any(|name| directory.join(name).exists())
}

impl Listing {
    /// A hash of the versions of all files that are not sources, binaries or git's own: makefiles, scripts and lists of tests.
    pub fn scripts_hash(&self) -> String {
        let is_source = |path: &Path| {
            path.extension()
                .is_some_and(|extension| SOURCE_EXTENSIONS.iter().any(|known| extension == *known))
        };
        let is_script = |(path, entry): &(&PathBuf, &Entry)| {
            matches!(entry, Entry::File { is_binary: false, .. })
                && !is_source(path)
                && !path.iter().any(|name| name == ".git")
        };
        rustc_hash::FxBuildHasher
            .hash_one(Vec::from_iter(self.entries.iter().filter(is_script)))
            .to_string()
    }

    /// Lists a project. The directories `omitted` are left out, and those that are `shared` are only linked.
    pub fn of(project: &Path, keeps_products: bool, omitted: &[PathBuf], shared: &[PathBuf]) -> io::Result<Listing> {
        let tracked = (!keeps_products).then(|| tracked_files(project));
        let rules = Rules {
            project,
            tracked,
            omitted,
            shared,
        };
        let mut listing = Listing::default();
        let mut pending = Vec::new();
        listing.entries = rules.tree(project, false, &mut pending)?.unwrap_or_default();
        listing.trees.insert(project.into());
        let above = || project.ancestors().take_while(|above| !is_common(above));
        let repository = above().find(|above| above.join(".git").exists());
        pending.extend(
            repository
                .or(above().skip(1).take_while(|above| has_any(above, &BUILD_FILES)).last())
                .map(Into::into),
        );
        while let Some(top) = pending.pop() {
            if listing
                .trees
                .iter()
                .chain(&listing.large)
                .any(|known| top.starts_with(known))
                || is_common(&top)
            {
                continue;
            }
            match rules.tree(&top, true, &mut pending)? {
                Some(entries) => {
                    listing.entries.extend(entries);
                    listing.trees.retain(|inner| !inner.starts_with(&top));
                    listing.trees.insert(top);
                }
                None => listing.large.push(top),
            }
        }
        Ok(listing)
    }

    /// The original paths that the build must not change: the trees that it can reach, copied or not, and the project's siblings.
    pub fn protected(&self, project: &Path) -> Vec<PathBuf> {
        let mut all = BTreeSet::from_iter(self.trees.iter().chain(&self.large).cloned());
        match project.parent() {
            Some(parent) if !is_common(parent) => all.extend([parent.into()]),
            Some(parent) if home().is_some_and(|home| home == parent) => {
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

impl Rules<'_> {
    /// The entries of a tree, or none if it `has_limits` and exceeds them. The targets of its links are added to `targets`.
    fn tree(
        &self,
        top: &Path,
        has_limits: bool,
        targets: &mut Vec<PathBuf>,
    ) -> io::Result<Option<BTreeMap<PathBuf, Entry>>> {
        let (mut entries, mut pending, mut bytes, mut found) = (BTreeMap::new(), vec![top.to_owned()], 0, Vec::new());
        while let Some(path) = pending.pop() {
            // An editor may have removed its file since the directory was read.
            let Ok(file) = path.symlink_metadata() else { continue };
            let Some(entry) = self.entry(&path, &file, &mut found) else {
                continue;
            };
            if matches!(entry, Entry::Directory) {
                for inner in fs::read_dir(&path)? {
                    pending.push(inner?.path());
                }
            }
            bytes += if matches!(entry, Entry::File { .. }) {
                file.len()
            } else {
                0
            };
            entries.insert(path, entry);
            if has_limits && (bytes > MAX_BYTES || entries.len() > MAX_ENTRIES) {
                return Ok(None);
            }
        }
        targets.extend(found);
        Ok(Some(entries))
    }

    fn entry(&self, path: &Path, file: &Metadata, targets: &mut Vec<PathBuf>) -> Option<Entry> {
        let name = path.file_name()?;
        if name.as_bytes().starts_with(b".deadheat") || self.omitted.iter().any(|omitted| omitted == path) {
            None
        } else if file.is_symlink() {
            self.link(path, targets)
        } else if file.is_dir() {
            self.directory(path, name)
        } else if file.is_file() {
            let Ok(opened) = File::open(path) else {
                return Some(Entry::Original(path.into()));
            };
            let (version, is_binary) = ((file.len(), file.ctime(), file.ctime_nsec()), is_binary(opened));
            let is_untracked = self.tracked.as_ref().is_some_and(|tracked| !tracked.contains(path));
            let is_product = is_untracked && path.starts_with(self.project) && (is_binary || self.is_generated(path));
            (!is_product).then_some(Entry::File { version, is_binary })
        } else {
            None
        }
    }

    fn directory(&self, path: &Path, name: &OsStr) -> Option<Entry> {
        let is_in_git =
            || path.with_file_name("HEAD").exists() && path.components().any(|part| part.as_os_str() == ".git");
        if self.project.starts_with(path) {
            Some(Entry::Directory)
        } else if name == "objects" && is_in_git() {
            Some(Entry::GitObjects)
        } else if name == "node_modules"
            || name == "lfs" && is_in_git()
            || has_any(path, &TOOL_MARKS)
            || self.shared.iter().any(|shared| shared == path)
            || fs::read_dir(path).is_err()
        {
            Some(Entry::Original(path.into()))
        } else if OMITTED.iter().any(|omitted| name == *omitted)
            || has_any(path, &OMITTED_MARKS) && !has_any(path, &["CMakeLists.txt"])
        {
            None
        } else {
            Some(Entry::Directory)
        }
    }

    fn link(&self, path: &Path, targets: &mut Vec<PathBuf>) -> Option<Entry> {
        let written = fs::read_link(path).ok()?;
        let Ok(target) = path.canonicalize() else {
            return Some(Entry::Link(written));
        };
        if target.starts_with(self.project) {
            return Some(Entry::Link(if written.is_relative() { written } else { target }));
        }
        let is_special =
            !target.is_file() && !target.is_dir() || target.ancestors().any(|above| has_any(above, &TOOL_MARKS));
        if is_special || is_common(&target) {
            return Some(Entry::Original(target));
        }
        targets.push(target.clone());
        Some(Entry::Link(target))
    }

    /// Whether an earlier build generated this text file. Files that `configure` wrote contain the path of the original directory.
    fn is_generated(&self, path: &Path) -> bool {
        let is_own = ["config.status", "config.cache", "libtool"]
            .iter()
            .any(|own| self.project.join(own) == path);
        let is_configured =
            || (is_own || path.with_added_extension("in").is_file()) && self.project.join("configure").is_file();
        path.extension()
            .is_some_and(|own| PRODUCT_EXTENSIONS.iter().any(|known| own == *known))
            || is_configured()
    }
}

fn is_binary(mut file: File) -> bool {
    let mut start = [0; 7];
    file.read_exact(&mut start).is_ok() && (start.starts_with(b"\x7fELF") || [b"!<arch>", b"!<thin>"].contains(&&start))
}

fn tracked_files(project: &Path) -> HashSet<PathBuf> {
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
