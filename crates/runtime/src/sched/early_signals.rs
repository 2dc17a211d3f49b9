//! Delivers asynchronous signals at the points where they most likely cause a failure, in the runs whose plan asks for that.
//!
//! A timer may expire at any point of a slow thread.
//! So the first time that a thread takes each lock, or waits at each object, a near timer expires. A thread that has taken a lock also
//! handles the signals that are still pending in another thread, if the kernel [could have chosen it](signals::movable).

use crate::base::held::Held;
use crate::base::settings;
use crate::os::{clock, signals, timers};
use crate::sched::state::scheduler;
use crate::thread::{Thread, table};
use alloc::vec::Vec;
use deadheat_model::ThreadId;

/// The maximum number of timers that expire early in one run.
const MAX_EARLY_TIMER_EXPIRIES: usize = 64;
/// A timer with more nanoseconds left than this is taken for a watchdog, and never expires early. No timer does once the run has skipped
/// this much time.
const MAX_EARLY_EXPIRY_NS: u64 = 2_000_000_000;

/// The pairs of a thread and an object's address at which a timer has already expired early.
static EARLY_EXPIRY_POINTS: Held<Vec<(ThreadId, u64)>> = Held::new(Vec::new());

/// Whether the plan asks for timers to expire early and for signals to be delivered inside critical sections, and a signal may come at all.
#[inline]
pub fn is_on() -> bool {
    signals::may_come() && settings::plan().is_some_and(|plan| plan.extension.fourth.has_early_signals)
}

/// Whether a timer's signal could arrive while other threads run.
pub fn has_near_timer() -> bool {
    signals::may_come() && timers::signal_deadline().saturating_sub(clock::now()) <= MAX_EARLY_EXPIRY_NS
}

/// Makes the nearest timer expire now, unless one already has for this thread and object. The skipped time counts against the run's limit
/// on how long threads may be stalled.
#[cold]
pub fn expire_timer(t: &Thread, object: u64) {
    let (stalls, place) = (&scheduler().stalls, (t.id, object));
    let early = timers::signal_deadline().saturating_sub(clock::now());
    let left = MAX_EARLY_EXPIRY_NS
        .saturating_sub(stalls.skipped.get())
        .min(stalls.left().unwrap_or(u64::MAX));
    if early > left
        || clock::is_real()
        || EARLY_EXPIRY_POINTS.borrow().len() == MAX_EARLY_TIMER_EXPIRIES
        || EARLY_EXPIRY_POINTS.borrow().contains(&place)
    {
        return;
    }
    EARLY_EXPIRY_POINTS.borrow_mut().push(place);
    stalls.skipped.update(|old| old + early);
    scheduler().hurry(timers::signal_deadline());
    signals::collect();
}

/// Called after the thread has taken this lock. Makes a near timer expire, and delivers pending signals inside the critical section.
#[cold]
pub fn in_critical_section(t: &Thread, lock: u64) {
    expire_timer(t, lock);
    signals::collect();
    for other in table::threads().filter(|other| other.id != t.id) {
        let taken = signals::movable(other) & !t.mask.get();
        other.pending.update(|old| old & !taken);
        t.pending.update(|old| old | taken);
    }
    signals::deliver(t);
}
