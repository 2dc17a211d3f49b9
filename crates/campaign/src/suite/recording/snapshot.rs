//! The standard input and the files of an invocation. They are read only while its test is examined.

use super::CommandRecording;
use super::invocation::{HARNESS_FILE_VARIABLES, RecordedInvocation, path_from_bytes};
use super::names::StableTestNamer;
use crate::program::input::hash_file;
use deadheat_confirm::Program;
use deadheat_confirm::run::restored::{self, Entry, Kind};
use deadheat_report::test_result::UnrepeatableReason;
use deadheat_wire::invocation::{self as layout, PathStateAtFirstUse};
use rustix::fs::{FileType, FlockOperation};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The maximum number of 1 ms waits for the copy of a piped standard input to be complete. A daemon may keep its pipe open forever.
const MAX_STDIN_LOCK_TRIES: u32 = 200;
/// A file that was not read is restored as zeroes, up to this size.
const MAX_ZERO_FILLED_FILE_BYTES: u64 = 1 << 20;

/// The state of a path at the time when the recorded program first used it.
#[derive(Debug)]
struct RecordedPathState {
    state: PathStateAtFirstUse,
    /// The target of a link, or the entries of a directory.
    target_or_entries: Vec<u8>,
}

/// The standard input and the files that a program used in the real run of a test command, kept so that later runs start from the same
/// state.
#[derive(Debug)]
pub struct InputSnapshot {
    recording: Arc<CommandRecording>,
    stdin: Option<PathBuf>,
    paths: BTreeMap<PathBuf, RecordedPathState>,
    /// The program's exit status under the user's test command. None if that command killed it, in which case a repetition may never end.
    pub status: Option<i32>,
    /// When the program was started by the user's test command, in nanoseconds since the epoch.
    started_ns: u64,
}

fn ctime_ns(file: &Metadata) -> u64 {
    file.ctime() as u64 * 1_000_000_000 + file.ctime_nsec() as u64
}

pub(super) fn file_version_id(file: &Metadata) -> u64 {
    layout::file_version_hash(file.dev(), file.ino(), file.size(), ctime_ns(file))
}

impl RecordedPathState {
    fn file_type(&self) -> Option<FileType> {
        (self.state.mode != 0).then(|| FileType::from_raw_mode(self.state.mode))
    }

    /// The entries of a directory that was read, with whether each is a directory.
    fn directory_entries(&self) -> Option<BTreeMap<OsString, bool>> {
        const DIRENT_NAME_OFFSET: usize = 19;
        const DIRENT_TYPE_DIRECTORY: u8 = 4;
        let (mut entries, mut rest) = (BTreeMap::new(), &self.target_or_entries[..]);
        while let Some([.., low, high, kind]) = rest.first_chunk::<DIRENT_NAME_OFFSET>() {
            let (entry, after) = rest.split_at_checked(u16::from_le_bytes([*low, *high]).into())?;
            let name = entry.get(DIRENT_NAME_OFFSET..)?.split(|byte| *byte == 0).next()?;
            if name != b"." && name != b".." {
                entries.insert(OsString::from_vec(name.into()), *kind == DIRENT_TYPE_DIRECTORY);
            }
            rest = after;
        }
        (self.state.is_read && self.file_type() == Some(FileType::Directory)).then_some(entries)
    }

    /// Whether the file was not read, and was written or created afterwards.
    fn is_output_file(&self, now: Option<&Metadata>) -> bool {
        !self.state.is_read && now.is_some_and(|now| now.is_file() && file_version_id(now) != self.state.version)
    }
}

