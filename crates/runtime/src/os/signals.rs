//! Asynchronous signals: recorded when they come, handled at scheduling points.
//!
//! `sigaction` puts a recorder in the kernel (pending bit, siginfo, an eventfd that wakes the poll); the
//! program's handler runs at a scheduling point, with the token, in the lowest-numbered thread that does
//! not block it. Signals that a thread sends to itself or to its process never reach the kernel.

use crate::base::frames::Frame;
use crate::base::held::{Held, Shared};
use crate::base::real::real;
use crate::base::sys::{errno, getpid, set_errno, sys};
use crate::events;
use crate::os::ending;
use crate::sched::state::scheduler;
use crate::sched::trail::Event;
use crate::thread::wait::Wait;
use crate::thread::{Thread, registers, table};
use alloc::vec::Vec;
use core::cell::Cell;
use core::ffi::c_void;
use core::sync::atomic::{AtomicBool, AtomicI32, AtomicU64, Ordering::*};
use deadheat_model::ThreadId;

/// The program's idea of a handler.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Handler {
    /// Address, `SIG_DFL` or `SIG_IGN`.
    pub address: usize,
    /// Signals blocked while it runs.
    pub mask: u64,
    /// `SA_*`.
    pub flags: i32,
}

const DEFAULT: Handler = Handler {
    address: libc::SIG_DFL,
    mask: 0,
    flags: 0,
};

/// A `siginfo_t`, in words.
type Info = [u64; 16];

/// A signal that a thread sent within the process, and what comes with it.
struct Sent {
    /// The thread that it is for; none if it is for the process.
    to: Option<ThreadId>,
    signal: i32,
    info: Info,
}

/// The first of the signals that are queued: each is delivered as often as it was sent.
const FIRST_QUEUED: i32 = 34;

struct Signals {
    handlers: [Cell<Handler>; 65],
    /// What came with the last of each that the kernel delivered.
    infos: [Cell<Info>; 65],
    /// Those that are pending, in order.
    sent: Held<Vec<Sent>>,
    /// Pending for the process: every thread blocks them.
    process: Cell<u64>,
    /// The signals that were last sent to the process, and not to one thread.
    for_process: Cell<u64>,
    /// The signals that were last sent by another process.
    from_outside: Cell<u64>,
    /// Read from descriptors.
    watched: Cell<u64>,
    installed: Cell<bool>,
}

static SIGNALS: Shared<Signals> = Shared(Signals {
    handlers: [const { Cell::new(DEFAULT) }; 65],
    infos: [const { Cell::new([0; 16]) }; 65],
    sent: Held::new(Vec::new()),
    process: Cell::new(0),
    for_process: Cell::new(0),
    from_outside: Cell::new(0),
    watched: Cell::new(0),
    installed: Cell::new(false),
});
/// Came from the kernel, not yet looked at.
static ARRIVED: AtomicU64 = AtomicU64::new(0);
static EVENT: AtomicI32 = AtomicI32::new(-1);
/// SIGTERM is recorded though its action is the default.
static ENDING: AtomicBool = AtomicBool::new(false);

/// Bit of a signal in a set.
pub fn bit(signal: i32) -> u64 {
    1u64.checked_shl(signal as u32 - 1).unwrap_or(0)
}

/// Descriptor that becomes readable when a signal is recorded; -1 while no handler is installed.
pub fn event_descriptor() -> i32 {
    EVENT.load(Relaxed)
}

/// Makes the event descriptor, out of the way of the program's numbers.
fn open_event() {
    if let Some(fd) = crate::in_place::event_descriptor() {
        return EVENT.store(fd, Relaxed);
    }
    // SAFETY: plain descriptor calls.
    unsafe {
        let flags = libc::EFD_NONBLOCK | libc::EFD_CLOEXEC;
        let fd = sys!(libc::SYS_eventfd2, 0i32, flags) as i32;
        let mut limit = libc::rlimit {
            rlim_cur: 256,
            rlim_max: 256,
        };
        sys!(libc::SYS_prlimit64, 0i32, libc::RLIMIT_NOFILE, 0usize, &raw mut limit);
        let wanted = limit.rlim_cur.min(1024).saturating_sub(16);
        let high = sys!(libc::SYS_fcntl, fd, libc::F_DUPFD_CLOEXEC, wanted) as i32;
        if high >= 0 {
            sys!(libc::SYS_close, fd);
        }
        EVENT.store(if high >= 0 { high } else { fd }, Relaxed);
    }
}

