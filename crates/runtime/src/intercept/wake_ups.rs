//! Models the nondeterminism of condition variables and futexes: a wait may return spuriously, and a signal may wake any waiter.

use crate::detect::weak;
use crate::sched::{long_timeouts, token};
use crate::systematic;
use crate::thread::wait::{Outcome, Wait};
use crate::thread::{Thread, table};
use alloc::vec::Vec;
use deadheat_model::Operation;

/// Waits, unless the run chooses a spurious wake-up.
pub fn wait(t: &Thread, wait: Wait, next: Operation, deadline: u64) -> Option<Outcome> {
    // A distant deadline does not pass while other threads can run. The nearest thing to that timeout is a spurious wake-up.
    if systematic::should_next_wait_time_out(t) && !token::is_near(deadline) {
        systematic::note_timeout_too_distant(t);
        weak::scripted_behaviour_of(t.id).is_spurious = true;
    }
    let outcome = (!weak::decide_spurious_wakeup(t.id, wait.address())).then(|| token::wait(t, wait, next, deadline));
    long_timeouts::forget_missed_signal(wait.address());
    outcome
}

/// Chooses the threads that a wake-up at this address wakes: at most `count` of those for which `waits` holds.
pub fn woken(t: &Thread, address: u64, count: usize, waits: impl Fn(&Thread) -> bool) -> Vec<&'static Thread> {
    let waiters = || {
        table::threads()
            .filter(|other| !other.woken.get() && waits(other))
            .count()
    };
    let skipped = if count == 1 {
        weak::choose_waiter_to_signal(t.id, address, waiters)
    } else {
        0
    };
    let mut woken = table::first_waiters_in_queue(count.saturating_add(skipped), &waits);
    woken.drain(..skipped);
    if woken.is_empty() {
        long_timeouts::note_signal_without_waiter(t, address);
    }
    woken
}
