//! Saves the files that a recorded program uses, in the state in which the program found them.
//!
//! Each known path has an entry file. The thread that creates the entry also fills it in, so threads need no lock.

use super::text::InlineCString;
use super::{
    RawFile, RecordingPath, create_marker_file, current_invocation, invocation_file_path, is_recorded, stat_at,
};
use crate::base::sys::sys;
use core::sync::atomic::{AtomicU32, Ordering::Relaxed};
use deadheat_wire::invocation::{self as layout, PathStateAtFirstUse, marker};
use deadheat_wire::usage::FileUse;
use libc::c_int;

type InlineFullPath = InlineCString<{ libc::PATH_MAX as usize }>;

/// Directories whose contents a test command does not change, so that their files need not be saved.
const SYSTEM_DIRECTORIES: [&str; 9] = [
    "/proc/",
    "/sys/",
    "/dev/",
    "/etc/",
    "/lib",
    "/usr/lib",
    "/usr/share/",
    "/usr/include/",
    "/usr/bin/",
];
/// The maximum length of a chain of symbolic links that is followed.
const MAX_SYMLINK_DEPTH: u32 = 8;
/// The granularity of file timestamps in nanoseconds. Within this time, a file may change again without getting a new `ctime`.
const FILE_TIME_GRANULARITY_NS: u64 = 20_000_000;

static RECORDED_PATH_COUNT: AtomicU32 = AtomicU32::new(0);

/// The time of a file's last change, in nanoseconds.
pub(super) fn ctime_nanoseconds(file: &libc::stat) -> u64 {
    file.st_ctime as u64 * 1_000_000_000 + file.st_ctime_nsec as u64
}

/// Identifies a version of a file by its device, inode, size and change time, using [`layout::file_version_id`].
pub(super) fn file_version_id(file: &libc::stat) -> u64 {
    layout::file_version_hash(file.st_dev, file.st_ino, file.st_size as u64, ctime_nanoseconds(file))
}

/// Saves a copy of at most `limit` bytes of this version of a file, unless an invocation has already saved one.
pub(super) fn save_file_copy(path: *const u8, version: u64, limit: u64) {
    let mut name = current_invocation().command_directory.clone();
    name.push(layout::FILE_COPIES_DIR_NAME).push("/").push_hex(version);
    let Ok(source) = RawFile::open(path, libc::O_RDONLY | libc::O_NONBLOCK) else {
        return;
    };
    if let Ok(copy) = RawFile::create_new(&name) {
        copy.append_from_fd(source.0, 0, limit);
    }
}

/// Records the state of a path that the program is about to use. The path is absolute or relative to the descriptor `directory`.
#[inline]
pub fn record_path_before_use(how: FileUse, directory: c_int, name: &[u8]) {
    if is_recorded() {
        record_path_and_symlinks(how >= FileUse::Contents, directory, name);
    }
}

/// Records that the program has created a file or directory with a random name.
#[inline(never)]
pub fn note_temporary(name: &[u8]) {
    if let Some(path) = is_recorded().then(|| absolute_path(libc::AT_FDCWD, name)).flatten() {
        write_path_entry_file(&path, PathStateAtFirstUse::TEMPORARY_FILE, &[]);
    }
}

fn absolute_path(directory: c_int, name: &[u8]) -> Option<InlineFullPath> {
    let mut path = InlineFullPath::EMPTY;
    if !name.starts_with(b"/") {
        let mut link = InlineCString::<40>::EMPTY;
        link.push("/proc/thread-self/fd/").push_decimal(directory as u32);
        // SAFETY: a path with its end, and a buffer with its length. `getcwd` counts the NUL.
        path.fill_from_syscall(|to, room| unsafe {
            match directory {
                libc::AT_FDCWD => sys!(libc::SYS_getcwd, to, room) - 1,
                _ => sys!(libc::SYS_readlink, link.as_ptr(), to, room),
            }
        })?;
        path.push("/");
    }
    path.push(name);
    Some(path)
}

/// Records a path and the symbolic links that it leads through. Not inlined: its buffers must not enlarge the frames of unrecorded runs.
#[inline(never)]
fn record_path_and_symlinks(reads: bool, directory: c_int, name: &[u8]) -> Option<()> {
    let mut path = absolute_path(directory, name)?;
    for _ in 0..MAX_SYMLINK_DEPTH {
        let (kind, target) = record_path_state(reads, &path)?;
        let parent = path.as_bytes().iter().rposition(|byte| *byte == b'/')?;
        if kind == 0 {
            // The program may create it, in a directory that is deleted later.
            path.truncate(parent);
            return record_path_state(false, &path).map(drop);
        } else if kind != libc::S_IFLNK {
            break;
        }
        path.truncate(if target.as_bytes().starts_with(b"/") {
            0
        } else {
            parent + 1
        });
        path.push(target.as_bytes());
    }
    None
}

