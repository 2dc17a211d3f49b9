//! The threads of a run in place. They share one kernel thread, and the scheduler switches between them directly.

use super::control::{RunExitReason, abandon_run, exit_to_driver};
use super::entry::{GeneralRegisters, SignalHandlerArgs, dh_resume};
use super::{EmulationLayer, emulation_layer};
use crate::base::sys::{IS_EMULATED, sys};
use crate::thread::registers::{self, Registers, dh_exchange, dh_go_on};
use arrayvec::ArrayVec;
use core::sync::atomic::Ordering::Relaxed;

const MAX_FIBERS: usize = 1 << 17;
/// The flags with which the C library creates a thread.
const PTHREAD_CLONE_FLAGS: u64 = (libc::CLONE_VM
    | libc::CLONE_FS
    | libc::CLONE_FILES
    | libc::CLONE_SIGHAND
    | libc::CLONE_THREAD
    | libc::CLONE_SYSVSEM
    | libc::CLONE_SETTLS
    | libc::CLONE_PARENT_SETTID
    | libc::CLONE_CHILD_CLEARTID) as u64;

/// The index of a fiber's slot. It may be reused once the fiber has ended.
pub type FiberId = u32;
const MAIN_FIBER: FiberId = 0;
const NO_FIBER: FiberId = u32::MAX;

/// An emulated thread, with the state that the kernel would keep for a real one.
#[derive(Clone, Copy)]
pub(super) struct Fiber {
    pub registers: Registers,
    pub tid: i32,
    pub signal_mask: u64,
    /// The signals that the thread has sent to itself while they were blocked.
    pub pending_signals: u64,
    pub signal_stack: libc::stack_t,
    pub name: [u8; 16],
    /// The address of the thread ID word that is cleared when the thread ends.
    pub clear_tid_address: *mut i32,
}

struct FiberSlot {
    fiber: Fiber,
    /// The registers with which the new thread returns from `clone`, and the stack frame that loads them.
    initial_context: (GeneralRegisters, [u64; 8]),
    vector_save_area: [u8; 3200],
}

#[repr(C)]
pub(super) struct FiberTable {
    running: FiberId,
    /// The fiber that the next `clone` starts.
    next_to_clone: FiberId,
    /// The fiber that goes on when the running one has ended.
    successor: FiberId,
    /// The number of fibers that this run has created. The next field counts the slots that the run has used.
    created: i32,
    used: u32,
    free: ArrayVec<FiberId, MAX_FIBERS>,
    slots: [FiberSlot; MAX_FIBERS],
}

/// The arguments of `clone` or `clone3` that describe a new thread.
pub(super) struct CloneArguments {
    pub flags: u64,
    pub stack_top: u64,
    pub thread_pointer: u64,
    pub parent_tid_address: *mut i32,
    pub clear_tid_address: *mut i32,
}

pub(super) const NO_SIGNAL_STACK: libc::stack_t = libc::stack_t {
    ss_sp: core::ptr::null_mut(),
    ss_flags: libc::SS_DISABLE,
    ss_size: 0,
};

impl FiberTable {
    /// Makes the calling thread the main fiber.
    pub fn init_main_fiber(&mut self, id: i32, id_word: *mut i32) {
        let FiberSlot {
            fiber,
            vector_save_area: vectors,
            ..
        } = &mut self.slots[0];
        (fiber.tid, fiber.clear_tid_address) = (id, id_word);
        fiber.registers.thread_pointer = registers::thread_pointer();
        // SAFETY: the fiber's own room, and buffers of the sizes that the kernel fills.
        unsafe {
            fiber.registers.take_room(vectors.as_mut_ptr(), vectors.len());
            sys!(
                libc::SYS_rt_sigprocmask,
                libc::SIG_BLOCK,
                0usize,
                &raw mut fiber.signal_mask,
                8usize
            );
            sys!(libc::SYS_sigaltstack, 0usize, &raw mut fiber.signal_stack);
            sys!(libc::SYS_prctl, libc::PR_GET_NAME, fiber.name.as_mut_ptr());
        }
    }

    /// Discards all fibers, and makes `main` the only one.
    pub fn reset_to_main_fiber(&mut self, main: Fiber) {
        (self.running, self.next_to_clone, self.successor) = (MAIN_FIBER, NO_FIBER, NO_FIBER);
        (self.created, self.used) = (0, 1);
        self.free.clear();
        *self.main() = main;
    }

    fn fiber_mut(&mut self, id: FiberId) -> &mut Fiber {
        &mut self.slots[id as usize].fiber
    }

    pub fn main(&mut self) -> &mut Fiber {
        self.fiber_mut(MAIN_FIBER)
    }

    pub fn running_fiber(&mut self) -> &mut Fiber {
        self.fiber_mut(self.running)
    }

    /// Whether this run has created a thread.
    pub fn has_created_thread(&self) -> bool {
        self.created > 0
    }

