//! Code whose synchronisation the runtime cannot see: uninstrumented files, and assembly that the pass could not decode.
//!
//! Any instruction there may acquire or release, since on x86-64 a plain `mov` does. So a thread that executes such code is
//! ordered after all earlier events, all stores become visible, and every later acquire of any thread is ordered after it.
//! Threads that stay out of it keep their exact clocks.
//!
//! A trap reports the entry. While it is lifted the thread counts as inside. It is set again before the thread's next checked
//! access or atomic operation, and at a switch. None of this is a scheduling point. Only runs that prove unordered races or
//! read stale values set traps, from the first thread on. An observed run sets them until the first entry.

use crate::base::held::{Held, Shared};
use crate::base::images::Image;
use crate::base::sys::sys;
use crate::base::{report, settings};
use crate::detect::{clocks, single_run, weak};
use crate::direct::unordered;
use crate::sched::running;
use crate::site::Site;
use crate::site::machine_sites::watch_machine_accesses;
use crate::site::traps::{self, Region, TRAP_SIGNAL};
use crate::thread::{table, tls};
use alloc::vec::Vec;
use core::cell::Cell;
use core::sync::atomic::{AtomicBool, Ordering::Relaxed};
use deadheat_model::ThreadId;
use deadheat_wire::plan::Mode;
use deadheat_wire::record::{Notice, Record, UnseenPlace};

/// A thread that comes back this often in one time slice counts as inside for the rest of it, which bounds the cost of a loop.
const ENTRIES_PER_SLICE: u32 = 16;
/// The runtime and the signal handler run code of these, so they cannot be trapped.
const UNTRAPPABLE: [&str; 3] = ["libc.so", "ld-linux", "linux-vdso"];

struct State {
    /// A second thread was created.
    has_begun: Cell<bool>,
    /// No trap is set any more.
    has_ended: Cell<bool>,
    entries_in_slice: Cell<u32>,
    reported: Held<Vec<UnseenPlace>>,
}

static STATE: Shared<State> = Shared(State {
    has_begun: Cell::new(false),
    has_ended: Cell::new(false),
    entries_in_slice: Cell::new(0),
    reported: Held::new(Vec::new()),
});
/// Some trap is lifted, so the running thread may be inside.
static IS_INSIDE: AtomicBool = AtomicBool::new(false);
/// A thread that deadheat does not control hit a trap.
static HAS_UNCONTROLLED: AtomicBool = AtomicBool::new(false);

/// Whether this run needs to know about unseen code.
pub fn is_followed() -> bool {
    let proves = matches!(settings::mode(), Some(Mode::Confirm(targets)) if targets.unordered);
    proves || clocks::plans_stale_reads() || single_run::is_on()
}

/// Whether such code may have run since the second thread was created. Only an observed run knows that.
pub fn may_have_run() -> bool {
    STATE.has_ended.get()
}

/// Whether this run may set traps.
pub fn sets_traps() -> bool {
    let is_debugged = settings::plan().is_some_and(|plan| plan.extension.second.is_debugged);
    is_followed() && !is_debugged && !STATE.has_ended.get()
}

/// These uninstrumented libraries are loaded. Their constructors may have run.
pub fn add_libraries(images: &[Image], names: &[alloc::string::String]) {
    for image in images.iter().filter(|image| names.contains(&image.name)) {
        let file = image.name.rsplit('/').next().unwrap_or_default();
        match UNTRAPPABLE.iter().any(|name| file.starts_with(name)) {
            true => unordered::stop(&image.name),
            false => add(Region::of_library(image.name.clone(), &image.code)),
        }
    }
}

/// A loaded file has this uninstrumented code.
pub fn add(region: Region) {
    let name = region.name.clone();
    if sets_traps() && traps::add(region) && STATE.has_begun.get() {
        IS_INSIDE.store(true, Relaxed);
        if let Some(t) = running::me() {
            enter(t.id, UnseenPlace::File(name));
        }
        end_if_observed();
    }
}

/// A thread was created. The new thread knows all that unseen code did before.
pub fn thread_created(parent: ThreadId) {
    if !STATE.has_begun.replace(true) {
        set_traps(parent);
    }
}

/// The process leaves the runtime's control, or proves nothing more by the lack of an order.
pub fn end() {
    STATE.has_ended.set(true);
    IS_INSIDE.store(false, Relaxed);
    traps::lift();
}

fn end_if_observed() {
    if single_run::is_on() && !STATE.has_ended.get() {
        end();
    }
}

