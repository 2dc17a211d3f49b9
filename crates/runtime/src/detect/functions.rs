//! Measuring when functions run: entries and exits of all functions, told to `deadheat_detect::FunctionInstances`.
//!
//! Each thread has a shadow stack of the functions that it is in. The usual entry pushes a frame and the usual exit
//! pops one, in a few instructions before any register is saved: the running thread's state is known, and at the exit
//! nothing has happened to it since the entry, and this site has seen that state before. Everything else takes the
//! way of other sites.
//!
//! A frame holds the stack pointer at entry. A function that is left by an exception or `longjmp` passes no exit; its
//! frame is found out by a later entry or exit at or above it, and ends then. A function that calls another in its own
//! place (`musttail`) passes its exit before. Code on another stack than its thread's (a handler's alternate stack,
//! coroutines) may end frames too early, or late.
//!
//! While the journal of points passed without a decision is open the state is not known, so an entry or exit settles it.
//! Functions that are called often [rest](resting) when they can tell nothing new.

mod resting;

pub use resting::INSTANCES;

use crate::base::frames::Frame as CodeFrame;
use crate::base::held::{Held, RefMut, Shared};
use crate::base::report;
use crate::detect::clocks;
use crate::memory::{stack, unwind};
use crate::sched::running;
use crate::site::functions::FunctionSite;
use crate::site::patch::Switch;
use crate::site::reached;
use crate::thread::table;
use alloc::vec::Vec;
use core::arch::global_asm;
use core::cell::Cell;
use core::mem::{offset_of, size_of};
use core::ops::Range;
use deadheat_detect::{Ended, Entered, FunctionInstances, Limits};
use deadheat_model::{SiteId, SiteKind, ThreadId};
use deadheat_wire::record::{Functions, Record};
use resting::{Era, Resting};

/// A function that a thread is in.
#[repr(C)]
#[derive(Clone, Copy)]
struct Frame {
    /// Stack pointer at entry.
    stack: u64,
    /// The thread's events by then.
    events: u64,
    now: Now,
    function: u32,
}

/// What a frame takes from the present.
#[repr(C)]
#[derive(Clone, Copy)]
struct Now {
    takings: u64,
    entered: Entered,
}

/// The entry copies [`Now`] as three words.
const _: () = assert!(size_of::<Now>() == 24 && size_of::<Frame>() == 48);

/// The running thread's part.
#[repr(C)]
struct Running {
    /// Its record; 1 while none is measured.
    thread: Cell<u64>,
    /// Behind its last frame.
    top: Cell<*mut Frame>,
    /// End of the room for frames.
    limit: Cell<*mut Frame>,
    /// Counts whatever changes its state.
    events: Cell<u64>,
    /// Its present state; number 0 while it is not known.
    now: Cell<Now>,
}

/// A thread that does not run.
struct Thread {
    frames: Vec<Frame>,
    used: usize,
    events: u64,
}

struct Measuring {
    entries: Vec<SiteId>,
    /// Of each function the state in which an instance ended last, of those that nothing happened in.
    seen: Vec<u32>,
    threads: Vec<Thread>,
    running: Option<ThreadId>,
    instances: FunctionInstances,
    resting: Resting,
}

static RUNNING: Shared<Running> = Shared(Running {
    thread: Cell::new(1),
    top: Cell::new(core::ptr::null_mut()),
    limit: Cell::new(core::ptr::null_mut()),
    events: Cell::new(0),
    now: Cell::new(UNKNOWN),
});

const UNKNOWN: Now = Now {
    takings: 0,
    entered: Entered::UNKNOWN,
};

static MEASURING: Held<Option<Measuring>> = Held::new(None);

/// Frames that a thread has room for at first.
const ROOM: usize = 256;
/// Below all others; never at or below a stack pointer.
const BOTTOM: Frame = Frame {
    stack: u64::MAX,
    events: 0,
    now: UNKNOWN,
    function: u32::MAX,
};

