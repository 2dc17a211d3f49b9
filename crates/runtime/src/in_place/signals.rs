//! Emulates signal actions, masks and stacks for in-place runs, and delivers faults and the signals that a thread sends to itself.
//!
//! The scheduler delivers all other signals itself, so none is ever pending here.

use super::EmulationLayer;
use super::control::{RunExitReason, abandon_run, exit_to_driver};
use super::entry::{SignalHandlerArgs, dh_handler_returns, dh_signal_return};
use super::fibers::{Fiber, NO_SIGNAL_STACK};
use crate::base::sys::{IS_EMULATED, sys};
use core::sync::atomic::Ordering::Relaxed;

const SIGNAL_COUNT: usize = 64;
const STACK_RED_ZONE_BYTES: u64 = 128;
const UNBLOCKABLE_SIGNALS_MASK: u64 = signal_mask_bit(libc::SIGKILL) | signal_mask_bit(libc::SIGSTOP);

/// The offset, within the vector register state of a signal frame, at which the kernel stores the size of that state.
const XSAVE_SIZE_FIELD_OFFSET: usize = 468;

const fn signal_mask_bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

/// The kernel's `struct sigaction`.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct KernelSigaction {
    handler: usize,
    flags: u64,
    restorer: usize,
    mask: u64,
}

#[derive(Clone, Copy)]
pub struct SignalActionTable([KernelSigaction; SIGNAL_COUNT]);

impl SignalActionTable {
    /// Initialises the table with the signal actions that are installed in the kernel.
    pub fn load_from_kernel(&mut self) {
        for (signal, action) in (1..).zip(&mut self.0) {
            // SAFETY: the kernel fills a structure of its own layout.
            unsafe {
                sys!(
                    libc::SYS_rt_sigaction,
                    signal as usize,
                    0usize,
                    &raw mut *action,
                    8usize
                )
            };
        }
    }

    fn action_mut(&mut self, signal: i32) -> &mut KernelSigaction {
        self.0
            .get_mut((signal as usize).wrapping_sub(1))
            .unwrap_or_else(|| abandon_run())
    }

    pub fn is_signal_ignored(&mut self, signal: i32) -> bool {
        self.action_mut(signal).handler == libc::SIG_IGN
    }

    /// Emulates `rt_sigaction`.
    ///
    /// # Safety
    /// As the system call.
    pub unsafe fn emulate_sigaction(
        &mut self,
        signal: i32,
        new: *const KernelSigaction,
        old: *mut KernelSigaction,
    ) -> isize {
        if !(1..=SIGNAL_COUNT as i32).contains(&signal)
            || !new.is_null() && signal_mask_bit(signal) & UNBLOCKABLE_SIGNALS_MASK != 0
        {
            return -(libc::EINVAL as isize);
        }
        // SAFETY: the caller's promise.
        unsafe { report_old_and_set_new(self.action_mut(signal), new.as_ref().copied(), old) }
    }
}

/// Writes the current value to `old` unless that is null, and then replaces the current value with `new`, if given.
unsafe fn report_old_and_set_new<T: Copy>(present: &mut T, new: Option<T>, old: *mut T) -> isize {
    if !old.is_null() {
        // SAFETY: the caller's pointer.
        unsafe { old.write_unaligned(*present) };
    }
    *present = new.unwrap_or(*present);
    0
}

fn stack_contains(stack: &libc::stack_t, pointer: u64) -> bool {
    pointer.wrapping_sub(stack.ss_sp as u64) < stack.ss_size as u64
}

/// A pointer to the signal mask that is saved in a signal handler's context.
fn saved_signal_mask_ptr(context: *mut libc::ucontext_t) -> *mut u64 {
    context
        .wrapping_byte_add(core::mem::offset_of!(libc::ucontext_t, uc_sigmask))
        .cast()
}