/// Handles a fault at this code address if it is a trap's.
pub fn hit(address: u64) -> bool {
    let is_trap = traps::exist()
        && traps::hit(address, |name| {
            IS_INSIDE.store(true, Relaxed);
            HAS_UNCONTROLLED.fetch_or(tls::thread().is_null(), Relaxed);
            // At once, since an unlock may pass on what the thread acquires here.
            if let Some(t) = table::me_unsettled() {
                crate::base::work::count_rare(|rare| &mut rare.traps);
                enter(t.id, UnseenPlace::File(name.into()));
            }
        });
    if is_trap {
        end_if_observed();
    }
    is_trap
}

/// The thread is about to execute assembly that was not decoded, or has executed it.
pub fn at_assembly(thread: ThreadId, site: &Site) {
    if STATE.has_begun.get() && is_followed() {
        enter(thread, UnseenPlace::Assembly(site.id));
        end_if_observed();
        watch_machine_accesses();
    }
}

/// Whether the running thread may be in such code.
#[inline(always)]
pub fn is_inside() -> bool {
    IS_INSIDE.load(Relaxed)
}

/// The thread is about to make a checked access or an atomic operation.
#[inline]
pub fn before_access(thread: ThreadId) {
    if IS_INSIDE.load(Relaxed) {
        order(thread);
        STATE.entries_in_slice.update(|old| old + 1);
        if STATE.entries_in_slice.get() < ENTRIES_PER_SLICE {
            watch_machine_accesses();
            set_traps(thread);
        }
    }
}

/// `to` holds the token now, and runs on this kernel thread.
#[inline]
pub fn switched(from: ThreadId, to: ThreadId) {
    if traps::exist() {
        STATE.entries_in_slice.set(0);
        if IS_INSIDE.load(Relaxed) {
            order(from);
            watch_machine_accesses();
            // It would hit a trap at once.
            if crate::prebuilt::contains(table::frame_of(to).pc) {
                return order(to);
            }
        }
        set_traps(to);
    }
}

/// Lifts the traps until the thread's next access. What follows may have a small stack or block all signals.
pub fn suspend() {
    if traps::exist() && sets_traps() && STATE.has_begun.get() {
        traps::lift();
        IS_INSIDE.store(true, Relaxed);
        unblock();
    }
}

/// Runs `patch`, which changes the protection of code, with the traps lifted.
pub fn while_lifted(patch: impl FnOnce()) {
    if !traps::exist() {
        return patch();
    }
    traps::lift();
    patch();
    if let Some(t) = table::me_unsettled().filter(|_| STATE.has_begun.get() && !IS_INSIDE.load(Relaxed)) {
        set_traps(t.id);
    }
}

fn enter(thread: ThreadId, place: UnseenPlace) {
    order(thread);
    let reported = &mut *STATE.reported.borrow_mut();
    // Every library runs its destructors at the end.
    let is_exiting = crate::sched::state::scheduler().is_exiting.get() && !single_run::is_on() && !reported.is_empty();
    if (clocks::looks_for_unordered() || single_run::is_on()) && !is_exiting && !reported.contains(&place) {
        reported.push(place.clone());
        report::write(&Record::Notice(Notice::EnteredUnseen(place)));
    }
}

fn order(thread: ThreadId) {
    crate::systematic::give_up(deadheat_model::execution::Obstacle::UnseenCode);
    weak::barrier();
    if let Some(clocks) = &mut clocks::clocks().filter(|_| clocks::looks_for_unordered()) {
        clocks.ran_unseen_code(thread);
    }
}

#[cold]
fn set_traps(running: ThreadId) {
    if !traps::exist() || !sets_traps() || !STATE.has_begun.get() {
        return;
    }
    if HAS_UNCONTROLLED.load(Relaxed) {
        return unordered::stop("a thread that deadheat does not control");
    }
    if table::thread(running).is_some_and(|t| t.mask.get() & TRAP_SIGNAL != 0) {
        unblock();
    }
    IS_INSIDE.store(false, Relaxed);
    if let Some(name) = traps::set() {
        unordered::stop(&name);
    }
}

fn unblock() {
    let mask = TRAP_SIGNAL;
    // SAFETY: eight bytes of mask.
    unsafe {
        sys!(
            libc::SYS_rt_sigprocmask,
            libc::SIG_UNBLOCK,
            &raw const mask,
            0usize,
            8usize
        )
    };
}
