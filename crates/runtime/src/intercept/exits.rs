//! Ways out of the process that pass `exit` by, and what runs at `exit`.
//!
//! Whoever registers a function (static destructors are such) does so before it runs: the list has a lock in libc. So
//! beside each function one of ours is registered, which runs just before it.
//!
//! Before any of that, where `main` returns or `exit` is called, is a scheduling point: other threads may go on as long as
//! nothing has been torn down.

use super::interpose;
use crate::base::frames::frame;
use crate::base::real::real;
use crate::detect::{crashes, observe};
use crate::events::Place;
use crate::os::ending;
use crate::sched::{running, stuck, token};
use crate::thread::table;
use core::ffi::c_void;
use core::sync::atomic::{AtomicU32, Ordering::Relaxed};
use deadheat_model::ObjectKind;
use deadheat_wire::record::EndKind;
use libc::c_int;

/// Stands for libc's list of functions; only its address is used.
static REGISTERED: AtomicU32 = AtomicU32::new(0);

type Destructor = extern "C" fn(*mut c_void);

/// Runs before a function of the program's does.
extern "C" fn before(_: *mut c_void) {
    if let Some(t) = running::me() {
        observe::acquire_edge(t.id, ObjectKind::Once, &raw const REGISTERED as u64);
    }
}

/// The running thread registered a function for the end of this module.
fn registered(t: &crate::thread::Thread, module: *mut c_void) {
    observe::release_edge(t.id, ObjectKind::Once, &raw const REGISTERED as u64);
    // SAFETY: a function that lives as long as the process.
    unsafe {
        real!(__cxa_atexit: fn(Destructor, *mut c_void, *mut c_void) -> c_int)(before, core::ptr::null_mut(), module)
    };
}

interpose! {
    fn __cxa_atexit(t; function: Destructor, argument: *mut c_void, module: *mut c_void) -> c_int {
        let result = real!(__cxa_atexit: fn(Destructor, *mut c_void, *mut c_void) -> c_int)(function, argument, module);
        registered(t, module);
        result
    }
    fn on_exit(t; function: extern "C" fn(c_int, *mut c_void), argument: *mut c_void) -> c_int {
        let result = real!(on_exit: fn(extern "C" fn(c_int, *mut c_void), *mut c_void) -> c_int)(function, argument);
        registered(t, core::ptr::null_mut());
        result
    }
}

/// Ends the process.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn exit(status: c_int) -> ! {
    if let Some(t) = running::me().filter(|_| ending::HAS_WAITED_FOR_ALL.load(Relaxed)) {
        observe::acquire_all(t.id);
    }
    token::leave_process();
    super::openmp::before_exit();
    // SAFETY: does not return.
    unsafe {
        real!(exit: fn(c_int) -> ())(status);
        core::hint::unreachable_unchecked()
    }
}

/// Ends the process at once.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn _exit(status: c_int) -> ! {
    ending::exit_now(status)
}

/// Ends the process at once.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn _Exit(status: c_int) -> ! {
    // SAFETY: the same function.
    unsafe { _exit(status) }
}

/// Runs the `at_quick_exit` handlers and ends the process.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quick_exit(status: c_int) {
    if table::active() {
        // The handlers run after the last record.
        crate::os::usage::lose_marks(|_| true);
        ending::finish(EndKind::Exit(status & 255), None);
    }
    // SAFETY: does not return.
    unsafe { real!(quick_exit: fn(c_int) -> ())(status) }
}

/// Ends the process by SIGABRT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn abort() {
    if let Some(t) = running::me() {
        t.frame.set(frame!());
        aborts(t);
    }
    // SAFETY: does not return.
    unsafe { real!(abort: fn() -> ())() }
}

/// Records that the thread aborts here, unless the program handles SIGABRT by itself.
pub fn aborts(t: &crate::thread::Thread) {
    if crate::intercept::signal_calls::kernel_handler(libc::SIGABRT).is_none_or(crashes::is_ours) {
        record_signal(t, libc::SIGABRT);
    }
}

/// Ends the process if the signal that it sends to itself is SIGKILL. No handler could record that end, and the tool would take it for
/// a kill from outside.
pub fn die_if_killed(t: &crate::thread::Thread, signal: c_int) {
    if signal == libc::SIGKILL {
        record_signal(t, signal);
        ending::die(signal);
    }
}

fn record_signal(t: &crate::thread::Thread, signal: c_int) {
    let mut stack = stuck::stack(t);
    // A place in the call: what follows one that does not return may be another function.
    if let Some(first) = stack.first_mut() {
        *first -= 1;
    }
    ending::finish(EndKind::Signal(signal), Some(Place { at: (t.id, stack), fault: None }));
}
