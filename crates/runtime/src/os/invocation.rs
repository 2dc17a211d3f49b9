//! Records this invocation of the program for `deadheat test --command`, which tests it later ([`deadheat_wire::current_invocation`]).
//!
//! The run is native, and is the same process that the command started. Only a program that may be a server is started again under the
//! runtime's control, to be observed. After [`begin`], nothing here allocates or locks.

mod paths;
mod start;
mod stdin;
mod text;

pub use paths::{note_temporary, record_path_before_use};
pub use start::{attach_observed, begin, fall_back, has_started};

use crate::base::held::Held;
use crate::base::real::real;
use crate::base::sys::{getpid, sys};
use crate::os::clock;
use core::ffi::c_void;
use core::sync::atomic::{AtomicBool, Ordering::Relaxed};
use deadheat_wire::invocation::{fnv1a_hash, marker};
use libc::c_int;
use text::InlineCString;

/// The path of a file in the directory where a test command's invocations are recorded.
type RecordingPath = InlineCString<512>;

/// The recording directories, id and start time of this process. They do not change after its start.
struct InvocationRecording {
    /// The recording directory of the whole test command. The next field is that of this invocation. Each has a final slash.
    command_directory: RecordingPath,
    invocation_directory: RecordingPath,
    process: i32,
    /// The start time of the process, in nanoseconds since the epoch.
    started: u64,
}

static CURRENT_INVOCATION: Held<InvocationRecording> = Held::new(InvocationRecording {
    command_directory: RecordingPath::EMPTY,
    invocation_directory: RecordingPath::EMPTY,
    process: 0,
    started: 0,
});
static IS_INVOCATION_RECORDED: AtomicBool = AtomicBool::new(false);

fn current_invocation() -> &'static InvocationRecording {
    // SAFETY: it is written only before any code of the program runs.
    unsafe { &*CURRENT_INVOCATION.as_ptr() }
}

/// Whether this process's command line and input files are being recorded for `deadheat test --command`.
#[inline(always)]
pub fn is_recorded() -> bool {
    IS_INVOCATION_RECORDED.load(Relaxed)
}

/// Starts recording this process into the invocation directory `own`, which belongs to the test command's directory `command`.
fn start_recording_into(command: RecordingPath, own: RecordingPath) {
    extern "C" fn on_process_exit(status: c_int, _: *mut c_void) {
        note_exit(status);
    }
    *CURRENT_INVOCATION.borrow_mut() = InvocationRecording {
        command_directory: command,
        invocation_directory: own,
        process: getpid(),
        started: clock::time_of_day(libc::CLOCK_REALTIME),
    };
    IS_INVOCATION_RECORDED.store(true, Relaxed);
    // SAFETY: a handler that needs no argument.
    unsafe {
        real!(on_exit: fn(extern "C" fn(c_int, *mut c_void), *mut c_void) -> c_int)(
            on_process_exit,
            core::ptr::null_mut(),
        )
    };
}

/// The path of a file in this invocation's directory. `number`, if given, is appended to the name in hexadecimal.
fn invocation_file_path(name: &str, number: Option<u64>) -> RecordingPath {
    let mut path = current_invocation().invocation_directory.clone();
    path.push(name);
    number.map(|number| path.push_hex(number));
    path
}

/// An open file, which is closed when it is dropped.
struct RawFile(c_int);

impl RawFile {
    /// Opens a file with a raw system call. The error is a negative `errno`.
    fn open(path: *const u8, flags: c_int) -> Result<RawFile, isize> {
        // SAFETY: the kernel checks the path.
        match unsafe { sys!(libc::SYS_open, path, flags | libc::O_CLOEXEC, 0o600) } {
            error @ ..0 => Err(error),
            fd => Ok(RawFile(fd as c_int)),
        }
    }

    /// Creates a new file. Fails with `EEXIST` if the file exists.
    fn create_new(path: &RecordingPath) -> Result<RawFile, isize> {
        RawFile::open(path.as_ptr(), libc::O_RDWR | libc::O_CREAT | libc::O_EXCL)
    }

    /// Appends bytes to the file. If they cannot all be written, the recording of this invocation is marked as incomplete.
    fn append_or_mark_recording_incomplete(&self, bytes: &[u8]) {
        // SAFETY: readable bytes.
        if unsafe { sys!(libc::SYS_write, self.0, bytes.as_ptr(), bytes.len()) } != bytes.len() as isize {
            create_marker_file(marker::RECORDING_INCOMPLETE, None);
        }
    }

