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

/// The maximum number of threads whose stacks are searched.
const MAX_SEARCHED_STACKS: usize = 64;
/// Bytes below the stack pointer that a function without calls may use.
const RED_ZONE: u64 = 128;

/// Whether the program may run fibers, whose stacks may lie anywhere within a thread's stack.
static MAY_USE_FIBERS: Shared<Cell<bool>> = Shared::cell(false);

/// A cache of the lowest address of any live stack (second), valid while the number of created threads (first) is unchanged.
static LOWEST_STACK_ADDRESS_CACHE: Shared<Cell<(u32, u64)>> = Shared::cell((0, 0));

/// Checks the program's imported symbols for functions that create fibers.
pub fn detect_fiber_imports(imports: &[&str]) {
    MAY_USE_FIBERS.update(|old| {
        old | imports
            .iter()
            .any(|name| name.contains("makecontext") || name.contains("make_fcontext"))
    });
}

/// Reports a misuse and ends the run if the object that `t` uses or waits for lies in a returned stack frame of another thread.
#[inline(always)]
pub fn check_use_after_return(t: &Thread, kind: ObjectKind, address: u64) {
    use ObjectKind::{Condition, Mutex, RwLock, Semaphore, SpinLock};
    if matches!(kind, Mutex | RwLock | SpinLock | Condition | Semaphore)
        && let Some(owner) = thread_owning_stack_address(address)
        && owner.id != t.id
        && is_in_returned_frame(owner, address)
    {
        let owner = Other {
            thread: owner.id,
            at: Vec::new(),
        };
        misuse::tell(t, MisuseKind::UseAfterReturn, &[(kind, address)], Some(owner), true);
        ending::end_early();
    }
}

/// The thread whose stack has this address.
#[inline(always)]
fn thread_owning_stack_address(address: u64) -> Option<&'static Thread> {
    // The executable and its heap lie below all stacks that are not of the program's own making.
    let (count, lowest) = LOWEST_STACK_ADDRESS_CACHE.get();
    if count == table::all().count() && address < lowest {
        return None;
    }
    find_stack_owner_uncached(address)
}

fn find_stack_owner_uncached(address: u64) -> Option<&'static Thread> {
    let threads = table::live_threads();
    let threads = &threads[..threads.len().min(MAX_SEARCHED_STACKS)];
    if LOWEST_STACK_ADDRESS_CACHE.get().0 != table::all().count() && table::live() <= MAX_SEARCHED_STACKS {
        let lowest = threads.iter().map(|t| t.stack.get().0).min();
        LOWEST_STACK_ADDRESS_CACHE.set((table::all().count(), lowest.unwrap_or(0)));
    }
    threads
        .iter()
        .copied()
        .find(|t| (t.stack.get().0..t.stack.get().1).contains(&address))
}

/// Checks that the lock that `t` waits for is not in a returned stack frame. Other objects may legally die once they have woken `t`.
#[inline]
pub fn check_awaited_lock_is_alive(t: &Thread, wait: Wait) {
    if matches!(wait, Wait::Lock(..) | Wait::ReadLock(_) | Wait::WriteLock(_)) {
        check_use_after_return(t, wait.kind(), wait.address());
    }
}

fn is_in_returned_frame(owner: &Thread, address: u64) -> bool {
    let (frame, (low, high)) = (owner.frame.get(), owner.stack.get());
    if address >= frame.stack
        || !(low + 8..high).contains(&frame.stack)
        || owner.handlers.get() > 0
        || MAY_USE_FIBERS.get()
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
