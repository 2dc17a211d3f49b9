//! What the interceptors tell the detector. Called by the token holder, after the effect took place
//! unless a function says otherwise; cheap when the mode does not need it.
//!
//! Run 1 keeps the hybrid clock and the running context, run 2 both clocks, confirmation the full clock;
//! mere scheduling keeps nothing but the generations of objects.

use crate::base::frames::Frame;
use crate::base::held::Shared;
use crate::base::{frames, objects};
use crate::detect::check::{self, Use};
use crate::detect::clocks::{OBSERVER, Observer, Purpose, cache_slot, clocks, lock_id, looks_for_unordered, refill};
use crate::detect::refresh::{change_clocks, refresh};
use crate::detect::{clocks, functions, granules, lock_order, range, repeated_loads, shadow, statements, unseen, weak};
use crate::direct::{event_trace, meeting, quarantine, targets, unordered};
use crate::memory;
use crate::memory::{heap, stack};
use crate::sched::state::scheduler;
use crate::site;
use crate::site::registration;
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_detect::{HappensBefore, Keep};
use deadheat_model::{LockMode, ObjectKind, ThreadId};
use deadheat_wire::plan::{Mode, Plan};
use deadheat_wire::record::{Notice, Record};

/// The plan is known; called once, single-threaded, before any other function here.
pub fn start(plan: &'static Plan) {
    let observer = &*OBSERVER;
    scheduler().back_edges.set(if plan.back_edges == 0 {
        i64::MAX
    } else {
        plan.back_edges.into()
    });
    range::start();
    stack::start();
    memory::thread_started(ThreadId::MAIN);
    meeting::start(plan.stop_at);
    if plan.trace {
        event_trace::start();
    }
    if plan.extension.second.records_contention {
        crate::detect::contention::start();
    }
    if plan.extension.reuses_blocks {
        crate::direct::reuse::start();
    }
    let least = if clocks::plans_stale_reads() {
        Keep::Both
    } else {
        Keep::Hybrid
    };
    match &plan.mode {
        Mode::Schedule => {}
        Mode::Granules { per_signature } | Mode::ReadsFromGranules { per_signature } => {
            begin_detection(observer, Purpose::Granules, least);
            lock_order::start();
            granules::start(*per_signature);
        }
        Mode::Statements { .. } if plan.extension.second.keeps_freed_blocks => {
            begin_detection(observer, Purpose::Statements, least);
            statements::start(&[]);
            quarantine::start(plan);
            crate::direct::freed_accesses::start();
        }
        Mode::Statements { .. } | Mode::ReadsFromStatements { .. } | Mode::SampledStatements { .. } => {
            begin_detection(observer, Purpose::Statements, Keep::Both);
            statements::start(&[]);
            match plan.extension.second.is_observed {
                true => crate::detect::single_run::start(),
                false => crate::detect::hand_offs::start(),
            }
        }
        Mode::Functions => {
            observer.purpose.set(Purpose::Functions);
            *observer.clocks.borrow_mut() = Some(HappensBefore::new(Keep::Hybrid));
            functions::start();
        }
        Mode::Confirm(targets) => {
            observer.purpose.set(Purpose::Confirm);
            if !plan.extension.reuses_blocks {
                quarantine::start(plan);
            }
            if targets.lock_order {
                lock_order::start();
            }
            if !targets.cycle.is_empty() {
                lock_order::direct(&targets.cycle);
            }
            // Without pairs to look for the clocks tell only what is held.
            let keep = if targets.unordered { Keep::Full } else { least };
            *observer.clocks.borrow_mut() = Some(HappensBefore::new(keep));
            observer.unordered.set(targets.unordered);
            if targets.unordered {
                scheduler().watch_every_point();
                unordered::start();
            }
        }
    }
    if plan.mode.follows_reads() {
        crate::detect::reads_from::start();
    }
    registration::register_executable();
    crate::site::call_sites::start();
    site::set_budget(scheduler().back_edges.get());
    registration::attach_all();
}

/// The start-up is over ([`crate::process::start_up`]): sets up what `start_up_plan` leaves out of the mode.
pub fn start_up_ended(plan: &'static Plan) {
    if let Some(weak) = &plan.extension.weak {
        weak::start(weak, plan.extension.second.varies_wake_ups);
    }
    match &plan.mode {
        Mode::Statements { granules, lock_words }
        | Mode::ReadsFromStatements { granules, lock_words }
        | Mode::SampledStatements {
            granules, lock_words, ..
        } => {
            if let Some(clocks) = &mut clocks() {
                clocks.know_lock_words(lock_words);
            }
            statements::start(granules);
            if let Mode::SampledStatements { accesses, .. } = plan.mode {
                statements::stop_after(accesses);
            }
        }
        Mode::Confirm(targets) => targets::start(&targets.stop),
        _ => {}
    }
}

