//! The table of threads, and the record of the calling thread.

use crate::base::frames::Frame;
use crate::base::hash::FixedState;
use crate::base::held::{Held, Ref, Shared};
use crate::base::sys::sys;
use crate::thread::wait::Wait;
use crate::thread::{Thread, tls};
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cell::Cell;
use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::Relaxed;
use deadheat_model::ThreadId;
use hashbrown::HashMap;

/// The table of all threads of the process, including those that have ended.
pub struct ThreadTable {
    all: Held<Vec<&'static Thread>>,
    /// The threads that have not ended, sorted by id.
    live: Held<Vec<&'static Thread>>,
    by_pthread: Held<HashMap<u64, u32, FixedState>>,
    /// The number of threads that were created and not joined yet.
    pub unjoined: Cell<u32>,
}

impl ThreadTable {
    /// Creates an empty table.
    pub const fn new() -> ThreadTable {
        ThreadTable {
            all: Held::new(Vec::new()),
            live: Held::new(Vec::new()),
            by_pthread: Held::new(HashMap::with_hasher(FixedState)),
            unjoined: Cell::new(0),
        }
    }

    /// Creates the record of a new thread and adds it to the table. `stamp` is its initial position in the scheduler's queue order.
    pub fn add(&self, stamp: u64) -> &'static Thread {
        let thread = Box::leak(Box::new(Thread::new(ThreadId(self.count()), stamp)));
        self.all.borrow_mut().push(thread);
        self.live.borrow_mut().push(thread);
        grow_kernel_futex_hash(live());
        thread
    }

    /// Removes the record that `add` made last, because the thread could not be created.
    pub fn remove_last(&self) {
        self.live.borrow_mut().pop();
        self.all.borrow_mut().pop();
    }

    /// The thread with this number.
    pub fn get(&self, id: ThreadId) -> Option<&'static Thread> {
        self.all.borrow().get(id.index()).copied()
    }

    /// Number of threads created, main included.
    pub fn count(&self) -> u32 {
        self.all.borrow().len() as u32
    }

    /// The threads that have not ended, sorted by id.
    pub fn iter(&self) -> impl Iterator<Item = &'static Thread> + '_ {
        (0..).map_while(|at| self.live.borrow().get(at).copied())
    }

    /// The live threads in round-robin order: each of them once, beginning with the first whose id is greater than `id`.
    pub fn round_robin_after(&self, id: ThreadId) -> impl Iterator<Item = &'static Thread> + '_ {
        let first = self.live.borrow().partition_point(|t| t.id <= id);
        (first..live()).chain(0..first).map(|at| self.live.borrow()[at])
    }

    /// Associates a thread with its `pthread_t`.
    pub fn name(&self, thread: &Thread, pthread: u64) {
        thread.pthread.set(pthread);
        self.by_pthread.borrow_mut().insert(pthread, thread.id.0);
    }

    /// The thread with this `pthread_t` that was not joined yet.
    pub fn find(&self, pthread: u64) -> Option<&'static Thread> {
        self.get(ThreadId(*self.by_pthread.borrow().get(&pthread)?))
    }

    /// Forgets the `pthread_t` of a thread that was joined.
    pub fn forget(&self, thread: &Thread) {
        self.by_pthread.borrow_mut().remove(&thread.pthread.get());
        thread.pthread.set(0);
    }

    /// Marks the thread as ended, and removes it from the live threads.
    pub fn end(&self, thread: &Thread) {
        thread.ended.set(true);
        thread.wait.set(Wait::None);
        let mut live = self.live.borrow_mut();
        if let Ok(at) = live.binary_search_by_key(&thread.id, |t| t.id) {
            live.remove(at);
        }
    }
}

