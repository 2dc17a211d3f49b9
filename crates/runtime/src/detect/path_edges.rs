//! Happens-before edges through the file system. A proof relies on them only if it [sees all causes](kernel_order).
//!
//! A call that makes a name appear or disappear releases the key of that name, and a look-up acquires those of all names on its path. A key
//! ignores the directory, so that every spelling of a path has the same.

use crate::base::bytes::c_string;
use crate::base::sys::sys;
use crate::detect::kernel_edges::{OTHERS, inode_edge_key};
use crate::detect::{clocks, kernel_order, observe};
use crate::os::usage::is_memory_readable;
use crate::thread::Thread;
use alloc::vec::Vec;
use deadheat_model::ObjectKind;
use libc::{S_IFDIR, S_IFLNK, S_IFMT, S_IFREG, c_char, c_int};

/// The edge key that every creation or removal of a file name releases. A directory listing or a symbolic link can reveal any of those.
const ANY_NAME_CHANGE_EDGE_KEY: u64 = OTHERS | 1 << 56;
/// The edge key for created files whose names the runtime does not know. Every path look-up acquires it.
const UNKNOWN_NAME_EDGE_KEY: u64 = ANY_NAME_CHANGE_EDGE_KEY | 1;
/// The path prefixes of the pseudo-files that show the state of threads and descriptors.
const PSEUDO_FILE_PREFIXES: [&[u8]; 4] = [b"/proc", b"/sys", b"/dev/fd", b"/dev/std"];

/// What a call finds out about a path.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Look {
    /// The call only finds out whether the path exists.
    Existence,
    /// The call also finds out whether the file may be accessed.
    Permission,
    /// The call also gets the attributes of the file, or the entries of the directory.
    Status,
}

/// A path argument of a call, with the descriptor of the directory that it is relative to.
#[derive(Clone, Copy)]
pub struct Path {
    directory: c_int,
    text: *const c_char,
}

fn file_name_edge_key(name: &[u8]) -> u64 {
    let mix = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
    ANY_NAME_CHANGE_EDGE_KEY | 1 << 32 | u64::from(name.iter().fold(0x811c_9dc5, mix))
}

/// Whether this run predicts races and has unjoined threads that a path could order. Such a run follows only the edges through file names.
fn tracks_only_file_name_edges() -> bool {
    observe::follows_edges() && !clocks::looks_for_unordered() && crate::thread::table::all().unjoined.get() > 0
}

/// Adds a release after `t` has created a file whose name the runtime does not know.
pub fn name_unknown(t: &Thread) {
    if clocks::looks_for_unordered() {
        observe::release_edge(t.id, ObjectKind::Descriptor, UNKNOWN_NAME_EDGE_KEY);
    }
}

impl Path {
    /// The path `text`, relative to a directory's descriptor.
    ///
    /// # Safety
    /// If `text` is readable, it is a C string that outlives the result.
    pub unsafe fn new(directory: c_int, text: *const c_char) -> Path {
        Path { directory, text }
    }

    fn path_bytes(&self) -> &[u8] {
        match is_memory_readable(self.text as usize, 1) {
            // SAFETY: the promise of `new`.
            true => unsafe { c_string(self.text) },
            false => &[],
        }
    }

    fn components(&self) -> impl Iterator<Item = &[u8]> {
        self.path_bytes()
            .split(|byte| *byte == b'/')
            .filter(|name| !name.is_empty())
    }

    fn stat_with_flags(&self, flags: c_int) -> Option<libc::stat> {
        let mut stat = core::mem::MaybeUninit::<libc::stat>::zeroed();
        // SAFETY: the kernel checks the path and fills the buffer.
        unsafe {
            let result = sys!(
                libc::SYS_newfstatat,
                self.directory,
                self.text,
                stat.as_mut_ptr(),
                flags | libc::AT_EMPTY_PATH
            );
            (result == 0).then(|| stat.assume_init())
        }
    }

    fn edge_keys_for_lookup(&self, look: Look) -> Option<Vec<u64>> {
        if !kernel_order::is_followed()
            || PSEUDO_FILE_PREFIXES
                .iter()
                .any(|view| self.path_bytes().starts_with(view))
        {
            return None;
        }
        let (mut keys, kind) = (
            Vec::from_iter(self.components().map(file_name_edge_key).chain([UNKNOWN_NAME_EDGE_KEY])),
            |stat: &libc::stat| stat.st_mode & S_IFMT,
        );
        let is_link = self
            .stat_with_flags(libc::AT_SYMLINK_NOFOLLOW)
            .is_some_and(|stat| kind(&stat) == S_IFLNK);
        keys.extend(is_link.then_some(ANY_NAME_CHANGE_EDGE_KEY));
        match self.stat_with_flags(0).filter(|_| look != Look::Existence) {
            Some(_) if !kernel_order::sees_all_attribute_changes() => return None,
            Some(_) if look == Look::Permission => {}
            Some(stat) if kind(&stat) == S_IFDIR => keys.push(ANY_NAME_CHANGE_EDGE_KEY),
            Some(stat) if kind(&stat) == S_IFREG && !kernel_order::sees_all_writes_to_file(&stat) => return None,
            Some(stat) => keys.push(inode_edge_key(&stat)),
            None => {}
        }
        Some(keys)
    }

    /// Orders `t` after the file system changes that its look-up of this path can reveal.
    pub fn look_up(self, t: &Thread, look: Look) {
        if tracks_only_file_name_edges() {
            self.components()
                .for_each(|name| observe::acquire_edge(t.id, ObjectKind::Descriptor, file_name_edge_key(name)));
        }
        kernel_order::learn(t, self.edge_keys_for_lookup(look));
    }

    /// Notes what is at this path before a call that may change it.
    pub fn before_change(self) -> Watched {
        let before = (clocks::looks_for_unordered() || tracks_only_file_name_edges())
            .then(|| self.stat_with_flags(libc::AT_SYMLINK_NOFOLLOW));
        Watched { path: self, before }
    }
}

/// A path that a call may change, with its status from before the call.
pub struct Watched {
    path: Path,
    /// The status of the path before the call, if this run needs it. The inner `None` means that the status could not be read.
    before: Option<Option<libc::stat>>,
}

impl Watched {
    /// Adds the happens-before edges after `t`'s call on the path. A call that changed nothing releases nothing, since no thread can
    /// observe it.
    pub fn after_change(self, t: &Thread) {
        let path = self.path;
        path.look_up(t, Look::Existence);
        let Some(before) = self.before else { return };
        let release = |key: u64| observe::release_edge(t.id, ObjectKind::Descriptor, key);
        let (after, number) = (path.stat_with_flags(libc::AT_SYMLINK_NOFOLLOW), |stat: libc::stat| {
            stat.st_ino
        });
        // A link may have led the call to another name.
        let is_link = before.is_some_and(|stat| stat.st_mode & S_IFMT == S_IFLNK);
        if before.map(number) != after.map(number) || is_link {
            path.components()
                .last()
                .map(file_name_edge_key)
                .into_iter()
                .chain([ANY_NAME_CHANGE_EDGE_KEY])
                .for_each(release);
        }
        let size = |stat: Option<libc::stat>| stat.map(|stat| (stat.st_ino, stat.st_size));
        if size(before) != size(after) || is_link {
            before
                .iter()
                .chain(&path.stat_with_flags(0))
                .map(inode_edge_key)
                .for_each(release);
        }
    }
}
