//! Detects whether a run has changed the overlay file systems of a fork server, and mounts fresh ones for the next run.
//!
//! A run that creates, changes or removes a file makes an entry in the overlay's upper directory, or changes that directory
//! itself. A fresh overlay is then mounted on top. The first one stays below it, because the server's executable and libraries
//! are mapped from there and would lose their paths. Each run enters its working directory by its path, so it sees the fresh one.
#![allow(unsafe_code)]

use crate::run::isolation::Isolation;
use crate::run::launch::{self, Entry, succeeded, text};
use std::ffi::{CString, OsStr, c_void};
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The stack size, in bytes, of the child process that mounts fresh overlays.
const MOUNT_CHILD_STACK_BYTES: usize = 64 << 10;

/// The overlay file systems of one fork server, outermost first.
#[derive(Debug, Default)]
pub(crate) struct Overlays {
    server: u32,
    /// The file system with the upper directories, by its path in the server's namespace.
    base: PathBuf,
    has_user_namespace: bool,
    all: Vec<MountedOverlay>,
}

#[derive(Debug)]
struct MountedOverlay {
    directory: PathBuf,
    upper: File,
    /// The metadata of the overlay's upper directory and of its files before the first run, against which changes are detected.
    initial_metadata: TreeMetadata,
    /// Whether this is a fresh overlay, mounted on top of the server's first one.
    is_fresh_mount: bool,
}

/// The change times and other metadata of a directory and of each file below it. It may list files even before the first run: those of the
/// input.
type TreeMetadata = Vec<(PathBuf, [i64; 4], [u64; 3], [u32; 3])>;

/// Reads the metadata of a directory and of the files below it, and stops after `most` entries.
fn read_tree_metadata(directory: &File, most: usize) -> io::Result<TreeMetadata> {
    let top = PathBuf::from(format!("/proc/self/fd/{}/.", directory.as_raw_fd()));
    let (mut all, mut pending) = (TreeMetadata::new(), vec![top]);
    while let Some(path) = pending.pop().filter(|_| all.len() < most) {
        let is = path.symlink_metadata()?;
        if is.is_dir() && all.len() + 1 < most {
            pending.extend(std::fs::read_dir(&path)?.flatten().map(|entry| entry.path()));
        }
        let times = [is.ctime(), is.ctime_nsec(), is.mtime(), is.mtime_nsec()];
        all.push((
            path,
            times,
            [is.ino(), is.nlink(), is.size()],
            [is.mode(), is.uid(), is.gid()],
        ));
    }
    Ok(all)
}

impl MountedOverlay {
    fn is_upper_directory_unchanged(&self) -> bool {
        read_tree_metadata(&self.upper, self.initial_metadata.len()).is_ok_and(|now| now == self.initial_metadata)
    }
}

impl Overlays {
    /// Opens the overlays of a fork server that has just started. `base` holds its upper directories.
    pub(crate) fn of(server: u32, base: PathBuf, isolation: &Isolation) -> io::Result<Overlays> {
        let Isolation::Overlay {
            directories,
            namespaces,
        } = isolation
        else {
            return Ok(Overlays::default());
        };
        let mut overlays = Overlays {
            server,
            base,
            has_user_namespace: namespaces.user,
            all: Vec::new(),
        };
        for (index, directory) in directories.iter().enumerate() {
            let overlay = overlays.open_overlay(directory.clone(), index, false)?;
            overlays.all.push(overlay);
        }
        Ok(overlays)
    }

    fn open_overlay(&self, directory: PathBuf, index: usize, is_renewed: bool) -> io::Result<MountedOverlay> {
        let (root, base) = (format!("/proc/{}/root", self.server), &self.base);
        let name = match is_renewed {
            true => format!("t{index}/u"),
            false => format!("u{index}"),
        };
        let upper = File::open(Path::new(&root).join(base.strip_prefix("/").unwrap_or(base)).join(name))?;
        Ok(MountedOverlay {
            directory,
            initial_metadata: read_tree_metadata(&upper, usize::MAX)?,
            upper,
            is_fresh_mount: is_renewed,
        })
    }

    /// Whether the next run would see the same files as the first run did.
    pub(crate) fn are_unchanged(&self) -> bool {
        self.all.iter().all(MountedOverlay::is_upper_directory_unchanged)
    }

    /// Whether no file in the overlays was created, changed or removed.
    pub(crate) fn are_empty(&self) -> bool {
        self.all.iter().all(|overlay| {
            let entries = std::fs::read_dir(format!("/proc/self/fd/{}", overlay.upper.as_raw_fd()));
            entries.is_ok_and(|mut entries| entries.next().is_none())
        })
    }

    /// Whether this path lies in one of the overlays.
    pub(crate) fn cover(&self, path: &Path) -> bool {
        self.all.iter().any(|overlay| path.starts_with(&overlay.directory))
    }

