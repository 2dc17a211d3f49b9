//! Detects whether anything below a directory has changed, so that runs can reuse a working copy until one writes to it.
//!
//! It uses inotify, because file times miss writes through a mapping. The program under test needs the user's inotify
//! quota too, so all watches share one instance and are limited in number.

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;
use std::collections::HashSet;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::{fs, io};

/// The maximum number of directories that are watched at once: half of the kernel's lowest default limit.
const MAX_WATCHED_DIRECTORIES: usize = 4096;
const MODIFICATION_EVENTS: WatchFlags = WatchFlags::ALL_EVENTS
    .difference(WatchFlags::ACCESS)
    .difference(WatchFlags::OPEN)
    .difference(WatchFlags::CLOSE_NOWRITE);

struct SharedInotify {
    fd: OwnedFd,
    /// The watch descriptors that have had no event.
    unchanged: HashSet<i32>,
}

impl SharedInotify {
    fn lock_shared_instance() -> io::Result<MutexGuard<'static, SharedInotify>> {
        static SHARED_INOTIFY: LazyLock<Result<Mutex<SharedInotify>, Errno>> = LazyLock::new(|| {
            let fd = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
            let unchanged = HashSet::new();
            Ok(Mutex::new(SharedInotify { fd, unchanged }))
        });
        let instance = SHARED_INOTIFY.as_ref().map_err(|error| *error)?;
        Ok(instance.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn watch_directory(&mut self, directory: &Path) -> io::Result<i32> {
        if self.unchanged.len() >= MAX_WATCHED_DIRECTORIES {
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        let watch = inotify::add_watch(&self.fd, directory, MODIFICATION_EVENTS | WatchFlags::ONESHOT)?;
        self.unchanged.insert(watch);
        Ok(watch)
    }

    /// Reads the pending inotify events, and marks their directories as changed. If events were lost, every directory counts as changed.
    fn read_events(&mut self) {
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut events = inotify::Reader::new(&self.fd, &mut buffer);
        loop {
            match events.next() {
                Ok(event) if !event.events().contains(ReadFlags::QUEUE_OVERFLOW) => self.unchanged.remove(&event.wd()),
                Err(Errno::AGAIN) => return,
                _ => return self.unchanged.clear(),
            };
        }
    }
}

/// A watched directory tree. Symbolic links are not followed.
#[derive(Debug)]
pub(crate) struct Watch(Vec<i32>);

impl Watch {
    /// Starts to watch the directory tree at `root`. No two watches may cover the same directory.
    pub(crate) fn new(root: &Path) -> io::Result<Watch> {
        let (mut watch, mut pending) = (Watch(Vec::new()), vec![root.to_path_buf()]);
        while let Some(directory) = pending.pop() {
            watch
                .0
                .push(SharedInotify::lock_shared_instance()?.watch_directory(&directory)?);
            for entry in fs::read_dir(directory)? {
                let entry = entry?;
                pending.extend(entry.file_type()?.is_dir().then(|| entry.path()));
            }
        }
        Ok(watch)
    }

    /// Whether nothing in the tree has changed since the watch began. A file that was opened for writing counts as changed once it is
    /// closed.
    pub(crate) fn is_unchanged(&self) -> bool {
        SharedInotify::lock_shared_instance().is_ok_and(|mut instance| {
            instance.read_events();
            self.0.iter().all(|watch| instance.unchanged.contains(watch))
        })
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let Ok(mut instance) = SharedInotify::lock_shared_instance() else {
            return;
        };
        for watch in &self.0 {
            instance.unchanged.remove(watch);
            // The kernel has removed those that had an event.
            let _ = inotify::remove_watch(&instance.fd, *watch);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::scratch::Scratch;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn every_kind_of_change_is_seen_and_only_in_its_own_tree() {
        let scratch = Scratch::new().unwrap();
        let other = scratch.run().unwrap();
        let bystander = Watch::new(other.path()).unwrap();
        let changes: [fn(&Path) -> io::Result<()>; 5] = [
            |file| fs::write(file, "new"),
            |file| fs::remove_file(file),
            |file| fs::rename(file, file.with_extension("old")),
            |file| fs::create_dir(file.with_extension("d")),
            |file| fs::set_permissions(file, fs::Permissions::from_mode(0o700)),
        ];
        for (number, change) in changes.into_iter().enumerate() {
            let tree = scratch.run().unwrap();
            let file = tree.join("a/b/file");
            fs::create_dir_all(tree.join("a/b")).unwrap();
            // Not opened here: a process that another test forks could close it late.
            let (kind, mode) = (rustix::fs::FileType::RegularFile, rustix::fs::Mode::from(0o600));
            rustix::fs::mknodat(rustix::fs::CWD, &file, kind, mode, 0).unwrap();
            let watch = Watch::new(tree.path()).unwrap();
            fs::read(&file).unwrap();
            assert!(watch.is_unchanged(), "{number}");
            change(&file).unwrap();
            assert!(!watch.is_unchanged(), "{number}");
        }
        assert!(bystander.is_unchanged());
    }
}
