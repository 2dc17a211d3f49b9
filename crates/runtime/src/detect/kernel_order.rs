//! Decides whether a run that proves a race by the lack of a happens-before order may track the edges through the kernel one by one.
//!
//! A missing edge would give a false proof. So a thread that learns something from the kernel is ordered after all earlier events, unless
//! the runtime has seen every possible source of that information. The runtime cannot see other processes, or the C library's internal
//! writes.

use crate::base::held::{Held, Shared};
use crate::base::images::Image;
use crate::base::system_libraries;
use crate::detect::{clocks, observe, weak};
use crate::os::descriptors::status;
use crate::os::{inside, peer};
use crate::sched::state::scheduler;
use crate::thread::Thread;
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_model::ObjectKind;

/// Parts of the names of the functions that change files or write to descriptors, and that the runtime does not intercept.
const UNINTERCEPTED_FILE_FUNCTIONS: [&str; 9] = [
    "chmod",
    "chown",
    "utime",
    "mknod",
    "fallocate",
    "setxattr",
    "removexattr",
    "copy_file_range",
    "dprintf",
];

/// Whether the program may affect any kernel object in ways that the runtime does not see.
static HAS_UNTRACKED_KERNEL_EFFECTS: Shared<Cell<bool>> = Shared::cell(false);
/// Whether the program may change a file's attributes through functions that the runtime does not intercept.
static HAS_UNTRACKED_ATTRIBUTE_CHANGES: Shared<Cell<bool>> = Shared::cell(false);
/// The inodes that a stream may write to, once for each such stream.
static INODES_WRITTEN_BY_STDIO: Held<Vec<u64>> = Held::new(Vec::new());

/// Checks the imports of the instrumented files for functions that change files or write to descriptors without being intercepted.
pub fn note_imports(images: &[Image]) {
    let own = images.iter().filter(|image| system_libraries::is_instrumented(image));
    for name in own
        .flat_map(|image| &image.imports)
        .filter(|_| clocks::looks_for_unordered())
    {
        match UNINTERCEPTED_FILE_FUNCTIONS.iter().find(|part| name.contains(*part)) {
            Some(&"dprintf") => lose_sight(),
            Some(_) => HAS_UNTRACKED_ATTRIBUTE_CHANGES.set(true),
            None => {}
        }
    }
}

/// Notes that from now on the program may affect any kernel object in ways that the runtime does not see.
pub fn lose_sight() {
    HAS_UNTRACKED_KERNEL_EFFECTS.set(true);
}

/// Whether this run proves races by the lack of a happens-before order and sees every use of kernel objects, so that it can track
/// individual edges through them.
pub fn is_followed() -> bool {
    let has_others = scheduler().others.get() || peer::present() || inside::has_unseen_code();
    clocks::looks_for_unordered() && !HAS_UNTRACKED_KERNEL_EFFECTS.get() && !has_others
}

/// Whether the runtime sees every change of a file's attributes.
pub fn sees_all_attribute_changes() -> bool {
    !HAS_UNTRACKED_ATTRIBUTE_CHANGES.get()
}

/// Notes that a stdio stream may write to this descriptor from now on. The runtime does not see such writes.
pub fn stream_opened(fd: i32) {
    if clocks::looks_for_unordered() {
        match status(fd) {
            stat if stat.st_mode & libc::S_IFMT == libc::S_IFREG => {
                INODES_WRITTEN_BY_STDIO.borrow_mut().push(stat.st_ino)
            }
            stat if stat.st_mode & libc::S_IFMT == libc::S_IFCHR => {}
            _ => lose_sight(),
        }
    }
}

/// Notes that a stdio stream that may have written to this inode is closed.
pub fn stream_closed(inode: u64) {
    let streams = &mut *INODES_WRITTEN_BY_STDIO.borrow_mut();
    streams
        .iter()
        .position(|known| *known == inode)
        .inspect(|at| _ = streams.swap_remove(*at));
}

/// Whether the runtime sees every write to this file. It does not for stdio streams, and a file without a name may be from `tmpfile`.
pub fn sees_all_writes_to_file(stat: &libc::stat) -> bool {
    stat.st_nlink > 0 && !INODES_WRITTEN_BY_STDIO.borrow().contains(&stat.st_ino)
}

/// Orders `t` after the threads that released these edge keys. With `None`, the information may have come from any thread.
pub fn learn(t: &Thread, keys: Option<impl IntoIterator<Item = u64>>) {
    let Some(keys) = keys else {
        return observe::told(t.id, ObjectKind::Descriptor, None);
    };
    weak::barrier();
    (keys.into_iter()).for_each(|key| observe::acquire_edge(t.id, ObjectKind::Descriptor, key));
}