/// Empties the event descriptor.
pub fn clear_event() {
    let mut count = 0u64;
    // SAFETY: eight bytes.
    let got = unsafe { sys!(libc::SYS_read, event_descriptor(), &raw mut count, 8usize) };
    if got == -(libc::EBADF as isize) {
        // The program closed every descriptor it did not know.
        open_event();
    }
}

/// The recorder. Runs on any kernel thread at any time, also while its thread runs elsewhere: it touches nothing of the
/// thread's, `errno` neither.
extern "C" fn recorder(signal: i32, info: *const c_void, _: *const c_void) {
    if !info.is_null() {
        // SAFETY: a siginfo has 128 bytes; the slot is written by one signal at a time.
        unsafe { SIGNALS.infos[signal as usize].set(*(info as *const Info)) };
    }
    ARRIVED.fetch_or(bit(signal), AcqRel);
    events::signal_arrived();
    let one = 1u64;
    // SAFETY: eight bytes.
    unsafe { sys!(libc::SYS_write, event_descriptor(), &raw const one, 8usize) };
}

/// Whether a signal came that was not yet looked at, or the timer went off.
#[inline]
pub fn arrived() -> bool {
    ARRIVED.load(Relaxed) != 0
        || crate::os::timers::signal_deadline().min(crate::os::timers::work_deadline()) <= crate::os::clock::now()
}

/// Whether a signal came that was not yet looked at.
#[inline(always)]
pub fn came() -> bool {
    ARRIVED.load(Relaxed) != 0
}

/// Whether a handler is installed that the outside may set off.
pub fn may_come() -> bool {
    SIGNALS.installed.get()
}

/// Directs what came to threads.
pub fn collect() {
    let arrived = ARRIVED.swap(0, AcqRel);
    let mut came = arrived;
    if crate::os::clock::timer_fired() {
        came |= bit(libc::SIGALRM);
    }
    crate::os::timers::send_signals();
    let signals = &*SIGNALS;
    came |= signals.process.take();
    while came != 0 {
        let signal = came.trailing_zeros() as i32 + 1;
        came &= came - 1;
        post(signal);
        if arrived & bit(signal) != 0 && signals.infos[signal as usize].get()[1] as i32 == libc::SI_USER {
            signals.from_outside.update(|old| old | bit(signal));
        }
    }
}

/// A write of this thread has failed with `EPIPE`. If the kernel has sent a signal for that, the handler runs before the call returns.
pub fn broken_pipe(t: &Thread) {
    let signal = bit(libc::SIGPIPE);
    SIGNALS.for_process.update(|old| old & !signal);
    if ARRIVED.fetch_and(!signal, AcqRel) & signal != 0 {
        t.pending.update(|old| old | signal);
        t.raised.set(signal & !t.mask.get());
        deliver(t);
    }
}

/// Who takes a signal that is for the process.
fn taker(signal: i32) -> Option<&'static Thread> {
    let bit = bit(signal);
    let waits = |t: &Thread| matches!(t.wait.get(), Wait::SignalSet(set) if set & bit != 0);
    let mut threads = table::threads();
    threads.find(|t| t.mask.get() & bit == 0 || waits(t))
}

/// A signal is pending for the process.
pub fn post(signal: i32) {
    SIGNALS.for_process.update(|old| old | bit(signal));
    SIGNALS.from_outside.update(|old| old & !bit(signal));
    match taker(signal) {
        Some(t) => t.pending.update(|old| old | bit(signal)),
        None if watched(signal) => {
            let signals = &*SIGNALS;
            let mine = |s: &Sent| s.signal == signal && s.to.is_none();
            let mut sent = signals.sent.borrow_mut();
            let info = sent.iter().position(mine).map(|at| sent.remove(at).info);
            to_kernel(None, signal, info.unwrap_or(signals.infos[signal as usize].get()));
        }
        None => SIGNALS.process.update(|old| old | bit(signal)),
    }
}

