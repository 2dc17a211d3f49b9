//! System calls by number, as `syscall` makes them: those that block or that the model keeps state of go the way of
//! the library's function of the same name. All others go to the kernel.

use super::{
    children, clocks, closing, exec, exits, file_locks, files, fork, kernel_aio, made, masks, poll, read_write,
    signal_calls, signal_waits, sleep, sockets, timers,
};
use crate::base::frames::Frame;
use crate::base::sys::sys;
use crate::base::{not_modelled, processor};
use crate::sched::running::me;
use core::ffi::c_void;
use libc::{c_char, c_int, c_long};

/// `libc` lacks this number.
const IO_PGETEVENTS: c_long = 333;

/// The result, with `errno` set, of a call that is modelled.
///
/// # Safety
/// As the kernel's call with this number and these arguments.
pub unsafe fn modelled(number: c_long, arguments: [usize; 6]) -> Option<isize> {
    let [a, b, c, d, e, f] = arguments;
    let (fd, at) = (a as c_int, b as *mut c_void);
    crate::os::usage::system_call(number, arguments);
    // SAFETY: the caller's arguments, which have these types for these numbers.
    Some(unsafe {
        match number {
            libc::SYS_read => read_write::read(fd, at, c),
            libc::SYS_write => read_write::write(fd, at, c),
            libc::SYS_readv => read_write::readv(fd, at.cast(), c as c_int),
            libc::SYS_writev => read_write::writev(fd, at.cast(), c as c_int),
            libc::SYS_close => files::close(fd) as isize,
            libc::SYS_eventfd2 => made::eventfd(a as u32, b as c_int) as isize,
            libc::SYS_pipe => made::pipe(a as *mut c_int) as isize,
            libc::SYS_pipe2 => made::pipe2(a as *mut c_int, b as c_int) as isize,
            libc::SYS_socketpair => made::socketpair(fd, b as c_int, c as c_int, d as *mut c_int) as isize,
            libc::SYS_epoll_create1 => made::epoll_create1(fd) as isize,
            libc::SYS_inotify_init1 => made::inotify_init1(fd) as isize,
            libc::SYS_epoll_ctl => poll::epoll_ctl(fd, b as c_int, c as c_int, d as _) as isize,
            libc::SYS_dup => made::dup(fd) as isize,
            libc::SYS_dup2 => closing::dup2(fd, b as c_int) as isize,
            libc::SYS_dup3 => closing::dup3(fd, b as c_int, c as c_int) as isize,
            libc::SYS_recvfrom => sockets::recvfrom(fd, at, c, d as c_int, e as *mut c_void, f as *mut u32),
            libc::SYS_sendto => sockets::sendto(fd, at, c, d as c_int, e as *const c_void, f as u32),
            libc::SYS_recvmsg => sockets::recvmsg(fd, at, c as c_int),
            libc::SYS_sendmsg => sockets::sendmsg(fd, at, c as c_int),
            libc::SYS_accept => sockets::accept(fd, at, c as *mut u32) as isize,
            libc::SYS_accept4 => sockets::accept4(fd, at, c as *mut u32, d as c_int) as isize,
            libc::SYS_connect => sockets::connect(fd, at, c as u32) as isize,
            libc::SYS_poll => poll::poll(a as *mut libc::pollfd, b as u64, c as c_int) as isize,
            libc::SYS_ppoll => poll::ppoll(a as *mut libc::pollfd, b as u64, c as *const _, d as *const u64) as isize,
            libc::SYS_select => poll::select(fd, b as *mut u64, c as *mut u64, d as *mut u64, e as *const _) as isize,
            libc::SYS_epoll_wait => poll::epoll_wait(fd, at.cast(), c as c_int, d as c_int) as isize,
            libc::SYS_epoll_pwait => poll::epoll_pwait(fd, at.cast(), c as c_int, d as c_int, e as *const u64) as isize,
            libc::SYS_epoll_pwait2 => {
                poll::epoll_pwait2(fd, at.cast(), c as c_int, d as *const _, e as *const u64) as isize
            }
            libc::SYS_pselect6 => {
                // The mask and its size, or nothing.
                let mask = (f as *const *const u64)
                    .as_ref()
                    .map_or(core::ptr::null(), |mask| *mask);
                poll::pselect(fd, b as *mut u64, c as *mut u64, d as *mut u64, e as *const _, mask) as isize
            }
            libc::SYS_nanosleep => sleep::nanosleep(a as *const _, b as *mut _) as isize,
            libc::SYS_clock_nanosleep => {
                let error = sleep::clock_nanosleep(fd, b as c_int, c as *const _, d as *mut _);
                if error == 0 {
                    0
                } else {
                    crate::base::sys::fail(error) as isize
                }
            }
            libc::SYS_clock_gettime => clocks::clock_gettime(fd, b as *mut _) as isize,
            libc::SYS_timerfd_create => timers::timerfd_create(fd, b as c_int) as isize,
            libc::SYS_timerfd_settime => timers::timerfd_settime(fd, b as c_int, c as *const _, d as *mut _) as isize,
            libc::SYS_timerfd_gettime => timers::timerfd_gettime(fd, b as *mut _) as isize,
            libc::SYS_signalfd4 => signal_waits::signalfd(fd, b as *const u64, d as c_int) as isize,
            libc::SYS_wait4 => children::wait4(fd, b as *mut c_int, c as c_int, d as *mut c_void) as isize,
            libc::SYS_pidfd_open => children::pidfd_open(fd, b as u32) as isize,
            libc::SYS_flock => file_locks::flock(fd, b as c_int) as isize,
            libc::SYS_execve => exec::execve(a as *const c_char, b as *const _, c as *const _) as isize,
            libc::SYS_execveat => {
                exec::execveat(fd, b as *const c_char, c as *const _, d as *const _, e as c_int) as isize
            }
            libc::SYS_fork | libc::SYS_vfork => fork::without_handlers(|| copy(libc::SYS_fork, [0; 5])) as isize,
            libc::SYS_clone if a & libc::CLONE_VM as usize == 0 && b == 0 => {
                fork::without_handlers(|| copy(number, [a, b, c, d, e])) as isize
            }
            libc::SYS_clone3
                if (a as *const [u64; 7])
                    .as_ref()
                    .is_some_and(|c| c[0] & libc::CLONE_VM as u64 == 0 && c[5] == 0) =>
            {
                fork::without_handlers(|| copy(number, [a, b, 0, 0, 0])) as isize
            }
            libc::SYS_sched_getaffinity | libc::SYS_sched_setaffinity => return processors(number, fd, b, c),
            libc::SYS_kill => signal_calls::kill(fd, b as c_int) as isize,
            libc::SYS_tgkill => signal_calls::tgkill(fd, b as c_int, c as c_int) as isize,
            libc::SYS_tkill => signal_calls::tgkill(crate::base::sys::getpid(), fd, b as c_int) as isize,
            libc::SYS_rt_sigprocmask => masks::sigprocmask(fd, b as *const u64, c as *mut u64) as isize,
            libc::SYS_fcntl => file_locks::fcntl(fd, b as c_int, c) as isize,
            libc::SYS_shutdown => sockets::shutdown(fd, b as c_int) as isize,
            libc::SYS_sendfile => read_write::sendfile(fd, b as c_int, c as *mut i64, d),
            libc::SYS_splice => read_write::splice(fd, b as *mut i64, c as c_int, d as *mut i64, e, f as u32),
            libc::SYS_io_uring_setup => {
                // What completes there is read from memory that the kernel shares.
                crate::direct::unordered::stop("io_uring_setup");
                crate::os::inside::unseen_code();
                not_modelled::not_modelled("io_uring_setup");
                return None;
            }
            libc::SYS_io_setup => {
                crate::os::inside::unseen_code();
                return None;
            }
            libc::SYS_io_submit => kernel_aio::submit(me()?, a, b, c),
            libc::SYS_io_getevents => kernel_aio::get_events(me()?, arguments),
            // Its last argument points to a signal mask and its size.
            IO_PGETEVENTS if (f as *const usize).as_ref().is_none_or(|mask| *mask == 0) => {
                kernel_aio::get_events(me()?, arguments)
            }
            libc::SYS_arch_prctl => {
                if me().is_some() {
                    super::segments::refuse_gs(fd);
                }
                return None;
            }
            libc::SYS_membarrier | libc::SYS_mprotect => {
                crate::detect::weak::barrier();
                return None;
            }
            libc::SYS_exit_group => exits::_exit(fd),
            _ => return None,
        }
    })
}

