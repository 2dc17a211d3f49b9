//! Records a hash of each file that the process has written and leaves behind, since a test's script may check its contents.

use super::usage;
use crate::base::held::Held;
use crate::base::real::real;
use crate::base::sys::sys;
use crate::base::{report, settings};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ffi::c_int;
use deadheat_wire::record::Record;
use deadheat_wire::usage::Use;

static WRITTEN_FILE_PATHS: Held<BTreeSet<Vec<u8>>> = Held::new(BTreeSet::new());

/// Notes that the process has changed the file of this name, which may be relative to the descriptor `directory`.
pub fn note_file_written(directory: c_int, name: &[u8]) {
    if settings::plan().is_some_and(|plan| plan.extension.third.hashes_written_files) {
        let path = usage::absolute_path(directory, name).filter(|path| !usage::is_generated_temp_path(path));
        WRITTEN_FILE_PATHS.borrow_mut().extend(path);
    }
}

/// Flushes the C streams after the last exit handler, as `exit` is about to, so that the written files can be hashed.
pub fn flush_c_streams() {
    if !WRITTEN_FILE_PATHS.borrow().is_empty() {
        // SAFETY: the function takes no lock, and leaves the streams usable.
        unsafe { real!(fcloseall: fn() -> c_int)() };
    }
}

/// Records the path and hash of each written file that still exists.
pub fn record_file_hashes() {
    for path in core::mem::take(&mut *WRITTEN_FILE_PATHS.borrow_mut()) {
        if let Some(hash) = hash_file_contents(&path) {
            report::write(&Record::Used(Use::Written(path, hash)));
        }
    }
}

/// The FNV-1a hash of the contents of the file at this path. `None` if it is not a regular file.
fn hash_file_contents(path: &[u8]) -> Option<u64> {
    let (path, mut buffer) = ([path, b"\0"].concat(), alloc::vec![0u8; 1 << 16]);
    // SAFETY: a terminated path, and buffers and a descriptor of ours.
    unsafe {
        let mut status: libc::stat = core::mem::zeroed();
        // A name such as /dev/stdout leads to the run's own output.
        if sys!(libc::SYS_lstat, path.as_ptr(), &raw mut status) != 0 || status.st_mode & libc::S_IFMT != libc::S_IFREG
        {
            return None;
        }
        let file = sys!(libc::SYS_open, path.as_ptr(), libc::O_RDONLY | libc::O_CLOEXEC);
        let mut hash = 0xcbf2_9ce4_8422_2325_u64;
        while let length @ 1.. = sys!(libc::SYS_read, file, buffer.as_mut_ptr(), buffer.len()) {
            for byte in &buffer[..length as usize] {
                hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
            }
        }
        sys!(libc::SYS_close, file);
        Some(hash)
    }
}
