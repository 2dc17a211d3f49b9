//! The file descriptors of a run in place. Those that it creates are closed when it ends, and the standard ones are rewound.

use super::control::abandon_run;
use super::pool::SnapshotArena;
use crate::base::sys::{open_as, sys};
use arrayvec::ArrayVec;

const STANDARD_FD_COUNT: usize = 3;
const MAX_CREATED_FDS: usize = 1 << 16;
/// No snapshot is taken of a program whose start-up has written this many bytes or more to stdout or stderr.
const MAX_SNAPSHOT_OUTPUT_BYTES: u64 = 1 << 20;

/// The state of the standard streams in a snapshot: the offset in stdin, and the contents of stdout and stderr.
#[derive(Clone, Copy, Default)]
pub struct StdioSnapshot {
    input_offset: u64,
    outputs: [&'static [u8]; 2],
}

#[repr(C)]
pub struct RunDescriptors {
    /// The emulation layer's own descriptor, which runs must not see.
    hidden_fd: i32,
    /// The eventfd that runs use for their signals. It outlives runs, so that a snapshot can refer to it, and must be drained after use.
    pub signal_eventfd: i32,
    is_event_used: bool,
    /// Whether the run may have changed files or used the network.
    pub has_external_effects: bool,
    /// Whether the run has changed its working directory.
    pub has_changed_cwd: bool,
    /// Whether a standard descriptor was closed, duplicated or changed, so that all three must be opened again.
    must_reopen_stdio: bool,
    /// Whether each of stdin, stdout and stderr may differ from a freshly opened one.
    is_stdio_dirty: [bool; STANDARD_FD_COUNT],
    /// The directory that holds the stdout and stderr files of the worker's runs.
    pub output_directory: &'static [u8],
    /// The path of the file for stdin. A worker that was forked from a checkpoint has none, and does not reopen the standard files.
    stdin_path: Option<&'static [u8]>,
    created_fds: ArrayVec<i32, MAX_CREATED_FDS>,
}

/// Moves a descriptor to a high number that programs are unlikely to reach, and returns that number.
pub fn move_to_high_fd(fd: i32) -> i32 {
    let mut limit = [0u64; 2];
    // SAFETY: the kernel fills the buffer, and the descriptor is the caller's.
    unsafe {
        sys!(libc::SYS_prlimit64, 0i32, libc::RLIMIT_NOFILE, 0usize, &raw mut limit);
        let moved = sys!(
            libc::SYS_fcntl,
            fd,
            libc::F_DUPFD_CLOEXEC,
            limit[0].min(1024).saturating_sub(8)
        );
        sys!(libc::SYS_close, fd);
        moved as i32
    }
}

fn seek(fd: usize, offset: u64, whence: i32) -> u64 {
    // SAFETY: a standard descriptor.
    unsafe { sys!(libc::SYS_lseek, fd, offset, whence) as u64 }
}

impl RunDescriptors {
    pub fn init(&mut self, hidden: i32) {
        (self.hidden_fd, self.output_directory, self.stdin_path) = (hidden, &[], None);
        // SAFETY: no pointers.
        self.signal_eventfd =
            move_to_high_fd(unsafe { sys!(libc::SYS_eventfd2, 0i32, libc::EFD_NONBLOCK | libc::EFD_CLOEXEC) } as i32);
    }

    pub fn set_stdin_path(&mut self, input: &'static [u8]) {
        (self.stdin_path, self.must_reopen_stdio) = (Some(input), true);
    }

    /// Whether `fd` is the emulation layer's own descriptor, which runs must not see.
    pub fn is_hidden_from_run(&self, fd: i32) -> bool {
        fd == self.hidden_fd
    }

    /// Notes that the run makes a system call on this descriptor. Abandons the run if it is the emulation layer's own.
    pub fn note_fd_use(&mut self, fd: i32) {
        if fd == self.hidden_fd {
            abandon_run();
        }
        self.is_event_used |= fd == self.signal_eventfd;
        if let Some(is_used) = self.is_stdio_dirty.get_mut(fd as usize) {
            *is_used = true;
        }
    }

    /// Notes that the run changes, duplicates or replaces a descriptor. Returns whether that can be undone.
    pub fn note_fd_change(&mut self, fd: i32) -> bool {
        self.note_fd_use(fd);
        if (fd as usize) < STANDARD_FD_COUNT {
            self.must_reopen_stdio = self.stdin_path.is_some();
            return self.must_reopen_stdio;
        }
        // SAFETY: asks whether it is open.
        self.created_fds.contains(&fd) || unsafe { sys!(libc::SYS_fcntl, fd, libc::F_GETFD) } < 0
    }

