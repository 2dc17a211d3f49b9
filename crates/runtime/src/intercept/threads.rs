//! `pthread_create`, join, detach, exit and the life of a thread.
//!
//! Every thread is joinable for libc, whatever the program said: stacks and thread descriptors are then
//! given back at points of the schedule (join; creation of a later thread), not when the kernel pleases.
//! A thread gives the token up in the last round of its key destructors, since those run user code.

use super::{interpose, mutex};
use crate::base::hash::FixedState;
use crate::base::held::{Held, Shared};
use crate::base::real::real;
use crate::base::report;
use crate::base::sys::{gettid, sys};
use crate::detect::{journal, lock_order, misuse, observe};
use crate::os::clock;
use crate::sched::token::{self, point, wait};
use crate::sched::{cancel, state, stuck};
use crate::systematic::{self, Intent};
use crate::thread::wait::{Outcome, Wait};
use crate::thread::{NEVER, StartRoutine, Thread, table, tls};
use alloc::vec::Vec;
use core::cell::Cell;
use core::ffi::c_void;
use core::sync::atomic::AtomicU32;
use deadheat_model::{MisuseKind, Operation, ThreadId};
use deadheat_wire::record::{EndKind, Record, ThreadCreated};
use hashbrown::HashMap;
use libc::{c_int, pthread_attr_t, pthread_t, timespec};

/// Rounds of key destructors that glibc runs.
const ROUNDS: u32 = 4;
/// Stack size when neither attributes nor limits tell.
const USUAL_STACK: u64 = 8 << 20;

static KEY: Shared<Cell<libc::pthread_key_t>> = Shared::cell(0);
/// Detached threads that have ended and are to be joined for real.
static ENDED: Held<Vec<pthread_t>> = Held::new(Vec::new());

/// Handles that stand for no thread any more, until they are given out again: which thread that was, and whether it was
/// detached (else it was joined).
static GONE: Held<HashMap<pthread_t, (ThreadId, bool), FixedState>> = Held::new(HashMap::with_hasher(FixedState));

unsafe extern "C" {
    static __libc_stack_end: *const c_void;
    fn pthread_attr_getdetachstate(attributes: *const pthread_attr_t, state: *mut c_int) -> c_int;
}

/// Makes the first thread's record complete, once.
pub fn adopt_main(main: &Thread) {
    // SAFETY: harmless calls of libc that are not interposed; the mask is eight bytes.
    unsafe {
        super::keys::pthread_key_create(KEY.as_ptr(), Some(last_destructor));
        // It usually ends by `exit`, but may leave or be cancelled like any other.
        libc::pthread_setspecific(KEY.get(), (&raw const *main).cast());
        sys!(
            libc::SYS_rt_sigprocmask,
            libc::SIG_BLOCK,
            0usize,
            main.mask.as_ptr(),
            8usize
        );
        table::all().name(main, libc::pthread_self());
        let top = (__libc_stack_end as u64 | 0xfff) + 1;
        main.stack.set((top.saturating_sub(stack_limit()), top + (1 << 16)));
    }
    main.alternate.set(crate::os::ending::new_stack());
    adopt(main);
}

fn stack_limit() -> u64 {
    let mut limit = libc::rlimit {
        rlim_cur: USUAL_STACK,
        rlim_max: 0,
    };
    // SAFETY: the kernel fills the buffer.
    unsafe { sys!(libc::SYS_prlimit64, 0i32, libc::RLIMIT_STACK, 0usize, &raw mut limit) };
    limit.rlim_cur.min(1 << 30)
}

/// What only the thread itself can tell of itself.
fn adopt(t: &Thread) {
    const PR_GET_TID_ADDRESS: i32 = 40;
    t.kernel_id.set(gettid());
    let mut word: *const AtomicU32 = core::ptr::null();
    // SAFETY: the kernel writes a pointer, or refuses.
    if unsafe { sys!(libc::SYS_prctl, PR_GET_TID_ADDRESS, &raw mut word) } == 0 {
        t.gone_word.set(word);
    }
    crate::os::ending::alternate_stack(t, t.alternate.get());
}