impl InputSnapshot {
    /// Collects the snapshot of `invocations`, of which the first has started the others. Each path keeps the state in which it was first
    /// found.
    pub(super) fn from_invocations(
        recording: &Arc<CommandRecording>,
        invocations: &[&RecordedInvocation],
    ) -> io::Result<InputSnapshot> {
        let mut paths: BTreeMap<PathBuf, RecordedPathState> = BTreeMap::new();
        for entry in invocations
            .iter()
            .flat_map(|invocation| fs::read_dir(&invocation.directory))
            .flatten()
        {
            let entry = entry?;
            if entry
                .file_name()
                .as_bytes()
                .starts_with(layout::PATH_STATE_FILE_PREFIX.as_bytes())
            {
                let bytes = fs::read(entry.path())?;
                let Some((state, rest)) = PathStateAtFirstUse::decode(&bytes) else {
                    continue;
                };
                let mut parts = rest.splitn(2, |byte| *byte == 0);
                let name = restored::resolved(path_from_bytes(parts.next().unwrap_or_default()));
                let found = RecordedPathState {
                    state,
                    target_or_entries: parts.next().unwrap_or_default().into(),
                };
                // Two spellings of one path may have been used at different times.
                let is_earlier =
                    |known: &RecordedPathState| known.state.mode == 0 || state.mode != 0 && known.state.is_read;
                if !paths.get(&name).is_some_and(is_earlier) {
                    paths.insert(name, found);
                }
            }
        }
        let root = invocations[0];
        for (_, file) in root
            .env_variables()
            .filter(|(name, _)| HARNESS_FILE_VARIABLES.iter().any(|own| name == own))
        {
            paths.remove(&restored::resolved(file.as_ref()));
        }
        let absent: BTreeSet<PathBuf> = paths
            .iter()
            .filter(|(_, found)| found.state.mode == 0)
            .map(|(name, _)| name.clone())
            .collect();
        paths.retain(|name, found| {
            found.state != PathStateAtFirstUse::TEMPORARY_FILE
                && !name.ancestors().skip(1).any(|above| absent.contains(above))
        });
        let stdin =
            Some(root.directory.join(layout::STDIN_FILE_NAME)).filter(|file| !root.is_stdin_unread && file.exists());
        if let Some(file) = stdin.as_ref().map(File::open).transpose()? {
            let is_whole = |_: &u32| rustix::fs::flock(&file, FlockOperation::NonBlockingLockShared).is_ok();
            (0..MAX_STDIN_LOCK_TRIES)
                .take_while(|n| !is_whole(n))
                .for_each(|_| std::thread::sleep(Duration::from_millis(1)));
        }
        Ok(InputSnapshot {
            recording: recording.clone(),
            stdin,
            paths,
            status: root.status,
            started_ns: root.command.started,
        })
    }

    /// Whether a file, or the link that names it, has changed since the recorded program was started.
    pub(super) fn has_file_changed(&self, file: &Path) -> bool {
        let is_old = |file: io::Result<Metadata>| file.is_ok_and(|file| ctime_ns(&file) <= self.started_ns);
        !is_old(file.metadata()) || !is_old(file.symlink_metadata())
    }

    /// The reason why this snapshot cannot be restored, if there is one: a named pipe, or an input that is too large.
    pub(super) fn why_not_restorable(&self) -> Option<UnrepeatableReason> {
        let is_large = |file: &PathBuf| {
            file.metadata()
                .is_ok_and(|file| file.len() > layout::MAX_SAVED_INPUT_BYTES)
        };
        let mut changed = self.paths.iter().filter(|(name, found)| {
            found.state.is_read
                && found.state.size > layout::MAX_SAVED_INPUT_BYTES
                && !name
                    .metadata()
                    .is_ok_and(|now| file_version_id(&now) == found.state.version)
        });
        if self
            .paths
            .values()
            .any(|found| found.file_type() == Some(FileType::Fifo))
        {
            return Some(UnrepeatableReason::Peer);
        }
        (self.stdin.iter().any(is_large) || changed.next().is_some()).then_some(UnrepeatableReason::LargeInput)
    }

    /// A hash of what the program has read. Names of temporary directories and earlier outputs do not count.
    pub(super) fn input_hash(&self, names: &StableTestNamer) -> blake3::Hash {
        let contents = |file: &Path| {
            file.metadata()
                .ok()
                .filter(|file| file.len() > 0)
                .and_then(|_| hash_file(file).ok())
        };
        let inputs = self
            .paths
            .iter()
            .filter(|(name, found)| !found.is_output_file(name.metadata().ok().as_ref()));
        let describe = |(name, found): (&PathBuf, &RecordedPathState)| {
            let read = found
                .state
                .is_read
                .then(|| contents(&self.recording.path_of_file_copy(found.state.version)));
            let target = (found.file_type() == Some(FileType::Symlink))
                .then(|| names.normalise_paths(path_from_bytes(&found.target_or_entries).as_ref()));
            format!(
                "{:?}",
                (
                    names.normalise_paths(name.as_ref()),
                    found.file_type(),
                    read,
                    target,
                    found.directory_entries()
                )
            )
        };
        // The parent of a missing file is recorded only because that is missing.
        let is_mere_directory =
            |found: &RecordedPathState| found.file_type() == Some(FileType::Directory) && !found.state.is_read;
        let inputs: BTreeSet<String> = inputs
            .filter(|(_, found)| !is_mere_directory(found))
            .map(describe)
            .collect();
        blake3::hash(format!("{:?}", (inputs, self.stdin.as_deref().and_then(contents))).as_bytes())
    }

