//! Models `PyMutex`, critical sections, and the locks and queues of Python code. The launcher still performs the real operations.
//!
//! A lock of `threading` counts as a lock only while its holder is the one that releases it. Conditions and events release another thread's
//! lock, which is modelled as a happens-before edge.

use crate::base::held::Held;
use crate::base::objects;
use crate::detect::{lock_order, observe};
use crate::events;
use crate::sched::stuck;
use crate::sched::token::{self, point, wait};
use crate::thread::wait::Wait;
use crate::thread::{NEVER, Thread, table};
use alloc::collections::BTreeSet;
use deadheat_model::{LockMode, ObjectKind, Operation};

const PYTHON_LOCK_KIND: ObjectKind = ObjectKind::PythonLock;

/// The locks of `threading` that a thread has released without holding them. That is how its conditions and events signal.
static LOCKS_RELEASED_AS_SIGNAL: Held<BTreeSet<u64>> = Held::new(BTreeSet::new());

fn upcoming_lock_operation(t: &Thread, lock: u64) -> Operation {
    lock_order::coming(
        t,
        Wait::Lock(PYTHON_LOCK_KIND, lock),
        Operation::Acquire(PYTHON_LOCK_KIND, objects::object(lock)),
    )
}

/// Removes the lock from the held locks of every thread except `own`. Returns whether one of them held it.
fn remove_from_other_holders(own: &Thread, lock: u64) -> bool {
    let others = table::threads().filter(|t| t.id != own.id);
    others.filter(|t| t.release(PYTHON_LOCK_KIND, lock).is_some()).count() > 0
}

hook! {
    fn dh_python_before_lock(t; lock: u64) {
        point(upcoming_lock_operation(t, lock));
    }
    fn dh_python_wait(t; lock: u64) {
        wait(t, Wait::Lock(PYTHON_LOCK_KIND, lock), upcoming_lock_operation(t, lock), NEVER);
    }
    fn dh_python_locked(t; lock: u64, is_section: bool) {
        if is_section {
            // The interpreter suspends the sections of a thread that blocks, so they are part of no cycle among themselves.
            remove_from_other_holders(t, lock);
        } else {
            lock_order::waits(t, PYTHON_LOCK_KIND, lock, LockMode::Write, None);
        }
        token::acquired(t, PYTHON_LOCK_KIND, lock, LockMode::Write);
    }
    fn dh_python_unlocked(t; lock: u64, is_section: bool) {
        if t.release(PYTHON_LOCK_KIND, lock).is_none() && !is_section && remove_from_other_holders(t, lock) {
            stuck::given_back_by_another();
        }
        events::lock_released(t, PYTHON_LOCK_KIND, lock, LockMode::Write);
    }
    fn dh_python_pass(_t; lock: u64) {
        point(Operation::Release(PYTHON_LOCK_KIND, objects::object(lock)));
    }
    fn dh_python_took(t; lock: u64) {
        crate::memory::python_frames::hash_object_address(lock);
        let was_signalled = LOCKS_RELEASED_AS_SIGNAL.borrow_mut().remove(&lock);
        if was_signalled {
            observe::acquire_edge(t.id, PYTHON_LOCK_KIND, lock);
        } else {
            token::acquired(t, PYTHON_LOCK_KIND, lock, LockMode::Write);
            // No cycle is predicted through these locks, of which `concurrent.futures` holds one for each future.
            lock_order::gave(t.id, PYTHON_LOCK_KIND, lock);
        }
    }
    fn dh_python_gives(t; lock: u64) {
        if t.release(PYTHON_LOCK_KIND, lock).is_some() {
            return events::lock_released(t, PYTHON_LOCK_KIND, lock, LockMode::Write);
        }
        for other in table::threads().filter(|other| other.release(PYTHON_LOCK_KIND, lock).is_some()) {
            events::lock_released(other, PYTHON_LOCK_KIND, lock, LockMode::Write);
        }
        LOCKS_RELEASED_AS_SIGNAL.borrow_mut().insert(lock);
        observe::release_edge(t.id, PYTHON_LOCK_KIND, lock);
    }
    fn dh_python_acquire(t; object: u64) {
        observe::acquire_edge(t.id, PYTHON_LOCK_KIND, object);
    }
    fn dh_python_release(t; object: u64) {
        observe::release_edge(t.id, PYTHON_LOCK_KIND, object);
    }
}