    /// Emulates `close`. Returns `None`, and leaves the descriptor open, if closing it could not be undone after the run.
    pub fn try_emulate_close(&mut self, fd: i32) -> Option<isize> {
        if fd == self.hidden_fd {
            return Some(-(libc::EBADF as isize));
        }
        match self.created_fds.iter().rposition(|created| *created == fd) {
            Some(at) => _ = self.created_fds.swap_remove(at),
            None => self.note_fd_change(fd).then_some(())?,
        }
        // SAFETY: the run's own call.
        Some(unsafe { sys!(libc::SYS_close, fd) })
    }

    /// Remembers the new descriptor that a system call has returned, so that it is closed when the run ends. Returns `result`.
    pub fn track_new_fd(&mut self, result: isize) -> isize {
        if result >= STANDARD_FD_COUNT as isize && self.created_fds.try_push(result as i32).is_err() {
            abandon_run();
        }
        result
    }

    pub fn close_created_fds(&mut self) {
        for fd in self.created_fds.drain(..).chain(
            0..if self.must_reopen_stdio {
                STANDARD_FD_COUNT as i32
            } else {
                0
            },
        ) {
            // SAFETY: a descriptor of the run that has ended.
            unsafe { sys!(libc::SYS_close, fd) };
        }
    }

    /// Saves the state of the standard streams for a snapshot. `None` if the run has other descriptors open or has effects outside its
    /// memory.
    pub fn snapshot_stdio(&mut self, pool: &mut SnapshotArena) -> Option<StdioSnapshot> {
        if self.has_external_effects
            || self.has_changed_cwd
            || self.must_reopen_stdio
            || self.is_event_used
            || !self.created_fds.is_empty()
        {
            return None;
        }
        let mut read = |fd: usize| {
            if !self.is_stdio_dirty[fd] && self.stdin_path.is_some() {
                return Some(&[][..]);
            }
            let len = Some(seek(fd, 0, libc::SEEK_CUR)).filter(|len| *len < MAX_SNAPSHOT_OUTPUT_BYTES)? as usize;
            let bytes = pool.allocate_uninit::<u8>(len + 1);
            // SAFETY: the room that was just taken. One more byte shows whether the offset is the end of the file.
            unsafe {
                (sys!(libc::SYS_pread64, fd, bytes, len + 1, 0i64) == len as isize)
                    .then(|| core::slice::from_raw_parts(bytes, len))
            }
        };
        Some(StdioSnapshot {
            outputs: [read(1)?, read(2)?],
            input_offset: seek(0, 0, libc::SEEK_CUR),
        })
    }

    pub fn restore_stdio(&mut self, files: &StdioSnapshot) {
        self.has_external_effects = false;
        if core::mem::take(&mut self.is_event_used) {
            // SAFETY: a buffer of that size.
            unsafe { sys!(libc::SYS_read, self.signal_eventfd, [0u64].as_mut_ptr(), 8usize) };
        }
        let directory = self.output_directory;
        if let Some(input) = self.stdin_path.filter(|_| core::mem::take(&mut self.must_reopen_stdio)) {
            let is_open = open_as(0, input, b"", libc::O_RDONLY)
                && open_as(1, directory, b"/stdout\0", libc::O_RDWR)
                && open_as(2, directory, b"/stderr\0", libc::O_RDWR);
            if !is_open {
                abandon_run();
            }
            self.is_stdio_dirty = [true; STANDARD_FD_COUNT];
        }
        if self.is_stdio_dirty[0] || files.input_offset > 0 {
            self.is_stdio_dirty[0] = seek(0, files.input_offset, libc::SEEK_SET) > 0;
        }
        for (fd, output) in (1..).zip(files.outputs) {
            // SAFETY: a standard descriptor, and readable bytes.
            unsafe {
                let was_used = core::mem::replace(&mut self.is_stdio_dirty[fd], !output.is_empty());
                // The tool gives a checkpoint's outputs the contents of its start-up, but cannot move their offsets.
                if was_used && self.stdin_path.is_some() {
                    sys!(libc::SYS_ftruncate, fd, 0i64);
                }
                if was_used || self.stdin_path.is_none() {
                    seek(fd, 0, libc::SEEK_SET);
                }
                if !output.is_empty()
                    && sys!(libc::SYS_write, fd, output.as_ptr(), output.len()) != output.len() as isize
                {
                    abandon_run();
                }
            }
        }
    }
}
