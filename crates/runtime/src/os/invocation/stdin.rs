//! Saves a copy of the standard input of a recorded program.
//!
//! A file is copied. A pipe is replaced by another one, which a helper process fills. The helper takes data from the real pipe
//! only after the program has read it, because a script may read the rest (`while read line; do program; done`). Once the
//! program has read a good deal, it copies ahead as a buffered reader would.

use super::{File, descriptor_status, mark, own_file};
use crate::base::sys::{exit_group, sys};
use core::sync::atomic::{AtomicI64, Ordering::Relaxed};
use deadheat_wire::invocation::{self as layout, marker};
use libc::c_int;

/// The size of a pipe that holds just one buffer. Such a pipe is writable only when the program has read all of its data.
const PAGE: usize = 4096;
/// The number of pipe buffers that the program must have read before the helper process starts to read ahead.
const CAREFUL_BUFFERS: u32 = 16;
const PIPE_SIZE: usize = 64 << 10;

/// The descriptors of the helper process: the real input pipe, the pipe to the program, and the file with the copy.
const SOURCE: c_int = 0;
const SINK: c_int = 1;
const COPY: c_int = 2;

/// The offset of standard input at the start of the process, or -1 if it is not a regular file.
static POSITION: AtomicI64 = AtomicI64::new(-1);

fn position() -> i64 {
    // SAFETY: no pointers.
    unsafe { sys!(libc::SYS_lseek, 0i32, 0usize, libc::SEEK_CUR) as i64 }
}

/// Starts to save standard input, at the start of the process. Input that is neither a regular file nor a pipe counts as empty.
pub(super) fn record() {
    let kind = descriptor_status(0).map_or(0, |input| input.st_mode & libc::S_IFMT);
    if kind != libc::S_IFREG && kind != libc::S_IFIFO {
        return;
    }
    let Ok(copy) = File::create(&own_file(layout::STDIN, None)) else {
        return mark(marker::LOST, None);
    };
    if kind == libc::S_IFREG {
        POSITION.store(position(), Relaxed);
        copy.copy_from(0, position(), layout::MAX_BYTES + 1);
    } else if replace_pipe(&copy).is_none() {
        mark(marker::LOST, None);
    }
}

/// At the exit of the process, marks the invocation if standard input is a file whose offset has not moved.
pub(super) fn note_if_unread() {
    if POSITION.load(Relaxed) >= 0 && POSITION.load(Relaxed) == position() {
        mark(marker::STDIN_UNREAD, None);
    }
}

fn replace_pipe(copy: &File) -> Option<()> {
    let mut ends: [c_int; 2] = [-1; 2];
    // SAFETY: system calls on buffers of ours, in a process with one thread. The helper is a grandchild, and its parent sends no
    // signal when it ends, so the program cannot notice either.
    unsafe {
        (sys!(libc::SYS_pipe2, ends.as_mut_ptr(), libc::O_CLOEXEC) == 0).then_some(())?;
        let [reader, writer] = ends.map(File);
        sys!(libc::SYS_fcntl, writer.0, libc::F_SETPIPE_SZ, PAGE);
        sys!(libc::SYS_flock, copy.0, libc::LOCK_EX);
        let child = sys!(libc::SYS_clone, 0usize, 0usize);
        if child == 0 {
            match sys!(libc::SYS_clone, libc::SIGCHLD, 0usize) {
                0 => help(writer.0, copy.0),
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
fn help(sink: c_int, copy: c_int) -> ! {
    let (all_signals, mut buffer) = (u64::MAX, alloc::vec![0_u8; PIPE_SIZE]);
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
        sys!(libc::SYS_dup2, sink, SINK);
        sys!(libc::SYS_dup2, copy, COPY);
        // Whoever reads the program's output waits until all its writers are gone.
        if sys!(libc::SYS_close_range, 3i32, u32::MAX, 0i32) < 0 {
            (3..1024).for_each(|fd| _ = sys!(libc::SYS_close, fd));
        }
        let mut room = layout::MAX_BYTES as usize + 1;
        let mut take = |buffer: &mut [u8]| {
            let len = sys!(libc::SYS_read, SOURCE, buffer.as_mut_ptr(), buffer.len());
            let kept = room.min(len.max(0) as usize);
            core::mem::ManuallyDrop::new(File(COPY)).write(&buffer[..kept]);
            room -= kept;
            len
        };
        for _ in 0..CAREFUL_BUFFERS {
            await_input();
            let shown = sys!(libc::SYS_tee, SOURCE, SINK, PAGE, libc::SPLICE_F_NONBLOCK);
            if shown == -(libc::EAGAIN as isize) {
                continue;
            } else if shown <= 0 {
                exit_group(0);
            }
            let mut polled = polled(0, libc::POLLOUT);
            sys!(libc::SYS_poll, polled.as_mut_ptr().add(1), 1usize, -1i32);
            let mut unread: c_int = 0;
            sys!(libc::SYS_ioctl, SINK, libc::FIONREAD, &raw mut unread);
            take(&mut buffer[..(shown - unread as isize) as usize]);
        }
        sys!(libc::SYS_fcntl, SINK, libc::F_SETPIPE_SZ, PIPE_SIZE);
        loop {
            await_input();
            let len = take(&mut buffer);
            if len != -(libc::EAGAIN as isize) && (len <= 0 || sys!(libc::SYS_write, SINK, buffer.as_ptr(), len) != len)
            {
                exit_group(0);
            }
        }
    }
}

fn polled(of_source: i16, of_sink: i16) -> [libc::pollfd; 2] {
    [(SOURCE, of_source), (SINK, of_sink)].map(|(fd, events)| libc::pollfd { fd, events, revents: 0 })
}

/// Waits until the real pipe has data or has ended. Ends the helper if the program has closed its end.
fn await_input() {
    let mut polled = polled(libc::POLLIN, 0);
    // SAFETY: an array of ours.
    unsafe { sys!(libc::SYS_poll, polled.as_mut_ptr(), polled.len(), -1i32) };
    if polled[1].revents & libc::POLLERR != 0 {
        exit_group(0);
    }
}