/// Writes the entry file that describes a path, unless it exists, and returns the path of that entry file.
fn write_path_entry_file(path: &InlineFullPath, state: PathStateAtFirstUse, target: &[u8]) -> Option<RecordingPath> {
    let name = invocation_file_path(
        layout::PATH_STATE_FILE_PREFIX,
        Some(layout::fnv1a_hash(path.as_bytes().iter().copied())),
    );
    if RECORDED_PATH_COUNT.load(Relaxed) >= layout::MAX_RECORDED_PATHS {
        create_marker_file(marker::RECORDING_INCOMPLETE, None);
        return None;
    }
    if let Ok(entry) = RawFile::create_new(&name) {
        RECORDED_PATH_COUNT.fetch_add(1, Relaxed);
        [&state.encode()[..], path.as_bytes(), &[0], target]
            .into_iter()
            .for_each(|part| entry.append_or_mark_recording_incomplete(part));
    }
    Some(name)
}

/// Records the state of an absolute path at its first use, and saves a copy when it is first read. Returns its file type, and the target of
/// a symbolic link.
fn record_path_state(reads: bool, path: &InlineFullPath) -> Option<(u32, InlineCString<1024>)> {
    let bytes = path.as_bytes();
    let is_below = |directory: &str| bytes.starts_with(directory.as_bytes());
    if !is_below("/") || SYSTEM_DIRECTORIES.into_iter().any(is_below) && !is_below("/dev/shm/") {
        return None;
    }
    let file = stat_at(libc::AT_FDCWD, path.as_ptr(), libc::AT_SYMLINK_NOFOLLOW);
    let (kind, started) = (
        file.map_or(0, |file| file.st_mode & libc::S_IFMT),
        current_invocation().started,
    );
    // What has changed since the program began is no input.
    if kind == libc::S_IFREG && file.is_some_and(|file| ctime_nanoseconds(&file) > started) {
        return None;
    }
    let state = file.map_or(PathStateAtFirstUse::default(), |file| PathStateAtFirstUse {
        is_read: false,
        mode: file.st_mode,
        size: file.st_size as u64,
        version: file_version_id(&file)
            ^ if ctime_nanoseconds(&file) + FILE_TIME_GRANULARITY_NS > started {
                started
            } else {
                0
            },
    });
    let mut target = InlineCString::EMPTY;
    if kind == libc::S_IFLNK {
        // SAFETY: a path with its end, and a buffer with its length.
        target.fill_from_syscall(|to, room| unsafe { sys!(libc::SYS_readlink, path.as_ptr(), to, room) })?;
    }
    let name = write_path_entry_file(path, state, target.as_bytes())?;
    if reads && kind != 0 && kind != libc::S_IFLNK {
        save_contents_on_first_read(&RawFile::open(name.as_ptr(), libc::O_RDWR).ok()?, path, state);
    }
    Some((kind, target))
}

/// Marks a recorded path as read in `entry`, the file that describes it, and saves the file's contents or the directory's listing. `now` is
/// the path's current state.
fn save_contents_on_first_read(entry: &RawFile, path: &InlineFullPath, now: PathStateAtFirstUse) -> Option<()> {
    let mut buffer = [0_u8; 1024];
    // SAFETY: a buffer of ours.
    let len = unsafe {
        sys!(
            libc::SYS_read,
            entry.0,
            buffer.as_mut_ptr(),
            PathStateAtFirstUse::ENCODED_BYTES
        )
    };
    let (first, _) = PathStateAtFirstUse::decode(buffer.get(..usize::try_from(len).ok()?)?)?;
    let is_directory = first.mode & libc::S_IFMT == libc::S_IFDIR;
    if first.is_read || first.version != now.version && !is_directory {
        return None;
    }
    // SAFETY: buffers of ours, and our own descriptors.
    unsafe {
        sys!(libc::SYS_pwrite64, entry.0, [1_u8].as_ptr(), 1usize, 0usize);
        if is_directory {
            let directory = RawFile::open(path.as_ptr(), libc::O_RDONLY | libc::O_DIRECTORY).ok()?;
            sys!(libc::SYS_lseek, entry.0, 0usize, libc::SEEK_END);
            while let len @ 1.. = sys!(libc::SYS_getdents64, directory.0, buffer.as_mut_ptr(), buffer.len()) {
                entry.append_or_mark_recording_incomplete(&buffer[..len as usize]);
            }
        } else if now.mode & libc::S_IFMT == libc::S_IFREG && now.size <= layout::MAX_SAVED_INPUT_BYTES {
            save_file_copy(path.as_ptr(), now.version, now.size);
        }
    }
    Some(())
}
