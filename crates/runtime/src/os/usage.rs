//! Records the footprint of a test: the functions that a process entered, and the paths and environment variables that it used.
//!
//! A name is recorded once, at its first use. The *marks*, bytes that functions set at their first entry, are recorded at the end of the
//! process. A native run reports its paths here too if a test command records it ([`invocation`]), and they go only there.

use crate::base::bytes::c_string;
use crate::base::held::Held;
use crate::base::sys::sys;
use crate::base::{images, report, settings};
use crate::os::invocation;
use crate::thread::table;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ffi::{c_long, c_void};
use deadheat_wire::record::Record;
use deadheat_wire::usage::{FileUse, Use};
use libc::{AT_FDCWD, c_char, c_int};

/// The maximum number of paths and other names that are recorded. For a process that uses more, the footprint (what the test depends on) is
/// unknown.
const MAX_RECORDED_NAMES: usize = 10_000;
const PATH_MAX: usize = libc::PATH_MAX as usize;
const PAGE_BYTES: usize = 4096;

/// The entry marks of a loaded module: one byte for each function, which the function sets at its first entry.
struct EnteredFunctionFlags {
    /// The address of the module's first byte, which is its load bias.
    module: u64,
    start: *const u8,
    len: usize,
}

struct UsedFunctionsPathsAndEnv {
    marks: Vec<EnteredFunctionFlags>,
    recorded: BTreeSet<Use>,
    /// Temporary paths that the C library generated. They differ in each run, and cannot hold earlier contents.
    temporary: BTreeSet<Vec<u8>>,
}

static USED_FUNCTIONS_PATHS_AND_ENV: Held<UsedFunctionsPathsAndEnv> = Held::new(UsedFunctionsPathsAndEnv {
    marks: Vec::new(),
    recorded: BTreeSet::new(),
    temporary: BTreeSet::new(),
});

/// Registers the function entry marks of the module that starts at `module`. They lie between `start` and `end`.
///
/// # Safety
/// The range is a section of that module, or both ends are null.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dh_register_marks(module: *const u8, start: *const u8, end: *const u8) {
    if settings::mode().is_none() {
        return;
    }
    if USED_FUNCTIONS_PATHS_AND_ENV.borrow().marks.is_empty() {
        relative_libraries();
    }
    let (module, len) = (module as u64, end as usize - start as usize);
    USED_FUNCTIONS_PATHS_AND_ENV
        .borrow_mut()
        .marks
        .push(EnteredFunctionFlags { module, start, len });
}

/// Discards the function entry marks of the modules whose addresses satisfy `is_chosen`. All their functions then count as used.
pub fn lose_marks(is_chosen: impl Fn(u64) -> bool) {
    for marks in USED_FUNCTIONS_PATHS_AND_ENV
        .borrow_mut()
        .marks
        .extract_if(.., |marks| is_chosen(marks.module))
    {
        let bias = marks.module;
        report::write(&Record::Used(Use::Marks { bias, bits: None }));
    }
}

/// Records which functions of each module were entered, as a bitmap with one bit for each function.
pub fn record_entered_functions() {
    /// Multiplying a word by this gathers the lowest bits of its 8 bytes in the highest byte of the product.
    const BIT_PACKING_MULTIPLIER: u64 = 0x0102_0408_1020_4080;
    let pack = |bytes: [u8; 8]| (u64::from_le_bytes(bytes).wrapping_mul(BIT_PACKING_MULTIPLIER) >> 56) as u8;
    for marks in &USED_FUNCTIONS_PATHS_AND_ENV.borrow().marks {
        let mut bits = Vec::new();
        if marks.len > 0 {
            // SAFETY: a section of a loaded module, which only the holder of the token writes.
            let (words, rest) = unsafe { core::slice::from_raw_parts(marks.start, marks.len) }.as_chunks::<8>();
            let last = core::array::from_fn(|at| rest.get(at).copied().unwrap_or(0));
            bits.extend(words.iter().copied().chain([last]).map(pack));
        }
        let (bias, bits) = (marks.module, Some(bits));
        report::write(&Record::Used(Use::Marks { bias, bits }));
    }
}

fn record_use_once(used: Use) {
    let recorded = &mut USED_FUNCTIONS_PATHS_AND_ENV.borrow_mut().recorded;
    if recorded.contains(&used) {
        return;
    }
    let used = if recorded.len() < MAX_RECORDED_NAMES {
        used
    } else {
        Use::Unknown
    };
    if recorded.insert(used.clone()) {
        report::write(&Record::Used(used));
    }
}

/// Records that the process reads this environment variable.
pub fn record_env_variable_read(name: &[u8]) {
    record_use_once(Use::Variable(name.into()));
}

/// How a call of `open` with these flags uses its file.
pub fn of_open(flags: c_int) -> FileUse {
    match flags & (libc::O_TRUNC | libc::O_EXCL) != 0 || flags & libc::O_TMPFILE == libc::O_TMPFILE {
        true => FileUse::Existence,
        false if flags & libc::O_PATH != 0 => FileUse::Status,
        false => FileUse::Contents,
    }
}

