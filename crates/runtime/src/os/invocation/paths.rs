//! Saves the files that a recorded program uses, in the state in which the program found them.
//!
//! Each known path has an entry file. The thread that creates the entry also fills it in, so threads need no lock.

use super::text::Text;
use super::{File, Name, invocation, is_recorded, mark, own_file, status};
use crate::base::sys::sys;
use core::sync::atomic::{AtomicU32, Ordering::Relaxed};
use deadheat_wire::invocation::{self as layout, PathState, marker};
use deadheat_wire::usage::FileUse;
use libc::c_int;

type Path = Text<{ libc::PATH_MAX as usize }>;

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
const MAX_LINKS: u32 = 8;
/// The granularity of file timestamps in nanoseconds. Within this time, a file may change again without getting a new `ctime`.
const CLOCK_STEP: u64 = 20_000_000;

static RECORDED: AtomicU32 = AtomicU32::new(0);

/// The time of a file's last change, in nanoseconds.
pub(super) fn changed(file: &libc::stat) -> u64 {
    file.st_ctime as u64 * 1_000_000_000 + file.st_ctime_nsec as u64
}

/// Identifies a version of a file by its device, inode, size and change time, using [`layout::version`].
pub(super) fn version(file: &libc::stat) -> u64 {
    layout::version(file.st_dev, file.st_ino, file.st_size as u64, changed(file))
}

/// Saves a copy of at most `limit` bytes of this version of a file, unless an invocation has already saved one.
pub(super) fn keep_copy(path: *const u8, version: u64, limit: u64) {
    let mut name = invocation().command.clone();
    name.push(layout::COPIES).push("/").hex(version);
    let Ok(source) = File::open(path, libc::O_RDONLY | libc::O_NONBLOCK) else {
        return;
    };
    if let Ok(copy) = File::create(&name) {
        copy.copy_from(source.0, 0, limit);
    }
}

/// Records the state of a path that the program is about to use. The path is absolute or relative to the descriptor `directory`.
#[inline]
pub fn note_path(how: FileUse, directory: c_int, name: &[u8]) {
    if is_recorded() {
        follow(how >= FileUse::Contents, directory, name);
    }
}

/// Records that the program has created a file or directory with a random name.
#[inline(never)]
pub fn note_temporary(name: &[u8]) {
    if let Some(path) = is_recorded().then(|| absolute(libc::AT_FDCWD, name)).flatten() {
        add_entry(&path, PathState::TEMPORARY, &[]);
    }
}

fn absolute(directory: c_int, name: &[u8]) -> Option<Path> {
    let mut path = Path::EMPTY;
    if !name.starts_with(b"/") {
        let mut link = Text::<40>::EMPTY;
        link.push("/proc/thread-self/fd/").decimal(directory as u32);
        // SAFETY: a path with its end, and a buffer with its length. `getcwd` counts the NUL.
        path.fill(|to, room| unsafe {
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
fn follow(reads: bool, directory: c_int, name: &[u8]) -> Option<()> {
    let mut path = absolute(directory, name)?;
    for _ in 0..MAX_LINKS {
        let (kind, target) = note(reads, &path)?;
        let parent = path.as_bytes().iter().rposition(|byte| *byte == b'/')?;
        if kind == 0 {
            // The program may create it, in a directory that is deleted later.
            path.truncate(parent);
            return note(false, &path).map(drop);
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
fn add_entry(path: &Path, state: PathState, target: &[u8]) -> Option<Name> {
    let name = own_file(layout::PATH, Some(layout::hash(path.as_bytes().iter().copied())));
    if RECORDED.load(Relaxed) >= layout::MAX_PATHS {
        mark(marker::LOST, None);
        return None;
    }
    if let Ok(entry) = File::create(&name) {
        RECORDED.fetch_add(1, Relaxed);
        [&state.encode()[..], path.as_bytes(), &[0], target]
            .into_iter()
            .for_each(|part| entry.write(part));
    }
    Some(name)
}

/// Describes an absolute path at its first use, and copies it when it is first read. Returns its file type, and the target of a
/// symbolic link.
fn note(reads: bool, path: &Path) -> Option<(u32, Text<1024>)> {
    let bytes = path.as_bytes();
    let is_below = |directory: &str| bytes.starts_with(directory.as_bytes());
    if !is_below("/") || SYSTEM_DIRECTORIES.into_iter().any(is_below) && !is_below("/dev/shm/") {
        return None;
    }
    let file = status(libc::AT_FDCWD, path.as_ptr(), libc::AT_SYMLINK_NOFOLLOW);
    let (kind, started) = (file.map_or(0, |file| file.st_mode & libc::S_IFMT), invocation().started);
    // What has changed since the program began is no input.
    if kind == libc::S_IFREG && file.is_some_and(|file| changed(&file) > started) {
        return None;
    }
    let state = file.map_or(PathState::default(), |file| PathState {
        is_read: false,
        mode: file.st_mode,
        size: file.st_size as u64,
        version: version(&file)
            ^ if changed(&file) + CLOCK_STEP > started {
                started
            } else {
                0
            },
    });
    let mut target = Text::EMPTY;
    if kind == libc::S_IFLNK {
        // SAFETY: a path with its end, and a buffer with its length.
        target.fill(|to, room| unsafe { sys!(libc::SYS_readlink, path.as_ptr(), to, room) })?;
    }
    let name = add_entry(path, state, target.as_bytes())?;
    if reads && kind != 0 && kind != libc::S_IFLNK {
        note_reading(&File::open(name.as_ptr(), libc::O_RDWR).ok()?, path, state);
    }
    Some((kind, target))
}

/// Marks a path's entry as read, and saves the file's contents or the directory's listing. `now` is the path's current state.
fn note_reading(entry: &File, path: &Path, now: PathState) -> Option<()> {
    let mut buffer = [0_u8; 1024];
    // SAFETY: a buffer of ours.
    let len = unsafe { sys!(libc::SYS_read, entry.0, buffer.as_mut_ptr(), PathState::SIZE) };
    let (first, _) = PathState::decode(buffer.get(..usize::try_from(len).ok()?)?)?;
    let is_directory = first.mode & libc::S_IFMT == libc::S_IFDIR;
    if first.is_read || first.version != now.version && !is_directory {
        return None;
    }
    // SAFETY: buffers of ours, and our own descriptors.
    unsafe {
        sys!(libc::SYS_pwrite64, entry.0, [1_u8].as_ptr(), 1usize, 0usize);
        if is_directory {
            let directory = File::open(path.as_ptr(), libc::O_RDONLY | libc::O_DIRECTORY).ok()?;
            sys!(libc::SYS_lseek, entry.0, 0usize, libc::SEEK_END);
            while let len @ 1.. = sys!(libc::SYS_getdents64, directory.0, buffer.as_mut_ptr(), buffer.len()) {
                entry.write(&buffer[..len as usize]);
            }
        } else if now.mode & libc::S_IFMT == libc::S_IFREG && now.size <= layout::MAX_BYTES {
            keep_copy(path.as_ptr(), now.version, now.size);
        }
    }
    Some(())
}
