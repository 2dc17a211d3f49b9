//! Runs that go no further: deadlocks and hangs, with who waits for whom.
//!
//! A deadlock is either of all threads (every one waits, none for time, a signal or the outside), or of some that wait
//! for one another's locks and ends in a ring: whatever the rest does, these never go on. Only waits that certain
//! threads alone can end count for a ring (locks, joins), only those without a time limit, and only in a program that
//! gives locks back by the thread that took them. A ring is reported after the rest of the program had [`GRACE`]
//! more scheduling points, or when the program ends before.

use crate::base::held;
use crate::base::held::Shared;
use crate::events::{self, Stuck};
use crate::os::ending;
use crate::thread::wait::{Wait, word};
use crate::thread::{NEVER, Thread, table};
use alloc::vec::Vec;
use core::cell::Cell;
use core::sync::atomic::Ordering::Relaxed;
use deadheat_model::{LockMode, ObjectKind, ThreadId};
use deadheat_wire::record;
use deadheat_wire::record::{EndKind, Record, Waiting};

/// Scheduling points for which the rest of the program goes on beside a ring of waiting threads.
pub const GRACE: u64 = 1_000;
/// Exit status of a process that was stopped for a deadlock or hang.
const STUCK: i32 = 66;

/// Every thread waits, none for time, a signal or the outside.
pub fn deadlock() -> ! {
    end(Stuck::Deadlock, EndKind::Deadlock)
}

static HAS_WOKEN: Shared<Cell<bool>> = Shared::cell(false);

/// Ends the run as a deadlock, unless the plan asks what a waiting thread would do if it woke up now.
pub fn deadlock_or_wake_up() {
    let wanted = crate::base::settings::plan().and_then(|plan| plan.extension.third.wakes_when_stuck);
    let can_wake = |t: &&Thread| matches!(t.wait.get(), Wait::Condition(_) | Wait::Futex(..));
    match wanted.and_then(crate::thread::table::thread).filter(can_wake) {
        Some(t) if !HAS_WOKEN.replace(true) => super::state::wake(t),
        _ => deadlock(),
    }
}

/// So many yields in a row brought nothing.
pub fn hang(yields: u64) -> ! {
    end(Stuck::Hang { yields }, EndKind::Hang)
}

/// These threads wait without a deadline, and the others only repeat themselves.
pub fn stalled(blocked: &[ThreadId]) -> ! {
    if blocked.is_empty() {
        hang(super::stall::waits());
    }
    end(Stuck::Stalled(blocked), EndKind::Hang)
}

/// Records where the threads are, in case a limit stops the run.
pub fn snapshot() {
    const THREADS: usize = 16;
    let standing = |t: &Thread| Waiting {
        thread: t.id,
        reason: t.wait.get().reason(),
        holder: None,
        stack: stack(t),
        held: Vec::new(),
    };
    crate::base::report::write(&Record::Snapshot(record::Snapshot {
        threads: crate::thread::table::threads().take(THREADS).map(standing).collect(),
        virtual_ns: crate::os::clock::now(),
    }));
}

/// The policy named a thread that does not exist.
pub fn lost() -> ! {
    // SAFETY: the process ends here.
    unsafe { held::abandon_borrows() };
    crate::base::sys::say("deadheat: the policy chose no thread");
    ending::finish(EndKind::Refused, None);
    crate::base::sys::exit_group(70)
}

/// The stack of a thread where it left the program's code.
pub fn stack(t: &Thread) -> Vec<u64> {
    crate::memory::stack::walk(t.frame.get(), false, t.stack.get())
}

/// The thread that holds what is waited for.
pub fn holder(wait: Wait) -> Option<ThreadId> {
    match wait {
        Wait::Lock(ObjectKind::Mutex, a) => {
            // SAFETY: a mutex that a thread waits on is mapped. It may lie in a freed block, and name no thread.
            let owner = unsafe { word(a + 8) }.load(Relaxed);
            let named = (owner > 0).then(|| ThreadId(owner as u32 - 1));
            named.filter(|t| crate::thread::table::thread(*t).is_some())
        }
        Wait::Once(a) => holders(ObjectKind::Once, a).map(|l| l.0).next(),
        wait => blockers(wait, ThreadId(u32::MAX)).first().copied(),
    }
}