fn begin_detection(observer: &Observer, purpose: Purpose, keep: Keep) {
    if let Err(why) = shadow::start() {
        crate::os::ending::refuse(&why);
    }
    crate::detect::coverage::require(&raw const OBSERVER as u64, "the program's static data");
    crate::detect::coverage::require(frames::frame_pointer(), "the main thread's stack");
    shadow::enter_thread();
    observer.purpose.set(purpose);
    *observer.clocks.borrow_mut() = Some(HappensBefore::new(keep));
    check::start(if purpose == Purpose::Granules {
        Use::Granules
    } else {
        Use::Statements
    });
}

/// The run ends: results are recorded now. Called once, by the holder, also from a crash.
pub fn finish() {
    unseen::suspend();
    match OBSERVER.purpose.get() {
        Purpose::Schedule => {}
        Purpose::Granules => granules::finish(),
        Purpose::Statements => statements::finish(),
        Purpose::Confirm => meeting::finish(),
        Purpose::Functions => functions::finish(),
    }
    weak::finish();
    lock_order::finish();
    crate::detect::misuse::finish();
    crate::detect::annotations::finish();
    event_trace::finish();
    crate::detect::contention::finish();
    let cuts = [
        ("heap blocks not kept", heap::dropped()),
        (
            deadheat_wire::record::TARGETS_NOT_KEPT,
            unordered::dropped() + site::hot::not_recorded(),
        ),
        ("uses of freed blocks not recorded", quarantine::cut()),
    ];
    for (what, count) in cuts {
        if count > 0 {
            crate::base::report::write(&Record::Notice(Notice::Cut {
                what: what.into(),
                count,
            }));
        }
    }
    if OBSERVER.purpose.get() != Purpose::Schedule && heap::is_passed_by() {
        crate::base::report::write(&Record::Notice(Notice::Text(
            "the program has its own `malloc`, so use after free and double free are not seen in its blocks".into(),
        )));
    }
    if let Some(clocks) = &mut clocks() {
        let mut words = clocks.lock_words();
        // These runs only tell a report which locks were held; no detection learns from them.
        if OBSERVER.purpose.get() == Purpose::Confirm {
            words.extend(clocks.words_used_once());
        }
        crate::base::report::write(&Record::LockWords(words));
        let count = clocks.atomics_cut() + clocks.contexts().cut;
        if count > 0 {
            crate::base::report::write(&Record::Notice(Notice::Cut {
                what: "moments told apart".into(),
                count,
            }));
        }
    }
}

/// In the child of a fork: only `t` lives on.
pub fn forked(t: ThreadId) {
    crate::thread::table::all().unjoined.set(0);
    unordered::forked(t);
    granules::forked();
    crate::detect::single_run::forked();
    crate::detect::hazards::forked();
    refresh(t);
}

/// `parent` has created `child`.
pub fn thread_created(parent: ThreadId, child: ThreadId) {
    meeting::event(parent);
    crate::thread::table::all().unjoined.update(|old| old + 1);
    change_clocks(parent, |clocks| {
        granules::thread_created(child);
        clocks.created(parent, child);
    });
    unseen::thread_created(parent);
    crate::detect::sharing::thread_created(parent, child);
}

/// `t` starts to run user code. Called on that thread.
pub fn thread_started(t: ThreadId) {
    if OBSERVER.purpose.get() != Purpose::Schedule {
        if check::purpose() != Use::Nothing {
            crate::detect::coverage::require(frames::frame_pointer(), "a thread's stack");
            shadow::enter_thread();
        }
        let stack = memory::thread_started(t);
        forget(stack.start, stack.end - stack.start);
    }
    switched(t);
}

/// `t` ran its last user code.
pub fn thread_ended(t: ThreadId) {
    meeting::event(t);
    memory::thread_ended(t);
    functions::thread_ended(t);
    if let Some(clocks) = &mut clocks() {
        clocks.ended(t);
    }
}

/// `t` has joined `child`.
pub fn thread_joined(t: ThreadId, child: ThreadId) {
    meeting::event(t);
    let observer = &*OBSERVER;
    let unjoined = &crate::thread::table::all().unjoined;
    unjoined.set(unjoined.get().saturating_sub(1));
    change_clocks(t, |clocks| {
        clocks.joined(t, child);
        if unjoined.get() == 0 {
            clocks.all_joined();
        }
        match observer.purpose.get() {
            Purpose::Granules => granules::thread_joined(t, unjoined.get()),
            Purpose::Functions if unjoined.get() == 0 => site::reached::alone_again(),
            _ => {}
        }
    });
}

