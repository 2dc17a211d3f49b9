//! Raw system calls: the program's `syscall`, `read`, `futex` and so on are ours to interpose, so the
//! runtime never goes through them.

use core::arch::asm;
use core::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// System calls go to the layer of runs in place instead of the kernel.
pub static IS_EMULATED: AtomicBool = AtomicBool::new(false);

unsafe extern "C" {
    fn dh_emulated_call(number: usize, arguments: &[usize; 6]) -> isize;
}

/// A value that can be passed in a register.
pub trait Word: Copy {
    /// The register's contents.
    fn word(self) -> usize;
}

macro_rules! words { ($($t:ty),*) => { $(impl Word for $t { #[inline(always)] fn word(self) -> usize { self as usize } })* } }
words!(usize, isize, u64, i64, u32, i32);
impl<T> Word for *const T {
    #[inline(always)]
    fn word(self) -> usize {
        self as usize
    }
}
impl<T> Word for *mut T {
    #[inline(always)]
    fn word(self) -> usize {
        self as usize
    }
}

/// A system call; a negative result is `-errno`.
///
/// # Safety
/// As the kernel's call with this number and these arguments.
#[inline(never)]
pub unsafe fn syscall6(n: usize, a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> isize {
    if IS_EMULATED.load(Relaxed) {
        // SAFETY: the caller's promise.
        return unsafe { dh_emulated_call(n, &[a, b, c, d, e, f]) };
    }
    let result;
    // SAFETY: the kernel clobbers rcx and r11 only; what else happens is the caller's promise.
    unsafe {
        asm!("syscall", inlateout("rax") n => result, in("rdi") a, in("rsi") b, in("rdx") c, in("r10") d,
             in("r8") e, in("r9") f, lateout("rcx") _, lateout("r11") _, options(nostack));
    }
    result
}

/// `sys!(SYS_number, arguments…)`: a raw system call with up to six arguments.
macro_rules! sys {
    ($n:expr $(, $a:expr)*) => { $crate::base::sys::sys!(@ $n; $($a,)* 0usize, 0usize, 0usize, 0usize, 0usize, 0usize,) };
    (@ $n:expr; $a:expr, $b:expr, $c:expr, $d:expr, $e:expr, $f:expr, $($rest:expr,)*) => {
        $crate::base::sys::syscall6($n as usize, $crate::base::sys::Word::word($a), $crate::base::sys::Word::word($b),
            $crate::base::sys::Word::word($c), $crate::base::sys::Word::word($d), $crate::base::sys::Word::word($e),
            $crate::base::sys::Word::word($f))
    };
}
pub(crate) use sys;

/// Sets `errno`.
pub fn set_errno(error: i32) {
    // SAFETY: glibc gives each thread's errno location.
    unsafe { *libc::__errno_location() = error }
}

/// `errno`.
pub fn errno() -> i32 {
    // SAFETY: as above.
    unsafe { *libc::__errno_location() }
}

/// Fails the C way: sets `errno`, returns -1.
pub fn fail(error: i32) -> i32 {
    set_errno(error);
    -1
}

/// A system call's result the C way.
pub fn c_result(result: isize) -> isize {
    if (-4095..0).contains(&result) {
        set_errno(-result as i32);
        return -1;
    }
    result
}

/// Writes a line to standard error.
pub fn say(text: &str) {
    // SAFETY: writes readable bytes.
    unsafe {
        sys!(libc::SYS_write, 2i32, text.as_ptr(), text.len());
        sys!(libc::SYS_write, 2i32, b"\n".as_ptr(), 1usize);
    }
}

/// Ends the process at once.
pub fn exit_group(status: i32) -> ! {
    loop {
        // SAFETY: does not return.
        unsafe { sys!(libc::SYS_exit_group, status) };
    }
}

/// Kernel id of this thread.
pub fn gettid() -> i32 {
    // SAFETY: no arguments.
    unsafe { sys!(libc::SYS_gettid) as i32 }
}

/// Process id.
pub fn getpid() -> i32 {
    // SAFETY: no arguments.
    unsafe { sys!(libc::SYS_getpid) as i32 }
}

/// Opens a file, whose path has two parts and ends in NUL, under this number.
pub fn open_as(number: i32, first: &[u8], second: &[u8], flags: i32) -> bool {
    let mut path = [0u8; libc::PATH_MAX as usize];
    let Some(whole) = path.get_mut(..first.len() + second.len()) else {
        return false;
    };
    let (start, end) = whole.split_at_mut(first.len());
    start.copy_from_slice(first);
    end.copy_from_slice(second);
    // SAFETY: plain file calls on a path of ours.
    unsafe {
        let fd = sys!(libc::SYS_open, path.as_ptr(), flags | libc::O_CLOEXEC, 0i32);
        if fd < 0 {
            return false;
        }
        if fd == number as isize {
            return sys!(libc::SYS_fcntl, fd, libc::F_SETFD, 0i32) >= 0;
        }
        let made = sys!(libc::SYS_dup2, fd, number);
        sys!(libc::SYS_close, fd);
        made >= 0
    }
}

/// Contents of a file; `path` ends in NUL.
pub fn read_file(path: &[u8]) -> Option<alloc::vec::Vec<u8>> {
    // SAFETY: plain file calls on our own buffer.
    unsafe {
        let fd = sys!(libc::SYS_open, path.as_ptr(), libc::O_RDONLY | libc::O_CLOEXEC, 0i32) as i32;
        if fd < 0 {
            return None;
        }
        let size = sys!(libc::SYS_lseek, fd, 0i64, libc::SEEK_END).max(0) as usize;
        let mut bytes = alloc::vec![0u8; size];
        let mut done = 0;
        while done < size {
            let got = sys!(libc::SYS_pread64, fd, bytes.as_mut_ptr().add(done), size - done, done);
            if got <= 0 {
                break;
            }
            done += got as usize;
        }
        sys!(libc::SYS_close, fd);
        bytes.truncate(done);
        Some(bytes)
    }
}
