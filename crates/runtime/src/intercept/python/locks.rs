//! Models `PyMutex`, critical sections, and the locks and queues of Python code. The launcher still performs the real operations.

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

const KIND: ObjectKind = ObjectKind::PythonLock;

/// The locks of `threading` that a thread has released without holding them. That is how its conditions and events signal.
static SIGNALLED: Held<BTreeSet<u64>> = Held::new(BTreeSet::new());

fn coming(t: &Thread, lock: u64) -> Operation {
    lock_order::coming(
        t,
        Wait::Lock(KIND, lock),
        Operation::Acquire(KIND, objects::object(lock)),
    )
}

/// Removes the lock from the held locks of every thread except `own`. Returns whether one of them held it.
fn take_from_others(own: &Thread, lock: u64) -> bool {
    let others = table::threads().filter(|t| t.id != own.id);
    others.filter(|t| t.release(KIND, lock).is_some()).count() > 0
}

hook! {
    fn dh_python_before_lock(t; lock: u64) {
        point(coming(t, lock));
    }
    fn dh_python_wait(t; lock: u64) {
        wait(t, Wait::Lock(KIND, lock), coming(t, lock), NEVER);
    }
    fn dh_python_locked(t; lock: u64, is_section: bool) {
        if is_section {
            // The interpreter suspends the sections of a thread that blocks, so they are part of no cycle among themselves.
            take_from_others(t, lock);
        } else {
            lock_order::waits(t, KIND, lock, LockMode::Write, None);
        }
        token::acquired(t, KIND, lock, LockMode::Write);
    }
    fn dh_python_unlocked(t; lock: u64, is_section: bool) {
        if t.release(KIND, lock).is_none() && !is_section && take_from_others(t, lock) {
            stuck::given_back_by_another();
        }
        events::lock_released(t, KIND, lock, LockMode::Write);
    }
    fn dh_python_pass(_t; lock: u64) {
        point(Operation::Release(KIND, objects::object(lock)));
    }
    fn dh_python_took(t; lock: u64) {
        crate::memory::python_frames::note_address(lock);
        let was_signalled = SIGNALLED.borrow_mut().remove(&lock);
        if was_signalled {
            observe::acquire_edge(t.id, KIND, lock);
        } else {
            token::acquired(t, KIND, lock, LockMode::Write);
            // No cycle is predicted through these locks, of which `concurrent.futures` holds one for each future.
            lock_order::gave(t.id, KIND, lock);
        }
    }
    fn dh_python_gives(t; lock: u64) {
        if t.release(KIND, lock).is_some() {
            return events::lock_released(t, KIND, lock, LockMode::Write);
        }
        for other in table::threads().filter(|other| other.release(KIND, lock).is_some()) {
            events::lock_released(other, KIND, lock, LockMode::Write);
        }
        SIGNALLED.borrow_mut().insert(lock);
        observe::release_edge(t.id, KIND, lock);
    }
    fn dh_python_acquire(t; object: u64) {
        observe::acquire_edge(t.id, KIND, object);
    }
    fn dh_python_release(t; object: u64) {
        observe::release_edge(t.id, KIND, object);
    }
}