/// `t` asks `other` to end. Its cleanup handlers know what was done before; when they begin cannot be told where it may
/// be cancelled at any time, so all that it does from now on counts as done after.
pub fn cancelled(t: ThreadId, other: ThreadId) {
    change_clocks(t, |clocks| {
        let edge = key(ObjectKind::Thread, u64::from(other.0));
        clocks.release_edge(t, edge);
        clocks.acquire_edge(other, edge);
    });
}

/// `t` took the lock at `addr`.
pub fn acquired(t: ThreadId, kind: ObjectKind, addr: u64, mode: LockMode) {
    change_clocks(t, |clocks| {
        meeting::event(t);
        let lock = lock_id(clocks, kind, addr);
        clocks.acquired(t, lock, mode);
    });
}

/// `t` is about to give the lock at `addr` back.
pub fn released(t: ThreadId, kind: ObjectKind, addr: u64, mode: LockMode) {
    change_clocks(t, |clocks| {
        meeting::event(t);
        let lock = lock_id(clocks, kind, addr);
        clocks.released(t, lock, mode);
    });
}

/// An edge's key; kinds share addresses.
fn key(kind: ObjectKind, addr: u64) -> u64 {
    addr ^ (kind as u64) << 56
}

/// What `t` did so far happens before whoever acquires this edge later.
pub fn release_edge(t: ThreadId, kind: ObjectKind, addr: u64) {
    change_clocks(t, |clocks| {
        meeting::event(t);
        clocks.release_edge(t, key(kind, addr));
    });
}

/// All that released this edge before happens before what `t` does next.
pub fn acquire_edge(t: ThreadId, kind: ObjectKind, addr: u64) {
    change_clocks(t, |clocks| {
        clocks.acquire_edge(t, key(kind, addr));
    });
}

/// Nobody will acquire this edge any more.
pub fn forget_edge(kind: ObjectKind, addr: u64) {
    if let Some(clocks) = &mut clocks() {
        clocks.edge_forgotten(key(kind, addr));
    }
}

/// Whether edges by their keys are of use in this run.
pub fn follows_edges() -> bool {
    clocks().is_some()
}

/// `t` was told something by the kernel, and who had a part in it is not known. Where pairs are looked for that nothing orders it may
/// have been anybody; else it was whoever released this edge, if there is one.
pub fn told(t: ThreadId, kind: ObjectKind, edge: Option<u64>) {
    weak::barrier();
    if looks_for_unordered() {
        if let Some(clocks) = &mut clocks() {
            clocks.acquire_all(t);
        }
        return;
    }
    edge.inspect(|edge| acquire_edge(t, kind, *edge));
    may_lack_kernel_order();
}

/// A thread has learnt something from the kernel that only a proof would count as an order.
pub fn may_lack_kernel_order() {
    static HAS_REPORTED: Shared<Cell<bool>> = Shared::cell(false);
    if OBSERVER.purpose.get() == Purpose::Statements && crate::thread::table::all().unjoined.get() > 0 && !HAS_REPORTED.replace(true) {
        crate::base::report::write(&Record::Notice(Notice::MayLackKernelOrder));
    }
}

/// All that any thread did so far happens before what `t` does next.
pub fn acquire_all(t: ThreadId) {
    change_clocks(t, |clocks| {
        clocks.acquire_all(t);
    });
}

/// After an event on behalf of another thread, accesses are the running thread's again.
pub fn resume_running() {
    refresh(OBSERVER.running.get());
}

/// Synchronisation objects within `addr..addr + len` are gone.
pub fn destroyed(addr: u64, len: u64) {
    gone(addr, len, false);
}

