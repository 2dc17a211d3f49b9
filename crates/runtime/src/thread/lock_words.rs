//! Reads the fields of synchronisation objects that decide whether a waiting thread can continue.
//!
//! Offsets and flags are those of the intercepted functions, which keep their state in glibc's fields.

use crate::base::sys;
use crate::thread::table;
use crate::thread::wait::{Wait, word};
use core::sync::atomic::Ordering::Relaxed;
use deadheat_model::ThreadId;

/// The number of low bits of a shared lock's owner word that hold the thread's number plus one. The process id lies above, below the sign
/// bit.
const OWNER_WORD_THREAD_BITS: u32 = 10;
/// The limits for thread numbers and process ids in a shared lock's owner word. Beyond them, two owners could be taken for one.
const MAX_THREAD_IN_OWNER_WORD: i32 = (1 << OWNER_WORD_THREAD_BITS) - 1;
const MAX_PID_IN_OWNER_WORD: i32 = (1 << (31 - OWNER_WORD_THREAD_BITS)) - 1;

/// The value that marks a lock as owned by this thread. If processes share the lock, it includes the process id.
pub fn word_of(thread: ThreadId, shared: bool) -> i32 {
    let own = thread.0 as i32 + 1;
    if !shared {
        return own;
    }
    let process = sys::getpid();
    if own >= MAX_THREAD_IN_OWNER_WORD || process >= MAX_PID_IN_OWNER_WORD {
        crate::base::not_modelled::not_modelled(
            "a lock that processes share, in a thread or process of too high a number",
        );
    }
    (process & MAX_PID_IN_OWNER_WORD) << OWNER_WORD_THREAD_BITS | own & MAX_THREAD_IN_OWNER_WORD
}

/// Whether the process named by this owner word of a process-shared lock has ended.
pub fn owner_is_gone(owner: i32) -> bool {
    let pid = owner >> OWNER_WORD_THREAD_BITS;
    if pid <= 0 || pid == sys::getpid() || sys::getpid() > MAX_PID_IN_OWNER_WORD {
        return false;
    }
    // Until its parent waits for it, a process that has ended is a zombie.
    let path = alloc::format!("/proc/{pid}/stat\0");
    let mut text = [0u8; 256];
    // SAFETY: a path with its end and a buffer of ours.
    let got = unsafe {
        let fd = sys::sys!(libc::SYS_open, path.as_ptr(), libc::O_RDONLY | libc::O_CLOEXEC, 0i32) as i32;
        if fd < 0 {
            return sys::sys!(libc::SYS_kill, pid, 0i32) == -(libc::ESRCH as isize);
        }
        let got = sys::sys!(libc::SYS_read, fd, text.as_mut_ptr(), text.len());
        sys::sys!(libc::SYS_close, fd);
        got
    };
    // The state follows the name, which stands in brackets.
    let text = &text[..got.max(0) as usize];
    let state = text.iter().rposition(|b| *b == b')').and_then(|at| text.get(at + 2));
    matches!(state, Some(b'Z' | b'X'))
}

/// The number of signals that a shared condition variable got while no thread of the signalling process waited. All waiters in other
/// processes wake when it changes: spurious wake-ups are allowed, and this way no wake-up is lost.
pub fn signals(condition: u64) -> i32 {
    // SAFETY: a live condition variable; the C library's own counter lies there.
    unsafe { word(condition) }.load(Relaxed)
}

pub const RUNNING: i32 = 1;

/// Whether no initialiser is running for the once control at address `a`.
pub unsafe fn settled(a: u64) -> bool {
    // SAFETY: a live once control.
    unsafe { word(a) }.load(Relaxed) & 3 != RUNNING
}

pub const WRITER: u64 = 4;

/// The offset of the field in a `pthread_rwlock_t` that says whether processes share the lock.
pub const SHARED_AT: u64 = 28;

const RWLOCK_KIND_OFFSET: u64 = 48;
const RWLOCK_KIND_PREFER_WRITERS: i32 = 2;

/// Whether a reader can now acquire the read-write lock at address `a`.
pub unsafe fn readable(a: u64) -> bool {
    // SAFETY: a live lock.
    unsafe {
        let prefers_writers = word(a + RWLOCK_KIND_OFFSET).load(Relaxed) & 0xff == RWLOCK_KIND_PREFER_WRITERS;
        word(a + WRITER).load(Relaxed) == 0
            && !(prefers_writers && table::threads().any(|t| t.wait.get() == Wait::WriteLock(a)))
    }
}

/// Whether a writer can now acquire the read-write lock at address `a`.
pub unsafe fn writable(a: u64) -> bool {
    // SAFETY: a live lock.
    unsafe { word(a).load(Relaxed) == 0 && word(a + WRITER).load(Relaxed) == 0 }
}

pub const OWNER: u64 = 8;
pub const KIND: u64 = 16;
pub const ROBUST: i32 = 16;
pub const SHARED: i32 = 128;

/// Whether the robust mutex at `a`, which processes share, is held by a process that has ended. Asks the kernel.
///
/// # Safety
/// A live mutex.
pub unsafe fn owner_died(a: u64) -> bool {
    const ROBUST_AND_SHARED: i32 = ROBUST | SHARED;
    // SAFETY: fields of a live mutex.
    unsafe {
        word(a + KIND).load(Relaxed) & ROBUST_AND_SHARED == ROBUST_AND_SHARED
            && owner_is_gone(word(a + OWNER).load(Relaxed))
    }
}
