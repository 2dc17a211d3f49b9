//! A server of runs: the program, linked and not yet begun, forks a process for each run.
//!
//! What a run costs beyond its own work is mostly start: namespaces, mounts, exec, the loader. A program that is
//! stopped at the start of its `.preinit_array` has that behind it, and has run no code of its own but the resolvers of
//! indirect functions. (AFL's fork server stops there too; ours keeps the run's processes together as a supervisor
//! does, see `confirm::processes`, and hands each run its own files, arguments and environment.)
//!
//! Invariants: the server takes none of the program's memory and works on a stack of its own, so that a run's process
//! finds its memory, its mappings and its descriptors as a program does that was started by itself.
//! All signals but [`TOOL_ENDED`] are blocked in the server: what the program sends to its process group is for the
//! program. A server that is killed takes its run with it.

pub mod checkpoint;
mod command;
pub mod worker;

use crate::base::real::real;
use crate::base::sys::{exit_group, getpid, open_as, say, sys};
use crate::in_place::Origin;
use command::Command;
use core::arch::asm;
use core::sync::atomic::{AtomicI32, Ordering::Relaxed};
use deadheat_wire::server::{HELLO, LONGEST, MAGIC, NOTE, Patches, SOCKET};
use libc::c_char;

/// Tells the server that the tool was killed, as in `confirm::processes`.
const TOOL_ENDED: i32 = 63;
/// Where the server's stack lies: far from the program's own mappings.
const STACK_AT: usize = 0x1300_0000_0000;
const STACK_SIZE: usize = 64 << 10;
/// Longest path of a file in a run's directory.
const LONGEST_PATH: usize = LONGEST + 16;

/// The tool's process id.
static TOOL: AtomicI32 = AtomicI32::new(0);

/// If this process is to be a server: what it is to patch. `path` is that of the plan and ends in NUL.
pub fn asked(path: &[u8]) -> Option<Patches> {
    let mut begins = [0u8; MAGIC.len() + 1];
    // SAFETY: plain file calls on a buffer of ours.
    unsafe {
        let fd = sys!(libc::SYS_open, path.as_ptr(), libc::O_RDONLY | libc::O_CLOEXEC, 0i32);
        if fd < 0 {
            return None;
        }
        sys!(libc::SYS_read, fd, begins.as_mut_ptr(), begins.len());
        sys!(libc::SYS_close, fd);
    }
    Patches::from_u8(*begins.strip_prefix(&MAGIC)?.first()?)
}

/// Serves until the tool is gone. Returns in the process of a run, which goes on as if it had been started by itself.
///
/// # Safety
/// `arguments` is the dynamic loader's list, and no code of the program has run.
pub unsafe fn begin(patches: Patches, arguments: *const *const c_char) {
    if !crate::site::ahead::patch(patches) {
        exit_group(crate::base::settings::REFUSED);
    }
    let mut connection = Connection {
        socket: SOCKET,
        note: NOTE,
        // SAFETY: the caller's promise.
        command: Some(unsafe { Command::at(arguments) }),
        worker: None,
    };
    on_own_stack(&mut connection);
    // SAFETY: the process was just forked.
    unsafe { connection.become_worker() };
}

