//! Notices when the program creates, writes or removes a file through the C library.
//!
//! A start-up that changes a file gets no checkpoint (a paused process from which runs are forked), since it may prepare the file for just
//! one run. The first change that other runs can see is recorded. Named semaphores, shared memory, queues and ports count as files here.

use crate::base::bytes::c_string;
use crate::base::held::Held;
use crate::base::sys::{exit_group, sys};
use crate::base::{report, settings};
use alloc::string::String;
use alloc::vec::Vec;
use core::sync::atomic::Ordering::Relaxed;
use deadheat_wire::channel::{SHARED_FILES_AT, SHARES_ALL_BUT_OVERLAYS};
use deadheat_wire::record::Record;
use libc::{AT_FDCWD, c_char, c_int};

/// The maximum number of unique temporary paths that are remembered.
const MAX_TEMPORARY_PATHS: usize = 256;
const KERNEL_DIRECTORIES: [&[u8]; 3] = [b"/dev", b"/proc", b"/sys"];

struct FileChangeTracker {
    /// Whether this process runs the program's start-up in order to become a checkpoint, from which runs are forked.
    is_checkpoint: bool,
    /// The directory with the private files of all runs. `None` if changes outside it are not, or no longer, to be recorded.
    scratch: Option<Vec<u8>>,
    has_overlays: bool,
    temporary: Vec<Vec<u8>>,
}

static FILE_CHANGE_TRACKER: Held<FileChangeTracker> = Held::new(FileChangeTracker {
    is_checkpoint: false,
    scratch: None,
    has_overlays: false,
    temporary: Vec::new(),
});

/// Initialises the tracking of file changes for a run. `plan` is the path of the run's plan.
pub fn start(plan: &[u8]) {
    let shared = report::header(SHARED_FILES_AT).map_or(0, |word| word.load(Relaxed));
    let changes = &mut *FILE_CHANGE_TRACKER.borrow_mut();
    changes.scratch = (shared != 0).then(|| split_directory_and_name(split_directory_and_name(plan).0).0.to_vec());
    changes.has_overlays = shared == SHARES_ALL_BUT_OVERLAYS;
}

/// Sets whether this process is to become a checkpoint, from which runs are forked. If so, an attempt to change a file ends it.
pub fn set_exit_on_file_change(is_checkpoint: bool) {
    FILE_CHANGE_TRACKER.borrow_mut().is_checkpoint = is_checkpoint;
}

/// Ends this process if it is to become a checkpoint, from which runs are forked. Call it before changing a file: an abandoned start-up
/// must leave nothing behind.
pub fn attempt() {
    if FILE_CHANGE_TRACKER.borrow().is_checkpoint {
        exit_group(settings::REFUSED);
    }
}

/// What a successful call did to a path.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// The call opened the file for writing, or truncated it.
    Contents,
    /// The call added or removed the directory entry.
    Entry,
    /// The call created a unique temporary name that no other run has.
    Temporary,
}

/// # Safety
/// `path` is null or a C string.
pub unsafe fn changed(change: Change, directory: c_int, path: *const c_char) {
    if !path.is_null() {
        // SAFETY: the caller's promise.
        super::written_files::note_file_written(directory, unsafe { c_string(path) });
    }
    let changes = &mut *FILE_CHANGE_TRACKER.borrow_mut();
    let Some(scratch) = changes.scratch.as_deref().filter(|_| !path.is_null()) else {
        return;
    };
    // SAFETY: the caller's promise.
    let path = unsafe { c_string(path) };
    let (parent, name) = split_directory_and_name(path);
    let find = |path: &[u8]| canonical_path(directory, path, changes.has_overlays);
    let resolved = match change {
        Change::Entry => find(parent).map(|parent| [&parent, &b"/"[..], name].concat()),
        Change::Contents | Change::Temporary => find(path),
    };
    let is_private = |path: &[u8]| {
        KERNEL_DIRECTORIES.iter().any(|root| is_path_under(path, root)) && !is_path_under(path, b"/dev/shm")
            || changes.temporary.iter().any(|root| is_path_under(path, root))
            || path.starts_with(scratch)
            || canonical_path(AT_FDCWD, scratch, false).is_some_and(|root| is_path_under(path, &root))
    };
    match resolved.filter(|path| !is_private(path)) {
        Some(path) if change == Change::Temporary && changes.temporary.len() < MAX_TEMPORARY_PATHS => {
            changes.temporary.push(path)
        }
        Some(path) => changes.report_first_shared_file_change(String::from_utf8_lossy(&path).into()),
        None => {}
    }
}

/// Notes that the program uses a named resource that outlives its run, so that other runs can see it.
pub fn shared(name: String) {
    FILE_CHANGE_TRACKER.borrow_mut().report_first_shared_file_change(name);
}

impl FileChangeTracker {
    fn report_first_shared_file_change(&mut self, name: String) {
        if self.scratch.take().is_some() {
            report::write(&Record::SharedFile(name));
        }
    }
}

fn is_path_under(path: &[u8], root: &[u8]) -> bool {
    matches!(path.strip_prefix(root), Some([] | [b'/', ..]))
}

/// Splits a path into its directory and its last component.
fn split_directory_and_name(mut path: &[u8]) -> (&[u8], &[u8]) {
    while let [rest @ .., b'/'] = path {
        path = rest;
    }
    let slash = path.iter().rposition(|byte| *byte == b'/');
    slash.map_or((b".", path), |at| path.split_at(at + 1))
}

/// The file's absolute path with symbolic links resolved, if it has one. With `skips_overlays`, `None` on an overlay file system.
fn canonical_path(directory: c_int, path: &[u8], skips_overlays: bool) -> Option<Vec<u8>> {
    let path = [path, b"\0"].concat();
    let mut resolved = alloc::vec![0u8; libc::PATH_MAX as usize];
    // SAFETY: terminated paths, and a buffer and a descriptor of ours.
    let length = unsafe {
        let fd = sys!(
            libc::SYS_openat,
            directory,
            path.as_ptr(),
            libc::O_PATH | libc::O_CLOEXEC,
            0i32
        );
        let link = alloc::format!("/proc/thread-self/fd/{fd}\0");
        let mut system: libc::statfs = core::mem::zeroed();
        sys!(libc::SYS_fstatfs, fd, &raw mut system);
        let length = match skips_overlays && system.f_type == libc::OVERLAYFS_SUPER_MAGIC {
            true => 0,
            false => sys!(libc::SYS_readlink, link.as_ptr(), resolved.as_mut_ptr(), resolved.len()),
        };
        sys!(libc::SYS_close, fd);
        length
    };
    resolved.truncate(usize::try_from(length).ok()?);
    resolved.starts_with(b"/").then_some(resolved)
}
