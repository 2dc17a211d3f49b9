//! Records this invocation of the program for `deadheat test --command`, which tests it later ([`deadheat_wire::invocation`]).
//!
//! The run is native, and is the same process that the command started. Only a program that may be a server is started again under the
//! runtime's control, to be observed. After [`begin`], nothing here allocates or locks.

mod paths;
mod start;
mod stdin;
mod text;

pub use paths::{note_path, note_temporary};
pub use start::{attach_observed, begin, fall_back, has_started};

use crate::base::held::Held;
use crate::base::real::real;
use crate::base::sys::{getpid, sys};
use crate::os::clock;
use core::ffi::c_void;
use core::sync::atomic::{AtomicBool, Ordering::Relaxed};
use deadheat_wire::invocation::{hash, marker};
use libc::c_int;
use text::Text;

/// The path of a file in the directory where a test command's invocations are recorded.
type Name = Text<512>;

/// The recording directories, id and start time of this process. They do not change after its start.
struct Invocation {
    /// The recording directory of the whole test command, and (`own`) that of this invocation, each with a final slash.
    command: Name,
    own: Name,
    process: i32,
    /// The start time of the process, in nanoseconds since the epoch.
    started: u64,
}

static INVOCATION: Held<Invocation> = Held::new(Invocation {
    command: Name::EMPTY,
    own: Name::EMPTY,
    process: 0,
    started: 0,
});
static IS_RECORDED: AtomicBool = AtomicBool::new(false);

fn invocation() -> &'static Invocation {
    // SAFETY: it is written only before any code of the program runs.
    unsafe { &*INVOCATION.as_ptr() }
}

/// Whether a test command records this process.
#[inline(always)]
pub fn is_recorded() -> bool {
    IS_RECORDED.load(Relaxed)
}

/// Starts recording this process into the invocation directory `own`, which belongs to the test command's directory `command`.
fn attach(command: Name, own: Name) {
    extern "C" fn exits(status: c_int, _: *mut c_void) {
        note_exit(status);
    }
    *INVOCATION.borrow_mut() = Invocation {
        command,
        own,
        process: getpid(),
        started: clock::time_of_day(libc::CLOCK_REALTIME),
    };
    IS_RECORDED.store(true, Relaxed);
    // SAFETY: a handler that needs no argument.
    unsafe {
        real!(on_exit: fn(extern "C" fn(c_int, *mut c_void), *mut c_void) -> c_int)(exits, core::ptr::null_mut())
    };
}

/// The path of a file in this invocation's directory. `number`, if given, is appended to the name in hexadecimal.
fn own_file(name: &str, number: Option<u64>) -> Name {
    let mut path = invocation().own.clone();
    path.push(name);
    number.map(|number| path.hex(number));
    path
}

/// An open file, which is closed when it is dropped.
struct File(c_int);

impl File {
    /// Opens a file with a raw system call. The error is a negative `errno`.
    fn open(path: *const u8, flags: c_int) -> Result<File, isize> {
        // SAFETY: the kernel checks the path.
        match unsafe { sys!(libc::SYS_open, path, flags | libc::O_CLOEXEC, 0o600) } {
            error @ ..0 => Err(error),
            fd => Ok(File(fd as c_int)),
        }
    }

    /// Creates a new file. Fails with `EEXIST` if the file exists.
    fn create(path: &Name) -> Result<File, isize> {
        File::open(path.as_ptr(), libc::O_RDWR | libc::O_CREAT | libc::O_EXCL)
    }

    /// Appends bytes. If they cannot all be written, the invocation is marked as having lost data.
    fn write(&self, bytes: &[u8]) {
        // SAFETY: readable bytes.
        if unsafe { sys!(libc::SYS_write, self.0, bytes.as_ptr(), bytes.len()) } != bytes.len() as isize {
            mark(marker::LOST, None);
        }
    }

    /// Appends at most `limit` bytes of a regular file from `offset` on, without moving that file's position.
    fn copy_from(&self, source: c_int, mut offset: i64, limit: u64) {
        let end = offset + limit as i64;
        while offset < end {
            // SAFETY: an offset of ours.
            match unsafe { sys!(libc::SYS_sendfile, self.0, source, &raw mut offset, end - offset) } {
                0 => return,
                ..0 => return mark(marker::LOST, None),
                _ => {}
            }
        }
    }
}

impl Drop for File {
    fn drop(&mut self) {
        // SAFETY: our own descriptor.
        unsafe { sys!(libc::SYS_close, self.0) };
    }
}

/// The status of a path, or of the descriptor if the path is empty.
fn status(descriptor: c_int, path: *const u8, flags: c_int) -> Option<libc::stat> {
    // SAFETY: the kernel checks the path and fills a buffer of ours, for which zeroes are valid.
    unsafe {
        let mut status: libc::stat = core::mem::zeroed();
        (sys!(libc::SYS_newfstatat, descriptor, path, &raw mut status, flags) == 0).then_some(status)
    }
}

fn descriptor_status(descriptor: c_int) -> Option<libc::stat> {
    status(descriptor, c"".as_ptr().cast(), libc::AT_EMPTY_PATH)
}

fn mark(name: &str, number: Option<u64>) {
    // SAFETY: a path with its end. It takes no descriptor, of which the program may have none left.
    unsafe {
        sys!(
            libc::SYS_mknod,
            own_file(name, number).as_ptr(),
            libc::S_IFREG | 0o600,
            0usize
        )
    };
}

/// Records that the program creates a thread in a native run, where threads are not observed.
pub fn note_thread() {
    static IS_NOTED: AtomicBool = AtomicBool::new(false);
    if !IS_NOTED.swap(true, Relaxed) {
        mark(marker::THREADS, None);
    }
}

/// Records that the program accepts a connection on this listening socket.
pub fn note_accepted(listener: c_int) {
    note_own_address(marker::ACCEPTED, listener);
}

/// Records the exit status of the recorded process, and whether it left its standard input unread.
pub fn note_exit(status: c_int) {
    if is_recorded() && getpid() == invocation().process {
        stdin::note_if_unread();
        mark(marker::EXITED, Some((getpid() as u64) << 8 | u64::from(status as u8)));
    }
}

/// Records the address of a stream socket that the program has tried to bind.
pub fn note_bound(socket: c_int) {
    note_own_address(marker::BOUND, socket);
}

fn note_own_address(name: &str, socket: c_int) {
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
        note_address(name, &address[..address.len().min(len as usize)]);
    }
}

/// Records the address that the program is about to connect to.
///
/// # Safety
/// `address` is null or points to `len` bytes.
pub unsafe fn note_connection(address: *const c_void, len: u32) {
    if is_recorded() && !address.is_null() {
        // SAFETY: the caller's promise.
        note_address(marker::CONNECTED, unsafe {
            core::slice::from_raw_parts(address.cast(), len as usize)
        });
    }
}

/// Creates the marker file `name` for a socket address. Only the port identifies an IP address, and only the file name a Unix socket.
fn note_address(name: &str, address: &[u8]) {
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
        mark(name, Some(hash(last.iter().copied())));
    }
}
