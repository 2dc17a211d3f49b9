//! Decides how each system call is handled in an in-place run. A call that is not listed abandons the run, which is then redone in a fork.
#![allow(non_upper_case_globals)]

use super::EmulationLayer;
use super::control::{RunExitReason, abandon_run, control_block, exit_to_driver};
use super::entry::SignalHandlerArgs;
use super::fibers::CloneArguments;
use crate::base::sys::{getpid, syscall6};
use libc::*;

pub struct InterceptedSyscall<'a> {
    pub arguments: [usize; 6],
    pub caller: SyscallOrigin<'a>,
    pub stack_pointer: u64,
}

/// The route by which a system call has reached the emulation layer.
pub enum SyscallOrigin<'a> {
    Runtime,
    Shortcut,
    Signal(SignalHandlerArgs<'a>),
}

/// Passes a call on to the kernel.
pub(super) unsafe fn forward_to_kernel(number: i64, [a, b, c, d, e, f]: [usize; 6]) -> isize {
    // SAFETY: the caller's promise.
    unsafe { syscall6(number as usize, a, b, c, d, e, f) }
}

impl EmulationLayer {
    /// Emulates a system call or passes it on to the kernel, and returns its result.
    ///
    /// # Safety
    /// The arguments must be valid for the system call.
    pub(super) unsafe fn emulate_syscall(&mut self, number: i64, call: InterceptedSyscall<'_>) -> isize {
        // SAFETY: the layer is entered.
        unsafe { control_block() }.syscall_number = number as u32;
        let (arguments, is_from_library) = (call.arguments, !matches!(call.caller, SyscallOrigin::Runtime));
        // SAFETY: the caller's promise.
        unsafe {
            let result = match number {
                SYS_mmap | SYS_munmap | SYS_mprotect | SYS_mremap | SYS_madvise | SYS_brk => {
                    return self
                        .address_space
                        .emulate_mapping_syscall(number, arguments, is_from_library)
                        .unwrap_or_else(|| forward_to_kernel(number, arguments));
                }
                _ => self.emulate_thread_syscall(number, call),
            };
            let result = result.or_else(|| self.emulate_descriptor_syscall(number, arguments));
            let result = result.or_else(|| self.emulate_path_syscall(number, arguments));
            let result = result.or_else(|| self.emulate_process_syscall(number, arguments));
            // The runtime probes addresses in this way, and Rust's library probes the kernel.
            let is_probe = number == SYS_process_vm_readv || number == SYS_statx && arguments[1] == 0;
            if result == Some(-(EFAULT as isize)) && !is_probe {
                self.abandon_run_if_argv_hidden();
            }
            result.unwrap_or_else(|| abandon_run())
        }
    }

    /// Abandons the in-place run if it may have used a pointer to a command-line argument that was hidden behind an unmapped address.
    pub(super) fn abandon_run_if_argv_hidden(&mut self) {
        if self.had_hidden_arguments {
            self.lacks_arguments = true;
            abandon_run();
        }
    }

