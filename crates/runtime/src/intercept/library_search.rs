//! `dlopen` on behalf of a shared library.
//!
//! The C library takes the search path and `$ORIGIN` from the file that calls `dlopen`. With interception, that file is the executable,
//! which holds the runtime, so the real caller's directories are searched here.

use crate::base::bytes::c_string;
use crate::base::real::real;
use crate::base::sys::sys;
use alloc::vec::Vec;
use core::ffi::c_void;
use core::ptr::null_mut;
use libc::{c_char, c_int, c_uint};

const RTLD_DL_LINKMAP: c_int = 2;
const RTLD_DI_SERINFO: c_int = 4;
const RTLD_DI_SERINFOSIZE: c_int = 5;

/// The layout of `Dl_serinfo` in words: a header with size and count, then a name and flags for each directory.
const SERINFO_HEADER_WORDS: usize = 2;
const SERINFO_ENTRY_WORDS: usize = 2;

/// Opens a library as if the code at `caller` had asked the C library.
///
/// # Safety
/// As for `dlopen`.
pub unsafe fn open_for(caller: u64, file: *const c_char, flags: c_int) -> *mut c_void {
    // SAFETY: the caller's arguments, or a C string in place of the name.
    let open = |file, flags| unsafe { real!(dlopen: fn(*const c_char, c_int) -> *mut c_void)(file, flags) };
    let (Some((library, path)), Some((executable, _))) = (
        loaded_file_containing(caller),
        loaded_file_containing(open_for as *const () as u64),
    ) else {
        return open(file, flags);
    };
    if file.is_null() || library == executable {
        return open(file, flags);
    }
    // SAFETY: the caller's string.
    let name = unsafe { c_string(file) };
    if let Some(rest) = name.strip_prefix(b"$ORIGIN/").or(name.strip_prefix(b"${ORIGIN}/")) {
        let directory = &path[..path.iter().rposition(|byte| *byte == b'/').map_or(0, |at| at + 1)];
        return open([directory, rest, b"\0"].concat().as_ptr().cast(), flags);
    }
    if name.contains(&b'/') {
        return open(file, flags);
    }
    // Both paths end with the system's directories, which the loader searches after its cache.
    let (mut own, mut common) = (
        library_search_directories(library),
        library_search_directories(executable),
    );
    while !own.is_empty() && own.last() == common.last() {
        own.pop();
        common.pop();
    }
    let mut candidates = own.iter().map(|directory| [directory, &b"/"[..], name, b"\0"].concat());
    // SAFETY: a C string.
    match candidates.find(|path| unsafe { sys!(libc::SYS_access, path.as_ptr(), libc::R_OK) } == 0) {
        // A library of this name that is loaded already comes first.
        Some(path) => match open(file, flags | libc::RTLD_NOLOAD) {
            loaded if loaded.is_null() => open(path.as_ptr().cast(), flags),
            loaded => loaded,
        },
        None => open(file, flags),
    }
}

/// The handle and the path of the loaded file that contains an address.
fn loaded_file_containing(address: u64) -> Option<(*mut c_void, &'static [u8])> {
    let mut info = core::mem::MaybeUninit::<libc::Dl_info>::zeroed();
    let mut handle = null_mut();
    // SAFETY: the loader fills both results. The file stays loaded during its own call.
    unsafe {
        let found = libc::dladdr1(address as *const _, info.as_mut_ptr(), &raw mut handle, RTLD_DL_LINKMAP);
        (found != 0).then(|| (handle, c_string(info.assume_init().dli_fname)))
    }
}

/// The directories in which a loaded file looks for libraries, in order.
fn library_search_directories(handle: *mut c_void) -> Vec<Vec<u8>> {
    let mut info = alloc::vec![0usize; SERINFO_HEADER_WORDS + SERINFO_ENTRY_WORDS];
    // SAFETY: the loader first writes the header, then as many bytes as the header says.
    unsafe {
        if libc::dlinfo(handle, RTLD_DI_SERINFOSIZE, info.as_mut_ptr().cast()) != 0 {
            return Vec::new();
        }
        info.resize(info[0].div_ceil(size_of::<usize>()) + SERINFO_HEADER_WORDS, 0);
        if libc::dlinfo(handle, RTLD_DI_SERINFO, info.as_mut_ptr().cast()) != 0 {
            return Vec::new();
        }
        let entries = info[SERINFO_HEADER_WORDS..]
            .chunks(SERINFO_ENTRY_WORDS)
            .take(info[1] as c_uint as usize);
        entries.map(|entry| c_string(entry[0] as *const _).to_vec()).collect()
    }
}
