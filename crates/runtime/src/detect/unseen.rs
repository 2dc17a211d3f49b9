//! Code whose synchronisation the runtime cannot see: uninstrumented files, and assembly that the pass could not decode.
//!
//! Any instruction there may acquire or release, since on x86-64 a plain `mov` does. So a thread that executes such code is
//! ordered after all earlier events, all stores become visible, and every later acquire of any thread is ordered after it.
//! Threads that stay out of it keep their exact clocks.
//!
//! A trap reports that a thread enters such code. While the trap is lifted, the thread counts as inside. The trap is set again before the
//! thread's next checked access or atomic operation, and at a context switch. None of this is a scheduling point. Only runs that prove
//! unordered races or read stale values set traps, from the first created thread on. An observed run, which detects races in a single pass,
//! sets them until the first entry.

use crate::base::held::{Held, Shared};
use crate::base::images::Image;
use crate::base::sys::sys;
use crate::base::{report, settings};
use crate::detect::{clocks, single_run, weak};
use crate::direct::unordered;
use crate::sched::running;
use crate::site::Site;
use crate::site::machine_sites::enable_volatile_access_sites;
use crate::site::traps::{self, TRAP_SIGNAL_MASK, UninstrumentedRegion};
use crate::thread::{table, tls};
use alloc::vec::Vec;
use core::cell::Cell;
use core::sync::atomic::{AtomicBool, Ordering::Relaxed};
use deadheat_model::ThreadId;
use deadheat_wire::plan::Mode;
use deadheat_wire::record::{Notice, Record, UnseenPlace};

/// A thread that enters uninstrumented code this often in one time slice counts as inside it for the rest, which bounds the cost of a loop.
const MAX_TRAPS_PER_TIME_SLICE: u32 = 16;
/// The libraries whose code cannot be trapped, because the runtime and the signal handler run it themselves.
const UNTRAPPABLE_LIBRARIES: [&str; 3] = ["libc.so", "ld-linux", "linux-vdso"];

struct UninstrumentedTrapState {
    /// Whether a second thread has been created.
    has_second_thread: Cell<bool>,
    /// Whether trapping has ended for the rest of the run.
    has_ended: Cell<bool>,
    entries_in_slice: Cell<u32>,
    reported: Held<Vec<UnseenPlace>>,
}

static TRAP_STATE: Shared<UninstrumentedTrapState> = Shared(UninstrumentedTrapState {
    has_second_thread: Cell::new(false),
    has_ended: Cell::new(false),
    entries_in_slice: Cell::new(0),
    reported: Held::new(Vec::new()),
});
/// Whether some trap is lifted, so that the running thread may be inside uninstrumented code.
static MAY_BE_IN_UNINSTRUMENTED_CODE: AtomicBool = AtomicBool::new(false);
/// Whether a thread that deadheat does not control has hit a trap.
static HAS_UNCONTROLLED_THREAD_TRAPPED: AtomicBool = AtomicBool::new(false);

/// Whether this run needs to know when threads enter uninstrumented code.
pub fn is_followed() -> bool {
    let proves = matches!(settings::mode(), Some(Mode::Confirm(targets)) if targets.unordered);
    proves || clocks::plans_stale_reads() || single_run::is_on()
}

/// Whether uninstrumented code may have run since the second thread was created. Only meaningful in a run that detects races in a single
/// pass.
pub fn may_have_run_uninstrumented() -> bool {
    TRAP_STATE.has_ended.get()
}

/// Whether this run may set traps that report entries into uninstrumented code.
pub fn may_set_code_traps() -> bool {
    let is_debugged = settings::plan().is_some_and(|plan| plan.extension.second.is_debugged);
    is_followed() && !is_debugged && !TRAP_STATE.has_ended.get()
}

/// Registers newly loaded uninstrumented libraries for trapping. Their constructors may already have run.
pub fn add_libraries(images: &[Image], names: &[alloc::string::String]) {
    for image in images.iter().filter(|image| names.contains(&image.name)) {
        let file = image.name.rsplit('/').next().unwrap_or_default();
        match UNTRAPPABLE_LIBRARIES.iter().any(|name| file.starts_with(name)) {
            true => unordered::stop(&image.name),
            false => add_uninstrumented_region(UninstrumentedRegion::from_library_segments(
                image.name.clone(),
                &image.code,
            )),
        }
    }
}

/// Registers a loaded file's region of uninstrumented code for trapping.
pub fn add_uninstrumented_region(region: UninstrumentedRegion) {
    let name = region.name.clone();
    if may_set_code_traps() && traps::register_region(region) && TRAP_STATE.has_second_thread.get() {
        MAY_BE_IN_UNINSTRUMENTED_CODE.store(true, Relaxed);
        if let Some(t) = running::me() {
            on_uninstrumented_code_entry(t.id, UnseenPlace::File(name));
        }
        end_traps_if_single_run_detector_on();
    }
}

/// Sets the traps when the first thread is created. The new thread is already ordered after all that uninstrumented code did before.
pub fn thread_created(parent: ThreadId) {
    if !TRAP_STATE.has_second_thread.replace(true) {
        set_uninstrumented_code_traps(parent);
    }
}

/// Lifts the traps for good, because the process leaves the runtime's control or no longer proves races by the lack of an order.
pub fn end() {
    TRAP_STATE.has_ended.set(true);
    MAY_BE_IN_UNINSTRUMENTED_CODE.store(false, Relaxed);
    traps::disarm_all_traps();
}

fn end_traps_if_single_run_detector_on() {
    if single_run::is_on() && !TRAP_STATE.has_ended.get() {
        end();
    }
}