    unsafe fn emulate_thread_syscall(&mut self, number: i64, call: InterceptedSyscall<'_>) -> Option<isize> {
        let InterceptedSyscall {
            arguments,
            caller,
            stack_pointer,
        } = call;
        let trap = if let SyscallOrigin::Signal(trap) = caller {
            Some(trap)
        } else {
            None
        };
        let [a, b, c, d, e, _] = arguments;
        let running = self.fibers.running_fiber();
        // SAFETY: the arguments have these types.
        Some(unsafe {
            match (number, a as i32) {
                (SYS_getpid, _) => self.pid as isize,
                (SYS_gettid, _) => running.tid as isize,
                (SYS_set_robust_list | SYS_sched_yield, _) => 0,
                (SYS_rt_sigprocmask, SIG_BLOCK | SIG_UNBLOCK | SIG_SETMASK) => {
                    self.emulate_sigprocmask(a as i32, b as _, c as _)
                }
                (SYS_rt_sigprocmask, _) if b != 0 => forward_to_kernel(number, arguments),
                (SYS_rt_sigaction, signal) => self.signal_actions.emulate_sigaction(signal, b as _, c as _),
                (SYS_rt_sigpending, _) if running.pending_signals == 0 => forward_to_kernel(number, arguments),
                (SYS_sigaltstack, _) => self.emulate_sigaltstack(a as _, b as _, stack_pointer),
                (SYS_rt_sigreturn, _) => self.emulate_sigreturn(trap?),
                (SYS_tgkill, process) if process == self.pid => {
                    let mut trap = trap;
                    trap.iter_mut()
                        .for_each(|trap| trap.context.uc_mcontext.gregs[REG_RAX as usize] = 0);
                    self.emulate_tgkill(b as i32, c as i32, trap)
                }
                (SYS_exit, status) => self.emulate_thread_exit(status),
                (SYS_exit_group, status) => exit_to_driver(RunExitReason::Ended((status & 255) << 8)),
                // Containers refuse this call, and the C library then gives its threads another bottom frame.
                (SYS_clone3, _) if self.clone3_error != -(EINVAL as isize) => self.clone3_error,
                (SYS_clone | SYS_clone3, _) => {
                    let fields = match number {
                        SYS_clone3 => *(a as *const [usize; 8]),
                        _ => [a, 0, d, c, 0, b, 0, e],
                    };
                    let new = CloneArguments {
                        flags: fields[0] as u64,
                        clear_tid_address: fields[2] as _,
                        parent_tid_address: fields[3] as _,
                        stack_top: (fields[5] + fields[6]) as u64,
                        thread_pointer: fields[7] as u64,
                    };
                    self.fibers.emulate_clone(&new, &trap?)
                }
                // Only the scheduler makes threads wait.
                (SYS_futex, _) => match b as i32 & FUTEX_CMD_MASK {
                    FUTEX_WAKE | FUTEX_WAKE_BITSET => 0,
                    FUTEX_WAIT | FUTEX_WAIT_BITSET if *(a as *const u32) != c as u32 => -(EAGAIN as isize),
                    _ => return None,
                },
                (SYS_prctl, PR_GET_TID_ADDRESS) if !running.clear_tid_address.is_null() => {
                    *(b as *mut *mut i32) = running.clear_tid_address;
                    0
                }
                (SYS_prctl, PR_GET_NAME) => {
                    *(b as *mut [u8; 16]) = running.name;
                    0
                }
                (SYS_prctl, PR_SET_NAME) => {
                    let name = (0..15)
                        .map(|at| *(b as *const u8).add(at))
                        .take_while(|byte| *byte != 0);
                    running.name = [0; 16];
                    running.name.iter_mut().zip(name).for_each(|(own, byte)| *own = byte);
                    0
                }
                // No thread can change these, so all have those of the worker.
                (SYS_sched_getaffinity | SYS_sched_getparam | SYS_sched_getscheduler, id) => {
                    let is_own = id == 0 || id == running.tid || self.fibers.has_live_thread(id);
                    is_own.then(|| forward_to_kernel(number, [0, b, c, 0, 0, 0]))?
                }
                // Thread pools often set the policy that their threads have already.
                (SYS_sched_setscheduler, id) if b as i32 == SCHED_OTHER && c != 0 && *(c as *const i32) == 0 => {
                    let is_own = id == 0 || id == running.tid || self.fibers.has_live_thread(id);
                    (is_own && forward_to_kernel(SYS_sched_getscheduler, [0; 6]) == SCHED_OTHER as isize)
                        .then_some(0)?
                }
                _ => return None,
            }
        })
    }

