//! Synchronisation objects that are used after the function that declared them has returned.
//!
//! Such an object lies below the stack pointer of its thread. The run ends there, since the runtime's own frames now occupy
//! that memory and whatever followed would be an artefact. An object that newer frames of the program cover is not noticed.

use crate::base::held::Shared;
use crate::detect::misuse::{self, Other};
use crate::os::ending;
use crate::thread::wait::Wait;
use crate::thread::{Thread, table};
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_model::{MisuseKind, ObjectKind, Operation};

/// Most threads whose stacks are looked at.
const THREADS: usize = 64;
/// Bytes below the stack pointer that a function without calls may use.
const RED_ZONE: u64 = 128;

/// The program runs fibers, whose stacks may lie anywhere in a thread's.
static HAS_FIBERS: Shared<Cell<bool>> = Shared::cell(false);

/// The program imports these names.
pub fn note_imports(imports: &[&str]) {
    HAS_FIBERS.update(|old| {
        old | imports
            .iter()
            .any(|name| name.contains("makecontext") || name.contains("make_fcontext"))
    });
}

/// `t` is about to use the object, or waits for it.
#[inline]
pub fn check(t: &Thread, kind: ObjectKind, address: u64) {
    use ObjectKind::{Condition, Mutex, RwLock, Semaphore, SpinLock};
    if matches!(kind, Mutex | RwLock | SpinLock | Condition | Semaphore)
        && let Some(owner) = table::threads()
            .take(THREADS)
            .find(|o| (o.stack.get().0..o.stack.get().1).contains(&address))
        && owner.id != t.id
        && is_dead(owner, address)
    {
        let owner = Other {
            thread: owner.id,
            at: Vec::new(),
        };
        misuse::tell(t, MisuseKind::UseAfterReturn, &[(kind, address)], Some(owner), true);
        ending::end_early();
    }
}

/// The same for the lock that `t` waits for. Other objects may end their lives once they have woken it.
#[inline]
pub fn check_wait(t: &Thread, wait: Wait) {
    if matches!(wait, Wait::Lock(..) | Wait::ReadLock(_) | Wait::WriteLock(_)) {
        check(t, wait.kind(), wait.address());
    }
}

fn is_dead(owner: &Thread, address: u64) -> bool {
    let (frame, (low, high)) = (owner.frame.get(), owner.stack.get());
    if address >= frame.stack || !(low + 8..high).contains(&frame.stack) || owner.handlers.get() > 0 || HAS_FIBERS.get()
    {
        return false;
    }
    match owner.next.get() {
        Operation::Access(_) | Operation::Atomic(_) => address < frame.stack - RED_ZONE,
        // The frame is current if the return address of its call is still in place.
        // SAFETY: a word of the thread's stack, in a part that it has used.
        _ => unsafe { *((frame.stack - 8) as *const u64) == frame.pc },
    }
}