global_asm!(
    ".pushsection .text.dh_function,\"ax\",@progbits",
    ".globl dh_function_entry, dh_function_exit",
    ".hidden dh_function_entry, dh_function_exit",
    ".type dh_function_entry,@function",
    ".type dh_function_exit,@function",
    ".balign 16",
    "dh_function_entry:",
    ".cfi_startproc",
    ".cfi_def_cfa rsp, 160",
    "mov rsi, [rip + dh_tls@GOTTPOFF]",
    "mov rsi, fs:[rsi]",
    "cmp rsi, [rip + {running} + {thread}]",
    "jne dh_site_slow",
    "mov rdi, [rip + {running} + {top}]",
    "cmp rdi, [rip + {running} + {limit}]",
    "jae dh_site_slow",
    "cmp dword ptr [rip + {running} + {state}], 0",
    "je dh_site_slow",
    "lea rsi, [rsp + 160]",
    "cmp [rdi - {size} + {stack}], rsi",
    "jbe dh_site_slow",
    "mov [rdi + {stack}], rsi",
    "mov rsi, [rip + {running} + {events}]",
    "mov [rdi + {events_at}], rsi",
    "mov rsi, [rip + {running} + {now}]",
    "mov [rdi + {now_at}], rsi",
    "mov rsi, [rip + {running} + {now} + 8]",
    "mov [rdi + {now_at} + 8], rsi",
    "mov rsi, [rip + {running} + {now} + 16]",
    "mov [rdi + {now_at} + 16], rsi",
    "mov esi, [rdx + {function}]",
    "mov [rdi + {function_at}], esi",
    "add qword ptr [rip + {running} + {top}], {size}",
    "ret",
    ".cfi_endproc",
    ".size dh_function_entry, . - dh_function_entry",
    ".balign 16",
    "dh_function_exit:",
    ".cfi_startproc",
    ".cfi_def_cfa rsp, 160",
    "mov rsi, [rip + dh_tls@GOTTPOFF]",
    "mov rsi, fs:[rsi]",
    "cmp rsi, [rip + {running} + {thread}]",
    "jne dh_site_slow",
    "mov rdi, [rip + {running} + {top}]",
    "sub rdi, {size}",
    "mov esi, [rdx + {function}]",
    "cmp [rdi + {function_at}], esi",
    "jne dh_site_slow",
    "lea rsi, [rsp + 160]",
    "cmp [rdi + {stack}], rsi",
    "jb dh_site_slow",
    "mov rsi, [rip + {running} + {events}]",
    "cmp [rdi + {events_at}], rsi",
    "jne dh_site_slow",
    "mov esi, [rdi + {now_at} + {state_in_now}]",
    "cmp esi, [rdx + {seen}]",
    "jne dh_site_slow",
    "dec dword ptr [rdx + {left}]",
    "js dh_site_slow",
    "mov [rip + {running} + {top}], rdi",
    "ret",
    ".cfi_endproc",
    ".size dh_function_exit, . - dh_function_exit",
    ".popsection",
    running = sym RUNNING,
    thread = const offset_of!(Running, thread),
    top = const offset_of!(Running, top),
    limit = const offset_of!(Running, limit),
    events = const offset_of!(Running, events),
    now = const offset_of!(Running, now),
    state = const offset_of!(Running, now) + offset_of!(Now, entered) + offset_of!(Entered, state),
    state_in_now = const offset_of!(Now, entered) + offset_of!(Entered, state),
    size = const size_of::<Frame>(),
    stack = const offset_of!(Frame, stack),
    events_at = const offset_of!(Frame, events),
    now_at = const offset_of!(Frame, now),
    function_at = const offset_of!(Frame, function),
    function = const offset_of!(FunctionSite, function),
    seen = const offset_of!(FunctionSite, seen),
    left = const offset_of!(FunctionSite, left),
);

unsafe extern "C" {
    fn dh_function_entry();
    fn dh_function_exit();
}

/// Addresses of what stubs of entries and of exits call.
pub fn handlers() -> [u64; 2] {
    [
        dh_function_entry as *const () as u64,
        dh_function_exit as *const () as u64,
    ]
}

/// Begins measuring.
pub fn start() {
    *MEASURING.borrow_mut() = Some(Measuring {
        entries: Vec::new(),
        seen: Vec::new(),
        threads: Vec::new(),
        running: None,
        instances: FunctionInstances::new(Limits::default()),
        resting: Resting::default(),
    });
}

/// Whether functions are measured.
#[inline]
pub fn on() -> bool {
    MEASURING.borrow().is_some()
}