/// How a server talks to the tool.
struct Connection {
    socket: i32,
    /// The file that holds the process id of the present run.
    note: i32,
    /// Where each run's command is put; none if the runs keep the server's, and its files ([`checkpoint`]).
    command: Option<Command>,
    /// In a fork that is to be a worker: its origin and its directory.
    worker: Option<(Origin, &'static [u8])>,
}

impl Connection {
    /// Makes this process a worker, if it was forked for that. Returns at the start of each run.
    ///
    /// # Safety
    /// It was just forked.
    unsafe fn become_worker(self) {
        if let (Some((origin, directory)), command) = (self.worker, self.command) {
            // SAFETY: the caller's promise.
            unsafe {
                worker::begin(worker::Setup {
                    origin,
                    directory,
                    command,
                })
            };
        }
    }
}

/// Serves on a stack of its own; returns in the process of a run.
fn on_own_stack(connection: &mut Connection) {
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE | libc::MAP_FIXED_NOREPLACE;
    // SAFETY: a new mapping that replaces nothing; the stack is 16-byte aligned at the call, and the old one is not
    // touched until the call has returned, in a process that then has no use for the new one.
    unsafe {
        let stack = sys!(libc::SYS_mmap, STACK_AT, STACK_SIZE, 3i32, flags, -1i32, 0usize);
        if stack != STACK_AT as isize {
            exit_group(crate::base::settings::REFUSED);
        }
        asm!(
            "mov r12, rsp",
            "mov rsp, {top}",
            "call {serve}",
            "mov rsp, r12",
            top = in(reg) STACK_AT + STACK_SIZE,
            serve = sym serve,
            in("rdi") connection,
            out("r12") _,
            clobber_abi("C"),
        );
        sys!(libc::SYS_munmap, STACK_AT, STACK_SIZE);
    }
}

/// What the server changed of its own signals and a run's process puts back.
struct Before {
    mask: u64,
    action: libc::sigaction,
    child_action: libc::sigaction,
}

unsafe extern "C" fn serve(connection: &mut Connection) {
    let socket = connection.socket;
    // SAFETY: system calls on buffers of this frame, in a process of one thread; the functions of the C library that are
    // asked for are those of `sigaction` and `_Fork`, which ask for no memory.
    unsafe {
        TOOL.store(sys!(libc::SYS_getppid) as i32, Relaxed);
        let own = getpid();
        sys!(libc::SYS_prctl, libc::PR_SET_CHILD_SUBREAPER, 1i32, 0i32, 0i32, 0i32);
        let mut before = Before {
            mask: 0,
            action: core::mem::zeroed(),
            child_action: core::mem::zeroed(),
        };
        let all = !(1u64 << (TOOL_ENDED - 1));
        sys!(
            libc::SYS_rt_sigprocmask,
            libc::SIG_SETMASK,
            &raw const all,
            &raw mut before.mask,
            8usize
        );
        let set = real!(sigaction: fn(i32, *const libc::sigaction, *mut libc::sigaction) -> i32);
        let mut action: libc::sigaction = core::mem::zeroed();
        // A program that ignores the end of children would leave no status to wait for.
        set(libc::SIGCHLD, &action, &raw mut before.child_action);
        action.sa_sigaction = tool_ended as *const () as usize;
        set(TOOL_ENDED, &action, &raw mut before.action);
        sys!(libc::SYS_prctl, libc::PR_SET_PDEATHSIG, TOOL_ENDED, 0i32, 0i32, 0i32);
        hold_pages();
        crate::thread::registers::Registers::can_be_exchanged();
        let fork = real!(_Fork: fn() -> i32);
        let mut working_directory = [0u8; LONGEST_PATH];
        sys!(libc::SYS_getcwd, working_directory.as_mut_ptr(), LONGEST_PATH);
        answer(socket, &HELLO);
        let mut request = [0u8; LONGEST];
        loop {
            let Some((directory, input)) = asked_for(socket, &mut request) else {
                exit_group(0)
            };
            let takes = |len| match &mut connection.command {
                Some(command) => command.replace(len, |strings| receive(socket, strings)),
                None => len == 0,
            };
            if !length(socket).is_some_and(takes) {
                exit_group(crate::base::settings::REFUSED);
            }
            let origin = (input == b"\0").then(Origin::here);
            let pid = match origin {
                Some(_) => sys!(libc::SYS_clone, libc::CLONE_PARENT | libc::SIGCHLD, 0usize) as i32,
                None => fork(),
            };
            if pid == 0 {
                set(TOOL_ENDED, &before.action, core::ptr::null_mut());
                set(libc::SIGCHLD, &before.child_action, core::ptr::null_mut());
                // The tool may have mounted a fresh overlay there.
                sys!(libc::SYS_chdir, working_directory.as_ptr());
                connection.worker = origin.map(|origin| (origin, &*directory.to_vec().leak()));
                if origin.is_none() {
                    begin_run(connection.command.is_some().then_some((directory, input)), own);
                }
                sys!(
                    libc::SYS_rt_sigprocmask,
                    libc::SIG_SETMASK,
                    &raw const before.mask,
                    0usize,
                    8usize
                );
                return;
            }
            if origin.is_some() {
                answer(socket, &pid.to_ne_bytes());
                continue;
            }
            if pid < 0 {
                // The tool starts the run by itself, and says what is amiss.
                exit_group(crate::base::settings::REFUSED);
            }
            note(connection.note, pid);
            let status = ended(pid);
            note(connection.note, 0);
            answer(socket, &status.to_ne_bytes());
        }
    }
}

/// Code and constants of which the server holds the pages, at most.
const MOST_HELD: usize = 8 << 20;

/// Sees to it that a run's process gets the pages of code and constants with the fork, not one by one by faults. The
/// kernel copies the page tables of a mapping only if that has pages of its own: each gets one, with what it held.
///
/// Where the kernel refuses the write, forked runs only take more faults. `mprotect` cannot replace it, because that would merge
/// mappings, and a forked run must see the same list of them as a fresh process.
fn hold_pages() {
    let mut left = MOST_HELD;
    // SAFETY: a path with its end; a byte is written over itself, in a mapping of which pages are private.
    unsafe {
        let memory = sys!(
            libc::SYS_open,
            c"/proc/self/mem".as_ptr(),
            libc::O_RDWR | libc::O_CLOEXEC
        );
        if memory < 0 {
            return;
        }
        crate::memory::constant_mappings(|range| {
            let (start, length) = (range.start as usize, (range.end - range.start) as usize);
            if length <= left {
                left -= length;
                sys!(libc::SYS_pwrite64, memory, start, 1usize, start);
                sys!(libc::SYS_madvise, start, length, libc::MADV_POPULATE_READ);
            }
        });
        sys!(libc::SYS_close, memory);
    }
}

/// Sends to the tool.
fn answer(socket: i32, bytes: &[u8]) {
    // SAFETY: readable bytes. If the tool is gone, the next look for a request says so.
    unsafe {
        sys!(
            libc::SYS_sendto,
            socket,
            bytes.as_ptr(),
            bytes.len(),
            libc::MSG_NOSIGNAL,
            0usize,
            0usize
        )
    };
}

/// Tells which process the run's first is.
fn note(file: i32, pid: i32) {
    // SAFETY: four readable bytes.
    unsafe { sys!(libc::SYS_pwrite64, file, &raw const pid, 4usize, 0usize) };
}

/// Fills a buffer from the tool; whether all of it came.
fn receive(socket: i32, buffer: &mut [u8]) -> bool {
    let mut have = 0;
    while have < buffer.len() {
        // SAFETY: the rest of the buffer.
        let got = unsafe {
            let (to, room) = (buffer.as_mut_ptr().add(have), buffer.len() - have);
            sys!(libc::SYS_recvfrom, socket, to, room, libc::MSG_WAITALL, 0usize, 0usize)
        };
        match got {
            1.. => have += got as usize,
            _ if got == -(libc::EINTR as isize) => {}
            _ => return false,
        }
    }
    true
}

/// The length of the next part of a request.
fn length(socket: i32) -> Option<usize> {
    let mut length = [0u8; 4];
    receive(socket, &mut length).then(|| u32::from_ne_bytes(length) as usize)
}

/// The next run's directory, without its NUL, and the path of its standard input, with it; none if there is no more.
fn asked_for(socket: i32, buffer: &mut [u8; LONGEST]) -> Option<(&[u8], &[u8])> {
    let text = buffer.get_mut(..length(socket)?)?;
    if !receive(socket, text) || text.last() != Some(&0) {
        return None;
    }
    let end = text.iter().position(|byte| *byte == 0)?;
    let (directory, input) = (text.get(..end)?, text.get(end + 1..)?);
    (!input.is_empty()).then_some((directory, input))
}

/// Waits until all processes of a run are gone; the status of the first.
fn ended(first: i32) -> i32 {
    let (mut status, mut last) = (0i32, 0i32);
    loop {
        // SAFETY: a buffer of this frame.
        let gone = unsafe { sys!(libc::SYS_wait4, -1i32, &raw mut last, 0i32, 0usize) };
        if gone == first as isize {
            status = last;
        } else if gone == -(libc::ECHILD as isize) {
            return status;
        }
    }
}

/// Makes a process that was just forked one that was started by itself. `files` are its directory and its standard input.
fn begin_run(files: Option<(&[u8], &[u8])>, server: i32) {
    // SAFETY: system calls on buffers of this frame.
    unsafe {
        sys!(libc::SYS_prctl, libc::PR_SET_PDEATHSIG, libc::SIGKILL, 0i32, 0i32, 0i32);
        if sys!(libc::SYS_getppid) as i32 != server {
            exit_group(crate::base::settings::REFUSED);
        }
        let both = libc::O_RDWR;
        let made = files.is_none_or(|(directory, input)| {
            open_as(0, input, b"", libc::O_RDONLY)
                && open_as(1, directory, b"/stdout\0", both)
                && open_as(2, directory, b"/stderr\0", both)
        });
        if !made {
            say("deadheat: the files of the run cannot be opened");
            exit_group(crate::base::settings::REFUSED);
        }
    }
}

/// Ends all that descends from the server, and the server: what loses its parent becomes its child. A signal that comes
/// because a thread of the tool ended, not the tool, means nothing.
extern "C" fn tool_ended(_signal: i32) {
    // SAFETY: system calls on buffers of this frame.
    unsafe {
        if sys!(libc::SYS_getppid) as i32 == TOOL.load(Relaxed) {
            return;
        }
        loop {
            let path = c"/proc/thread-self/children".as_ptr();
            let fd = sys!(libc::SYS_open, path, libc::O_RDONLY | libc::O_CLOEXEC, 0i32);
            let mut text = [0u8; 4096];
            let got = sys!(libc::SYS_read, fd, text.as_mut_ptr(), text.len());
            sys!(libc::SYS_close, fd);
            // A number that the buffer's end cuts is left for the next round.
            let mut number = 0;
            for byte in text.iter().take(got.max(0) as usize) {
                if byte.is_ascii_digit() {
                    number = number * 10 + i32::from(byte - b'0');
                } else if number > 0 {
                    sys!(libc::SYS_kill, number, libc::SIGKILL);
                    number = 0;
                }
            }
            if sys!(libc::SYS_wait4, -1i32, 0usize, 0i32, 0usize) == -(libc::ECHILD as isize) {
                exit_group(1);
            }
        }
    }
}