/// Records that the process uses the path at `name`, which may be an invalid pointer.
pub fn file(how: FileUse, directory: c_int, name: *const c_char) {
    if let Some(name) = try_read_c_string(name) {
        path(how, directory, name);
    }
}

/// If a test command records this process's inputs, saves the state of the path at `name` before the process changes or replaces it without
/// reading it.
pub fn before_change(directory: c_int, name: *const c_char) {
    if let Some(name) = invocation::is_recorded().then_some(name).and_then(try_read_c_string) {
        invocation::record_path_before_use(FileUse::Existence, directory, name);
    }
}

/// Records that the process uses a path, which is absolute or relative to the descriptor `directory`.
pub fn path(how: FileUse, directory: c_int, name: &[u8]) {
    // An empty path stands for the descriptor, whose file was recorded when it was opened.
    if name.is_empty() {
        return;
    }
    invocation::record_path_before_use(how, directory, name);
    if table::me_unsettled().is_none() {
        return;
    }
    super::own_ids::use_real_ids_for_proc_path(name);
    match absolute_path(directory, name) {
        Some(path) if is_generated_temp_path(&path) => {}
        path => record_use_once(path.map_or(Use::Unknown, |path| Use::File(how, path))),
    }
}

/// Records the whole tree at `target` as used, because the process creates a symbolic link through which it can read all of it.
pub fn link_target(target: *const c_char, directory: c_int, link: *const c_char) {
    let Some((target, link)) = try_read_c_string(target).zip(try_read_c_string(link)) else {
        return;
    };
    let parent = match target.starts_with(b"/") {
        true => 0,
        false => link.iter().rposition(|byte| *byte == b'/').map_or(0, |at| at + 1),
    };
    path(FileUse::Tree, directory, &[&link[..parent], target].concat());
}

/// Notes the unique temporary name that the C library has written into `template`, so that uses of it are not recorded.
pub fn temporary(template: *const c_char) {
    let temporary = &mut USED_FUNCTIONS_PATHS_AND_ENV.borrow_mut().temporary;
    if temporary.len() < MAX_RECORDED_NAMES {
        temporary.extend(try_read_c_string(template).and_then(|name| absolute_path(AT_FDCWD, name)));
    }
}

/// Whether the path is a temporary one that the C library generated, or lies below one.
pub(super) fn is_generated_temp_path(path: &[u8]) -> bool {
    let temporary = &USED_FUNCTIONS_PATHS_AND_ENV.borrow().temporary;
    let mut ends = (1..=path.len()).filter(|end| matches!(path.get(*end), None | Some(b'/')));
    !temporary.is_empty()
        && ends.any(|end| temporary.contains(&path[..end]) && !path[end..].windows(2).any(|pair| pair == b".."))
}

/// Records that the process asks the dynamic loader for this library.
pub fn library(name: *const c_char) {
    let Some(name) = try_read_c_string(name) else { return };
    if name.contains(&b'/') {
        path(FileUse::Existence, AT_FDCWD, name);
    } else {
        record_use_once(Use::Library(name.into()));
    }
}

/// Handles a failure to load a library. If its file exists, the cause may be any library that it needs, so the test's footprint (what it
/// depends on) becomes unknown.
pub fn library_failed(name: *const c_char) {
    let is_path = try_read_c_string(name).is_some_and(|name| name.contains(&b'/'));
    // SAFETY: a C string.
    if is_path && unsafe { sys!(libc::SYS_access, name, libc::F_OK) } == 0 {
        record_use_once(Use::Unknown);
    }
}

/// Records the libraries that have no [`Record::Library`], because their paths are relative.
pub fn relative_libraries() {
    unsafe extern "C" fn record_if_path_is_relative(info: *mut libc::dl_phdr_info, _: usize, _: *mut c_void) -> c_int {
        // SAFETY: the loader's structure.
        let name = unsafe { c_string((*info).dlpi_name) };
        if !name.is_empty() && !name.starts_with(b"/") && !name.starts_with(b"linux-vdso") {
            record_use_once(absolute_path(AT_FDCWD, name).map_or(Use::Unknown, Use::Loaded));
        }
        0
    }
    // SAFETY: the function needs no argument.
    unsafe { images::each(record_if_path_is_relative, core::ptr::null_mut()) };
}

/// Records that the process tries to start a program. With an empty name, the program is the file of the descriptor `directory`.
pub fn record_program_launch(directory: c_int, name: *const c_char) {
    let program = match try_read_c_string(name).unwrap_or_default() {
        [] => descriptor_path(directory),
        name if directory == AT_FDCWD && !name.contains(&b'/') => Some(name.into()),
        name => absolute_path(directory, name),
    };
    record_use_once(program.map_or(Use::Unknown, Use::Program));
}