/// The pending signals of this thread that the kernel could have given to another one.
///
/// Linux prefers the main thread unless that blocks the signal, as it does inside the handler. Only a signal from another process can come
/// again just then. A thread keeps any signal that ends its wait, since the program may count on that.
pub fn movable(t: &Thread) -> u64 {
    let mut pending = t.pending.get() & SIGNALS.for_process.get();
    if t.id == ThreadId::MAIN {
        pending &= SIGNALS.from_outside.get();
    }
    let ends_wait = |signal: i32| match t.wait.get() {
        Wait::None | Wait::Lock(..) | Wait::Join(_) | Wait::Condition(_) => false,
        Wait::Descriptors | Wait::Retry => handler(signal).flags & libc::SA_RESTART == 0 || t.timed(),
        _ => true,
    };
    let movable = (1..=64).filter(|signal| pending & bit(*signal) != 0 && !ends_wait(*signal));
    movable.fold(0, |set, signal| set | bit(signal))
}

/// The signal of a timer of the processor's time comes to a thread that uses that: by turns to the running one and to those
/// that spin.
pub fn post_to_working(signal: i32) {
    static POSTED: Shared<Cell<usize>> = Shared::cell(0);
    let running = crate::thread::table::me_unsettled().map(|t| t.id);
    let works =
        |t: &Thread| matches!(t.wait.get(), Wait::Spin(..)) || t.wait.get() == Wait::None && Some(t.id) == running;
    let takers = || table::threads().filter(|t| works(t) && t.mask.get() & bit(signal) == 0);
    POSTED.update(|old| old + 1);
    match takers().nth(POSTED.get() % takers().count().max(1)) {
        Some(t) => t.pending.update(|old| old | bit(signal)),
        None => post(signal),
    }
}

/// Whether the program reads this signal from a descriptor.
pub fn watched(signal: i32) -> bool {
    SIGNALS.watched.get() & bit(signal) != 0
}

/// The program reads these signals from a descriptor: those that are pending, or come while they are blocked, are the
/// kernel's, which shows them there.
pub fn watch(set: u64) {
    let signals = &*SIGNALS;
    signals.watched.update(|old| old | set);
    let mut moved = signals.process.take();
    while moved != 0 {
        let signal = moved.trailing_zeros() as i32 + 1;
        moved &= moved - 1;
        post(signal);
    }
    for t in table::threads() {
        let mut moved = t.pending.get() & t.mask.get() & set;
        t.pending.update(|old| old & !moved);
        while moved != 0 {
            let signal = moved.trailing_zeros() as i32 + 1;
            moved &= moved - 1;
            let info = accompanying(t, signal);
            to_kernel(Some(t.kernel_id.get()), signal, info);
        }
    }
}

/// Makes a signal, which is blocked, pending in the kernel: for a thread or the process. What a thread may not say that
/// comes with it the kernel says.
fn to_kernel(thread: Option<i32>, signal: i32, mut info: Info) {
    info[0] = signal as u64 & 0xffff_ffff;
    let own = matches!(info[1] as i32, libc::SI_QUEUE | libc::SI_TIMER);
    // SAFETY: a signal to ourselves with what comes with it.
    unsafe {
        match thread {
            Some(thread) if own => sys!(libc::SYS_rt_tgsigqueueinfo, getpid(), thread, signal, info.as_ptr()),
            Some(thread) => sys!(libc::SYS_tgkill, getpid(), thread, signal),
            None if own => sys!(libc::SYS_rt_sigqueueinfo, getpid(), signal, info.as_ptr()),
            None => sys!(libc::SYS_kill, getpid(), signal),
        }
    };
}

/// What a thread of this process sends with a signal: `SI_USER` and the like, and the value of `sigqueue`.
fn sent(to: Option<ThreadId>, signal: i32, code: i32, value: u64) -> Sent {
    // SAFETY: the call takes nothing and cannot fail.
    let user = unsafe { sys!(libc::SYS_getuid) } as u64;
    let mut info = [0; 16];
    (info[1], info[2], info[3]) = (
        u64::from(code as u32),
        super::own_ids::shown_process() as u64 | user << 32,
        value,
    );
    Sent { to, signal, info }
}

/// Sends a signal to the process, from within.
pub fn post_from_within(signal: i32, code: i32, value: u64) {
    let signals = &*SIGNALS;
    let pending = signals.process.get() | taker(signal).map_or(0, |t| t.pending.get());
    if signal >= FIRST_QUEUED || pending & bit(signal) == 0 {
        signals.sent.borrow_mut().push(sent(None, signal, code, value));
    }
    post(signal);
}