/// The number of a function that has not got one.
pub fn number(entry: SiteId) -> u32 {
    let Some(measuring) = &mut *MEASURING.borrow_mut() else {
        return 0;
    };
    measuring.entries.push(entry);
    measuring.seen.push(0);
    measuring.entries.len() as u32 - 1
}

/// Something changed that a state consists of.
#[inline]
pub fn changed() {
    unknown();
    if let Some(measuring) = &mut *MEASURING.borrow_mut() {
        measuring.review();
        if let Some(thread) = measuring.running
            && let Some(rested) = measuring.resting.rested(thread)
            && measuring.era(thread) != Some(rested)
        {
            measuring.outlive(thread);
        }
    }
}

/// The running thread's locks may change from now on without a word.
#[inline]
pub fn unknown() {
    let running = &*RUNNING;
    running.events.update(|old| old + 1);
    let mut now = running.now.get();
    now.entered.state = 0;
    running.now.set(now);
}

/// This thread runs now.
pub fn switched(to: ThreadId) {
    let Some(measuring) = &mut *MEASURING.borrow_mut() else {
        return;
    };
    let running = &*RUNNING;
    unknown();
    reached::switched(to);
    if measuring.running == Some(to) {
        // The thread's record may be known only now.
        running
            .thread
            .set(table::thread(to).map_or(1, |t| &raw const *t as u64));
        return;
    }
    measuring.put_away(running);
    if measuring.threads.len() <= to.index() {
        measuring.threads.resize_with(to.index() + 1, Thread::new);
    }
    let thread = &mut measuring.threads[to.index()];
    // SAFETY: within the vector's room, or just behind it.
    unsafe {
        let start = thread.frames.as_mut_ptr();
        running.top.set(start.add(thread.used));
        running.limit.set(start.add(thread.frames.len()));
    }
    running.events.set(thread.events + 1);
    running
        .thread
        .set(table::thread(to).map_or(1, |t| &raw const *t as u64));
    measuring.running = Some(to);
    if measuring.resting.any() {
        let frames = &thread.frames[..thread.used];
        frames.iter().for_each(|frame| measuring.resting.wake(frame.function));
        measuring.review();
    }
}

impl Thread {
    fn new() -> Thread {
        Thread {
            frames: alloc::vec![BOTTOM; ROOM],
            used: 1,
            events: 0,
        }
    }
}

impl Measuring {
    /// Writes back what the running thread has on its shadow stack.
    fn put_away(&mut self, running: &Running) {
        let Some(of) = self.running else { return };
        if let Some(thread) = self.threads.get_mut(of.index()) {
            // SAFETY: both point into the thread's frames.
            thread.used = unsafe { running.top.get().offset_from(thread.frames.as_ptr()) } as usize;
            thread.events = running.events.get();
        }
    }

    /// The frames of the running thread, the bottom first.
    fn frames(&self, running: &Running, thread: ThreadId) -> &[Frame] {
        let frames = &self.threads[thread.index()].frames;
        // SAFETY: both point into the thread's frames.
        &frames[..unsafe { running.top.get().offset_from(frames.as_ptr()) } as usize]
    }

    fn era(&mut self, thread: ThreadId) -> Option<Era> {
        Some(self.instances.era(&mut *clocks::clocks()?, thread))
    }

    /// Wakes the functions that must not rest in the running thread's era.
    #[inline]
    fn review(&mut self) {
        if self.resting.any()
            && let Some(thread) = self.running
            && let Some(era) = self.era(thread)
        {
            self.resting.review(thread, era);
        }
    }

    /// Finds the instances without a frame that the running thread is in, if this is its stack.
    #[cold]
    fn outlive(&mut self, thread: ThreadId) {
        let Some(at) = table::me_unsettled().filter(|t| t.id == thread).map(|t| t.frame.get()) else {
            return;
        };
        let calls = stack::walk(at, false, stack::bounds(at.frame));
        let framed: Vec<u32> = self.frames(&*RUNNING, thread).iter().map(|f| f.function).collect();
        let starts = calls
            .iter()
            .rev()
            .filter_map(|back| unwind::function_of(back.wrapping_sub(1)));
        self.resting
            .outlive(thread, starts, |function| framed.contains(&function));
    }

