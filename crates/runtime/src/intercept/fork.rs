//! `fork` and its kind: the child goes on under control with its one thread, as a process of its own in the record.

use super::interpose;
use crate::base::frames::frame;
use crate::base::real::real;
use crate::base::{not_modelled, report, settings};
use crate::detect::observe;
use crate::os::{ending, signals};
use crate::sched::running::me;
use crate::sched::token::{self, point};
use crate::sched::{state, switching};
use crate::thread::table;
use core::ffi::c_void;
use core::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use deadheat_model::{ObjectKind, Operation};
use libc::{c_int, pid_t};

/// Number of this process.
static OWN: AtomicU32 = AtomicU32::new(0);

/// A fork is made by a call that we see.
static OURS: AtomicBool = AtomicBool::new(false);

type Handler = Option<extern "C" fn()>;

/// Stands for libc's list of handlers, which has a lock; only its address is used.
static REGISTERED: AtomicU32 = AtomicU32::new(0);

/// Sees to every fork, also those within libc. Registered first, so it runs first in the child.
pub fn start() {
    OWN.store(crate::base::sys::getpid() as u32, Relaxed);
    // SAFETY: functions that live as long as the process.
    unsafe {
        real!(__register_atfork: fn(Handler, Handler, Handler, *const c_void) -> i32)(
            Some(before),
            Some(in_parent),
            Some(in_child),
            core::ptr::null(),
        )
    };
}

interpose! {
    fn __register_atfork(t; before: Handler, parent: Handler, child: Handler, object: *const c_void) -> i32 {
        observe::release_edge(t.id, ObjectKind::Once, &raw const REGISTERED as u64);
        real!(__register_atfork: fn(Handler, Handler, Handler, *const c_void) -> i32)(before, parent, child, object)
    }
}

extern "C" fn before() {
    if me().is_some() {
        crate::os::own_ids::need_real();
        crate::os::family::forks();
    }
}

/// A fork that libc makes within, whose child's id is not seen.
extern "C" fn in_parent() {
    if me().is_some() && !OURS.load(Relaxed) {
        crate::os::family::born();
    }
}

/// What became of a process that was announced.
fn made(child: pid_t) {
    if me().is_none() {
        return;
    }
    match u32::try_from(child) {
        Ok(0) => {}
        Ok(child) => crate::os::family::made(child),
        Err(_) => crate::os::family::born(),
    }
}

extern "C" fn in_child() {
    let Some(t) = me() else { return };
    t.kernel_id.set(crate::base::sys::gettid());
    switching::forked(t);
    crate::base::processor::forked();
    OURS.store(false, Relaxed);
    if !settings::plan().is_some_and(|p| p.follow) {
        crate::detect::unseen::end();
        table::stop();
        return;
    }
    // The parent may have ended already.
    let parent = OWN.swap(crate::base::sys::getpid() as u32, Relaxed);
    crate::os::family::forked();
    token::forked(t);
    signals::forked(t);
    crate::os::clock::set_timer(0, 0);
    crate::os::timers::forked();
    report::forked();
    crate::os::peer::forked(parent);
    crate::os::family::start();
    crate::os::family::announce(Some(parent), alloc::vec::Vec::new());
    observe::forked(t.id);
    crate::direct::event_trace::forked();
    crate::concolic::forked();
    crate::concolic::connections::forked();
}

/// Makes a child process.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn fork() -> pid_t {
    if let Some(t) = me() {
        t.frame.set(frame!());
        crate::sched::search::reaches_fork();
        point(Operation::External);
        crate::os::own_ids::need_real();
        state::scheduler().others.set(true);
        state::scheduler().trail.flush();
        // Handlers run now that others registered.
        observe::acquire_edge(t.id, ObjectKind::Once, &raw const REGISTERED as u64);
    }
    OURS.store(true, Relaxed);
    // SAFETY: the real function.
    let child = unsafe { real!(fork: fn() -> pid_t)() };
    OURS.store(false, Relaxed);
    made(child);
    if child != 0 {
        point(Operation::Continue);
    }
    child
}

/// As `fork`: the parent need not wait, the child has memory of its own.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn vfork() -> pid_t {
    // SAFETY: no arguments.
    unsafe { fork() }
}

/// `fork` without the handlers.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn _Fork() -> pid_t {
    if let Some(t) = me() {
        t.frame.set(frame!());
    }
    // SAFETY: the real function.
    without_handlers(|| unsafe { real!(_Fork: fn() -> pid_t)() })
}

/// A call that makes a child which goes on where its parent does, with memory of its own.
pub fn without_handlers(call: impl FnOnce() -> pid_t) -> pid_t {
    if me().is_some() {
        point(Operation::External);
        crate::os::own_ids::need_real();
        state::scheduler().others.set(true);
        state::scheduler().trail.flush();
        crate::os::family::forks();
    }
    let child = call();
    made(child);
    if child == 0 {
        in_child();
    } else {
        point(Operation::Continue);
    }
    child
}

/// What the child of a `clone` runs.
type Cloned = extern "C" fn(*mut c_void) -> c_int;

/// The first that the child of a `clone` with memory of its own runs, and what it runs then.
struct First {
    function: Cloned,
    argument: *mut c_void,
}

extern "C" fn first(what: *mut c_void) -> c_int {
    in_child();
    // SAFETY: the parent's frame, of which the child has a copy.
    let First { function, argument } = unsafe { core::ptr::read(what.cast()) };
    let status = function(argument);
    // SAFETY: ends the process.
    unsafe { super::exits::_exit(status) }
}

/// Makes a child process that begins with a function, on a stack of its own. One that shares the parent's memory is
/// left to the kernel. The last three are there only if the flags ask for them.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn clone(
    function: Cloned,
    stack: *mut c_void,
    flags: c_int,
    argument: *mut c_void,
    parent: *mut c_void,
    storage: *mut c_void,
    child: *mut c_void,
) -> c_int {
    let mut own = First { function, argument };
    let (mut begins, mut with) = (function, argument);
    if let Some(t) = me() {
        t.frame.set(frame!());
        point(Operation::External);
        crate::os::own_ids::need_real();
        state::scheduler().others.set(true);
        state::scheduler().trail.flush();
        if flags & libc::CLONE_VM == 0 {
            crate::os::family::forks();
            (begins, with) = (first, (&raw mut own).cast());
        } else {
            not_modelled::not_modelled("clone");
        }
    }
    // SAFETY: the real function; the child that gets `own` has a copy of this frame.
    let child_id = unsafe {
        real!(clone: fn(Cloned, *mut c_void, c_int, *mut c_void, *mut c_void, *mut c_void, *mut c_void) -> c_int)(
            begins, stack, flags, with, parent, storage, child,
        )
    };
    if flags & libc::CLONE_VM == 0 {
        made(child_id);
    }
    point(Operation::Continue);
    child_id
}

/// Records that the process replaces itself; to be undone by [`stays`] if that fails.
pub fn leaves() {
    ending::finish(deadheat_wire::record::EndKind::Exec, None);
    crate::os::family::leave_timer();
}

/// The process did not replace itself after all.
pub fn stays() {
    crate::os::clock::take_timer_back();
    ending::not_yet();
}
