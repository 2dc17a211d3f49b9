//! Locks that only annotations describe (`__tsan_mutex_*`, `AnnotateRWLock*`): who holds them, and their misuse.
//!
//! The rules are ThreadSanitizer's (`tsan_rtl_mutex.cpp`). Only the writer counts as the owner, so nothing that readers
//! do among themselves is a misuse. A lock is reported once, since its record is wrong from then on.

use crate::base::held::Held;
use crate::base::objects;
use crate::detect::misuse::{self, Other};
use crate::detect::observe;
use crate::sched::token::{self, point};
use crate::thread::{Thread, table};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use deadheat_model::{LockMode, MisuseKind, ObjectKind, Operation, ThreadId};

/// The object kind under which every annotated lock is tracked.
pub const KIND: ObjectKind = ObjectKind::RwLock;
/// Flag of a lock that is initialised statically and never really destroyed (`sanitizer/tsan_interface.h`).
const LOCK_FLAG_LINKER_INIT: u32 = 1;
/// Flag of a lock that is known not to be static.
const LOCK_FLAG_NOT_STATIC: u32 = 1 << 8;

/// The thread or fiber that performs a lock operation. A fiber may continue in another thread.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Actor {
    Thread(ThreadId),
    Fiber(u64),
}

struct AnnotatedLockHolder {
    actor: Actor,
    thread: ThreadId,
    depth: u32,
}

#[derive(Default)]
struct AnnotatedLock {
    flags: u32,
    /// The holder of the write lock, and its recursion depth.
    owner: Option<(Actor, u32)>,
    holders: Vec<AnnotatedLockHolder>,
    is_reported: bool,
}

static LOCKS_BY_ADDRESS: Held<BTreeMap<u64, AnnotatedLock>> = Held::new(BTreeMap::new());

impl AnnotatedLock {
    fn report_misuse_once(&mut self, t: &Thread, kind: MisuseKind, address: u64) {
        if core::mem::replace(&mut self.is_reported, true) {
            return;
        }
        let is_owner = |holder: &&AnnotatedLockHolder| self.owner.is_some_and(|(actor, _)| actor == holder.actor);
        let owner = self.holders.iter().find(is_owner);
        let other = owner.and_then(|holder| describe_lock_holder(table::thread(holder.thread)?, KIND, address));
        misuse::tell(t, kind, &[(KIND, address)], other, true);
    }
}

/// Describes `t` for a report, with the location where it acquired this lock. `None` if it does not hold the lock.
fn describe_lock_holder(t: &Thread, kind: ObjectKind, address: u64) -> Option<Other> {
    let spot = t
        .locks
        .borrow()
        .iter()
        .rfind(|held| (held.0, held.1) == (kind, address))?
        .3;
    let at = [spot.call, spot.caller].into_iter().filter(|pc| *pc != 0).collect();
    Some(Other { thread: t.id, at })
}

/// Checks the program's assertion that `t` holds no lock of any kind, and reports a misuse otherwise.
pub fn must_hold_none(t: &Thread) {
    use ObjectKind::{Mutex, RwLock, SpinLock};
    let held = t
        .locks
        .borrow()
        .iter()
        .copied()
        .find(|held| matches!(held.0, Mutex | RwLock | SpinLock));
    if let Some((kind, address, ..)) = held {
        let own = describe_lock_holder(t, kind, address);
        misuse::tell(t, MisuseKind::HeldInWrongContext, &[(kind, address)], own, true);
    }
}

/// Notes that the program has created an annotated lock at this address.
pub fn created(address: u64, flags: u32) {
    if flags & LOCK_FLAG_LINKER_INIT != 0 {
        return is_static(address);
    }
    release_and_forget_lock(address);
    LOCKS_BY_ADDRESS.borrow_mut().entry(address).or_default().flags = flags;
}

/// Marks an annotated lock as statically initialised, so that it may be in use before its constructor runs.
pub fn is_static(address: u64) {
    LOCKS_BY_ADDRESS.borrow_mut().entry(address).or_default().flags |= LOCK_FLAG_LINKER_INIT;
}