/// Sends a signal to a thread, from within.
pub fn send(t: &Thread, signal: i32, code: i32, value: u64) {
    SIGNALS.for_process.update(|old| old & !bit(signal));
    if code != libc::SI_TIMER && t.id == crate::sched::running::current() {
        t.raised.set(bit(signal));
    }
    let awaited = matches!(t.wait.get(), Wait::SignalSet(set) if set & bit(signal) != 0);
    if watched(signal) && t.mask.get() & bit(signal) != 0 && !awaited {
        return to_kernel(Some(t.kernel_id.get()), signal, sent(None, signal, code, value).info);
    }
    if signal >= FIRST_QUEUED || t.pending.get() & bit(signal) == 0 {
        SIGNALS.sent.borrow_mut().push(sent(Some(t.id), signal, code, value));
    }
    t.pending.update(|old| old | bit(signal));
}

/// What comes with a signal that is no longer pending for the thread; it is again if it was sent more often.
fn accompanying(t: &Thread, signal: i32) -> Info {
    let (mut sent, infos) = (SIGNALS.sent.borrow_mut(), &SIGNALS.infos);
    let mine = |s: &Sent| s.signal == signal && s.to.is_none_or(|to| to == t.id);
    let mut info = match sent.iter().position(mine) {
        Some(at) => sent.remove(at).info,
        None => infos[signal as usize].get(),
    };
    if sent.iter().any(mine) {
        t.pending.update(|old| old | bit(signal));
    }
    info[0] = signal as u64 & 0xffff_ffff | info[0] & !0xffff_ffff;
    info
}

/// A signal of this set that is pending for the thread or the process, and what comes with it; it no longer is.
pub fn take(t: &Thread, set: u64) -> Option<(i32, Info)> {
    collect();
    let signals = &*SIGNALS;
    let pending = (t.pending.get() | signals.process.get()) & set;
    if pending == 0 {
        return None;
    }
    let lowest = pending & pending.wrapping_neg();
    t.pending.update(|old| old & !lowest);
    signals.process.update(|old| old & !lowest);
    let signal = lowest.trailing_zeros() as i32 + 1;
    events::signal_taken(t, signal);
    Some((signal, accompanying(t, signal)))
}

/// Signals pending for the thread or the process.
pub fn pending(t: &Thread) -> u64 {
    t.pending.get() | SIGNALS.process.get()
}

/// Whether a signal's action is left to the kernel: crashes, and what cannot be caught.
pub fn synchronous(signal: i32) -> bool {
    ending::is_crash(signal) || matches!(signal, libc::SIGKILL | libc::SIGSTOP) || !(1..=64).contains(&signal)
}

/// The program's handler for a signal.
pub fn handler(signal: i32) -> Handler {
    SIGNALS.handlers.get(signal as usize).map_or(DEFAULT, Cell::get)
}

/// Whether a signal's default action ends the process.
fn ends(signal: i32) -> bool {
    use libc::{SIGCHLD, SIGCONT, SIGSTOP, SIGTSTP, SIGTTIN, SIGTTOU, SIGURG, SIGWINCH};
    !matches!(
        signal,
        SIGCHLD | SIGCONT | SIGSTOP | SIGTSTP | SIGTTIN | SIGTTOU | SIGURG | SIGWINCH
    )
}

/// Whether the program handles the signal by a function.
pub fn handled(signal: i32) -> bool {
    handler(signal).address > libc::SIG_IGN
}

/// Sees to it that a SIGTERM from outside, which would end the process, first lets it tell how it ended.
pub fn watch_end() {
    ENDING.store(true, Relaxed);
    if handler(libc::SIGTERM) == DEFAULT {
        install(libc::SIGTERM, DEFAULT);
    }
}

