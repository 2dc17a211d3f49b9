//! The tar file of a bundle: writing it, and unpacking it without trusting it.

use super::manifest::SafeRelativePath;
use super::{BundleError, damaged_bundle_error};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use tar::{Archive, Builder, EntryType, Header};

/// The maximum total size of the files in a bundle.
pub const MAX_UNPACKED_BYTES: u64 = 4 << 30;
/// The maximum number of files and directories in a bundle.
pub const MAX_ENTRIES: usize = 20_000;
/// The maximum size of the headers before an entry's contents. A limit is needed because the tar reader keeps long names in memory.
const MAX_HEADER_BYTES: u64 = 64 << 10;
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// Where an entry's contents come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EntryContents {
    /// An empty directory.
    Directory,
    /// The contents are read from this local file.
    File(PathBuf),
    /// The contents are given in memory.
    Bytes(Vec<u8>),
}

/// The entries of an archive by their names.
pub type ArchiveEntries = BTreeMap<PathBuf, EntryContents>;

/// Writes a compressed archive. It holds no owners and no times, so the same entries give the same bytes.
pub fn write_compressed_archive(entries: &ArchiveEntries, to: impl Write) -> io::Result<()> {
    let mut builder = Builder::new(GzEncoder::new(to, Compression::fast()));
    for (name, source) in entries {
        let (kind, mode, size, contents): (_, _, _, Box<dyn Read>) = match source {
            EntryContents::Directory => (EntryType::Directory, 0o755, 0, Box::new(io::empty())),
            EntryContents::Bytes(bytes) => (EntryType::Regular, 0o644, bytes.len() as u64, Box::new(&bytes[..])),
            EntryContents::File(path) => {
                let file = File::open(path).map_err(|error| error_with_path(path, error))?;
                let metadata = file.metadata()?;
                let (mode, size) = (normalised_file_mode(metadata.permissions().mode()), metadata.len());
                (EntryType::Regular, mode, size, Box::new(file.take(size)))
            }
        };
        let mut header = Header::new_gnu();
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_size(size);
        builder.append_data(&mut header, name, contents)?;
    }
    builder.into_inner()?.finish()?.flush()
}

/// Puts entries into a directory as [`write_compressed_archive`] and [`unpack`] would.
pub fn copy_to_directory(entries: &ArchiveEntries, directory: &Path) -> io::Result<()> {
    for (name, source) in entries {
        let target = directory.join(name);
        match source {
            EntryContents::Directory => fs::create_dir_all(target)?,
            EntryContents::Bytes(bytes) => create_file_with_parents(&target, 0)?.write_all(bytes)?,
            EntryContents::File(path) => {
                let mut file = File::open(path).map_err(|error| error_with_path(path, error))?;
                let mode = file.metadata()?.permissions().mode();
                io::copy(&mut file, &mut create_file_with_parents(&target, mode)?)?;
            }
        }
    }
    Ok(())
}

fn error_with_path(path: &Path, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// Normalises a file mode to 0o644 or 0o755, keeping only whether the file is executable.
fn normalised_file_mode(mode: u32) -> u32 {
    if mode & 0o111 == 0 { 0o644 } else { 0o755 }
}

fn create_file_with_parents(path: &Path, mode: u32) -> io::Result<File> {
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    File::options()
        .write(true)
        .create_new(true)
        .mode(normalised_file_mode(mode))
        .open(path)
}

/// A reader that fails when more than `allowance` bytes are read from it.
struct LimitedReader<'a, R> {
    inner: R,
    allowance: &'a Cell<u64>,
}

impl<R: Read> Read for LimitedReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.inner.read(buffer)?;
        let left = self.allowance.get().checked_sub(length as u64);
        self.allowance
            .set(left.ok_or_else(|| io::Error::other("a header is too long"))?);
        Ok(length)
    }
}

