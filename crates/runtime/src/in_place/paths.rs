//! Emulates the system calls that take a path, for in-place runs (runs in a worker process that restores its memory instead of forking).
//!
//! A run may change only files that no later run sees, because it could be abandoned before it has cleaned up, and is then repeated.
//!
//! Access to a file under `/proc` that describes the process abandons the run. A corrected copy of the file would still have another
//! length, and so would change the run's counted cost.
#![allow(non_upper_case_globals)]

use super::EmulationLayer;
use super::calls::forward_to_kernel;
use super::control::abandon_run;
use crate::base::bytes::c_string;
use crate::base::report;
use crate::base::sys::sys;
use arrayvec::{ArrayString, ArrayVec};
use core::fmt::Write;
use core::sync::atomic::Ordering::Relaxed;
use deadheat_wire::channel::{SHARED_FILES_AT, SHARES_ALL_BUT_OVERLAYS};
use libc::*;

type FixedPathBuffer = ArrayVec<u8, { PATH_MAX as usize + 2 }>;

/// The files below `/proc/self` that are the same in a worker as in a forked run, or whose differences do not matter.
const PROC_FILES_SAFE_IN_WORKER: [&[u8]; 9] = [
    b"exe",
    b"cwd",
    b"cmdline",
    b"environ",
    b"auxv",
    b"cgroup",
    b"mountinfo",
    b"mounts",
    b"limits",
];

/// Returns whether the file lies on an overlay file system, and its path with symbolic links resolved. `None` if it does not exist.
fn resolve_path_and_detect_overlayfs(directory: c_int, path: &[u8]) -> Option<(bool, FixedPathBuffer)> {
    let (mut text, mut link) = (FixedPathBuffer::try_from(path).ok()?, ArrayString::<32>::new());
    text.try_extend_from_slice(if path.is_empty() { b".\0" } else { b"\0" })
        .ok()?;
    // SAFETY: terminated paths, and buffers that the kernel fills as far as it says.
    unsafe {
        let fd = sys!(SYS_openat, directory, text.as_ptr(), O_PATH | O_CLOEXEC, 0i32);
        write!(link, "/proc/self/fd/{fd}\0").ok()?;
        let mut system: statfs = core::mem::zeroed();
        sys!(SYS_fstatfs, fd, &raw mut system);
        let len = sys!(SYS_readlink, link.as_ptr(), text.as_mut_ptr(), text.capacity());
        sys!(SYS_close, fd);
        text.set_len(usize::try_from(len).ok()?);
        Some((system.f_type == OVERLAYFS_SUPER_MAGIC, text))
    }
}

fn parent_directory(path: &[u8]) -> &[u8] {
    let end = path.iter().rposition(|byte| *byte != b'/').unwrap_or(0);
    &path[..path[..end]
        .iter()
        .rposition(|byte| *byte == b'/')
        .map_or(0, |at| at + 1)]
}

/// Whether the tool undoes changes to this path: it lies on an overlay file system, or below the parent of `own`, the run's own directory.
fn is_path_restored_by_tool(directory: c_int, path: &[u8], own: &[u8]) -> bool {
    // Nothing can be changed in a directory that does not exist.
    let Some((is_on_overlay, path)) = resolve_path_and_detect_overlayfs(directory, path)
        .or_else(|| resolve_path_and_detect_overlayfs(directory, parent_directory(path)))
    else {
        return true;
    };
    let has_overlays =
        report::header(SHARED_FILES_AT).is_some_and(|word| word.load(Relaxed) == SHARES_ALL_BUT_OVERLAYS);
    let is_below = |(_, root): (bool, FixedPathBuffer)| matches!(path.strip_prefix(&root[..]), Some([b'/', ..]));
    is_on_overlay && has_overlays
        || resolve_path_and_detect_overlayfs(AT_FDCWD, parent_directory(own)).is_some_and(is_below)
}