extern "C" fn begin(record: *mut c_void) -> *mut c_void {
    // SAFETY: the record that `create` made for this thread.
    let t = unsafe { &*(record as *const Thread) };
    tls::set_thread(t);
    adopt(t);
    token::begin(t);
    // SAFETY: our key.
    unsafe { libc::pthread_setspecific(KEY.get(), record) };
    match t.start.get() {
        // No tail call: `replay --gdb` knows the end of a thread's function by this frame.
        Some(start) => core::hint::black_box(start(t.argument.get())),
        None => core::ptr::null_mut(),
    }
}

extern "C" fn last_destructor(record: *mut c_void) {
    if !table::active() {
        return;
    }
    journal::settle_own();
    // SAFETY: the value that the thread set: its record.
    let t = unsafe { &*(record as *const Thread) };
    t.rounds.update(|old| old + 1);
    if t.rounds.get() < ROUNDS {
        // SAFETY: our key.
        unsafe { libc::pthread_setspecific(KEY.get(), record) };
        return;
    }
    if comes_again_behind_others(t) {
        return;
    }
    misuse::thread_ends(t);
    mutex::abandon(t);
    crate::os::ending::give_back_stack(t);
    if t.detached.get() {
        ENDED.borrow_mut().push(t.pthread.get());
        forget(t);
    }
    token::end(t);
}

/// In the last round, destructors of higher keys are yet to be called. If any has a value, a key above them all is made
/// for this round, whose destructor is ours again.
fn comes_again_behind_others(t: &Thread) -> bool {
    // SAFETY: any number below the limit may be asked for; the keys that are deleted are ours.
    unsafe {
        let own = t.last_key.take().inspect(|key| _ = libc::pthread_key_delete(*key));
        let mut higher = own.unwrap_or(KEY.get()) + 1..super::keys::limit();
        let Some(highest) = higher.rfind(|key| !libc::pthread_getspecific(*key).is_null()) else {
            return false;
        };
        let (mut key, mut lower) = (0, Vec::new());
        while t.last_key.get().is_none() && super::keys::pthread_key_create(&mut key, Some(last_destructor)) == 0 {
            if key > highest {
                t.last_key.set(Some(key));
                libc::pthread_setspecific(key, (&raw const *t).cast());
            } else {
                lower.push(key);
            }
        }
        lower.into_iter().for_each(|key| _ = libc::pthread_key_delete(key));
    }
    t.last_key.get().is_some()
}

/// The running thread is about to end by the system call itself.
pub fn exits_by_itself(t: &Thread, status: c_int) -> ! {
    if table::live() == 1 {
        crate::os::ending::finish(EndKind::Exit(status & 255), None);
    } else {
        vanished(t);
    }
    loop {
        // SAFETY: what the program asked for.
        unsafe { sys!(libc::SYS_exit, status) };
    }
}

/// A thread ends, or has ended, without the C library's knowledge. Its stack may be gone, and its descriptor with it.
pub fn vanished(t: &Thread) {
    if journal::is_open(t) {
        journal::settle(t);
    }
    t.gone_word.set(core::ptr::null());
    // The kernel clears a word and wakes who waits there; the thread may have named one of its own.
    super::futex::wake_all();
    crate::direct::unordered::stop("a thread that exits by a raw system call");
    mutex::abandon(t);
    if t.detached.get() {
        forget(t);
    }
    token::end(t);
}

/// Gives back what detached threads left.
fn reap() {
    let ended = core::mem::take(&mut *ENDED.borrow_mut());
    for pthread in ended {
        let join = real!(pthread_join: fn(pthread_t, *mut *mut c_void) -> c_int);
        // SAFETY: a joinable thread that has ended and that only we know.
        unsafe { join(pthread, core::ptr::null_mut()) };
    }
}

