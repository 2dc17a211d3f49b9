//! Saves a copy of the standard input of a recorded program.
//!
//! A file is copied. A pipe is replaced by another one, which a helper process fills. The helper takes data from the real pipe
//! only after the program has read it, because a script may read the rest (`while read line; do program; done`). Once the
//! program has read a good deal, it copies ahead as a buffered reader would.

use super::{RawFile, create_marker_file, invocation_file_path, stat_of_fd};
use crate::base::sys::{exit_group, sys};
use core::sync::atomic::{AtomicI64, Ordering::Relaxed};
use deadheat_wire::invocation::{self as layout, marker};
use libc::c_int;

/// The size of a pipe that holds just one buffer. Such a pipe is writable only when the program has read all of its data.
const ONE_BUFFER_PIPE_BYTES: usize = 4096;
/// The number of pipe buffers that the program must have read before the helper process starts to read ahead.
const BUFFERS_BEFORE_READ_AHEAD: u32 = 16;
const READ_AHEAD_PIPE_BYTES: usize = 64 << 10;

/// The descriptors of the helper process: the real input pipe, the pipe to the program, and the file with the copy.
const REAL_STDIN_FD: c_int = 0;
const PROGRAM_PIPE_FD: c_int = 1;
const SAVED_COPY_FD: c_int = 2;

/// The offset of standard input at the start of the process, or -1 if it is not a regular file.
static INITIAL_STDIN_OFFSET: AtomicI64 = AtomicI64::new(-1);

fn current_stdin_offset() -> i64 {
    // SAFETY: no pointers.
    unsafe { sys!(libc::SYS_lseek, 0i32, 0usize, libc::SEEK_CUR) as i64 }
}

/// Starts to save standard input, at the start of the process. Input that is neither a regular file nor a pipe counts as empty.
pub(super) fn start_saving_stdin() {
    let kind = stat_of_fd(0).map_or(0, |input| input.st_mode & libc::S_IFMT);
    if kind != libc::S_IFREG && kind != libc::S_IFIFO {
        return;
    }
    let Ok(copy) = RawFile::create_new(&invocation_file_path(layout::STDIN_FILE_NAME, None)) else {
        return create_marker_file(marker::RECORDING_INCOMPLETE, None);
    };
    if kind == libc::S_IFREG {
        INITIAL_STDIN_OFFSET.store(current_stdin_offset(), Relaxed);
        copy.append_from_fd(0, current_stdin_offset(), layout::MAX_SAVED_INPUT_BYTES + 1);
    } else if interpose_stdin_pipe(&copy).is_none() {
        create_marker_file(marker::RECORDING_INCOMPLETE, None);
    }
}

/// At the exit of the process, marks the invocation if standard input is a file whose offset has not moved.
pub(super) fn record_if_stdin_unread() {
    if INITIAL_STDIN_OFFSET.load(Relaxed) >= 0 && INITIAL_STDIN_OFFSET.load(Relaxed) == current_stdin_offset() {
        create_marker_file(marker::STDIN_WAS_NOT_READ, None);
    }
}

fn interpose_stdin_pipe(copy: &RawFile) -> Option<()> {
    let mut ends: [c_int; 2] = [-1; 2];
    // SAFETY: system calls on buffers of ours, in a process with one thread. The helper is a grandchild, and its parent sends no
    // signal when it ends, so the program cannot notice either.
    unsafe {
        (sys!(libc::SYS_pipe2, ends.as_mut_ptr(), libc::O_CLOEXEC) == 0).then_some(())?;
        let [reader, writer] = ends.map(RawFile);
        sys!(libc::SYS_fcntl, writer.0, libc::F_SETPIPE_SZ, ONE_BUFFER_PIPE_BYTES);
        sys!(libc::SYS_flock, copy.0, libc::LOCK_EX);
        let child = sys!(libc::SYS_clone, 0usize, 0usize);
        if child == 0 {
            match sys!(libc::SYS_clone, libc::SIGCHLD, 0usize) {
                0 => run_stdin_forwarder(writer.0, copy.0),
                helper => exit_group((helper < 0).into()),
            }
        }
        let mut status = 1;
        (child > 0 && sys!(libc::SYS_wait4, child, &raw mut status, libc::__WALL) == child && status == 0)
            .then_some(())?;
        sys!(
            libc::SYS_fcntl,
            reader.0,
            libc::F_SETFL,
            sys!(libc::SYS_fcntl, 0i32, libc::F_GETFL)
        );
        (sys!(libc::SYS_dup2, reader.0, 0i32) == 0).then_some(())
    }
}