    /// Appends at most `limit` bytes of a regular file from `offset` on, without moving that file's position.
    fn append_from_fd(&self, source: c_int, mut offset: i64, limit: u64) {
        let end = offset + limit as i64;
        while offset < end {
            // SAFETY: an offset of ours.
            match unsafe { sys!(libc::SYS_sendfile, self.0, source, &raw mut offset, end - offset) } {
                0 => return,
                ..0 => return create_marker_file(marker::RECORDING_INCOMPLETE, None),
                _ => {}
            }
        }
    }
}

impl Drop for RawFile {
    fn drop(&mut self) {
        // SAFETY: our own descriptor.
        unsafe { sys!(libc::SYS_close, self.0) };
    }
}

/// The `stat` result of a path, or of the descriptor if the path is empty.
fn stat_at(descriptor: c_int, path: *const u8, flags: c_int) -> Option<libc::stat> {
    // SAFETY: the kernel checks the path and fills a buffer of ours, for which zeroes are valid.
    unsafe {
        let mut status: libc::stat = core::mem::zeroed();
        (sys!(libc::SYS_newfstatat, descriptor, path, &raw mut status, flags) == 0).then_some(status)
    }
}

fn stat_of_fd(descriptor: c_int) -> Option<libc::stat> {
    stat_at(descriptor, c"".as_ptr().cast(), libc::AT_EMPTY_PATH)
}

fn create_marker_file(name: &str, number: Option<u64>) {
    // SAFETY: a path with its end. It takes no descriptor, of which the program may have none left.
    unsafe {
        sys!(
            libc::SYS_mknod,
            invocation_file_path(name, number).as_ptr(),
            libc::S_IFREG | 0o600,
            0usize
        )
    };
}

/// Records that the program creates a thread in a native run, where threads are not observed.
pub fn note_thread() {
    static HAS_RECORDED_THREAD_CREATION: AtomicBool = AtomicBool::new(false);
    if !HAS_RECORDED_THREAD_CREATION.swap(true, Relaxed) {
        create_marker_file(marker::CREATED_UNOBSERVED_THREAD, None);
    }
}

/// Records that the program accepts a connection on this listening socket.
pub fn note_accepted(listener: c_int) {
    record_local_socket_address(marker::CONNECTION_ACCEPTED_PREFIX, listener);
}

/// Records the exit status of the recorded process, and whether it left its standard input unread.
pub fn note_exit(status: c_int) {
    if is_recorded() && getpid() == current_invocation().process {
        stdin::record_if_stdin_unread();
        create_marker_file(
            marker::PROCESS_EXITED_PREFIX,
            Some((getpid() as u64) << 8 | u64::from(status as u8)),
        );
    }
}

/// Records the address of a stream socket that the program has tried to bind.
pub fn note_bound(socket: c_int) {
    record_local_socket_address(marker::SOCKET_BOUND_PREFIX, socket);
}

fn record_local_socket_address(name: &str, socket: c_int) {
    let (mut kind, mut kind_len) = (0, size_of::<c_int>() as u32);
    let (mut address, mut len) = ([0u8; 128], 128_u32);
    // SAFETY: buffers of ours, with their lengths.
    let is_stream = is_recorded()
        && unsafe {
            sys!(
                libc::SYS_getsockopt,
                socket,
                libc::SOL_SOCKET,
                libc::SO_TYPE,
                &raw mut kind,
                &raw mut kind_len
            );
            kind == libc::SOCK_STREAM && sys!(libc::SYS_getsockname, socket, address.as_mut_ptr(), &raw mut len) == 0
        };
    if is_stream {
        create_socket_address_marker_file(name, &address[..address.len().min(len as usize)]);
    }
}

/// Records the address that the program is about to connect to.
///
/// # Safety
/// `address` is null or points to `len` bytes.
pub unsafe fn note_connection(address: *const c_void, len: u32) {
    if is_recorded() && !address.is_null() {
        // SAFETY: the caller's promise.
        create_socket_address_marker_file(marker::SOCKET_CONNECTED_PREFIX, unsafe {
            core::slice::from_raw_parts(address.cast(), len as usize)
        });
    }
}

/// Creates the marker file `name` for a socket address. Only the port identifies an IP address, and only the file name a Unix socket.
fn create_socket_address_marker_file(name: &str, address: &[u8]) {
    let Some((family, rest)) = address.split_first_chunk() else {
        return;
    };
    let key = match c_int::from(u16::from_ne_bytes(*family)) {
        libc::AF_INET | libc::AF_INET6 => rest.get(..2).filter(|port| *port != [0, 0]),
        libc::AF_UNIX => rest.split(|byte| *byte == 0).find(|path| !path.is_empty()),
        _ => None,
    };
    if let Some(key) = key {
        let last = key.rsplit(|byte| key.len() > 2 && *byte == b'/').next().unwrap_or(key);
        create_marker_file(name, Some(fnv1a_hash(last.iter().copied())));
    }
}