    /// Whether a live emulated thread has this thread ID.
    pub fn has_live_thread(&self, id: i32) -> bool {
        id > 0 && self.slots[..self.used as usize].iter().any(|slot| slot.fiber.tid == id)
    }

    /// Emulates `clone`. Abandons the run for a thread that the scheduler does not expect, since that would have to run by itself.
    ///
    /// # Safety
    /// The arguments must be valid for the system call.
    pub unsafe fn emulate_clone(&mut self, new: &CloneArguments, trap: &SignalHandlerArgs<'_>) -> isize {
        let child = core::mem::replace(&mut self.next_to_clone, NO_FIBER);
        if child == NO_FIBER || new.flags != PTHREAD_CLONE_FLAGS {
            abandon_run();
        }
        // The ids look like the kernel's, since programs print them. No call takes them to the kernel.
        self.created += 1;
        let (parent, id) = (*self.running_fiber(), self.main().tid + self.created);
        let FiberSlot {
            fiber,
            initial_context: first,
            vector_save_area: vectors,
        } = &mut self.slots[child as usize];
        *fiber = Fiber {
            registers: Registers::new(),
            tid: id,
            pending_signals: 0,
            signal_stack: NO_SIGNAL_STACK,
            clear_tid_address: new.clear_tid_address,
            ..parent
        };
        fiber.registers.thread_pointer = new.thread_pointer;
        first.0 = trap.context.uc_mcontext.gregs;
        first.0[libc::REG_RAX as usize] = 0;
        first.0[libc::REG_RSP as usize] = new.stack_top as i64;
        // SAFETY: the fiber's own room, the kernel's context, and the caller's word.
        unsafe {
            let vector_state = &*trap.context.uc_mcontext.fpregs;
            let modes = Some((vector_state.mxcsr, vector_state.cwd, vector_state.swd));
            fiber.registers.take_room(vectors.as_mut_ptr(), vectors.len());
            let (function, argument) = (dh_resume as *const () as usize, (&raw mut first.0).cast());
            fiber.registers.begin_with(&mut first.1, function, argument, modes);
            *new.parent_tid_address = id;
        }
        id as isize
    }
}

impl EmulationLayer {
    /// Emulates the `exit` system call, which ends the running fiber.
    pub(super) fn emulate_thread_exit(&mut self, status: i32) -> ! {
        let fibers = &mut self.fibers;
        let next = core::mem::replace(&mut fibers.successor, NO_FIBER);
        if next == NO_FIBER {
            if fibers.has_created_thread() {
                abandon_run();
            }
            exit_to_driver(RunExitReason::Ended((status & 255) << 8));
        }
        let ended = core::mem::replace(&mut fibers.running, next);
        // SAFETY: the word that the thread has named.
        if let Some(word) = unsafe { fibers.fiber_mut(ended).clear_tid_address.as_mut() } {
            *word = 0;
        }
        if ended != MAIN_FIBER {
            fibers.fiber_mut(ended).tid = 0;
            fibers.free.push(ended);
        }
        IS_EMULATED.store(true, Relaxed);
        // SAFETY: the registers of a fiber that does not run.
        unsafe { dh_go_on(&raw mut fibers.running_fiber().registers) }
    }
}

/// Calls `create`, which may create one thread. Returns its result and the fiber of that thread.
pub fn creating<T>(create: impl FnOnce() -> T) -> (T, FiberId) {
    if !super::is_on() {
        return (create(), NO_FIBER);
    }
    // SAFETY: a run is going on, and the layer is not entered.
    let fibers = unsafe { &mut emulation_layer().fibers };
    let id = fibers.free.pop().unwrap_or_else(|| {
        fibers.used += 1;
        fibers.used - 1
    });
    if id as usize == MAX_FIBERS {
        abandon_run();
    }
    fibers.fiber_mut(id).tid = 0;
    let outer = core::mem::replace(&mut fibers.next_to_clone, id);
    let result = create();
    // SAFETY: as above.
    unsafe { emulation_layer().fibers.next_to_clone = outer };
    (result, id)
}

/// Switches to the fiber `to`, and returns when a fiber switches back. If `is_in_statement` is set, the vector registers are preserved too.
#[inline]
pub fn switch(to: FiberId, is_in_statement: bool) {
    // SAFETY: a run is going on, and the registers of all other fibers are saved.
    unsafe {
        let fibers = &mut emulation_layer().fibers;
        let from = core::mem::replace(&mut fibers.running, to);
        dh_exchange(
            &raw mut fibers.fiber_mut(from).registers,
            &raw mut fibers.fiber_mut(to).registers,
            is_in_statement.into(),
        );
    }
}

/// Names the fiber that continues once the running fiber, which is about to end, has exited.
pub fn hand_over(to: FiberId) {
    // SAFETY: a run is going on, and the layer is not entered.
    unsafe { emulation_layer().fibers.successor = to };
}