/// The body of the helper process, which forwards and saves standard input. It exits at end of input, or when the program closes its pipe.
fn run_stdin_forwarder(sink: c_int, copy: c_int) -> ! {
    let (all_signals, mut buffer) = (u64::MAX, alloc::vec![0_u8; READ_AHEAD_PIPE_BYTES]);
    // SAFETY: system calls on buffers of ours.
    unsafe {
        sys!(
            libc::SYS_rt_sigprocmask,
            libc::SIG_SETMASK,
            &raw const all_signals,
            0usize,
            8usize
        );
        let copy = sys!(libc::SYS_fcntl, copy, libc::F_DUPFD, 3i32);
        sys!(libc::SYS_dup2, sink, PROGRAM_PIPE_FD);
        sys!(libc::SYS_dup2, copy, SAVED_COPY_FD);
        // Whoever reads the program's output waits until all its writers are gone.
        if sys!(libc::SYS_close_range, 3i32, u32::MAX, 0i32) < 0 {
            (3..1024).for_each(|fd| _ = sys!(libc::SYS_close, fd));
        }
        let mut room = layout::MAX_SAVED_INPUT_BYTES as usize + 1;
        let mut take = |buffer: &mut [u8]| {
            let len = sys!(libc::SYS_read, REAL_STDIN_FD, buffer.as_mut_ptr(), buffer.len());
            let kept = room.min(len.max(0) as usize);
            core::mem::ManuallyDrop::new(RawFile(SAVED_COPY_FD)).append_or_mark_recording_incomplete(&buffer[..kept]);
            room -= kept;
            len
        };
        for _ in 0..BUFFERS_BEFORE_READ_AHEAD {
            wait_for_real_stdin();
            let shown = sys!(
                libc::SYS_tee,
                REAL_STDIN_FD,
                PROGRAM_PIPE_FD,
                ONE_BUFFER_PIPE_BYTES,
                libc::SPLICE_F_NONBLOCK
            );
            if shown == -(libc::EAGAIN as isize) {
                continue;
            } else if shown <= 0 {
                exit_group(0);
            }
            let mut polled = source_and_sink_pollfds(0, libc::POLLOUT);
            sys!(libc::SYS_poll, polled.as_mut_ptr().add(1), 1usize, -1i32);
            let mut unread: c_int = 0;
            sys!(libc::SYS_ioctl, PROGRAM_PIPE_FD, libc::FIONREAD, &raw mut unread);
            take(&mut buffer[..(shown - unread as isize) as usize]);
        }
        sys!(
            libc::SYS_fcntl,
            PROGRAM_PIPE_FD,
            libc::F_SETPIPE_SZ,
            READ_AHEAD_PIPE_BYTES
        );
        loop {
            wait_for_real_stdin();
            let len = take(&mut buffer);
            if len != -(libc::EAGAIN as isize)
                && (len <= 0 || sys!(libc::SYS_write, PROGRAM_PIPE_FD, buffer.as_ptr(), len) != len)
            {
                exit_group(0);
            }
        }
    }
}

fn source_and_sink_pollfds(of_source: i16, of_sink: i16) -> [libc::pollfd; 2] {
    [(REAL_STDIN_FD, of_source), (PROGRAM_PIPE_FD, of_sink)].map(|(fd, events)| libc::pollfd { fd, events, revents: 0 })
}

/// In the helper process that forwards stdin, waits until the real stdin pipe has data or has ended. Exits if the program has closed its
/// end.
fn wait_for_real_stdin() {
    let mut polled = source_and_sink_pollfds(libc::POLLIN, 0);
    // SAFETY: an array of ours.
    unsafe { sys!(libc::SYS_poll, polled.as_mut_ptr(), polled.len(), -1i32) };
    if polled[1].revents & libc::POLLERR != 0 {
        exit_group(0);
    }
}