/// Enlarges the kernel's futex hash table for this many live threads. All but one of them wait on a futex. A kernel with a table for each
/// process (Linux 6.17) sizes it by the number of processors, so each wake-up would otherwise walk a list of hundreds of waiters.
pub fn grow_kernel_futex_hash(threads: usize) {
    const PR_FUTEX_HASH: i32 = 78;
    const PR_FUTEX_HASH_SET_SLOTS: i32 = 1;
    const MIN_FUTEX_HASH_SLOTS: usize = 256;
    static FUTEX_HASH_SLOTS: Shared<Cell<usize>> = Shared::cell(MIN_FUTEX_HASH_SLOTS);
    if threads > FUTEX_HASH_SLOTS.get() && !crate::base::sys::IS_EMULATED.load(core::sync::atomic::Ordering::Relaxed) {
        FUTEX_HASH_SLOTS.update(|old| old * 16);
        // SAFETY: plain values. Other kernels refuse, and need nothing.
        unsafe {
            sys!(
                libc::SYS_prctl,
                PR_FUTEX_HASH,
                PR_FUTEX_HASH_SET_SLOTS,
                FUTEX_HASH_SLOTS.get(),
                0usize,
                0usize
            )
        };
    }
}

/// Whether the runtime's scheduler controls the threads of this process.
pub static IS_SCHEDULER_ACTIVE: AtomicBool = AtomicBool::new(false);

/// Stops controlling the threads of this process. Used in a child process that the run does not follow.
pub fn stop() {
    IS_SCHEDULER_ACTIVE.store(false, Relaxed);
}

/// Whether the runtime's scheduler controls the threads of this process.
#[inline(always)]
pub fn active() -> bool {
    IS_SCHEDULER_ACTIVE.load(Relaxed)
}

/// The calling thread's record, if the scheduler controls it. Unlike [`crate::sched::running::me`], this does not first process the
/// journal, the log of scheduling points that the thread passed on a fast path. For callers that depend on nothing that those points
/// change.
#[inline(always)]
pub fn me_unsettled() -> Option<&'static Thread> {
    if !IS_SCHEDULER_ACTIVE.load(Relaxed) {
        return None;
    }
    // SAFETY: the word is null or our own record.
    unsafe { tls::thread().as_ref() }.filter(|t| !t.ended.get())
}

/// The thread with this number.
pub fn thread(id: ThreadId) -> Option<&'static Thread> {
    all().get(id)
}

/// The live threads.
pub fn threads() -> impl Iterator<Item = &'static Thread> {
    all().iter()
}

/// Of the live threads that satisfy `test` and have not been woken yet, the first in the scheduler's queue order.
pub fn first_waiting(test: impl Fn(&Thread) -> bool) -> Option<&'static Thread> {
    all()
        .iter()
        .filter(|t| !t.woken.get() && test(t))
        .min_by_key(|t| t.stamp.get())
}

/// Of the live threads that satisfy `test` and have not been woken yet, the first `count` in the scheduler's queue order, found in one
/// pass.
pub fn first_waiters_in_queue(count: usize, test: impl Fn(&Thread) -> bool) -> Vec<&'static Thread> {
    if count == 1 {
        return first_waiting(test).into_iter().collect();
    }
    let mut all: Vec<_> = all().iter().filter(|t| !t.woken.get() && test(t)).collect();
    all.sort_unstable_by_key(|t| (t.stamp.get(), t.id));
    all.truncate(count);
    all
}

static THREAD_TABLE: Shared<ThreadTable> = Shared(ThreadTable::new());

/// The table of all threads of the process.
pub fn all() -> &'static ThreadTable {
    &THREAD_TABLE
}

/// Makes the calling thread the main thread of a controlled run.
pub fn start() -> &'static Thread {
    let main = all().add(0);
    tls::set_thread(main);
    IS_SCHEDULER_ACTIVE.store(true, Relaxed);
    main
}

/// Stores the frame at which the calling thread leaves the program's code and enters the runtime.
pub fn note_frame(frame: Frame) {
    let thread = tls::thread();
    if !thread.is_null() {
        // SAFETY: the running thread's own record.
        unsafe { (*thread).frame.set(frame) };
    }
}

/// The innermost known stack frame of the thread in the program's code, as stored when the thread entered the runtime.
pub fn frame_of(thread: ThreadId) -> Frame {
    all().get(thread).map_or(Frame::default(), |t| t.frame.get())
}

/// The number of threads that have not ended.
#[inline(always)]
pub fn live() -> usize {
    all().live.borrow().len()
}

/// The live threads, sorted by id.
pub fn live_threads() -> Ref<'static, Vec<&'static Thread>> {
    all().live.borrow()
}