/// Makes a child as the kernel does.
unsafe fn copy(number: c_long, arguments: [usize; 5]) -> c_int {
    let [a, b, c, d, e] = arguments;
    // SAFETY: the caller's arguments; the child has memory of its own, this frame among it.
    crate::base::sys::c_result(unsafe { sys!(number, a, b, c, d, e) }) as c_int
}

/// The kernel's calls about processors: the one that asks returns how many bytes it wrote.
unsafe fn processors(number: c_long, thread: c_int, size: usize, mask: usize) -> Option<isize> {
    if number == libc::SYS_sched_setaffinity {
        processor::release();
        return None;
    }
    // SAFETY: the caller's arguments; what succeeds had a mask of so many bytes.
    unsafe {
        let result = sys!(number, thread, size, mask);
        if result > 0 {
            super::processors::tell(thread, mask as *mut u8, result as usize);
        }
        Some(crate::base::sys::c_result(result))
    }
}

/// A `syscall` instruction of inline assembly, which the pass has replaced. It returns an error as the kernel does.
#[unsafe(no_mangle)]
unsafe extern "C" fn dh_system_call(
    number: usize,
    a: usize,
    b: usize,
    c: usize,
    d: usize,
    e: usize,
    f: usize,
) -> isize {
    // SAFETY: the program's system call.
    unsafe {
        if !crate::sched::running::running() && !crate::os::invocation::is_recorded() {
            return crate::base::sys::syscall6(number, a, b, c, d, e, f);
        }
        by_instruction(crate::base::frames::frame!(), number, [a, b, c, d, e, f])
    }
}

/// Does what `syscall` does when it is called from this frame, but returns an error as the kernel does.
///
/// # Safety
/// As the kernel's call with this number and these arguments.
pub unsafe fn by_instruction(frame: Frame, number: usize, arguments: [usize; 6]) -> isize {
    // SAFETY: the calling thread's own `errno`, and the caller's system call.
    unsafe {
        let errno = libc::__errno_location();
        let before = *errno;
        let result = super::futex::system_call(frame, number, arguments);
        let error = core::mem::replace(&mut *errno, before);
        if result == -1 { -(error as isize) } else { result }
    }
}