/// Handles a fault at this code address if a trap on uninstrumented code caused it. Returns whether one did.
pub fn hit(address: u64) -> bool {
    let is_trap = traps::has_trappable_regions()
        && traps::try_handle_trap_fault(address, |name| {
            MAY_BE_IN_UNINSTRUMENTED_CODE.store(true, Relaxed);
            HAS_UNCONTROLLED_THREAD_TRAPPED.fetch_or(tls::thread().is_null(), Relaxed);
            // At once, since an unlock may pass on what the thread acquires here.
            if let Some(t) = table::me_unsettled() {
                crate::base::work::count_rare(|rare| &mut rare.traps);
                on_uninstrumented_code_entry(t.id, UnseenPlace::File(name.into()));
            }
        });
    if is_trap {
        end_traps_if_single_run_detector_on();
    }
    is_trap
}

/// Treats undecoded assembly as uninstrumented code that may synchronise. Called before and after the thread executes it.
pub fn at_assembly(thread: ThreadId, site: &Site) {
    if TRAP_STATE.has_second_thread.get() && is_followed() {
        on_uninstrumented_code_entry(thread, UnseenPlace::Assembly(site.id));
        end_traps_if_single_run_detector_on();
        enable_volatile_access_sites();
    }
}

/// Whether the running thread may be inside uninstrumented code.
#[inline(always)]
pub fn may_be_in_uninstrumented_code() -> bool {
    MAY_BE_IN_UNINSTRUMENTED_CODE.load(Relaxed)
}

/// Called before a checked access or an atomic operation. Accounts for any uninstrumented code that the thread ran, and sets the traps
/// again.
#[inline]
pub fn before_access(thread: ThreadId) {
    if MAY_BE_IN_UNINSTRUMENTED_CODE.load(Relaxed) {
        order_after_all_earlier_events(thread);
        TRAP_STATE.entries_in_slice.update(|old| old + 1);
        if TRAP_STATE.entries_in_slice.get() < MAX_TRAPS_PER_TIME_SLICE {
            enable_volatile_access_sites();
            set_uninstrumented_code_traps(thread);
        }
    }
}

/// Updates the traps after a context switch. `to` now holds the scheduler token, and runs on the calling kernel thread.
#[inline]
pub fn switched(from: ThreadId, to: ThreadId) {
    if traps::has_trappable_regions() {
        TRAP_STATE.entries_in_slice.set(0);
        if MAY_BE_IN_UNINSTRUMENTED_CODE.load(Relaxed) {
            order_after_all_earlier_events(from);
            enable_volatile_access_sites();
            // It would hit a trap at once.
            if crate::prebuilt::contains(table::frame_of(to).pc) {
                return order_after_all_earlier_events(to);
            }
        }
        set_uninstrumented_code_traps(to);
    }
}

/// Lifts the traps until the thread's next access, because the code that follows may have a small stack or block all signals.
pub fn suspend() {
    if traps::has_trappable_regions() && may_set_code_traps() && TRAP_STATE.has_second_thread.get() {
        traps::disarm_all_traps();
        MAY_BE_IN_UNINSTRUMENTED_CODE.store(true, Relaxed);
        unblock_trap_signal();
    }
}

/// Runs `patch`, which changes the protection of code, with the traps lifted.
pub fn with_traps_lifted(patch: impl FnOnce()) {
    if !traps::has_trappable_regions() {
        return patch();
    }
    traps::disarm_all_traps();
    patch();
    if let Some(t) = table::me_unsettled()
        .filter(|_| TRAP_STATE.has_second_thread.get() && !MAY_BE_IN_UNINSTRUMENTED_CODE.load(Relaxed))
    {
        set_uninstrumented_code_traps(t.id);
    }
}

fn on_uninstrumented_code_entry(thread: ThreadId, place: UnseenPlace) {
    order_after_all_earlier_events(thread);
    let reported = &mut *TRAP_STATE.reported.borrow_mut();
    // Every library runs its destructors at the end.
    let is_exiting = crate::sched::state::scheduler().is_exiting.get() && !single_run::is_on() && !reported.is_empty();
    if (clocks::looks_for_unordered() || single_run::is_on()) && !is_exiting && !reported.contains(&place) {
        reported.push(place.clone());
        report::write(&Record::Notice(Notice::EnteredUnseen(place)));
    }
}

fn order_after_all_earlier_events(thread: ThreadId) {
    crate::systematic::give_up(deadheat_model::execution::Obstacle::UnseenCode);
    weak::barrier();
    if let Some(clocks) = &mut clocks::clocks().filter(|_| clocks::looks_for_unordered()) {
        clocks.ran_unseen_code(thread);
    }
}

#[cold]
fn set_uninstrumented_code_traps(running: ThreadId) {
    if !traps::has_trappable_regions() || !may_set_code_traps() || !TRAP_STATE.has_second_thread.get() {
        return;
    }
    if HAS_UNCONTROLLED_THREAD_TRAPPED.load(Relaxed) {
        return unordered::stop("a thread that deadheat does not control");
    }
    if table::thread(running).is_some_and(|t| t.mask.get() & TRAP_SIGNAL_MASK != 0) {
        unblock_trap_signal();
    }
    MAY_BE_IN_UNINSTRUMENTED_CODE.store(false, Relaxed);
    if let Some(name) = traps::arm_all_traps() {
        unordered::stop(&name);
    }
}

fn unblock_trap_signal() {
    let mask = TRAP_SIGNAL_MASK;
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