    /// Mounts fresh overlays in place of the changed ones and of those nested in them. After an error, the fork server is unusable.
    pub(crate) fn renew(&mut self) -> io::Result<()> {
        let changed = self
            .all
            .iter()
            .filter(|overlay| !overlay.is_upper_directory_unchanged());
        let changed: Vec<&Path> = changed.map(|overlay| overlay.directory.as_path()).collect();
        let is_due = |index: &usize| {
            changed
                .iter()
                .any(|outer| self.all[*index].directory.starts_with(outer))
        };
        let due: Vec<usize> = (0..self.all.len()).filter(is_due).collect();
        if due.is_empty() {
            return Ok(());
        }
        let job = RemountJob {
            entry: Entry::of(self.server)?,
            base: text(self.base.as_os_str())?,
            tmpfs_options: text(OsStr::new(&format!("mode=0755,size={}m", launch::room() >> 20)))?,
            mounts: due
                .iter()
                .map(|index| self.mount_arguments(*index))
                .collect::<io::Result<_>>()?,
        };
        job.remount_in_child_process()?;
        for index in due {
            self.all[index] = self.open_overlay(self.all[index].directory.clone(), index, true)?;
        }
        Ok(())
    }

    fn mount_arguments(&self, index: usize) -> io::Result<OverlayMountArguments> {
        let string = |string: String| text(OsStr::new(&string));
        let xattr = launch::overlay_options(self.has_user_namespace);
        Ok(OverlayMountArguments {
            directory: text(self.all[index].directory.as_os_str())?,
            replaces: self.all[index].is_fresh_mount,
            lower: string(format!("l{index}"))?,
            memory: string(format!("t{index}"))?,
            upper: string(format!("t{index}/u"))?,
            work: string(format!("t{index}/w"))?,
            options: string(format!(
                "lowerdir=l{index},upperdir=t{index}/u,workdir=t{index}/w{xattr}"
            ))?,
        })
    }
}

/// The arguments for mounting one fresh overlay. Relative paths start at [`RemountJob::base`].
struct OverlayMountArguments {
    directory: CString,
    /// Whether an earlier fresh overlay must be unmounted first.
    replaces: bool,
    lower: CString,
    /// The mount point of the file system that holds `upper` and `work`.
    memory: CString,
    upper: CString,
    work: CString,
    options: CString,
}

/// The data for the child process that mounts fresh overlays. It is prepared beforehand, because that process must not allocate.
struct RemountJob {
    entry: Entry,
    base: CString,
    tmpfs_options: CString,
    mounts: Vec<OverlayMountArguments>,
}

impl RemountJob {
    /// Mounts the overlays in a child process, because only a single-threaded process can enter a user namespace. The child shares the
    /// tool's memory, so its cost does not grow with the size of that memory.
    fn remount_in_child_process(&self) -> io::Result<()> {
        extern "C" fn remount_child_main(job: *mut c_void) -> i32 {
            // SAFETY: the job of the caller, which is suspended until this process exits.
            let result = unsafe { &*job.cast::<RemountJob>() }.remount_overlays();
            result
                .err()
                .map_or(0, |error| error.raw_os_error().unwrap_or(libc::EIO))
        }
        let mut stack = vec![0u128; MOUNT_CHILD_STACK_BYTES / size_of::<u128>()];
        let (top, flags) = (stack.as_mut_ptr_range().end, libc::CLONE_VM | libc::CLONE_VFORK);
        let mut status = 0;
        // SAFETY: the child runs on a stack of its own and only makes system calls.
        unsafe {
            let pid = libc::clone(
                remount_child_main,
                top.cast(),
                flags,
                std::ptr::from_ref(self).cast_mut().cast(),
            );
            succeeded(pid)?;
            while let Err(error) = succeeded(libc::waitpid(pid, &mut status, libc::__WALL)) {
                if error.kind() != io::ErrorKind::Interrupted {
                    return Err(error);
                }
            }
        }
        match status {
            0 => Ok(()),
            _ => Err(io::Error::from_raw_os_error(libc::WEXITSTATUS(status))),
        }
    }

    fn remount_overlays(&self) -> io::Result<()> {
        self.entry.enter()?;
        // SAFETY: live C strings, and plain data that `stat` fills.
        unsafe {
            succeeded(libc::chdir(self.base.as_ptr()))?;
            for mount in self.mounts.iter().rev().filter(|mount| mount.replaces) {
                succeeded(libc::umount2(mount.directory.as_ptr(), libc::MNT_DETACH))?;
                succeeded(libc::umount2(mount.memory.as_ptr(), libc::MNT_DETACH))?;
            }
            for mount in &self.mounts {
                let mut lower: libc::stat = std::mem::zeroed();
                succeeded(libc::stat(mount.lower.as_ptr(), &mut lower))?;
                libc::mkdir(mount.memory.as_ptr(), 0o755);
                launch::mount(c"tmpfs", &mount.memory, c"tmpfs", 0, &self.tmpfs_options)?;
                succeeded(libc::mkdir(mount.upper.as_ptr(), 0o755))?;
                succeeded(libc::mkdir(mount.work.as_ptr(), 0o755))?;
                // The merged directory takes its owner and mode from the upper one.
                libc::chown(mount.upper.as_ptr(), lower.st_uid, lower.st_gid);
                succeeded(libc::chmod(mount.upper.as_ptr(), lower.st_mode & 0o7777))?;
                launch::mount(c"overlay", &mount.directory, c"overlay", 0, &mount.options)?;
            }
        }
        Ok(())
    }
}
