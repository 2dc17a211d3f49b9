//! Measures and limits stalls: the virtual time that passes while a thread could run.
//!
//! Such time passes in two ways. A policy *skips* it to end a sleep or a timed wait. Or it passes by *work*, since every operation
//! takes a tick and a loop lets the clock jump. Work counts only between two moments at which the program looks at the
//! time, and only if another thread could run at both: a program without clocks and deadlines has no stalls.
//!
//! Under a [`StallLimit`], skips end at the limit, and work takes almost no time for a number of operations. That number is
//! finite, because threads may work until a deadline.

use super::{Scheduler, scheduler};
use crate::os::clock;
use crate::sched::thread::Thread;
use crate::sched::wait::Wait;
use deadheat_wire::extension::StallLimit;

/// The stalls of a run so far, in nanoseconds.
pub struct StallTime {
    /// The time that the policy skipped.
    pub(super) skipped: u64,
    /// The time that passed by work.
    worked: u64,
    limit: Option<StallLimit>,
    /// [`clock::worked`] at the last look at the time.
    last_look: u64,
    /// Whether another thread could run then.
    was_contended: bool,
}

impl StallTime {
    pub(super) const NONE: StallTime = StallTime {
        skipped: 0,
        worked: 0,
        limit: None,
        last_look: 0,
        was_contended: false,
    };

    /// All stalls together.
    pub fn total(&self) -> u64 {
        self.skipped.saturating_add(self.worked)
    }

    /// Applies the plan's limit from now on.
    pub fn restrict(&mut self, limit: Option<StallLimit>) {
        self.limit = limit;
        clock::speed_up(limit.map_or(0, |limit| limit.fast_steps));
    }

    /// How much more time the policy may skip, if that is limited.
    pub(super) fn left(&self) -> Option<u64> {
        self.limit.map(|limit| limit.ns.saturating_sub(self.skipped))
    }

    /// This much time has passed by work while a thread could run.
    pub(super) fn add_work(&mut self, passed: u64) {
        if !clock::is_fast() && self.limit.is_none_or(|limit| limit.fast_steps > 0) {
            self.worked = self.worked.saturating_add(passed);
        }
    }
}

/// The running thread reads a clock.
pub fn clock_read(t: &Thread) {
    let s = scheduler();
    // A look visits every thread, so looks are as many ticks apart as there are threads.
    if clock::worked() - s.stalls.last_look >= s.threads.live.len() as u64 * clock::TICK {
        s.look_at_time(t);
    }
}

impl Scheduler {
    /// The running thread reads a clock, begins a timed wait, or finds it expired.
    pub(super) fn look_at_time(&mut self, own: &Thread) {
        let is_contended = self.threads.iter().any(|t| t.id != own.id && t.wait.holds(t));
        let (stalls, worked) = (&mut self.stalls, clock::worked());
        if is_contended && stalls.was_contended {
            stalls.add_work(worked - stalls.last_look);
        }
        (stalls.last_look, stalls.was_contended) = (worked, is_contended);
    }

    /// Whether a thread that can run has not idled since the last progress: it computes, or it did not get the token.
    pub(super) fn has_work(&self) -> bool {
        let has_idled = |t: &Thread| matches!(t.wait, Wait::Spin(..)) || t.idle_since == self.idle_since && t.idled > 0;
        self.threads.iter().any(|t| !has_idled(t) && t.wait.holds(t))
    }
}