impl EmulationLayer {
    /// Emulates `rt_sigprocmask`.
    ///
    /// # Safety
    /// As the system call.
    pub(super) unsafe fn emulate_sigprocmask(&mut self, how: i32, set: *const u64, old: *mut u64) -> isize {
        let Fiber {
            signal_mask: mask,
            pending_signals: pending,
            ..
        } = self.fibers.running_fiber();
        // SAFETY: the caller's promise.
        unsafe {
            let new = (!set.is_null()).then(|| set.read_unaligned()).map(|set| match how {
                libc::SIG_BLOCK => *mask | set,
                libc::SIG_UNBLOCK => *mask & !set,
                _ => set,
            });
            if new.is_some_and(|new| *pending & !new != 0) {
                abandon_run();
            }
            report_old_and_set_new(mask, new.map(|new| new & !UNBLOCKABLE_SIGNALS_MASK), old)
        }
    }

    /// Emulates `sigaltstack`.
    ///
    /// # Safety
    /// As the system call.
    pub(super) unsafe fn emulate_sigaltstack(
        &mut self,
        new: *const libc::stack_t,
        old: *mut libc::stack_t,
        pointer: u64,
    ) -> isize {
        let mut present = self.fibers.running_fiber().signal_stack;
        if stack_contains(&present, pointer) {
            present.ss_flags = libc::SS_ONSTACK;
            if !new.is_null() {
                return -(libc::EPERM as isize);
            }
            // SAFETY: the caller's promise.
            return unsafe { report_old_and_set_new(&mut present, None, old) };
        }
        // SAFETY: the caller's promise.
        unsafe {
            let new = new.as_ref().map(|new| match new.ss_flags {
                libc::SS_DISABLE => NO_SIGNAL_STACK,
                0 if new.ss_size >= libc::MINSIGSTKSZ => *new,
                _ => abandon_run(),
            });
            report_old_and_set_new(&mut self.fibers.running_fiber().signal_stack, new, old)
        }
    }

    /// Emulates `tgkill`.
    pub(super) fn emulate_tgkill(&mut self, thread: i32, signal: i32, trap: Option<SignalHandlerArgs<'_>>) -> isize {
        use libc::{SIGCHLD, SIGCONT, SIGSTOP, SIGTTOU, SIGURG, SIGWINCH};
        // Since glibc 2.41, `pthread_cancel` also sends this signal. It only ends a system call, and no other thread is in one.
        const SIGCANCEL: i32 = 32;
        if signal == 0 || signal == SIGCANCEL && thread != self.fibers.running_fiber().tid {
            return if self.fibers.has_live_thread(thread) {
                0
            } else {
                -(libc::ESRCH as isize)
            };
        }
        let (handler, running) = (
            self.signal_actions.action_mut(signal).handler,
            self.fibers.running_fiber(),
        );
        let is_blocked = running.signal_mask & signal_mask_bit(signal) != 0;
        // The kernel would queue a real-time signal.
        if thread != running.tid || is_blocked && signal > libc::SIGSYS {
            abandon_run();
        }
        if is_blocked {
            running.pending_signals |= signal_mask_bit(signal);
            return 0;
        }
        match (handler, signal, trap) {
            (libc::SIG_IGN, ..) | (libc::SIG_DFL, SIGCHLD | SIGCONT | SIGURG | SIGWINCH, _) => 0,
            (libc::SIG_DFL, SIGSTOP..=SIGTTOU, _) => abandon_run(),
            (libc::SIG_DFL, ..) => exit_to_driver(RunExitReason::Ended(signal)),
            (.., Some(trap)) => {
                // SAFETY: no arguments. The words are the start of a `siginfo_t` for a signal that was sent.
                unsafe {
                    let info = [
                        signal,
                        0,
                        libc::SI_TKILL,
                        0,
                        self.pid,
                        sys!(libc::SYS_getuid) as i32,
                        0,
                        0,
                    ];
                    (&raw mut *trap.info).cast::<[i32; 8]>().write(info);
                }
                self.enter_program_handler(signal, trap)
            }
            (.., None) => abandon_run(),
        }
    }

    /// Delivers a fault as the kernel would: calls the program's handler, or ends the run if there is none or the signal is blocked.
    pub(super) fn deliver_fault(&mut self, signal: i32, trap: SignalHandlerArgs<'_>) -> ! {
        if self.signal_actions.action_mut(signal).handler <= libc::SIG_IGN
            || self.fibers.running_fiber().signal_mask & signal_mask_bit(signal) != 0
        {
            exit_to_driver(RunExitReason::Ended(signal));
        }
        self.enter_program_handler(signal, trap)
    }

