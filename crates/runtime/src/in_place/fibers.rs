//! The threads of a run in place. They share one kernel thread, and the scheduler switches between them directly.

use super::control::{Event, abandon, leave};
use super::entry::{Context, Trap, dh_resume};
use super::{Layer, layer};
use crate::base::sys::{IS_EMULATED, sys};
use crate::thread::registers::{self, Registers, dh_exchange, dh_go_on};
use arrayvec::ArrayVec;
use core::sync::atomic::Ordering::Relaxed;

const MAX_FIBERS: usize = 1 << 17;
/// The flags with which the C library creates a thread.
const THREAD: u64 = (libc::CLONE_VM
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
const MAIN: FiberId = 0;
const NONE: FiberId = u32::MAX;

/// An emulated thread, with the state that the kernel would keep for a real one.
#[derive(Clone, Copy)]
pub(super) struct Fiber {
    pub registers: Registers,
    pub id: i32,
    pub mask: u64,
    /// The signals that the thread has sent to itself while they were blocked.
    pub pending: u64,
    pub signal_stack: libc::stack_t,
    pub name: [u8; 16],
    /// The address of the thread ID word that is cleared when the thread ends.
    pub id_word: *mut i32,
}

struct Slot {
    fiber: Fiber,
    /// The registers with which the new thread returns from `clone`, and the stack frame that loads them.
    first: (Context, [u64; 8]),
    vectors: [u8; 3200],
}

#[repr(C)]
pub(super) struct Fibers {
    running: FiberId,
    /// The fiber that the next `clone` starts.
    expected: FiberId,
    /// The fiber that goes on when the running one has ended.
    successor: FiberId,
    /// The number of fibers that this run has created. The field `used` is the number of slots that it has used.
    created: i32,
    used: u32,
    free: ArrayVec<FiberId, MAX_FIBERS>,
    slots: [Slot; MAX_FIBERS],
}

/// The arguments of `clone` or `clone3` that describe a new thread.
pub(super) struct NewThread {
    pub flags: u64,
    pub stack_top: u64,
    pub thread_pointer: u64,
    pub parent_word: *mut i32,
    pub id_word: *mut i32,
}

pub(super) const NO_SIGNAL_STACK: libc::stack_t = libc::stack_t {
    ss_sp: core::ptr::null_mut(),
    ss_flags: libc::SS_DISABLE,
    ss_size: 0,
};

impl Fibers {
    /// Makes the calling thread the main fiber.
    pub fn start(&mut self, id: i32, id_word: *mut i32) {
        let Slot { fiber, vectors, .. } = &mut self.slots[0];
        (fiber.id, fiber.id_word) = (id, id_word);
        fiber.registers.thread_pointer = registers::thread_pointer();
        // SAFETY: the fiber's own room, and buffers of the sizes that the kernel fills.
        unsafe {
            fiber.registers.take_room(vectors.as_mut_ptr(), vectors.len());
            sys!(
                libc::SYS_rt_sigprocmask,
                libc::SIG_BLOCK,
                0usize,
                &raw mut fiber.mask,
                8usize
            );
            sys!(libc::SYS_sigaltstack, 0usize, &raw mut fiber.signal_stack);
            sys!(libc::SYS_prctl, libc::PR_GET_NAME, fiber.name.as_mut_ptr());
        }
    }

    /// Discards all fibers, and makes `main` the only one.
    pub fn reset(&mut self, main: Fiber) {
        (self.running, self.expected, self.successor) = (MAIN, NONE, NONE);
        (self.created, self.used) = (0, 1);
        self.free.clear();
        *self.main() = main;
    }

    fn get(&mut self, id: FiberId) -> &mut Fiber {
        &mut self.slots[id as usize].fiber
    }

    pub fn main(&mut self) -> &mut Fiber {
        self.get(MAIN)
    }

    pub fn running(&mut self) -> &mut Fiber {
        self.get(self.running)
    }

    /// Whether this run has created a thread.
    pub fn has_created(&self) -> bool {
        self.created > 0
    }

    /// Whether a live emulated thread has this thread ID.
    pub fn exists(&self, id: i32) -> bool {
        id > 0 && self.slots[..self.used as usize].iter().any(|slot| slot.fiber.id == id)
    }

    /// Emulates `clone`. Abandons the run for a thread that the scheduler does not expect, since that would have to run by itself.
    ///
    /// # Safety
    /// The arguments must be valid for the system call.
    pub unsafe fn create(&mut self, new: &NewThread, trap: &Trap<'_>) -> isize {
        let child = core::mem::replace(&mut self.expected, NONE);
        if child == NONE || new.flags != THREAD {
            abandon();
        }
        // The ids look like the kernel's, since programs print them. No call takes them to the kernel.
        self.created += 1;
        let (parent, id) = (*self.running(), self.main().id + self.created);
        let Slot { fiber, first, vectors } = &mut self.slots[child as usize];
        *fiber = Fiber {
            registers: Registers::new(),
            id,
            pending: 0,
            signal_stack: NO_SIGNAL_STACK,
            id_word: new.id_word,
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
            *new.parent_word = id;
        }
        id as isize
    }
}

impl Layer {
    /// Emulates `exit`.
    pub(super) fn end_thread(&mut self, status: i32) -> ! {
        let fibers = &mut self.fibers;
        let next = core::mem::replace(&mut fibers.successor, NONE);
        if next == NONE {
            if fibers.has_created() {
                abandon();
            }
            leave(Event::Ended((status & 255) << 8));
        }
        let ended = core::mem::replace(&mut fibers.running, next);
        // SAFETY: the word that the thread has named.
        if let Some(word) = unsafe { fibers.get(ended).id_word.as_mut() } {
            *word = 0;
        }
        if ended != MAIN {
            fibers.get(ended).id = 0;
            fibers.free.push(ended);
        }
        IS_EMULATED.store(true, Relaxed);
        // SAFETY: the registers of a fiber that does not run.
        unsafe { dh_go_on(&raw mut fibers.running().registers) }
    }
}

/// Calls `create`, which may create one thread. Returns its result and the fiber of that thread.
pub fn creating<T>(create: impl FnOnce() -> T) -> (T, FiberId) {
    if !super::is_on() {
        return (create(), NONE);
    }
    // SAFETY: a run is going on, and the layer is not entered.
    let fibers = unsafe { &mut layer().fibers };
    let id = fibers.free.pop().unwrap_or_else(|| {
        fibers.used += 1;
        fibers.used - 1
    });
    if id as usize == MAX_FIBERS {
        abandon();
    }
    fibers.get(id).id = 0;
    let outer = core::mem::replace(&mut fibers.expected, id);
    let result = create();
    // SAFETY: as above.
    unsafe { layer().fibers.expected = outer };
    (result, id)
}

/// Runs another fiber until one switches back. If `is_in_statement` is set, the vector registers are preserved too.
#[inline]
pub fn switch(to: FiberId, is_in_statement: bool) {
    // SAFETY: a run is going on, and the registers of all other fibers are saved.
    unsafe {
        let fibers = &mut layer().fibers;
        let from = core::mem::replace(&mut fibers.running, to);
        dh_exchange(
            &raw mut fibers.get(from).registers,
            &raw mut fibers.get(to).registers,
            is_in_statement.into(),
        );
    }
}

/// Names the fiber that continues once the running fiber, which is about to end, has exited.
pub fn hand_over(to: FiberId) {
    // SAFETY: a run is going on, and the layer is not entered.
    unsafe { layer().fibers.successor = to };
}
