//! How the turn passes from one thread to another.
//!
//! *By the kernel*: store, wake, wait on one's own word; each thread runs in its own kernel thread. About 2 µs.
//!
//! *In user space*, where [`start`] finds that it is safe: the kernel thread that has the turn, the *carrier*, saves the
//! registers of the thread that stops and goes on with those of the other, whose own kernel thread waits meanwhile on a
//! stack apart. Schedules are the same; only the way is another.
//!
//! Each thread keeps its own kernel thread, which holds what the kernel knows of it (id, name, mask, priority,
//! credentials, filters, stack for signals, the word that is cleared at its end). Nobody else changes that, so a thread that
//! is to ask for it or to change it first [goes home](go_home), at the price of one hand-over by the kernel: before it
//! makes a thread or a process, runs another program, ends, changes its mask, waits for signals of the kernel's, and in
//! the functions of `intercept/thread_state.rs`. One that changed what others must not have is [bound](bind) for good: it
//! runs in its kernel thread alone, and only it does. Its mask needs no such call: a kernel thread runs only threads of its mask.
//!
//! What is not seen cannot go home. So nothing is exchanged in programs with code that was not compiled here (linked,
//! loaded, instrumented otherwise) or with assembly that may make system calls, nor under a debugger, which knows kernel threads only.
//!
//! Invariants: of all kernel threads only the carrier runs; a thread's kernel thread either is the carrier or waits, with
//! the thread (its registers are not saved) or on its stack apart (they are). A bound thread is at home.

mod faults;

pub use faults::{begins, comes_again, ends};

use crate::base::held::Shared;
use crate::base::sys::sys;
pub use crate::thread::registers::keeping;
use crate::thread::registers::{Registers, dh_exchange, dh_go_on, dh_leave};
use crate::thread::{Thread, registers};
use core::cell::Cell;
use core::ffi::c_void;
use core::sync::atomic::{AtomicBool, AtomicPtr, AtomicU32, Ordering::*};
use deadheat_model::{Operation, ThreadId};
use deadheat_schedule::Cause;

const WAIT: i32 = libc::FUTEX_WAIT | libc::FUTEX_PRIVATE_FLAG;
const WAKE: i32 = libc::FUTEX_WAKE | libc::FUTEX_PRIVATE_FLAG;

/// What a kernel thread finds in its thread's word: it has the turn.
const GIVEN: u32 = 1;
/// It is to have its thread again, without the turn.
const RECALLED: u32 = 2;

/// Whether threads were, and are, exchanged in user space.
struct Exchange {
    begun: Cell<bool>,
    goes_on: Cell<bool>,
    /// Whose kernel thread has the turn.
    carrier: Cell<*const Thread>,
}

static EXCHANGE: Shared<Exchange> = Shared(Exchange {
    begun: Cell::new(false),
    goes_on: Cell::new(false),
    carrier: Cell::new(core::ptr::null_mut()),
});

/// Code was found that may ask the kernel for what is another thread's.
static UNSEEN: AtomicBool = AtomicBool::new(false);

/// Threads are exchanged in user space from now on, if that is safe in this program.
pub fn start(main: &Thread) {
    if !UNSEEN.load(Relaxed) && Registers::can_be_exchanged() && !has_shadow_stack() {
        EXCHANGE.begun.set(true);
        EXCHANGE.goes_on.set(true);
        EXCHANGE.carrier.set(main);
        make_room(main);
        adopt(main);
    }
}

/// Whether return addresses are kept twice, so that no stack can be left for another.
fn has_shadow_stack() -> bool {
    const ARCH_SHSTK_STATUS: i32 = 0x5005;
    let mut features = 0u64;
    // SAFETY: the kernel writes a word, or refuses.
    let known = unsafe { sys!(libc::SYS_arch_prctl, ARCH_SHSTK_STATUS, &raw mut features) } == 0;
    known && features != 0
}

/// From now on the kernel switches.
pub fn stop() {
    UNSEEN.store(true, Relaxed);
    EXCHANGE.goes_on.set(false);
}

/// Whether threads were exchanged in this run.
pub fn exchanges() -> bool {
    EXCHANGE.begun.get()
}

/// Gives a thread that does not run yet what it needs.
pub fn make_room(t: &Thread) {
    if EXCHANGE.begun.get() {
        let (own, block) = (&t.switching, crate::os::ending::new_stack());
        let mut registers = own.registers.get();
        // SAFETY: the block has that size, and is this thread's alone.
        own.apart
            .set(unsafe { registers.take_room(block, crate::os::ending::ALTERNATE) });
        own.registers.set(registers);
        own.block.set(block);
    }
}

