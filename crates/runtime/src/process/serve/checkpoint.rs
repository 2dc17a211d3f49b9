//! A checkpoint: a server that forks runs at the end of the start-up ([`crate::process::start_up`]), so that a long start-up is executed
//! once.
//!
//! The server is an ordinary run until it is about to create its first thread. Its forks keep its files: the tool resets
//! the record file and the outputs between runs, and each fork resets the file offsets that it shares with the server.
//! The server exits instead of serving if the process has state that a fork would lose or share with the next run.
//!
//! A fork has another process id than the start-up had. A start-up that asked for the process id is not served. One that
//! asked only for its thread id (Rust's does) is served until a run asks again in a way that could show the change.

use super::Connection;
use crate::base::held::Held;
use crate::base::sys::{exit_group, gettid, sys};
use crate::base::{processor, report, settings};
use crate::os::own_ids::{HAS_READ_PROCESS_ID, HAS_READ_THREAD_ID, STALE_CHECKPOINT_PID};
use crate::os::{family, file_changes, signals};
use crate::process::start;
use crate::sched::{state, switching};
use crate::site;
use crate::site::registration;
use crate::thread::Thread;
use alloc::vec::Vec;
use core::ffi::CStr;
use core::sync::atomic::Ordering::Relaxed;
use deadheat_wire::server::{NOTE_FILE, SOCKET_FILE};

/// The run's directory with a final slash, if this process is to become a checkpoint server, which forks runs after the program's start-up.
static CHECKPOINT_RUN_DIRECTORY: Held<Option<Vec<u8>>> = Held::new(None);
/// The descriptors above the standard ones that the tool inherited and passed on, each with its device and inode. Runs that are started
/// from scratch share them too.
static INHERITED_DESCRIPTORS: Held<Vec<(i32, u64, u64)>> = Held::new(Vec::new());

/// The flags and offset of an open file at the point from which runs are forked. Each fork restores them.
struct SavedFileState {
    fd: i32,
    flags: isize,
    offset: isize,
}

/// Prepares this process to become a checkpoint server, which forks runs at the end of the program's start-up. `plan` is the path of its
/// plan.
pub fn prepare(plan: &[u8]) {
    file_changes::set_exit_on_file_change(true);
    let name = plan.iter().rposition(|byte| *byte == b'/').map_or(0, |at| at + 1);
    *CHECKPOINT_RUN_DIRECTORY.borrow_mut() = Some(plan[..name].to_vec());
    let inherited = open_fds_with_stat()
        .into_iter()
        .flatten()
        .filter(|(fd, _)| *fd > libc::STDERR_FILENO);
    INHERITED_DESCRIPTORS
        .borrow_mut()
        .extend(inherited.map(|(fd, file)| (fd, file.st_dev, file.st_ino)));
}

/// Saves the state after the program's start-up for later runs, if this process was started for that: takes a snapshot, or becomes a server
/// that forks runs. Returns in each run, with that run's plan in force.
pub fn snapshot_or_serve_forks(main: &Thread) {
    if !site::has_calls() && super::worker::take_start_up_snapshot() {
        start::replace_plan(b"");
        return registration::enable_targets_of_new_plan();
    }
    let Some(directory) = CHECKPOINT_RUN_DIRECTORY.borrow_mut().take() else {
        return;
    };
    file_changes::set_exit_on_file_change(false);
    // Python code expects forks, and asks again.
    if crate::base::python::is_on() {
        HAS_READ_PROCESS_ID.store(false, Relaxed);
        HAS_READ_THREAD_ID.store(false, Relaxed);
    }
    let path = |name: &str| [&directory, name.as_bytes(), b"\0"].concat();
    let outputs = ["stdout", "stderr"].map(|name| stat_at(libc::AT_FDCWD, &path(name)));
    let Some(files) = save_resettable_open_files(&outputs).filter(|_| can_fork_without_state_loss()) else {
        exit_group(settings::REFUSED)
    };
    let mut connection = Connection {
        socket: connect_unix_socket(&path(SOCKET_FILE)),
        note: open_cloexec(&path(NOTE_FILE), libc::O_WRONLY),
        command: None,
        worker: None,
    };
    if connection.socket < 0 || connection.note < 0 {
        exit_group(settings::REFUSED);
    }
    crate::memory::shared_rules::map_unwind_rule_table();
    let (server, pinned) = (crate::base::sys::getpid(), processor::unpin());
    super::on_own_stack(&mut connection);
    // SAFETY: plain calls on descriptors that are open, in a process that was just forked.
    unsafe {
        sys!(libc::SYS_close, connection.socket);
        sys!(libc::SYS_close, connection.note);
        connection.become_worker();
        for file in files {
            if sys!(libc::SYS_fcntl, file.fd, libc::F_GETFL) != file.flags {
                sys!(libc::SYS_fcntl, file.fd, libc::F_SETFL, file.flags);
            }
            sys!(libc::SYS_lseek, file.fd, file.offset, libc::SEEK_SET);
        }
    }
    if pinned {
        processor::start();
    }
    if HAS_READ_THREAD_ID.load(Relaxed) {
        STALE_CHECKPOINT_PID.store(server, Relaxed);
    }
    main.kernel_id.set(gettid());
    switching::forked(main);
    signals::clear_event();
    report::continue_as(server);
    family::replaces(server as u32);
    start::replace_plan(&path("plan"));
    registration::enable_targets_of_new_plan();
}