/// Unpacks a compressed archive into an empty directory. Only regular files and directories are made, all inside it.
pub fn unpack(from: impl Read, directory: &Path) -> Result<(), BundleError> {
    let mut from = BufReader::new(from);
    if !from.fill_buf().map_err(BundleError::Open)?.starts_with(&GZIP_MAGIC) {
        return Err(BundleError::NotABundle);
    }
    let allowance = &Cell::new(MAX_HEADER_BYTES);
    let inner = GzDecoder::new(from);
    let mut archive = Archive::new(LimitedReader { inner, allowance });
    let mut bytes_left = MAX_UNPACKED_BYTES;
    for (count, entry) in archive.entries().map_err(damaged_bundle_error)?.enumerate() {
        let mut entry = entry.map_err(damaged_bundle_error)?;
        let name = entry.path().map_err(damaged_bundle_error)?.into_owned();
        let inner = SafeRelativePath::new(&name).ok_or_else(|| BundleError::Escapes(name.clone()))?;
        let target = directory.join(inner.as_path());
        let left = bytes_left.checked_sub(entry.size());
        bytes_left = left.filter(|_| count < MAX_ENTRIES).ok_or(BundleError::TooLarge)?;
        match entry.header().entry_type() {
            EntryType::Directory => fs::create_dir_all(target).map_err(|error| entry_creation_error(&name, error))?,
            EntryType::Regular => {
                let mode = entry.header().mode().map_err(damaged_bundle_error)?;
                let file =
                    create_file_with_parents(&target, mode).map_err(|error| entry_creation_error(&name, error))?;
                allowance.set(entry.size());
                write_contents(&mut entry, file)?;
            }
            _ => return Err(BundleError::SpecialFile(name)),
        }
        allowance.set(MAX_HEADER_BYTES);
    }
    // The checksum comes after the last entry.
    io::copy(&mut archive.into_inner(), &mut io::sink()).map_err(damaged_bundle_error)?;
    Ok(())
}

/// Copies an entry's contents to `file`. Read errors are reported as a damaged archive, and write errors (a full disk) separately.
fn write_contents(entry: &mut impl Read, mut file: File) -> Result<(), BundleError> {
    let mut reader = BufReader::with_capacity(64 << 10, entry);
    while let chunk @ [_, ..] = reader.fill_buf().map_err(damaged_bundle_error)? {
        file.write_all(chunk).map_err(BundleError::Unpack)?;
        let length = chunk.len();
        reader.consume(length);
    }
    Ok(())
}

fn entry_creation_error(name: &Path, error: io::Error) -> BundleError {
    use ErrorKind::{AlreadyExists, InvalidFilename, InvalidInput, IsADirectory, NotADirectory};
    match error.kind() {
        AlreadyExists | InvalidFilename | InvalidInput | IsADirectory | NotADirectory => {
            damaged_bundle_error(error_with_path(name, error))
        }
        _ => BundleError::Unpack(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An archive whose only entry has a header that [`write_compressed_archive`] would refuse, and no contents.
    fn crafted(name: &str, kind: EntryType, size: u64) -> Vec<u8> {
        let mut header = Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(kind);
        header.set_mode(0o644);
        header.set_size(size);
        header.set_cksum();
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(header.as_bytes()).unwrap();
        encoder.write_all(&[0; 2 * MAX_HEADER_BYTES as usize]).unwrap();
        encoder.finish().unwrap()
    }

    fn refusal(bytes: &[u8]) -> BundleError {
        let outer = tempfile::tempdir().unwrap();
        let error = unpack(bytes, &outer.path().join("inner")).unwrap_err();
        assert!(!outer.path().join("escaped").exists());
        error
    }

    #[test]
    fn entries_that_could_leave_the_directory_are_refused() {
        for name in ["../escaped", "root/../../escaped", "/proc/escaped"] {
            let error = refusal(&crafted(name, EntryType::Regular, 0));
            assert!(matches!(error, BundleError::Escapes(_)), "{error}");
        }
        for kind in [EntryType::Symlink, EntryType::Link, EntryType::Fifo, EntryType::Char] {
            let error = refusal(&crafted("root/x", kind, 0));
            assert!(matches!(error, BundleError::SpecialFile(_)), "{error}");
        }
    }

    #[test]
    fn sizes_are_checked_before_the_contents_are_read() {
        let error = refusal(&crafted("x", EntryType::Regular, MAX_UNPACKED_BYTES + 1));
        assert!(matches!(error, BundleError::TooLarge), "{error}");
        let error = refusal(&crafted("x", EntryType::GNULongName, MAX_UNPACKED_BYTES));
        assert!(error.to_string().contains("a header is too long"), "{error}");
    }

    #[test]
    fn an_archive_comes_back_and_every_truncation_is_noticed() {
        let name = PathBuf::from("root").join("long".repeat(40));
        let mut bytes = Vec::new();
        write_compressed_archive(
            &ArchiveEntries::from([(name.clone(), EntryContents::Bytes(b"contents".into()))]),
            &mut bytes,
        )
        .unwrap();
        let directory = tempfile::tempdir().unwrap();
        unpack(&bytes[..], directory.path()).unwrap();
        assert_eq!(fs::read(directory.path().join(name)).unwrap(), b"contents");
        for length in GZIP_MAGIC.len()..bytes.len() {
            assert!(matches!(refusal(&bytes[..length]), BundleError::Damaged(_)), "{length}");
        }
        assert!(matches!(refusal(b"{}"), BundleError::NotABundle));
    }
}
