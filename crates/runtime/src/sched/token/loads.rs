//! Repeated atomic loads that the running thread passes without a scheduling decision ([`crate::detect::repeated_loads`]): how many it may
//! pass, and how they are accounted for afterwards.

use crate::os::{clock, timers};
use crate::sched::state::Scheduler;
use crate::sched::token::HEARTBEAT_STEPS;
use crate::sched::trail::Event;
use crate::thread::{Thread, table};

impl Scheduler {
    /// How many atomic loads the thread may now pass without a scheduling decision; `None` if this run never allows that.
    pub fn loads_before_next_decision(&self, t: &Thread) -> Option<u32> {
        if self.decision_free_points.granted.get() > self.decision_free_points.left.get() {
            self.report_skipped_decisions_to_policy();
        }
        let policy = self.policy.borrow();
        let policy = policy.as_ref()?;
        // Random policies record the succession of all operations.
        if t.keep.get() > 0 || self.restless.get() && !policy.searches() {
            return None;
        }
        let alarm = timers::signal_deadline().min(timers::work_deadline());
        let before_alarm = (alarm.saturating_sub(clock::now()) / clock::TICK).saturating_sub(1);
        let spare = before_alarm.min(HEARTBEAT_STEPS - 1 - self.step.get() % HEARTBEAT_STEPS) as u32;
        if table::live() == 1 {
            return Some(spare);
        }
        let before_poll = match self.restless.get() {
            true => self.poll_every.get() - 1 - self.picks.get() % self.poll_every.get(),
            false => u32::MAX,
        };
        let spare = spare.min(before_poll).min(policy.spare_loads(self.step.get())?);
        Some(if self.starved.get().is_some() { 0 } else { spare })
    }

    /// Accounts for loads that were passed without a scheduling decision. `details` has what each adds to the schedule's hash.
    #[inline]
    pub fn account_for_batched_loads(&self, t: &Thread, details: impl ExactSizeIterator<Item = u64>) {
        let (count, id, mut hash) = (details.len() as u32, t.id, self.trail.hash.get());
        if count == 0 {
            return;
        }
        details.for_each(|detail| hash = hash.mixed(id, Event::Comes, detail));
        self.trail.hash.set(hash);
        self.step.update(|old| old + u64::from(count));
        clock::ticks(count.into());
        crate::base::work::count_batched_points(count);
        let is_asked = table::live() > 1;
        if is_asked && self.restless.get() {
            self.picks.set(self.picks.get().wrapping_add(count));
        }
        if let Some(policy) = &mut *self.policy() {
            policy.passed_loads(count, is_asked);
        }
    }
}