/// Creates a thread that waits for its first turn.
pub unsafe fn create(
    t: &Thread,
    pthread: *mut pthread_t,
    attributes: *mut pthread_attr_t,
    start: StartRoutine,
    argument: *mut c_void,
) -> c_int {
    if super::scenarios::refuses_thread() {
        return libc::EAGAIN;
    }
    crate::events::before_thread(t);
    crate::concolic::sharing::thread_starts();
    point(Operation::Create);
    crate::detect::functions::creates();
    reap();
    let stamp = state::next_stamp();
    let stack = stuck::stack(t);
    // SAFETY: the new record; the caller's attributes and result; nobody else runs.
    unsafe {
        crate::sched::state::scheduler().end_quiet_points();
        let child = table::all().add(stamp);
        child.start.set(Some(start));
        child.argument.set(argument);
        child.mask.set(t.mask.get());
        child.alternate.set(crate::os::ending::new_stack());
        let mut size = stack_limit() as usize;
        if !attributes.is_null() {
            let mut state = 0;
            pthread_attr_getdetachstate(attributes, &mut state);
            child.detached.set(state == libc::PTHREAD_CREATE_DETACHED);
            libc::pthread_attr_getstacksize(attributes, &mut size);
            if child.detached.get() {
                libc::pthread_attr_setdetachstate(attributes, libc::PTHREAD_CREATE_JOINABLE);
            }
        }
        let create = real!(pthread_create: fn(*mut pthread_t, *mut pthread_attr_t, StartRoutine, *mut c_void) -> c_int);
        // It calls `calloc`, which may be the program's and synchronise. The child cannot be scheduled before it exists.
        child.wait.set(Wait::Sleep);
        let create = || create(pthread, attributes, begin, (&raw const *child).cast_mut().cast());
        let (result, fiber) = crate::in_place::fibers::creating(|| token::without_preemption(create));
        child.fiber.set(fiber);
        child.wait.set(Wait::None);
        if child.detached.get() {
            libc::pthread_attr_setdetachstate(attributes, libc::PTHREAD_CREATE_DETACHED);
        }
        if result == libc::EAGAIN && room_for(size) {
            crate::os::ending::refuse(&alloc::format!(
                "the system refused to create thread {} (limits on processes: ulimit -u, pids.max): such a run depends on what else runs; raise the limit, or use fewer jobs: -j 1",
                child.id.0
            ));
        }
        if result != 0 {
            crate::os::ending::give_back_stack(child);
            table::all().remove_last();
            return result;
        }
        table::all().name(child, *pthread);
        GONE.borrow_mut().remove(&*pthread);
        // The thread's descriptor lies in the top page of its stack. Below the stack is a guard page, which no walk may read.
        child.stack.set(((*pthread).saturating_sub(size as u64).next_multiple_of(4096), *pthread));
        super::openmp::creates_thread(t.frame.get().pc);
        super::loader::creates_thread(t);
        observe::thread_created(t.id, child.id);
        lock_order::created(t.id, child.id);
        report::write(&Record::Thread(ThreadCreated {
            thread: child.id,
            parent: t.id,
            stack,
            start: start as usize as u64,
        }));
    }
    state::progress();
    point(Operation::Continue);
    0
}

/// Joins a thread.
pub unsafe fn join(t: &Thread, pthread: pthread_t, result: *mut *mut c_void, deadline: u64) -> c_int {
    let Some(child) = table::all().find(pthread) else {
        joins_gone(t, pthread);
        return libc::ESRCH;
    };
    if refuses_join(t, child) {
        return libc::EINVAL;
    }
    if child.id == t.id {
        return libc::EDEADLK;
    }
    let usual = Operation::Join(child.id);
    if deadline == NEVER {
        lock_order::waits_for_end(t, child.id);
        point(lock_order::coming(t, Wait::Join(child.id), usual));
    } else {
        systematic::intends(t, Intent::Unmodelled);
        point(usual);
    }
    cancel::test(t);
    while !child.ended.get() {
        child.joining.set(true);
        let outcome = wait(t, Wait::Join(child.id), usual, deadline);
        child.joining.set(false);
        match outcome {
            Outcome::TimedOut if !child.ended.get() => return libc::ETIMEDOUT,
            Outcome::Interrupted => cancel::test(t),
            _ => {}
        }
    }
    // SAFETY: the thread is gone; libc's join returns at once.
    unsafe { finish_join(t, child, result) }
}

