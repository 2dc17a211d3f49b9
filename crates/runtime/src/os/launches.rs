//! Records the programs that a run starts, so that the tool can report which of them ran outside the runtime's control.
//!
//! An instrumented program loses the plan if an uninstrumented one between clears the environment (`env -i`, `sudo`). To
//! find its run all the same, it looks at the soft limit of `RLIMIT_LOCKS`, which every child inherits and Linux has not
//! enforced since 2.4. A controlled process puts its id there, and its initial environment names the record file.

use crate::base::bytes::c_string;
use crate::base::sys::{getpid, sys};
use crate::base::{report, settings};
use crate::os::clock::time_of_day;
use alloc::string::String;
use alloc::vec::Vec;
use deadheat_wire::plan::RECORD_VARIABLE;
use deadheat_wire::record::{Launch, Record};
use libc::{c_char, c_int};

/// The upper 32 bits that mark an `RLIMIT_LOCKS` value as set by the runtime. The lower 32 bits are then a process id.
const RLIMIT_LOCKS_MAGIC: u64 = 0x6465_6164;
/// The maximum number of bytes of a command line that are recorded.
const MAX_COMMAND_LINE_BYTES: usize = 16 << 10;

/// Describes a program that is about to be started. `directory` is the descriptor that a relative `file` starts from.
///
/// # Safety
/// `file` is null or a C string, and `arguments` is null or a list of C strings that ends in a null pointer.
pub unsafe fn describe(directory: c_int, file: *const c_char, arguments: *const *const c_char) -> Launch {
    let text = |string: *const c_char| match string.is_null() {
        true => String::new(),
        // SAFETY: the caller's promise.
        false => String::from_utf8_lossy(unsafe { c_string(string) }).into_owned(),
    };
    crate::os::usage::record_program_launch(directory, file);
    let mut program = text(file);
    if directory != libc::AT_FDCWD && !program.starts_with('/') {
        let base = read_link_as_string(&alloc::format!("/proc/thread-self/fd/{directory}\0"));
        program = match program.is_empty() {
            true => base,
            false => alloc::format!("{base}/{program}"),
        };
    }
    // SAFETY: the caller's promise; the list is read up to its null pointer.
    let all = (0..).map_while(|n| (!arguments.is_null()).then(|| unsafe { *arguments.add(n) }));
    let mut bytes = 0;
    let fits = |argument: &String| {
        bytes += argument.len() + 1;
        bytes <= MAX_COMMAND_LINE_BYTES
    };
    let all = all.take_while(|argument| !argument.is_null()).skip(1);
    Launch {
        program,
        arguments: all.map(text).take_while(fits).collect(),
        directory: read_link_as_string("/proc/thread-self/cwd\0"),
        child: None,
        time_ns: time_of_day(libc::CLOCK_REALTIME_COARSE),
    }
}

/// The target of a symbolic link, whose path ends in NUL. Empty if there is none.
fn read_link_as_string(path: &str) -> String {
    String::from_utf8_lossy(&read_link_as_bytes(path)).into_owned()
}

/// The target of a symbolic link as bytes. `path` ends in NUL. The result is empty if there is no such link.
pub fn read_link_as_bytes(path: &str) -> Vec<u8> {
    let mut target = alloc::vec![0u8; libc::PATH_MAX as usize];
    // SAFETY: a terminated path and a buffer of ours.
    let length = unsafe { sys!(libc::SYS_readlink, path.as_ptr(), target.as_mut_ptr(), target.len()) };
    target.truncate(length.max(0) as usize);
    target
}

/// The soft and the hard limit of `RLIMIT_LOCKS`, through which a process passes a mark to its descendants.
pub fn read_rlimit_locks() -> [u64; 2] {
    let mut limits = [0; 2];
    // SAFETY: the kernel fills the buffer.
    unsafe { sys!(libc::SYS_prlimit64, 0i32, libc::RLIMIT_LOCKS, 0usize, &raw mut limits) };
    limits
}

/// Stores this process's ID in the inherited `RLIMIT_LOCKS` limit, so that its descendants can find the run's record file. Does nothing if
/// an ancestor has done so.
pub fn mark() {
    let [soft, hard] = read_rlimit_locks();
    if soft >> 32 != RLIMIT_LOCKS_MAGIC && settings::plan().is_some_and(|plan| plan.follow) {
        let marked = [RLIMIT_LOCKS_MAGIC << 32 | getpid() as u64, hard];
        // SAFETY: a buffer of ours.
        unsafe { sys!(libc::SYS_prlimit64, 0i32, libc::RLIMIT_LOCKS, &raw const marked, 0usize) };
    }
}

/// Called when this program starts without a plan. If a run started it, reports it as uncontrolled in the records of that run.
pub fn report_uncontrolled() {
    let [soft, _] = read_rlimit_locks();
    if soft >> 32 != RLIMIT_LOCKS_MAGIC {
        return;
    }
    let environment = read_proc_file(&alloc::format!("/proc/{}/environ\0", soft as u32));
    let mut variables = environment.split_inclusive(|byte| *byte == 0);
    let record = variables.find_map(|text| text.strip_prefix(RECORD_VARIABLE.as_bytes())?.strip_prefix(b"="));
    if record.is_some_and(|path| path.ends_with(&[0]) && report::start(path)) {
        report::write(&Record::Uncontrolled(read_link_as_string("/proc/self/exe\0")));
        report::leave();
        report::close();
    }
}

/// The contents of a file of `/proc`, whose path ends in NUL.
fn read_proc_file(path: &str) -> Vec<u8> {
    let (mut contents, mut buffer) = (Vec::new(), [0u8; 4096]);
    // SAFETY: a terminated path, and a buffer and a descriptor of ours.
    unsafe {
        let fd = sys!(libc::SYS_open, path.as_ptr(), libc::O_RDONLY | libc::O_CLOEXEC, 0i32);
        while let length @ 1.. = sys!(libc::SYS_read, fd, buffer.as_mut_ptr(), buffer.len()) {
            contents.extend_from_slice(&buffer[..length as usize]);
        }
        sys!(libc::SYS_close, fd);
    }
    contents
}
