//! Simulates the advised fix of taking a lock at a racing access, so that the advice can be tested.
//!
//! The access waits until no other thread holds the lock, and then has no scheduling point. That is what a critical section of its own
//! would do, whatever kind of lock it is.

use crate::base::settings;
use crate::detect::clocks;
use crate::sched::token;
use crate::thread::{Thread, table};
use deadheat_model::ThreadId;
use deadheat_wire::extension::InjectedLockLocation;

fn thread_holds_lock(t: &Thread, lock: u64) -> bool {
    t.locks.borrow().iter().any(|held| held.1 == lock) || clocks::holds_word(t.id, lock)
}

/// Before an access, waits until the extra lock that the plan simulates as a fix is free. Returns false if the plan has no such lock, or
/// the thread holds it already.
#[inline]
pub fn take(thread: ThreadId, address: u64) -> bool {
    let lock = match settings::plan().and_then(|plan| plan.extension.third.added_lock) {
        None => return false,
        Some(InjectedLockLocation::At(lock)) => lock,
        Some(InjectedLockLocation::Beside(distance)) => address.wrapping_add_signed(distance),
    };
    if table::thread(thread).is_some_and(|t| thread_holds_lock(t, lock)) {
        return false;
    }
    while table::threads().any(|t| thread_holds_lock(t, lock)) {
        token::yield_spin(None);
    }
    true
}