/// The same; `freed` tells that the running thread frees the memory.
fn gone(addr: u64, len: u64, freed: bool) {
    const KINDS: [ObjectKind; 10] = [
        ObjectKind::Mutex,
        ObjectKind::RwLock,
        ObjectKind::SpinLock,
        ObjectKind::PythonLock,
        ObjectKind::Condition,
        ObjectKind::Barrier,
        ObjectKind::Semaphore,
        ObjectKind::Once,
        ObjectKind::Futex,
        ObjectKind::Stream,
    ];
    let mut held = Vec::new();
    crate::systematic::forget(addr, len);
    objects::destroyed(addr, len, |object| {
        if freed && crate::detect::misuse::may_be_held(object.address, addr + len) {
            held.push(object);
        }
        if let Some(clocks) = &mut clocks() {
            for kind in KINDS {
                clocks.lock_destroyed(kind, object);
                clocks.edge_forgotten(key(kind, object.address));
            }
        }
        crate::detect::journal::forget(object.address);
        crate::detect::journal::replay::forget(object.address);
        crate::detect::successions::forget(object.address);
        let slot = &mut OBSERVER.cache.borrow_mut()[cache_slot(object.address)];
        if slot.1 == object.address {
            slot.1 = 0;
        }
    });
    crate::detect::misuse::frees(held);
    crate::detect::annotated_locks::forget(addr, len);
    crate::detect::annotations::forgotten(addr, len);
    crate::detect::contention::forget(addr, len);
    if freed {
        crate::sched::tasks::forget(addr, len);
    }
}

/// `to` holds the token now.
pub fn switched(to: ThreadId) {
    refill();
    let from = OBSERVER.running.replace(to);
    crate::detect::library_order::switched(from, to);
    unseen::switched(from, to);
    functions::switched(to);
    crate::detect::sharing::new_turn();
    refresh(to);
}

/// Back edges counted so far.
pub fn back_edges() -> u64 {
    refill();
    site::back_edges()
}

/// Accesses at target sites so far.
pub fn target_hits() -> u64 {
    targets::hits()
}

/// The program got a heap block at a call from this frame. What is forgotten is all that a free of it claims, the
/// rounding included.
pub fn allocated(t: ThreadId, at: Frame, ptr: u64, size: u64) {
    crate::base::work::allocation(size);
    allocated_within(t, at, ptr, size, || size.max(heap::usable(ptr)));
}

/// The same for any allocator. `whole` gives the size with the rounding.
#[inline]
pub fn allocated_within(t: ThreadId, at: Frame, ptr: u64, size: u64, whole: impl Fn() -> u64) {
    repeated_loads::end();
    match OBSERVER.purpose.get() {
        // A trace tells tasks apart by their blocks.
        Purpose::Schedule if event_trace::on() => heap::allocated(t, at, ptr, size),
        Purpose::Schedule | Purpose::Functions => {}
        Purpose::Granules => {
            crate::detect::coverage::require(ptr, "a heap block");
            crate::detect::double_free::allocated(ptr);
            shadow::clear(ptr, whole());
            if event_trace::on() {
                heap::allocated(t, at, ptr, size);
            }
        }
        Purpose::Statements => statements::allocated(t, at, ptr, size, whole()),
        Purpose::Confirm => {
            if OBSERVER.unordered.get() {
                unordered::forget(ptr, whole());
            }
            heap::allocated(t, at, ptr, size);
        }
    }
}

/// The program is about to give a heap block back at a call from this frame; returns its usable bytes.
pub fn before_free(t: ThreadId, at: Frame, ptr: u64) -> u64 {
    leaves(t, at, ptr, true)
}

/// The program is about to have a heap block's contents moved; see [`before_free`].
pub fn before_move(t: ThreadId, at: Frame, ptr: u64) -> u64 {
    leaves(t, at, ptr, false)
}

fn leaves(t: ThreadId, at: Frame, ptr: u64, freed: bool) -> u64 {
    if OBSERVER.purpose.get() == Purpose::Granules {
        crate::detect::double_free::freed(ptr);
    }
    let len = heap::usable(ptr);
    gone(ptr, len, freed);
    crate::sched::search::frees(ptr, len);
    if let Some(clocks) = &mut clocks() {
        clocks.forgotten(ptr, len);
    }
    heap::freed(t, quarantine::stack_of(at), ptr);
    len
}

/// Memory was mapped.
pub fn mapped(addr: u64, len: u64) {
    forget(addr, len);
}

/// Memory was unmapped.
pub fn unmapped(addr: u64, len: u64) {
    destroyed(addr, len);
    if let Some(clocks) = &mut clocks() {
        clocks.forgotten(addr, len);
    }
    forget(addr, len);
}

/// The memory is another object's from now on: its accesses are forgotten.
pub fn forget(addr: u64, len: u64) {
    crate::systematic::forget(addr, len);
    match OBSERVER.purpose.get() {
        Purpose::Schedule | Purpose::Functions => {}
        Purpose::Granules => shadow::clear(addr, len),
        Purpose::Statements => statements::forget(addr, len),
        Purpose::Confirm => unordered::forget(addr, len),
    }
}