    /// Moves the kernel's signal frame to the stack that the run has chosen, and enters the run's handler there.
    fn enter_program_handler(&mut self, signal: i32, trap: SignalHandlerArgs<'_>) -> ! {
        let action = *self.signal_actions.action_mut(signal);
        if action.flags & libc::SA_RESETHAND as u32 as u64 != 0 {
            self.signal_actions.action_mut(signal).handler = libc::SIG_DFL;
        }
        let (end, fiber) = (self.call_stack.top_address(), self.fibers.running_fiber());
        let pointer = trap.context.uc_mcontext.gregs[libc::REG_RSP as usize] as u64;
        let stack = &fiber.signal_stack;
        let uses_stack = action.flags & libc::SA_ONSTACK as u64 != 0 && stack.ss_size > 0;
        let top = match uses_stack && !stack_contains(stack, pointer) {
            true => stack.ss_sp as u64 + stack.ss_size as u64,
            false => pointer.wrapping_sub(STACK_RED_ZONE_BYTES),
        };
        let (start, distance) = (&raw mut *trap.context as u64 - 8, (top & !63).wrapping_sub(end));
        let moved = |address: u64| address.wrapping_add(distance);
        if stack_contains(stack, top.wrapping_sub(1)) && !stack_contains(stack, moved(start)) {
            abandon_run();
        }
        let own = if action.flags & libc::SA_NODEFER as u64 == 0 {
            signal_mask_bit(signal)
        } else {
            0
        };
        let context = moved(start + 8) as *mut libc::ucontext_t;
        // SAFETY: the frame lies between `start` and `end`, and begins with the return address. A fault abandons the run.
        unsafe {
            core::ptr::copy_nonoverlapping(start as *const u8, moved(start) as *mut u8, (end - start) as usize);
            *(moved(start) as *mut usize) = dh_handler_returns as *const () as usize;
            (*context).uc_mcontext.fpregs = moved(trap.context.uc_mcontext.fpregs as u64) as *mut _;
            *saved_signal_mask_ptr(context) = fiber.signal_mask;
            fiber.signal_mask |= (action.mask | own) & !UNBLOCKABLE_SIGNALS_MASK;
            IS_EMULATED.store(true, Relaxed);
            core::arch::asm!(
                "mov rsp, {frame}", "jmp {handler}",
                frame = in(reg) moved(start), handler = in(reg) action.handler,
                in("rdi") signal, in("rsi") moved(&raw mut *trap.info as u64), in("rdx") context, in("rax") 0,
                options(noreturn),
            )
        }
    }

    /// Emulates `rt_sigreturn`. The kernel restores the registers, but the saved signal mask must go only to the emulated thread.
    pub(super) fn emulate_sigreturn(&mut self, trap: SignalHandlerArgs<'_>) -> ! {
        let context = trap.context.uc_mcontext.gregs[libc::REG_RSP as usize] as *mut libc::ucontext_t;
        // SAFETY: a frame that `enter_program_handler` has made.
        unsafe {
            let fiber = self.fibers.running_fiber();
            fiber.signal_mask = saved_signal_mask_ptr(context).replace(0) & !UNBLOCKABLE_SIGNALS_MASK;
            // The crash handlers of test frameworks end by raising their signal again.
            let (id, due) = (fiber.tid, fiber.pending_signals & !fiber.signal_mask);
            if due.is_power_of_two() {
                fiber.pending_signals &= !due;
                let (interrupted, own) = (&(*context).uc_mcontext, &mut trap.context.uc_mcontext);
                own.gregs = interrupted.gregs;
                let size = *own.fpregs.byte_add(XSAVE_SIZE_FIELD_OFFSET).cast::<u32>() as usize;
                core::ptr::copy_nonoverlapping(interrupted.fpregs.cast::<u8>(), own.fpregs.cast(), size);
                self.emulate_tgkill(id, due.trailing_zeros() as i32 + 1, Some(trap));
            } else if due != 0 {
                abandon_run();
            }
            IS_EMULATED.store(true, Relaxed);
            core::arch::asm!("mov rsp, {context}", "jmp {call}", context = in(reg) context, call = sym dh_signal_return, options(noreturn))
        }
    }
}
