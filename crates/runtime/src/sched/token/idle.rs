//! Runs in which nothing can happen any more although some thread waits for a descriptor, a signal or time.

use super::Scheduler;
use crate::os::inside::{self, Reach};
use crate::os::{descriptors, ending, peer, signals};
use crate::sched::wait::Wait;
use crate::sched::{stall, stuck};
use deadheat_wire::extension::Ending;

/// A run that has this many scheduling points records where its threads are, and again whenever the number has doubled.
pub const FIRST_SNAPSHOT: u64 = 1 << 14;
/// So does one that has waited this many nanoseconds for the outside.
pub const LONG_WAIT: u64 = 1_000_000_000;

impl Scheduler {
    /// Whether all that can wake a thread is inside this process.
    fn is_closed(&self) -> bool {
        !self.others && !peer::present() && self.reach() < Reach::Outside
    }

    /// Every thread waits without a deadline, some for the outside. Ends the run if nothing will come.
    pub(super) fn end_if_idle(&mut self) {
        if !self.is_closed() {
            return;
        }
        let reach = self.reach();
        // A signal or a connection could end these waits in production, so they are no deadlock by themselves.
        let awaits_signal = |t: &crate::sched::thread::Thread| match t.wait {
            Wait::Descriptors => t.descriptors.is_empty(),
            wait => wait.external(),
        };
        let may_serve = reach > Reach::Run || signals::may_come() || self.threads.iter().any(|t| awaits_signal(t));
        let is_deadlock = !may_serve || matches!(self.ending, Ending::Expected { .. });
        let is_served = matches!(self.ending, Ending::Bounded { .. }) && self.threads.count() > 1;
        if !is_deadlock && !is_served {
            return;
        }
        let unseen = if inside::has_unseen_code() { LONG_WAIT } else { 0 };
        descriptors::poll(inside::on_its_way(reach).max(unseen));
        signals::collect();
        match (self.list(false), is_deadlock) {
            (true, _) => {}
            (false, true) => stuck::deadlock(),
            (false, false) => ending::end_early(),
        }
    }

    /// Ends the run if it is a partial deadlock.
    #[inline]
    pub(super) fn end_if_stalled(&self) {
        if let Some(blocked) = stall::blocked_threads()
            && self.is_closed()
        {
            stuck::stalled(&blocked);
        }
    }

    /// The run has reached `next_look`.
    #[cold]
    pub(super) fn look_at_long_run(&mut self) {
        if self.step >= self.last_step {
            ending::end_early();
        }
        // A thread that only sleeps has no other heartbeat.
        crate::base::report::heartbeat(self.step);
        stuck::snapshot();
        self.next_look = self.step.saturating_mul(2).min(self.last_step);
    }

    /// The program creates its first thread.
    pub fn bound_from_here(&mut self) {
        let of_ending = match self.ending {
            Ending::Bounded { steps } => Some(steps),
            _ => None,
        };
        let of_plan = crate::base::settings::plan().map(|plan| plan.extension.second.max_steps);
        if let Some(steps) = of_plan.filter(|steps| *steps > 0).into_iter().chain(of_ending).min() {
            self.last_step = self.step.saturating_add(steps);
            self.next_look = self.next_look.min(self.last_step);
        }
    }
}