    /// The running thread enters a function.
    #[inline]
    fn push(&mut self, running: &Running, thread: ThreadId, function: u32, stack: u64) {
        if running.top.get() >= running.limit.get() {
            self.grow(running, thread);
        }
        if running.now.get().entered.state == 0
            && let Some(clocks) = &mut clocks::clocks()
        {
            running.now.set(Now {
                takings: clocks.takings(thread),
                entered: self.instances.entered(clocks, thread),
            });
        }
        // SAFETY: there is room for one.
        unsafe {
            running.top.get().write(Frame {
                stack,
                events: running.events.get(),
                now: running.now.get(),
                function,
            });
            running.top.set(running.top.get().add(1));
        }
    }

    /// The running thread's last frame ends.
    fn pop(&mut self, running: &Running, thread: ThreadId) -> Frame {
        // SAFETY: callers have looked at the frame, which is not the bottom.
        let frame = unsafe {
            running.top.set(running.top.get().sub(1));
            *running.top.get()
        };
        self.end(running.events.get() == frame.events, thread, &frame);
        frame
    }

    fn end(&mut self, unchanged: bool, thread: ThreadId, frame: &Frame) {
        let ended = Ended {
            thread,
            function: frame.function,
            entered: frame.now.entered,
            takings: frame.now.takings,
        };
        match clocks::clocks() {
            Some(mut clocks) if !unchanged => self.instances.ended(&mut clocks, ended),
            _ => {
                let seen = &mut self.seen[frame.function as usize];
                if core::mem::replace(seen, frame.now.entered.state) != frame.now.entered.state {
                    self.instances.ended_unchanged(ended);
                }
            }
        }
    }

    /// Makes room for more frames of the running thread.
    fn grow(&mut self, running: &Running, of: ThreadId) {
        self.put_away(running);
        let Some(thread) = self.threads.get_mut(of.index()) else {
            return;
        };
        let more = thread.frames.len() * 2;
        thread.frames.resize(more, BOTTOM);
        // SAFETY: within the vector's room.
        unsafe {
            let start = thread.frames.as_mut_ptr();
            running.top.set(start.add(thread.used));
            running.limit.set(start.add(thread.frames.len()));
        }
    }
}

/// The frame on top.
fn last(running: &Running) -> Frame {
    // SAFETY: there is always the bottom.
    unsafe { *running.top.get().sub(1) }
}

/// The running thread enters or leaves a function, and the short way is not enough.
pub fn at_site(site: &FunctionSite, frame: &CodeFrame) {
    let Some(thread) = running::me().map(|t| t.id) else {
        return;
    };
    let Some(mut measuring) = of_running(thread) else {
        return;
    };
    let (running, function) = (&*RUNNING, site.function);
    if site.site.kind == SiteKind::Entry {
        while last(running).stack <= frame.stack {
            measuring.pop(running, thread);
        }
        return measuring.push(running, thread, function, frame.stack);
    }
    while last(running).stack < frame.stack {
        measuring.pop(running, thread);
    }
    let is_own = |frame: &Frame| frame.function == function;
    if !measuring.frames(running, thread).iter().rev().any(is_own) {
        if let Some(now) = measuring.resting.ends(thread, function) {
            measuring.end(
                false,
                thread,
                &Frame {
                    function,
                    now,
                    ..BOTTOM
                },
            );
        }
        return;
    }
    // What it left behind of its callees ends with it.
    let own = loop {
        let frame = measuring.pop(running, thread);
        if is_own(&frame) {
            break frame;
        }
    };
    if own.events == running.events.get() {
        site.seen.set(own.now.entered.state);
    }
    site.left.set(site.left.get() - 1);
    if site.left.get() < 0 {
        site.left.set(INSTANCES);
        let stands_for_all = !own.now.entered.holds_locks() && measuring.era(thread) == Some(own.now.entered.era());
        if stands_for_all && !measuring.frames(running, thread).iter().any(is_own) {
            measuring.resting.begin(thread, function, own.now);
        }
    }
}

/// These sites, each with its function, can be switched off and on.
pub fn may_rest(sites: Vec<(u32, Switch)>) {
    let Some(measuring) = &mut *MEASURING.borrow_mut() else {
        return;
    };
    sites
        .into_iter()
        .for_each(|(function, site)| measuring.resting.add(function, site));
}

