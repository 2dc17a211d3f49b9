//! Restores files for a run to the state that a test command had left them in.
//!
//! They are entries of [`crate::Chosen::files`], so they are stored, verified and bundled with the rest of the input. The name of
//! such an entry is a path, a NUL, a letter for the kind of file, and its permissions in octal. An entry without a NUL replaces
//! the contents of a file that exists.
#![allow(unsafe_code)]

use super::launch::{succeeded, text};
use std::ffi::{CString, OsStr};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

/// The access and modification time of a restored file. The virtual clock starts a little later.
const RESTORED_FILE_TIME: libc::timespec = libc::timespec {
    tv_sec: 1_699_999_000,
    tv_nsec: 0,
};

/// A file to restore: a name that encodes its path and kind, and its contents.
pub type Entry = (Vec<u8>, Vec<u8>);

/// The kind of file that a restored entry puts at its path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The existing file, with its contents replaced by the entry's.
    Replacement,
    /// No file: whatever is at the path is removed.
    Absent,
    /// A directory.
    Directory,
    /// A file with these permissions.
    File(u32),
    /// A symbolic link, whose target is the entry's contents.
    Link,
}

/// Encodes a path and a kind of file into the name under which a file to restore is stored. `path` is absolute, or relative to the working
/// directory.
pub fn encode_entry_name(path: &Path, kind: Kind) -> Vec<u8> {
    let tag = match kind {
        Kind::Replacement => String::new(),
        Kind::Absent => "\0a".into(),
        Kind::Directory => "\0d".into(),
        Kind::File(mode) => format!("\0f{mode:o}"),
        Kind::Link => "\0l".into(),
    };
    [path.as_os_str().as_bytes(), tag.as_bytes()].concat()
}

/// Decodes the path and the kind of file from the name under which a file to restore is stored.
pub fn parse(name: &[u8]) -> (&Path, Kind) {
    let mut parts = name.splitn(2, |byte| *byte == 0);
    let path = Path::new(OsStr::from_bytes(parts.next().unwrap_or_default()));
    let octal = |digits: &[u8]| u32::from_str_radix(str::from_utf8(digits).ok()?, 8).ok();
    let kind = match parts.next() {
        None => Kind::Replacement,
        Some(b"d") => Kind::Directory,
        Some(b"l") => Kind::Link,
        Some([b'f', mode @ ..]) => Kind::File(octal(mode).unwrap_or(0o644)),
        Some(_) => Kind::Absent,
    };
    (path, kind)
}

/// Resolves `.`, `..` and all symbolic links before the last component of an absolute path. The final components need not exist.
pub fn resolved(path: &Path) -> PathBuf {
    let (mut result, mut parts) = (PathBuf::from("/"), path.components().peekable());
    while let Some(part) = parts.next() {
        match part {
            Component::ParentDir => _ = result.pop(),
            Component::Normal(name) => result.push(name),
            _ => {}
        }
        if parts.peek().is_some() && result.is_symlink() {
            result = result.canonicalize().unwrap_or(result);
        }
    }
    result
}

/// The path itself if it is a directory, or else the nearest one above it.
pub(crate) fn existing_directory(path: &Path) -> &Path {
    path.ancestors().find(|above| above.is_dir()).unwrap_or(path)
}

/// The prepared data with which a forked child restores one file, directory or link.
pub(super) struct Restoration {
    path: CString,
    /// The contents of a directory at the path, which must be removed, innermost first.
    below: Vec<CString>,
    kind: Kind,
    contents: Vec<u8>,
    mode: libc::mode_t,
    times: [libc::timespec; 2],
}

fn list_descendants_deepest_first(directory: &Path, name: &Path, all: &mut Vec<CString>) -> io::Result<()> {
    if directory.symlink_metadata().is_ok_and(|file| file.is_dir()) {
        for entry in std::fs::read_dir(directory)? {
            let entry = entry?;
            let name = name.join(entry.file_name());
            list_descendants_deepest_first(&entry.path(), &name, all)?;
            all.push(text(name.as_os_str())?);
        }
    }
    Ok(())
}

