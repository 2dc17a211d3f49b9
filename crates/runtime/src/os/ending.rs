//! How a run ends: exit, a signal that kills, a failed assertion, being stuck. Each is recorded once.

use crate::base::held::Held;
use crate::base::real::real;
use crate::base::sys::{getpid, sys};
use crate::base::{held, report};
use crate::events;
use crate::events::Place;
use crate::thread::{Thread, table};
use alloc::string::String;
use alloc::vec::Vec;
use core::sync::atomic::{AtomicBool, Ordering::*};
use deadheat_wire::record::{EndKind, Record};

/// Signals that tell of a crash.
pub const CRASHES: [i32; 7] = [
    libc::SIGSEGV,
    libc::SIGBUS,
    libc::SIGFPE,
    libc::SIGILL,
    libc::SIGABRT,
    libc::SIGTRAP,
    libc::SIGSYS,
];
/// Size of the stacks that crash handlers run on.
const ALTERNATE: usize = 64 << 10;

static ENDED: AtomicBool = AtomicBool::new(false);

/// Stacks of crash handlers that ended threads left.
static STACKS: Held<Vec<*mut u8>> = Held::new(Vec::new());

/// Gives this thread a stack for crash handlers, so that a stack overflow is seen too.
pub fn alternate_stack(t: &Thread, fresh: *mut u8) {
    t.alternate.set(fresh);
    let stack = libc::stack_t {
        ss_sp: fresh.cast(),
        ss_flags: 0,
        ss_size: ALTERNATE,
    };
    // SAFETY: memory that lives as long as the process, used by one thread at a time.
    unsafe { sys!(libc::SYS_sigaltstack, &raw const stack, 0usize) };
}

/// A stack.
pub fn new_stack() -> *mut u8 {
    let stacks = &mut *STACKS.borrow_mut();
    stacks
        .pop()
        .unwrap_or_else(|| Vec::<u8>::with_capacity(ALTERNATE).leak().as_mut_ptr())
}

/// A thread ends; the next one is created only after it is gone.
pub fn give_back_stack(t: &Thread) {
    STACKS.borrow_mut().push(t.alternate.replace(core::ptr::null_mut()));
}

/// Whether a signal is one of those whose default tells of a crash.
pub fn is_crash(signal: i32) -> bool {
    CRASHES.contains(&signal)
}

pub fn set_handler(signal: i32, handler: usize, flags: i32) {
    // SAFETY: a valid action; zeroed masks are empty.
    unsafe {
        let mut action: libc::sigaction = core::mem::zeroed();
        action.sa_sigaction = handler;
        action.sa_flags = flags;
        let set = real!(sigaction: fn(i32, *const libc::sigaction, *mut libc::sigaction) -> i32);
        set(signal, &action, core::ptr::null_mut());
    }
}

/// Dies of a signal.
pub fn die(signal: i32) -> ! {
    set_handler(signal, libc::SIG_DFL, 0);
    let set = 1u64 << (signal - 1);
    // SAFETY: unblocks and raises.
    unsafe {
        sys!(
            libc::SYS_rt_sigprocmask,
            libc::SIG_UNBLOCK,
            &raw const set,
            0usize,
            8usize
        );
        sys!(libc::SYS_tgkill, getpid(), crate::base::sys::gettid(), signal);
    }
    crate::base::sys::exit_group(128 + signal)
}

/// Gives up: says why on standard error and, if there is a record file, there.
pub fn refuse(why: &str) -> ! {
    // SAFETY: the process ends here.
    unsafe { held::abandon_borrows() };
    crate::os::invocation::fall_back();
    crate::base::sys::say(&alloc::format!("deadheat: {why}"));
    report::write(&Record::Notice(deadheat_wire::record::Notice::Text(why.into())));
    finish(EndKind::Refused, None);
    crate::base::sys::exit_group(crate::base::settings::REFUSED)
}

/// Ends a run that the program has not finished.
pub fn end_early() -> ! {
    // SAFETY: the process ends here.
    unsafe { held::abandon_borrows() };
    if crate::base::settings::plan().is_some_and(|plan| plan.trace) {
        flush_standard_output();
    }
    report::write(&Record::EndedEarly);
    IS_EARLY.store(true, Release);
    finish(EndKind::Exit(0), None);
    crate::base::sys::exit_group(0)
}

/// Lets the tool see all that the program has printed up to the end of a trace.
fn flush_standard_output() {
    unsafe extern "C" {
        static stdout: *mut libc::FILE;
    }
    // SAFETY: no other thread runs, and none is paused inside the C library.
    unsafe { real!(fflush_unlocked: fn(*mut libc::FILE) -> libc::c_int)(stdout) };
}

static IS_EARLY: AtomicBool = AtomicBool::new(false);

/// Whether the run is ending in [`end_early`].
pub fn is_early() -> bool {
    IS_EARLY.load(core::sync::atomic::Ordering::Acquire)
}

/// A child process, or a failed exec: the end is still to come.
pub fn not_yet() {
    ENDED.store(false, Release);
}

/// The process exits because all its threads have ended.
pub static HAS_WAITED_FOR_ALL: AtomicBool = AtomicBool::new(false);

/// The last thread of a process leaves: the process ends as if `main` had returned 0.
pub fn exit_for_last(_t: &Thread) -> ! {
    HAS_WAITED_FOR_ALL.store(true, Release);
    // SAFETY: runs exit handlers on this thread, with the token.
    unsafe { libc_exit(0) }
}

unsafe extern "C" {
    #[link_name = "exit"]
    fn libc_exit(status: i32) -> !;
}

/// Ends the process as `_exit` does.
pub fn exit_now(status: i32) -> ! {
    // SAFETY: the process ends here.
    unsafe { held::abandon_borrows() };
    crate::os::invocation::note_exit(status);
    if table::active() {
        finish(EndKind::Exit(status & 255), None);
    }
    crate::base::sys::exit_group(status)
}

/// Writes what is left to write and how the run ended; only the first call counts.
pub fn finish(how: EndKind, place: Option<Place>) {
    if ENDED.swap(true, AcqRel) {
        return;
    }
    match how {
        EndKind::Exit(1..) | EndKind::Signal(_) if IS_AT_TIME_LIMIT.load(Relaxed) => events::run_ends(EndKind::Deadlock, None),
        _ => events::run_ends(how, place),
    }
}

static IS_AT_TIME_LIMIT: AtomicBool = AtomicBool::new(false);

/// Says whether an alarm's handler runs while all threads are stuck. If the process then fails, it ends as their deadlock.
pub fn expect_time_limit(is_expected: bool) {
    IS_AT_TIME_LIMIT.store(is_expected, Relaxed);
}

static ASSERTION: Held<Option<String>> = Held::new(None);

/// Keeps the message of a failed assertion for the record.
pub fn failed_assertion(message: String) {
    *ASSERTION.borrow_mut() = Some(message);
}

/// The message of the assertion that has failed, if one has.
pub fn take_assertion() -> Option<String> {
    ASSERTION.borrow_mut().take()
}

/// Whether the end of the run has been recorded.
pub fn has_ended() -> bool {
    ENDED.load(Relaxed)
}