/// The program is going to choose the protection of these pages: no code in them is written from now on.
pub fn protects(pages: Range<u64>) {
    let Some(measuring) = &mut *MEASURING.borrow_mut() else {
        return;
    };
    measuring.resting.end_within(core::slice::from_ref(&pages));
    reached::end_within(&pages);
}

/// Code in these ranges was unloaded.
pub fn forget(gone: &[Range<u64>]) {
    let Some(measuring) = &mut *MEASURING.borrow_mut() else {
        return;
    };
    measuring.resting.forget(gone);
    reached::forget(gone);
}

/// The measuring, with this thread as the one that runs.
#[inline(always)]
fn of_running(thread: ThreadId) -> Option<RefMut<'static, Measuring>> {
    if MEASURING.borrow().as_ref()?.running != Some(thread) {
        switched(thread);
    }
    MEASURING.some_mut()
}

/// The running thread enters a function whose sites are calls; its frame is made. Another function with the same stack
/// pointer may be one that this was inlined into.
#[inline]
pub fn entered_by_call(thread: ThreadId, function: u32, stack: u64) {
    let Some(mut measuring) = of_running(thread) else {
        return;
    };
    let running = &*RUNNING;
    let is_left = |frame: Frame| frame.stack < stack || frame.stack == stack && frame.function == function;
    while is_left(last(running)) {
        measuring.pop(running, thread);
    }
    measuring.push(running, thread, function, stack);
}

/// The running thread leaves such a function. Where the call is the function's last jump, its frame is gone already; where
/// frames were left by `longjmp` it looks the same, and the function is taken to end later.
#[inline]
pub fn left_by_call(thread: ThreadId, stack: u64) {
    let Some(mut measuring) = of_running(thread) else {
        return;
    };
    let running = &*RUNNING;
    if last(running).stack != BOTTOM.stack {
        measuring.pop(running, thread);
    }
    while last(running).stack < stack {
        measuring.pop(running, thread);
    }
}

/// The number of the function whose sites are calls, and in which the running thread is with this stack pointer.
pub fn around(stack: u64) -> Option<u32> {
    let thread = running::current();
    let (mut measuring, running) = (of_running(thread)?, &*RUNNING);
    while last(running).stack < stack {
        measuring.pop(running, thread);
    }
    Some(last(running).function).filter(|function| *function != BOTTOM.function)
}

/// The thread ran its last code.
pub fn thread_ended(thread: ThreadId) {
    let Some(measuring) = &mut *MEASURING.borrow_mut() else {
        return;
    };
    if measuring.running == Some(thread) {
        measuring.put_away(&*RUNNING);
        RUNNING.thread.set(1);
        measuring.running = None;
    }
    measuring.leave(thread);
}

impl Measuring {
    /// All functions that the thread is in end.
    fn leave(&mut self, thread: ThreadId) {
        let Some(of) = self.threads.get_mut(thread.index()) else {
            return;
        };
        let used = core::mem::replace(&mut of.used, 1);
        let frames = core::mem::take(&mut of.frames);
        for frame in frames[1..used].iter().rev() {
            self.end(false, thread, frame);
        }
        for (function, now) in self.resting.left(thread) {
            self.end(
                false,
                thread,
                &Frame {
                    function,
                    now,
                    ..BOTTOM
                },
            );
        }
        self.threads[thread.index()].frames = alloc::vec![BOTTOM; 1];
    }
}

/// A thread is going to be created.
pub fn creates() {
    if on() {
        reached::begin(running::current());
    }
}

/// The run ends, with all threads where they are.
pub fn finish() {
    let running = &*RUNNING;
    let Some(mut measuring) = MEASURING.borrow_mut().take() else {
        return;
    };
    reached::finish(&measuring.entries);
    measuring.put_away(running);
    running.thread.set(1);
    for thread in 0..measuring.threads.len() as u32 {
        measuring.leave(ThreadId(thread));
    }
    if let Some(clocks) = &mut clocks::clocks() {
        report::write(&Record::Functions(Functions {
            entries: measuring.entries,
            spans: measuring.instances.grouped(clocks),
        }));
    }
}
