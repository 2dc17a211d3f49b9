//! Maps executables and libraries into memory instead of reading them.
//!
//! Most of such a file is never looked at. A copy on the heap would also slow down each `fork` that starts a run.
#![allow(unsafe_code)]

use memmap2::Mmap;
use std::fs::File;
use std::io;
use std::path::Path;

/// Maps the contents of an executable or a library into memory.
///
/// # Errors
/// If the file cannot be opened or mapped.
pub fn map(path: &Path) -> io::Result<Mmap> {
    // SAFETY: linkers replace a file and do not rewrite it. `addr2line` maps the same files on the same grounds.
    unsafe { Mmap::map(&File::open(path)?) }
}
