//! Repeated loads that the running thread passes without a decision ([`crate::detect::repeated_loads`]): how many it may,
//! and what they amount to.

use super::{HEARTBEAT_STEPS, Scheduler};
use crate::os::{clock, timers};
use crate::sched::thread::Thread;
use crate::sched::trail::Event;

impl Scheduler {
    /// How many atomic loads the thread may pass now; `None` if this run never lets it.
    pub fn spare_loads(&self, t: &Thread) -> Option<u32> {
        let policy = self.policy.as_ref()?;
        // Random policies record the succession of all operations.
        if t.keep > 0 || self.restless && !policy.searches() {
            return None;
        }
        let alarm = timers::signal_deadline().min(timers::work_deadline());
        let before_alarm = (alarm.saturating_sub(clock::now()) / clock::TICK).saturating_sub(1);
        let spare = before_alarm.min(HEARTBEAT_STEPS - 1 - self.step % HEARTBEAT_STEPS) as u32;
        if self.threads.live.len() == 1 {
            return Some(spare);
        }
        let before_poll = match self.restless {
            true => self.poll_every - 1 - self.picks % self.poll_every,
            false => u32::MAX,
        };
        let spare = spare.min(before_poll).min(policy.spare_loads()?);
        Some(if self.starved.is_some() { 0 } else { spare })
    }

    /// Makes up for loads that were passed. `details` is what each adds to the schedule's hash.
    #[inline]
    pub fn account_loads(&mut self, t: &Thread, details: impl ExactSizeIterator<Item = u64>) {
        let (count, id, mut hash) = (details.len() as u32, t.id, self.trail.hash);
        details.for_each(|detail| hash.mix(id, Event::Comes, detail));
        self.trail.hash = hash;
        self.step += u64::from(count);
        clock::ticks(count.into());
        let is_asked = self.threads.live.len() > 1;
        if is_asked && self.restless {
            self.picks = self.picks.wrapping_add(count);
        }
        if let Some(policy) = &mut self.policy {
            policy.passed_loads(count, is_asked);
        }
    }
}