/// Installs the program's handler; the kernel's answer.
pub fn install(signal: i32, new: Handler) -> i32 {
    let caught = new.address > libc::SIG_IGN;
    let recorded = caught || signal == libc::SIGTERM && new.address == libc::SIG_DFL && ENDING.load(Relaxed);
    if recorded && event_descriptor() < 0 {
        open_event();
    }
    let quiet = libc::SA_NOCLDSTOP | libc::SA_NOCLDWAIT;
    // SAFETY: a valid action; zeroed masks are empty.
    let result = unsafe {
        let mut action: libc::sigaction = core::mem::zeroed();
        action.sa_sigaction = if recorded {
            recorder as *const () as usize
        } else {
            new.address
        };
        action.sa_flags = if recorded {
            libc::SA_SIGINFO | libc::SA_RESTART | new.flags & quiet
        } else {
            new.flags & !libc::SA_ONSTACK
        };
        let set = real!(sigaction: fn(i32, *const libc::sigaction, *mut libc::sigaction) -> i32);
        set(signal, &action, core::ptr::null_mut())
    };
    if result == 0 {
        let signals = &*SIGNALS;
        signals.handlers[signal as usize].set(new);
        signals
            .installed
            .update(|old| old | (caught && signal != libc::SIGPIPE && signal != libc::SIGCHLD));
    }
    result
}

/// Tells the tool, once, that a handler has run or that a timer could make one run.
pub fn note_handler() {
    static IS_NOTED: Shared<Cell<bool>> = Shared::cell(false);
    if !IS_NOTED.replace(true) {
        crate::base::report::write(&deadheat_wire::record::Record::HandlesSignals);
    }
}

/// Changes the mask of a thread in the model and in the kernel; then delivers what may come now.
pub fn set_mask(t: &Thread, mask: u64) -> u64 {
    let old = t.mask.get();
    let mask = mask & !(bit(libc::SIGKILL) | bit(libc::SIGSTOP));
    if mask != old {}
    t.mask.set(mask);
    let mask = kernel_mask(mask);
    // SAFETY: eight bytes of mask.
    unsafe {
        sys!(
            libc::SYS_rt_sigprocmask,
            libc::SIG_SETMASK,
            &raw const mask,
            0usize,
            8usize
        )
    };
    collect();
    deliver(t);
    old
}

/// Runs the handlers of the signals that the thread has pending and does not block.
pub fn deliver(t: &Thread) {
    if t.cancel_due.get() && t.keep.get() == 0 {
        crate::sched::cancel::arrives(t);
    }
    if arrived() {
        collect();
    }
    while t.pending.get() & !t.mask.get() != 0 && t.keep.get() == 0 {
        let signal = (t.pending.get() & !t.mask.get()).trailing_zeros() as i32 + 1;
        t.pending.update(|old| old & !bit(signal));
        run(t, signal);
    }
}

fn run(t: &Thread, signal: i32) {
    let handler = handler(signal);
    let mut info = accompanying(t, signal);
    if handler.address == libc::SIG_IGN {
        return;
    }
    if handler.address == libc::SIG_DFL {
        if ends(signal) {
            ending::finish(deadheat_wire::record::EndKind::Signal(signal), None);
            ending::die(signal);
        }
        // SAFETY: lets the kernel act: stop, or nothing.
        unsafe { sys!(libc::SYS_tgkill, getpid(), t.kernel_id.get(), signal) };
        return;
    }
    scheduler().trail.mix(t.id, Event::Signal, signal as u64);
    note_handler();
    events::signal_taken(t, signal);
    crate::sched::state::progress();
    if handler.flags & libc::SA_RESETHAND != 0 {
        install(signal, DEFAULT);
    }
    t.handler_flags.set(handler.flags);
    let own = if handler.flags & libc::SA_NODEFER == 0 {
        bit(signal)
    } else {
        0
    };
    let (mask, wait, deadline, frame): (u64, Wait, u64, Frame) =
        (t.mask.get(), t.wait.get(), t.deadline.get(), t.frame.get());
    let (outcome, next, error) = (t.outcome.get(), t.next.get(), errno());
    t.mask.update(|old| old | (handler.mask | own));
    t.wait.set(Wait::None);
    t.deadline.set(crate::thread::NEVER);
    t.handlers.update(|old| old + 1);
    let any_time = t.raised.take() != bit(signal);
    let interrupted = t.interrupted.replace(any_time);
    let mut context = [0u64; 128];
    // SAFETY: the program's handler, called as the kernel would; it may never return (siglongjmp).
    let function: Function = unsafe { core::mem::transmute(handler.address) };
    let (info, context): (*mut c_void, *mut c_void) = (info.as_mut_ptr().cast(), context.as_mut_ptr().cast());
    let alternate = alternate_stack(handler.flags);
    let before = t.alternate_stack.get();
    match alternate {
        Some(stack) => {
            let low = stack.ss_sp as u64;
            let high = (low + stack.ss_size as u64) & !15;
            t.alternate_stack.set((low, high));
            let disarms = stack.ss_flags & AUTODISARM != 0;
            if disarms {
                set_alternate_stack(&NO_STACK);
            }
            // SAFETY: the program gave this memory for it, and nothing runs there.
            registers::keeping(|| unsafe { call_on(high, function, signal, info, context) });
            if disarms {
                set_alternate_stack(&stack);
            }
        }
        None => registers::keeping(|| function(signal, info, context)),
    }
    t.alternate_stack.set(before);
    ending::expect_time_limit(false);
    t.handlers.update(|old| old - 1);
    t.interrupted.set(interrupted);
    if any_time && errno() != error {
        events::handler_changed_errno(t, handler.address);
    }
    t.mask.set(mask);
    t.wait.set(wait);
    t.deadline.set(deadline);
    t.frame.set(frame);
    t.outcome.set(outcome);
    t.next.set(next);
    set_errno(error);
}