/// Records the path used by a raw system call. A call whose use of files is not tracked makes the test's footprint (what it depends on)
/// unknown.
pub fn system_call(number: c_long, [a, b, c, ..]: [usize; 6]) {
    let (first, second) = ((AT_FDCWD, a), (a as c_int, b));
    let (how, (directory, name)) = match number {
        libc::SYS_open => (of_open(b as c_int), first),
        libc::SYS_openat => (of_open(c as c_int), second),
        libc::SYS_openat2 => (FileUse::Contents, second),
        libc::SYS_stat | libc::SYS_lstat => (FileUse::Status, first),
        libc::SYS_newfstatat | libc::SYS_statx => (FileUse::Status, second),
        libc::SYS_access | libc::SYS_readlink | libc::SYS_chdir => (FileUse::Existence, first),
        libc::SYS_faccessat | libc::SYS_faccessat2 | libc::SYS_readlinkat => (FileUse::Existence, second),
        libc::SYS_mkdir | libc::SYS_unlink | libc::SYS_creat | libc::SYS_mknod => (FileUse::Existence, first),
        libc::SYS_mkdirat | libc::SYS_unlinkat | libc::SYS_mknodat => (FileUse::Existence, second),
        libc::SYS_chmod | libc::SYS_chown | libc::SYS_lchown | libc::SYS_statfs => (FileUse::Existence, first),
        libc::SYS_utime | libc::SYS_utimes => (FileUse::Existence, first),
        libc::SYS_fchmodat | libc::SYS_fchmodat2 | libc::SYS_fchownat => (FileUse::Existence, second),
        libc::SYS_utimensat | libc::SYS_futimesat => (FileUse::Existence, second),
        libc::SYS_inotify_add_watch => (FileUse::Existence, (AT_FDCWD, b)),
        libc::SYS_truncate | libc::SYS_rmdir => (FileUse::Contents, first),
        libc::SYS_link | libc::SYS_rename => (FileUse::Tree, first),
        libc::SYS_linkat | libc::SYS_renameat | libc::SYS_renameat2 => (FileUse::Tree, second),
        libc::SYS_execve
        | libc::SYS_execveat
        | libc::SYS_symlink
        | libc::SYS_symlinkat
        | libc::SYS_io_uring_setup
        | libc::SYS_setxattr..=libc::SYS_fremovexattr
        | libc::SYS_name_to_handle_at
        | libc::SYS_open_by_handle_at
        | libc::SYS_open_tree
        | libc::SYS_mount
        | libc::SYS_chroot => {
            return table::me_unsettled().map_or((), |_| record_use_once(Use::Unknown));
        }
        _ => return,
    };
    file(how, directory, name as *const c_char);
}

/// The string at an address that the program passes to the kernel; none if the kernel could not read it either.
fn try_read_c_string<'a>(name: *const c_char) -> Option<&'a [u8]> {
    let mut len = 0;
    while !name.is_null() && len < PATH_MAX {
        let at = name as usize + len;
        if (len == 0 || at.is_multiple_of(PAGE_BYTES)) && !is_page_readable(at) {
            break;
        }
        // SAFETY: the byte's page is readable, and so are the bytes before it.
        unsafe {
            if *name.add(len) == 0 {
                return Some(core::slice::from_raw_parts(name.cast(), len));
            }
        }
        len += 1;
    }
    None
}

/// Whether the kernel could read these bytes, which lie on at most two pages.
pub fn is_memory_readable(address: usize, len: usize) -> bool {
    len > 0 && is_page_readable(address) && is_page_readable(address + len - 1)
}

/// Whether the page of an address is readable. Probes it with an invalid `rt_sigprocmask`, which reads the mask before it fails.
fn is_page_readable(address: usize) -> bool {
    let word = address & !7;
    // SAFETY: the call fails in either case.
    word != 0 && unsafe { sys!(libc::SYS_rt_sigprocmask, -1i32, word, 0usize, 8usize) } != -(libc::EFAULT as isize)
}

/// The absolute path for a name that may be relative to the descriptor `directory`.
pub(super) fn absolute_path(directory: c_int, name: &[u8]) -> Option<Vec<u8>> {
    match name.starts_with(b"/") {
        true => Some(name.into()),
        false => Some([&descriptor_path(directory)?, &b"/"[..], name].concat()),
    }
}

/// The path of an open file, or of the working directory.
fn descriptor_path(descriptor: c_int) -> Option<Vec<u8>> {
    let mut path = Vec::<u8>::with_capacity(PATH_MAX);
    // SAFETY: the kernel fills as many bytes of our buffer as it returns; `getcwd` counts a final NUL.
    unsafe {
        let len = if descriptor == AT_FDCWD {
            sys!(libc::SYS_getcwd, path.as_mut_ptr(), PATH_MAX) - 1
        } else {
            let link = alloc::format!("/proc/thread-self/fd/{descriptor}\0");
            sys!(libc::SYS_readlink, link.as_ptr(), path.as_mut_ptr(), PATH_MAX)
        };
        path.set_len(usize::try_from(len).ok()?);
    }
    path.starts_with(b"/").then_some(path)
}
