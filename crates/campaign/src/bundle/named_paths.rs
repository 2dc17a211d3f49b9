//! The files and directories that a command names, and the rewriting of its absolute paths for a replay.

use super::archive::EntryContents;
use super::manifest::{SafeRelativePath, SerdeOsString};
use deadheat_confirm::run::restored::{self, Kind};
use std::collections::{BTreeMap, VecDeque};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Component, Path, PathBuf};

/// Directories that every machine has its own version of.
const SYSTEM_DIRECTORIES: [&str; 16] = [
    "/bin",
    "/dev",
    "/etc",
    "/lib",
    "/lib64",
    "/proc",
    "/run",
    "/sbin",
    "/sys",
    "/usr/bin",
    "/usr/include",
    "/usr/lib",
    "/usr/lib64",
    "/usr/libexec",
    "/usr/sbin",
    "/usr/share",
];
/// The bytes that end a path within an option, a list of paths or a shell command.
const PATH_DELIMITERS: &[u8] = b"=:, \t\n'\";&|<>()@";
/// Directories that are never searched for input files.
const SKIPPED_DIRECTORIES: [&str; 3] = [".git", ".deadheat", "CMakeFiles"];
/// The maximum number of entries that are collected from one directory tree when searching for input files.
const MAX_COLLECTED_ENTRIES: usize = 3_000;
const MAX_COLLECTED_BYTES: u64 = 64 << 20;

/// Files and directories, keyed by their paths below the bundle's `root/`.
pub type BundledFiles = BTreeMap<SafeRelativePath, EntryContents>;

/// Whether a path belongs to the operating system.
pub fn is_system_path(path: &Path) -> bool {
    let path = SafeRelativePath::from_absolute(path).original_absolute_path();
    path == Path::new("/") || SYSTEM_DIRECTORIES.iter().any(|directory| path.starts_with(directory))
}

/// The files and directories that one command refers to, classified by how they are bundled.
#[derive(Debug, Default)]
pub struct ReferencedPaths {
    /// The files and directories that are always bundled.
    pub required: BundledFiles,
    /// Files whose path is only a part of an argument or a variable's value. They are bundled only if the run needs them.
    pub optional: BundledFiles,
    /// The directories that arguments, variables or shell commands name.
    pub directories: Vec<PathBuf>,
    /// The absolute paths that a replay rewrites, each with its location below the bundle's `root/`.
    pub relocations: BTreeMap<SerdeOsString, SafeRelativePath>,
    /// Paths that must be missing in the replay, although they may exist on this machine.
    pub absent: Vec<PathBuf>,
}

impl ReferencedPaths {
    /// Adds one file entry of a stored input. `name` encodes the path and its kind: file, directory, link or absent.
    pub fn add_stored_input_file(&mut self, name: &[u8], contents: &[u8], directory: &Path) {
        let (name, kind) = restored::parse(name);
        let path = directory.join(name);
        let source = match kind {
            Kind::Absent => return self.absent.push(path),
            Kind::Directory => EntryContents::Directory,
            Kind::Replacement | Kind::File(_) => EntryContents::Bytes(contents.into()),
            // A bundle has no links, so it gets the file that this one leads to.
            Kind::Link => match path.with_file_name(OsStr::from_bytes(contents)) {
                target if target.is_file() => EntryContents::File(target),
                _ => return,
            },
        };
        self.add_required_path(&path, source);
        if kind != Kind::Replacement {
            self.relocations
                .insert(SerdeOsString::from(&path), SafeRelativePath::from_absolute(&path));
        }
    }

    /// Adds a file or directory to those that are always bundled, with the directories that `..` in its path passes through.
    pub fn add_required_path(&mut self, path: &Path, source: EntryContents) {
        let mut prefix = PathBuf::new();
        for part in path.components() {
            if part == Component::ParentDir {
                self.required
                    .insert(SafeRelativePath::from_absolute(&prefix), EntryContents::Directory);
            }
            prefix.push(part);
        }
        self.required
            .entry(SafeRelativePath::from_absolute(path))
            .or_insert(source);
    }

    /// Adds the paths in an argument, a variable's value or a shell command, which is used in `directory`.
    pub fn add_paths_in_argument(&mut self, word: &OsStr, directory: &Path) {
        let word = word.as_bytes();
        let value = word.iter().position(|byte| *byte == b'=').map(|at| &word[at + 1..]);
        for whole in [Some(word), value].into_iter().flatten() {
            self.add_candidate_path(whole, directory, true);
        }
        let joined = word.strip_prefix(b"-").and_then(|option| option.get(1..));
        let quoted = word.split(|byte| matches!(byte, b'\'' | b'"'));
        for part in word
            .split(|byte| PATH_DELIMITERS.contains(byte))
            .chain(quoted)
            .chain(joined)
        {
            self.add_candidate_path(part, directory, false);
        }
    }

