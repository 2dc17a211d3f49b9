//! Models Python's GIL as a lock. The interpreter changes the GIL's flag under a mutex, and waits for it on a condition variable.
//!
//! A wait has no timeout here, so the holder is never asked to release the GIL. The launcher releases it in long loops instead.

use crate::base::objects;
use crate::base::python::INTERPRETER;
use crate::sched::token::{self, wait};
use crate::thread::wait::Wait;
use crate::thread::{NEVER, Thread};
use deadheat_model::{LockMode, ObjectKind, Operation};

const GIL_OBJECT_KIND: ObjectKind = ObjectKind::PythonLock;

/// Called before the thread unlocks a mutex. If that mutex guards the GIL's flag, reports whether the thread took or released the GIL.
#[inline]
pub fn before_unlock(t: &Thread, mutex: u64) {
    let interpreter = INTERPRETER.get();
    if mutex != interpreter.gil_mutex || mutex == 0 {
        return;
    }
    let is_free = Wait::Lock(GIL_OBJECT_KIND, interpreter.gil).holds(t);
    let is_holder = t
        .locks
        .borrow()
        .iter()
        .any(|lock| (lock.0, lock.1) == (GIL_OBJECT_KIND, interpreter.gil));
    match (is_free, is_holder) {
        (true, true) => token::released(t, GIL_OBJECT_KIND, interpreter.gil),
        (false, false) => token::acquired(t, GIL_OBJECT_KIND, interpreter.gil, LockMode::Write),
        _ => {}
    }
}

/// Waits until the GIL is free. Replaces the interpreter's wait on the GIL's condition variable.
pub fn wait_until_free(t: &Thread) {
    let gil = INTERPRETER.get().gil;
    wait(
        t,
        Wait::Lock(GIL_OBJECT_KIND, gil),
        Operation::Acquire(GIL_OBJECT_KIND, objects::object(gil)),
        NEVER,
    );
}