/// Such a stack is none as long as a handler runs on it (`SS_AUTODISARM`).
const AUTODISARM: i32 = 1 << 31;
const NO_STACK: libc::stack_t = libc::stack_t {
    ss_sp: core::ptr::null_mut(),
    ss_flags: libc::SS_DISABLE,
    ss_size: 0,
};

fn set_alternate_stack(stack: &libc::stack_t) {
    // SAFETY: a stack that the program gave, or none.
    unsafe { sys!(libc::SYS_sigaltstack, &raw const *stack, 0usize) };
}

/// The stack that the program gave for handlers like this one, if the thread is not on it already.
fn alternate_stack(flags: i32) -> Option<libc::stack_t> {
    if flags & libc::SA_ONSTACK == 0 {
        return None;
    }
    let mut stack = NO_STACK;
    // SAFETY: the kernel fills our own structure.
    unsafe { sys!(libc::SYS_sigaltstack, 0usize, &raw mut stack) };
    let given = stack.ss_flags & (libc::SS_DISABLE | libc::SS_ONSTACK) == 0;
    given.then_some(stack)
}

type Function = extern "C" fn(i32, *mut c_void, *mut c_void);

/// Calls a handler on a stack that ends at `top`. The frame pointer stays, so that exceptions and exits of threads unwind
/// through here.
///
/// # Safety
/// There must be room for the handler below `top`, which is a multiple of 16.
#[inline(never)]
unsafe fn call_on(top: u64, function: Function, signal: i32, info: *mut c_void, context: *mut c_void) {
    // SAFETY: the stack pointer comes back as it was, by a register that calls keep.
    unsafe {
        core::arch::asm!(
            "mov r12, rsp",
            "mov rsp, {top}",
            "call {function}",
            "mov rsp, r12",
            top = in(reg) top,
            function = in(reg) function,
            in("rdi") signal,
            in("rsi") info,
            in("rdx") context,
            out("r12") _,
            clobber_abi("C"),
        );
    }
}

/// Whether an interrupted call is restarted: the last handler asked for it.
pub fn restarts(t: &Thread) -> bool {
    t.handler_flags.get() & libc::SA_RESTART != 0
}

/// A child process starts without pending signals, with an event descriptor of its own.
pub fn forked(t: &Thread) {
    t.pending.set(0);
    let signals = &*SIGNALS;
    signals.process.set(0);
    signals.sent.borrow_mut().clear();
    ARRIVED.store(0, Release);
    if event_descriptor() >= 0 {
        // SAFETY: our own descriptor.
        unsafe { sys!(libc::SYS_close, event_descriptor()) };
        open_event();
    }
}

/// Signals that the kernel delivers although the program has blocked them.
static NEVER_BLOCKED: AtomicU64 = AtomicU64::new(0);

/// From now on, these signals are left out of the masks that are given to the kernel.
pub fn never_block(signals: u64) {
    NEVER_BLOCKED.store(signals, Relaxed);
}

/// The mask that the kernel gets for this mask of the program.
pub fn kernel_mask(mask: u64) -> u64 {
    mask & !NEVER_BLOCKED.load(Relaxed)
}