    fn add_candidate_path(&mut self, name: &[u8], directory: &Path, is_whole: bool) {
        let name = Path::new(OsStr::from_bytes(name));
        let path = directory.join(name);
        if name.as_os_str().is_empty() || name.is_absolute() && is_system_path(name) && !name.starts_with(directory) {
            return;
        }
        let is_absent = self.absent.iter().any(|absent| path.starts_with(absent));
        if is_absent {
            self.add_required_path(path.parent().unwrap_or(directory), EntryContents::Directory);
        } else if path.is_file() && is_whole {
            self.add_required_path(&path, EntryContents::File(path.clone()));
        } else if path.is_file() {
            self.optional.insert(
                SafeRelativePath::from_absolute(&path),
                EntryContents::File(path.clone()),
            );
        } else if path.is_dir() && path != Path::new("/") {
            self.add_required_path(&path, EntryContents::Directory);
            self.directories.push(path.clone());
        } else if let Some(parent) = path
            .parent()
            .filter(|parent| parent.is_dir() && !is_system_path(parent))
        {
            // It may be a file that the program creates.
            self.add_required_path(parent, EntryContents::Directory);
        } else {
            return;
        }
        if name.is_absolute() {
            self.relocations
                .insert(SerdeOsString::from(&name), SafeRelativePath::from_absolute(name));
        }
    }
}

/// Collects the files and directories below `top` breadth-first, up to limits on their number and total size.
pub fn collect_files_below(top: &Path) -> BundledFiles {
    let (mut tree, mut bytes_left) = (BundledFiles::new(), MAX_COLLECTED_BYTES);
    let mut pending = VecDeque::from([top.to_path_buf()]);
    while let Some(directory) = pending.pop_front() {
        let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
        for entry in entries.take(MAX_COLLECTED_ENTRIES - tree.len()) {
            let path = entry.path();
            let Ok(metadata) = path.metadata() else { continue };
            if metadata.is_dir()
                && !SKIPPED_DIRECTORIES.iter().any(|name| entry.file_name() == *name)
                && !is_system_path(&path)
            {
                tree.insert(SafeRelativePath::from_absolute(&path), EntryContents::Directory);
                pending.push_back(path);
            } else if metadata.is_file() && metadata.len() <= bytes_left && std::fs::File::open(&path).is_ok() {
                bytes_left -= metadata.len();
                tree.insert(SafeRelativePath::from_absolute(&path), EntryContents::File(path));
            }
        }
    }
    tree
}

/// Rewrites the absolute paths in an argument, a variable's value or a shell command to their locations below `root`.
pub fn rewrite_absolute_paths(
    word: &OsStr,
    relocations: &[(SerdeOsString, SafeRelativePath)],
    root: &Path,
) -> OsString {
    let word = word.as_bytes();
    let (mut result, mut at) = (Vec::new(), 0);
    while at < word.len() {
        let may_start = at == 0 || PATH_DELIMITERS.contains(&word[at - 1]) || at == 2 && word[0] == b'-';
        let fits = |(old, _): &&(SerdeOsString, SafeRelativePath)| {
            let rest = word[at..].strip_prefix(old.0.as_bytes()).filter(|_| !old.0.is_empty());
            rest.is_some_and(|rest| {
                rest.first()
                    .is_none_or(|next| *next == b'/' || PATH_DELIMITERS.contains(next))
            })
        };
        let candidates = if may_start { relocations } else { &[] };
        match candidates.iter().filter(fits).max_by_key(|(old, _)| old.0.len()) {
            Some((old, new)) => {
                result.extend(root.join(new.as_path()).as_os_str().as_bytes());
                result.extend(old.0.as_bytes().last().filter(|last| **last == b'/'));
                at += old.0.len();
            }
            None => {
                result.push(word[at]);
                at += 1;
            }
        }
    }
    OsString::from_vec(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_paths_that_exist_outside_the_system_are_rewritten() {
        let temporary = tempfile::tempdir().unwrap();
        let here = temporary.path().display().to_string();
        std::fs::write(temporary.path().join("in put"), "").unwrap();
        let rewritten = |word: &str| {
            let mut paths = ReferencedPaths::default();
            let word = word.replace('%', &here);
            paths.add_paths_in_argument(word.as_ref(), temporary.path());
            let relocations: Vec<_> = paths.relocations.into_iter().collect();
            let new = rewrite_absolute_paths(word.as_ref(), &relocations, Path::new("/R"));
            new.to_string_lossy().replace(&here, "%")
        };
        assert_eq!(rewritten("--in=%/in put"), "--in=/R%/in put");
        assert_eq!(rewritten("-o%/new"), "-o/R%/new");
        assert_eq!(rewritten("%/:/usr/lib"), "/R%/:/usr/lib");
        assert_eq!(rewritten("cat '%/in put' >/dev/null"), "cat '/R%/in put' >/dev/null");
        for unchanged in ["/api/v1", "/", "http://host%", "in put"] {
            assert_eq!(rewritten(unchanged), unchanged);
        }
    }
}