    unsafe fn emulate_descriptor_syscall(&mut self, number: i64, arguments: [usize; 6]) -> Option<isize> {
        let [a, b, _, d, ..] = arguments;
        // SAFETY: the caller's promise.
        let (fd, descriptors, call) = (a as i32, &mut self.descriptors, || unsafe {
            forward_to_kernel(number, arguments)
        });
        let request = if matches!(number, SYS_fcntl | SYS_ioctl) {
            b as u32
        } else {
            0
        };
        let duplicates = number == SYS_fcntl && matches!(request as i32, F_DUPFD | F_DUPFD_CLOEXEC);
        // The runtime asks this of every descriptor to find the run's connections.
        if (number == SYS_getsockopt || u64::from(request) == TIOCOUTQ) && descriptors.is_hidden_from_run(fd) {
            return Some(-(EBADF as isize));
        }
        let is_undone = match number {
            SYS_close => match descriptors.try_emulate_close(fd) {
                Some(result) => return Some(result),
                None => false,
            },
            SYS_eventfd2 | SYS_epoll_create | SYS_epoll_create1 | SYS_timerfd_create | SYS_memfd_create
            | SYS_inotify_init | SYS_inotify_init1 => {
                return Some(descriptors.track_new_fd(call()));
            }
            SYS_socket | SYS_accept | SYS_accept4 => {
                descriptors.has_external_effects = true;
                return Some(descriptors.track_new_fd(call()));
            }
            SYS_pipe | SYS_pipe2 | SYS_socketpair => {
                let (result, pair) = (call(), if number == SYS_socketpair { d } else { a });
                if result == 0 {
                    // SAFETY: the kernel has just written them.
                    unsafe { *(pair as *const [i32; 2]) }
                        .iter()
                        .for_each(|fd| _ = descriptors.track_new_fd(*fd as isize));
                }
                return Some(result);
            }
            SYS_dup => descriptors.note_fd_change(fd),
            SYS_dup2 | SYS_dup3 => descriptors.note_fd_change(fd) & descriptors.note_fd_change(b as i32),
            SYS_fcntl if matches!(request as i32, F_GETFD | F_GETFL) => true,
            SYS_fcntl if duplicates || matches!(request as i32, F_SETFD | F_SETFL | F_GETLK..=F_SETLKW) => {
                descriptors.note_fd_change(fd)
            }
            SYS_fcntl if matches!(request as i32, F_SETPIPE_SZ | F_GETPIPE_SZ | F_OFD_GETLK..=F_OFD_SETLKW) => {
                descriptors.note_fd_change(fd)
            }
            SYS_ioctl
                if [
                    TCGETS,
                    TCGETS2,
                    TIOCGWINSZ,
                    FIONREAD,
                    TIOCOUTQ,
                    crate::base::maps::PROCMAP_QUERY,
                ]
                .contains(&request.into()) =>
            {
                true
            }
            SYS_ioctl if [FIONBIO, FIOCLEX].contains(&request.into()) => descriptors.note_fd_change(fd),
            SYS_flock | SYS_inotify_rm_watch => descriptors.note_fd_change(fd),
            SYS_fstat | SYS_fstatfs | SYS_poll | SYS_ppoll | SYS_select | SYS_pselect6 => return Some(call()),
            SYS_read | SYS_readv | SYS_pread64 | SYS_preadv | SYS_lseek | SYS_getdents64 | SYS_fadvise64 => true,
            SYS_write | SYS_writev | SYS_pwrite64 | SYS_pwritev | SYS_ftruncate | SYS_fallocate | SYS_fsync
            | SYS_fdatasync => true,
            SYS_epoll_ctl | SYS_epoll_wait | SYS_epoll_pwait | SYS_timerfd_settime | SYS_timerfd_gettime => true,
            SYS_sendto | SYS_recvfrom | SYS_shutdown | SYS_getsockopt | SYS_setsockopt | SYS_getsockname
            | SYS_getpeername => true,
            // SAFETY: the call's own address. A socket that has a path is a file.
            SYS_bind if unsafe { *(b as *const u16) == AF_UNIX as u16 && *(b as *const u8).add(2) != 0 } => {
                return None;
            }
            SYS_bind | SYS_listen | SYS_connect | SYS_fchmod | SYS_fchown => {
                descriptors.has_external_effects = true;
                true
            }
            // These can pass descriptors, or use two.
            SYS_sendmsg | SYS_recvmsg | SYS_sendmmsg | SYS_recvmmsg | SYS_sendfile | SYS_splice | SYS_tee
            | SYS_copy_file_range => false,
            _ => return None,
        };
        descriptors.note_fd_use(fd);
        let mut result = call();
        if duplicates || matches!(number, SYS_dup | SYS_dup2 | SYS_dup3) {
            result = descriptors.track_new_fd(result);
        }
        // The worker ignores this signal.
        if result == -(EPIPE as isize) && !self.signal_actions.is_signal_ignored(SIGPIPE) {
            abandon_run();
        }
        if !is_undone {
            self.address_space.give_up_restoring();
        }
        Some(result)
    }

    unsafe fn emulate_process_syscall(&mut self, number: i64, mut arguments: [usize; 6]) -> Option<isize> {
        let [a, b, c, ..] = arguments;
        match number {
            SYS_getuid | SYS_geteuid | SYS_getgid | SYS_getegid | SYS_getresuid | SYS_getresgid | SYS_getgroups => {}
            SYS_getppid | SYS_getpgrp | SYS_getcwd | SYS_uname | SYS_sysinfo | SYS_getrlimit | SYS_getrandom
            | SYS_getcpu => {}
            SYS_gettimeofday | SYS_time | SYS_times | SYS_getrusage | SYS_nanosleep | SYS_msync => {}
            SYS_sched_get_priority_min | SYS_sched_get_priority_max | SYS_get_mempolicy => {}
            // Other clocks belong to a thread or a process.
            SYS_clock_gettime | SYS_clock_getres | SYS_clock_nanosleep if a as i32 >= 0 => {}
            // SAFETY: the new value of a timer, which is only being stopped.
            SYS_setitimer if b != 0 && unsafe { *(b as *const [u64; 4]) } == [0; 4] => {}
            SYS_personality if a as u32 == u32::MAX => {}
            SYS_prlimit64 if a == 0 && c == 0 => {}
            SYS_process_vm_readv if [self.pid, self.fibers.running_fiber().tid].contains(&(a as i32)) => {
                arguments[0] = getpid() as usize
            }
            SYS_prlimit64 if a == 0 => self.address_space.give_up_restoring(),
            SYS_chdir | SYS_fchdir => self.descriptors.has_changed_cwd = true,
            SYS_umask | SYS_setrlimit | SYS_membarrier => self.address_space.give_up_restoring(),
            _ => return None,
        }
        // SAFETY: the caller's promise.
        Some(unsafe { forward_to_kernel(number, arguments) })
    }
}