impl Restoration {
    pub fn new(directory: &Path, (name, contents): &Entry) -> io::Result<Restoration> {
        let (path, kind) = parse(name);
        let mut restoration = Restoration {
            path: text(path.as_os_str())?,
            below: Vec::new(),
            kind,
            contents: contents.clone(),
            mode: 0o755,
            times: [RESTORED_FILE_TIME; 2],
        };
        match kind {
            Kind::Replacement => {
                let own = std::fs::metadata(directory.join(path))?;
                let time = |tv_sec, tv_nsec| libc::timespec { tv_sec, tv_nsec };
                restoration.mode = own.mode() & 0o7777;
                restoration.times = [time(own.atime(), own.atime_nsec()), time(own.mtime(), own.mtime_nsec())];
            }
            Kind::File(mode) => restoration.mode = mode,
            Kind::Link => restoration.contents.push(0),
            Kind::Absent | Kind::Directory => {}
        }
        if kind != Kind::Directory {
            list_descendants_deepest_first(&directory.join(path), path, &mut restoration.below)?;
        }
        Ok(restoration)
    }

    /// Whether the file to restore has an absolute path. Such a file is restored first, since it may be the working directory.
    pub fn is_absolute(&self) -> bool {
        self.path.as_bytes().starts_with(b"/")
    }

    /// Creates the restored file, directory or link in place of whatever is at its path. Only makes system calls, so it is safe after a
    /// fork.
    pub fn put(&self) -> io::Result<()> {
        let path = self.path.as_ptr();
        // SAFETY: live C strings; the contents of a link end in a NUL.
        unsafe {
            for old in self.below.iter().chain([&self.path]) {
                if libc::unlink(old.as_ptr()) != 0 && self.kind != Kind::Directory {
                    libc::rmdir(old.as_ptr());
                }
            }
            match self.kind {
                Kind::Absent => Ok(()),
                Kind::Directory => match succeeded(libc::mkdir(path, self.mode)) {
                    Err(error) if error.raw_os_error() != Some(libc::EEXIST) => Err(error),
                    _ => Ok(()),
                },
                Kind::Link => succeeded(libc::symlink(self.contents.as_ptr().cast(), path)),
                Kind::Replacement | Kind::File(_) => self.write_restored_file(),
            }
        }
    }

    fn write_restored_file(&self) -> io::Result<()> {
        // SAFETY: live C strings and buffers; the descriptor is this child's own.
        unsafe {
            let flags = libc::O_WRONLY | libc::O_CREAT | libc::O_EXCL | libc::O_CLOEXEC;
            let fd = libc::open(self.path.as_ptr(), flags, self.mode);
            succeeded(fd)?;
            let mut rest = self.contents.as_slice();
            while !rest.is_empty() {
                let n = libc::write(fd, rest.as_ptr().cast(), rest.len());
                let Some(after) = usize::try_from(n).ok().and_then(|n| rest.get(n..)) else {
                    return Err(io::Error::last_os_error());
                };
                rest = after;
            }
            succeeded(libc::fchmod(fd, self.mode))?;
            succeeded(libc::futimens(fd, self.times.as_ptr()))?;
            succeeded(libc::close(fd))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_keeps_its_path_and_kind() {
        for kind in [
            Kind::Replacement,
            Kind::Absent,
            Kind::Directory,
            Kind::File(0o640),
            Kind::Link,
        ] {
            assert_eq!(
                parse(&encode_entry_name(Path::new("a/b c"), kind)),
                (Path::new("a/b c"), kind)
            );
        }
    }

    #[test]
    fn only_the_last_component_may_be_a_link_or_missing() {
        let scratch = crate::run::scratch::Scratch::new().unwrap();
        let temporary = scratch.run().unwrap();
        let here = temporary.path().canonicalize().unwrap();
        std::fs::create_dir_all(here.join("a/b")).unwrap();
        std::os::unix::fs::symlink("a/b", here.join("link")).unwrap();
        assert_eq!(resolved(&here.join("link/../gone/./x")), here.join("a/gone/x"));
        assert_eq!(resolved(&here.join("link")), here.join("link"));
    }
}
