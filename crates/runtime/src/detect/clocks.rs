//! The happens-before clocks of a run, and what the run uses them for.

use crate::base::held::{Held, RefMut, Shared};
use crate::base::{objects, settings};
use crate::sched::state::scheduler;
use crate::sched::token;
use crate::site;
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_detect::{HappensBefore, LockId, Lockset};
use deadheat_model::{LockMode, ObjectKind, ThreadId};
use deadheat_wire::record;
use deadheat_wire::record::Held as HeldLock;

/// The analysis that this run performs, which decides how its happens-before clocks are used.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Schedule,
    Granules,
    Statements,
    Confirm,
    Functions,
}

/// The number of slots in the cache from lock addresses to the detector's lock IDs.
const LOCK_ID_CACHE_SLOTS: usize = 1024;

pub struct Observer {
    pub purpose: Cell<Purpose>,
    pub clocks: Held<Option<HappensBefore>>,
    /// A cache of the detector's lock IDs, by kind and address.
    pub cache: Held<[(ObjectKind, u64, LockId); LOCK_ID_CACHE_SLOTS]>,
    pub running: Cell<ThreadId>,
    /// Whether the run tries to prove a race by finding two target accesses that happens-before leaves unordered.
    pub unordered: Cell<bool>,
}

pub static OBSERVER: Shared<Observer> = Shared(Observer {
    purpose: Cell::new(Purpose::Schedule),
    clocks: Held::new(None),
    cache: Held::new([(ObjectKind::Mutex, 0, LockId(0)); LOCK_ID_CACHE_SLOTS]),
    running: Cell::new(ThreadId::MAIN),
    unordered: Cell::new(false),
});

/// The happens-before clocks, if this run keeps any.
#[inline(always)]
pub fn clocks() -> Option<RefMut<'static, HappensBefore>> {
    OBSERVER.clocks.some_mut()
}

pub fn cache_slot(addr: u64) -> usize {
    (addr >> 3 ^ addr >> 13) as usize & (LOCK_ID_CACHE_SLOTS - 1)
}

pub fn lock_id(clocks: &mut HappensBefore, kind: ObjectKind, addr: u64) -> LockId {
    let observer = &*OBSERVER;
    let slot = &mut observer.cache.borrow_mut()[cache_slot(addr)];
    if (slot.0, slot.1) == (kind, addr) {
        return slot.2;
    }
    let id = clocks.lock(kind, objects::object(addr));
    *slot = (kind, addr, id);
    id
}

/// Whether this run tries to prove a race by finding two accesses that happens-before leaves unordered.
pub fn looks_for_unordered() -> bool {
    OBSERVER.unordered.get()
}

/// The detector's ID for the mutex at an address.
pub fn mutex_lock_id(addr: u64) -> LockId {
    clocks().map_or(LockId(0), |mut clocks| lock_id(&mut clocks, ObjectKind::Mutex, addr))
}

/// Whether the clocks include the happens-before edges from an unlock to the next lock.
pub fn tracks_lock_happens_before() -> bool {
    clocks().is_some_and(|clocks| clocks.keeps_full())
}

/// Updates the clocks for `t` acquiring a free lock that it does not hold and releasing it at once.
#[inline(always)]
pub fn on_lock_unlock_pair(t: ThreadId, lock: LockId) {
    // Without lock edges a pair leaves things as they were.
    if let Some(clocks) = &mut clocks() {
        clocks.passed_through(t, lock);
    }
}

/// Updates the clocks for `t` acquiring a lock. Unlike [`acquired`], it does not refresh the cached thread state that inline race checks
/// compare with.
pub fn apply_lock_to_clocks(t: ThreadId, kind: ObjectKind, addr: u64) {
    if let Some(clocks) = &mut clocks() {
        let lock = lock_id(clocks, kind, addr);
        clocks.acquired(t, lock, LockMode::Write);
    }
}

/// Updates the clocks for `t` releasing a lock. Unlike [`released`], it does not refresh the cached thread state that inline race checks
/// compare with.
pub fn apply_unlock_to_clocks(t: ThreadId, kind: ObjectKind, addr: u64) {
    if let Some(clocks) = &mut clocks() {
        let lock = lock_id(clocks, kind, addr);
        clocks.released(t, lock, LockMode::Write);
    }
}

/// The locks that a thread holds.
pub fn held(t: ThreadId) -> Vec<record::Held> {
    let Some(clocks) = &mut clocks() else { return Vec::new() };
    clocks
        .held(t)
        .iter()
        .filter_map(|h| {
            let (kind, object) = clocks.lock_object(h.lock)?;
            Some(record::Held {
                kind,
                object,
                mode: h.mode,
            })
        })
        .collect()
}

/// The locks that a report may say a thread holds. Atomic words that count as locks on weak evidence are omitted.
pub fn held_for_report(t: ThreadId) -> Vec<record::Held> {
    let mut held = held(t);
    if let Some(clocks) = &mut clocks() {
        held.retain(|lock| lock.kind != ObjectKind::LockWord || !clocks.is_doubtful_lock(lock.object.address));
    }
    held
}

/// Whether a thread holds the word at this address as a lock.
pub fn holds_word(t: ThreadId, address: u64) -> bool {
    let Some(clocks) = &mut clocks() else { return false };
    let mut locks = clocks.held(t).iter().filter_map(|held| clocks.lock_object(held.lock));
    locks.any(|(kind, object)| kind == deadheat_model::ObjectKind::LockWord && object.address == address)
}

/// The locks of a lockset.
pub fn locks(lockset: Lockset) -> Vec<HeldLock> {
    let Some(clocks) = &mut clocks() else {
        return Vec::new();
    };
    clocks
        .locksets()
        .locks(lockset)
        .filter_map(|(lock, mode)| {
            let (kind, object) = clocks.lock_object(lock)?;
            Some(HeldLock { kind, object, mode })
        })
        .collect()
}

/// Whether this run's plan asks for weak-memory behaviour, such as stale reads.
pub fn plans_stale_reads() -> bool {
    settings::plan().is_some_and(|plan| plan.extension.weak.is_some())
}

/// Resets the budget of loop back edges until the next call into the runtime, and charges the used ones to the thread that ran.
pub fn refill() {
    let observer = &*OBSERVER;
    let used = site::set_budget(scheduler().back_edges.get());
    token::spent(observer.running.get(), used, scheduler().back_edges.get());
}