    /// Returns `program` with the recorded standard input, and with the original state of the files that have changed since it ran.
    pub fn program_with_restored_input(&self, program: &Program) -> io::Result<Program> {
        let mut changes: BTreeMap<PathBuf, (Kind, Vec<u8>)> = BTreeMap::new();
        for (name, found) in &self.paths {
            let now = name.symlink_metadata().ok();
            if let Some(change) = self.entry_restoring_path(name, found, now.as_ref())? {
                changes.insert(name.clone(), change);
            }
            if let Some(listing) = found.directory_entries().filter(|_| !is_or_contains_temp_dir(name)) {
                restore_directory_entries(name, &listing, &mut changes);
            }
        }
        let present = changes.iter().filter(|(_, (kind, _))| *kind != Kind::Absent);
        let needed = present
            .filter_map(|(name, _)| name.parent())
            .chain([&*program.directory]);
        let missing = needed.flat_map(Path::ancestors).filter(|directory| !directory.is_dir());
        for directory in missing.map(PathBuf::from).collect::<Vec<_>>() {
            changes.insert(directory, (Kind::Directory, Vec::new()));
        }
        let entry = |(name, (kind, contents)): (PathBuf, (Kind, Vec<u8>))| -> Entry {
            let relative = name
                .strip_prefix(&program.directory)
                .ok()
                .filter(|rest| *rest != Path::new(""));
            (restored::encode_entry_name(relative.unwrap_or(&name), kind), contents)
        };
        let mut restored = program.clone();
        restored.chosen.files = changes.into_iter().map(entry).collect();
        if let Some(file) = &self.stdin {
            restored.stdin = fs::read(file)?;
        }
        Ok(restored)
    }

    /// The file entry that restores a path to its recorded state (`found`). None if the path is still in that state.
    fn entry_restoring_path(
        &self,
        name: &Path,
        found: &RecordedPathState,
        now: Option<&Metadata>,
    ) -> io::Result<Option<(Kind, Vec<u8>)>> {
        let state = found.state;
        let file = Kind::File(state.mode & 0o7777);
        Ok(match found.file_type() {
            None => now.map(|_| (Kind::Absent, Vec::new())),
            Some(FileType::Directory) if !now.is_some_and(Metadata::is_dir) => Some((Kind::Directory, Vec::new())),
            Some(FileType::Symlink)
                if !name
                    .read_link()
                    .is_ok_and(|target| target == path_from_bytes(&found.target_or_entries)) =>
            {
                Some((Kind::Link, found.target_or_entries.clone()))
            }
            Some(FileType::RegularFile) if now.is_some_and(|now| file_version_id(now) == state.version) => None,
            Some(FileType::RegularFile) if state.is_read => {
                let then = fs::read(self.recording.path_of_file_copy(state.version))?;
                let is_same = now.is_some_and(|now| (now.mode(), now.size()) == (state.mode, state.size))
                    && fs::read(name)? == then;
                (!is_same).then_some((file, then))
            }
            Some(FileType::RegularFile) if !now.is_some_and(Metadata::is_file) => {
                Some((file, vec![0; state.size.min(MAX_ZERO_FILLED_FILE_BYTES) as usize]))
            }
            Some(_) => None,
        })
    }
}

/// Whether `directory` is or contains a temporary directory, in which other processes and deadheat's own runs keep files.
fn is_or_contains_temp_dir(directory: &Path) -> bool {
    std::env::temp_dir().starts_with(directory)
        || ["/tmp", "/var/tmp"]
            .iter()
            .any(|shared| Path::new(shared).starts_with(directory))
}

/// Adds the `changes` that give a directory the entries it had `then`. Recorded states of single paths are added later, and replace these.
fn restore_directory_entries(
    directory: &Path,
    then: &BTreeMap<OsString, bool>,
    changes: &mut BTreeMap<PathBuf, (Kind, Vec<u8>)>,
) {
    let now = fs::read_dir(directory).into_iter().flatten().flatten();
    let now: BTreeSet<OsString> = now.map(|entry| entry.file_name()).collect();
    for name in now
        .iter()
        .filter(|name| !then.contains_key(*name) && *name != crate::store::DIRECTORY)
    {
        changes.insert(directory.join(name), (Kind::Absent, Vec::new()));
    }
    for (name, is_directory) in then.iter().filter(|(name, _)| !now.contains(*name)) {
        let kind = if *is_directory {
            Kind::Directory
        } else {
            Kind::File(0o644)
        };
        changes.insert(directory.join(name), (kind, Vec::new()));
    }
}