/// A thread that is at home for good, or never began, needs it no more.
pub fn give_room_back(t: &Thread) {
    let own = &t.switching;
    let block = own.block.replace(core::ptr::null_mut());
    own.registers.set(Registers::new());
    own.apart.set(0);
    own.bound.set(u32::from(!block.is_null()));
    if !block.is_null() {
        crate::os::ending::keep_stack(block);
    }
}

/// What only the thread itself can tell.
pub fn adopt(t: &Thread) {
    if EXCHANGE.begun.get() {
        let mut saved = t.switching.registers.get();
        saved.thread_pointer = registers::thread_pointer();
        t.switching.registers.set(saved);
    }
}

/// In a child process: its only kernel thread is this thread's.
pub fn forked(t: &Thread) {
    HOLDER.store((&raw const *t).cast_mut(), Release);
    EXCHANGE.carrier.set(t);
}

fn wake(word: &AtomicU32) {
    // SAFETY: wakes waiters on a live word.
    unsafe { sys!(libc::SYS_futex, &raw const *word, WAKE, 1i32) };
}

fn sleep(word: &AtomicU32, seen: u32) {
    // SAFETY: waits on a live word.
    unsafe { sys!(libc::SYS_futex, &raw const *word, WAIT, seen, 0usize) };
}

/// The same while the word is zero, for at most so many nanoseconds, less than a second; whether they have passed.
fn sleep_for(word: &AtomicU32, nanoseconds: i64) -> bool {
    let time = [0, nanoseconds];
    // SAFETY: waits on a live word.
    unsafe { sys!(libc::SYS_futex, &raw const *word, WAIT, 0i32, time.as_ptr()) == -(libc::ETIMEDOUT as isize) }
}

/// Whom the kernel was last to give the turn.
static HOLDER: AtomicPtr<Thread> = AtomicPtr::new(core::ptr::null_mut());
/// Nanoseconds after which the main thread, while it waits, looks whether that thread is still there: at first, and at most.
const FIRST_LOOK: i64 = 50_000_000;
const LAST_LOOK: i64 = 800_000_000;

/// A thread may end by a system call of its own, unseen, and take the turn with it: then the caller ends it in its place.
/// When that is noticed changes nothing, since nobody runs meanwhile.
#[cold]
fn look_after_holder() {
    let holder = HOLDER.load(Acquire);
    // SAFETY: records live as long as the process. Of one that runs only the id is read, which is set once; signal 0 only
    // asks whether the thread exists. If it is gone and still the holder, nobody else touches anything.
    unsafe {
        let id = holder.as_ref().map_or(0, |t| (t.kernel_id.as_ptr()).read_volatile());
        let gone = id != 0 && sys!(libc::SYS_tgkill, crate::base::sys::getpid(), id, 0i32) == -(libc::ESRCH as isize);
        if gone && HOLDER.load(Acquire) == holder && !(*holder).ended.get() {
            crate::events::thread_vanished(&*holder);
        }
    }
}

/// Gives the turn for good, from a thread that is at home.
pub fn give(to: &Thread) {
    HOLDER.store((&raw const *to).cast_mut(), Release);
    to.turn().store(GIVEN, Release);
    wake(to.turn());
}

/// Waits at home until the turn is given to this thread.
pub fn await_turn(own: &Thread) {
    let mut patience = FIRST_LOOK;
    let looks_after_others = own.id == ThreadId::MAIN && !EXCHANGE.begun.get();
    while own.turn().load(Acquire) != GIVEN {
        if !looks_after_others {
            sleep(own.turn(), 0);
        } else if sleep_for(own.turn(), patience) {
            look_after_holder();
            patience = (2 * patience).min(LAST_LOOK);
        }
    }
    own.turn().store(0, Relaxed);
    EXCHANGE.carrier.set(own);
}

/// Passes the turn to another thread; returns with it.
#[inline]
pub fn pass(from: &Thread, to: &Thread, cause: Cause) {
    let exchange = &*EXCHANGE;
    if !exchange.begun.get() || from.switching.bound.get() > 0 {
        give(to);
        await_turn(from);
        return;
    }
    // SAFETY: records live as long as the process; who is saved is nowhere else.
    let result = unsafe {
        if exchange.goes_on.get()
            && to.switching.registers.get().are_saved()
            && to.mask.get() == (*exchange.carrier.get()).mask.get()
        {
            let in_statement = u32::from(!is_in_call(from, cause));
            dh_exchange(
                from.switching.registers.as_ptr(),
                to.switching.registers.as_ptr(),
                GIVEN,
                in_statement,
            )
        } else {
            leave(from, to)
        }
    };
    if result == RECALLED {
        from.turn().store(0, Release);
        wake(from.turn());
        await_turn(from);
    }
}

