//! Emulates signal actions, masks and stacks for in-place runs, and delivers faults and the signals that a thread sends to itself.
//!
//! The scheduler delivers all other signals itself, so none is ever pending here.

use super::Layer;
use super::control::{Event, abandon, leave};
use super::entry::{Trap, dh_handler_returns, dh_signal_return};
use super::fibers::{Fiber, NO_SIGNAL_STACK};
use crate::base::sys::{IS_EMULATED, sys};
use core::sync::atomic::Ordering::Relaxed;

const SIGNALS: usize = 64;
const RED_ZONE: u64 = 128;
const UNBLOCKABLE: u64 = bit(libc::SIGKILL) | bit(libc::SIGSTOP);

/// The offset, within the vector register state of a signal frame, at which the kernel stores the size of that state.
const VECTORS_SIZE_AT: usize = 468;

const fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

/// The kernel's `struct sigaction`.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct Action {
    handler: usize,
    flags: u64,
    restorer: usize,
    mask: u64,
}

#[derive(Clone, Copy)]
pub struct Actions([Action; SIGNALS]);

impl Actions {
    /// Initialises the table with the signal actions that are installed in the kernel.
    pub fn start(&mut self) {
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

    fn of(&mut self, signal: i32) -> &mut Action {
        self.0
            .get_mut((signal as usize).wrapping_sub(1))
            .unwrap_or_else(|| abandon())
    }

    pub fn ignores(&mut self, signal: i32) -> bool {
        self.of(signal).handler == libc::SIG_IGN
    }

    /// Emulates `rt_sigaction`.
    ///
    /// # Safety
    /// As the system call.
    pub unsafe fn change(&mut self, signal: i32, new: *const Action, old: *mut Action) -> isize {
        if !(1..=SIGNALS as i32).contains(&signal) || !new.is_null() && bit(signal) & UNBLOCKABLE != 0 {
            return -(libc::EINVAL as isize);
        }
        // SAFETY: the caller's promise.
        unsafe { exchange(self.of(signal), new.as_ref().copied(), old) }
    }
}

/// Writes the current value to `old` unless that is null, and then replaces the current value with `new`, if given.
unsafe fn exchange<T: Copy>(present: &mut T, new: Option<T>, old: *mut T) -> isize {
    if !old.is_null() {
        // SAFETY: the caller's pointer.
        unsafe { old.write_unaligned(*present) };
    }
    *present = new.unwrap_or(*present);
    0
}

fn holds(stack: &libc::stack_t, pointer: u64) -> bool {
    pointer.wrapping_sub(stack.ss_sp as u64) < stack.ss_size as u64
}

/// A pointer to the signal mask that is saved in a signal handler's context.
fn saved_mask(context: *mut libc::ucontext_t) -> *mut u64 {
    context
        .wrapping_byte_add(core::mem::offset_of!(libc::ucontext_t, uc_sigmask))
        .cast()
}

impl Layer {
    /// Emulates `rt_sigprocmask`.
    ///
    /// # Safety
    /// As the system call.
    pub(super) unsafe fn change_mask(&mut self, how: i32, set: *const u64, old: *mut u64) -> isize {
        let Fiber { mask, pending, .. } = self.fibers.running();
        // SAFETY: the caller's promise.
        unsafe {
            let new = (!set.is_null()).then(|| set.read_unaligned()).map(|set| match how {
                libc::SIG_BLOCK => *mask | set,
                libc::SIG_UNBLOCK => *mask & !set,
                _ => set,
            });
            if new.is_some_and(|new| *pending & !new != 0) {
                abandon();
            }
            exchange(mask, new.map(|new| new & !UNBLOCKABLE), old)
        }
    }

    /// Emulates `sigaltstack`.
    ///
    /// # Safety
    /// As the system call.
    pub(super) unsafe fn change_signal_stack(
        &mut self,
        new: *const libc::stack_t,
        old: *mut libc::stack_t,
        pointer: u64,
    ) -> isize {
        let mut present = self.fibers.running().signal_stack;
        if holds(&present, pointer) {
            present.ss_flags = libc::SS_ONSTACK;
            if !new.is_null() {
                return -(libc::EPERM as isize);
            }
            // SAFETY: the caller's promise.
            return unsafe { exchange(&mut present, None, old) };
        }
        // SAFETY: the caller's promise.
        unsafe {
            let new = new.as_ref().map(|new| match new.ss_flags {
                libc::SS_DISABLE => NO_SIGNAL_STACK,
                0 if new.ss_size >= libc::MINSIGSTKSZ => *new,
                _ => abandon(),
            });
            exchange(&mut self.fibers.running().signal_stack, new, old)
        }
    }