/// Notes that `t` has acquired the annotated lock at `address`, `times` times at once.
pub fn locked(t: &Thread, actor: Actor, address: u64, mode: LockMode, flags: u32, times: u32) {
    let mut locks = LOCKS_BY_ADDRESS.borrow_mut();
    let lock = locks.entry(address).or_default();
    lock.flags |= flags & (LOCK_FLAG_LINKER_INIT | LOCK_FLAG_NOT_STATIC);
    match (&mut lock.owner, mode) {
        (None, LockMode::Write) => lock.owner = Some((actor, times)),
        (None, _) => {}
        (Some((owner, depth)), LockMode::Write) if *owner == actor => *depth = depth.saturating_add(times),
        (Some(_), _) => lock.report_misuse_once(t, MisuseKind::LockHeld, address),
    }
    if let Some(holder) = lock.holders.iter_mut().find(|holder| holder.actor == actor) {
        holder.depth = holder.depth.saturating_add(times);
        return;
    }
    lock.holders.push(AnnotatedLockHolder {
        actor,
        thread: t.id,
        depth: times,
    });
    drop(locks);
    token::acquired(t, KIND, address, mode);
}

/// Notes that `t` is about to unlock an annotated lock: once, or with `all` at every recursion level. Returns the number of levels.
pub fn unlocks(t: &Thread, actor: Actor, address: u64, mode: LockMode, all: bool) -> u32 {
    let mut locks = LOCKS_BY_ADDRESS.borrow_mut();
    let lock = locks.entry(address).or_default();
    let mut times = 1;
    match (lock.owner, mode) {
        (Some((owner, depth)), LockMode::Write) if owner == actor => {
            times = if all { depth } else { 1 };
            lock.owner = (depth > times).then(|| (owner, depth - times));
        }
        (Some(_), LockMode::Write) => lock.report_misuse_once(t, MisuseKind::UnlockByAnother, address),
        (None, LockMode::Write) if lock.holders.is_empty() => {
            lock.report_misuse_once(t, MisuseKind::UnlockUnlocked, address)
        }
        (None, LockMode::Write) | (Some(_), _) => lock.report_misuse_once(t, MisuseKind::UnlockWrongMode, address),
        (None, _) => {}
    }
    let Some(at) = lock.holders.iter().position(|holder| holder.actor == actor) else {
        return 0;
    };
    let holder = &mut lock.holders[at];
    holder.depth = holder.depth.saturating_sub(times);
    if holder.depth == 0 {
        lock.holders.remove(at);
        drop(locks);
        point(Operation::Release(KIND, objects::object(address)));
        token::released(t, KIND, address);
    }
    times
}

/// Notes that `t` destroys the annotated lock at `address`, and reports a misuse if it is write-locked.
pub fn destroys(t: &Thread, address: u64, flags: u32) {
    let mut locks = LOCKS_BY_ADDRESS.borrow_mut();
    let lock = locks.entry(address).or_default();
    // Other threads may still use a static lock while its destructor runs at exit.
    if (flags | lock.flags) & LOCK_FLAG_LINKER_INIT != 0 || flags & !lock.flags & LOCK_FLAG_NOT_STATIC != 0 {
        return;
    }
    if lock.owner.is_some() {
        lock.report_misuse_once(t, MisuseKind::DestroyHeld, address);
    }
    drop(locks);
    release_and_forget_lock(address);
}

/// Forgets an annotated lock and releases it for its holders, so that they do not seem to hold a new lock at the same address.
fn release_and_forget_lock(address: u64) {
    let holders = LOCKS_BY_ADDRESS
        .borrow_mut()
        .remove(&address)
        .unwrap_or_default()
        .holders;
    for holder in holders.iter().filter_map(|holder| table::thread(holder.thread)) {
        token::released(holder, KIND, address);
    }
    observe::destroyed(address, 1);
}

/// Forgets the annotated locks in a memory range that is being reused for other objects.
#[inline(always)]
pub fn forget(start: u64, len: u64) {
    let locks = &mut *LOCKS_BY_ADDRESS.borrow_mut();
    if !locks.is_empty() {
        let within = start..start.saturating_add(len);
        locks.extract_if(within, |_, _| true).for_each(drop);
    }
}