/// A thread's handle is no more.
fn forget(t: &Thread) {
    GONE.borrow_mut().insert(t.pthread.get(), (t.id, t.detached.get()));
    table::all().forget(t);
}

/// Notes that a thread is joined whose handle is no more, if it was one.
fn joins_gone(t: &Thread, pthread: pthread_t) {
    match GONE.borrow().get(&pthread) {
        Some((thread, true)) => misuse::of_thread(t, MisuseKind::JoinDetached, *thread),
        Some((thread, false)) => misuse::of_thread(t, MisuseKind::JoinJoined, *thread),
        None => {}
    }
}

/// Whether a thread cannot be joined, which is noted.
fn refuses_join(t: &Thread, child: &Thread) -> bool {
    if child.detached.get() {
        misuse::of_thread(t, MisuseKind::JoinDetached, child.id);
    } else if child.joining.get() {
        misuse::of_thread(t, MisuseKind::JoinJoining, child.id);
    }
    child.detached.get() || child.joining.get()
}

unsafe fn finish_join(t: &Thread, child: &Thread, result: *mut *mut c_void) -> c_int {
    observe::thread_joined(t.id, child.id);
    lock_order::joined(t.id, child.id);
    let pthread = child.pthread.get();
    forget(child);
    // SAFETY: the caller's thread and result.
    unsafe { real!(pthread_join: fn(pthread_t, *mut *mut c_void) -> c_int)(pthread, result) }
}

/// Whether there is address space for a stack of this size: else that is why the thread was not made, in every run.
fn room_for(size: usize) -> bool {
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
    // SAFETY: a mapping of ours, gone at once.
    unsafe {
        let at = sys!(libc::SYS_mmap, 0usize, size, libc::PROT_NONE, flags, -1i32, 0usize);
        let got = !(-4095..0).contains(&at);
        if got {
            sys!(libc::SYS_munmap, at, size);
        }
        got
    }
}

interpose! {
    fn pthread_create(t; pthread: *mut pthread_t, attributes: *mut pthread_attr_t, start: StartRoutine, argument: *mut c_void) -> c_int {
        create(t, pthread, attributes, start, argument)
    } recorded { crate::os::invocation::note_thread() }
    fn pthread_join(t; pthread: pthread_t, result: *mut *mut c_void) -> c_int {
        join(t, pthread, result, NEVER)
    }
    fn pthread_timedjoin_np(t; pthread: pthread_t, result: *mut *mut c_void, until: *const timespec) -> c_int {
        match clock::absolute(until, libc::CLOCK_REALTIME) {
            Some(deadline) => join(t, pthread, result, deadline),
            None => libc::EINVAL,
        }
    }
    fn pthread_clockjoin_np(t; pthread: pthread_t, result: *mut *mut c_void, id: c_int, until: *const timespec) -> c_int {
        match clock::absolute(until, id) {
            Some(deadline) => join(t, pthread, result, deadline),
            None => libc::EINVAL,
        }
    }
    fn pthread_tryjoin_np(t; pthread: pthread_t, result: *mut *mut c_void) -> c_int {
        let Some(child) = table::all().find(pthread) else {
            joins_gone(t, pthread);
            return libc::ESRCH;
        };
        if refuses_join(t, child) {
            return libc::EINVAL;
        }
        systematic::intends(t, Intent::Unmodelled);
        point(Operation::Join(child.id));
        if !child.ended.get() {
            mutex::failed_try(t);
            return libc::EBUSY;
        }
        finish_join(t, child, result)
    }
    fn pthread_detach(t; pthread: pthread_t) -> c_int {
        let Some(child) = table::all().find(pthread) else {
            if let Some((thread, detached)) = GONE.borrow().get(&pthread) {
                let kind = if *detached { MisuseKind::DetachDetached } else { MisuseKind::DetachJoined };
                misuse::of_thread(t, kind, *thread);
            }
            return libc::ESRCH;
        };
        if child.detached.get() {
            misuse::of_thread(t, MisuseKind::DetachDetached, child.id);
            return libc::EINVAL;
        }
        child.detached.set(true);
        if child.ended.get() {
            ENDED.borrow_mut().push(pthread);
            forget(child);
        }
        0
    }
}
