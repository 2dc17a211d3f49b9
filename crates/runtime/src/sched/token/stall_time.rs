//! Measures and limits stalls: the virtual time that passes while a thread could run.
//!
//! Such time passes in two ways. A policy *skips* it to end a sleep or a timed wait. Or it passes by *work*, since every operation
//! takes a tick and a loop lets the clock jump. Work counts only between two moments at which the program looks at the
//! time, and only if another thread could run at both: a program without clocks and deadlines has no stalls.
//!
//! Under a [`StallLimit`], skips end at the limit, and work takes almost no time for a number of operations. That number is
//! finite, because threads may work until a deadline.

use crate::os::clock;
use crate::sched::state::{Scheduler, scheduler};
use crate::thread::wait::Wait;
use crate::thread::{Thread, table};

/// Called when the running thread reads a clock. Updates the stall time: the virtual time that has passed while another thread could run.
pub fn clock_read(t: &Thread) {
    let s = scheduler();
    // A look visits every thread, so looks are as many ticks apart as there are threads.
    if clock::worked() - s.stalls.work_at_last_time_read.get() >= table::live() as u64 * clock::TICK {
        s.look_at_time(t);
    }
}

impl Scheduler {
    /// Updates the stall time (virtual time that has passed while another thread could run) when the running thread observes the time: it
    /// reads a clock, begins a timed wait, or finds that one has expired.
    pub(super) fn look_at_time(&self, own: &Thread) {
        let is_contended = table::threads().any(|t| t.id != own.id && t.wait.get().holds(t));
        let (stalls, worked) = (&self.stalls, clock::worked());
        if is_contended && stalls.was_contended.get() {
            stalls.add_work(worked - stalls.work_at_last_time_read.get());
        }
        stalls.work_at_last_time_read.set(worked);
        stalls.was_contended.set(is_contended);
    }

    /// Whether some runnable thread has neither yielded nor spun since the last progress, because it computes or was not scheduled.
    pub(super) fn has_work(&self) -> bool {
        let has_idled = |t: &Thread| {
            matches!(t.wait.get(), Wait::Spin(..)) || t.idle_since.get() == self.idle_since.get() && t.idled.get() > 0
        };
        table::threads().any(|t| !has_idled(t) && t.wait.get().holds(t))
    }
}
