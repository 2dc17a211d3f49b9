//! Handles an alarm that a test sets as its time limit. If it expires because threads are stuck, the run ends as that deadlock or hang.

use crate::events::{self, Stuck};
use crate::os::{clock, ending, family, peer, signals};
use crate::sched::state::Scheduler;
use crate::sched::{stall, stuck};
use crate::thread::wait::Wait;
use crate::thread::{NEVER, Thread, table};

/// An alarm with a handler that is set for fewer nanoseconds than this is taken to be a timer, not a time limit.
const MIN_TIME_LIMIT_ALARM_NS: u64 = 1_000_000_000;

impl Scheduler {
    /// Called when no thread can run and time is about to jump to `deadline`. If that is a test's alarm, checks for a deadlock or hang.
    pub(super) fn before_alarm(&self, deadline: u64) {
        if deadline != clock::timer_deadline() || peer::present() || table::all().count() < 2 {
            return;
        }
        let is_unblocked = |t: &Thread| t.mask.get() & signals::bit(libc::SIGALRM) == 0;
        let is_awaited =
            |t: &Thread| matches!(t.wait.get(), Wait::SignalSet(set) if set & signals::bit(libc::SIGALRM) != 0);
        if !table::threads().any(is_unblocked) || table::threads().any(is_awaited) {
            return;
        }
        // Another process that only sleeps for longer could still end a wait.
        if table::threads().any(Thread::waits_outside) && self.others.get() && !family::others_wait_for_ever() {
            return;
        }
        let waits_for_a_thread = |t: &Thread| !t.waits_outside() && t.wait.get() != Wait::Sleep;
        // A thread in `pause` waits for just this signal.
        let waits_for_ever = |t: &Thread| t.deadline.get() == NEVER && t.wait.get() != Wait::Signal;
        let is_deadlock = table::threads().all(waits_for_ever)
            && table::threads().any(waits_for_a_thread)
            && crate::os::timers::descriptor_deadline() == NEVER;
        let (left, interval) = clock::timer();
        match signals::handler(libc::SIGALRM).address {
            libc::SIG_DFL if is_deadlock => stuck::deadlock(),
            libc::SIG_DFL => {
                if let Some(blocked) = stall::deadlocked_threads_at_fatal_alarm() {
                    stuck::stalled(&blocked);
                }
            }
            libc::SIG_IGN => {}
            // The handler may wake a thread. The record counts only if the process fails before the handler returns.
            _ if is_deadlock && interval == 0 && left >= MIN_TIME_LIMIT_ALARM_NS => {
                events::is_stuck(Stuck::Deadlock);
                ending::expect_time_limit(true);
            }
            _ => {}
        }
    }
}
