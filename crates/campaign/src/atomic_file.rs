//! Writes a file beside its target and renames it, so that a kill or a full disk never leaves half of it.
//!
//! A symbolic link stays a link, and an existing file keeps its permissions. A target that cannot be replaced by a rename is
//! written in place: a device, a FIFO, an open descriptor such as `/dev/stdout`, a mounted file, or a file in a directory
//! that cannot be written.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Seek};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use tempfile::{Builder, NamedTempFile};

/// The kernel's limit on the length of a chain of symbolic links.
const MAX_SYMLINK_DEPTH: usize = 40;

/// Gives a file new contents. If `contents` fails, a file that can be replaced stays as it was.
pub fn write(path: &Path, contents: impl FnOnce(&File) -> io::Result<()>) -> io::Result<()> {
    match PendingFile::create_beside_target(path)? {
        Some(draft) => contents(draft.file()).and_then(|()| draft.commit()),
        None => contents(&File::create(path)?),
    }
}

/// A temporary file that holds the new contents of a target file until they are committed. Dropping it deletes the temporary file.
#[derive(Debug)]
pub struct PendingFile {
    file: NamedTempFile,
    target: PathBuf,
    is_in_target_directory: bool,
}

impl PendingFile {
    /// Creates an empty temporary file that will replace `path`: in the target's directory if possible, or else in the temporary directory.
    pub fn for_target(path: &Path) -> io::Result<PendingFile> {
        match PendingFile::create_beside_target(path)? {
            Some(draft) => Ok(draft),
            None => Ok(PendingFile {
                file: NamedTempFile::new()?,
                target: path.into(),
                is_in_target_directory: false,
            }),
        }
    }

    fn create_beside_target(path: &Path) -> io::Result<Option<PendingFile>> {
        let Some(target) = resolve_replaceable_path(path) else {
            return Ok(None);
        };
        // Opening the file makes its permissions count, which a rename would ignore.
        let old = match File::options().write(true).open(&target) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            old => Some(old?.metadata()?),
        };
        let mode = old.as_ref().map_or(0o666, |old| old.mode() & 0o777);
        let mut builder = Builder::new();
        builder
            .prefix(".deadheat-")
            .permissions(PermissionsExt::from_mode(mode));
        let file = match builder.tempfile_in(parent_directory(&target)) {
            Err(error) if old.is_some() && is_denied_or_busy(&error) => return Ok(None),
            // The message of the original error names the draft, which means nothing to the user.
            file => file.map_err(|error| io::Error::from(error.kind()))?,
        };
        if let Some(old) = old {
            // Some file systems have no modes, and only root can give a file away.
            let _ = file.as_file().set_permissions(PermissionsExt::from_mode(mode));
            let _ = std::os::unix::fs::fchown(file.as_file(), None, Some(old.gid()));
            let _ = std::os::unix::fs::fchown(file.as_file(), Some(old.uid()), None);
        }
        Ok(Some(PendingFile {
            file,
            target,
            is_in_target_directory: true,
        }))
    }

    /// The temporary file, to which the caller writes the new contents.
    pub fn file(&self) -> &File {
        self.file.as_file()
    }

    /// The path of the temporary file, at which the new contents can be read before they replace the target.
    pub fn path(&self) -> &Path {
        self.file.path()
    }

    /// Replaces the target with the temporary file: by a rename if possible, or else by copying the contents.
    pub fn commit(self) -> io::Result<()> {
        // Some file systems report a full disk only now.
        self.file().sync_all()?;
        let mut draft = self.file;
        if self.is_in_target_directory {
            draft = match draft.persist(&self.target) {
                Ok(_) => return Ok(()),
                Err(failure) if is_denied_or_busy(&failure.error) => failure.file,
                Err(failure) => return Err(failure.error),
            };
        }
        draft.rewind()?;
        io::copy(&mut draft, &mut File::create(&self.target)?).map(drop)
    }
}

/// Whether the error means that a file cannot be created or renamed in the directory, while writing in place may still work.
fn is_denied_or_busy(error: &io::Error) -> bool {
    use ErrorKind::{PermissionDenied, ReadOnlyFilesystem, ResourceBusy};
    matches!(error.kind(), PermissionDenied | ReadOnlyFilesystem | ResourceBusy)
}

fn parent_directory(path: &Path) -> &Path {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

/// Follows the symbolic links of `path`, and returns the final path if that is a regular file or does not exist.
fn resolve_replaceable_path(path: &Path) -> Option<PathBuf> {
    let mut path = path.to_path_buf();
    for _ in 0..MAX_SYMLINK_DEPTH {
        let directory = parent_directory(&path);
        // A link in /proc stands for an open file. Its holder would not see a new file of the same name.
        if directory.canonicalize().is_ok_and(|real| real.starts_with("/proc")) {
            return None;
        }
        match fs::read_link(&path) {
            Ok(target) => path = directory.join(target),
            Err(_) => return (path.is_file() || !path.exists()).then_some(path),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::{FileTypeExt, symlink};

    fn write_text(path: &Path, text: &str) {
        write(path, |mut file| file.write_all(text.as_bytes())).unwrap();
    }

    #[test]
    fn a_failed_write_leaves_the_old_file_and_no_draft() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("report");
        write_text(&path, "old");
        let fail = |mut file: &File| file.write_all(b"half").and(Err(ErrorKind::StorageFull.into()));
        assert!(write(&path, fail).is_err());
        assert_eq!(fs::read_to_string(&path).unwrap(), "old");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }

    #[test]
    fn links_and_permissions_stay() {
        let directory = tempfile::tempdir().unwrap();
        let (link, target) = (directory.path().join("link"), directory.path().join("target"));
        symlink("target", &link).unwrap();
        write_text(&link, "first");
        for mode in [0o600, 0o666] {
            fs::set_permissions(&target, PermissionsExt::from_mode(mode)).unwrap();
            write_text(&link, "second");
            assert_eq!(target.metadata().unwrap().mode() & 0o777, mode);
        }
        assert!(link.is_symlink());
        assert_eq!(fs::read_to_string(&target).unwrap(), "second");
    }

    #[test]
    fn an_open_descriptor_and_a_fifo_are_written_in_place() {
        let directory = tempfile::tempdir().unwrap();
        let (regular, fifo) = (directory.path().join("regular"), directory.path().join("fifo"));
        let mut open = File::create_new(&regular).unwrap();
        write_text(Path::new(&format!("/dev/fd/{}", open.as_raw_fd())), "text");
        assert_eq!(io::read_to_string(&mut open).unwrap(), "text");

        rustix::fs::mkfifoat(rustix::fs::CWD, &fifo, 0o600.into()).unwrap();
        let mut reader = File::options().read(true).write(true).open(&fifo).unwrap();
        write_text(&fifo, "text");
        assert!(fifo.metadata().unwrap().file_type().is_fifo());
        let mut text = [0; 4];
        reader.read_exact(&mut text).unwrap();
        assert_eq!(&text, b"text");
    }
}