/// Whether a thread surely stops in a call that the program made, and that may change whatever calls may.
fn is_in_call(t: &Thread, cause: Cause) -> bool {
    use Operation::{Acquire, Create, Join, Release};
    t.handlers.get() == 0
        && (cause == Cause::Yield || matches!(t.next.get(), Acquire(..) | Release(..) | Create | Join(_)))
}

/// The carrier leaves a thread, whose turn it was, and waits apart; another kernel thread goes on with `to`.
unsafe fn leave(from: *const Thread, to: *const Thread) -> u32 {
    let carrier = EXCHANGE.carrier.get();
    // SAFETY: the carrier's stack apart is not used while it is the carrier.
    unsafe {
        let (registers, apart) = ((*from).switching.registers.as_ptr(), (*carrier).switching.apart.get());
        dh_leave(
            registers,
            apart,
            wait_apart,
            carrier.cast_mut().cast(),
            to.cast_mut().cast(),
        )
    }
}

/// What a kernel thread does while its thread is elsewhere. Signals may come here: they find the thread's variables.
unsafe extern "C" fn wait_apart(own: *mut c_void, to: *mut c_void) -> ! {
    let (own, to) = (own.cast::<Thread>(), to.cast::<Thread>());
    // SAFETY: records live as long as the process. Without the turn only the word is looked at.
    unsafe {
        registers::set_thread_pointer((*own).switching.registers.get().thread_pointer);
        give(&*to);
        let word = (*own).turn();
        while word.load(Acquire) == 0 {
            sleep(word, 0);
        }
        let found = word.load(Acquire);
        if found == GIVEN {
            word.store(0, Relaxed);
            EXCHANGE.carrier.set(own);
        }
        dh_go_on((*own).switching.registers.as_ptr(), found)
    }
}

/// Returns in the thread's own kernel thread.
pub fn go_home(t: &Thread) {
    let exchange = &*EXCHANGE;
    // One that is bound is there, also when the library cancels it out of its turn.
    if exchange.begun.get() && t.switching.bound.get() == 0 && !core::ptr::eq(exchange.carrier.get(), t) {
        let own: *const Thread = t;
        // SAFETY: its kernel thread waits apart, since it is not the carrier.
        unsafe { leave(own, own) };
    }
}

/// Returns in the thread's own kernel thread, where it stays, alone.
pub fn bind(t: &Thread) {
    go_home(t);
    t.switching.bound.update(|old| old + 1);
}

/// Another thread, which does not run, is at home when this returns.
pub fn recall(other: &Thread) {
    if !other.switching.registers.get().are_saved() {
        return;
    }
    if core::ptr::eq(EXCHANGE.carrier.get(), other) {
        // Its kernel thread runs the one that asks.
        if let Some(own) = crate::thread::table::me_unsettled() {
            go_home(own);
        }
    }
    other.turn().store(RECALLED, Release);
    wake(other.turn());
    while other.turn().load(Acquire) == RECALLED {
        sleep(other.turn(), RECALLED);
    }
}

/// Waits until the kernel thread of an ended thread is gone, so that what libc does at its end (stack,
/// malloc caches) has happened before anything else does.
pub fn await_gone(thread: &Thread) {
    let word: *const AtomicU32 = thread.gone_word.get();
    if word.is_null() && thread.id == ThreadId::MAIN {
        // The first kernel thread of a process stays until the last one ends.
        return;
    }
    if word.is_null() {
        // SAFETY: signal 0 only asks whether the thread exists.
        while unsafe {
            sys!(
                libc::SYS_tgkill,
                crate::base::sys::getpid(),
                thread.kernel_id.get(),
                0i32
            )
        } == 0
        {
            // SAFETY: no arguments.
            unsafe { sys!(libc::SYS_sched_yield) };
        }
        return;
    }
    loop {
        // SAFETY: the word lies in the thread's descriptor, which lives until it is joined for real.
        let seen = unsafe { (*word).load(Acquire) };
        if seen == 0 {
            return;
        }
        // SAFETY: as above. The kernel wakes with a shared futex.
        unsafe { sys!(libc::SYS_futex, word, libc::FUTEX_WAIT, seen, 0usize) };
    }
}