    /// Emulates `tgkill`.
    pub(super) fn send(&mut self, thread: i32, signal: i32, trap: Option<Trap<'_>>) -> isize {
        use libc::{SIGCHLD, SIGCONT, SIGSTOP, SIGTTOU, SIGURG, SIGWINCH};
        // Since glibc 2.41, `pthread_cancel` also sends this signal. It only ends a system call, and no other thread is in one.
        const SIGCANCEL: i32 = 32;
        if signal == 0 || signal == SIGCANCEL && thread != self.fibers.running().id {
            return if self.fibers.exists(thread) {
                0
            } else {
                -(libc::ESRCH as isize)
            };
        }
        let (handler, running) = (self.actions.of(signal).handler, self.fibers.running());
        let is_blocked = running.mask & bit(signal) != 0;
        // The kernel would queue a real-time signal.
        if thread != running.id || is_blocked && signal > libc::SIGSYS {
            abandon();
        }
        if is_blocked {
            running.pending |= bit(signal);
            return 0;
        }
        match (handler, signal, trap) {
            (libc::SIG_IGN, ..) | (libc::SIG_DFL, SIGCHLD | SIGCONT | SIGURG | SIGWINCH, _) => 0,
            (libc::SIG_DFL, SIGSTOP..=SIGTTOU, _) => abandon(),
            (libc::SIG_DFL, ..) => leave(Event::Ended(signal)),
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
                self.call_handler(signal, trap)
            }
            (.., None) => abandon(),
        }
    }

    /// Delivers a fault as the kernel would: calls the program's handler, or ends the run if there is none or the signal is blocked.
    pub(super) fn deliver_fault(&mut self, signal: i32, trap: Trap<'_>) -> ! {
        if self.actions.of(signal).handler <= libc::SIG_IGN || self.fibers.running().mask & bit(signal) != 0 {
            leave(Event::Ended(signal));
        }
        self.call_handler(signal, trap)
    }

    /// Moves the kernel's signal frame to the stack that the run has chosen, and enters the run's handler there.
    fn call_handler(&mut self, signal: i32, trap: Trap<'_>) -> ! {
        let action = *self.actions.of(signal);
        if action.flags & libc::SA_RESETHAND as u32 as u64 != 0 {
            self.actions.of(signal).handler = libc::SIG_DFL;
        }
        let (end, fiber) = (self.call_stack.top(), self.fibers.running());
        let pointer = trap.context.uc_mcontext.gregs[libc::REG_RSP as usize] as u64;
        let stack = &fiber.signal_stack;
        let uses_stack = action.flags & libc::SA_ONSTACK as u64 != 0 && stack.ss_size > 0;
        let top = match uses_stack && !holds(stack, pointer) {
            true => stack.ss_sp as u64 + stack.ss_size as u64,
            false => pointer.wrapping_sub(RED_ZONE),
        };
        let (start, distance) = (&raw mut *trap.context as u64 - 8, (top & !63).wrapping_sub(end));
        let moved = |address: u64| address.wrapping_add(distance);
        if holds(stack, top.wrapping_sub(1)) && !holds(stack, moved(start)) {
            abandon();
        }
        let own = if action.flags & libc::SA_NODEFER as u64 == 0 {
            bit(signal)
        } else {
            0
        };
        let context = moved(start + 8) as *mut libc::ucontext_t;
        // SAFETY: the frame lies between `start` and `end`, and begins with the return address. A fault abandons the run.
        unsafe {
            core::ptr::copy_nonoverlapping(start as *const u8, moved(start) as *mut u8, (end - start) as usize);
            *(moved(start) as *mut usize) = dh_handler_returns as *const () as usize;
            (*context).uc_mcontext.fpregs = moved(trap.context.uc_mcontext.fpregs as u64) as *mut _;
            *saved_mask(context) = fiber.mask;
            fiber.mask |= (action.mask | own) & !UNBLOCKABLE;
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
    pub(super) fn return_from_handler(&mut self, trap: Trap<'_>) -> ! {
        let context = trap.context.uc_mcontext.gregs[libc::REG_RSP as usize] as *mut libc::ucontext_t;
        // SAFETY: a frame that `call_handler` has made.
        unsafe {
            let fiber = self.fibers.running();
            fiber.mask = saved_mask(context).replace(0) & !UNBLOCKABLE;
            // The crash handlers of test frameworks end by raising their signal again.
            let (id, due) = (fiber.id, fiber.pending & !fiber.mask);
            if due.is_power_of_two() {
                fiber.pending &= !due;
                let (interrupted, own) = (&(*context).uc_mcontext, &mut trap.context.uc_mcontext);
                own.gregs = interrupted.gregs;
                let size = *own.fpregs.byte_add(VECTORS_SIZE_AT).cast::<u32>() as usize;
                core::ptr::copy_nonoverlapping(interrupted.fpregs.cast::<u8>(), own.fpregs.cast(), size);
                self.send(id, due.trailing_zeros() as i32 + 1, Some(trap));
            } else if due != 0 {
                abandon();
            }
            IS_EMULATED.store(true, Relaxed);
            core::arch::asm!("mov rsp, {context}", "jmp {call}", context = in(reg) context, call = sym dh_signal_return, options(noreturn))
        }
    }
}