impl EmulationLayer {
    /// Emulates a system call that takes a path. Returns `None` for any other call.
    pub(super) unsafe fn emulate_path_syscall(&mut self, number: i64, arguments: [usize; 6]) -> Option<isize> {
        let [_, b, c, ..] = arguments;
        let writes = |flags: usize| flags as i32 & (O_ACCMODE | O_CREAT | O_TRUNC) != O_RDONLY;
        let (at, changes) = match number {
            SYS_open => (0, writes(b)),
            SYS_openat => (1, writes(c)),
            SYS_stat | SYS_lstat | SYS_access | SYS_readlink | SYS_statfs => (0, false),
            SYS_newfstatat | SYS_statx | SYS_faccessat | SYS_faccessat2 | SYS_readlinkat | SYS_inotify_add_watch => {
                (1, false)
            }
            SYS_creat | SYS_mkdir | SYS_rmdir | SYS_unlink | SYS_rename | SYS_link | SYS_symlink | SYS_truncate => {
                (0, true)
            }
            SYS_chmod | SYS_chown | SYS_lchown | SYS_mknod | SYS_utime | SYS_utimes => (0, true),
            SYS_mkdirat | SYS_unlinkat | SYS_renameat | SYS_renameat2 | SYS_linkat | SYS_fchmodat | SYS_fchownat => {
                (1, true)
            }
            SYS_mknodat | SYS_utimensat => (1, true),
            SYS_symlinkat => (2, true),
            _ => return None,
        };
        let directory = if at == 0 { AT_FDCWD } else { arguments[at - 1] as i32 };
        let path = arguments[at];
        // SAFETY: the call's own path. A fault abandons the run.
        let path = if path == 0 { b"" } else { unsafe { c_string(path as _) } };
        // Only the runtime opens these two by that call. In the directory it looks for sockets, and the layer has none.
        match (number == SYS_open, path.strip_prefix(b"/proc/")) {
            (true, Some(b"self/maps")) if self.fibers.has_created_thread() => {
                self.address_space.unmap_earlier_runs_memory()
            }
            (true, Some(b"self/fd")) | (_, None) => {}
            (_, Some(rest)) => self.check_proc_file_access(rest),
        }
        if path.starts_with(b"/dev/std") || path.starts_with(b"/dev/fd/") {
            // The tool resets the standard files that the worker does not.
            self.descriptors.note_fd_change(0);
        }
        if changes && path != b"/dev/null" {
            if !is_path_restored_by_tool(directory, path, self.descriptors.output_directory) {
                abandon_run();
            }
            self.descriptors.has_external_effects = true;
        }
        // SAFETY: the caller's promise.
        let result = unsafe { forward_to_kernel(number, arguments) };
        Some(if matches!(number, SYS_open | SYS_openat | SYS_creat) {
            self.descriptors.track_new_fd(result)
        } else {
            result
        })
    }

    /// Handles an access to this path below `/proc`. Abandons the in-place run if the file could reveal that its threads are no kernel
    /// threads.
    fn check_proc_file_access(&mut self, path: &[u8]) {
        let mut own = ArrayString::<16>::new();
        let _ = write!(own, "{}", self.pid);
        // That id is the server's, which has the same executable.
        if matches!(path.strip_prefix(own.as_bytes()), Some(b"" | b"/exe")) {
            return;
        }
        match path.strip_prefix(b"self/").or(path.strip_prefix(b"thread-self/")) {
            // Libraries look there for a debugger or for processors, and the count of threads is still true.
            Some(b"status") if !self.fibers.has_created_thread() => {}
            // A start-up reads the mappings only to find its stack. A later reader, such as a Rust backtrace, would see the worker's own.
            Some(b"maps") if !self.fibers.has_created_thread() => {}
            Some([b'f', b'd', b'/', b'0'..=b'2']) => _ = self.descriptors.note_fd_change(0),
            Some(b"cmdline" | b"environ") if self.lacks_arguments => abandon_run(),
            Some(name)
                if PROC_FILES_SAFE_IN_WORKER.contains(&name)
                    || name.starts_with(b"fd/")
                    || name.starts_with(b"fdinfo/") => {}
            None if !matches!(path, b"self" | b"thread-self" | [b'0'..=b'9', ..]) => {}
            _ => abandon_run(),
        }
    }
}