/// The thread other than `own` that keeps from it what it waits for.
pub fn holder_but(wait: Wait, own: ThreadId) -> Option<ThreadId> {
    blockers(wait, own).into_iter().find(|t| *t != own)
}

/// Who holds the lock at an address, and how.
fn holders(kind: ObjectKind, address: u64) -> impl Iterator<Item = (ThreadId, LockMode)> {
    let of = move |t: &'static Thread| {
        let mode = t
            .locks
            .borrow()
            .iter()
            .find(|l| l.0 == kind && l.1 == address)
            .map(|l| l.2);
        mode.map(|mode| (t.id, mode))
    };
    table::threads().filter_map(of)
}

/// The threads without each of which this wait of thread `own` never ends: holders of a lock, the thread that is
/// joined, a writer that goes before readers. What anybody may end (a condition variable, a semaphore) has none.
/// Looks at no memory of the program.
fn blockers(wait: Wait, own: ThreadId) -> Vec<ThreadId> {
    match wait {
        Wait::Join(thread) => alloc::vec![thread],
        Wait::Lock(kind, a) => holders(kind, a).map(|l| l.0).collect(),
        Wait::WriteLock(a) => {
            let all = holders(ObjectKind::RwLock, a);
            all.map(|l| l.0).collect()
        }
        Wait::ReadLock(a) => {
            let writers = holders(ObjectKind::RwLock, a)
                .filter(|l| l.1 == LockMode::Write)
                .map(|l| l.0);
            let mut all: Vec<ThreadId> = writers.collect();
            if all.is_empty() {
                let waits = table::threads().filter(|t| t.id != own && t.wait.get() == Wait::WriteLock(a));
                all.extend(waits.map(|t| t.id));
            }
            all
        }
        _ => Vec::new(),
    }
}

/// The threads that a thread's wait without end depends on, if it is one.
fn needs(t: &Thread) -> Vec<ThreadId> {
    // Whoever joins may be cancelled meanwhile: such a ring is one only once everybody waits.
    let may_leave = matches!(t.wait.get(), Wait::Join(_)) && !t.uncancellable.get();
    if t.ended.get() || t.deadline.get() != NEVER || t.shared.get() || may_leave {
        return Vec::new();
    }
    blockers(t.wait.get(), t.id)
}

/// Whether a thread waits, by way of others, for itself: whatever the others do, none of them goes on.
pub fn in_cycle(t: &Thread) -> bool {
    // Nobody waits for a thread that holds no lock, is not joined, and keeps no reader from a lock.
    let awaited = !t.locks.borrow().is_empty() || t.joining.get() || matches!(t.wait.get(), Wait::WriteLock(_));
    awaited && leads_to(t, t.id)
}

/// Whether the wait of a thread depends on the thread `to`.
pub fn leads_to(t: &Thread, to: ThreadId) -> bool {
    let mut seen = alloc::vec![];
    let mut todo = needs(t);
    while let Some(next) = todo.pop() {
        if next == to {
            return true;
        }
        if !seen.contains(&next) {
            seen.push(next);
            todo.extend(crate::thread::table::thread(next).map(|t| needs(t)).unwrap_or_default());
        }
    }
    false
}

/// Set when a thread gave back a lock that another had taken: then who holds a lock says nothing.
static FOREIGN: Shared<Cell<bool>> = Shared::cell(false);

/// A thread gives back a lock that another has taken.
pub fn given_back_by_another() {
    FOREIGN.set(true);
}

/// Whether a thread that was found in a cycle of waiting is still there, so that the cycle stays.
pub fn remains(first: ThreadId) -> bool {
    !FOREIGN.get() && crate::thread::table::thread(first).is_some_and(|t| in_cycle(t))
}

/// Some threads wait for one another; the rest has had its time to change that.
pub fn deadlock_of(first: ThreadId) -> ! {
    end(Stuck::Cycle(first), EndKind::Deadlock)
}

fn end(stuck: Stuck<'_>, how: EndKind) -> ! {
    // SAFETY: the process ends here.
    unsafe { held::abandon_borrows() };
    events::is_stuck(stuck);
    ending::finish(how, None);
    crate::base::sys::exit_group(STUCK)
}
