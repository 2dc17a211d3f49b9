//! What broke no contract in this run and may in another: a signal's handler that calls the allocator or changes `errno`, a
//! thread that nobody joins. Handlers run at scheduling points here, never inside the C library, so what they would do to a
//! call that they interrupt cannot be shown. These travel as misuses and are told as notes.

use crate::base::frames::Frame;
use crate::base::held::Shared;
use crate::detect::misuse::{self, Other};
use crate::thread::{Thread, table};
use alloc::vec;
use core::cell::Cell;
use deadheat_model::{MisuseKind, ThreadId};

/// The first thread that this process created itself.
static FIRST_OWN: Shared<Cell<u32>> = Shared::cell(1);

/// In the child of a fork.
pub fn forked() {
    FIRST_OWN.set(table::all().count());
}

/// `t` calls the allocator from this frame.
#[inline(always)]
pub fn allocates(t: &Thread, at: Frame) {
    if t.interrupted.get() {
        handler_allocates(t, at);
    }
}

#[cold]
fn handler_allocates(t: &Thread, at: Frame) {
    // Once for each time that a handler runs.
    t.interrupted.set(false);
    let outer = t.frame.replace(at);
    misuse::tell(t, MisuseKind::HandlerAllocates, &[], None, true);
    t.frame.set(outer);
}

/// The handler at this address left another `errno` than it found.
#[cold]
pub fn spoiled_errno(t: &Thread, handler: usize) {
    of_function(t, MisuseKind::HandlerSpoilsErrno, handler);
}

/// The process ends by a call: tells of the first thread that has ended and whose handle is still there.
pub fn process_ends() {
    let threads = table::all();
    let mut own = (FIRST_OWN.get()..threads.count()).filter_map(|number| threads.get(ThreadId(number)));
    let leaked = own.find(|t| {
        t.ended.get() && !t.joining.get() && threads.find(t.pthread.get()).is_some_and(|known| known.id == t.id)
    });
    if let Some(t) = leaked {
        of_function(
            t,
            MisuseKind::ThreadLeak,
            t.start.get().map_or(0, |start| start as usize),
        );
    }
}

fn of_function(t: &Thread, kind: MisuseKind, function: usize) {
    // Stacks hold return addresses, which are looked up one byte before.
    let at = vec![function as u64 + 1];
    misuse::tell(t, kind, &[], Some(Other { thread: t.id, at }), false);
}
