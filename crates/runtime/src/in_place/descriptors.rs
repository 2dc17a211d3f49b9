//! The file descriptors of a run in place. Those that it creates are closed when it ends, and the standard ones are rewound.

use super::control::abandon;
use super::pool::Pool;
use crate::base::sys::{open_as, sys};
use arrayvec::ArrayVec;

const STANDARD: usize = 3;
const MAX_CREATED: usize = 1 << 16;
/// A start-up that has written this many bytes or more to stdout or stderr gets no snapshot.
const MAX_OUTPUT: u64 = 1 << 20;

/// The state of the standard streams in a snapshot: the offset in stdin, and the contents of stdout and stderr.
#[derive(Clone, Copy, Default)]
pub struct Files {
    input_offset: u64,
    outputs: [&'static [u8]; 2],
}

#[repr(C)]
pub struct Descriptors {
    /// The emulation layer's own descriptor, which runs must not see.
    hidden: i32,
    /// The eventfd that runs use for their signals. It outlives runs, so that a snapshot can refer to it, and must be drained after use.
    pub event: i32,
    is_event_used: bool,
    /// Whether the run may have changed files or used the network.
    pub has_reached_outside: bool,
    /// Whether the run has changed its working directory.
    pub has_moved: bool,
    /// Whether a standard descriptor was closed, duplicated or changed, so that all three must be opened again.
    are_replaced: bool,
    /// Whether each of stdin, stdout and stderr may differ from a freshly opened one.
    is_used: [bool; STANDARD],
    /// The directory that holds the stdout and stderr files of the worker's runs.
    pub directory: &'static [u8],
    /// The path of the file for stdin. A worker that was forked from a checkpoint has none, and does not reopen the standard files.
    input: Option<&'static [u8]>,
    created: ArrayVec<i32, MAX_CREATED>,
}

/// Moves a descriptor to a high number that programs are unlikely to reach, and returns that number.
pub fn move_aside(fd: i32) -> i32 {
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

impl Descriptors {
    pub fn start(&mut self, hidden: i32) {
        (self.hidden, self.directory, self.input) = (hidden, &[], None);
        // SAFETY: no pointers.
        self.event =
            move_aside(unsafe { sys!(libc::SYS_eventfd2, 0i32, libc::EFD_NONBLOCK | libc::EFD_CLOEXEC) } as i32);
    }

    pub fn set_input(&mut self, input: &'static [u8]) {
        (self.input, self.are_replaced) = (Some(input), true);
    }

    /// Whether `fd` is the emulation layer's own descriptor, which runs must not see.
    pub fn is_hidden(&self, fd: i32) -> bool {
        fd == self.hidden
    }

    /// Notes that the run makes a system call on this descriptor. Abandons the run if it is the emulation layer's own.
    pub fn uses(&mut self, fd: i32) {
        if fd == self.hidden {
            abandon();
        }
        self.is_event_used |= fd == self.event;
        if let Some(is_used) = self.is_used.get_mut(fd as usize) {
            *is_used = true;
        }
    }

    /// Notes that the run changes, duplicates or replaces a descriptor. Returns whether that can be undone.
    pub fn changes(&mut self, fd: i32) -> bool {
        self.uses(fd);
        if (fd as usize) < STANDARD {
            self.are_replaced = self.input.is_some();
            return self.are_replaced;
        }
        // SAFETY: asks whether it is open.
        self.created.contains(&fd) || unsafe { sys!(libc::SYS_fcntl, fd, libc::F_GETFD) } < 0
    }

    /// Emulates `close`, unless that cannot be undone.
    pub fn close(&mut self, fd: i32) -> Option<isize> {
        if fd == self.hidden {
            return Some(-(libc::EBADF as isize));
        }
        match self.created.iter().rposition(|created| *created == fd) {
            Some(at) => _ = self.created.swap_remove(at),
            None => self.changes(fd).then_some(())?,
        }
        // SAFETY: the run's own call.
        Some(unsafe { sys!(libc::SYS_close, fd) })
    }

    /// Notes the result of a call that returns a new descriptor.
    pub fn opened(&mut self, result: isize) -> isize {
        if result >= STANDARD as isize && self.created.try_push(result as i32).is_err() {
            abandon();
        }
        result
    }

    pub fn close_created(&mut self) {
        for fd in self
            .created
            .drain(..)
            .chain(0..if self.are_replaced { STANDARD as i32 } else { 0 })
        {
            // SAFETY: a descriptor of the run that has ended.
            unsafe { sys!(libc::SYS_close, fd) };
        }
    }

    /// Saves the state of the standard streams for a snapshot. `None` if the run has other descriptors open or has effects outside its
    /// memory.
    pub fn save(&mut self, pool: &mut Pool) -> Option<Files> {
        if self.has_reached_outside
            || self.has_moved
            || self.are_replaced
            || self.is_event_used
            || !self.created.is_empty()
        {
            return None;
        }
        let mut read = |fd: usize| {
            if !self.is_used[fd] && self.input.is_some() {
                return Some(&[][..]);
            }
            let len = Some(seek(fd, 0, libc::SEEK_CUR)).filter(|len| *len < MAX_OUTPUT)? as usize;
            let bytes = pool.room::<u8>(len + 1);
            // SAFETY: the room that was just taken. One more byte shows whether the offset is the end of the file.
            unsafe {
                (sys!(libc::SYS_pread64, fd, bytes, len + 1, 0i64) == len as isize)
                    .then(|| core::slice::from_raw_parts(bytes, len))
            }
        };
        Some(Files {
            outputs: [read(1)?, read(2)?],
            input_offset: seek(0, 0, libc::SEEK_CUR),
        })
    }

    pub fn restore(&mut self, files: &Files) {
        self.has_reached_outside = false;
        if core::mem::take(&mut self.is_event_used) {
            // SAFETY: a buffer of that size.
            unsafe { sys!(libc::SYS_read, self.event, [0u64].as_mut_ptr(), 8usize) };
        }
        let directory = self.directory;
        if let Some(input) = self.input.filter(|_| core::mem::take(&mut self.are_replaced)) {
            let is_open = open_as(0, input, b"", libc::O_RDONLY)
                && open_as(1, directory, b"/stdout\0", libc::O_RDWR)
                && open_as(2, directory, b"/stderr\0", libc::O_RDWR);
            if !is_open {
                abandon();
            }
            self.is_used = [true; STANDARD];
        }
        if self.is_used[0] || files.input_offset > 0 {
            self.is_used[0] = seek(0, files.input_offset, libc::SEEK_SET) > 0;
        }
        for (fd, output) in (1..).zip(files.outputs) {
            // SAFETY: a standard descriptor, and readable bytes.
            unsafe {
                let was_used = core::mem::replace(&mut self.is_used[fd], !output.is_empty());
                // The tool gives a checkpoint's outputs the contents of its start-up, but cannot move their offsets.
                if was_used && self.input.is_some() {
                    sys!(libc::SYS_ftruncate, fd, 0i64);
                }
                if was_used || self.input.is_none() {
                    seek(fd, 0, libc::SEEK_SET);
                }
                if !output.is_empty()
                    && sys!(libc::SYS_write, fd, output.as_ptr(), output.len()) != output.len() as isize
                {
                    abandon();
                }
            }
        }
    }
}