/// Whether a fork has all the state of this process, apart from its open files, and shares none.
fn can_fork_without_state_loss() -> bool {
    let mut pending = 0u64;
    // SAFETY: a buffer of ours.
    unsafe { sys!(libc::SYS_rt_sigpending, &raw mut pending, 8usize) };
    // A directory has two links and one for each directory in it.
    let one_thread = stat_at(libc::AT_FDCWD, b"/proc/self/task\0").is_some_and(|task| task.st_nlink == 3);
    one_thread
        && pending == 0
        && !signals::came()
        && !state::scheduler().others.get()
        && !HAS_READ_PROCESS_ID.load(Relaxed)
        && !site::has_calls()
        && read_whole_file(c"/proc/self/timers").is_none_or(|timers| timers.is_empty())
        && read_whole_file(c"/proc/self/smaps").is_some_and(|maps| is_writable_memory_private(&maps))
}

/// Whether a fork gets a private copy of all writable memory except the record file. `maps` is the text of `/proc/self/smaps`.
fn is_writable_memory_private(maps: &[u8]) -> bool {
    let mut shared = 0;
    for flags in maps
        .split(|byte| *byte == b'\n')
        .filter_map(|line| line.strip_prefix(b"VmFlags:"))
    {
        let has = |flag: &[u8]| flags.split(|byte| *byte == b' ').any(|word| word == flag);
        // Not copied to a fork, or wiped in it.
        if has(b"dc") || has(b"wf") {
            return false;
        }
        shared += usize::from(has(b"sh") && has(b"mw"));
    }
    shared == 1
}

/// The state of the process's open files. `None` if a run could change more in one of them than its offset and flags. The `outputs` are
/// allowed, since the tool resets them.
fn save_resettable_open_files(outputs: &[Option<libc::stat>]) -> Option<Vec<SavedFileState>> {
    /// The major device number of `/dev/null`, `/dev/zero`, `/dev/urandom` and similar devices.
    const MEMORY_DEVICE_MAJOR: u32 = 1;
    let mut files = Vec::new();
    for (fd, file) in open_fds_with_stat()? {
        if fd == signals::event_descriptor() || INHERITED_DESCRIPTORS.borrow().contains(&(fd, file.st_dev, file.st_ino))
        {
            continue;
        }
        // SAFETY: plain calls on an open descriptor.
        let (flags, offset) = unsafe {
            let flags = sys!(libc::SYS_fcntl, fd, libc::F_GETFL);
            (flags, sys!(libc::SYS_lseek, fd, 0i64, libc::SEEK_CUR))
        };
        let is_it = |output: &libc::stat| (output.st_dev, output.st_ino) == (file.st_dev, file.st_ino);
        let resettable = match file.st_mode & libc::S_IFMT {
            libc::S_IFREG => flags as i32 & libc::O_ACCMODE == libc::O_RDONLY || outputs.iter().flatten().any(is_it),
            libc::S_IFCHR => libc::major(file.st_rdev) == MEMORY_DEVICE_MAJOR,
            kind => kind == libc::S_IFDIR,
        };
        files.push(resettable.then_some(SavedFileState { fd, flags, offset })?);
    }
    Some(files)
}

/// The open file descriptors of the process, each with its `stat` result.
fn open_fds_with_stat() -> Option<impl Iterator<Item = (i32, libc::stat)>> {
    let text = read_whole_file(c"/proc/self/status")?;
    let size = text
        .split(|byte| *byte == b'\n')
        .find_map(|line| line.strip_prefix(b"FDSize:"))?;
    let size: i32 = core::str::from_utf8(size).ok()?.trim().parse().ok()?;
    Some((0..size).filter_map(|fd| Some((fd, stat_at(fd, b"\0")?))))
}

/// The status of the file at `path`, which ends in NUL, or of the descriptor if the path is empty.
fn stat_at(fd: i32, path: &[u8]) -> Option<libc::stat> {
    // SAFETY: the kernel fills a buffer of ours, for which zeroes are valid.
    unsafe {
        let mut status: libc::stat = core::mem::zeroed();
        (sys!(
            libc::SYS_newfstatat,
            fd,
            path.as_ptr(),
            &raw mut status,
            libc::AT_EMPTY_PATH
        ) == 0)
            .then_some(status)
    }
}

/// Opens a file whose path ends in NUL; negative if that fails.
fn open_cloexec(path: &[u8], flags: i32) -> i32 {
    // SAFETY: a path with its end.
    unsafe { sys!(libc::SYS_open, path.as_ptr(), flags | libc::O_CLOEXEC, 0i32) as i32 }
}

/// Reads a whole file whose size is not known in advance, such as one in `/proc`.
fn read_whole_file(path: &CStr) -> Option<Vec<u8>> {
    const READ_CHUNK_BYTES: usize = 16 << 10;
    let fd = open_cloexec(path.to_bytes_with_nul(), libc::O_RDONLY);
    let mut text = Vec::new();
    let complete = loop {
        let len = text.len();
        text.resize(len + READ_CHUNK_BYTES, 0);
        // SAFETY: the room that was just made.
        let got = unsafe { sys!(libc::SYS_read, fd, text.as_mut_ptr().add(len), READ_CHUNK_BYTES) };
        text.truncate(len + got.max(0) as usize);
        if got <= 0 {
            break got == 0;
        }
    };
    // SAFETY: our descriptor, or a negative number.
    unsafe { sys!(libc::SYS_close, fd) };
    complete.then_some(text)
}

/// Connects to the socket at a path that ends in NUL; negative if that fails.
fn connect_unix_socket(path: &[u8]) -> i32 {
    let address = [&(libc::AF_UNIX as u16).to_ne_bytes(), path].concat();
    // SAFETY: a `sockaddr_un` with its length.
    unsafe {
        let fd = sys!(
            libc::SYS_socket,
            libc::AF_UNIX,
            libc::SOCK_STREAM | libc::SOCK_CLOEXEC,
            0i32
        ) as i32;
        let connected = sys!(libc::SYS_connect, fd, address.as_ptr(), address.len()) == 0;
        if connected { fd } else { -1 }
    }
}
